//! Opens single segments during recovery: trusted below the recovery point, and scanned above it.

use super::super::indexer::Indexer;
use super::super::scan::{Check, Step};
use super::super::segment::{
    ActiveSegment, LOG_SUFFIX, OffsetPosition, SealedSegment, segment_path,
};
use super::super::{LogError, Shutdown};
use super::Recovery;
use crate::fs::{File, is_unreadable};
use klamm_model::{LeaderEpoch, Offset, plural};

/// A scanned segment, ready for appends.
pub(super) struct ScannedSegment {
    pub active: ActiveSegment,
    /// The offset after its last record.
    pub end: Offset,
    pub ended: Ended,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Ended {
    Whole,
    Cut,
}

impl Recovery {
    /// Opens a segment below the recovery point without a scan. Only its end is checked, which must
    /// lead to one of the `later` segments.
    pub(super) fn open_synced_segment(
        &self,
        base: Offset,
        later: &[Offset],
    ) -> Result<SealedSegment, LogError> {
        let path = segment_path(&self.dir, base, LOG_SUFFIX);
        let found = SealedSegment::open(&*self.fs, &self.dir, base, later);
        match found.map_err(LogError::storage("access", &path))? {
            Ok(sealed) => Ok(sealed),
            Err((at, reason)) => Err(LogError::corrupt(path, at, reason)),
        }
    }

    /// Scans a segment. Below `from` only the headers are checked, and above it everything.
    pub(super) fn scan_segment(
        &mut self,
        base: Offset,
        from: Offset,
        later: &[Offset],
    ) -> Result<ScannedSegment, LogError> {
        let path = segment_path(&self.dir, base, LOG_SUFFIX);
        let failed = |e| LogError::storage("read", &path)(e);
        let file = self.fs.open(&path).map_err(failed)?;
        let size = file.len().map_err(failed)?;
        let (mut indexer, start) = self.find_recovery_point(&*file, base, from, size)?;
        if start.position < size {
            if self.expected.last == Shutdown::ActorFailed {
                // The process still runs: if this sync fails, it must end, since others may rely on
                // the data under its current incarnation.
                file.sync_data().map_err(failed)?;
            }
            file.drop_cache(start.position).map_err(failed)?;
        }
        let mut scanner = start.scanner(&*file, size, Check::Checksums);
        let (ended, position) = loop {
            match scanner.next().map_err(failed)? {
                Step::Batch { position, header } => {
                    // The checksum doesn't cover the epoch.
                    let (epoch, before) = (header.leader_epoch, self.epochs.latest());
                    if let Some(before) = before.filter(|before| epoch < *before) {
                        let reason = format!("the leader epoch falls from {before} to {epoch}");
                        return Err(self.corrupt(base, position, header.base_offset, reason));
                    }
                    if !(LeaderEpoch::NONE..=self.expected.epoch_max).contains(&epoch) {
                        let reason = format!("the partition never had leader epoch {epoch}");
                        return Err(self.corrupt(base, position, header.base_offset, reason));
                    }
                    indexer.add(position, &header, self.config.index_interval_bytes);
                    self.epochs.assign(header.leader_epoch, header.base_offset);
                }
                Step::End => break (Ended::Whole, size),
                // The last run preallocated these zeros. This run starts without them.
                Step::Zeros => {
                    let position = scanner.position();
                    file.set_len(position)
                        .map_err(LogError::storage("truncate", &path))?;
                    break (Ended::Whole, position);
                }
                Step::Bad { position, reason } => {
                    let offset = scanner.expected();
                    self.prepare_cut(base, scanner.here(), later, &reason)?;
                    log::warn!(
                        "truncating {} at byte {position} (offset {offset}), which removes {}: {reason}",
                        path.display(),
                        plural(size - position, "byte"),
                    );
                    self.fs
                        .protect_sent_pages(&path, position)
                        .and_then(|()| file.set_len(position))
                        .map_err(LogError::storage("truncate", &path))?;
                    break (Ended::Cut, position);
                }
            }
        };
        let end = scanner.expected();
        if ended == Ended::Cut || position < size || end > from {
            self.unsynced_files.push(file.clone());
        }
        let mut active = ActiveSegment::new(file, path, position, indexer, self.now);
        active.find_first_timestamp()?;
        Ok(ScannedSegment { active, end, ended })
    }

    /// Finds the recovery point by the headers, and returns it with the indexes up to it.
    fn find_recovery_point(
        &self,
        file: &dyn File,
        base: Offset,
        point: Offset,
        size: u64,
    ) -> Result<(Indexer, OffsetPosition), LogError> {
        let path = segment_path(&self.dir, base, LOG_SUFFIX);
        let failed = |e| LogError::storage("read", &path)(e);
        let mut indexer = Indexer::new(&self.fs, &self.dir, base);
        if point == base {
            return Ok((indexer, OffsetPosition::of_segment(base)));
        }
        let largest = self.checkpoint.as_ref().and_then(|c| c.largest);
        let largest = largest.filter(|(segment, l)| *segment == base && l.offset < point);
        let loaded = match largest.map(|_| Indexer::load(&self.fs, &self.dir, base, point, size)) {
            Some(Err(error)) if is_unreadable(&error) => None,
            loaded => loaded.transpose().map_err(failed)?,
        };
        if let Some(((_, l), loaded)) = largest.zip(loaded) {
            let start = loaded.start_for(point);
            let mut scanner = start.scanner(file, size, Check::Headers);
            let bad = scanner.scan_to(point, |_, _| ()).map_err(failed)?;
            // Otherwise the index entry may be wrong.
            if bad.is_none() && scanner.expected() == point {
                indexer = loaded;
                indexer.largest = Some(l);
                return Ok((indexer, scanner.here()));
            }
        }
        let mut scanner = OffsetPosition::of_segment(base).scanner(file, size, Check::Headers);
        let interval_bytes = self.config.index_interval_bytes;
        let bad = scanner.scan_to(point, |position, header| {
            indexer.add(position, header, interval_bytes)
        });
        match bad.map_err(failed)? {
            None => Ok((indexer, scanner.here())),
            Some((position, reason)) => {
                Err(self.corrupt(base, position, scanner.expected(), reason))
            }
        }
    }
}
