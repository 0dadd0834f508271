//! [`Store`]: the state of one operator in one task.
//!
//! Keys and values are MessagePack, and have the same bytes in memory, on disk and in the changelog. The first byte of a key is
//! its [`Section`]. Times in keys are big-endian, so that they sort.

mod agenda;
mod cache;
pub mod codec;
mod excerpt;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

pub use cache::{Cache, Direction, Entries, Saved};
pub use codec::{Bytes, Key, Section};

use crate::task::NO_TIME;
use crate::{Error, Result};
use agenda::Agenda;

pub struct Store {
    name: String,
    pub cache: Cache,
    pub header: Header,
    /// As of the last commit.
    logged_header: Option<Header>,
    by_event_time: Agenda,
    by_wall_time: Agenda,
    scratch: Vec<u8>,
}

/// The entry that describes the others.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Header {
    /// The operator, with those of its settings that give the entries their meaning.
    kind: String,
    /// The latest timestamp that the operator has seen.
    pub observed: i64,
    /// Its event time, which decides what is closed. It never goes back.
    pub time: i64,
    /// The time of the last entry that has expired.
    pub expired: i64,
    /// Tells apart records with the same key and timestamp.
    pub sequence: i64,
    /// Whether event time has [reached the wall clock](crate::Config::idle_only_when_live), if that matters.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_live: bool,
}

impl Header {
    /// The latest time that is closed, if that takes `delay`. A longer grace after a restart doesn't reopen what has expired.
    pub fn closed_until(&self, delay: i64) -> i64 {
        self.expired.max(self.time - delay)
    }
}

impl Store {
    /// Fails if the entries were written by another kind of operator.
    ///
    /// It may take long, since it skips the tombstones of all that has expired.
    pub fn open(name: &str, kind: &str, cache: Cache) -> Result<Store> {
        let mut store = Store {
            name: name.into(),
            cache,
            header: Header {
                kind: kind.into(),
                observed: NO_TIME,
                time: NO_TIME,
                expired: NO_TIME,
                sequence: 0,
                is_live: false,
            },
            logged_header: None,
            by_event_time: Agenda::new(Section::ByEventTime),
            by_wall_time: Agenda::new(Section::ByWallTime),
            scratch: Vec::new(),
        };
        store.logged_header = store.get(&Key::new(Section::Header))?;
        if let Some(header) = &store.logged_header {
            if header.kind != kind {
                return Err(Error::Invalid(format!(
                    "the store {name} holds {}, but the topology now uses it for {kind}: give it another name",
                    header.kind
                )));
            }
            store.header = header.clone();
        }
        store.by_event_time.refill(&mut store.cache)?;
        store.by_wall_time.refill(&mut store.cache)?;
        Ok(store)
    }

    pub fn decode<T: DeserializeOwned>(&self, bytes: &[u8]) -> Result<T> {
        rmp_serde::from_slice(bytes).map_err(|error| {
            Error::Data(format!(
                "the store {} has an entry of another type than the topology's: {error}",
                self.name
            ))
        })
    }

    pub fn get<T: DeserializeOwned>(&mut self, key: &Key) -> Result<Option<T>> {
        let slot = self.cache.load(key)?;
        self.read(slot)
    }

    pub fn put(&mut self, key: &Key, value: &impl Serialize) -> Result {
        let slot = self.cache.load(key)?;
        self.write(key, slot, value)
    }

    /// Replaces the value by a function of it, with one lookup, and returns the new one.
    pub fn update<T: Serialize + DeserializeOwned>(
        &mut self,
        key: &Key,
        change: impl FnOnce(Option<T>) -> T,
    ) -> Result<T> {
        let slot = self.cache.load(key)?;
        let value = change(self.read(slot)?);
        self.write(key, slot, &value)?;
        Ok(value)
    }

    /// Returns the value that it had.
    pub fn remove(&mut self, key: &Key) -> Result<Option<Bytes>> {
        let slot = self.cache.load(key)?;
        let exists = self.cache.value(slot).is_some();
        Ok(exists.then(|| self.cache.set(slot, None)).flatten())
    }

    /// Puts the value, or removes the key if there is none.
    pub fn set(&mut self, key: &Key, value: Option<&impl Serialize>) -> Result {
        match value {
            Some(value) => self.put(key, value),
            None => self.remove(key).map(drop),
        }
    }

    fn read<T: DeserializeOwned>(&self, slot: usize) -> Result<Option<T>> {
        self.cache
            .value(slot)
            .map(|bytes| self.decode(bytes))
            .transpose()
    }

    fn write(&mut self, key: &Key, slot: usize, value: &impl Serialize) -> Result {
        self.scratch.clear();
        codec::encode(value, &mut self.scratch)?;
        if self.cache.set(slot, Some(&self.scratch)).is_none() {
            self.by_event_time.add(key);
            self.by_wall_time.add(key);
        }
        Ok(())
    }

    /// The first key of a section that is sorted by time, if its time is at most `until`.
    pub fn first_due(&mut self, section: Section, until: i64) -> Result<Option<Key>> {
        let agenda = match section {
            Section::ByWallTime => &mut self.by_wall_time,
            _ => &mut self.by_event_time,
        };
        agenda.first(&mut self.cache, until)
    }

    /// Passes on what has changed since the last call, for the changelog.
    pub fn log_changes(&mut self, log: impl FnMut(&[u8], Option<&[u8]>)) -> Result {
        if self.logged_header.as_ref() != Some(&self.header) {
            let header = self.header.clone();
            self.put(&Key::new(Section::Header), &header)?;
            self.logged_header = Some(header);
        }
        self.cache.log_changes(log);
        Ok(())
    }
}
