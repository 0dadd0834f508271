//! New topics: their defaults, their limits, and which are refused.

use super::*;
use crate::metadata::change::{Change, ChangeSettings, Intent};
use crate::metadata::change_batch::ChangeBatch;
use crate::metadata::delete_topics::TopicRef;
use klamm_model::{ErrorCode as E, PartitionEpoch};

#[test]
fn a_topic_gets_the_defaults_and_its_replicas_are_in_sync() {
    let image = decide(&cluster(1), new_topic("orders")).unwrap();
    let topic = image.topic_by_name("orders").unwrap();
    assert_eq!(topic.partitions.len(), 2);
    let expected = Partition {
        replicas: brokers(&[1]).into(),
        leader: BrokerId(1),
        leader_epoch: klamm_model::LeaderEpoch(0),
        isr: brokers(&[1]).into(),
        eligible_leaders: BrokerList::default(),
        partition_epoch: PartitionEpoch(0),
        last_known_leader: BrokerId::NONE,
        outage: Default::default(),
        is_pinned: false,
        adding_replicas: BrokerList::default(),
        removing_replicas: BrokerList::default(),
    };
    assert_eq!(topic.partition(1), Some(&expected));
    assert_eq!(topic.partition(2), None);
    assert_eq!(topic.partition(-1), None);
}

/// The case's name, a function that makes the topic invalid, the error code, and part of the message.
type Invalid = (&'static str, fn(&mut NewTopic), E, &'static str);

/// Kafka's codes, in a cluster of three brokers that has the topic `my.topic_1`.
fn assert_refused(cases: &[Invalid]) {
    let image = with_a_topic();
    for (case, change, code, words) in cases {
        let mut topic = new_topic("fine");
        change(&mut topic);
        let refusal = decide(&image, topic).expect_err(case);
        assert_eq!(refusal.code, *code, "{case}: {refusal}");
        assert!(refusal.message.contains(words), "{case}: {refusal}");
    }
}

fn with_a_topic() -> MetadataImage {
    let mut image = cluster(3);
    image.replay(&create("my.topic_1", 1, &[&[1]]));
    image
}

#[test]
fn an_invalid_name_is_refused() {
    assert_refused(&[
        (
            "empty name",
            |t| t.name = "".into(),
            E::InvalidTopicException,
            "empty",
        ),
        (
            "path",
            |t| t.name = "../x".into(),
            E::InvalidTopicException,
            "'/'",
        ),
        (
            "dot",
            |t| t.name = ".".into(),
            E::InvalidTopicException,
            "\".\"",
        ),
        (
            "long",
            |t| t.name = "x".repeat(250),
            E::InvalidTopicException,
            "249",
        ),
        (
            "exists",
            |t| t.name = "my.topic_1".into(),
            E::TopicAlreadyExists,
            "already exists",
        ),
        (
            "collides",
            |t| t.name = "my_topic.1".into(),
            E::InvalidTopicException,
            "collides",
        ),
    ]);
    assert!(decide(&with_a_topic(), new_topic("fine")).is_ok());
    assert!(decide(&with_a_topic(), new_topic("my-topic-1")).is_ok());
}

#[test]
fn an_invalid_number_of_partitions_or_replicas_is_refused() {
    assert_refused(&[
        (
            "no partition",
            |t| t.partitions = 0,
            E::InvalidPartitions,
            "non-positive",
        ),
        (
            "negative",
            |t| t.partitions = -2,
            E::InvalidPartitions,
            "non-positive",
        ),
        (
            "a million",
            |t| t.partitions = 1_000_000,
            E::PolicyViolation,
            "10000",
        ),
        (
            "most of all",
            |t| t.partitions = i32::MAX,
            E::PolicyViolation,
            "10000",
        ),
        (
            "factor 0",
            |t| t.replication_factor = 0,
            E::InvalidReplicationFactor,
            "larger than 0",
        ),
        (
            "factor 4",
            |t| t.replication_factor = 4,
            E::InvalidReplicationFactor,
            "3 broker(s)",
        ),
        (
            "factor most",
            |t| t.replication_factor = i16::MAX,
            E::InvalidReplicationFactor,
            "3",
        ),
    ]);
}

#[test]
fn an_invalid_config_is_refused() {
    assert_refused(&[
        (
            "unknown config",
            |t| t.configs = vec![("no.such".into(), Some("1".into()))],
            E::InvalidConfig,
            "no.such",
        ),
        (
            "config without value",
            |t| t.configs = vec![("retention.ms".into(), None)],
            E::InvalidConfig,
            "retention.ms",
        ),
        (
            "config twice",
            |t| t.configs = vec![("retention.ms".into(), Some("1".into())); 2],
            E::InvalidRequest,
            "twice",
        ),
    ]);
}

#[test]
fn an_invalid_assignment_is_refused() {
    assert_refused(&[
        (
            "assignment and factor",
            |t| (t.assignments, t.replication_factor) = (vec![(0, brokers(&[1]))], 1),
            E::InvalidRequest,
            "replication factor",
        ),
        (
            "assignment and partitions",
            |t| (t.assignments, t.partitions) = (vec![(0, brokers(&[1]))], 1),
            E::InvalidRequest,
            "numPartitions",
        ),
        (
            "assignment with a gap",
            |t| t.assignments = vec![(0, brokers(&[1])), (2, brokers(&[1]))],
            E::InvalidReplicaAssignment,
            "consecutive",
        ),
        (
            "assignment twice",
            |t| t.assignments = vec![(0, brokers(&[1])), (0, brokers(&[2]))],
            E::InvalidReplicaAssignment,
            "multiple",
        ),
        (
            "empty assignment",
            |t| t.assignments = vec![(0, vec![])],
            E::InvalidReplicaAssignment,
            "empty",
        ),
        (
            "broker twice",
            |t| t.assignments = vec![(0, brokers(&[1, 1]))],
            E::InvalidReplicaAssignment,
            "more than once",
        ),
        (
            "unknown broker",
            |t| t.assignments = vec![(0, brokers(&[9]))],
            E::InvalidReplicaAssignment,
            "no such broker",
        ),
        (
            "uneven",
            |t| t.assignments = vec![(0, brokers(&[1, 2])), (1, brokers(&[1]))],
            E::InvalidReplicaAssignment,
            "not consistent",
        ),
    ]);
}

#[test]
fn a_request_counts_its_earlier_topics_and_refuses_a_name_twice() {
    let limits = MetadataLimits {
        partitions_per_request_max: 5,
        ..MetadataLimits::default()
    };
    let sized = |name: &str, partitions| NewTopic {
        partitions,
        id: topic_id(u128::from(name.as_bytes()[0])),
        ..new_topic(name)
    };
    let request = [
        sized("a_b", 3),
        sized("b", 3),
        sized("a.b", 1),
        sized("c", 1),
        sized("c", 1),
        sized("d", 2),
    ];
    let decided = create_topics(&cluster(1), &request, DEFAULTS, &limits);
    let codes: Vec<_> = decided
        .iter()
        .map(|d| d.as_ref().err().map(|e| e.code))
        .collect();
    let expected = [
        None,
        Some(E::PolicyViolation),
        Some(E::InvalidTopicException),
        Some(E::InvalidRequest),
        Some(E::InvalidRequest),
        None,
    ];
    assert_eq!(codes, expected);
}

#[test]
fn the_cluster_has_limits_of_its_own() {
    let limits = MetadataLimits {
        partitions_per_cluster_max: 3,
        topics_max: 2,
        ..MetadataLimits::default()
    };
    let image = image(&[register(1, 1, None), create("a", 1, &[&[1], &[1]])]);
    let code = |image: &MetadataImage, name| {
        let decided = create_topics(image, &[new_topic(name)], DEFAULTS, &limits);
        decided[0].as_ref().map_err(|refusal| refusal.code).err()
    };
    assert_eq!(code(&image, "b"), Some(E::PolicyViolation));
    let small = NewTopic {
        partitions: 1,
        ..new_topic("b")
    };
    let decided = create_topics(&image, &[small], DEFAULTS, &limits);
    let mut image = image;
    image.replay(&decided[0].as_ref().unwrap()[0]);
    assert_eq!(code(&image, "c"), Some(E::PolicyViolation));
}

#[test]
fn each_change_of_a_batch_sees_the_effects_of_those_before() {
    let settings = ChangeSettings {
        new_topics: DEFAULTS,
        defaults: BrokerDefaults::default(),
        limits: MetadataLimits::default(),
        quorum: Default::default(),
        unreachable: Vec::new(),
    };
    let create = |id: u128| {
        Change::CreateTopics(vec![NewTopic {
            id: topic_id(id),
            ..new_topic("orders")
        }])
    };
    let delete = Change::DeleteTopics(vec![TopicRef::Name("orders".into())]);
    let changes = [
        (create(1), Intent::ValidateOnly),
        (create(2), Intent::Apply),
        (create(3), Intent::Apply),
        (delete, Intent::Apply),
        (create(4), Intent::Apply),
    ];
    let changes = changes.iter().map(|(change, intent)| (change, *intent));
    let mut image = cluster(1);
    let batch = ChangeBatch::decide(changes, &image, &settings);
    let codes = batch.decided.iter().map(|parts| match &parts[0] {
        Ok(_) => E::None,
        Err(refusal) => refusal.code,
    });
    let exists = E::TopicAlreadyExists;
    assert!(codes.eq([E::None, E::None, exists, E::None, E::None]));
    batch
        .commands
        .iter()
        .for_each(|command| image.replay(command));
    assert_eq!(image.topic_by_name("orders").unwrap().id, topic_id(4));
}
