//! The file system operations that the storage needs: positioned reads and writes, and syncs of
//! files, directories and the whole file system.
//!
//! They are traits, so that tests can simulate power loss and disk errors: [`RealFs`] is the real
//! file system, `FaultyFs` keeps written and synced data apart in memory. Dynamic dispatch costs
//! nanoseconds, and a system call hundreds of them.
//!
//! Each read and write names its position. Without a cursor, one thread can read a file while
//! another appends to it.

#[cfg(test)]
mod damage;
#[cfg(any(test, feature = "chaos"))]
mod faulty;
#[cfg(feature = "chaos")]
pub mod full_disk;
#[cfg(any(test, feature = "chaos"))]
mod random;
mod real;
mod reloads;
pub(crate) mod reserve;
mod send;
#[cfg(feature = "chaos")]
pub mod slow_disk;
#[cfg(feature = "chaos")]
mod synced_mark;
mod volume;

use std::fmt;
use std::io::{self, IoSlice};
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use rustix::io::Errno;
use thiserror::Error;

#[cfg(test)]
pub(crate) use damage::Damage;
#[cfg(any(test, feature = "chaos"))]
pub use faulty::{FaultyFs, Io};
#[cfg(any(test, feature = "chaos"))]
pub use random::Random;
pub(crate) use real::drop_cache;
pub use real::{RealFs, RemovedFile, free_in_background, written_bytes};
pub(crate) use reloads::FileId;
pub use send::VerifiedRange;
pub(crate) use send::{Generation, VERIFIED_FOR};

use klamm_model::Timestamp;

/// Direct writes need addresses, positions and sizes that are multiples of this.
pub(crate) const BLOCK_BYTES: usize = klamm_platform::DIRECT_ALIGNMENT;

/// The start of the block that has this position.
pub(crate) fn block_start(position: u64) -> u64 {
    position - position % BLOCK_BYTES as u64
}

/// An open file. Dropping the last handle closes it.
pub trait File: fmt::Debug + Send + Sync {
    /// Writes all of `parts`, one after the other, from `position` on. After an error any part of
    /// them may have been written.
    fn write_vectored_at(&self, parts: &[IoSlice<'_>], position: u64) -> io::Result<()>;

    /// Writes whole blocks, beginning with the one that has the position `end`. Before that position they must have the
    /// same bytes as the file, so that a torn write can't change those.
    fn append_blocks(&self, blocks: &[IoSlice<'_>], end: u64) -> io::Result<()> {
        self.write_vectored_at(blocks, block_start(end))
    }

    /// Reads from `position` until `buffer` is full or the file ends. Returns the number of bytes.
    fn read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<usize>;

    /// Reads only what is in the page cache, with one system call. That may be less than `buffer`
    /// holds. `None` if the first byte isn't cached.
    fn read_at_cached(&self, buffer: &mut [u8], position: u64) -> io::Result<Option<usize>>;

    /// Like [`File::read_at`], but from the disk, as far as the system allows. It is for a file that one thread has
    /// opened read-only, and a `position` that is a multiple of 4 KiB.
    fn read_at_uncached(&self, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        self.read_at(buffer, position)
    }

    /// The system's file, if the bytes before this position can be sent from the page cache ([`VerifiedRange`]).
    fn sendable_below(&self, _position: u64) -> Option<&std::fs::File> {
        None
    }

    /// Writes content and length to disk (`fdatasync`, or `F_FULLFSYNC` on macOS). Never retry after
    /// an error: see [`is_failed_sync`].
    fn sync_data(&self) -> io::Result<()>;

    /// Writes the file to disk and drops it from the page cache, from `position` on or from a little before. Data that
    /// can't be written is lost. Later reads return what is on disk.
    fn drop_cache(&self, position: u64) -> io::Result<()>;

    /// Advises that a synced range won't be read soon, so that its pages can be reused.
    fn evict(&self, range: Range<u64>);

    /// Truncates the file to `len` bytes, or extends it with zeros. Releases preallocated space
    /// beyond the end.
    fn set_len(&self, len: u64) -> io::Result<()>;

    /// The file's length in bytes.
    fn len(&self) -> io::Result<u64>;

    /// Whether the file has no bytes.
    fn is_empty(&self) -> io::Result<bool> {
        Ok(self.len()? == 0)
    }

    /// Reserves `len` bytes from `position` on, without making the file longer.
    fn preallocate(&self, position: u64, len: u64) -> io::Result<()>;

    /// When the content last changed.
    fn modified(&self) -> io::Result<Timestamp>;

    /// Whether the file is known to be deleted, so that only open handles keep its space.
    fn is_deleted(&self) -> bool {
        false
    }

    /// Whether the path is known to lead to another file now, or to none.
    fn is_displaced(&self, _path: &Path) -> bool {
        false
    }

    /// Sets the time of the last change, until the next change.
    fn set_modified(&self, at: Timestamp) -> io::Result<()>;
}

/// The size of a file system.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Space {
    /// The size of the whole file system.
    pub total_bytes: u64,
    /// How much of it this process can still use.
    pub usable_bytes: u64,
    /// How much of it files take. The rest may be reserved for others.
    pub used_bytes: u64,
}

impl Space {
    /// How full it is, as `df` counts it.
    pub fn used_percent(&self) -> u8 {
        let available = u128::from(self.used_bytes) + u128::from(self.usable_bytes);
        (100 * u128::from(self.used_bytes))
            .checked_div(available)
            .unwrap_or(0) as u8
    }
}

/// Holds a lock until it is dropped or the process ends.
pub trait Lock: fmt::Debug + Send + Sync {}

/// A mounted file system that can be synced as a whole.
pub trait Volume {
    /// Whether this directory is on it.
    fn contains(&self, dir: &Path) -> bool;

    /// Syncs all its files and directories. It fails if any write has failed since the volume was opened, even one of
    /// another process. So an error needn't be a [failed sync](is_failed_sync), but what was written must be written again.
    fn sync(&self) -> io::Result<()>;
}

/// A file system. Relative paths start at the working directory.
pub trait FileSystem: fmt::Debug + Send + Sync {
    /// Opens an existing file for reading and writing.
    fn open(&self, path: &Path) -> io::Result<Arc<dyn File>>;

    /// Opens an existing file for reading.
    fn open_read_only(&self, path: &Path) -> io::Result<Arc<dyn File>>;

    /// Opens an existing file for [`File::append_blocks`] from aligned memory, without the page cache. It
    /// fails where that isn't supported.
    fn open_direct(&self, path: &Path) -> io::Result<Arc<dyn File>>;

    /// Creates an empty file, or truncates an existing one.
    fn create(&self, path: &Path) -> io::Result<Arc<dyn File>>;

    /// Must succeed before batches that may have been served are cut from a file at this position. Sockets then keep what
    /// they have of them, and get no more.
    fn protect_sent_pages(&self, _path: &Path, _position: u64) -> io::Result<()> {
        Ok(())
    }

    /// Renames a file or directory. An existing file with the new name is replaced.
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;

    /// Renames a file over another one in the same directory. If the file system can exchange
    /// names, the replaced file is called `from` afterwards, and the caller can
    /// [remove](FileSystem::remove) it later.
    fn replace(&self, from: &Path, to: &Path) -> io::Result<()>;

    /// Removes a file. Its disk space is freed when the result is dropped, which takes a while for
    /// a large file.
    fn remove(&self, path: &Path) -> io::Result<RemovedFile>;

    /// Removes a directory and everything in it.
    fn remove_dir_all(&self, path: &Path) -> io::Result<()>;

    /// The names in a directory, in any order. Names that aren't UTF-8 are left out, since the
    /// storage never creates them.
    fn list(&self, dir: &Path) -> io::Result<Vec<String>>;

    /// Whether a directory with this path exists.
    fn is_dir(&self, path: &Path) -> io::Result<bool>;

    /// Creates a directory and its missing parents.
    fn create_dir_all(&self, path: &Path) -> io::Result<()>;

    /// Syncs the names in a directory: creations, renames and removals. An error is either that of
    /// a failed sync, or the directory couldn't be opened.
    fn sync_dir(&self, dir: &Path) -> io::Result<()>;

    /// Writes everything to disk that any process wrote to the file system of `path` (`syncfs`).
    /// This makes the following syncs cheap, but doesn't replace them: before Linux 5.8 it doesn't
    /// report errors of files, and later only those that weren't reported yet.
    fn write_back(&self, path: &Path) -> io::Result<()>;

    /// Opens the volume of a directory. `None` unless its sync can be relied on.
    fn volume(&self, _dir: &Path) -> Option<Box<dyn Volume>> {
        None
    }

    /// The size of the file system that holds `path`.
    fn space(&self, path: &Path) -> io::Result<Space>;

    /// Locks a file, which is created if it is missing. `None` if the lock is taken.
    fn lock(&self, path: &Path) -> io::Result<Option<Box<dyn Lock>>>;
}

/// Marks an [`io::Error`] as that of a failed sync.
#[derive(Debug, Error)]
#[error("{0}")]
struct SyncFailed(io::Error);

/// Wraps the error of a failed sync.
pub(crate) fn sync_failed(error: io::Error) -> io::Error {
    io::Error::new(error.kind(), SyncFailed(error))
}

/// Whether a sync has failed, even if the error was passed on by several callers. The process must
/// then end: the kernel may have marked pages clean that never reached the disk, so another sync
/// could succeed although data is lost.
///
/// Any other error leaves the disk as it was, and the same call can succeed later.
pub fn is_failed_sync(error: &io::Error) -> bool {
    error
        .get_ref()
        .is_some_and(|inner| inner.is::<SyncFailed>())
}

/// Whether a read has failed because of the disk (EIO).
pub(crate) fn is_unreadable(error: &io::Error) -> bool {
    Errno::from_io_error(error) == Some(Errno::IO)
}

/// Reads a whole file.
pub fn read_all(fs: &dyn FileSystem, path: &Path) -> io::Result<Vec<u8>> {
    let file = fs.open_read_only(path)?;
    let len = usize::try_from(file.len()?).map_err(io::Error::other)?;
    let mut bytes = vec![0; len];
    let read = file.read_at(&mut bytes, 0)?;
    bytes.truncate(read);
    Ok(bytes)
}

/// Reads a whole file; `None` if it doesn't exist.
pub fn read_if_there(fs: &dyn FileSystem, path: &Path) -> io::Result<Option<Vec<u8>>> {
    match read_all(fs, path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        read => read.map(Some),
    }
}

/// Copies a range of one file to `position` in another, without a sync.
pub(crate) fn copy_range(
    from: &dyn File,
    range: Range<u64>,
    to: &dyn File,
    position: u64,
) -> io::Result<()> {
    const CHUNK_BYTES: usize = 1 << 20;
    for start in range.clone().step_by(CHUNK_BYTES) {
        let mut chunk = vec![0; CHUNK_BYTES.min((range.end - start) as usize)];
        if from.read_at(&mut chunk, start)? < chunk.len() {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        to.write_vectored_at(&[IoSlice::new(&chunk)], position + start - range.start)?;
    }
    Ok(())
}

/// Replaces a file atomically: after a crash it has either the old or the new content.
///
/// The new content is written to a temporary file and synced. The file is then renamed, and its
/// directory synced.
pub fn replace_file(fs: &dyn FileSystem, path: &Path, content: &[u8]) -> io::Result<()> {
    let temporary = path.with_extension(TEMPORARY_SUFFIX);
    let file = fs.create(&temporary)?;
    file.write_vectored_at(&[IoSlice::new(content)], 0)?;
    file.sync_data()?;
    fs.rename(&temporary, path)?;
    fs.sync_dir(parent_of(path))
}

/// Creates a directory and its missing parents, and syncs the names of those that it created.
pub fn create_dir_durably(fs: &dyn FileSystem, dir: &Path) -> io::Result<()> {
    let mut made = Vec::new();
    for dir in dir.ancestors().filter(|dir| !dir.as_os_str().is_empty()) {
        if fs.is_dir(dir)? {
            break;
        }
        made.push(dir);
    }
    fs.create_dir_all(dir)?;
    made.into_iter()
        .rev()
        .try_for_each(|dir| fs.sync_dir(parent_of(dir)))
}

/// The directory that holds `path`, which is `.` for a bare name.
pub fn parent_of(path: &Path) -> &Path {
    let parent = path.parent().filter(|dir| !dir.as_os_str().is_empty());
    parent.unwrap_or(Path::new("."))
}

/// Removes a file, unless it is gone already.
pub fn remove_if_there(fs: &dyn FileSystem, path: &Path) -> io::Result<Option<RemovedFile>> {
    match fs.remove(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        removed => removed.map(Some),
    }
}

/// Replaces a file without a sync. After a crash it may be missing or have any content.
pub fn replace_unsynced(fs: &dyn FileSystem, path: &Path, content: &[u8]) -> io::Result<()> {
    fs.create(path)?
        .write_vectored_at(&[IoSlice::new(content)], 0)
}

/// The extension of a file that is being written. Such a file is useless after a crash.
pub const TEMPORARY_SUFFIX: &str = "tmp";
