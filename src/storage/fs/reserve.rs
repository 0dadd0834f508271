//! The space that records leave free, so that a broker can start and delete data on a disk that producers have filled.

use std::io;
use std::path::Path;

use super::{FileSystem, Space};

/// A start writes a snapshot of the metadata store, and a few small files for each log that it recovers.
const RESERVE_MIB_MAX: u64 = 256;
/// A small disk keeps this part of its size free.
const RESERVE_DIVISOR: u64 = 8;

impl Space {
    fn reserve_mib(&self) -> u64 {
        ((self.total_bytes >> 20) / RESERVE_DIVISOR).min(RESERVE_MIB_MAX)
    }

    /// As records see it.
    pub fn without_reserve(self) -> Space {
        Space {
            usable_bytes: self.usable_bytes.min(self.room_for_records()),
            ..self
        }
    }

    /// How many more bytes records may take. A file system that reports no size has no limit.
    pub fn room_for_records(&self) -> u64 {
        match self.reserve_mib() {
            0 => u64::MAX,
            mib => self.usable_bytes.saturating_sub(mib << 20),
        }
    }
}

/// Fails if the reserve would shrink when the file system of `path` gets this many more bytes. If its space is unknown,
/// the write decides.
pub(crate) fn check_room(fs: &dyn FileSystem, path: &Path, bytes: u64) -> io::Result<()> {
    match fs.space(path) {
        Ok(space) if space.room_for_records() < bytes => Err(io::Error::new(
            io::ErrorKind::StorageFull,
            format!(
                "No space left on device, except for the broker's reserve of {} MiB",
                space.reserve_mib()
            ),
        )),
        _ => Ok(()),
    }
}

/// Like [`check_room`], but half of the reserve may be used, so that damage is repaired on a full disk too.
pub(crate) fn check_room_for_repair(
    fs: &dyn FileSystem,
    path: &Path,
    bytes: u64,
) -> io::Result<()> {
    match fs.space(path) {
        Ok(space) if space.usable_bytes >= bytes + (space.reserve_mib() << 20) / 2 => Ok(()),
        _ => check_room(fs, path, bytes),
    }
}
