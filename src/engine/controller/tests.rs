//! Which brokers are fenced and unfenced, and when.

use uuid::Uuid;

use super::*;
use crate::metadata::change::{ChangeSettings, Decided};
use crate::metadata::create_topics::NewTopicDefaults;
use crate::metadata::elect_leaders::not_led_by_preferred;
use crate::metadata::{BrokerDefaults, Endpoint, MetadataCommand, MetadataLimits};
use klamm_model::{ErrorCode, TopicId, Uptime};

const SESSION_MS: i64 = 1_000;

fn life(number: u128) -> Incarnation {
    Incarnation(Uuid::from_u128(number))
}

/// Brokers 1 to 3, each in its first run. Broker 1 is the controller.
fn image(states: [BrokerState; 3]) -> MetadataImage {
    let mut image = MetadataImage::default();
    for (id, state) in (1..).zip(states) {
        image.replay(&MetadataCommand::RegisterBroker {
            id: BrokerId(id),
            incarnation: life(1),
            endpoints: vec![Endpoint {
                listener: "native".into(),
                host: "b".into(),
                port: 1,
            }],
            rack: None,
            state,
            metadata_version_max: None,
        });
    }
    image
}

fn describe_all(changes: &[Change]) -> Vec<String> {
    let tell = |change: &Change| match change {
        Change::FenceBroker { broker, .. } => format!("fence {broker}"),
        Change::UnfenceBroker { broker, .. } => format!("unfence {broker}"),
        other => panic!("{other:?}"),
    };
    changes.iter().map(tell).collect()
}

#[test]
fn the_previous_run_of_the_controllers_own_broker_stays_fenced() {
    let image = image([BrokerState::Fenced; 3]);
    let mut sessions = BrokerSessions::new(BrokerId(1), life(2), SESSION_MS, Uptime(0));
    assert!(sessions.due(&image, Uptime(0)).is_empty());
}

#[test]
fn a_live_broker_is_unfenced_and_a_stopped_one_fenced_at_once() {
    use BrokerState::{Fenced, Unfenced};
    let image = image([Fenced, Fenced, Unfenced]);
    let mut sessions = BrokerSessions::new(BrokerId(1), life(1), SESSION_MS, Uptime(0));
    assert_eq!(
        describe_all(&sessions.due(&image, Uptime(0))),
        ["unfence 1"]
    );
    sessions.observe(BrokerId(2), Liveness::Alive(life(1)), Uptime(1));
    sessions.observe(BrokerId(3), Liveness::Gone, Uptime(1));
    let due = sessions.due(&image, Uptime(1));
    assert_eq!(describe_all(&due), ["unfence 1", "unfence 2", "fence 3"]);
}

#[test]
fn a_new_controller_gives_each_broker_a_session_and_silent_ones_a_part_of_it() {
    use BrokerState::Unfenced;
    let image = image([Unfenced; 3]);
    let mut sessions = BrokerSessions::new(BrokerId(1), life(1), SESSION_MS, Uptime(5_000));
    sessions.observe(BrokerId(2), Liveness::Silent, Uptime(4_000));
    assert!(sessions.due(&image, Uptime(5_249)).is_empty());
    assert_eq!(sessions.next_deadline(&image), Some(Uptime(5_250)));
    // Nothing has been observed of broker 3.
    assert_eq!(
        describe_all(&sessions.due(&image, Uptime(5_250))),
        ["fence 2"]
    );
    assert_eq!(
        describe_all(&sessions.due(&image, Uptime(5_999))),
        ["fence 2"]
    );
    assert_eq!(
        describe_all(&sessions.due(&image, Uptime(6_000))),
        ["fence 2", "fence 3"]
    );
    sessions.observe(BrokerId(2), Liveness::Alive(life(1)), Uptime(6_001));
    sessions.observe(BrokerId(3), Liveness::Alive(life(1)), Uptime(6_001));
    assert!(sessions.due(&image, Uptime(60_000)).is_empty());
    assert_eq!(sessions.next_deadline(&image), None);
    sessions.observe(BrokerId(2), Liveness::Disconnected, Uptime(60_000));
    sessions.observe(BrokerId(2), Liveness::Disconnected, Uptime(60_900));
    assert!(sessions.due(&image, Uptime(60_999)).is_empty());
    assert_eq!(
        describe_all(&sessions.due(&image, Uptime(61_000))),
        ["fence 2"]
    );
}

#[test]
fn a_link_that_was_silent_for_a_session_is_the_end_of_it() {
    let image = image([BrokerState::Unfenced; 3]);
    let mut sessions = BrokerSessions::new(BrokerId(1), life(1), SESSION_MS, Uptime(0));
    for broker in [2, 3] {
        let here = Liveness::Alive(life(1));
        sessions.observe(BrokerId(broker), here, Uptime(10));
    }
    sessions.observe(BrokerId(2), Liveness::Silent, Uptime(5_000));
    assert_eq!(
        describe_all(&sessions.due(&image, Uptime(5_000))),
        ["fence 2"]
    );
}

#[test]
fn another_incarnation_does_not_count_as_the_registered_one() {
    use BrokerState::{Fenced, Unfenced};
    let mut sessions = BrokerSessions::new(BrokerId(1), life(1), SESSION_MS, Uptime(0));
    sessions.observe(BrokerId(2), Liveness::Alive(life(2)), Uptime(0));
    sessions.observe(BrokerId(3), Liveness::Alive(life(2)), Uptime(0));
    let due = sessions.due(&image([Unfenced, Unfenced, Fenced]), Uptime(0));
    assert_eq!(describe_all(&due), ["fence 2"]);
}

/// This many partitions whose preferred replica, 1, is in sync but doesn't lead.
fn misled(partitions: usize) -> MetadataImage {
    let mut image = image([
        BrokerState::Fenced,
        BrokerState::Unfenced,
        BrokerState::Unfenced,
    ]);
    let id = TopicId(Uuid::from_u128(1));
    image.replay(&MetadataCommand::CreateTopic {
        name: "t".parse().unwrap(),
        id,
        partitions: vec![vec![BrokerId(1), BrokerId(2)]; partitions],
        configs: BTreeMap::new(),
    });
    image.replay(&MetadataCommand::ChangeBrokerState {
        id: BrokerId(1),
        epoch: image.broker(BrokerId(1)).unwrap().epoch,
        state: BrokerState::Unfenced,
        slowness: None,
    });
    let join = |partition: i32| crate::metadata::PartitionChange {
        partition,
        isr: Some([BrokerId(1), BrokerId(2)].into()),
        ..Default::default()
    };
    image.replay(&MetadataCommand::ChangePartitions {
        topic: id,
        changes: (0..partitions as i32).map(join).collect(),
    });
    assert_eq!(not_led_by_preferred(&image).count(), partitions);
    image
}

fn decide(image: &mut MetadataImage, change: &Change) -> Vec<Decided> {
    let settings = ChangeSettings {
        new_topics: NewTopicDefaults {
            partitions: 1,
            replication_factor: 1,
        },
        defaults: BrokerDefaults::default(),
        limits: MetadataLimits::default(),
        quorum: Default::default(),
        unreachable: Vec::new(),
    };
    let decided = change.decide(image, &settings);
    for command in decided.iter().flatten().flatten() {
        image.replay(command);
    }
    decided
}

#[test]
fn leadership_returns_to_preferred_leaders_in_steps_without_long_waits() {
    let mut image = misled(1_000);
    let mut balance = LeaderBalancer::new(Uptime(0));
    assert_eq!(balance.due(&image, Uptime(14_999)), None);
    let (mut now, mut steps) = (balance.next_due(), Vec::new());
    while let Some(change) = balance.due(&image, now) {
        steps.push(change.parts());
        let decided = decide(&mut image, &change);
        balance.decided(&decided, now);
        now = balance.next_due();
    }
    assert_eq!(steps, [250; 4]);
    assert_eq!(not_led_by_preferred(&image).count(), 0);
    assert!(now < Uptime(18_000), "it took until {now}");
}

#[test]
fn elections_that_come_to_nothing_are_not_asked_for_again_soon() {
    let image = misled(1_000);
    let mut balance = LeaderBalancer::new(Uptime(0));
    let change = balance.due(&image, Uptime(15_000)).unwrap();
    let refused = vec![Err(ErrorCode::PreferredLeaderNotAvailable.into()); change.parts()];
    balance.decided(&refused, Uptime(15_000));
    assert_eq!(balance.due(&image, Uptime(29_999)), None);
    assert!(balance.due(&image, Uptime(30_000)).is_some());
}
