//! Creating, deleting and growing topics.

use std::collections::BTreeMap;

use super::*;
use crate::metadata::create_topics::{NewTopic, NewTopicDefaults, create_topics};

mod creation;
mod deletion;
mod partitions;
mod placement;

const DEFAULTS: NewTopicDefaults = NewTopicDefaults {
    partitions: 2,
    replication_factor: 1,
};

fn new_topic(name: &str) -> NewTopic {
    NewTopic {
        name: name.into(),
        id: topic_id(name.len() as u128 + 1_000),
        partitions: -1,
        replication_factor: -1,
        assignments: Vec::new(),
        configs: Vec::new(),
    }
}

pub(super) fn decide(image: &MetadataImage, topic: NewTopic) -> Result<MetadataImage, Refusal> {
    let limits = MetadataLimits::default();
    let mut decided = create_topics(image, &[topic], DEFAULTS, &limits);
    let commands = decided.remove(0)?;
    let mut image = image.clone();
    commands.iter().for_each(|command| image.replay(command));
    Ok(image)
}

/// The image with this broker in that state.
fn with_state(image: &MetadataImage, broker: i32, state: BrokerState) -> MetadataImage {
    let mut image = image.clone();
    let (id, epoch) = (
        BrokerId(broker),
        image.broker(BrokerId(broker)).unwrap().epoch,
    );
    image.replay(&MetadataCommand::ChangeBrokerState {
        id,
        epoch,
        state,
        slowness: None,
    });
    image
}

/// How many partitions each broker leads, and how many replicas it holds.
fn spread(image: &MetadataImage, name: &str) -> (BTreeMap<i32, usize>, BTreeMap<i32, usize>) {
    let (mut leaders, mut replicas) = (BTreeMap::new(), BTreeMap::new());
    for partition in &image.topic_by_name(name).unwrap().partitions {
        *leaders.entry(partition.leader.0).or_default() += 1;
        for replica in &partition.replicas {
            *replicas.entry(replica.0).or_default() += 1;
        }
    }
    (leaders, replicas)
}
