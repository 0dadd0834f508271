//! A change to a broker reaches all of its partitions, however many, in steps of bounded size.

use std::collections::BTreeSet;

use super::*;
use crate::controller::{BrokerSessions, Liveness, urgent_part};
use crate::metadata::change::Change;
use crate::metadata::register_broker::{BrokerRegistration, PreviousRun};
use klamm_model::{LeaderEpoch, Uptime};

const PARTITIONS: usize = 2 * CHANGES_PER_PROPOSAL_MAX + 5;

/// Broker 1 leads all partitions, and 2 is in sync of them.
fn large() -> MetadataImage {
    let mut image = cluster(2);
    let partitions = vec![&[1, 2][..]; PARTITIONS];
    image.replay(&create("t", 1, &partitions));
    image
}

/// Decides until nothing is left, and says in how many steps.
fn carry_out(image: &mut MetadataImage, change: &Change) -> usize {
    let settings = decisions::settings();
    for step in 1.. {
        let decided = change.decide(image, &settings);
        let mut changed = 0;
        for command in decided[0].as_ref().unwrap() {
            if let MetadataCommand::ChangePartitions { changes, .. } = command {
                changed += changes.len();
            }
            image.replay(command);
        }
        assert!(changed <= CHANGES_PER_PROPOSAL_MAX);
        if !change.is_unfinished(&decided) {
            return step;
        }
    }
    unreachable!()
}

fn leads(image: &MetadataImage, broker: i32) -> usize {
    let here = image.partitions_on(BrokerId(broker));
    here.filter(|(_, _, partition)| partition.leader == BrokerId(broker))
        .count()
}

fn in_sync(image: &MetadataImage, broker: i32) -> usize {
    let here = image.partitions_on(BrokerId(broker));
    here.filter(|(_, _, partition)| partition.isr.contains(&BrokerId(broker)))
        .count()
}

/// Broker 1 registers again.
fn restart(incarnation: u128, past: PreviousRun) -> Change {
    Change::RegisterBroker(BrokerRegistration {
        cluster_id: None,
        id: BrokerId(1),
        incarnation: Incarnation(Uuid::from_u128(incarnation)),
        endpoints: vec![endpoint(7070)],
        rack: None,
        past,
        lost: BTreeSet::new(),
        runs: Vec::new(),
        metadata_version_max: Some(METADATA_VERSION),
    })
}

#[test]
fn a_restarted_broker_leads_no_partition_when_it_registers() {
    let mut image = large();
    let change = restart(7, PreviousRun::Unknown);
    assert_eq!(carry_out(&mut image, &change), 3);
    let broker = image.broker(BrokerId(1)).unwrap();
    assert_eq!(broker.incarnation, Incarnation(Uuid::from_u128(7)));
    assert_eq!(broker.state, BrokerState::Fenced);
    assert_eq!((leads(&image, 1), in_sync(&image, 1)), (0, 0));
    assert_eq!(leads(&image, 2), PARTITIONS);
}

#[test]
fn a_broker_is_fenced_unfenced_and_forgotten_with_all_that_it_has() {
    let mut image = large();
    let (id, epoch) = (BrokerId(1), image.broker(BrokerId(1)).unwrap().epoch);
    let shutdown = Change::ControlledShutdown { broker: id, epoch };
    assert_eq!(carry_out(&mut image, &shutdown), 3);
    assert_eq!(leads(&image, 1), 0);

    let other = image.broker(BrokerId(2)).unwrap().epoch;
    let fence = fence(&image, 2);
    assert_eq!(carry_out(&mut image, &fence), 3);
    assert_eq!(leads(&image, 2), 0);
    let unfence = Change::UnfenceBroker {
        broker: BrokerId(2),
        epoch: other,
    };
    carry_out(&mut image, &unfence);
    recover_partition::recover_all(&mut image);
    assert_eq!(leads(&image, 2), PARTITIONS);

    assert_eq!(carry_out(&mut image, &fence), 3);
    let forget = Change::UnregisterBroker {
        broker: BrokerId(2),
    };
    assert_eq!(carry_out(&mut image, &forget), 3);
    assert!(image.broker(BrokerId(2)).is_none());
    let here = image.partitions_on(BrokerId(2));
    assert!(
        here.into_iter()
            .all(|(_, _, partition)| partition.eligible_leaders.is_empty())
    );
}

/// Replays only the first step.
fn begin(image: &mut MetadataImage, change: &Change) {
    let decided = change.decide(image, &decisions::settings()).remove(0);
    decided.unwrap().iter().for_each(|it| image.replay(it));
}

/// A new controller, which finds these brokers alive or gone, does all that is due.
fn take_over(image: &mut MetadataImage, alive: &[i32]) {
    let mut sessions = BrokerSessions::new(BrokerId(9), Incarnation(Uuid::nil()), 1_000, Uptime(0));
    for broker in image.brokers() {
        let liveness = match alive.contains(&broker.id.0) {
            true => Liveness::Alive(broker.incarnation),
            false => Liveness::Gone,
        };
        sessions.observe(broker.id, liveness, Uptime(0));
    }
    for _ in 0..2 {
        for change in sessions.due(image, Uptime(0)) {
            carry_out(image, &change);
        }
    }
    assert_eq!(sessions.due(image, Uptime(0)), []);
}

fn fence(image: &MetadataImage, broker: i32) -> Change {
    let broker = BrokerId(broker);
    let epoch = image.broker(broker).unwrap().epoch;
    Change::FenceBroker { broker, epoch }
}

#[test]
fn the_next_controller_completes_an_interrupted_fencing_and_unfencing() {
    let mut image = large();
    let (first, second) = (fence(&image, 1), fence(&image, 2));
    begin(&mut image, &first);
    assert_eq!(leads(&image, 2), CHANGES_PER_PROPOSAL_MAX);
    take_over(&mut image, &[2]);
    assert_eq!((leads(&image, 2), in_sync(&image, 1)), (PARTITIONS, 0));

    // Only a single replica leads as soon as its broker is unfenced.
    let mut image = cluster(2);
    image.replay(&create("t", 1, &vec![&[2][..]; PARTITIONS]));
    carry_out(&mut image, &second);
    let (broker, epoch) = (BrokerId(2), image.broker(BrokerId(2)).unwrap().epoch);
    begin(&mut image, &Change::UnfenceBroker { broker, epoch });
    assert_eq!(leads(&image, 2), CHANGES_PER_PROPOSAL_MAX);
    take_over(&mut image, &[2]);
    assert_eq!(leads(&image, 2), PARTITIONS);
}

#[test]
fn the_partitions_in_use_get_their_new_leaders_first() {
    let mut image = large();
    let last = image
        .topics()
        .next()
        .unwrap()
        .partition_id(PARTITIONS as i32 - 1);
    let urgent = urgent_part(&fence(&image, 1), &image, || [last].into()).unwrap();
    assert_eq!(carry_out(&mut image, &urgent), 1);
    assert_eq!(image.partition(last).unwrap().leader, BrokerId(2));
    assert_eq!((leads(&image, 2), image.is_active(BrokerId(1))), (1, false));

    let small = cluster(2);
    assert_eq!(
        urgent_part(&fence(&small, 1), &small, || [last].into()),
        None
    );
}

#[test]
fn the_only_broker_keeps_its_partitions_in_new_epochs_unless_it_has_another_disk() {
    let mut image = cluster(1);
    image.replay(&create("t", 1, &vec![&[1][..]; PARTITIONS]));
    let epoch = image.broker(BrokerId(1)).unwrap().epoch;
    assert_eq!(
        carry_out(&mut image, &restart(7, PreviousRun::Kept(epoch))),
        1
    );
    assert!(image.is_active(BrokerId(1)));
    let is_renewed = |it: &Partition| (it.leader, it.leader_epoch) == (BrokerId(1), LeaderEpoch(1));
    assert!(
        image
            .partitions_on(BrokerId(1))
            .all(|(.., it)| is_renewed(it))
    );

    carry_out(&mut image, &restart(8, PreviousRun::Unknown));
    take_over(&mut image, &[1]);
    assert_eq!((image.is_active(BrokerId(1)), leads(&image, 1)), (true, 0));
}
