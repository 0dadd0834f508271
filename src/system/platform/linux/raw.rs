//! The system calls that have no safe wrapper in `rustix`. This is the only unsafe code of the broker.

use std::fs::File;
use std::mem::MaybeUninit;
use std::ops::Range;
use std::os::fd::AsRawFd;
use std::os::unix::process::CommandExt;
use std::process::Command;

use rustix::io::Errno;
use rustix::process::{Pid, Signal, getpid, getppid, set_parent_process_death_signal};

/// `libc` lacks these two. They are the same on x86-64 and ARM.
const SYS_CACHESTAT: libc::c_long = 451;
const F_SETSIG: libc::c_int = 10;

pub fn page_bytes() -> usize {
    // SAFETY: it takes and returns a number.
    unsafe { libc::sysconf(libc::_SC_PAGESIZE) as usize }
}

/// How many pages of a range are in the page cache. `None` before Linux 6.5.
pub fn cached_pages(file: &File, range: &Range<u64>) -> Option<u64> {
    let (range, mut counts) = ([range.start, range.end - range.start], [0u64; 5]);
    // SAFETY: the arrays have the layouts of `struct cachestat_range` and `struct cachestat`.
    let result = unsafe {
        libc::syscall(
            SYS_CACHESTAT,
            file.as_raw_fd(),
            range.as_ptr(),
            counts.as_mut_ptr(),
            0,
        )
    };
    (result == 0).then_some(counts[0])
}

/// Whether the kernel grants a write lease, which it does only if nobody else has the file open.
pub fn can_lease(file: &File) -> bool {
    // SAFETY: these commands take numbers.
    let succeeds =
        |command, value: libc::c_int| unsafe { libc::fcntl(file.as_raw_fd(), command, value) == 0 };
    // Opening a leased file signals its holder. The default signal would end this process, and SIGURG is ignored.
    succeeds(F_SETSIG, libc::SIGURG)
        && succeeds(libc::F_SETLEASE, libc::F_WRLCK)
        && succeeds(libc::F_SETLEASE, libc::F_UNLCK)
}

pub fn advise_huge_pages(memory: &mut [MaybeUninit<u8>]) {
    // SAFETY: this advice changes neither the content of the memory nor who may access it.
    unsafe {
        libc::madvise(
            memory.as_mut_ptr().cast(),
            memory.len(),
            libc::MADV_HUGEPAGE,
        )
    };
}

/// It is 0 if the session's leader is outside this PID namespace, which `rustix` doesn't expect.
pub fn session_of(process: Pid) -> Option<libc::pid_t> {
    // SAFETY: it takes and returns a number.
    Some(unsafe { libc::getsid(process.as_raw_pid()) }).filter(|it| *it >= 0)
}

/// It may be 0, like [`session_of`].
pub fn process_group_of(process: Pid) -> Option<libc::pid_t> {
    // SAFETY: it takes and returns a number.
    Some(unsafe { libc::getpgid(process.as_raw_pid()) }).filter(|it| *it >= 0)
}

pub fn signal_when_orphaned(command: &mut Command, signal: Signal) {
    let parent = getpid();
    let subscribe = move || {
        set_parent_process_death_signal(Some(signal))?;
        // The parent may have been killed since the fork.
        match getppid() == Some(parent) {
            true => Ok(()),
            false => Err(Errno::SRCH.into()),
        }
    };
    // SAFETY: the closure only makes system calls. It neither allocates nor locks.
    unsafe { command.pre_exec(subscribe) };
}
