//! Shares out the process's file descriptors, so that clients can't starve the logs, and neither can starve the short
//! jobs that free descriptors, such as closing a log.
//!
//! The kernel always hands out the lowest free number. So the highest numbers stay a reserve if whoever keeps a descriptor
//! for long takes only a low number. This also counts the descriptors that libraries open.
//!
//! | Numbers | Used by |
//! |---|---|
//! | the highest sixteenth, from 24 to 512 | short jobs, and links to other nodes |
//! | the eighth below | also logs, and the lowest few HTTP connections |
//! | the rest | also clients' connections |

use std::io;
use std::os::fd::{AsFd, AsRawFd, OwnedFd, RawFd};

use rustix::process::{Resource, getrlimit};

/// A node without logs and clients has about this many open: its threads' event queues, listeners, links and metadata.
const OF_IDLE_NODE: u64 = 80;
const LOGS_MIN: u64 = 8;
/// Half of the smallest reserve.
const SPARE_MIN: usize = 12;
/// A lower limit leaves nothing for clients, beside an idle node and the reserves.
pub const LIMIT_MIN: u64 = 128;

/// Whoever keeps a descriptor for long.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Holder {
    /// A log that is open.
    Log,
    /// An HTTP connection, so that metrics and health checks still work while clients are refused.
    Http,
    /// A client's connection.
    Client,
}

impl Holder {
    /// Whether it may keep a descriptor that it has just got.
    pub fn may_keep(self, descriptor: impl AsFd) -> bool {
        let limit = limit();
        let reserve = (limit / 16).clamp(24, 512);
        let withheld = match self {
            Holder::Log => reserve,
            Holder::Http => reserve + limit / 10,
            Holder::Client => reserve + limit / 8,
        };
        u64::from(descriptor.as_fd().as_raw_fd().unsigned_abs()) < limit.saturating_sub(withheld)
    }

    /// Whether it may open a file and keep the descriptor.
    ///
    /// A short job may take the free low number first, so that the file gets a number in the reserve. To keep such files
    /// from filling the reserve, a dozen further numbers must be free.
    pub fn has_room(self) -> bool {
        free_from(0).is_ok_and(|descriptor| self.may_keep(descriptor))
            && free_numbers().nth(SPARE_MIN).is_some()
    }
}

/// A descriptor with the lowest free number from `first` on.
fn free_from(first: RawFd) -> rustix::io::Result<OwnedFd> {
    rustix::io::fcntl_dupfd_cloexec(io::stderr(), first)
}

/// In ascending order. Each is taken only for a moment.
fn free_numbers() -> impl Iterator<Item = RawFd> {
    let free = |first| free_from(first).ok().map(|free| free.as_raw_fd());
    std::iter::successors(free(0), move |number| free(number + 1))
}

/// The limit of open files, `ulimit -n`.
pub fn limit() -> u64 {
    getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX)
}

/// How many descriptors the active segments of logs should take at most: half of what an idle node leaves.
pub fn for_active_segments() -> u64 {
    (limit().saturating_sub(OF_IDLE_NODE) / 2).max(LOGS_MIN)
}

/// How many sealed segments may stay open between two reads.
pub fn for_sealed_segments() -> u64 {
    limit() / 16
}
