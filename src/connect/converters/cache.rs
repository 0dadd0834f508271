//! Bounded caches of what converters derive from schemas.

use std::hash::Hash;

use foldhash::HashMap;

/// A cache that reaches one of these limits starts again, which is rare and cheap.
const ENTRIES_MAX: usize = 2000;
const BYTES_MAX: usize = 64 << 20;

/// Counts the entries of a cache, and the memory that they take.
#[derive(Default)]
pub struct Budget {
    entries: usize,
    bytes: usize,
}

impl Budget {
    /// Counts a new entry. Returns whether the others have to be dropped first.
    pub fn overflows_with(&mut self, bytes: usize) -> bool {
        let overflows = self.entries == ENTRIES_MAX || self.bytes + bytes > BYTES_MAX;
        if overflows {
            *self = Budget::default();
        }
        self.entries += 1;
        self.bytes += bytes;
        overflows
    }
}

pub struct Cache<K, V> {
    entries: HashMap<K, V>,
    budget: Budget,
}

impl<K, V> Default for Cache<K, V> {
    fn default() -> Self {
        Cache {
            entries: HashMap::default(),
            budget: Budget::default(),
        }
    }
}

impl<K: Hash + Eq, V> Cache<K, V> {
    pub fn get(&self, key: &K) -> Option<&V> {
        self.entries.get(key)
    }

    /// `bytes` is roughly the memory that the entry takes.
    pub fn insert(&mut self, key: K, value: V, bytes: usize) -> &V {
        if self.budget.overflows_with(bytes) {
            self.entries.clear();
        }
        self.entries.entry(key).insert_entry(value).into_mut()
    }
}
