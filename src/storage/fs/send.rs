//! Sends verified bytes from the page cache to a socket, without copying them (ADR 0057).
//!
//! The socket then holds the file's pages until the client has them. So the pages must be those that were verified, and
//! must not change afterwards.

use std::io;
use std::ops::Range;
use std::os::fd::BorrowedFd;
use std::path::Path;
use std::sync::{Arc, PoisonError, RwLock};
use std::time::{Duration, Instant};

use super::File;
use klamm_platform::platform;

/// After this time, pages may have been evicted and read from the disk again by somebody else.
pub(crate) const VERIFIED_FOR: Duration = Duration::from_secs(1);

/// Locked for reading during each send. Truncations are rare, so one number serves all files.
static GENERATION: RwLock<Generation> = RwLock::new(Generation(0));

/// Changes whenever batches are cut from any file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Generation(u64);

impl Generation {
    pub fn current() -> Generation {
        *GENERATION.read().unwrap_or_else(PoisonError::into_inner)
    }
}

/// See [`FileSystem::protect_sent_pages`](super::FileSystem::protect_sent_pages).
pub(super) fn protect_sent_pages(path: &Path, position: u64) -> io::Result<()> {
    GENERATION.write().unwrap_or_else(PoisonError::into_inner).0 += 1;
    platform().detach_cached_page(path, position)
}

/// The unsent part of a range whose bytes were just verified.
#[derive(Debug)]
pub struct VerifiedRange {
    pub(crate) file: Arc<dyn File>,
    pub(crate) positions: Range<u64>,
    /// When the read was planned.
    pub(crate) generation: Generation,
    /// When the verification began.
    pub(crate) verified_at: Instant,
    /// Keeps the log from evicting the pages.
    pub(crate) _pin: Arc<()>,
}

impl VerifiedRange {
    /// Sends as much as a non-blocking socket takes. Returns 0 if the file may no longer have the verified bytes: then the
    /// rest has to be read and checked again.
    pub fn send(&mut self, socket: BorrowedFd<'_>) -> io::Result<usize> {
        let generation = GENERATION.read().unwrap_or_else(PoisonError::into_inner);
        let is_valid = *generation == self.generation && self.verified_at.elapsed() < VERIFIED_FOR;
        let Some(file) = self
            .file
            .sendable_below(self.positions.end)
            .filter(|_| is_valid)
        else {
            return Ok(0);
        };
        let sent = platform().send_cached(file, self.positions.clone(), socket)?;
        self.positions.start += sent as u64;
        Ok(sent)
    }
}
