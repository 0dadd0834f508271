//! The rules that keep requests from breaking [internal topics](super::internal_topics).

use super::alter_configs::Configs;
use super::config_catalogue::{CLEANUP_POLICY, MAX_MESSAGE_BYTES};
use super::internal_topics::{InternalTopic, Partitions, is_private_name};
use super::{BrokerDefaults, CleanupPolicy, Refusal, Topic, TopicConfig};
use klamm_model::{ErrorCode, SCHEMAS_TOPIC, SchemaRules, TopicId};

/// The least time that tombstones are kept, and that the clocks of two nodes may differ: an hour.
const MARGIN_MS_MIN: i64 = 60 * 60 * 1000;

/// Refuses the deletion of an internal topic, for a request that hasn't confirmed it.
pub(super) fn check_deletable(topic: &Topic) -> Result<(), Refusal> {
    let Some(InternalTopic { name, loss, .. }) = InternalTopic::of(topic.name.as_str(), topic.id)
    else {
        return Ok(());
    };
    let message = format!(
        "{name} is an internal topic. Deleting it loses {loss}. To delete it anyway, run `klamm topic delete --force {name}`."
    );
    Err(Refusal::new(ErrorCode::InvalidTopicException, message))
}

/// Refuses a new topic that would stand in the way of an internal one, or that is an internal one and wouldn't work.
pub(super) fn check_new_topic(
    name: &str,
    id: TopicId,
    partitions: usize,
    configs: &Configs,
) -> Result<(), Refusal> {
    let unified = name.replace('.', "_");
    if is_private_name(&unified) && InternalTopic::of(name, id).is_none() {
        let message = format!(
            "The name {unified} is reserved for an internal topic, which only brokers create."
        );
        return Err(Refusal::new(ErrorCode::InvalidTopicException, message));
    }
    let Some(topic) = InternalTopic::compacted(&unified) else {
        return Ok(());
    };
    if name != topic.name {
        let message = format!("Topic '{name}' collides with the internal topic {unified}.");
        return Err(Refusal::new(ErrorCode::InvalidTopicException, message));
    }
    if matches!(topic.partitions, Partitions::One) && partitions != 1 {
        let message = format!("{name} must have one partition, since brokers read no other.");
        return Err(Refusal::new(ErrorCode::InvalidPartitions, message));
    }
    let working = Configs::from([(CLEANUP_POLICY.to_owned(), "compact".to_owned())]);
    check_configs(topic, &working, configs, &BrokerDefaults::default())
}

/// Refuses configs with which an internal topic would lose its records, or refuse those of the brokers. A config that is
/// wrong already doesn't keep the others from being changed.
pub(super) fn check_configs(
    topic: &InternalTopic,
    now: &Configs,
    wanted: &Configs,
    defaults: &BrokerDefaults,
) -> Result<(), Refusal> {
    let name = topic.name;
    let refuse = |needed: String| {
        let message = format!("The internal topic {name} needs {needed}.");
        Err(Refusal::new(ErrorCode::InvalidConfig, message))
    };
    // The default of the policy doesn't count, since it may be another after the next start.
    let is_compacted = TopicConfig::resolve(wanted, &BrokerDefaults::default()).cleanup_policy
        == CleanupPolicy::Compact;
    let is_changed = |key: &&str| now.get(*key) != wanted.get(*key);
    let expiry = [CLEANUP_POLICY, "retention.ms", "retention.bytes"];
    if !is_compacted && expiry.iter().any(is_changed) {
        let loss = topic.loss;
        return refuse(format!(
            "cleanup.policy=compact. When its records expire, it loses {loss}"
        ));
    }
    let [default, now, wanted] =
        [&Configs::new(), now, wanted].map(|configs| TopicConfig::resolve(configs, defaults));
    if wanted.schema_rules != now.schema_rules && wanted.schema_rules != SchemaRules::default() {
        return refuse("no schema validation, since its records name no schema".into());
    }
    // Schemas move with the records that need them.
    if wanted.mirror_source.is_some() && name != SCHEMAS_TOPIC {
        return refuse("to stay writable for the brokers, so it can't be a mirror".into());
    }
    let mut minimums = minimums(&default).into_iter();
    match minimums.find(|it| (it.value)(&wanted) < it.least.min((it.value)(&now))) {
        Some(it) => refuse(format!(
            "{} of at least {}, or {}",
            it.key, it.least, it.otherwise
        )),
        None => Ok(()),
    }
}

/// A config that can't be lowered below a value.
struct Minimum {
    key: &'static str,
    value: fn(&TopicConfig) -> i64,
    least: i64,
    /// What a lower value would do.
    otherwise: &'static str,
}

/// `default` has the configs of a topic that sets none.
fn minimums(default: &TopicConfig) -> [Minimum; 4] {
    const REFUSES_WRITES: &str = "the brokers can't write all their records to it";
    [
        Minimum {
            key: MAX_MESSAGE_BYTES,
            value: |config| config.max_message_bytes.into(),
            least: default.max_message_bytes.into(),
            otherwise: REFUSES_WRITES,
        },
        Minimum {
            key: "delete.retention.ms",
            value: |config| config.delete_retention_ms,
            least: MARGIN_MS_MIN.min(default.delete_retention_ms),
            otherwise: "a broker that is loading it may miss deletions",
        },
        Minimum {
            key: "message.timestamp.before.max.ms",
            value: |config| config.message_timestamp_before_max_ms,
            least: MARGIN_MS_MIN,
            otherwise: REFUSES_WRITES,
        },
        Minimum {
            key: "message.timestamp.after.max.ms",
            value: |config| config.message_timestamp_after_max_ms,
            least: MARGIN_MS_MIN,
            otherwise: REFUSES_WRITES,
        },
    ]
}
