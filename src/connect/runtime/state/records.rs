//! The state as records. Keys and values are JSON, and a tombstone removes an entry.
//!
//! | Key | Value |
//! |---|---|
//! | `{"type":"connector","name":…}` | [`Connector`] |
//! | `{"type":"task","connector":…,"number":…}` | [`Task`](super::Task) |
//! | `{"type":"worker","node":…}` | [`Worker`] |
//! | `{"type":"topics","connector":…}` | `{"topics":[…]}` |
//!
//! Other types and fields are ignored, so later releases can add some. Compaction compares keys as bytes: the way in which
//! they are written must never change.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::{Connector, State, Target, TaskId, Worker};
use crate::limits::APPEND_BYTES_MAX;
use klamm_model::BrokerId;

/// A record of the topic.
pub struct Record {
    pub key: Vec<u8>,
    pub value: Option<Vec<u8>>,
}

#[derive(Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "lowercase")]
enum Key {
    Connector {
        name: String,
    },
    Task {
        connector: String,
        number: usize,
    },
    Worker {
        node: BrokerId,
    },
    Topics {
        connector: String,
    },
    #[serde(other)]
    Unknown,
}

#[derive(Serialize, Deserialize)]
struct Topics {
    topics: Arc<BTreeSet<String>>,
}

impl State {
    /// Applies a record.
    pub fn replay(&mut self, key: &[u8], value: Option<&[u8]>) -> serde_json::Result<()> {
        match serde_json::from_slice(key)? {
            Key::Connector { name } => set(&mut self.connectors, name, parse(value)?),
            Key::Task { connector, number } => {
                set(&mut self.tasks, TaskId { connector, number }, parse(value)?)
            }
            Key::Worker { node } => set(&mut self.workers, node, parse(value)?),
            Key::Topics { connector } => {
                let topics = parse::<Topics>(value)?.map(|it| it.topics);
                set(&mut self.topics, connector, topics);
            }
            Key::Unknown => {}
        }
        Ok(())
    }

    /// The records that turn this state into `new`, as far as they fit into one append. The changes of users always
    /// fit, and nodes decide on the rest of theirs again.
    pub fn records_for(&self, new: &State) -> Vec<Record> {
        let connectors = differences(&self.connectors, &new.connectors)
            .map(|(name, connector)| record(Key::Connector { name }, connector));
        let tasks =
            differences(&self.tasks, &new.tasks).map(|(TaskId { connector, number }, task)| {
                record(Key::Task { connector, number }, task)
            });
        let workers = differences(&self.workers, &new.workers)
            .map(|(node, worker)| record(Key::Worker { node }, worker));
        let topics = differences(&self.topics, &new.topics).map(|(connector, topics)| {
            record(
                Key::Topics { connector },
                topics.cloned().map(|topics| Topics { topics }),
            )
        });
        let mut bytes = 0;
        let fits = |record: &Record| {
            bytes += record.key.len() + record.value.as_ref().map_or(0, Vec::len);
            bytes <= APPEND_BYTES_MAX
        };
        let all = connectors.chain(tasks).chain(workers).chain(topics);
        all.take_while(fits).collect()
    }
}

/// The value with which a record is restored from a backup, if it is another. Connectors come back stopped, since the original
/// ones may still be running, and other systems may be ahead of their offsets.
pub fn restored_connector(key: &[u8], value: &[u8]) -> Option<Vec<u8>> {
    Some(match serde_json::from_slice(key).ok()? {
        Key::Connector { .. } => to_json(&Connector {
            target: Target::Stopped,
            ..serde_json::from_slice(value).ok()?
        }),
        // The versions of the new cluster's metadata begin again.
        Key::Worker { .. } => to_json(&Worker {
            is_alive: false,
            as_of: 0,
            ..serde_json::from_slice(value).ok()?
        }),
        _ => return None,
    })
}

fn parse<V: DeserializeOwned>(value: Option<&[u8]>) -> serde_json::Result<Option<V>> {
    value.map(serde_json::from_slice).transpose()
}

fn set<K: Ord, V>(map: &mut BTreeMap<K, V>, key: K, value: Option<V>) {
    match value {
        Some(value) => map.insert(key, value),
        None => map.remove(&key),
    };
}

/// The entries that have changed, with their new values.
fn differences<'a, K: Ord + Clone, V: PartialEq>(
    old: &'a BTreeMap<K, V>,
    new: &'a BTreeMap<K, V>,
) -> impl Iterator<Item = (K, Option<&'a V>)> {
    let removed = old.keys().filter(|key| !new.contains_key(key));
    let changed = new.keys().filter(|key| old.get(key) != new.get(key));
    removed
        .chain(changed)
        .map(|key| (key.clone(), new.get(key)))
}

fn record(key: Key, value: Option<impl Serialize>) -> Record {
    Record {
        key: to_json(&key),
        value: value.as_ref().map(to_json),
    }
}

fn to_json(value: &impl Serialize) -> Vec<u8> {
    serde_json::to_vec(value).expect("the keys of all maps are strings")
}
