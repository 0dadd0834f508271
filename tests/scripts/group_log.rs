//! The committed part of a script's partition of `__consumer_offsets`.

use std::collections::{BTreeMap, BTreeSet};

use klamm::engine::coordinator::{Core, Record};
use klamm::engine::group::{GroupRecord, GroupShard};
use klamm::model::Outcome;

type Shard = GroupShard<String>;

#[derive(Default)]
pub struct GroupLog(Vec<Entry>);

enum Entry {
    Record {
        /// Of the record's transaction.
        producer_id: Option<i64>,
        key: Vec<u8>,
        value: Option<Vec<u8>>,
    },
    Marker(i64, Outcome),
}

impl GroupLog {
    pub fn append(&mut self, shard: &mut Shard, producer_id: Option<i64>, record: &GroupRecord) {
        self.0.push(Entry::Record {
            producer_id,
            key: record.key(),
            value: record.value(),
        });
        replay(shard, producer_id, record);
    }

    pub fn end(&mut self, shard: &mut Shard, producer_id: i64, outcome: Outcome) {
        self.0.push(Entry::Marker(producer_id, outcome));
        shard.replay_marker(producer_id, outcome);
    }

    pub fn load(&self, shard: &mut Shard) {
        for entry in &self.0 {
            match entry {
                Entry::Record {
                    producer_id,
                    key,
                    value,
                } => {
                    let record = GroupRecord::decode(key, value.as_deref()).unwrap();
                    replay(shard, *producer_id, &record.unwrap());
                }
                Entry::Marker(producer_id, outcome) => shard.replay_marker(*producer_id, *outcome),
            }
        }
    }

    /// Below the last stable offset, removes aborted records, tombstones, and all but the last record of each key.
    /// Returns their number.
    pub fn compact(&mut self) -> usize {
        let mut outcomes = BTreeMap::new();
        let mut keys = BTreeSet::new();
        let mut removed = BTreeSet::new();
        for (at, entry) in self.0.iter().enumerate().rev() {
            match entry {
                Entry::Marker(producer_id, outcome) => drop(outcomes.insert(producer_id, outcome)),
                Entry::Record {
                    producer_id,
                    key,
                    value,
                } => match producer_id.as_ref().map(|id| outcomes.get(id)) {
                    // An open transaction: nothing from here on is cleaned.
                    Some(None) => (keys, removed) = Default::default(),
                    Some(Some(Outcome::Abort)) => drop(removed.insert(at)),
                    _ if !keys.insert(key) || value.is_none() => drop(removed.insert(at)),
                    _ => {}
                },
            }
        }
        for at in removed.iter().rev() {
            self.0.remove(*at);
        }
        removed.len()
    }
}

fn replay(shard: &mut Shard, producer_id: Option<i64>, record: &GroupRecord) {
    match producer_id {
        Some(producer_id) => shard.replay_pending(producer_id, record),
        None => shard.replay(record),
    }
}
