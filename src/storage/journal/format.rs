//! The format of the journal's files. Numbers are big-endian.
//!
//! ```text
//! file name  <number>-<marker>.journal        both in 16 hexadecimal digits
//! file       commit* zero*
//! commit     marker:u64 crc32c:u32 entries:bytes    the checksum covers the rest of the commit
//! entry      1 name:bytes position:u64 copy:bytes
//!            2 name:bytes
//! bytes      length:u32 byte*
//! ```
//!
//! A commit is written only after the previous one is synced. So an invalid commit is a torn write if it is the last
//! one, and damage if the marker occurs again behind it, or if a single bit is wrong.
//! The marker is random, so that no record contains it.

use std::fmt;

use bytes::{Buf, BufMut};

use crate::log::is_one_bit;
use klamm_record::checksum::{crc32c, crc32c_append};

const SUFFIX: &str = ".journal";
const COPY: u8 = 1;
const FORGET: u8 = 2;

/// What a commit says about a file. `name` is its path within the data directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Entry<'a> {
    /// The file has these bytes.
    Copy {
        name: &'a str,
        position: u64,
        bytes: &'a [u8],
    },
    /// The file was synced, and its earlier copies must not be replayed.
    Forget { name: &'a str },
}

impl<'a> Entry<'a> {
    pub fn encode(self, out: &mut Vec<u8>) {
        match self {
            Entry::Copy {
                name,
                position,
                bytes,
            } => {
                out.put_u8(COPY);
                put_bytes(out, name.as_bytes());
                out.put_u64(position);
                put_bytes(out, bytes);
            }
            Entry::Forget { name } => {
                out.put_u8(FORGET);
                put_bytes(out, name.as_bytes());
            }
        }
    }

    fn decode(input: &mut &'a [u8]) -> Option<Entry<'a>> {
        let kind = input.try_get_u8().ok()?;
        let name = str::from_utf8(get_bytes(input)?).ok()?;
        match kind {
            COPY => Some(Entry::Copy {
                name,
                position: input.try_get_u64().ok()?,
                bytes: get_bytes(input)?,
            }),
            FORGET => Some(Entry::Forget { name }),
            _ => None,
        }
    }
}

/// Identifies one of the journal's files, and is displayed as its name. Older ones sort first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct FileId {
    pub number: u64,
    pub marker: u64,
}

impl FileId {
    pub fn parse(name: &str) -> Option<FileId> {
        let (number, marker) = name.strip_suffix(SUFFIX)?.split_once('-')?;
        Some(FileId {
            number: u64::from_str_radix(number, 16).ok()?,
            marker: u64::from_str_radix(marker, 16).ok()?,
        })
    }

    pub fn encode_commit(self, entries: &[u8]) -> Vec<u8> {
        let length = (entries.len() as u32).to_be_bytes();
        let crc = crc32c_append(crc32c(&length), entries).to_be_bytes();
        [&self.marker.to_be_bytes()[..], &crc, &length, entries].concat()
    }

    /// The entries of all valid commits in this file's content, and the position of the first damaged one.
    pub fn decode(self, content: &[u8]) -> (Vec<Entry<'_>>, Option<usize>) {
        let (mut rest, mut entries, mut damage) = (content, Vec::new(), None);
        let marker = self.marker.to_be_bytes();
        loop {
            let position = content.len() - rest.len();
            if let Some((mut commit, later)) = self.split_commit(rest) {
                while !commit.is_empty() {
                    let Some(entry) = Entry::decode(&mut commit) else {
                        return (entries, damage.or(Some(position)));
                    };
                    entries.push(entry);
                }
                rest = later;
            } else if let Some(at) = rest
                .windows(marker.len())
                .skip(1)
                .position(|it| it == marker)
            {
                (rest, damage) = (&rest[at + 1..], damage.or(Some(position)));
            } else {
                let is_damaged = self.has_flipped_bit(rest) == Some(true);
                return (entries, damage.or(is_damaged.then_some(position)));
            }
        }
    }

    /// Whether the invalid commit at the start is valid but for one bit, which no torn write explains.
    fn has_flipped_bit(self, mut input: &[u8]) -> Option<bool> {
        let (marker, crc) = (input.try_get_u64().ok()?, input.try_get_u32().ok()?);
        let length = input.try_get_u32().ok()?;
        let difference = |length: u32| {
            let entries = input.get(..length as usize)?;
            Some(crc ^ crc32c_append(crc32c(&length.to_be_bytes()), entries))
        };
        if marker != self.marker {
            // A torn write may have lost just the first bytes.
            return Some(marker >> 56 != 0 && difference(length)? == 0);
        }
        if (0..32).any(|bit| difference(length ^ (1 << bit)) == Some(0)) {
            return Some(true);
        }
        let entries = input.get(..length as usize)?;
        // The longer a torn commit, the more likely it is that some bit explains it by chance.
        let lacks_sector = entries.as_chunks().0.contains(&[0; 256]);
        let last = entries.iter().rposition(|byte| *byte != 0)?;
        Some(!lacks_sector && is_one_bit(difference(length)?, 0..length.into(), last as u64))
    }

    /// The entries of the first commit, if it is valid, and the bytes after it.
    fn split_commit(self, mut input: &[u8]) -> Option<(&[u8], &[u8])> {
        let (marker, crc) = (input.try_get_u64().ok()?, input.try_get_u32().ok()?);
        let checked = input;
        let entries = get_bytes(&mut input)?;
        let checked = &checked[..checked.len() - input.len()];
        (marker == self.marker && crc == crc32c(checked)).then_some((entries, input))
    }
}

impl fmt::Display for FileId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}-{:016x}{SUFFIX}", self.number, self.marker)
    }
}

fn put_bytes(out: &mut Vec<u8>, bytes: &[u8]) {
    out.put_u32(bytes.len() as u32);
    out.put_slice(bytes);
}

fn get_bytes<'a>(input: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = input.try_get_u32().ok()?;
    input.split_off(..length as usize)
}
