//! The system calls that a broker can do without. An old kernel or an emulator may lack them, and a seccomp filter may
//! refuse them or kill their caller.

use std::sync::atomic::{AtomicU8, Ordering::Relaxed};

use rustix::io::{Errno, Result, retry_on_intr};

use super::raw;

/// A bit for each call that doesn't work in this process.
static UNAVAILABLE: AtomicU8 = AtomicU8::new(0);

#[derive(Clone, Copy, Debug)]
pub enum Optional {
    Cachestat,
    Fadvise64,
    Fallocate,
    Preadv2,
    Renameat2,
    Sendfile,
    Setpriority,
    Syncfs,
}

impl Optional {
    const ALL: [(Optional, libc::c_long); 8] = [
        (Optional::Cachestat, raw::SYS_CACHESTAT),
        (Optional::Fadvise64, libc::SYS_fadvise64),
        (Optional::Fallocate, libc::SYS_fallocate),
        (Optional::Preadv2, libc::SYS_preadv2),
        (Optional::Renameat2, libc::SYS_renameat2),
        (Optional::Sendfile, libc::SYS_sendfile),
        (Optional::Setpriority, libc::SYS_setpriority),
        (Optional::Syncfs, libc::SYS_syncfs),
    ];

    /// Tries each call in a child process, and gives up the calls that are refused or kill the child.
    pub fn probe_all() {
        for (call, number) in Optional::ALL {
            if raw::is_forbidden(number) {
                call.give_up("a seccomp filter forbids it");
            }
        }
    }

    pub fn is_available(self) -> bool {
        UNAVAILABLE.load(Relaxed) & self.bit() == 0
    }

    /// Makes the call. It fails with `ENOSYS` if the call isn't available, for whatever reason.
    pub fn run<T>(self, call: impl FnMut() -> Result<T>) -> Result<T> {
        if !self.is_available() {
            return Err(Errno::NOSYS);
        }
        retry_on_intr(call).map_err(|error| match error {
            Errno::NOSYS | Errno::PERM => {
                self.give_up(error);
                Errno::NOSYS
            }
            other => other,
        })
    }

    fn give_up(self, reason: impl std::fmt::Display) {
        if UNAVAILABLE.fetch_or(self.bit(), Relaxed) & self.bit() == 0 {
            let (name, fallback) = (format!("{self:?}").to_lowercase(), self.fallback());
            log::info!("the system call {name} isn't available, so {fallback}: {reason}");
        }
    }

    fn bit(self) -> u8 {
        1 << self as u8
    }

    fn fallback(self) -> &'static str {
        match self {
            Optional::Cachestat | Optional::Sendfile => "records are copied to their sockets",
            Optional::Fadvise64 => "the kernel alone manages the page cache",
            Optional::Fallocate => "logs reserve no space, and write through the page cache",
            Optional::Preadv2 => "other threads do all reads",
            Optional::Renameat2 => "a replaced file is freed all at once",
            Optional::Setpriority => "background work runs at the normal priority",
            Optional::Syncfs => "files are synced one by one",
        }
    }
}
