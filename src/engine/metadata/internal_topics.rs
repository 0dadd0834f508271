//! The topics in which brokers keep their own state. Each is declared here and nowhere else.
//!
//! `protection.rs` keeps requests from breaking them, and `ApiContext::ensure_internal_topic` creates
//! them at their first use.

use uuid::{Builder, Version};

use super::VERSION_OF_QUEUES;
use super::create_topics::NewTopic;
use super::{MetadataImage, VERSION_OF_CONNECT, VERSION_OF_TRANSACTIONS};
use ConfigValue::{Derived, Fixed};
use klamm_model::{
    AUDIT_TOPIC, CONNECT_OFFSETS_TOPIC, CONNECT_TOPIC, OFFSETS_TOPIC, SCHEMAS_TOPIC,
    SHARE_STATE_TOPIC, TRANSACTIONS_TOPIC, TopicId,
};

/// As in Kafka. Small segments are compacted earlier, so that coordinators load faster.
const COORDINATOR_SEGMENT_BYTES: &str = "104857600";

/// Every node reads the state, and each source task the offsets, when it starts. Small segments keep that short, and
/// compaction soon removes replaced passwords.
const fn connect_configs(delete_retention_ms: &'static str) -> [(&'static str, ConfigValue); 7] {
    [
        ("cleanup.policy", Fixed("compact")),
        ("segment.bytes", Fixed("4194304")),
        ("segment.ms", Fixed("86400000")),
        ("delete.retention.ms", Fixed(delete_retention_ms)),
        ("max.message.bytes", Fixed("1048588")),
        (
            "min.insync.replicas",
            Derived(|_, replicas| (replicas - 1).clamp(1, 2).into()),
        ),
        ("unclean.leader.election.enable", Fixed("false")),
    ]
}

/// All internal topics.
pub static INTERNAL_TOPICS: &[InternalTopic] = &[
    InternalTopic {
        name: OFFSETS_TOPIC,
        protection: Protection::Coordinators,
        loss: "all consumer groups and their committed offsets, so consumers skip records or read them again",
        metadata_version: None,
        partitions: Partitions::Configured(|node| node.offsets_partitions),
        replication_factor: |node| node.offsets_replication_factor,
        configs: &[
            ("cleanup.policy", Fixed("compact")),
            ("segment.bytes", Fixed(COORDINATOR_SEGMENT_BYTES)),
        ],
    },
    InternalTopic {
        name: TRANSACTIONS_TOPIC,
        protection: Protection::Coordinators,
        loss: "the state of all transactions, so open ones hang and block consumers, and replaced producers are no longer fenced",
        metadata_version: Some(VERSION_OF_TRANSACTIONS),
        partitions: Partitions::Configured(|node| node.transactions_partitions),
        replication_factor: |node| node.transactions_replication_factor,
        configs: &[
            ("cleanup.policy", Fixed("compact")),
            ("segment.bytes", Fixed(COORDINATOR_SEGMENT_BYTES)),
            (
                "min.insync.replicas",
                Derived(|node, replicas| node.transactions_min_in_sync.min(replicas).into()),
            ),
            ("unclean.leader.election.enable", Fixed("false")),
            ("compression.type", Fixed("uncompressed")),
        ],
    },
    InternalTopic {
        name: SHARE_STATE_TOPIC,
        protection: Protection::Coordinators,
        loss: "the progress of all share groups, so their members skip records or get them again",
        metadata_version: Some(VERSION_OF_QUEUES),
        partitions: Partitions::Configured(|node| node.offsets_partitions),
        replication_factor: |node| node.offsets_replication_factor,
        // Every acknowledgement adds to it, and deliveries wait while a coordinator loads it.
        configs: &[
            ("cleanup.policy", Fixed("compact")),
            ("segment.bytes", Fixed("8388608")),
            ("delete.retention.ms", Fixed("3600000")),
            ("max.message.bytes", Fixed("1048588")),
            ("unclean.leader.election.enable", Fixed("false")),
        ],
    },
    InternalTopic {
        name: SCHEMAS_TOPIC,
        protection: Protection::Compacted,
        loss: "all schemas, and ids begin at 1 again, so existing records are decoded with the wrong schema or not at all",
        metadata_version: None,
        partitions: Partitions::One,
        // Schemas are needed to read records, so they have more replicas than other topics by default.
        replication_factor: |_| 3,
        configs: &[("cleanup.policy", Fixed("compact"))],
    },
    InternalTopic {
        name: AUDIT_TOPIC,
        protection: Protection::ById,
        loss: "all audit events",
        metadata_version: None,
        partitions: Partitions::One,
        replication_factor: |node| node.audit_replication_factor,
        // Every config whose default in the cluster could make the topic lose or refuse events.
        configs: &[
            ("cleanup.policy", Fixed("delete")),
            ("retention.ms", Derived(|node, _| node.audit_retention_ms)),
            ("retention.bytes", Fixed("-1")),
            // A day. Events are deleted in whole segments.
            ("segment.ms", Fixed("86400000")),
            (
                "max.message.bytes",
                Derived(|node, _| node.audit_batch_bytes_max),
            ),
            ("message.timestamp.type", Fixed("LogAppendTime")),
            (
                "min.insync.replicas",
                Derived(|_, replicas| (replicas - 1).clamp(1, 2).into()),
            ),
            ("unclean.leader.election.enable", Fixed("false")),
        ],
    },
    InternalTopic {
        name: CONNECT_TOPIC,
        protection: Protection::Private,
        loss: "all connectors",
        metadata_version: Some(VERSION_OF_CONNECT),
        partitions: Partitions::One,
        replication_factor: |_| 3,
        // A year, so that a node that was cut off for long still sees which connectors were deleted.
        configs: &connect_configs("31536000000"),
    },
    InternalTopic {
        name: CONNECT_OFFSETS_TOPIC,
        protection: Protection::Private,
        loss: "the offsets of all source connectors, so they skip records or write them again",
        metadata_version: Some(VERSION_OF_CONNECT),
        partitions: Partitions::One,
        replication_factor: |_| 3,
        // Ten minutes, since each commit leaves a marker.
        configs: &connect_configs("600000"),
    },
];

/// The declaration of an internal topic.
pub struct InternalTopic {
    /// The topic's name.
    pub name: &'static str,
    /// What requests can't do to it.
    pub protection: Protection,
    /// What is lost with its records. It completes the sentence "Deleting it loses …".
    pub loss: &'static str,
    /// The metadata version that its creation needs, if earlier builds would take it for an ordinary topic.
    pub metadata_version: Option<u16>,
    pub(super) partitions: Partitions,
    /// It is lowered to the number of nodes.
    replication_factor: fn(&InternalTopicSettings) -> i16,
    configs: &'static [(&'static str, ConfigValue)],
}

/// How an internal topic is protected. Deleting one always takes a confirmation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protection {
    /// Its state is the last record of each key. It stays compacted, and keeps its records and its partitions.
    Compacted,
    /// Like `Compacted`, and only coordinators write to it.
    Coordinators,
    /// Only a topic that brokers have created is internal, since users may own the name while the feature is off. Its id
    /// is a UUID of version 8, while all other topics have one of version 4.
    ById,
    /// Like `Compacted` and `ById`, and only nodes create, read and write it, whatever the ACLs say.
    Private,
}

impl Protection {
    /// Whether a user's topic may have the same name, so that only the id tells them apart.
    pub fn is_by_id(self) -> bool {
        matches!(self, Protection::ById | Protection::Private)
    }
}

pub(super) enum Partitions {
    /// A request can't create it with more.
    One,
    Configured(fn(&InternalTopicSettings) -> i32),
}

enum ConfigValue {
    Fixed(&'static str),
    /// From the node's settings and the topic's replication factor.
    Derived(fn(&InternalTopicSettings, i16) -> i64),
}

/// The values of a node's config that the declarations use.
#[derive(Clone, Copy, Debug)]
#[allow(missing_docs)]
pub struct InternalTopicSettings {
    pub nodes: i16,
    pub offsets_partitions: i32,
    pub offsets_replication_factor: i16,
    pub transactions_partitions: i32,
    pub transactions_replication_factor: i16,
    pub transactions_min_in_sync: i16,
    pub audit_replication_factor: i16,
    pub audit_retention_ms: i64,
    pub audit_batch_bytes_max: i64,
}

impl InternalTopic {
    /// The declaration with this name.
    #[inline]
    pub fn named(name: &str) -> Option<&'static InternalTopic> {
        INTERNAL_TOPICS.iter().find(|topic| topic.name == name)
    }

    /// The declaration of an existing topic. `None` for a user's topic.
    pub fn of(name: &str, id: TopicId) -> Option<&'static InternalTopic> {
        let is_marked = id.0.get_version() == Some(Version::Custom);
        InternalTopic::named(name).filter(|it| !it.protection.is_by_id() || is_marked)
    }

    /// The declaration with this name, if every topic of that name must stay compacted.
    pub fn compacted(name: &str) -> Option<&'static InternalTopic> {
        InternalTopic::named(name).filter(|it| !it.protection.is_by_id())
    }

    /// The topic as brokers create it. `id` is a random one.
    pub fn new_topic(&self, node: &InternalTopicSettings, mut id: TopicId) -> NewTopic {
        if self.protection.is_by_id() {
            let marked = Builder::from_bytes(id.0.into_bytes()).with_version(Version::Custom);
            id = TopicId(marked.into_uuid());
        }
        let replication_factor = (self.replication_factor)(node).min(node.nodes);
        let configs = self.configs.iter().map(|(name, value)| {
            let value = match value {
                Fixed(text) => text.to_string(),
                Derived(number) => number(node, replication_factor).to_string(),
            };
            (name.to_string(), Some(value))
        });
        NewTopic {
            name: self.name.to_owned(),
            id,
            partitions: match self.partitions {
                Partitions::One => 1,
                Partitions::Configured(count) => count(node),
            },
            replication_factor,
            assignments: Vec::new(),
            configs: configs.collect(),
        }
    }
}

impl MetadataImage {
    /// The declaration of the internal topic with this name, which may not exist yet. `None` for a user's topic.
    pub fn internal_topic(&self, name: &str) -> Option<&'static InternalTopic> {
        match self.topic_by_name(name) {
            Some(topic) => InternalTopic::of(name, topic.id),
            None => InternalTopic::named(name),
        }
    }

    /// Like [`MetadataImage::internal_topic`], if the topic must stay compacted.
    pub fn compacted_topic(&self, name: &str) -> Option<&'static InternalTopic> {
        self.internal_topic(name)
            .filter(|it| it.protection != Protection::ById)
    }

    /// Whether only nodes may read and write this topic.
    pub fn is_private_topic(&self, name: &str) -> bool {
        self.internal_topic(name)
            .is_some_and(|it| it.protection == Protection::Private)
    }
}

/// Whether a private topic has this name. It is quicker than [`MetadataImage::is_private_topic`], but also true for a
/// user's topic from an earlier release.
#[inline]
pub fn is_private_name(name: &str) -> bool {
    matches!(name, CONNECT_TOPIC | CONNECT_OFFSETS_TOPIC)
}

/// Whether only coordinators write to this topic.
#[inline]
pub fn is_coordinator_topic(name: &str) -> bool {
    InternalTopic::named(name).is_some_and(|it| it.protection == Protection::Coordinators)
}

/// Whether brokers have created this topic for their audit events.
pub fn is_audit_topic(name: &str, id: TopicId) -> bool {
    name == AUDIT_TOPIC && InternalTopic::of(name, id).is_some()
}

#[cfg(test)]
mod tests {
    use uuid::Uuid;

    use super::*;

    /// What existing clusters have stored.
    #[test]
    fn the_topics_are_created_with_these_settings() {
        let node = InternalTopicSettings {
            nodes: 2,
            offsets_partitions: 50,
            offsets_replication_factor: 1,
            transactions_partitions: 7,
            transactions_replication_factor: 3,
            transactions_min_in_sync: 3,
            audit_replication_factor: 3,
            audit_retention_ms: 9,
            audit_batch_bytes_max: 1_000,
        };
        let id = TopicId(Uuid::from_u128(0x4000_8000_0000_0000_0001));
        let describe = |name| {
            let topic = InternalTopic::named(name).unwrap().new_topic(&node, id);
            assert!(InternalTopic::of(name, topic.id).is_some());
            let (partitions, replicas) = (topic.partitions, topic.replication_factor);
            let start = format!("v{} {partitions}x{replicas}", topic.id.0.get_version_num());
            let configs = topic.configs.into_iter();
            configs.fold(start, |all, (name, value)| {
                format!("{all} {name}={}", value.unwrap())
            })
        };
        assert_eq!(
            describe(OFFSETS_TOPIC),
            "v4 50x1 cleanup.policy=compact segment.bytes=104857600"
        );
        assert_eq!(
            describe(TRANSACTIONS_TOPIC),
            "v4 7x2 cleanup.policy=compact segment.bytes=104857600 min.insync.replicas=2 \
             unclean.leader.election.enable=false compression.type=uncompressed"
        );
        assert_eq!(describe(SCHEMAS_TOPIC), "v4 1x2 cleanup.policy=compact");
        assert_eq!(
            describe(AUDIT_TOPIC),
            "v8 1x2 cleanup.policy=delete retention.ms=9 retention.bytes=-1 segment.ms=86400000 max.message.bytes=1000 \
             message.timestamp.type=LogAppendTime min.insync.replicas=1 unclean.leader.election.enable=false"
        );
        assert!(!is_audit_topic(AUDIT_TOPIC, id));
        for (name, retention) in [
            (CONNECT_TOPIC, "31536000000"),
            (CONNECT_OFFSETS_TOPIC, "600000"),
        ] {
            assert_eq!(
                describe(name),
                format!(
                    "v8 1x2 cleanup.policy=compact segment.bytes=4194304 segment.ms=86400000 delete.retention.ms={retention} \
                 max.message.bytes=1048588 min.insync.replicas=1 unclean.leader.election.enable=false"
                )
            );
            assert!(InternalTopic::of(name, id).is_none());
        }
    }

    #[test]
    fn tools_know_the_names_of_all_internal_topics() {
        let declared = Vec::from_iter(INTERNAL_TOPICS.iter().map(|topic| topic.name));
        assert_eq!(declared, klamm_model::INTERNAL_TOPIC_NAMES);
    }

    #[test]
    fn the_private_names_are_those_of_the_private_topics() {
        for topic in INTERNAL_TOPICS {
            assert_eq!(
                is_private_name(topic.name),
                topic.protection == Protection::Private
            );
        }
    }
}
