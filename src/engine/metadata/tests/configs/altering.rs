//! Changes of settings.

use std::collections::BTreeSet;

use super::*;
use crate::metadata::alter_configs::{ConfigChange, TopicConfigChanges, alter_topic_configs};
use klamm_model::ErrorCode as E;

/// Alters the configs of a topic `t`, which has `retention.ms=1` and `segment.ms=2`.
fn alter(topic: &str, changes: &[(&str, ConfigChange)]) -> Result<Vec<MetadataCommand>, Refusal> {
    let mut image = image(&[create("t", 1, &[&[1]])]);
    image.replay(&MetadataCommand::SetTopicConfigs {
        id: topic_id(1),
        set: set(&[("retention.ms", "1"), ("segment.ms", "2")]),
        removed: BTreeSet::new(),
    });
    let changes = changes.iter();
    let changes = TopicConfigChanges {
        topic: topic.into(),
        changes: changes
            .map(|(name, change)| (name.to_string(), change.clone()))
            .collect(),
    };
    let limits = MetadataLimits::default();
    alter_topic_configs(&image, &changes, &BrokerDefaults::default(), &limits)
}

fn put(value: &str) -> ConfigChange {
    ConfigChange::Set(value.into())
}

fn append(item: &str) -> ConfigChange {
    ConfigChange::Append(item.into())
}

#[test]
fn configs_are_set_deleted_and_changed_item_by_item() {
    let changed = |set_: &[(&str, &str)], removed: &[&str]| {
        Ok(vec![MetadataCommand::SetTopicConfigs {
            id: topic_id(1),
            set: set(set_),
            removed: removed.iter().map(|name| name.to_string()).collect(),
        }])
    };
    let decided = alter(
        "t",
        &[
            ("retention.ms", put("5")),
            ("segment.ms", ConfigChange::Delete),
        ],
    );
    assert_eq!(decided, changed(&[("retention.ms", "5")], &["segment.ms"]));
    // Setting the current value produces no command.
    assert_eq!(alter("t", &[("retention.ms", put("1"))]), Ok(vec![]));
    assert_eq!(
        alter("t", &[("retention.bytes", ConfigChange::Delete)]),
        Ok(vec![])
    );
    assert_eq!(alter("t", &[("no.such", ConfigChange::Delete)]), Ok(vec![]));
    // A list begins with its default.
    let appended = alter("t", &[("cleanup.policy", append("compact"))]);
    assert_eq!(
        appended,
        changed(&[("cleanup.policy", "delete,compact")], &[])
    );
    let subtract = ConfigChange::Subtract("delete".into());
    let subtracted = alter("t", &[("cleanup.policy", subtract)]);
    assert_eq!(subtracted, changed(&[("cleanup.policy", "")], &[]));
}

#[test]
fn an_invalid_change_refuses_all_changes_of_its_topic() {
    let good = ("retention.ms", put("5"));
    let refused = [
        alter("x", std::slice::from_ref(&good)),
        alter("t", &[good.clone(), ("segment.ms", put("never"))]),
        alter("t", &[good.clone(), ("retention.ms", put("6"))]),
        alter("t", &[("retention.ms", append("compact"))]),
        alter("t", &[("cleanup.policy", append("shrink"))]),
        alter("t", &[("no.such", append("x"))]),
    ];
    let codes = refused.map(|refused| refused.unwrap_err().code);
    let expected = [
        E::UnknownTopicOrPartition,
        E::InvalidConfig,
        E::InvalidRequest,
        E::InvalidConfig,
        E::InvalidConfig,
        E::InvalidConfig,
    ];
    assert_eq!(codes, expected);
}
