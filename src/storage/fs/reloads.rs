//! Remembers where this process has lately read files from the disk.
//!
//! The kernel tells whether a page is cached, but not whether it was evicted and read again since it was verified. Read-ahead
//! brings back later pages too, so a read that may have missed the cache casts doubt on the whole rest of its file.

use std::collections::VecDeque;
use std::fs::Metadata;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::Mutex;
use std::time::Instant;

use klamm_model::lock;
use klamm_platform::platform;

/// Enough for half a second of reads of 128 KiB, at 1 GB/s. Each is noted when it begins and when it ends.
const RELOADS_MAX: usize = 8192;

/// The oldest is first.
static RELOADS: Mutex<VecDeque<Reload>> = Mutex::new(VecDeque::new());

/// The same for all descriptors of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct FileId {
    device: u64,
    inode: u64,
}

struct Reload {
    file: FileId,
    position: u64,
    at: Instant,
}

impl FileId {
    pub fn of(file: &Metadata) -> FileId {
        FileId {
            device: file.dev(),
            inode: file.ino(),
        }
    }

    pub fn at(path: &Path) -> io::Result<FileId> {
        let (device, inode) = platform().identity_of(path)?;
        Ok(FileId { device, inode })
    }

    /// A read may bring pages from this position on into the page cache.
    pub(super) fn note_reload(self, position: u64) {
        let mut reloads = lock(&RELOADS);
        if reloads.len() == RELOADS_MAX {
            reloads.pop_front();
        }
        reloads.push_back(Reload {
            file: self,
            position,
            at: Instant::now(),
        });
    }

    /// Whether this process may have read any page below `end` from the disk since then.
    pub fn may_be_reloaded(self, end: u64, since: Instant) -> bool {
        let reloads = lock(&RELOADS);
        let first = reloads.partition_point(|reload| reload.at < since);
        let may_have_forgotten = first == 0 && reloads.len() == RELOADS_MAX;
        let mut later = reloads.range(first..);
        may_have_forgotten || later.any(|reload| reload.file == self && reload.position < end)
    }
}
