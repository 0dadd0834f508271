//! Partitions that are added to a topic.

use super::*;
use crate::metadata::create_partitions::{NewPartitions, create_partitions};
use klamm_model::ErrorCode as E;

/// A request for so many partitions of the topic `t`.
fn more(count: i32, assignments: Option<&[&[i32]]>) -> NewPartitions {
    NewPartitions {
        topic: "t".into(),
        count,
        assignments: assignments.map(|a| a.iter().map(|replicas| brokers(replicas)).collect()),
    }
}

/// Decides about the requests where the topic `t` has two partitions.
fn decide_all(requests: &[NewPartitions]) -> Vec<Result<Vec<MetadataCommand>, Refusal>> {
    let mut image = cluster(2);
    image.replay(&create("t", 1, &[&[1], &[2]]));
    create_partitions(&image, requests, &MetadataLimits::default())
}

fn decide(request: NewPartitions) -> Result<Vec<MetadataCommand>, Refusal> {
    decide_all(&[request]).remove(0)
}

#[test]
fn partitions_are_added() {
    let added = |partitions: &[&[i32]]| {
        vec![MetadataCommand::AddPartitions {
            id: topic_id(1),
            first: 2,
            partitions: partitions
                .iter()
                .map(|replicas| brokers(replicas))
                .collect(),
        }]
    };
    assert_eq!(decide(more(4, None)), Ok(added(&[&[1], &[2]])));
    let placed = decide(more(3, Some(&[&[2]]))).unwrap();
    assert_eq!(placed[..1], added(&[&[2]]));
    let [_, MetadataCommand::ChangePartitions { changes, .. }] = &placed[..] else {
        panic!("the new partition isn't pinned: {placed:?}");
    };
    let pins = changes
        .iter()
        .map(|change| (change.partition, change.is_pinned));
    assert!(pins.eq([(2, Some(true))]), "{changes:?}");
}

#[test]
fn invalid_requests_for_partitions_are_refused() {
    let cases: &[(NewPartitions, E, &str)] = &[
        (more(2, None), E::InvalidPartitions, "already has 2"),
        (
            more(1, None),
            E::InvalidPartitions,
            "would not be an increase",
        ),
        (
            more(-1, None),
            E::InvalidPartitions,
            "would not be an increase",
        ),
        (more(1_000_000, None), E::PolicyViolation, "10000"),
        (
            more(4, Some(&[&[1]])),
            E::InvalidReplicaAssignment,
            "only 1",
        ),
        (
            more(3, Some(&[&[1, 2]])),
            E::InvalidReplicaAssignment,
            "not consistent",
        ),
        (
            more(3, Some(&[&[7]])),
            E::InvalidReplicaAssignment,
            "no such broker",
        ),
        (
            NewPartitions {
                topic: "x".into(),
                ..more(3, None)
            },
            E::UnknownTopicOrPartition,
            "does not host",
        ),
    ];
    for (more, code, words) in cases {
        let refusal = decide(more.clone()).unwrap_err();
        assert_eq!(refusal.code, *code, "{refusal}");
        assert!(refusal.message.contains(words), "{refusal}");
    }
    let twice = decide_all(&[more(3, None), more(4, None)]);
    assert!(
        twice
            .iter()
            .all(|d| d.as_ref().unwrap_err().code == E::InvalidRequest)
    );
}
