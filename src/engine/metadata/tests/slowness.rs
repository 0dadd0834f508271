//! What a slow broker keeps, and what it hands over.

use super::*;
use crate::health::Cause;
use crate::metadata::fence_broker::fence_broker;
use crate::metadata::placement::Placement;
use crate::metadata::slowness::set_slowness;

const SLOW: BrokerId = BrokerId(1);

/// One partition on these brokers, of which two must be in sync.
fn replicated(replicas: &[i32]) -> MetadataImage {
    let mut image = cluster(3);
    image.replay(&create("t", 1, &[replicas]));
    image.replay(&MetadataCommand::SetTopicConfigs {
        id: topic_id(1),
        set: BTreeMap::from([("min.insync.replicas".into(), "2".into())]),
        removed: Default::default(),
    });
    image
}

/// Returns the commands that it took.
fn declare_slow(image: &mut MetadataImage) -> Vec<MetadataCommand> {
    let (epoch, defaults) = (image.broker(SLOW).unwrap().epoch, BrokerDefaults::default());
    let commands = set_slowness(image, SLOW, epoch, Some(Cause::Disk), &defaults).unwrap();
    commands.iter().for_each(|command| image.replay(command));
    commands
}

fn leader_and_isr(image: &MetadataImage) -> (i32, Vec<i32>) {
    let partition = image.topic(topic_id(1)).unwrap().partition(0).unwrap();
    (
        partition.leader.0,
        partition.isr.iter().map(|id| id.0).collect(),
    )
}

#[test]
fn a_slow_broker_keeps_only_what_no_other_can_take() {
    for (replicas, expected) in [
        (&[1, 2, 3][..], (2, vec![2, 3])),
        (&[3, 1, 2], (3, vec![3, 2])),
        (&[1, 2], (2, vec![1, 2])),
        (&[1], (1, vec![1])),
    ] {
        let mut image = replicated(replicas);
        declare_slow(&mut image);
        assert_eq!(leader_and_isr(&image), expected, "{replicas:?}");
        assert_eq!(declare_slow(&mut image), [], "{replicas:?}");
    }
}

#[test]
fn a_slow_broker_leads_when_the_other_in_sync_replica_has_failed() {
    let (mut image, other) = (replicated(&[1, 2]), BrokerId(2));
    declare_slow(&mut image);
    let epoch = image.broker(other).unwrap().epoch;
    let commands = fence_broker(&image, other, epoch, &BrokerDefaults::default()).unwrap();
    commands.iter().for_each(|command| image.replay(command));
    assert_eq!(leader_and_isr(&image), (1, vec![1]));
}

#[test]
fn new_partitions_avoid_a_slow_broker() {
    let mut image = cluster(3);
    declare_slow(&mut image);
    let placed = Placement::new(&image, None).place(6, 2).unwrap();
    assert!(!placed.concat().contains(&SLOW), "{placed:?}");
}
