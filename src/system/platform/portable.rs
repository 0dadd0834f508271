//! The fallbacks, which use only POSIX.

use std::ffi::OsStr;
use std::fs::{self, File};
use std::io;
use std::ops::Range;
use std::os::fd::BorrowedFd;
use std::os::unix::fs::FileExt;
use std::os::unix::net::SocketAddr;
use std::path::Path;

use rustix::io::Errno;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use super::Platform;

/// How much of a file is written again at once.
const REWRITE_BYTES: u64 = 1 << 20;
/// The first limit of open files that is tried if there is no hard one.
const OPEN_FILES_MAX: u64 = 1 << 20;

pub struct Portable;

impl Platform for Portable {
    /// Callers then read on a thread that may block.
    fn read_cached(&self, _: &File, _: &mut [u8], _: u64) -> io::Result<Option<usize>> {
        Ok(None)
    }

    /// The cache can't be dropped, so its content is written again.
    fn reconcile_cache(&self, file: &File, mut position: u64) -> io::Result<()> {
        let before = file.metadata()?;
        let mut buffer = Vec::new();
        while position < before.len() {
            buffer.resize((before.len() - position).min(REWRITE_BYTES) as usize, 0);
            file.read_exact_at(&mut buffer, position)?;
            file.write_all_at(&buffer, position)?;
            position += buffer.len() as u64;
        }
        // Records without a timestamp are as old as their file.
        file.set_modified(before.modified()?)?;
        file.sync_data()
    }

    fn evict(&self, _: &File, _: Range<u64>) {}

    fn preallocate(&self, file: &File, position: u64, len: u64) -> io::Result<()> {
        let needed = (position.saturating_add(len)).saturating_sub(file.metadata()?.len());
        let space = rustix::fs::fstatvfs(file)?;
        match needed <= space.f_bavail.saturating_mul(space.f_frsize) {
            true => Ok(()),
            false => Err(Errno::NOSPC.into()),
        }
    }

    fn replace(&self, from: &Path, to: &Path) -> io::Result<()> {
        fs::rename(from, to)
    }

    fn write_back(&self, _: &File) -> io::Result<()> {
        Ok(())
    }

    fn dropped_datagrams(&self, _: BorrowedFd<'_>) -> Option<u64> {
        None
    }

    fn disable_pacing(&self, _: BorrowedFd<'_>) -> io::Result<()> {
        Ok(())
    }

    fn limit_unsent(&self, _: BorrowedFd<'_>, _: u32) -> io::Result<()> {
        Ok(())
    }

    /// A system may report no hard limit and still refuse large numbers, so they are halved until one is accepted.
    fn raise_open_files_limit(&self) -> io::Result<()> {
        let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
        let mut wanted = maximum.unwrap_or(OPEN_FILES_MAX);
        let mut raised = Ok(());
        while current.is_some_and(|current| current < wanted) {
            let current = Some(wanted);
            raised = setrlimit(Resource::Nofile, Rlimit { current, maximum });
            if raised.is_ok() {
                break;
            }
            wanted /= 2;
        }
        Ok(raised?)
    }

    fn unix_address(&self, name: &OsStr) -> io::Result<SocketAddr> {
        SocketAddr::from_pathname(name)
    }

    fn lower_thread_priority(&self) -> io::Result<()> {
        Ok(())
    }

    fn process_name(&self, _: u32) -> Option<String> {
        None
    }

    fn cpu_seconds(&self, _: u32) -> Option<f64> {
        None
    }

    fn memory_bytes(&self) -> Option<u64> {
        None
    }

    fn rss_kib(&self, _: u32) -> Option<u64> {
        None
    }
}
