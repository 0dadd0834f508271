//! The bytes of keys and values in stores and internal topics.

use std::ops::Deref;

use serde::Serialize;
use smallvec::SmallVec;

use crate::{Error, Result};

/// Most keys and aggregates fit without an allocation.
pub type Bytes = SmallVec<[u8; 32]>;

/// The disk's limit, less what a store adds to a record's key.
pub const KEY_BYTES_MAX: usize = 65_000;
/// `None` and `()` in MessagePack.
pub const NIL: [u8; 1] = [0xc0];
const NUMBER_BYTES: usize = size_of::<i64>();

/// The first byte of a key. The numbers are stored.
#[derive(Clone, Copy, PartialEq)]
pub enum Section {
    Header = 0,
    /// Keys that continue with a record's key.
    ByKey = 1,
    /// Keys that continue with the event time at which their entries expire.
    ByEventTime = 2,
    /// The same with a time of the wall clock.
    ByWallTime = 3,
    /// On disk, how far the changelog has been applied. In the changelog, a tombstone that marks its end for a new owner.
    Checkpoint = 255,
}

/// The key of an entry.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Key(Bytes);

/// A `SmallVec` would clone its bytes one by one.
impl Clone for Key {
    fn clone(&self) -> Key {
        Key::from_bytes(self)
    }
}

impl Key {
    pub fn new(section: Section) -> Key {
        Key::from_bytes(&[section as u8])
    }

    pub fn from_bytes(bytes: &[u8]) -> Key {
        Key(Bytes::from_slice(bytes))
    }

    /// For the entry of a record's key. MessagePack delimits itself, so no such key is a prefix of another.
    pub fn of(record_key: &[u8]) -> Key {
        Key::new(Section::ByKey).bytes(record_key)
    }

    /// For an entry that expires at this event time.
    pub fn due(time: i64) -> Key {
        Key::new(Section::ByEventTime).number(time)
    }

    /// The first key after the section.
    pub fn after(section: Section) -> Key {
        Key::from_bytes(&[section as u8 + 1])
    }

    /// The first key after all that begin with this one.
    pub fn end_of_prefix(&self) -> Key {
        let last = self
            .iter()
            .rposition(|byte| *byte < u8::MAX)
            .expect("a checkpoint is no prefix");
        Key::from_bytes(&self[..last]).bytes(&[self[last] + 1])
    }

    pub fn bytes(mut self, bytes: &[u8]) -> Key {
        self.0.extend_from_slice(bytes);
        self
    }

    /// A negative number counts as 0, which suits the start of a range.
    pub fn number(self, number: i64) -> Key {
        self.bytes(&number.max(0).to_be_bytes())
    }

    /// What follows the section.
    pub fn body(&self) -> &[u8] {
        &self.0[1..]
    }

    /// The time in a section that is sorted by it, and what follows.
    pub fn split_time(&self) -> (i64, &[u8]) {
        split_number(self.body())
    }
}

impl Deref for Key {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        &self.0
    }
}

/// The inverse of [`Key::number`].
pub fn split_number(bytes: &[u8]) -> (i64, &[u8]) {
    let (number, rest) = bytes
        .split_first_chunk()
        .unwrap_or((&[0; NUMBER_BYTES], &[]));
    (i64::from_be_bytes(*number), rest)
}

/// Structs keep the names of their fields, so that a later version of a type can have others.
pub fn encode(data: &impl Serialize, out: &mut Vec<u8>) -> Result {
    let written = rmp_serde::encode::write_named(out, data);
    written.map_err(|error| Error::Data(format!("can't encode state: {error}")))
}
