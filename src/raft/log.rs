//! The Raft log on disk, with the hard state (term and vote).
//!
//! Entries and votes are flushed before a call returns, because the leader counts itself as a
//! replica at once.
//!
//! Invariants: the entries are contiguous from just above the cut to the last one, and their terms
//! never decrease. Applied entries are removed only by a cut.
//!
//! The cut lies below the latest snapshot, because other nodes may still need the entries in
//! between. So its position has a key of its own.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};

use async_raft::raft::{Entry, EntryPayload};
use async_raft::storage::HardState;
use serde::{Deserialize, Serialize};

use super::RaftError;
use super::codec::{LogBatch, decode, encode};
use super::progress::Progress;
use klamm_engine::metadata::voters::Voters;
use klamm_model::{Collect, lock};
use klamm_storage::meta::{MetaBatch, MetaError, MetaTree};

mod parts;

use parts::{EntryInfo, PREFIX_ENTRY, bytes_of, entry_key, keys_of, parse_key, put_entries};

const KEY_HARD_STATE: &[u8] = b"h";
/// The index that was known to be committed when the last entry was appended.
const KEY_APPLIED: &[u8] = b"a";
/// The position up to which entries are removed.
const KEY_CUT: &[u8] = b"t";
/// The most entry parts that one batch removes.
const CUT_BATCH_LEN: usize = 1_000;

/// An entry's index, from 1, and its term. Both are 0 before the first entry.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct LogPosition {
    pub index: u64,
    pub term: u64,
}

impl LogPosition {
    /// Orders logs by their last entries, as votes do.
    pub fn recency(self) -> (u64, u64) {
        (self.term, self.index)
    }

    pub fn of(entry: &Entry<LogBatch>) -> LogPosition {
        LogPosition {
            index: entry.index,
            term: entry.term,
        }
    }
}

#[derive(Debug)]
struct Inner {
    entries: BTreeMap<u64, EntryInfo>,
    /// The entries that change the voters. Those below the cut may remain.
    voters: BTreeMap<u64, Arc<Voters>>,
    /// Entries up to here are removed; a snapshot covers them.
    cut: LogPosition,
    hard_state: HardState,
    bytes: u64,
}

/// Keys on disk of entries that are already removed from memory.
#[derive(Debug, Default)]
pub(super) struct RemovedKeys(Vec<Vec<u8>>);

#[derive(Debug)]
pub(super) struct Log {
    tree: MetaTree,
    inner: Mutex<Inner>,
    progress: Progress,
}

/// Whether the store holds anything that a voter wrote by taking part.
pub(super) fn has_entries_or_votes(tree: &MetaTree) -> Result<bool, RaftError> {
    let first = tree.scan_prefix(&[PREFIX_ENTRY]).next().transpose()?;
    Ok(first.is_some() || tree.get(KEY_HARD_STATE)?.is_some())
}

impl Log {
    /// Reads and checks the log, which must reach a snapshot's position. Also returns the highest
    /// index that is known to have been applied.
    pub fn open(tree: MetaTree, snapshot: LogPosition) -> Result<(Log, u64), RaftError> {
        let hard_state = match tree.get(KEY_HARD_STATE)? {
            Some(bytes) => decode("the hard state", &bytes)?,
            None => HardState {
                current_term: 0,
                voted_for: None,
            },
        };
        let cut = match tree.get(KEY_CUT)? {
            Some(bytes) => decode("the log's beginning", &bytes)?,
            None => {
                // Earlier builds cut the log exactly at the snapshot.
                let mut batch = MetaBatch::default();
                batch.put(KEY_CUT, encode(&snapshot)?);
                tree.apply(batch)?;
                snapshot
            }
        };
        let mut inner = Inner {
            entries: BTreeMap::new(),
            voters: BTreeMap::new(),
            cut,
            hard_state,
            bytes: 0,
        };
        let mut left_over = Vec::new();
        for key_value in tree.scan_prefix(&[PREFIX_ENTRY]) {
            let (key, value) = key_value?;
            let (index, part) = parse_key(&key)?;
            if index <= cut.index {
                left_over.push(key);
                continue;
            }
            inner.add_part(index, part, value.len())?;
        }
        let log = Log {
            progress: Progress::read(&tree)?,
            tree,
            inner: Mutex::new(inner),
        };
        log.check_terms()?;
        log.remove_keys(left_over)?;
        let applied = match log.tree.get(KEY_APPLIED)? {
            Some(bytes) => decode("the applied index", &bytes)?,
            None => 0,
        };
        let applied = snapshot.index.max(applied);
        let last = log.last().index;
        if applied > last {
            let what = format!("entry {applied} was applied, but the log ends at entry {last}");
            return Err(RaftError::Damaged(what));
        }
        Ok((log, applied))
    }

    /// Reads every entry once, so that damage shows at the start.
    fn check_terms(&self) -> Result<(), RaftError> {
        let mut before = self.inner().cut.term;
        let indexes: Vec<u64> = self.inner().entries.keys().copied().collect();
        for index in indexes {
            let entry = self.entry(index)?;
            if entry.term < before || entry.index != index {
                let what = format!(
                    "entry {index} is stored as entry {} of term {}",
                    entry.index, entry.term
                );
                return Err(RaftError::Damaged(what));
            }
            before = entry.term;
            self.inner().voters.extend(voters_of(&entry));
            if let Some(info) = self.inner().entries.get_mut(&index) {
                info.term = entry.term;
            }
        }
        Ok(())
    }

    fn inner(&self) -> MutexGuard<'_, Inner> {
        lock(&self.inner)
    }

    pub fn progress(&self) -> &Progress {
        &self.progress
    }

    pub fn hard_state(&self) -> HardState {
        self.inner().hard_state.clone()
    }

    /// The last entry, or the cut if there is none above it.
    pub fn last(&self) -> LogPosition {
        let inner = self.inner();
        let last = inner.entries.last_key_value();
        last.map_or(inner.cut, |(index, info)| LogPosition {
            index: *index,
            term: info.term,
        })
    }

    /// The voters of the last entry that changes them.
    pub fn voters(&self) -> Option<Arc<Voters>> {
        self.inner().voters.values().next_back().cloned()
    }

    /// Total size of the entries above the cut.
    pub fn bytes(&self) -> u64 {
        self.inner().bytes
    }

    /// Number of entries above the cut.
    #[cfg(test)]
    pub fn len(&self) -> usize {
        self.inner().entries.len()
    }

    /// Blocks until the state is on disk.
    pub fn save_hard_state(&self, hard_state: &HardState) -> Result<(), RaftError> {
        let mut batch = MetaBatch::default();
        batch.put(KEY_HARD_STATE, encode(hard_state)?);
        self.progress.write(&self.tree, batch)?;
        self.inner().hard_state = hard_state.clone();
        Ok(())
    }

    /// Appends entries, replacing any from the first one's index on. Blocks until they are on disk.
    /// `applied` is stored too, so that a restart knows what was committed without asking other
    /// nodes.
    pub fn append(&self, entries: &[Entry<LogBatch>], applied: u64) -> Result<(), RaftError> {
        self.write(entries, applied, applied)
    }

    /// The same for entries that are committed, and that a restart may therefore apply.
    pub fn append_committed(
        &self,
        entries: &[Entry<LogBatch>],
        applied: u64,
    ) -> Result<(), RaftError> {
        self.write(
            entries,
            applied,
            entries.last().map_or(applied, |it| it.index),
        )
    }

    fn write(
        &self,
        entries: &[Entry<LogBatch>],
        applied: u64,
        committed: u64,
    ) -> Result<(), RaftError> {
        let Some(first) = entries.first().map(|entry| entry.index) else {
            return Ok(());
        };
        self.check_removable(first, applied)?;
        let last = self.last().index;
        if first > last + 1 {
            let what = format!("entry {first} can't follow entry {last}");
            return Err(RaftError::Damaged(what));
        }
        let mut batch = MetaBatch::default();
        self.remove_from(first, &mut batch);
        let mut added = put_entries(&mut batch, first, entries)?;
        batch.put(KEY_APPLIED, encode(&committed)?);
        self.progress.write(&self.tree, batch)?;
        let mut inner = self.inner();
        inner.drop_from(first);
        inner.bytes += bytes_of(added.values());
        inner.entries.append(&mut added);
        inner.voters.extend(entries.iter().filter_map(voters_of));
        Ok(())
    }

    /// Replaces the whole log by the start of a copied one, whose entries are applied. Changes that
    /// are already in the batch take effect together with it. Blocks until it is on disk.
    pub fn replace(
        &self,
        mut batch: MetaBatch,
        cut: LogPosition,
        entries: &[Entry<LogBatch>],
        hard_state: &HardState,
    ) -> Result<(), RaftError> {
        self.remove_from(0, &mut batch);
        let added = put_entries(&mut batch, cut.index + 1, entries)?;
        let applied = cut.index + entries.len() as u64;
        batch.put(KEY_CUT, encode(&cut)?);
        batch.put(KEY_APPLIED, encode(&applied)?);
        batch.put(KEY_HARD_STATE, encode(hard_state)?);
        self.progress.write(&self.tree, batch)?;
        *self.inner() = Inner {
            bytes: bytes_of(added.values()),
            entries: added,
            voters: entries.iter().filter_map(voters_of).collect_map(),
            cut,
            hard_state: hard_state.clone(),
        };
        Ok(())
    }

    /// Allocates disk space for so many more bytes. Blocks.
    pub fn reserve(&self, bytes: u64) -> Result<(), MetaError> {
        self.tree.reserve(bytes)
    }

    /// Until the returned value is dropped, writes hang.
    #[cfg(test)]
    pub fn hang(&self) -> impl Sized + '_ {
        self.tree.hang_for_test()
    }

    /// Removes the entries from an index on. Blocks until that is on disk.
    pub fn truncate(&self, from: u64, applied: u64) -> Result<(), RaftError> {
        self.check_removable(from, applied)?;
        let mut batch = MetaBatch::default();
        self.remove_from(from, &mut batch);
        self.progress.write(&self.tree, batch)?;
        self.inner().drop_from(from);
        Ok(())
    }

    fn check_removable(&self, from: u64, applied: u64) -> Result<(), RaftError> {
        if from <= applied {
            let what = format!(
                "entry {from} can't be replaced, because entry {applied} is already applied"
            );
            return Err(RaftError::Damaged(what));
        }
        Ok(())
    }

    pub fn entry(&self, index: u64) -> Result<Entry<LogBatch>, RaftError> {
        let info = self.inner().entries.get(&index).copied();
        let missing = || RaftError::Damaged(format!("entry {index} is missing"));
        let info = info.ok_or_else(missing)?;
        let mut bytes = Vec::with_capacity(info.bytes as usize);
        for part in 0..info.parts {
            let chunk = self.tree.get(&entry_key(index, part))?;
            bytes.extend_from_slice(&chunk.ok_or_else(missing)?);
        }
        decode(&format!("entry {index}"), &bytes)
    }

    /// The term of an entry. `None` below the cut and above the last entry.
    pub fn term(&self, index: u64) -> Option<u64> {
        let inner = self.inner();
        if index == inner.cut.index {
            return Some(inner.cut.term);
        }
        inner.entries.get(&index).map(|info| info.term)
    }

    /// The position up to which entries are removed.
    pub fn cut_position(&self) -> LogPosition {
        self.inner().cut
    }

    /// The first entry that is left after a cut. It is applied. A follower that lacks it can't be
    /// brought up to date by entries.
    pub fn log_start(&self) -> LogPosition {
        let inner = self.inner();
        if inner.cut.index == 0 {
            return LogPosition::default();
        }
        let first = inner.entries.first_key_value();
        first.map_or(inner.cut, |(index, info)| LogPosition {
            index: *index,
            term: info.term,
        })
    }

    /// The end of the entries from `start` on that fit into `bytes_max`, but at least one and none
    /// from `stop` on.
    pub fn fitting(&self, start: u64, stop: u64, bytes_max: u64) -> u64 {
        let inner = self.inner();
        let mut bytes = 0;
        let is_too_much = |(index, info): &(&u64, &EntryInfo)| {
            bytes += u64::from(info.bytes);
            bytes > bytes_max && **index > start
        };
        let beyond = inner
            .entries
            .range(start..stop.max(start))
            .find(is_too_much);
        beyond.map_or(stop, |(index, _)| *index)
    }

    /// The entries from `start` to below `stop`, or none if the first of them are removed. With
    /// only some of them, async-raft would send a log with a gap.
    pub fn entries(&self, start: u64, stop: u64) -> Result<Vec<Entry<LogBatch>>, RaftError> {
        let mut entries = Vec::new();
        for index in start..stop {
            match self.entry(index) {
                Ok(entry) => entries.push(entry),
                // They may have been removed meanwhile.
                Err(_) if start <= self.cut_position().index => return Ok(Vec::new()),
                Err(error) => return Err(error),
            }
        }
        Ok(entries)
    }

    /// Removes the entries up to an index from memory, if a snapshot on disk covers it.
    /// [`Log::remove`] then deletes them from the disk.
    pub fn cut_in_memory(&self, to: u64) -> RemovedKeys {
        let mut inner = self.inner();
        let info = inner.entries.get(&to).copied();
        let Some(info) = info.filter(|_| to > inner.cut.index) else {
            return RemovedKeys::default();
        };
        let kept = inner.entries.split_off(&(to + 1));
        let removed = std::mem::replace(&mut inner.entries, kept);
        inner.cut = LogPosition {
            index: to,
            term: info.term,
        };
        inner.bytes -= bytes_of(removed.values());
        RemovedKeys(keys_of(removed.iter()))
    }

    /// Deletes entries from the disk after [`Log::cut_in_memory`]. The cut's position is written
    /// first, so that the next start deletes what a crash leaves below it.
    pub fn remove(&self, RemovedKeys(keys): RemovedKeys) -> Result<(), RaftError> {
        if keys.is_empty() {
            return Ok(());
        }
        let mut batch = MetaBatch::default();
        batch.put(KEY_CUT, encode(&self.cut_position())?);
        self.tree.apply(batch)?;
        self.remove_keys(keys)
    }

    /// Total size of the entries up to an index.
    pub fn bytes_up_to(&self, index: u64) -> u64 {
        bytes_of(self.inner().entries.range(..=index).map(|(_, info)| info))
    }

    fn remove_keys(&self, keys: Vec<Vec<u8>>) -> Result<(), RaftError> {
        for some in keys.chunks(CUT_BATCH_LEN) {
            let mut batch = MetaBatch::default();
            for key in some {
                batch.remove(key);
            }
            self.tree.apply(batch)?;
        }
        Ok(())
    }

    /// Adds the removal of the entries from `index` on to a batch.
    fn remove_from(&self, index: u64, batch: &mut MetaBatch) {
        for key in keys_of(self.inner().entries.range(index..)) {
            batch.remove(&key);
        }
    }
}

fn voters_of(entry: &Entry<LogBatch>) -> Option<(u64, Arc<Voters>)> {
    match &entry.payload {
        EntryPayload::Normal(normal) => Some((entry.index, normal.data.voters.clone()?)),
        _ => None,
    }
}

impl Inner {
    fn add_part(&mut self, index: u64, part: u16, bytes: usize) -> Result<(), RaftError> {
        let bytes = u32::try_from(bytes).unwrap_or(u32::MAX);
        let last = self.entries.last_key_value();
        let (last_index, parts) = last.map_or((self.cut.index, 0), |(i, info)| (*i, info.parts));
        self.bytes += u64::from(bytes);
        if index == last_index && part == parts && part > 0 {
            if let Some(info) = self.entries.get_mut(&index) {
                info.parts += 1;
                info.bytes = info.bytes.saturating_add(bytes);
            }
            return Ok(());
        }
        if index != last_index + 1 || part != 0 {
            let what = format!("part {part} of entry {index} follows entry {last_index}");
            return Err(RaftError::Damaged(what));
        }
        let info = EntryInfo {
            term: 0,
            parts: 1,
            bytes,
        };
        self.entries.insert(index, info);
        Ok(())
    }

    fn drop_from(&mut self, index: u64) {
        self.voters.split_off(&index);
        let gone = self.entries.split_off(&index);
        self.bytes -= bytes_of(gone.values());
    }
}
