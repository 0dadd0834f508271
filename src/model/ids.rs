//! Identifiers of clusters, brokers, topics and partitions, and the epochs that fence stale requests.

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

/// A broker's number in its cluster: `[node] id` of its config, 0 or above.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct BrokerId(pub i32);

impl BrokerId {
    /// "No broker", as Kafka writes it: a partition without a leader has this one.
    pub const NONE: BrokerId = BrokerId(-1);
}

impl Default for BrokerId {
    fn default() -> BrokerId {
        BrokerId::NONE
    }
}

display_inner!(BrokerId);

/// The identity of a cluster: generated at its first start, and never changed.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct ClusterId(pub String);

display_inner!(ClusterId);

/// A voter's copy of the metadata. A voter that has lost its disk gets a new one, by which the others notice the
/// loss (KIP-853).
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[serde(transparent)]
pub struct DirectoryId(pub Uuid);

impl DirectoryId {
    /// "Not known", as Kafka writes it.
    pub const NONE: DirectoryId = DirectoryId(Uuid::nil());

    /// A new UUID.
    pub fn random() -> Self {
        DirectoryId(Uuid::new_v4())
    }
}

display_inner!(DirectoryId);

/// A run of a broker's process: a UUID that is generated at each start (KIP-631's incarnation id).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Incarnation(pub Uuid);

impl Incarnation {
    /// A new UUID.
    pub fn random() -> Self {
        Incarnation(Uuid::new_v4())
    }
}

display_inner!(Incarnation);

/// A topic's identity (KIP-516). A topic that is deleted and recreated with the same name has another id.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[serde(transparent)]
pub struct TopicId(pub Uuid);

impl TopicId {
    /// "No id", as Kafka writes it.
    pub const NONE: TopicId = TopicId(Uuid::nil());

    /// A new UUID.
    pub fn random() -> Self {
        TopicId(Uuid::new_v4())
    }
}

display_inner!(TopicId);

/// A valid topic name: 1 to 249 characters of `[a-zA-Z0-9._-]`, and neither `.` nor `..`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct TopicName(Arc<str>);

impl TopicName {
    /// The maximum length in bytes. With `-` and a partition's number it fits in a file name.
    pub const LEN_MAX: usize = 249;

    /// The name, without copying it.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl FromStr for TopicName {
    type Err = String;

    /// The error is a sentence in one line.
    fn from_str(name: &str) -> Result<Self, String> {
        let is_valid = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-');
        if name.is_empty() {
            return Err("a topic name can't be empty".into());
        }
        if name == "." || name == ".." {
            return Err(format!("a topic name can't be {name:?}"));
        }
        if name.len() > Self::LEN_MAX {
            return Err(format!(
                "a topic name can have at most {} characters, but this one has {}",
                Self::LEN_MAX,
                name.len()
            ));
        }
        if let Some(c) = name.chars().find(|c| !is_valid(*c)) {
            return Err(format!(
                "a topic name can only contain ASCII letters, digits, '.', '_' and '-', but not {c:?}"
            ));
        }
        Ok(TopicName(name.into()))
    }
}

impl TryFrom<String> for TopicName {
    type Error = String;

    fn try_from(name: String) -> Result<Self, String> {
        name.parse()
    }
}

impl From<TopicName> for String {
    fn from(name: TopicName) -> String {
        name.0.to_string()
    }
}

impl From<TopicName> for Arc<str> {
    fn from(name: TopicName) -> Arc<str> {
        name.0
    }
}

impl std::borrow::Borrow<str> for TopicName {
    fn borrow(&self) -> &str {
        &self.0
    }
}

display_inner!(TopicName);

/// A partition, by its topic's id. It is displayed as `<topic id>-<partition>`, which is also the name of the
/// partition's directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct PartitionId {
    /// The topic's id, which no other topic ever gets.
    pub topic_id: TopicId,
    /// The partition's index in the topic, from 0.
    pub partition: i32,
}

impl fmt::Display for PartitionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.topic_id, self.partition)
    }
}

impl FromStr for PartitionId {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        let parsed = name.rsplit_once('-').and_then(|(topic_id, partition)| {
            let topic_id = TopicId(Uuid::parse_str(topic_id).ok()?);
            let partition = partition.parse().ok().filter(|p| *p >= 0)?;
            Some(PartitionId {
                topic_id,
                partition,
            })
        });
        parsed.ok_or_else(|| format!("{name:?} isn't <topic id>-<partition>"))
    }
}

/// A partition, by its topic's name. It is displayed as `<topic>-<partition>`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct TopicPartition {
    /// The topic's name, which a later topic may get too.
    pub topic: TopicName,
    /// The partition's index in the topic, from 0.
    pub partition: i32,
}

impl fmt::Display for TopicPartition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.topic, self.partition)
    }
}

/// The number of a partition's leader changes, by which requests of earlier leaders are fenced (KIP-101). Each
/// record batch contains it.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[serde(transparent)]
pub struct LeaderEpoch(pub i32);

impl LeaderEpoch {
    /// "Not known", as Kafka writes it. Requests with it aren't fenced.
    pub const NONE: LeaderEpoch = LeaderEpoch(-1);
    /// Marks a committed offset as a mirror's copy, whose epoch isn't known (ADR 0043).
    pub const MIRRORED: LeaderEpoch = LeaderEpoch(i32::MIN);

    /// The epoch after the next leader change.
    pub fn next(self) -> LeaderEpoch {
        LeaderEpoch(self.0 + 1)
    }
}

display_inner!(LeaderEpoch);

/// The number of changes of a partition's leader, in-sync replicas or replicas, by which proposals that are based on
/// an earlier state are fenced (KIP-497).
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[serde(transparent)]
pub struct PartitionEpoch(pub i32);

impl PartitionEpoch {
    /// The epoch after the next change.
    pub fn next(self) -> PartitionEpoch {
        PartitionEpoch(self.0 + 1)
    }
}

display_inner!(PartitionEpoch);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_invalid_topic_name_is_refused_with_the_reason() {
        assert!("orders.v1_2-3".parse::<TopicName>().is_ok());
        assert!("a".repeat(249).parse::<TopicName>().is_ok());
        for (name, reason) in [
            ("", "empty"),
            (".", "\".\""),
            ("..", "\"..\""),
            ("../x", "'/'"),
            ("a\0b", "'\\0'"),
            ("größe", "'ö'"),
            (&"a".repeat(250), "250"),
        ] {
            let error = name.parse::<TopicName>().unwrap_err();
            assert!(error.contains(reason), "{name:?}: {error}");
        }
    }

    #[test]
    fn a_displayed_partition_id_can_be_parsed() {
        let id = PartitionId {
            topic_id: TopicId::random(),
            partition: 12,
        };
        assert_eq!(id.to_string().parse(), Ok(id));
        assert!("no-uuid-3".parse::<PartitionId>().is_err());
        assert!(
            format!("{}--1", id.topic_id)
                .parse::<PartitionId>()
                .is_err()
        );
    }
}
