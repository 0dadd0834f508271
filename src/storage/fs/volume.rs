//! The operating system's [`Volume`].

use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::{fs, io};

use super::{sync_failed, Volume};
use klamm_platform::platform;

/// How often [`write_back`] has failed. The kernel reports some errors of metadata to only one caller.
static FAILURES: AtomicU64 = AtomicU64::new(0);

/// Writes all changes of a directory's file system to disk.
pub(super) fn write_back(dir: &fs::File) -> io::Result<()> {
    platform().write_back(dir).inspect_err(|_| {
        FAILURES.fetch_add(1, SeqCst);
    })
}

pub(super) struct RealVolume {
    dir: fs::File,
    device: u64,
    earlier_failures: u64,
}

impl RealVolume {
    pub fn open(dir: &Path) -> Option<RealVolume> {
        let dir = fs::File::open(dir).ok()?;
        let device = dir.metadata().ok()?.dev();
        platform()
            .is_write_back_reliable(&dir)
            .then_some(RealVolume {
                dir,
                device,
                earlier_failures: FAILURES.load(SeqCst),
            })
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
        match FAILURES.load(SeqCst) == self.earlier_failures {
            true => Ok(()),
            false => Err(io::Error::other(
                "another sync of the file system has failed",
            )),
        }
    }
}
