//! Direct writes: a busy log bypasses the page cache (ADR 0048).
//!
//! Its appends are copied to the node's [`TailCache`]. The next sync writes all of them with one call, and they stay
//! cached for followers and tailing consumers.
//!
//! # Invariants
//!
//! - Only the active segment has waiting appends. Whatever seals, truncates or copies it writes them first.
//! - Their space on the disk is reserved, so it is still the append that reports a full disk.
//! - They are lost if the process is killed. An owner that acknowledges records before their sync calls
//!   [`Log::pause_direct_writes`] first, and so does one that drops a log without closing it.

mod cache;
mod file;
mod metrics;
mod tail;
mod write_rate;

use std::io::{self, IoSlice};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};

pub use self::cache::TailCache;
pub(super) use self::file::DirectFile;
pub(super) use self::metrics::count_read;
pub(super) use self::write_rate::WriteRate;

use super::{Log, LogError};
use crate::fs::BLOCK_BYTES;
use crate::fs::reserve::check_room;
use klamm_model::{DirectIo, Offset};

/// Leaving direct writes waits for the one that is running. So a log that had to leave them doesn't return at once.
const PAUSE: Duration = Duration::from_secs(10);
/// The reserved space that a log wants for the appends during a sync. One that may not be busy starts with little.
const HEADROOM_BYTES_MIN: u64 = 64 << 10;
const HEADROOM_BYTES_MAX: u64 = 16 << 20;

/// The state of an active segment while it is written directly.
#[derive(Debug)]
pub(super) struct DirectWrites {
    pub file: Arc<DirectFile>,
    /// The log's end and the segment's size when they began.
    first_offset: Offset,
    first_position: u64,
    /// Unlike the reservations for buffered writes, this one is known to have succeeded.
    reserved_to: u64,
}

impl Log {
    /// Everything below this offset is in the files, also for those who open them by name.
    pub fn end_of_files(&self) -> Offset {
        let direct = self.active.direct.as_ref();
        direct.map_or(self.end_offset, |it| {
            it.first_offset.max(self.synced_offset)
        })
    }

    /// Makes all appends so far, and those of the next ten seconds, survive the end of the process without a sync. It waits for
    /// a direct write that is running.
    pub fn pause_direct_writes(&mut self) -> Result<(), LogError> {
        self.active.write_rate = WriteRate::new(self.active.size, Instant::now() + PAUSE);
        self.stop_direct_writes()
    }

    /// After an error, the waiting appends still wait.
    pub(super) fn stop_direct_writes(&mut self) -> Result<(), LogError> {
        let active = &mut self.active;
        if let Some(DirectWrites { file, .. }) = &active.direct {
            file.switch_to_buffered()
                .map_err(LogError::storage("append to", &active.path))?;
            active.file = file.buffered.clone();
            active.direct = None;
        }
        Ok(())
    }

    /// Starts, continues or stops direct writes. It runs between two syncs, where it doesn't have to wait for a write.
    pub(super) fn choose_write_path(&mut self) {
        let setting = match self.config.direct_io {
            // The cleaner reads the whole log.
            DirectIo::Auto if self.config.cleanup.compaction().is_some() => DirectIo::Never,
            setting => setting,
        };
        let active = &mut self.active;
        let is_wanted = active
            .write_rate
            .record_sync(setting, active.size, Instant::now());
        let stopped = match is_wanted.then(|| self.prepare_direct_writes()) {
            Some(Ok(())) => return,
            Some(Err(error)) => {
                report_fallback(&self.active.path, &error);
                self.pause_direct_writes()
            }
            None => self.stop_direct_writes(),
        };
        if let Err(error) = stopped {
            log::warn!("the log continues to write directly: {error}");
        }
    }

    fn prepare_direct_writes(&mut self) -> io::Result<()> {
        let active = &mut self.active;
        if active.direct.is_none() {
            let direct = self.fs.open_direct(&active.path)?;
            if active.file.is_displaced(&active.path) || direct.is_displaced(&active.path) {
                return Err(io::Error::other("it was replaced by another file"));
            }
            let file = Arc::new(DirectFile::new(active.file.clone(), direct, active.size)?);
            active.file = file.clone();
            active.direct = Some(DirectWrites {
                file,
                first_offset: self.end_offset,
                first_position: active.size,
                reserved_to: active.size,
            });
        }
        self.reserve(self.headroom())
    }

    fn headroom(&self) -> u64 {
        let direct = self.active.direct.as_ref();
        let written = direct.map_or(0, |it| self.active.size - it.first_position);
        let left = self.config.segment_bytes.saturating_sub(self.active.size);
        match self.config.direct_io {
            DirectIo::Always => written
                .clamp(HEADROOM_BYTES_MIN, HEADROOM_BYTES_MAX)
                .min(left),
            _ => HEADROOM_BYTES_MAX.min(left),
        }
    }

    /// Makes sure that the disk has room for this many more bytes. Reserving waits for a running write.
    fn reserve(&mut self, bytes: u64) -> io::Result<()> {
        let needed = (self.active.size + bytes).next_multiple_of(BLOCK_BYTES as u64);
        let wanted = needed + self.headroom();
        let active = &mut self.active;
        if let Some(direct) = active.direct.as_mut().filter(|it| it.reserved_to < needed) {
            let missing = wanted - direct.reserved_to;
            check_room(&*self.fs, &active.path, missing)?;
            active.file.preallocate(direct.reserved_to, missing)?;
            direct.reserved_to = wanted;
            active.preallocation.record_reservation(wanted);
        }
        Ok(())
    }

    /// Appends `parts`, which have `bytes` together. Returns `false` if they have to go through the page cache.
    pub(super) fn append_directly(
        &mut self,
        parts: &[IoSlice<'_>],
        bytes: u64,
    ) -> Result<bool, LogError> {
        let has_room = self.reserve(bytes).is_ok();
        let Some(direct) = &self.active.direct else {
            return Ok(false);
        };
        if has_room && direct.file.append(&self.config.tail_cache, parts) {
            self.active.record_direct_append(bytes);
            return Ok(true);
        }
        self.pause_direct_writes().map(|()| false)
    }
}

/// Only the first report is shown by default, since each busy log keeps trying.
fn report_fallback(path: &Path, error: &io::Error) {
    static IS_FIRST: AtomicBool = AtomicBool::new(true);
    let level = match IS_FIRST.swap(false, Relaxed) {
        true => log::Level::Info,
        false => log::Level::Debug,
    };
    log::log!(
        level,
        "can't write {} directly, so it uses the page cache: {error}",
        path.display()
    );
}
