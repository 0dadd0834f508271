//! [`Cache`]: a store's entries in memory, in front of those on disk.
//!
//! A change goes to the changelog with the next commit, and to the disk some time after that. So the disk has only committed
//! state, and an aborted transaction is undone by dropping the cache.

use std::collections::BTreeMap;

use indexmap::map::raw_entry_v1::{RawEntryApiV1, RawEntryMut};
use indexmap::IndexMap;

use super::{Bytes, Key};
use crate::Result;

/// What an entry takes in the map and the lists, apart from a long key or value.
const ENTRY_BYTES: usize = 160;

/// In the order of their keys.
pub type Entries = Box<dyn DoubleEndedIterator<Item = Result<(Key, Bytes)>>>;

#[derive(Clone, Copy)]
pub enum Direction {
    Ascending,
    Descending,
}

impl Direction {
    fn apply<T>(self, mut items: impl DoubleEndedIterator<Item = T>) -> impl Iterator<Item = T> {
        std::iter::from_fn(move || match self {
            Direction::Ascending => items.next(),
            Direction::Descending => items.next_back(),
        })
    }

    fn are_in_order(self, first: &Key, second: &Key) -> bool {
        match self {
            Direction::Ascending => first <= second,
            Direction::Descending => first >= second,
        }
    }
}

/// The entries on disk.
pub trait Saved: Send {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>>;

    /// Without `to` itself.
    fn range(&self, from: &[u8], to: &[u8]) -> Entries;
}

/// An entry is addressed by its slot, which stays valid as long as the cache.
#[derive(Default)]
pub struct Cache {
    /// `None` while the disk has no entries.
    saved: Option<Box<dyn Saved>>,
    entries: IndexMap<Bytes, Entry, foldhash::fast::RandomState>,
    unlogged: Vec<usize>,
    /// The entries that differ from the disk's. Only a range needs their order, so changes wait in `unsorted` until then.
    sorted: BTreeMap<Key, usize>,
    unsorted: Vec<usize>,
    /// Whether the disk has any key with a prefix. Unlike for a single key, it has no quick way to tell.
    saved_prefixes: foldhash::HashMap<Bytes, bool>,
    heap_bytes: usize,
}

#[derive(Default)]
struct Entry {
    value: Option<Bytes>,
    /// Where the key has a value. Its removal needs a tombstone only there.
    is_on_disk: bool,
    is_in_changelog: bool,
    is_changed: bool,
    is_unlogged: bool,
    is_unsorted: bool,
}

impl Entry {
    fn differs_from_disk(&self) -> bool {
        self.is_changed && (self.value.is_some() || self.is_on_disk)
    }
}

impl Cache {
    pub fn over(saved: Option<Box<dyn Saved>>) -> Cache {
        Cache {
            saved,
            ..Cache::default()
        }
    }

    /// An estimate of its memory.
    pub fn bytes(&self) -> usize {
        (self.entries.len() + self.saved_prefixes.len()) * ENTRY_BYTES + self.heap_bytes
    }

    /// The key's slot, whether it has a value or not.
    pub fn load(&mut self, key: &[u8]) -> Result<usize> {
        let vacant = match self.entries.raw_entry_mut_v1().from_key(key) {
            RawEntryMut::Occupied(entry) => return Ok(entry.index()),
            RawEntryMut::Vacant(vacant) => vacant,
        };
        let value = self
            .saved
            .as_ref()
            .map_or(Ok(None), |saved| saved.get(key))?;
        let (key, slot) = (Bytes::from_slice(key), vacant.index());
        self.heap_bytes += heap_bytes(Some(&key)) + heap_bytes(value.as_ref());
        let entry = Entry {
            is_on_disk: value.is_some(),
            is_in_changelog: value.is_some(),
            value,
            ..Entry::default()
        };
        vacant.insert(key, entry);
        Ok(slot)
    }

    pub fn value(&self, slot: usize) -> Option<&[u8]> {
        self.entries[slot].value.as_deref()
    }

    /// Returns the previous value.
    pub fn set(&mut self, slot: usize, value: Option<&[u8]>) -> Option<Bytes> {
        let entry = &mut self.entries[slot];
        let previous = std::mem::replace(&mut entry.value, value.map(Bytes::from_slice));
        self.heap_bytes += heap_bytes(entry.value.as_ref());
        self.heap_bytes -= heap_bytes(previous.as_ref());
        entry.is_changed = true;
        if !std::mem::replace(&mut entry.is_unlogged, true) {
            self.unlogged.push(slot);
        }
        if !std::mem::replace(&mut entry.is_unsorted, true) {
            self.unsorted.push(slot);
        }
        previous
    }

    /// The entries from one key up to another, which is left out.
    pub fn range<'a>(
        &'a mut self,
        from: &Key,
        to: &Key,
    ) -> impl Iterator<Item = Result<(Key, Bytes)>> + 'a {
        self.merged(from, to, Direction::Ascending, true)
    }

    /// The same in either direction, for bounds that have this prefix.
    pub fn scan<'a>(
        &'a mut self,
        prefix: &Key,
        from: &Key,
        to: &Key,
        direction: Direction,
    ) -> impl Iterator<Item = Result<(Key, Bytes)>> + 'a {
        let reads_disk = self.saved.as_ref().is_some_and(|saved| {
            *self
                .saved_prefixes
                .entry(Bytes::from_slice(prefix))
                .or_insert_with_key(|key| {
                    self.heap_bytes += heap_bytes(Some(key));
                    saved
                        .range(prefix, &prefix.end_of_prefix())
                        .next()
                        .is_some()
                })
        });
        self.merged(from, to, direction, reads_disk)
    }

    fn merged<'a>(
        &'a mut self,
        from: &Key,
        to: &Key,
        direction: Direction,
        reads_disk: bool,
    ) -> impl Iterator<Item = Result<(Key, Bytes)>> + 'a {
        self.sort();
        let (to, entries) = (to.max(from), &self.entries);
        let mut changed = direction.apply(self.sorted.range(from..to)).peekable();
        let saved = self
            .saved
            .as_ref()
            .filter(|_| reads_disk)
            .map(|saved| saved.range(from, to));
        let mut saved = direction.apply(saved.into_iter().flatten()).peekable();
        std::iter::from_fn(move || loop {
            let is_next = |(key, _): &(&Key, _)| match saved.peek() {
                Some(next) => next
                    .as_ref()
                    .is_ok_and(|(other, _)| direction.are_in_order(key, other)),
                None => true,
            };
            let Some((key, slot)) = changed.next_if(is_next) else {
                return saved.next();
            };
            saved.next_if(|next| next.as_ref().is_ok_and(|(other, _)| other == key));
            if let Some(value) = &entries[*slot].value {
                return Some(Ok((key.clone(), Bytes::from_slice(value))));
            }
        })
    }

    fn sort(&mut self) {
        for slot in self.unsorted.drain(..) {
            let (key, entry) = self.entries.get_index_mut(slot).expect("slots stay valid");
            entry.is_unsorted = false;
            match entry.differs_from_disk() {
                true => self.sorted.insert(Key::from_bytes(key), slot),
                false => self.sorted.remove(&Key::from_bytes(key)),
            };
        }
    }

    pub fn has_unlogged_changes(&self) -> bool {
        !self.unlogged.is_empty()
    }

    pub fn log_changes(&mut self, mut log: impl FnMut(&[u8], Option<&[u8]>)) {
        for slot in self.unlogged.drain(..) {
            let (key, entry) = self.entries.get_index_mut(slot).expect("slots stay valid");
            if entry.value.is_some() || entry.is_in_changelog {
                log(key, entry.value.as_deref());
            }
            (entry.is_unlogged, entry.is_in_changelog) = (false, entry.value.is_some());
        }
    }

    /// What the disk lacks, in no order.
    pub fn unsaved(&self) -> impl Iterator<Item = (&[u8], Option<&[u8]>)> {
        let unsaved = self
            .entries
            .iter()
            .filter(|(_, entry)| entry.differs_from_disk());
        unsaved.map(|(key, entry)| (&key[..], entry.value.as_deref()))
    }
}

fn heap_bytes(bytes: Option<&Bytes>) -> usize {
    bytes.filter(|it| it.spilled()).map_or(0, Bytes::len)
}
