//! The topics in which brokers keep their own state, and the rules that keep requests from breaking them.

use super::alter_configs::Configs;
use super::config_catalogue::{CLEANUP_POLICY, MAX_MESSAGE_BYTES};
use super::{BrokerDefaults, CleanupPolicy, Refusal, Topic, TopicConfig, SCHEMAS_TOPIC};
use crate::transaction::TRANSACTIONS_TOPIC;
use klamm_model::{ErrorCode, SchemaRules, TopicId, AUDIT_TOPIC};

/// The topic of groups and committed offsets, as in Kafka.
pub const OFFSETS_TOPIC: &str = "__consumer_offsets";

/// The least time that tombstones are kept, and that the clocks of two nodes may differ: an hour.
const MARGIN_MS_MIN: i64 = 60 * 60 * 1000;

/// An internal topic.
#[derive(Debug, PartialEq, Eq)]
pub struct ProtectedTopic {
    /// The topic's name.
    pub name: &'static str,
    /// What is lost with its records. It completes the sentence "Deleting it loses …".
    pub loss: &'static str,
}

/// The topics whose state is the last record of each key.
static COMPACTED: [ProtectedTopic; 3] = [
    ProtectedTopic {
        name: OFFSETS_TOPIC,
        loss: "all consumer groups and their committed offsets, so consumers skip records or read them again",
    },
    ProtectedTopic {
        name: TRANSACTIONS_TOPIC,
        loss: "the state of all transactions, so open ones hang and block consumers, and replaced producers are no longer fenced",
    },
    ProtectedTopic {
        name: SCHEMAS_TOPIC,
        loss: "all schemas, and ids begin at 1 again, so existing records are decoded with the wrong schema or not at all",
    },
];

static AUDIT: ProtectedTopic = ProtectedTopic {
    name: AUDIT_TOPIC,
    loss: "all audit events",
};

/// Whether brokers have created this topic for their audit events. Its id is a UUID of version 8, while all other topics
/// have one of version 4. That tells it from a topic of the same name that a user has created while the audit was off.
pub fn is_audit_topic(name: &str, id: TopicId) -> bool {
    name == AUDIT_TOPIC && id.0.get_version() == Some(uuid::Version::Custom)
}

impl ProtectedTopic {
    /// `None` for a topic of users.
    pub fn of(name: &str, id: TopicId) -> Option<&'static ProtectedTopic> {
        ProtectedTopic::compacted(name).or(is_audit_topic(name, id).then_some(&AUDIT))
    }

    /// The topic of coordinators or of the schema registry that has this name.
    pub fn compacted(name: &str) -> Option<&'static ProtectedTopic> {
        COMPACTED.iter().find(|topic| topic.name == name)
    }
}

/// Refuses the deletion of an internal topic, for a request that hasn't confirmed it.
pub(super) fn check_deletable(topic: &Topic) -> Result<(), Refusal> {
    let Some(ProtectedTopic { name, loss }) = ProtectedTopic::of(topic.name.as_str(), topic.id)
    else {
        return Ok(());
    };
    let message = format!(
        "{name} is an internal topic. Deleting it loses {loss}. That takes `klamm topic delete --force {name}`."
    );
    Err(Refusal::new(ErrorCode::InvalidTopicException, message))
}

/// Refuses a new topic that would stand in the way of an internal one, or that is an internal one and wouldn't work.
pub(super) fn check_new_topic(
    name: &str,
    partitions: usize,
    configs: &Configs,
) -> Result<(), Refusal> {
    let unified = name.replace('.', "_");
    let Some(topic) = ProtectedTopic::compacted(&unified) else {
        return Ok(());
    };
    if name != topic.name {
        let message = format!("Topic '{name}' collides with the internal topic {unified}.");
        return Err(Refusal::new(ErrorCode::InvalidTopicException, message));
    }
    if name == SCHEMAS_TOPIC && partitions != 1 {
        let message =
            format!("{name} must have one partition, since the schema registry reads no other.");
        return Err(Refusal::new(ErrorCode::InvalidPartitions, message));
    }
    let working = Configs::from([(CLEANUP_POLICY.to_owned(), "compact".to_owned())]);
    check_configs(name, &working, configs, &BrokerDefaults::default())
}

/// Refuses configs with which an internal topic would lose its records, or refuse those of the brokers. A config that is
/// wrong already doesn't keep the others from being changed.
pub(super) fn check_configs(
    name: &str,
    now: &Configs,
    wanted: &Configs,
    defaults: &BrokerDefaults,
) -> Result<(), Refusal> {
    let Some(topic) = ProtectedTopic::compacted(name) else {
        return Ok(());
    };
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
