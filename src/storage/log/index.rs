//! The sparse indexes of a segment: files of small ascending entries, searched on disk.
//!
//! An index is only a *hint*. Readers compare the batch that they find with the entry, and scan
//! from the segment's start if they differ. So an index may be incomplete or missing, and is then
//! rebuilt. A wrong one costs time, but never gives a wrong answer.
//!
//! Only the newest entries of the active segment are kept in memory, so thousands of partitions
//! need little of it. An index is open only while it is read or written, so they need no descriptors either.

use std::io::{self, IoSlice};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Buf;

use crate::fs::{File, FileSystem};
use klamm_model::Timestamp;

/// How many entries are collected before they are written.
const TAIL_ENTRIES_MAX: usize = 128;

/// How many entries are kept while writing fails. Later batches aren't indexed.
const TAIL_ENTRIES_UNWRITTEN_MAX: usize = 4096;

/// An entry of an index. Offsets are relative to the segment's base offset.
pub(super) trait Entry: Copy {
    /// The entry's size in the file.
    const LEN: usize;
    /// The suffix of the index file.
    const SUFFIX: &'static str;
    type Key: Ord + Copy;

    fn key(&self) -> Self::Key;
    fn encode(&self, bytes: &mut Vec<u8>);
    /// `bytes` must have the length `LEN`.
    fn decode(bytes: &[u8]) -> Self;
    /// Whether this entry may come after `before`.
    fn follows(&self, before: &Self) -> bool;
}

/// The position of a batch in the file: u32 relative offset, u32 position, big-endian. Kafka stores
/// the batch's last offset instead. The first one can be compared with the batch's header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct OffsetEntry {
    pub relative_offset: u32,
    pub position: u32,
}

impl Entry for OffsetEntry {
    const LEN: usize = 8;
    const SUFFIX: &'static str = "index";
    type Key = u32;

    fn key(&self) -> u32 {
        self.relative_offset
    }

    fn encode(&self, bytes: &mut Vec<u8>) {
        bytes.extend_from_slice(&self.relative_offset.to_be_bytes());
        bytes.extend_from_slice(&self.position.to_be_bytes());
    }

    fn decode(mut bytes: &[u8]) -> Self {
        OffsetEntry {
            relative_offset: bytes.get_u32(),
            position: bytes.get_u32(),
        }
    }

    fn follows(&self, before: &Self) -> bool {
        self.relative_offset > before.relative_offset && self.position > before.position
    }
}

/// The largest timestamp up to a batch, which is the first one that has it: i64 timestamp, u32
/// relative offset. All earlier batches have smaller timestamps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct TimeEntry {
    pub timestamp: Timestamp,
    pub relative_offset: u32,
}

impl TimeEntry {
    /// Follows the largest timestamp in the index of a sealed segment, and so shows that no entries were lost. Releases
    /// before 0.4.0 don't write it.
    pub const END: TimeEntry = TimeEntry {
        timestamp: Timestamp(i64::MAX),
        relative_offset: u32::MAX,
    };

    /// The key under which to look for `at`. An entry for `at` itself can't be checked: if it is damaged, it may name a
    /// later batch with the same timestamp.
    pub fn key_before(at: Timestamp) -> Timestamp {
        Timestamp(at.0.saturating_sub(1))
    }
}

impl Entry for TimeEntry {
    const LEN: usize = 12;
    const SUFFIX: &'static str = "timeindex";
    type Key = Timestamp;

    fn key(&self) -> Timestamp {
        self.timestamp
    }

    fn encode(&self, bytes: &mut Vec<u8>) {
        bytes.extend_from_slice(&self.timestamp.0.to_be_bytes());
        bytes.extend_from_slice(&self.relative_offset.to_be_bytes());
    }

    fn decode(mut bytes: &[u8]) -> Self {
        TimeEntry {
            timestamp: Timestamp(bytes.get_i64()),
            relative_offset: bytes.get_u32(),
        }
    }

    fn follows(&self, before: &Self) -> bool {
        self.timestamp > before.timestamp && self.relative_offset > before.relative_offset
    }
}

/// An index file: that of a sealed segment, or the written part of the active one.
#[derive(Debug)]
pub(super) struct IndexFile {
    file: Arc<dyn File>,
    entries: u64,
}

impl IndexFile {
    pub fn open<E: Entry>(fs: &dyn FileSystem, path: &Path) -> io::Result<IndexFile> {
        let file = fs.open(path)?;
        let entries = file.len()? / E::LEN as u64;
        Ok(IndexFile { file, entries })
    }

    fn entry<E: Entry>(&self, at: u64) -> io::Result<E> {
        let mut bytes = [0; 16];
        let read = self
            .file
            .read_at(&mut bytes[..E::LEN], at * E::LEN as u64)?;
        if read < E::LEN {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        Ok(E::decode(&bytes[..E::LEN]))
    }

    pub fn last<E: Entry>(&self) -> io::Result<Option<E>> {
        match self.entries {
            0 => Ok(None),
            n => self.entry(n - 1).map(Some),
        }
    }

    /// The last entry whose key isn't above `key`, found by binary search in the file.
    pub fn lookup<E: Entry>(&self, key: E::Key) -> io::Result<Option<E>> {
        let (mut low, mut high, mut found) = (0, self.entries, None);
        while low < high {
            let middle = low + (high - low) / 2;
            let entry: E = self.entry(middle)?;
            if entry.key() <= key {
                found = Some(entry);
                low = middle + 1;
            } else {
                high = middle;
            }
        }
        Ok(found)
    }

    /// Counts the leading entries that ascend and satisfy `fits`, and tells whether these are all.
    pub fn check<E: Entry>(&self, fits: impl Fn(&E) -> bool) -> io::Result<(u64, Soundness)> {
        let len = self.file.len()?;
        let mut bytes = vec![0; (self.entries as usize) * E::LEN];
        let read = self.file.read_at(&mut bytes, 0)?;
        let mut sound = 0;
        let mut before: Option<E> = None;
        for entry in bytes[..read].chunks_exact(E::LEN).map(E::decode) {
            if !fits(&entry) || before.is_some_and(|b| !entry.follows(&b)) {
                break;
            }
            before = Some(entry);
            sound += 1;
        }
        let soundness = match sound * E::LEN as u64 == len {
            true => Soundness::Sound,
            false => Soundness::Wrong,
        };
        Ok((sound, soundness))
    }
}

/// Whether an index file has only valid entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Soundness {
    Sound,
    Wrong,
}

/// The index of the active segment: a file, and the newest entries in memory.
#[derive(Debug)]
pub(super) struct IndexWriter<E> {
    fs: Arc<dyn FileSystem>,
    path: PathBuf,
    /// The number of entries in the file, which is created with the first ones.
    written: u64,
    tail: Vec<E>,
    last: Option<E>,
}

impl<E: Entry> IndexWriter<E> {
    /// An empty index. An existing file with this path is overwritten with the first entries.
    pub fn new(fs: Arc<dyn FileSystem>, path: PathBuf) -> IndexWriter<E> {
        IndexWriter {
            fs,
            path,
            written: 0,
            tail: Vec::new(),
            last: None,
        }
    }

    /// Continues the existing file, as far as its entries ascend and satisfy `fits`.
    pub fn load(
        fs: Arc<dyn FileSystem>,
        path: PathBuf,
        fits: impl Fn(&E) -> bool,
    ) -> io::Result<IndexWriter<E>> {
        let mut index = IndexWriter::new(fs, path);
        let mut file = match IndexFile::open::<E>(&*index.fs, &index.path) {
            Ok(file) => file,
            Err(e) if e.kind() == io::ErrorKind::NotFound => return Ok(index),
            Err(e) => return Err(e),
        };
        let (sound, soundness) = file.check(fits)?;
        file.entries = sound;
        if soundness == Soundness::Wrong {
            file.file.set_len(sound * E::LEN as u64)?;
        }
        index.last = file.last()?;
        index.written = sound;
        Ok(index)
    }

    /// Adds an entry if it ascends. If writing fails, the entries stay in memory.
    pub fn push(&mut self, entry: E) {
        let follows = self.last.is_none_or(|last| entry.follows(&last));
        let is_full = self.tail.len() >= TAIL_ENTRIES_UNWRITTEN_MAX;
        if !follows || (is_full && self.flush().is_err()) {
            return;
        }
        self.tail.push(entry);
        self.last = Some(entry);
        if self.tail.len().is_multiple_of(TAIL_ENTRIES_MAX)
            && let Err(e) = self.flush()
        {
            log::warn!(
                "can't write {}, which will be rebuilt if necessary: {e}",
                self.path.display()
            );
        }
    }

    /// The path of the index file, which may not exist yet.
    pub fn file_name(&self) -> (Arc<dyn FileSystem>, PathBuf) {
        (self.fs.clone(), self.path.clone())
    }

    /// Writes the entries in memory, without a sync.
    pub fn flush(&mut self) -> io::Result<()> {
        match self.tail.is_empty() {
            true => Ok(()),
            false => self.write_tail().map(drop),
        }
    }

    fn write_tail(&mut self) -> io::Result<Arc<dyn File>> {
        let file = match self.written {
            0 => self.fs.create(&self.path)?,
            _ => self.fs.open(&self.path)?,
        };
        let mut bytes = Vec::with_capacity(self.tail.len() * E::LEN);
        for entry in &self.tail {
            entry.encode(&mut bytes);
        }
        if !bytes.is_empty() {
            file.write_vectored_at(&[IoSlice::new(&bytes)], self.written * E::LEN as u64)?;
        }
        self.written += self.tail.len() as u64;
        self.tail.clear();
        Ok(file)
    }

    /// The last entry whose key isn't above `key`.
    pub fn lookup(&self, key: E::Key) -> io::Result<Option<E>> {
        let after = self.tail.partition_point(|entry| entry.key() <= key);
        if let Some(entry) = after.checked_sub(1).and_then(|at| self.tail.get(at)) {
            return Ok(Some(*entry));
        }
        if self.written == 0 {
            return Ok(None);
        }
        let (file, entries) = (self.fs.open_read_only(&self.path)?, self.written);
        IndexFile { file, entries }.lookup(key)
    }

    /// Writes everything and returns the file, which must be synced. An index without entries gets
    /// an empty file.
    pub fn finish(mut self) -> io::Result<Arc<dyn File>> {
        self.write_tail()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fs::FaultyFs;

    fn entry(n: u32) -> OffsetEntry {
        OffsetEntry {
            relative_offset: n * 10,
            position: n * 100,
        }
    }

    fn filled(fs: &Arc<dyn FileSystem>, path: &Path, entries: u32) -> IndexWriter<OffsetEntry> {
        let mut index = IndexWriter::new(fs.clone(), path.to_owned());
        (1..=entries).for_each(|n| index.push(entry(n)));
        index
    }

    #[test]
    fn a_lookup_finds_the_last_entry_at_or_below_in_file_and_in_memory() {
        let fs: Arc<dyn FileSystem> = Arc::new(FaultyFs::new(1));
        let path = Path::new("0.index");
        let index = filled(&fs, path, 300);
        assert_eq!(index.lookup(9).unwrap(), None);
        for n in 1..=300 {
            assert_eq!(index.lookup(n * 10).unwrap(), Some(entry(n)));
            assert_eq!(index.lookup(n * 10 + 9).unwrap(), Some(entry(n)));
        }
        index.finish().unwrap();
        let file = IndexFile::open::<OffsetEntry>(&*fs, path).unwrap();
        for n in 1..=300 {
            assert_eq!(file.lookup(n * 10 + 5).unwrap(), Some(entry(n)));
        }
        assert_eq!(file.last().unwrap(), Some(entry(300)));
    }

    #[test]
    fn index_entries_that_do_not_ascend_or_are_out_of_bounds_are_cut() {
        let fs: Arc<dyn FileSystem> = Arc::new(FaultyFs::new(1));
        let path = Path::new("0.index");
        let file = filled(&fs, path, 300).finish().unwrap();
        let load = || {
            let fits = |e: &OffsetEntry| e.position < 25_000;
            IndexWriter::load(fs.clone(), path.to_owned(), fits).unwrap()
        };
        assert_eq!(load().last, Some(entry(249)));
        file.write_vectored_at(&[IoSlice::new(&[0; 8])], 80)
            .unwrap();
        assert_eq!(load().last, Some(entry(10)));
        assert_eq!(file.len().unwrap(), 80);
    }

    #[test]
    fn a_time_entry_reads_back() {
        let time = TimeEntry {
            timestamp: Timestamp(1_700_000_000_123),
            relative_offset: 99,
        };
        let mut bytes = Vec::new();
        time.encode(&mut bytes);
        assert_eq!(TimeEntry::decode(&bytes), time);
    }
}
