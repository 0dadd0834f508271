//! Collects an iterator into an ordered map or set, with little machine code.

use std::collections::{BTreeMap, BTreeSet};

/// Use these methods instead of `collect`, which sorts the items first. That sort is compiled again for nearly every call,
/// and is often larger than the function that calls it.
pub trait Collect: Iterator + Sized {
    /// The pairs as a map. Of several values for a key, the last is kept.
    fn collect_map<K: Ord, V>(self) -> BTreeMap<K, V>
    where
        Self: Iterator<Item = (K, V)>,
    {
        let mut map = BTreeMap::new();
        map.extend(self);
        map
    }

    /// The items as a set.
    fn collect_set(self) -> BTreeSet<Self::Item>
    where
        Self::Item: Ord,
    {
        let mut set = BTreeSet::new();
        set.extend(self);
        set
    }
}

impl<I: Iterator> Collect for I {}
