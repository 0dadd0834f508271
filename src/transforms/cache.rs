//! [`Cache`]: what a transform has derived from schemas or topics.

use std::hash::Hash;

use foldhash::fast::RandomState;
use indexmap::IndexMap;
use klamm_connect::Result;

/// Enough for the tables of a large database.
const ENTRIES_MAX: usize = 1024;

/// A map that starts over when it is full. Records with equal schemas get the same derived schema, not an equal one, so
/// the next cache finds it without comparing fields.
pub struct Cache<K, V>(IndexMap<K, V, RandomState>);

impl<K, V> Default for Cache<K, V> {
    fn default() -> Self {
        Cache(IndexMap::default())
    }
}

impl<K: Clone + Eq + Hash, V> Cache<K, V> {
    /// Calls `derive` unless the key has a value. Errors aren't kept.
    pub fn get(&mut self, key: &K, derive: impl FnOnce() -> Result<V>) -> Result<&V> {
        let index = match self.0.get_index_of(key) {
            Some(index) => index,
            None => {
                if self.0.len() == ENTRIES_MAX {
                    self.0.clear();
                }
                self.0.insert_full(key.clone(), derive()?).0
            }
        };
        Ok(&self.0[index])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn derives_once_and_stays_within_its_bound() {
        let mut cache = Cache::default();
        for key in 0..10 * ENTRIES_MAX {
            assert_eq!(cache.get(&key, || Ok(key * 2)), Ok(&(key * 2)));
            assert_eq!(cache.get(&key, || Ok(1)), Ok(&(key * 2)));
            assert!(cache.0.len() <= ENTRIES_MAX);
        }
    }
}
