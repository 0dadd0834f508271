//! The system calls that have no safe wrapper in `rustix`. This is the only unsafe code of the broker.

use std::fs::File;
use std::io;
use std::mem::MaybeUninit;
use std::ops::Range;
use std::os::fd::{AsRawFd, BorrowedFd};
use std::os::unix::process::CommandExt;
use std::process::Command;

use rustix::io::{Errno, retry_on_intr};
use rustix::process::{
    DumpableBehavior, Pid, Signal, WaitOptions, getpid, getppid, set_dumpable_behavior,
    set_parent_process_death_signal, waitpid,
};

/// `libc` lacks these two. They are the same on x86-64 and ARM.
pub const SYS_CACHESTAT: libc::c_long = 451;
const F_SETSIG: libc::c_int = 10;

pub fn page_bytes() -> usize {
    // SAFETY: it takes and returns a number.
    unsafe { libc::sysconf(libc::_SC_PAGESIZE) as usize }
}

/// How many pages of a range are in the page cache. Linux has this call since 6.5.
pub fn cachestat(file: &File, range: &Range<u64>) -> Result<u64, Errno> {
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
    (result == 0).then_some(counts[0]).ok_or_else(last_error)
}

fn last_error() -> Errno {
    Errno::from_io_error(&io::Error::last_os_error()).unwrap_or(Errno::IO)
}

/// Whether a system call kills a child process or is refused, if all its arguments are invalid.
pub fn is_forbidden(number: libc::c_long) -> bool {
    const INVALID: libc::c_long = -1;
    // SAFETY: the child only makes system calls, and neither allocates nor locks. With these arguments the call has no effect.
    let child = unsafe {
        // If the signal is ignored, the kernel discards the child's status.
        libc::signal(libc::SIGCHLD, libc::SIG_DFL);
        let child = libc::fork();
        if child == 0 {
            // No core dump if it is killed.
            _ = set_dumpable_behavior(DumpableBehavior::NotDumpable);
            libc::syscall(number, INVALID, INVALID, INVALID, INVALID, INVALID, INVALID);
            let was_carried_out = matches!(last_error(), Errno::BADF | Errno::FAULT | Errno::INVAL);
            libc::_exit((!was_carried_out).into());
        }
        child
    };
    let wait = |child| retry_on_intr(|| waitpid(Some(child), WaitOptions::empty())).ok()?;
    let ended = Pid::from_raw(child.max(0)).and_then(wait);
    ended.is_some_and(|(_, status)| status.exit_status() != Some(0))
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

/// Sets `SO_RCVLOWAT`.
pub fn set_low_water_mark(socket: BorrowedFd<'_>, bytes: libc::c_int) -> Result<(), Errno> {
    let (level, name) = (libc::SOL_SOCKET, libc::SO_RCVLOWAT);
    let (value, size) = ((&raw const bytes).cast(), size_of_val(&bytes) as _);
    // SAFETY: the option is an int, which the kernel only reads.
    let result = unsafe { libc::setsockopt(socket.as_raw_fd(), level, name, value, size) };
    (result == 0).then_some(()).ok_or_else(last_error)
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
