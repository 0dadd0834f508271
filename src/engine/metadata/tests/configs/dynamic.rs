//! The defaults of topics and the configs of groups, changed at run time.

use super::*;
use crate::metadata::alter_configs::ConfigChange;
use crate::metadata::broker_configs::BrokerConfigChanges;
use crate::metadata::change::{Change, ChangeSettings};
use crate::metadata::create_topics::NewTopicDefaults;
use crate::metadata::group_configs::GroupConfigChanges;
use klamm_model::ErrorCode;

const SESSION: &str = "consumer.session.timeout.ms";
const HEARTBEAT: &str = "consumer.heartbeat.interval.ms";

fn from_file() -> BrokerDefaults {
    BrokerDefaults::new([("log.roll.ms", "4".into())]).unwrap()
}

/// Decides and replays a change as the controller does. Fails with the first refusal.
fn apply(image: &mut MetadataImage, change: Change) -> Result<(), ErrorCode> {
    let settings = ChangeSettings {
        new_topics: NewTopicDefaults {
            partitions: 1,
            replication_factor: 1,
        },
        defaults: from_file(),
        limits: MetadataLimits {
            configured_groups_max: 2,
            group_session_ms_min: 6_000,
            ..Default::default()
        },
        quorum: Default::default(),
        unreachable: Vec::new(),
    };
    loop {
        let decided = change.decide(image, &settings);
        decided
            .iter()
            .flatten()
            .flatten()
            .for_each(|it| image.replay(it));
        if !change.is_unfinished(&decided) {
            return decided
                .into_iter()
                .try_for_each(|it| it.map(drop).map_err(|it| it.code));
        }
    }
}

/// An empty value deletes the config.
fn changes(name: &str, value: &str) -> Vec<(String, ConfigChange)> {
    let change = match value {
        "" => ConfigChange::Delete,
        _ => ConfigChange::Set(value.into()),
    };
    vec![(name.into(), change)]
}

fn of_broker(broker: Option<i32>, name: &str, value: &str) -> Change {
    let (broker, changes) = (broker.map(BrokerId), changes(name, value));
    Change::AlterBrokerConfigs(vec![BrokerConfigChanges { broker, changes }])
}

fn of_groups(groups: &[&str], name: &str, value: &str) -> Change {
    let of_group = |group: &&str| GroupConfigChanges {
        group: group.to_string(),
        changes: changes(name, value),
    };
    Change::AlterGroupConfigs(groups.iter().map(of_group).collect())
}

fn config_on(image: &MetadataImage, broker: i32, topic: &str) -> TopicConfig {
    let defaults = from_file().as_of(image, Some(BrokerId(broker)));
    TopicConfig::of(image.topic_by_name(topic).unwrap(), &defaults)
}

#[test]
fn a_topic_inherits_from_its_broker_then_from_all_brokers_then_from_the_file() {
    let mut image = cluster(2);
    image.replay(&create("t", 1, &[&[1, 2]]));
    let mut values_after = |broker, value| {
        apply(&mut image, of_broker(broker, "log.roll.ms", value)).unwrap();
        [1, 2].map(|id| config_on(&image, id, "t").segment_ms)
    };
    assert_eq!(values_after(Some(1), "2"), [2, 4]);
    assert_eq!(values_after(None, "604800000"), [2, 604_800_000]);
    assert_eq!(values_after(None, ""), [2, 4]);
    assert_eq!(values_after(None, " 3"), [2, 3]);

    let (own, defaults) = (
        set(&[("segment.ms", "1")]),
        from_file().as_of(&image, Some(BrokerId(1))),
    );
    let entry = TopicConfig::describe(&own, &defaults).find(|it| it.key.name == "segment.ms");
    let synonyms = entry.unwrap().synonyms;
    let sources = Vec::from_iter(synonyms.iter().map(|it| (it.origin as i8, &*it.value)));
    assert_eq!(
        sources,
        [(1, "1"), (2, "2"), (3, "3"), (4, "4"), (5, "604800000")]
    );
}

#[test]
fn an_internal_topic_inherits_only_min_insync_replicas() {
    let mut image = cluster(1);
    image.replay(&create("__consumer_offsets", 1, &[&[1]]));
    let mut expected = config_on(&image, 1, "__consumer_offsets");
    for name in [
        "message.max.bytes",
        "log.cleaner.delete.retention.ms",
        "min.insync.replicas",
    ] {
        apply(&mut image, of_broker(None, name, "2")).unwrap();
    }
    expected.min_insync_replicas = 2;
    assert_eq!(config_on(&image, 1, "__consumer_offsets"), expected);
}

#[test]
fn defaults_that_could_not_work_are_refused() {
    let mut image = cluster(1);
    apply(
        &mut image,
        of_broker(None, "log.cleaner.min.compaction.lag.ms", "5"),
    )
    .unwrap();
    for (name, value, code) in [
        ("min.insync.replicas", "2", ErrorCode::InvalidRequest),
        ("log.retention.ms", "1", ErrorCode::InvalidRequest),
        ("log.cleanup.policy", "compact", ErrorCode::InvalidRequest),
        ("message.max.bytes", "2147483648", ErrorCode::InvalidConfig),
        (
            "log.cleaner.max.compaction.lag.ms",
            "4",
            ErrorCode::InvalidConfig,
        ),
        ("log.cleaner.threads", "0", ErrorCode::InvalidConfig),
        (
            "log.cleaner.io.max.bytes.per.second",
            "0",
            ErrorCode::InvalidConfig,
        ),
        (
            "log.cleaner.io.max.bytes.per.second",
            "NaN",
            ErrorCode::InvalidConfig,
        ),
    ] {
        assert_eq!(
            apply(&mut image, of_broker(Some(1), name, value)),
            Err(code),
            "{name}"
        );
    }
}

#[test]
fn elections_follow_the_default_of_min_insync_replicas_in_any_number_of_partitions() {
    let (mut image, count) = (cluster(2), CHANGES_PER_PROPOSAL_MAX + 1);
    image.replay(&create("t", 1, &vec![&[1, 2][..]; count]));
    let with_eligible_leaders = |image: &MetadataImage| {
        let partitions = image.topic(topic_id(1)).unwrap().partitions.iter();
        partitions
            .filter(|it| !it.eligible_leaders.is_empty())
            .count()
    };
    apply(&mut image, of_broker(None, "min.insync.replicas", "2")).unwrap();
    let (broker, epoch) = (BrokerId(2), image.broker(BrokerId(2)).unwrap().epoch);
    apply(&mut image, Change::FenceBroker { broker, epoch }).unwrap();
    assert_eq!(with_eligible_leaders(&image), count);
    apply(&mut image, of_broker(None, "min.insync.replicas", "")).unwrap();
    assert_eq!(with_eligible_leaders(&image), 0);
}

#[test]
fn a_groups_configs_are_checked_limited_and_in_snapshots() {
    let mut image = cluster(1);
    let mut alter =
        |groups: &[&str], name, value| apply(&mut image, of_groups(groups, name, value));
    assert_eq!(
        alter(&["a"], SESSION, "5999"),
        Err(ErrorCode::InvalidConfig)
    );
    assert_eq!(
        alter(&["a"], HEARTBEAT, "30000"),
        Err(ErrorCode::InvalidConfig)
    );
    assert_eq!(
        alter(&["a", "b", "c"], SESSION, " 60000"),
        Err(ErrorCode::PolicyViolation)
    );
    assert_eq!(alter(&["a"], HEARTBEAT, "30000"), Ok(()));
    assert_eq!(alter(&["a"], SESSION, ""), Err(ErrorCode::InvalidConfig));
    assert_eq!(alter(&["b"], HEARTBEAT, "1"), Err(ErrorCode::InvalidConfig));
    assert_eq!(alter(&["b"], SESSION, ""), Ok(()));

    let snapshot = rmp_serde::to_vec_named(&image).unwrap();
    let restored: MetadataImage = rmp_serde::from_slice(&snapshot).unwrap();
    assert_eq!(Vec::from_iter(restored.configured_groups()), ["a"]);
    assert_eq!(restored.session_timeout_ms("a"), Some(60_000));
}
