//! [`Cache`]: what a transform has derived from schemas or topics.

use std::hash::Hash;

use foldhash::fast::RandomState;
use indexmap::IndexMap;
use klamm_connect::{Result, Schema, Text};

/// Enough for the tables of a large database.
const ENTRIES_MAX: usize = 1024;
/// A sink's records may each bring a large schema of their own.
const BYTES_MAX: usize = 64 << 20;

/// What a cache is indexed by.
pub trait CacheKey: Clone + Eq + Hash {
    /// Roughly the memory that it takes.
    fn bytes(&self) -> usize;
}

impl CacheKey for Text {
    fn bytes(&self) -> usize {
        self.len()
    }
}

impl CacheKey for Schema {
    fn bytes(&self) -> usize {
        self.footprint()
    }
}

impl CacheKey for (Text, Schema) {
    fn bytes(&self) -> usize {
        self.0.bytes() + self.1.bytes()
    }
}

/// A map that starts over when it is full. Records with equal schemas get the same derived schema, not an equal one, so
/// the next cache finds it without comparing fields.
pub struct Cache<K, V> {
    entries: IndexMap<K, V, RandomState>,
    bytes: usize,
}

impl<K, V> Default for Cache<K, V> {
    fn default() -> Self {
        Cache {
            entries: IndexMap::default(),
            bytes: 0,
        }
    }
}

impl<K: CacheKey, V> Cache<K, V> {
    /// Calls `derive` unless the key has a value. Errors aren't kept.
    pub fn get(&mut self, key: &K, derive: impl FnOnce() -> Result<V>) -> Result<&V> {
        let index = match self.entries.get_index_of(key) {
            Some(index) => index,
            None => {
                let (value, bytes) = (derive()?, key.bytes());
                if self.entries.len() == ENTRIES_MAX || self.bytes + bytes > BYTES_MAX {
                    *self = Cache::default();
                }
                self.bytes += bytes;
                self.entries.insert_full(key.clone(), value).0
            }
        };
        Ok(&self.entries[index])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn derives_once_and_stays_within_its_bounds() {
        let mut cache = Cache::default();
        for number in 0..10 * ENTRIES_MAX {
            let key = Text::from(number.to_string());
            assert_eq!(cache.get(&key, || Ok(number)), Ok(&number));
            assert_eq!(cache.get(&key, || Ok(usize::MAX)), Ok(&number));
            assert!(cache.entries.len() <= ENTRIES_MAX);
        }

        let large = Schema::date().with_doc("a".repeat(BYTES_MAX / 8));
        let mut cache = Cache::default();
        for version in 0..20 {
            cache
                .get(&large.clone().with_version(version), || Ok(()))
                .unwrap();
            assert!(cache.entries.len() < 8);
        }
    }
}
