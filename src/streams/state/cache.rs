//! [`Cache`]: a store's entries in memory, in front of those on disk.
//!
//! A change goes to the changelog with the next commit, and to the disk some time after that. So the disk has only committed
//! state, and an aborted transaction is undone by dropping the cache.

use std::collections::BTreeMap;

use indexmap::IndexMap;
use indexmap::map::raw_entry_v1::{RawEntryApiV1, RawEntryMut};

use super::excerpt::Excerpt;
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

    /// A quick test. If it holds, the key's section has no entry from this key on.
    fn ends_before(&self, _key: &[u8]) -> bool {
        false
    }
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
    /// For the prefixes that have been scanned, and the index of the last one.
    excerpts: IndexMap<Bytes, Excerpt, foldhash::fast::RandomState>,
    last_scanned: usize,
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
        (self.entries.len() + self.excerpts.len()) * ENTRY_BYTES + self.heap_bytes
    }

    /// The key's slot, whether it has a value or not.
    pub fn load(&mut self, key: &[u8]) -> Result<usize> {
        let vacant = match self.entries.raw_entry_mut_v1().from_key(key) {
            RawEntryMut::Occupied(entry) => return Ok(entry.index()),
            RawEntryMut::Vacant(vacant) => vacant,
        };
        let saved = self.saved.as_deref().filter(|it| !it.ends_before(key));
        let value = match (saved, self.excerpts.get_index(self.last_scanned)) {
            (None, _) => None,
            (Some(saved), Some((prefix, it))) if key.starts_with(prefix) => it.get(saved, key)?,
            (Some(saved), _) => saved.get(key)?,
        };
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
    ) -> impl Iterator<Item = Result<(Key, Bytes)>> + use<'a> {
        self.sort();
        let saved = self.saved.as_ref().map(|it| it.range(from, to.max(from)));
        self.merged(from, to, Direction::Ascending, saved)
    }

    /// The same in either direction, for bounds that have this prefix.
    pub fn scan<'a>(
        &'a mut self,
        prefix: &Key,
        from: &Key,
        to: &Key,
        direction: Direction,
    ) -> Result<impl Iterator<Item = Result<(Key, Bytes)>> + use<'a>> {
        self.sort();
        let saved = self.saved.as_deref().filter(|it| !it.ends_before(from));
        if let Some(saved) = saved {
            let entry = self.excerpts.raw_entry_mut_v1().from_key(&**prefix);
            self.last_scanned = entry.index();
            if let RawEntryMut::Vacant(vacant) = entry {
                let excerpt = Excerpt::read(saved, prefix)?;
                self.heap_bytes += prefix.len() + excerpt.bytes();
                vacant.insert(Bytes::from_slice(prefix), excerpt);
            }
        }
        let saved = saved.map(|it| self.excerpts[self.last_scanned].range(it, from, to));
        Ok(self.merged(from, to, direction, saved))
    }

    fn merged<'a, T: DoubleEndedIterator<Item = Result<(Key, Bytes)>> + 'a>(
        &'a self,
        from: &Key,
        to: &Key,
        direction: Direction,
        saved: Option<T>,
    ) -> impl Iterator<Item = Result<(Key, Bytes)>> + use<'a, T> {
        let (to, entries) = (to.max(from), &self.entries);
        let mut changed = direction.apply(self.sorted.range(from..to)).peekable();
        let mut saved = saved.map(|it| direction.apply(it));
        let mut saved = std::iter::from_fn(move || saved.as_mut()?.next()).peekable();
        std::iter::from_fn(move || {
            loop {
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
