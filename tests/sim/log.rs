//! A log in memory. A crash removes what isn't synced.

use klamm::engine::replica::{Epochs, LogEnds, PushedBatch};
use klamm::model::{LeaderEpoch, Offset};

/// A record, and where its batch begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Record {
    pub epoch: LeaderEpoch,
    pub value: u64,
    pub batch: i64,
    /// For a tombstone or a marker, the offset of the record that it refers to.
    pub deletes: Option<i64>,
    /// By compaction. The simulator still knows what it was.
    pub is_removed: bool,
    /// Its checksum is wrong.
    pub is_damaged: bool,
}

impl Record {
    fn is_removed_deletion(&self) -> bool {
        self.is_removed && self.deletes.is_some()
    }
}

/// Invariant: `first <= start <= end`, and batches are whole.
#[derive(Clone, Debug, Default)]
pub struct Log {
    /// Of `records`; where the log starts may lie in the middle of a batch.
    first: i64,
    start: i64,
    records: Vec<Record>,
    synced: i64,
    compacted_to: i64,
    latest: Option<LeaderEpoch>,
    /// How often it was cut, or begun anew: a sync that began before covers nothing.
    cuts: u64,
}

/// A sync that is under way.
#[derive(Clone, Copy, Debug)]
pub struct Sync {
    to: i64,
    cuts: u64,
}

impl Log {
    pub fn start(&self) -> i64 {
        self.start
    }

    pub fn end(&self) -> i64 {
        self.first + self.records.len() as i64
    }

    pub fn synced(&self) -> Offset {
        Offset(self.synced)
    }

    pub fn ends(&self) -> LogEnds {
        LogEnds {
            start: Offset(self.start),
            end: Offset(self.end()),
            synced: Offset(self.synced),
        }
    }

    pub fn get(&self, offset: i64) -> Option<Record> {
        let at = usize::try_from(offset - self.first).ok()?;
        self.records.get(at).copied()
    }

    /// The readable records, from the log's start.
    pub fn records(&self) -> impl Iterator<Item = (i64, Record)> + '_ {
        (self.start..self.end()).filter_map(|at| Some((at, self.get(at)?)))
    }

    pub fn is_intact(&self) -> bool {
        self.records.iter().all(|it| !it.is_damaged)
    }

    pub fn damage(&mut self, offset: i64) {
        self.records[(offset - self.first) as usize].is_damaged = true;
    }

    pub fn patch(&mut self, offset: i64, copy: Record) {
        self.records[(offset - self.first) as usize] = copy;
    }

    pub fn append(&mut self, records: &[Record]) {
        self.records.extend_from_slice(records);
        self.latest = records.last().map_or(self.latest, |last| Some(last.epoch));
    }

    /// Whole batches from the one that holds `from` on, of some `len` records.
    pub fn batches(&self, from: i64, len: usize) -> (i64, Vec<Record>) {
        let Some(held) = self.get(from) else {
            return (from, Vec::new());
        };
        let mut to = held.batch;
        while let Some(record) = self.get(to) {
            if to >= from + len as i64 && record.batch == to {
                break;
            }
            to += 1;
        }
        let read = (held.batch..to).filter_map(|at| self.get(at));
        (held.batch, read.collect())
    }

    /// The batch that holds `to` goes as a whole.
    pub fn truncate(&mut self, to: i64) {
        let to = self.get(to).map_or(to, |held| held.batch).max(self.first);
        if to >= self.end() {
            return;
        }
        self.records.truncate((to - self.first) as usize);
        self.synced = self.synced.min(to);
        self.start = self.start.min(to);
        self.compacted_to = self.compacted_to.min(to);
        self.latest = self.records.last().map(|last| last.epoch);
        self.cuts += 1;
    }

    pub fn begin_anew(&mut self, at: i64) {
        *self = Log {
            first: at,
            start: at,
            synced: at,
            cuts: self.cuts + 1,
            ..Log::default()
        };
    }

    /// Deletes the records below `offset`. The batch that contains it stays, but its earlier records aren't read.
    pub fn delete_below(&mut self, offset: i64) {
        self.start = self.start.max(offset.min(self.end()));
        let first = self.get(self.start).map_or(self.start, |held| held.batch);
        self.records.drain(..(first - self.first) as usize);
        self.first = first;
    }

    /// Removes the records that are deleted below `to`, and the deletions that an earlier compaction has passed and that
    /// lie below `replicated_to`.
    pub fn compact(&mut self, to: i64, replicated_to: i64) {
        let deletions = self.records().take_while(|(at, _)| *at < to);
        let deletions = deletions.filter(|(_, record)| !record.is_removed);
        let mut removed = Vec::new();
        for (at, deleted) in deletions.filter_map(|(at, record)| Some((at, record.deletes?))) {
            removed.push(deleted);
            removed.extend((at < self.compacted_to.min(replicated_to)).then_some(at));
        }
        for at in removed.into_iter().filter(|at| *at >= self.first) {
            self.records[(at - self.first) as usize].is_removed = true;
        }
        self.compacted_to = self.compacted_to.max(to);
    }

    /// A record that is still readable, although the tombstone or marker that deletes it is gone.
    pub fn undeleted(&self) -> Option<i64> {
        let gone = self.records().filter(|(_, it)| it.is_removed_deletion());
        let mut deleted = gone.filter_map(|(_, deletion)| deletion.deletes);
        deleted.find(|at| *at >= self.start && self.get(*at).is_some_and(|it| !it.is_removed))
    }

    pub fn begin_sync(&self) -> Option<Sync> {
        (self.synced < self.end()).then_some(Sync {
            to: self.end(),
            cuts: self.cuts,
        })
    }

    pub fn complete_sync(&mut self, sync: Sync) {
        if sync.cuts == self.cuts {
            self.synced = self.synced.max(sync.to);
        }
    }

    pub fn sync_all(&mut self) {
        self.synced = self.end();
    }

    /// How many records a crash may take.
    pub fn unsynced(&self) -> usize {
        (self.end() - self.synced) as usize
    }

    /// The power goes: so many records beyond the synced ones are left, and recovery puts them on disk.
    pub fn crash(&mut self, kept: usize) {
        let to = self.synced + kept as i64;
        self.truncate(to);
        self.sync_all();
    }
}

/// The headers of batches that begin at `base`.
pub fn headers(base: i64, records: &[Record]) -> Vec<PushedBatch> {
    let mut headers: Vec<PushedBatch> = Vec::new();
    for (at, record) in (base..).zip(records) {
        match headers.last_mut() {
            Some(last) if last.base_offset.0 == record.batch => {
                last.next_offset = Offset(at + 1);
                last.may_lack_deletions |= record.is_removed_deletion();
            }
            _ => headers.push(PushedBatch {
                base_offset: Offset(record.batch),
                next_offset: Offset(at + 1),
                leader_epoch: record.epoch,
                may_lack_deletions: record.is_removed_deletion(),
            }),
        }
    }
    headers
}

impl Epochs for Log {
    fn epoch_of(&self, offset: Offset) -> Option<LeaderEpoch> {
        let is_readable = offset.0 >= self.start;
        is_readable
            .then(|| self.get(offset.0))
            .flatten()
            .map(|record| record.epoch)
    }

    fn end_of(&self, epoch: LeaderEpoch) -> Option<(LeaderEpoch, Offset)> {
        let latest = self.records.last()?.epoch;
        if epoch > latest {
            return None;
        }
        let upper = self.records.partition_point(|record| record.epoch <= epoch);
        let found = upper
            .checked_sub(1)
            .map_or(epoch, |at| self.records[at].epoch);
        Some((found, Offset((self.first + upper as i64).max(self.start))))
    }

    fn latest(&self) -> Option<LeaderEpoch> {
        self.latest
    }

    fn start_offset(&self) -> Offset {
        Offset(self.start)
    }

    fn end_offset(&self) -> Offset {
        Offset(self.end())
    }
}
