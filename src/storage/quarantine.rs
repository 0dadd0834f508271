//! Copies of what was cut from logs although it may have been acknowledged (ADR 0055).
//!
//! ```text
//! <data>/quarantine/cuts/<topic id>-<partition>/<milliseconds since 1970>/<first offset>.log
//! ```
//!
//! Each cut is a directory of segments without indexes. It is on disk before the log is truncated, and is kept for
//! [`KEPT_DAYS`]. A crash may leave an incomplete one, but then the log is still whole.

use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::{LazyLock, RwLock};

use prometheus::{IntCounter, register_int_counter};

use crate::fs::{FileSystem, parent_of};
use crate::log::copy_readable;
use klamm_model::{Offset, Timestamp, plural};

const CUTS_DIR: &str = "quarantine/cuts";
/// How long a cut is kept. Most are harmless: every power loss and many failovers leave one.
pub const KEPT_DAYS: i64 = 30;

/// Keeps the removal of a log's last cut from taking the directory that the next one is being saved in.
static DIRECTORIES: RwLock<()> = RwLock::new(());

static CUTS: LazyLock<Option<IntCounter>> = LazyLock::new(|| {
    let help = "Times that the end of a log was copied to the quarantine before it was cut";
    register_int_counter!("klamm_quarantined_cuts_total", help).ok()
});
static BYTES: LazyLock<Option<IntCounter>> = LazyLock::new(|| {
    let help = "Bytes that were copied to the quarantine before they were cut from a log";
    register_int_counter!("klamm_quarantined_bytes_total", help).ok()
});

/// A part of a segment's file.
#[derive(Debug)]
pub(crate) struct Piece {
    pub file: PathBuf,
    pub bytes: Range<u64>,
    /// The offset that belongs at its start.
    pub offset: Offset,
}

/// The cuts of one data directory.
#[derive(Debug)]
pub struct Quarantine<'a> {
    fs: &'a dyn FileSystem,
    dir: PathBuf,
}

impl<'a> Quarantine<'a> {
    /// Its directory is created with the first cut.
    pub fn of(fs: &'a dyn FileSystem, data_dir: &Path) -> Quarantine<'a> {
        let dir = data_dir.join(CUTS_DIR);
        Quarantine { fs, dir }
    }

    /// Makes the counters show before the first cut, so that an alert sees them increase.
    pub fn register_metrics() {
        count(0, 0);
    }

    /// Copies pieces of a log, and returns their directory. `None` if they are empty. It takes at most half of the free
    /// space, and leaves nothing after an error.
    pub(crate) fn save(
        &self,
        log: &Path,
        pieces: &[Piece],
        now: Timestamp,
    ) -> io::Result<Option<PathBuf>> {
        let pieces = Vec::from_iter(pieces.iter().filter(|it| !it.bytes.is_empty()));
        let Some(first) = pieces.first() else {
            return Ok(None);
        };
        let bytes: u64 = pieces.iter().map(|it| it.bytes.end - it.bytes.start).sum();
        if bytes > self.fs.space(log)?.usable_bytes / 2 {
            let message = format!("the disk has too little room for a copy of {bytes} bytes");
            return Err(io::Error::new(io::ErrorKind::StorageFull, message));
        }
        let dir = self.create_cut(log, now)?;
        if let Err(error) = self.copy(&pieces, &dir) {
            // Otherwise it expires.
            let _ = self.fs.remove_dir_all(&dir);
            return Err(error);
        }
        count(1, bytes);
        log::warn!(
            "{} is cut at offset {}. The {} from there on are kept in {} for {KEPT_DAYS} days",
            log.display(),
            first.offset,
            plural(bytes, "byte"),
            dir.display()
        );
        Ok(Some(dir))
    }

    fn create_cut(&self, log: &Path, now: Timestamp) -> io::Result<PathBuf> {
        let _shared = DIRECTORIES.read();
        let cuts = self.dir.join(log.file_name().unwrap_or_default());
        let mut time = now.0;
        while self.fs.is_dir(&cuts.join(time.to_string()))? {
            time += 1;
        }
        let dir = cuts.join(time.to_string());
        self.fs.create_dir_all(&dir)?;
        Ok(dir)
    }

    fn copy(&self, pieces: &[&Piece], dir: &Path) -> io::Result<()> {
        for piece in pieces {
            let from = self.fs.open_read_only(&piece.file)?;
            let to = self
                .fs
                .create(&dir.join(format!("{:020}.log", piece.offset.0)))?;
            copy_readable(&*from, piece.bytes.clone(), &*to)?;
            to.sync_data()?;
        }
        // Up to the data directory, since whoever created the others may not have synced them yet.
        self.fs.sync_dir(dir)?;
        (dir.ancestors().take(4)).try_for_each(|dir| self.fs.sync_dir(parent_of(dir)))
    }

    /// Removes the cuts that are older than [`KEPT_DAYS`].
    pub fn expire(&self, now: Timestamp) -> io::Result<()> {
        if !self.fs.is_dir(&self.dir)? {
            return Ok(());
        }
        let oldest = now.0 - KEPT_DAYS * 24 * 60 * 60 * 1000;
        for log in self.fs.list(&self.dir)? {
            let cuts = self.dir.join(log);
            if !self.fs.is_dir(&cuts)? {
                continue;
            }
            for name in self.fs.list(&cuts)? {
                if name.parse().is_ok_and(|time: i64| time < oldest) {
                    let cut = cuts.join(name);
                    log::info!("removing {}, which has expired", cut.display());
                    self.fs.remove_dir_all(&cut)?;
                }
            }
            let _exclusive = DIRECTORIES.write();
            if self.fs.list(&cuts)?.is_empty() {
                self.fs.remove_dir_all(&cuts)?;
            }
        }
        Ok(())
    }
}

fn count(cuts: u64, bytes: u64) {
    for (counter, amount) in [(&*CUTS, cuts), (&*BYTES, bytes)] {
        if let Some(counter) = counter {
            counter.inc_by(amount);
        }
    }
}
