//! The operating system's [`Volume`].

use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::{fs, io};

use super::{Volume, sync_failed};
use klamm_platform::platform;

/// Whether [`write_back`] has ever failed. The kernel reports some errors of metadata to only one caller, so no later one
/// can rely on it.
static HAS_FAILED: AtomicBool = AtomicBool::new(false);

/// Writes all changes of a directory's file system to disk.
pub(super) fn write_back(dir: &fs::File) -> io::Result<()> {
    #[cfg(feature = "chaos")]
    super::slow_disk::delay_sync();
    platform()
        .write_back(dir)
        .inspect_err(|_| HAS_FAILED.store(true, SeqCst))
}

pub(super) struct RealVolume {
    dir: fs::File,
    device: u64,
}

impl RealVolume {
    pub fn open(dir: &Path) -> Option<RealVolume> {
        let dir = fs::File::open(dir).ok()?;
        let device = dir.metadata().ok()?.dev();
        let is_reliable = platform().is_write_back_reliable(&dir) && !HAS_FAILED.load(SeqCst);
        is_reliable.then_some(RealVolume { dir, device })
    }
}

impl Volume for RealVolume {
    fn contains(&self, dir: &Path) -> bool {
        fs::metadata(dir).is_ok_and(|it| it.dev() == self.device)
    }

    fn sync(&self) -> io::Result<()> {
        write_back(&self.dir)?;
        // Without a journal, ext4 writes the last metadata after it has flushed the disk's cache. This flushes it again.
        self.dir.sync_all().map_err(sync_failed)?;
        match HAS_FAILED.load(SeqCst) {
            false => Ok(()),
            true => Err(io::Error::other(
                "another sync of the file system has failed",
            )),
        }
    }
}
