//! Simulates a full disk, in a build for chaos tests.
//!
//! Only root can create a small file system to fill. So a test tells the process how many more
//! bytes fit on its disk. A write beyond that is cut short and fails as the kernel's would, and so
//! does reserving space. When nothing fits, no file or directory can be created. Overwriting
//! existing data still works. Removing files doesn't free space: only [`free`] does. The metadata
//! store isn't affected, since it writes through sled.

use std::io;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};

use rustix::io::Errno;

const NO_LIMIT: u64 = u64::MAX;

/// How many more bytes fit. Global, since a process has one disk.
static ROOM: AtomicU64 = AtomicU64::new(NO_LIMIT);

/// Lets only this many more bytes fit.
pub fn fill(room_bytes: u64) {
    ROOM.store(room_bytes, SeqCst);
}

/// Removes the limit.
pub fn free() {
    ROOM.store(NO_LIMIT, SeqCst);
}

/// Takes space for up to `bytes`. Returns how much there was.
pub(super) fn take(bytes: u64) -> u64 {
    let mut taken = bytes;
    let _ = ROOM.try_update(SeqCst, SeqCst, |room| {
        taken = bytes.min(room);
        (room != NO_LIMIT).then(|| room - taken)
    });
    taken
}

/// Fails if the path doesn't exist and the disk is full.
pub(super) fn check(path: &Path) -> io::Result<()> {
    match ROOM.load(SeqCst) {
        0 if !path.exists() => Err(is_full()),
        _ => Ok(()),
    }
}

pub(super) fn is_full() -> io::Error {
    Errno::NOSPC.into()
}
