//! Everything that Klamm needs from the operating system beyond POSIX: Linux's calls, and fallbacks for macOS and others.
//!
//! The fallbacks compile everywhere, so the tests run them on Linux too. In a build for chaos tests, the environment
//! variable `KLAMM_PORTABLE` makes a whole broker use them.
//!
//! Syncs need no fallback. On Apple's systems `fsync` leaves the data in the drive's cache, but the standard library's
//! [`File::sync_data`] and [`File::sync_all`] use `F_FULLFSYNC` there.

pub mod descriptors;
#[cfg(target_os = "linux")]
mod linux;
mod portable;
#[cfg(test)]
mod tests;

use std::ffi::OsStr;
use std::fs::File;
use std::io;
use std::mem::MaybeUninit;
use std::ops::Range;
use std::os::fd::BorrowedFd;
use std::os::unix::fs::MetadataExt;
use std::os::unix::net::SocketAddr;
use std::path::Path;
use std::process::Command;

use rustix::process::{Pid, Signal, getpgid, getpgrp};

/// Direct I/O needs addresses, positions and sizes that are multiples of this.
pub const DIRECT_ALIGNMENT: usize = 4 << 10;
/// The usual size of a huge page. Direct I/O from huge pages is faster, since their memory is contiguous.
pub const HUGE_PAGE_BYTES: usize = 2 << 20;

/// The calls that differ between systems.
pub trait Platform: Sync {
    /// Finds the optional calls that a sandbox forbids, so that their fallbacks are used. Otherwise the first use of such a
    /// call may kill the process. It starts processes, which is quick only while this one is small.
    fn probe_optional_calls(&self) {}

    /// Reads what is in the page cache, without waiting for the disk. `None` if the first byte isn't known to be there.
    fn read_cached(
        &self,
        file: &File,
        buffer: &mut [u8],
        position: u64,
    ) -> io::Result<Option<usize>>;

    /// The size of the cached pages that overlap a range. `None` if the system doesn't tell.
    fn cached_bytes(&self, _file: &File, _range: Range<u64>) -> Option<u64> {
        None
    }

    /// Whether all of a range is known to be in the page cache.
    fn is_cached(&self, _file: &File, _range: Range<u64>) -> bool {
        false
    }

    /// Reads from the disk, and leaves the page cache as it is. `None` if that isn't possible here. `position` is a
    /// multiple of 4 KiB, and no other thread uses this descriptor.
    fn read_direct(
        &self,
        _file: &File,
        _buffer: &mut [u8],
        _position: u64,
    ) -> io::Result<Option<usize>> {
        Ok(None)
    }

    /// Opens a file for writes that bypass the page cache. It fails unless the file system also guarantees the space that
    /// [`Self::preallocate`] has reserved.
    fn open_direct(&self, _path: &Path) -> io::Result<File> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// Prepares a file for [`Self::send_cached`]. `false` if that or [`Self::detach_cached_page`] doesn't work for it.
    fn prepare_sending(&self, _file: &File) -> bool {
        false
    }

    /// Hands a range's pages to a socket, and returns how many bytes that has taken: 0 unless all are in the page cache.
    fn send_cached(
        &self,
        _file: &File,
        _range: Range<u64>,
        _socket: BorrowedFd<'_>,
    ) -> io::Result<usize> {
        Ok(0)
    }

    /// Removes the page at this position from the page cache, even if a socket holds it. Otherwise a truncation there would
    /// zero the rest of what the socket sends. It may pad the file with zeros, and nobody may write to it meanwhile.
    fn detach_cached_page(&self, _path: &Path, _position: u64) -> io::Result<()> {
        Ok(())
    }

    /// The numbers of a file's device and inode.
    fn identity_of(&self, path: &Path) -> io::Result<(u64, u64)> {
        path.metadata().map(|file| (file.dev(), file.ino()))
    }

    /// Whether this is known to be the only open descriptor of a file, in any process.
    fn is_only_user(&self, _file: &File) -> bool {
        false
    }

    /// Advises the kernel to use huge pages for this memory.
    fn prefer_huge_pages(&self, _memory: &mut [MaybeUninit<u8>]) {}

    /// Makes sure that reads from `position` on return what is on disk. After a failed sync the page cache may hold
    /// data that never got there. The file must be open for writing and synced, and nobody else may write to it.
    fn reconcile_cache(&self, file: &File, position: u64) -> io::Result<()>;

    /// Advises the kernel to drop a range of a file from the page cache.
    fn evict(&self, file: &File, range: Range<u64>);

    /// Reserves `len` bytes from `position` on, without making the file longer. Where that isn't possible, it only
    /// checks that the disk has room for them now.
    fn preallocate(&self, file: &File, position: u64, len: u64) -> io::Result<()>;

    /// Renames a file over another one. Where names can be exchanged, the replaced file is called `from` afterwards.
    fn replace(&self, from: &Path, to: &Path) -> io::Result<()>;

    /// Writes all changes of the file system of `file` to disk, if that makes the following syncs cheaper.
    fn write_back(&self, file: &File) -> io::Result<()>;

    /// Whether [`Self::write_back`] writes everything there, and reports all errors since `file` was opened.
    fn is_write_back_reliable(&self, _file: &File) -> bool {
        false
    }

    /// Makes a TCP socket send without pacing.
    fn disable_pacing(&self, socket: BorrowedFd<'_>) -> io::Result<()>;

    /// Limits the bytes that a TCP socket has taken but not sent, where that is possible without limiting those in flight.
    fn limit_unsent(&self, socket: BorrowedFd<'_>, bytes: u32) -> io::Result<()>;

    /// Makes a TCP socket count as readable only once it has this many bytes, or has ended. A lower number applies to the
    /// bytes that it has already.
    fn set_readable_from(&self, _socket: BorrowedFd<'_>, _bytes: u16) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// How many datagrams the kernel has dropped because a UDP socket's buffer was full. `None` if it doesn't tell.
    fn dropped_datagrams(&self, socket: BorrowedFd<'_>) -> Option<u64>;

    /// The address of a Unix socket: a path, or `@` and an abstract name where the system has those.
    fn unix_address(&self, name: &OsStr) -> io::Result<SocketAddr>;

    /// Raises this process's limit of open files as far as allowed.
    fn raise_open_files_limit(&self) -> io::Result<()>;

    /// Makes the calling thread yield the CPU to the other threads of the process, where threads have priorities.
    fn lower_thread_priority(&self) -> io::Result<()>;

    /// Makes the kernel send a signal to the command's process when the thread that spawns it ends, even by SIGKILL.
    fn signal_when_orphaned(&self, _command: &mut Command, _signal: Signal) {}

    /// The known children of a process.
    fn children_of(&self, _process: Pid) -> Vec<Pid> {
        Vec::new()
    }

    /// A new file without a name that needs no file system. Programs that this process starts don't inherit it.
    fn memory_file(&self) -> Option<File> {
        None
    }

    /// Whether the process that started this one is known to have exited.
    fn is_orphan(&self) -> bool {
        false
    }

    /// Whether another process is in this one's process group.
    fn shares_process_group(&self, process: Pid) -> bool {
        getpgid(Some(process)) == Ok(getpgrp())
    }

    /// Whether this process is known to ignore a signal, as `nohup` makes it ignore SIGHUP.
    fn ignores(&self, _signal: Signal) -> bool {
        false
    }

    /// The name of a process's program. `None` if there is no such process, or the system doesn't tell.
    fn process_name(&self, process_id: u32) -> Option<String>;

    /// The CPU time of all threads of a process.
    fn cpu_seconds(&self, process_id: u32) -> Option<f64>;

    /// How much memory this process may use: the machine's, or less by the limit of its control group.
    fn memory_bytes(&self) -> Option<u64>;

    /// The resident memory of a process.
    fn rss_kib(&self, process_id: u32) -> Option<u64>;

    /// The name of this machine or container, if the system tells it.
    fn host_name(&self) -> Option<String> {
        None
    }

    /// Whether something, such as a container's volume, is known to be mounted at this path, which has no spaces.
    fn is_mount_point(&self, _path: &str) -> bool {
        false
    }
}

/// The calls of the system that this process runs on.
pub fn platform() -> &'static dyn Platform {
    #[cfg(feature = "chaos")]
    {
        use std::sync::LazyLock;
        static IS_PORTABLE: LazyLock<bool> =
            LazyLock::new(|| std::env::var_os("KLAMM_PORTABLE").is_some());
        if *IS_PORTABLE {
            return &portable::Portable;
        }
    }
    #[cfg(target_os = "linux")]
    return &linux::Linux;
    #[cfg(not(target_os = "linux"))]
    return &portable::Portable;
}
