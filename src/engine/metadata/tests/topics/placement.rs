//! The brokers on which replicas are placed.

use super::*;
use crate::metadata::create_partitions::{NewPartitions, create_partitions};
use klamm_model::ErrorCode as E;

#[test]
fn an_assignment_is_taken_as_it_is() {
    let topic = NewTopic {
        assignments: vec![(1, brokers(&[2, 3])), (0, brokers(&[3, 1]))],
        ..new_topic("t")
    };
    let image = decide(&cluster(3), topic).unwrap();
    let topic = image.topic_by_name("t").unwrap();
    assert_eq!(topic.partition(0).unwrap().replicas, brokers(&[3, 1]));
    assert_eq!(topic.partition(1).unwrap().leader, BrokerId(2));
}

#[test]
fn a_broker_that_is_away_gets_replicas_but_neither_leads_nor_is_in_sync() {
    let sized = |replication_factor| NewTopic {
        partitions: 6,
        replication_factor,
        ..new_topic("t")
    };
    for state in [BrokerState::Fenced, BrokerState::ShuttingDown] {
        let away = with_state(&cluster(3), 2, state);
        let mut image = decide(&away, sized(3)).unwrap();
        let more = NewPartitions {
            topic: "t".into(),
            count: 8,
            assignments: None,
        };
        let limits = MetadataLimits::default();
        let added = create_partitions(&image, &[more], &limits).remove(0);
        (added.unwrap().iter()).for_each(|command| image.replay(command));
        let topic = image.topic_by_name("t").unwrap();
        assert_eq!(topic.partitions.len(), 8);
        for partition in &topic.partitions {
            let mut in_sync = partition.isr.to_vec();
            in_sync.sort_unstable();
            assert_eq!(in_sync, brokers(&[1, 3]), "{partition:?}");
            assert_eq!(partition.replicas.len(), 3);
            assert_eq!(partition.replicas[0], partition.leader);
            assert_eq!(partition.eligible_leaders, []);
        }
        let (leaders, _) = spread(&image, "t");
        assert_eq!(leaders, BTreeMap::from([(1, 4), (3, 4)]));
        // Where enough are there it gets nothing.
        let image = decide(&away, sized(2)).unwrap();
        let (_, replicas) = spread(&image, "t");
        assert_eq!(replicas, BTreeMap::from([(1, 6), (3, 6)]));
    }
}

#[test]
fn an_assignment_may_name_brokers_that_are_away_beside_one_that_is_there() {
    let away = with_state(&cluster(3), 2, BrokerState::Fenced);
    let assigned = |replicas: &[i32]| NewTopic {
        assignments: vec![(0, brokers(replicas))],
        ..new_topic("t")
    };
    let image = decide(&away, assigned(&[2, 3])).unwrap();
    let partition = image.topic_by_name("t").unwrap().partition(0).unwrap();
    assert_eq!(partition.replicas, brokers(&[2, 3]));
    assert_eq!(partition.isr, brokers(&[3]));
    assert_eq!(partition.leader, BrokerId(3));

    let refused = decide(&away, assigned(&[2])).unwrap_err();
    assert_eq!(refused.code, E::InvalidReplicaAssignment, "{refused}");
    assert!(refused.message.contains("partition 0 are fenced"));
    let more = |replicas: &[i32]| NewPartitions {
        topic: "t".into(),
        count: 2,
        assignments: Some(vec![brokers(replicas)]),
    };
    let limits = MetadataLimits::default();
    assert!(create_partitions(&image, &[more(&[2, 1])], &limits)[0].is_ok());
    let image = with_state(&image, 3, BrokerState::Fenced);
    let refused = create_partitions(&image, &[more(&[2, 3])], &limits).remove(0);
    assert_eq!(refused.unwrap_err().code, E::InvalidReplicaAssignment);

    let nobody = with_state(&image, 1, BrokerState::ShuttingDown);
    let refused = decide(&nobody, new_topic("other")).unwrap_err();
    assert_eq!(refused.code, E::InvalidReplicationFactor, "{refused}");
}

#[test]
fn replicas_are_placed_evenly_within_the_topic_and_then_over_the_cluster() {
    let sized = |name: &str, partitions, replication_factor| NewTopic {
        partitions,
        replication_factor,
        ..new_topic(name)
    };
    let image = decide(&cluster(3), sized("large", 9, 2)).unwrap();
    let even = |n| BTreeMap::from([(1, n), (2, n), (3, n)]);
    assert_eq!(spread(&image, "large"), (even(3), even(6)));
    // One partition each: the topics themselves spread.
    let mut image = decide(&image, sized("a", 1, 1)).unwrap();
    for name in ["bb", "ccc"] {
        image = decide(&image, sized(name, 1, 1)).unwrap();
    }
    let leader = |name| {
        image
            .topic_by_name(name)
            .unwrap()
            .partition(0)
            .unwrap()
            .leader
            .0
    };
    assert_eq!([leader("a"), leader("bb"), leader("ccc")], [1, 2, 3]);
}

#[test]
fn replicas_of_a_partition_are_in_racks_of_their_own() {
    let registered = [
        register(1, 1, Some("a")),
        register(2, 2, Some("a")),
        register(3, 3, Some("b")),
        register(4, 4, Some("b")),
    ];
    let topic = NewTopic {
        partitions: 8,
        replication_factor: 2,
        ..new_topic("t")
    };
    let image = decide(&image(&registered), topic).unwrap();
    for partition in &image.topic_by_name("t").unwrap().partitions {
        let racks = partition
            .replicas
            .iter()
            .map(|id| &image.broker(*id).unwrap().rack);
        let racks: std::collections::BTreeSet<_> = racks.collect();
        assert_eq!(racks.len(), 2, "{partition:?}");
    }
    assert_eq!(spread(&image, "t").0.values().max(), Some(&2));
}

#[test]
fn the_other_brokers_share_the_succession_of_each_leader() {
    for (topics, partitions) in [(1, 12), (4, 3), (12, 1)] {
        let (mut image, mut successions) = (cluster(3), BTreeMap::<_, usize>::new());
        for name in (1..=topics).map(|length| "t".repeat(length)) {
            let topic = NewTopic {
                partitions,
                replication_factor: 3,
                ..new_topic(&name)
            };
            image = decide(&image, topic).unwrap();
            for partition in &image.topic_by_name(&name).unwrap().partitions {
                *successions
                    .entry(partition.replicas[..2].to_vec())
                    .or_default() += 1;
            }
        }
        assert!(successions.values().eq(&[2; 6]), "{successions:?}");
    }
}
