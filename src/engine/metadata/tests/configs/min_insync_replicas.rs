//! A change of `min.insync.replicas`, and the eligible leaders.

use std::collections::BTreeSet;

use super::*;
use crate::metadata::alter_configs::{ConfigChange, TopicConfigChanges, alter_topic_configs};
use crate::metadata::fence_broker::{fence_broker, unfence_broker};

/// A topic with a replica in sync and another that is only eligible, since two should be in sync.
fn degraded(configs: &[(&str, &str)], defaults: &BrokerDefaults) -> MetadataImage {
    let mut image = cluster(3);
    image.replay(&create("t", 1, &[&[1, 2]]));
    image.replay(&MetadataCommand::SetTopicConfigs {
        id: topic_id(1),
        set: set(configs),
        removed: BTreeSet::new(),
    });
    let gone = BrokerId(2);
    let epoch = image.broker(gone).unwrap().epoch;
    let fenced = fence_broker(&image, gone, epoch, defaults).unwrap();
    fenced.iter().for_each(|command| image.replay(command));
    assert_eq!(eligible(&image), [gone]);
    image
}

fn eligible(image: &MetadataImage) -> Vec<BrokerId> {
    let partition = &image.topic(topic_id(1)).unwrap().partitions[0];
    partition.eligible_leaders.to_vec()
}

#[test]
fn eligible_leaders_are_cleared_when_a_topic_needs_fewer_replicas_in_sync() {
    let defaults = BrokerDefaults::default();
    let limits = MetadataLimits::default();
    let mut image = degraded(&[("min.insync.replicas", "2")], &defaults);
    let mut alter = |name: &str, value: &str| {
        let changes = TopicConfigChanges {
            topic: "t".into(),
            changes: vec![(name.into(), ConfigChange::Set(value.into()))],
        };
        let commands = alter_topic_configs(&image, &changes, &defaults, &limits).unwrap();
        commands.iter().for_each(|command| image.replay(command));
        eligible(&image)
    };
    assert_eq!(alter("retention.ms", "5"), [BrokerId(2)]);
    assert_eq!(alter("min.insync.replicas", "1"), []);
}

#[test]
fn a_new_default_of_min_insync_replicas_applies_when_its_broker_is_unfenced() {
    let defaults = |value: &str| BrokerDefaults::new([("min.insync.replicas", value.into())]);
    let mut image = degraded(&[], &defaults("2").unwrap());
    let third = BrokerId(3);
    let epoch = image.broker(third).unwrap().epoch;
    for (min, expected) in [("2", vec![BrokerId(2)]), ("1", vec![])] {
        let unfenced = unfence_broker(&image, third, epoch, &defaults(min).unwrap());
        let unfenced = unfenced.unwrap();
        unfenced.iter().for_each(|command| image.replay(command));
        assert_eq!(eligible(&image), expected);
    }
}
