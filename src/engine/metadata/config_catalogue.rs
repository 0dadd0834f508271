//! The catalogue of topic configs, with Kafka's names, types, defaults and valid values.
//!
//! It contains most of Kafka's topic configs, because tools copy them from one cluster to another. Configs without an
//! effect in Klamm are stored and described like the others. [`ConfigKey::has_effect`] tells them apart.

use super::group_configs::UNUSED_KEYS;
use super::valid_value::{ConfigKind, Valid, list_items};
use super::{Refusal, schema_configs, share_catalogue};
use klamm_model::{ErrorCode, MIRROR_CUT_OVER_CONFIG, MIRROR_SOURCE_CONFIG};

/// One config of a topic, broker or group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigKey {
    /// Kafka's name of the config, such as `retention.ms`.
    pub name: &'static str,
    /// Kafka's type, which determines how a value is parsed.
    pub kind: ConfigKind,
    /// The default in Kafka's notation. It applies if neither the topic nor the broker sets a value.
    pub default: &'static str,
    /// The broker config that sets the default for all topics or groups. Empty if there is none.
    pub broker_synonym: &'static str,
    /// A description for users. [`Self::documentation`] adds whether the config has an effect.
    pub doc: &'static str,
    pub(super) valid: Valid,
}

/// The topic configs that list the throttled replicas (KIP-73).
pub(super) const FOLLOWER_THROTTLED_REPLICAS: &str = "follower.replication.throttled.replicas";
pub(super) const LEADER_THROTTLED_REPLICAS: &str = "leader.replication.throttled.replicas";

/// The largest record batch that a topic accepts.
pub(super) const MAX_MESSAGE_BYTES: &str = "max.message.bytes";
pub(super) const CLEANUP_POLICY: &str = "cleanup.policy";
pub(super) const MIN_INSYNC_REPLICAS: &str = "min.insync.replicas";
pub(super) const MAX_DECOMPRESSED_BYTES: &str = "max.decompressed.message.bytes";

/// All topic configs, by name.
pub static TOPIC_CONFIG_KEYS: &[ConfigKey] = &[
    ConfigKey {
        name: CLEANUP_POLICY,
        kind: ConfigKind::List,
        default: "delete",
        broker_synonym: "log.cleanup.policy",
        doc: "'delete' deletes the oldest segments according to retention.ms and retention.bytes, 'compact' keeps only the last record of each key. Both can be set, or none to keep everything.",
        valid: Valid::Words(&["compact", "delete"]),
    },
    ConfigKey {
        name: "compression.gzip.level",
        kind: ConfigKind::Int,
        default: "-1",
        broker_synonym: "compression.gzip.level",
        doc: "The compression level if compression.type is 'gzip'; -1 means the library's default.",
        valid: Valid::BetweenOr(1, 9, -1),
    },
    ConfigKey {
        name: "compression.lz4.level",
        kind: ConfigKind::Int,
        default: "9",
        broker_synonym: "compression.lz4.level",
        doc: "The compression level if compression.type is 'lz4'.",
        valid: Valid::Between(1, 17),
    },
    ConfigKey {
        name: "compression.type",
        kind: ConfigKind::String,
        default: "producer",
        broker_synonym: "compression.type",
        doc: "The compression of batches in the log; 'producer' keeps them as the producer sent them.",
        valid: Valid::Words(&["uncompressed", "zstd", "lz4", "snappy", "gzip", "producer"]),
    },
    ConfigKey {
        name: "compression.zstd.level",
        kind: ConfigKind::Int,
        default: "3",
        broker_synonym: "compression.zstd.level",
        doc: "The compression level if compression.type is 'zstd'.",
        valid: Valid::Between(-131_072, 22),
    },
    ConfigKey {
        name: schema_configs::KEY_VALIDATION,
        kind: ConfigKind::String,
        default: "false",
        broker_synonym: "",
        doc: "'true' refuses keys that don't name a schema of their subject. 'payload' also refuses those that don't match that schema.",
        valid: Valid::SchemaValidation,
    },
    ConfigKey {
        name: schema_configs::KEY_STRATEGY,
        kind: ConfigKind::String,
        default: schema_configs::DEFAULT_STRATEGY,
        broker_synonym: "",
        doc: "How the subject of a key is named: TopicNameStrategy, RecordNameStrategy or TopicRecordNameStrategy.",
        valid: Valid::SubjectNameStrategy,
    },
    ConfigKey {
        name: schema_configs::VALUE_VALIDATION,
        kind: ConfigKind::String,
        default: "false",
        broker_synonym: "",
        doc: "'true' refuses values that don't name a schema of their subject. 'payload' also refuses those that don't match that schema.",
        valid: Valid::SchemaValidation,
    },
    ConfigKey {
        name: schema_configs::VALUE_STRATEGY,
        kind: ConfigKind::String,
        default: schema_configs::DEFAULT_STRATEGY,
        broker_synonym: "",
        doc: "How the subject of a value is named: TopicNameStrategy, RecordNameStrategy or TopicRecordNameStrategy.",
        valid: Valid::SubjectNameStrategy,
    },
    ConfigKey {
        name: "delete.retention.ms",
        kind: ConfigKind::Long,
        default: "86400000",
        broker_synonym: "log.cleaner.delete.retention.ms",
        doc: "How long a tombstone (a record without a value, which deletes its key) is kept after compaction first reached it.",
        valid: Valid::AtLeast(0),
    },
    ConfigKey {
        name: share_catalogue::TAKES_DEAD_LETTERS,
        kind: ConfigKind::Boolean,
        default: "false",
        broker_synonym: "",
        doc: "Whether share groups may write their dead letters to the topic.",
        valid: Valid::TrueOrFalse,
    },
    ConfigKey {
        name: "file.delete.delay.ms",
        kind: ConfigKind::Long,
        default: "60000",
        broker_synonym: "log.segment.delete.delay.ms",
        doc: "How long the files of a deleted segment are kept.",
        valid: Valid::AtLeast(0),
    },
    ConfigKey {
        name: "flush.messages",
        kind: ConfigKind::Long,
        default: "9223372036854775807",
        broker_synonym: "log.flush.interval.messages",
        doc: "With log.flush = 'os' in the broker's config file: the number of unsynced records at which a replica syncs, and acks=all waits for that. By default every write is synced.",
        valid: Valid::AtLeast(1),
    },
    ConfigKey {
        name: "flush.ms",
        kind: ConfigKind::Long,
        default: "9223372036854775807",
        broker_synonym: "log.flush.interval.ms",
        doc: "With log.flush = 'os' in the broker's config file: how soon after a write a replica syncs. 0 is the same as flush.messages=1.",
        valid: Valid::AtLeast(0),
    },
    ConfigKey {
        name: FOLLOWER_THROTTLED_REPLICAS,
        kind: ConfigKind::List,
        default: "",
        broker_synonym: "",
        doc: "The replicas, as partition:broker or '*' for all, whose catch-up is limited by their broker's follower.replication.throttled.rate.",
        valid: Valid::Replicas,
    },
    ConfigKey {
        name: "index.interval.bytes",
        kind: ConfigKind::Int,
        default: "4096",
        broker_synonym: "log.index.interval.bytes",
        doc: "The number of bytes in the log between two entries of the offset index.",
        valid: Valid::AtLeast(0),
    },
    ConfigKey {
        name: share_catalogue::DELAY_MAX,
        kind: ConfigKind::Long,
        default: "0",
        broker_synonym: "",
        doc: "The longest delay that a record's header may ask share groups for; 0 ignores those headers.",
        valid: Valid::AtLeast(0),
    },
    ConfigKey {
        name: MIRROR_CUT_OVER_CONFIG,
        kind: ConfigKind::Boolean,
        default: "false",
        broker_synonym: "",
        doc: "'true' makes a mirror an ordinary topic, to which clients can write. 'klamm mirror cutover' sets it.",
        valid: Valid::TrueOrFalse,
    },
    ConfigKey {
        name: MIRROR_SOURCE_CONFIG,
        kind: ConfigKind::String,
        default: "",
        broker_synonym: "",
        doc: "The cluster and the topic that 'klamm mirror' copies into this one. Until the cut-over, clients can't write to the topic, and it has no retention of its own.",
        valid: Valid::Any,
    },
    ConfigKey {
        name: LEADER_THROTTLED_REPLICAS,
        kind: ConfigKind::List,
        default: "",
        broker_synonym: "",
        doc: "The replicas, as partition:broker or '*' for all, whose traffic as leaders to out-of-sync followers is limited by their broker's leader.replication.throttled.rate.",
        valid: Valid::Replicas,
    },
    ConfigKey {
        name: "local.retention.bytes",
        kind: ConfigKind::Long,
        default: "-2",
        broker_synonym: "log.local.retention.bytes",
        doc: "How much of a partition stays on the broker if the rest is in remote storage; -2 means the value of retention.bytes.",
        valid: Valid::AtLeast(-2),
    },
    ConfigKey {
        name: "local.retention.ms",
        kind: ConfigKind::Long,
        default: "-2",
        broker_synonym: "log.local.retention.ms",
        doc: "How long records stay on the broker if older ones are in remote storage; -2 means the value of retention.ms.",
        valid: Valid::AtLeast(-2),
    },
    ConfigKey {
        name: "max.compaction.lag.ms",
        kind: ConfigKind::Long,
        default: "9223372036854775807",
        broker_synonym: "log.cleaner.max.compaction.lag.ms",
        doc: "The time after which a record is compacted even if min.cleanable.dirty.ratio isn't reached.",
        valid: Valid::AtLeast(1),
    },
    ConfigKey {
        name: MAX_DECOMPRESSED_BYTES,
        kind: ConfigKind::Int,
        default: "2147483639",
        broker_synonym: "",
        doc: "The largest record that a compressed batch may contain, in bytes after decompression.",
        valid: Valid::Between(1, 2_147_483_639),
    },
    ConfigKey {
        name: MAX_MESSAGE_BYTES,
        kind: ConfigKind::Int,
        default: "1048588",
        broker_synonym: "message.max.bytes",
        doc: "The largest record batch that is accepted, in bytes after compression.",
        valid: Valid::AtLeast(0),
    },
    ConfigKey {
        name: "message.timestamp.after.max.ms",
        kind: ConfigKind::Long,
        default: "3600000",
        broker_synonym: "log.message.timestamp.after.max.ms",
        doc: "How far a record's timestamp may be ahead of the broker's clock. Not checked with LogAppendTime.",
        valid: Valid::AtLeast(0),
    },
    ConfigKey {
        name: "message.timestamp.before.max.ms",
        kind: ConfigKind::Long,
        default: "9223372036854775807",
        broker_synonym: "log.message.timestamp.before.max.ms",
        doc: "How far a record's timestamp may be behind the broker's clock. Not checked with LogAppendTime.",
        valid: Valid::AtLeast(0),
    },
    ConfigKey {
        name: "message.timestamp.type",
        kind: ConfigKind::String,
        default: "CreateTime",
        broker_synonym: "log.message.timestamp.type",
        doc: "The clock that sets a record's timestamp: the producer's (CreateTime) or the broker's (LogAppendTime).",
        valid: Valid::Words(&["CreateTime", "LogAppendTime"]),
    },
    ConfigKey {
        name: "min.cleanable.dirty.ratio",
        kind: ConfigKind::Double,
        default: "0.5",
        broker_synonym: "log.cleaner.min.cleanable.ratio",
        doc: "The fraction of a log that must be uncompacted before the log is compacted.",
        valid: Valid::Ratio,
    },
    ConfigKey {
        name: "min.compaction.lag.ms",
        kind: ConfigKind::Long,
        default: "0",
        broker_synonym: "log.cleaner.min.compaction.lag.ms",
        doc: "The minimum time for which a record stays uncompacted.",
        valid: Valid::AtLeast(0),
    },
    ConfigKey {
        name: MIN_INSYNC_REPLICAS,
        kind: ConfigKind::Int,
        default: "1",
        broker_synonym: MIN_INSYNC_REPLICAS,
        doc: "The number of replicas that must be in sync for a write with acks=all to be accepted.",
        valid: Valid::AtLeast(1),
    },
    ConfigKey {
        name: "preallocate",
        kind: ConfigKind::Boolean,
        default: "false",
        broker_synonym: "log.preallocate",
        doc: "Whether a segment file is allocated at its full size when it is created.",
        valid: Valid::TrueOrFalse,
    },
    ConfigKey {
        name: "remote.copy.lag.bytes",
        kind: ConfigKind::Long,
        default: "-1",
        broker_synonym: "log.remote.copy.lag.bytes",
        doc: "A segment is uploaded when this much follows it, or after remote.copy.lag.ms; -1 means the local retention.",
        valid: Valid::AtLeast(-1),
    },
    ConfigKey {
        name: "remote.copy.lag.ms",
        kind: ConfigKind::Long,
        default: "0",
        broker_synonym: "log.remote.copy.lag.ms",
        doc: "A segment is uploaded when it has this age, or after remote.copy.lag.bytes; -1 means the local retention.",
        valid: Valid::AtLeast(-1),
    },
    ConfigKey {
        name: "remote.log.copy.disable",
        kind: ConfigKind::Boolean,
        default: "false",
        broker_synonym: "",
        doc: "Whether copying to remote storage is stopped.",
        valid: Valid::TrueOrFalse,
    },
    ConfigKey {
        name: "remote.log.delete.on.disable",
        kind: ConfigKind::Boolean,
        default: "false",
        broker_synonym: "",
        doc: "Whether the data in remote storage is deleted when remote.storage.enable becomes 'false'.",
        valid: Valid::TrueOrFalse,
    },
    ConfigKey {
        name: "remote.storage.enable",
        kind: ConfigKind::Boolean,
        default: "false",
        broker_synonym: "",
        doc: "Whether old segments are moved to the bucket. All brokers need remote.url.",
        valid: Valid::TrueOrFalse,
    },
    ConfigKey {
        name: "retention.bytes",
        kind: ConfigKind::Long,
        default: "-1",
        broker_synonym: "log.retention.bytes",
        doc: "The size of a partition above which its oldest segments are deleted; -1 means no limit.",
        valid: Valid::AtLeast(i64::MIN),
    },
    ConfigKey {
        name: "retention.ms",
        kind: ConfigKind::Long,
        default: "604800000",
        broker_synonym: "log.retention.ms",
        doc: "The age above which records are deleted, a whole segment at a time; -1 means no limit.",
        valid: Valid::AtLeast(-1),
    },
    ConfigKey {
        name: "segment.bytes",
        kind: ConfigKind::Int,
        default: "1073741824",
        broker_synonym: "log.segment.bytes",
        doc: "The size at which a segment is closed and the next one started.",
        valid: Valid::AtLeast(1_048_576),
    },
    ConfigKey {
        name: "segment.index.bytes",
        kind: ConfigKind::Int,
        default: "10485760",
        broker_synonym: "log.index.size.max.bytes",
        doc: "The largest size of a segment's index.",
        valid: Valid::AtLeast(4),
    },
    ConfigKey {
        name: "segment.jitter.ms",
        kind: ConfigKind::Long,
        default: "0",
        broker_synonym: "log.roll.jitter.ms",
        doc: "The maximum random time that is subtracted from segment.ms, so that segments don't all roll at once.",
        valid: Valid::AtLeast(0),
    },
    ConfigKey {
        name: "segment.ms",
        kind: ConfigKind::Long,
        default: "604800000",
        broker_synonym: "log.roll.ms",
        doc: "The age at which a segment is closed even if it isn't full, so that retention can delete it.",
        valid: Valid::AtLeast(1),
    },
    ConfigKey {
        name: "unclean.leader.election.enable",
        kind: ConfigKind::Boolean,
        default: "false",
        broker_synonym: "unclean.leader.election.enable",
        doc: "Whether a replica that may lack committed records can become the leader if there is no other. The records that it lacks are then lost.",
        valid: Valid::TrueOrFalse,
    },
];

/// Configs without an effect. They are stored, so that tools can read back what they have set.
const WITHOUT_EFFECT: &[&str] = &[
    "file.delete.delay.ms",
    "log.cleaner.io.buffer.load.factor",
    "log.cleaner.io.buffer.size",
    "preallocate",
    "segment.index.bytes",
    "segment.jitter.ms",
];

/// Whether builds that support at most metadata version 5 refuse this topic config. They would also refuse any other
/// config change of a topic that has it.
pub(super) fn is_new_to_earlier_builds(name: &str, value: &str) -> bool {
    match name {
        CLEANUP_POLICY => value.trim().is_empty(),
        "flush.messages" | "flush.ms" => true,
        "compression.type" => value.trim() != "producer",
        _ => {
            ["compression.", "local.", "remote."]
                .iter()
                .any(|it| name.starts_with(it))
                || ConfigKey::find(name).is_ok_and(|key| !key.has_effect())
        }
    }
}

impl ConfigKey {
    /// Finds a topic config by name. The error message contains the name.
    pub fn find(name: &str) -> Result<&'static ConfigKey, Refusal> {
        let found = TOPIC_CONFIG_KEYS.iter().find(|key| key.name == name);
        found.ok_or_else(|| {
            let message = format!("Unknown topic config name: {name}");
            Refusal::new(ErrorCode::InvalidConfig, message)
        })
    }

    /// Whether the config has an effect, and isn't only stored.
    pub fn has_effect(&self) -> bool {
        let of_topics = TOPIC_CONFIG_KEYS
            .iter()
            .find(|it| it.broker_synonym == self.name);
        !WITHOUT_EFFECT.contains(&of_topics.unwrap_or(self).name) && !UNUSED_KEYS.contains(self)
    }

    /// The documentation of the config for DescribeConfigs.
    pub fn documentation(&self) -> String {
        match self.has_effect() {
            true => self.doc.to_owned(),
            false => format!("Stored, but has no effect in Klamm. {}", self.doc),
        }
    }

    /// Checks a value. The error message contains the config's name and the value, and describes the valid values.
    pub fn check(&self, value: &str) -> Result<(), Refusal> {
        match self.valid.error(self.name, self.kind, value) {
            None => Ok(()),
            Some(message) => Err(Refusal::new(ErrorCode::InvalidConfig, message)),
        }
    }

    /// Whether a stored value is used. Earlier builds accepted lists with empty items, so these are valid here.
    pub(super) fn counts(&self, value: &str) -> bool {
        match self.kind {
            ConfigKind::List => self.check(&list_items(value).join(",")).is_ok(),
            _ => self.check(value).is_ok(),
        }
    }
}
