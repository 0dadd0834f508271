//! Snapshots of the producers' state, which spare recovery and truncation a replay of the whole
//! log.
//!
//! A snapshot's name has the offset at which it was taken. Snapshots are never synced: if one is
//! damaged or missing, the replay starts from an older one.
//!
//! A snapshot has only those aborted transactions whose markers are in the segment before it, so
//! that their total size is linear. It names the marker of the one before them, which is in an
//! earlier snapshot. If that chain is broken, the replay starts before the break, and writes the
//! later snapshots again (ADR 0033).

use std::io;
use std::ops::Range;
use std::path::Path;

use super::producer_state::{ProducerState, Snapshot, written_at};
use super::scan::{Check, Scanner, Step, ends_too_early};
use super::segment::{LOG_SUFFIX, OffsetPosition, SNAPSHOT_SUFFIX, bases_of, segment_path};
use super::transactions::AbortedPart;
use super::{Log, LogError};
use crate::fs::{FileSystem, read_all, replace_unsynced};
use klamm_model::{Offset, Timestamp};
use klamm_record::Batch;

/// Loads the producers' state at the log's end, from the newest valid snapshot and the batches
/// after it. The caller knows that no producer wrote below `from`.
pub(super) fn load_producers(log: &Log, from: Offset) -> Result<ProducerState, LogError> {
    // Below the first segment the batches are gone. An older snapshot would leave a gap, and
    // producers that did nothing wrong would be refused. Unknown producers never are.
    let first = log.sealed.front().map_or(log.active.base, |s| s.base);
    let from = from.max(first);
    let restored = log.restore_newest(from)?;
    let (mut next, mut producers) = restored.unwrap_or((from, ProducerState::default()));
    while next < log.end_offset {
        let sealed = log.sealed_with(next).map(|sealed| sealed.base);
        next = log.replay_segment(next, &mut producers)?;
        log.drop_settled(&mut producers);
        // Above the high watermark, each snapshot would repeat all uncommitted markers before it.
        let is_wanted = next <= log.high_watermark && !producers.transactions().is_empty();
        if let Some(base) = sealed.filter(|_| is_wanted) {
            log.write_snapshot(&producers, base, next);
        }
    }
    log.drop_settled(&mut producers);
    Ok(producers)
}

/// Removes the snapshots of earlier shutdowns: those below `end` where no segment starts.
pub(super) fn remove_superseded(fs: &dyn FileSystem, dir: &Path, end: Offset) -> io::Result<()> {
    let names = fs.list(dir)?;
    let segments = bases_of(&names, LOG_SUFFIX);
    let snapshots = bases_of(&names, SNAPSHOT_SUFFIX).into_iter();
    for offset in snapshots.filter(|it| *it < end && segments.binary_search(it).is_err()) {
        fs.remove(&segment_path(dir, offset, SNAPSHOT_SUFFIX))?;
    }
    Ok(())
}

impl Log {
    /// Writes a snapshot of the producers' state at `end`, the end of the segment that starts at
    /// `base`, without a sync. An error only makes a later replay longer.
    pub(super) fn write_snapshot(&self, producers: &ProducerState, base: Offset, end: Offset) {
        let path = segment_path(&self.dir, end, SNAPSHOT_SUFFIX);
        if let Err(e) = replace_unsynced(&*self.fs, &path, &producers.encode(base)) {
            log::warn!("can't write {}: {e}", path.display());
        }
    }

    fn read_snapshot(&self, offset: Offset) -> Option<Snapshot> {
        let path = segment_path(&self.dir, offset, SNAPSHOT_SUFFIX);
        let bytes = read_all(&*self.fs, &path).ok();
        let snapshot = bytes.as_deref().and_then(Snapshot::decode);
        if snapshot.is_none() {
            let path = path.display();
            log::warn!("{path} is damaged: replaying the log from an older snapshot");
        }
        snapshot
    }

    /// An aborted transaction whose marker is below this offset has no batches that can be read.
    fn aborted_needed_from(&self) -> Offset {
        self.start_offset.max(self.clean_to)
    }

    /// Drops the transactions that readers no longer need to know.
    fn drop_settled(&self, producers: &mut ProducerState) {
        let transactions = producers.transactions_mut();
        transactions.commit_to(self.high_watermark);
        transactions.forget_aborted_below(self.aborted_needed_from());
    }

    /// The newest state from `from` on that the snapshots have completely, and its offset.
    fn restore_newest(&self, from: Offset) -> Result<Option<(Offset, ProducerState)>, LogError> {
        let offsets = self.snapshots()?;
        let mut newest = self.end_offset;
        for &offset in offsets.iter().rev().take_while(|offset| **offset >= from) {
            let snapshot = (offset <= newest).then(|| self.read_snapshot(offset));
            let Some(Snapshot { mut state, aborted }) = snapshot.flatten() else {
                continue;
            };
            if offset < self.clean_to && state.transactions().first_open_offset().is_some() {
                // Compaction may have removed the transaction's marker.
                continue;
            }
            match self.with_earlier_parts(aborted, &offsets) {
                Ok(parts) => {
                    state.transactions_mut().restore_aborted(parts);
                    return Ok(Some((offset, state)));
                }
                Err(marker) => newest = marker,
            }
        }
        Ok(None)
    }

    /// Follows the chain of aborted transactions back through the snapshots at these offsets. Fails
    /// with the offset of a marker that none of them has.
    fn with_earlier_parts(
        &self,
        newest: AbortedPart,
        offsets: &[Offset],
    ) -> Result<Vec<AbortedPart>, Offset> {
        let mut previous = newest.previous;
        let mut parts = vec![newest];
        while let Some(marker) = previous.filter(|marker| *marker >= self.aborted_needed_from()) {
            let offset = offsets.get(offsets.partition_point(|offset| *offset <= marker));
            let snapshot = offset.and_then(|offset| self.read_snapshot(*offset));
            let mut part = snapshot.ok_or(marker)?.aborted;
            let at = (part.transactions).binary_search_by_key(&marker, |it| it.marker_offset);
            part.transactions.truncate(at.map_err(|_| marker)? + 1);
            previous = part.previous;
            parts.push(part);
        }
        Ok(parts)
    }

    /// The offsets of all snapshots, ascending.
    fn snapshots(&self) -> Result<Vec<Offset>, LogError> {
        let names = self.fs.list(&self.dir);
        let names = names.map_err(LogError::storage("list", &self.dir))?;
        Ok(bases_of(&names, SNAPSHOT_SUFFIX))
    }

    /// Removes the snapshots above `end`. Returns whether there were any.
    pub(super) fn remove_snapshots_beyond(&self, end: Offset) -> Result<bool, LogError> {
        let mut removed = false;
        for offset in self.snapshots()?.into_iter().filter(|offset| *offset > end) {
            let path = segment_path(&self.dir, offset, SNAPSHOT_SUFFIX);
            self.fs
                .remove(&path)
                .map_err(LogError::storage("remove", &path))?;
            removed = true;
        }
        Ok(removed)
    }

    /// Removes the snapshots that have transactions. Returns whether there were any. Without a
    /// checkpoint it isn't known which of their markers compaction has removed.
    pub(super) fn remove_snapshots_with_transactions(&self) -> Result<bool, LogError> {
        let mut removed = false;
        for offset in self.snapshots()? {
            let snapshot = self.read_snapshot(offset);
            if snapshot.is_none_or(|snapshot| snapshot.has_transactions()) {
                let path = segment_path(&self.dir, offset, SNAPSHOT_SUFFIX);
                (self.fs.remove(&path)).map_err(LogError::storage("remove", &path))?;
                removed = true;
            }
        }
        Ok(removed)
    }

    /// Replays the batches from `from` on in the segment that contains it. Returns the next
    /// segment's base offset.
    fn replay_segment(&self, from: Offset, state: &mut ProducerState) -> Result<Offset, LogError> {
        let sealed = self.sealed_with(from);
        let (base, size, next) = match sealed {
            Some(sealed) => (sealed.base, sealed.size, sealed.next),
            None => (self.active.base, self.active.size, self.end_offset),
        };
        let path = segment_path(&self.dir, base, LOG_SUFFIX);
        let file = self.segment_file(base)?;
        let written = file.modified();
        let written = written.map_err(LogError::storage("access", &path))?;
        let mut start = self.start_for(from);
        loop {
            let mut scanner = start.scanner(&*file, size, Check::Headers);
            let scanned = replay(&mut scanner, from..next, written, state);
            match scanned.map_err(LogError::storage("read", &path))? {
                None => return Ok(next),
                // The index was wrong. Nothing was replayed yet.
                Some((at, _)) if at.position == start.position && at.position != 0 => {
                    start = OffsetPosition::of_segment(base);
                }
                Some((at, reason)) => return Err(LogError::corrupt(path, at, reason)),
            }
        }
    }
}

/// Records the batches with these offsets. Only markers are read whole, since their outcome is in
/// their record. Returns the place and the reason if a batch is invalid.
fn replay(
    scanner: &mut Scanner<'_>,
    offsets: Range<Offset>,
    file_written: Timestamp,
    state: &mut ProducerState,
) -> io::Result<Option<(OffsetPosition, String)>> {
    while scanner.expected() < offsets.end {
        let at = scanner.here();
        let header = match scanner.next()? {
            Step::Batch { header, .. } if header.base_offset < offsets.start => continue,
            Step::Batch { header, .. } => header,
            Step::End | Step::Zeros => return Ok(Some((at, ends_too_early(offsets.end)))),
            Step::Bad { reason, .. } => return Ok(Some((at, reason))),
        };
        let written = written_at(&header, file_written);
        if !header.attributes.is_control() {
            state.record(&header, at.offset, written);
            continue;
        }
        let batch = match Batch::parse(scanner.batch(at.position, &header)?.into()) {
            Ok(batch) => batch,
            Err(error) => return Ok(Some((at, error.to_string()))),
        };
        if let Ok(Some(marker)) = batch.marker() {
            state.record_marker(&marker, at.offset, written);
        }
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use super::super::tests::{DIR, NOW, append, batch_at, config, open, stamp};
    use super::*;
    use crate::fs::FaultyFs;
    use klamm_record::Codec;

    #[test]
    fn a_log_that_is_closed_again_and_again_keeps_the_last_snapshot() {
        let fs = FaultyFs::new(1);
        for sequence in 0..4 {
            let mut log = open(&fs, config()).unwrap();
            let batch = batch_at(NOW, 1, 10, stamp(7, sequence), Codec::None);
            append(&mut log, &[batch]);
            log.close().unwrap();
        }
        let names = fs.list(Path::new(DIR)).unwrap();
        assert_eq!(bases_of(&names, SNAPSHOT_SUFFIX), [Offset(4)]);
    }
}
