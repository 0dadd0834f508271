//! The records of the offsets topic. Keys and values are JSON.
//!
//! | Key | Value |
//! |---|---|
//! | `["connector",{partition}]`, as in Kafka Connect | the offset |
//! | `["connector","transactional id"]` | a [claim](super::claim): `{"revision":7}`, or `{}` |
//!
//! Readers ignore keys of any other form, and unknown fields of claims.

use serde::{Deserialize, Serialize};

use klamm_client::ProducerRecord;
use klamm_connect::Properties;
use klamm_model::CONNECT_OFFSETS_TOPIC;

/// The largest partition and offset that a user can set, together.
pub const BYTES_MAX: usize = 512 * 1024;

/// What a key is about.
#[derive(Debug, Deserialize)]
#[serde(untagged)]
pub enum Subject {
    Partition(Properties),
    Claim(String),
}

impl Subject {
    pub fn of(key: &[u8]) -> Option<Subject> {
        let (_connector, subject): (String, Subject) = serde_json::from_slice(key).ok()?;
        Some(subject)
    }
}

/// The value of a claim.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClaimValue {
    /// The revision of the config if the connector has several tasks. `None` if the writer is the only one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub revision: Option<u64>,
}

/// A record for the offsets topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredOffset {
    pub key: Vec<u8>,
    /// `None` is a tombstone.
    pub value: Option<Vec<u8>>,
}

impl StoredOffset {
    pub fn new(
        connector: &str,
        partition: &Properties,
        offset: Option<&Properties>,
    ) -> StoredOffset {
        StoredOffset {
            key: json(&(connector, partition)),
            value: offset.map(json),
        }
    }

    pub(super) fn of_claim(
        connector: &str,
        transactional_id: &str,
        value: Option<ClaimValue>,
    ) -> StoredOffset {
        StoredOffset {
            key: json(&(connector, transactional_id)),
            value: value.as_ref().map(json),
        }
    }

    pub fn size(&self) -> usize {
        self.key.len() + self.value.as_ref().map_or(0, Vec::len)
    }

    pub fn record(&self) -> ProducerRecord<'_> {
        ProducerRecord {
            value: self.value.as_deref(),
            ..ProducerRecord::to(CONNECT_OFFSETS_TOPIC)
                .partition(0)
                .key(&self.key)
        }
    }
}

/// What all keys of a connector begin with.
pub fn key_prefix(connector: &str) -> Vec<u8> {
    [b"[", &json(&connector)[..], b","].concat()
}

fn json(value: &impl Serialize) -> Vec<u8> {
    serde_json::to_vec(value).expect("the keys of all maps are strings")
}
