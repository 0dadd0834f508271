//! Linux's own calls, and its files in `/proc` and `/sys`.

mod optional;
mod raw;

use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::{self, IoSliceMut};
use std::mem::MaybeUninit;
use std::num::NonZero;
use std::ops::Range;
use std::os::fd::BorrowedFd;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::FileExt;
use std::os::unix::net::SocketAddr;
use std::path::Path;
use std::process::Command;
use std::sync::LazyLock;

use rustix::fs::{
    Advice, AtFlags, CWD, FallocateFlags, FsWord, MemfdFlags, Mode, OFlags, RenameFlags, StatFs,
    StatxFlags, fadvise, fallocate, fcntl_getfl, fcntl_setfl, fstatfs, makedev, memfd_create, open,
    renameat_with, sendfile, statfs, statx, syncfs,
};
use rustix::io::{Errno, ReadWriteFlags, pread, preadv2, retry_on_intr};
use rustix::net::sockopt::set_tcp_congestion;
use rustix::process::{Pid, Signal, getpid, getppid, nice};

use self::optional::Optional;
use super::portable::Portable;
use super::{DIRECT_ALIGNMENT, Platform};

/// The page cache keeps a file in pieces of up to this size, and drops only whole ones.
const CACHED_PIECE_BYTES_MAX: u64 = 2 << 20;
/// Earlier kernels ignore some errors in `syncfs`.
const SYNCFS_ERRORS_SINCE: (u32, u32) = (5, 17);
/// Earlier kernels wake nobody when a socket's low-water mark falls below what it has received.
const LOW_WATER_MARK_SINCE: (u32, u32) = (4, 18);
const EXT4_AND_XFS: [FsWord; 2] = [0xef53, 0x5846_5342];
/// A congestion control without pacing. Every Linux has it, and every user may choose it.
const UNPACED: &str = "reno";
/// Unit of the CPU times in `/proc`: USER_HZ is 100 on all supported architectures.
const TICKS_PER_SECOND: f64 = 100.0;
/// A thread that is this much nicer than another gets a tenth of a core for which they compete.
const BACKGROUND_NICENESS: i32 = 10;

static KERNEL_VERSION: LazyLock<Option<(u32, u32)>> = LazyLock::new(kernel_version);

pub struct Linux;

impl Platform for Linux {
    fn probe_optional_calls(&self) {
        let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
        if status_field(&status, "Seccomp:") != Some("0") {
            Optional::probe_all();
        }
    }

    fn read_cached(
        &self,
        file: &File,
        buffer: &mut [u8],
        position: u64,
    ) -> io::Result<Option<usize>> {
        let parts = &mut [IoSliceMut::new(buffer)];
        match Optional::Preadv2.run(|| preadv2(file, parts, position, ReadWriteFlags::NOWAIT)) {
            // Some file systems can't tell what is cached.
            Err(Errno::AGAIN | Errno::NOSYS | Errno::OPNOTSUPP) => Ok(None),
            read => Ok(Some(read?)),
        }
    }

    fn cached_bytes(&self, file: &File, range: Range<u64>) -> Option<u64> {
        Some(cached_pages(file, &range)? * raw::page_bytes() as u64)
    }

    fn is_cached(&self, file: &File, range: Range<u64>) -> bool {
        let page_bytes = raw::page_bytes() as u64;
        let pages = range.end.div_ceil(page_bytes) - range.start / page_bytes;
        cached_pages(file, &range) == Some(pages)
    }

    fn read_direct(
        &self,
        file: &File,
        buffer: &mut [u8],
        position: u64,
    ) -> io::Result<Option<usize>> {
        let len = buffer.len().next_multiple_of(DIRECT_ALIGNMENT);
        let mut memory = vec![0; len + DIRECT_ALIGNMENT];
        let skipped = memory.as_ptr().align_offset(DIRECT_ALIGNMENT);
        let aligned: &mut [u8] = &mut memory[skipped..skipped + len];
        let flags = fcntl_getfl(file)?;
        let read = fcntl_setfl(file, flags | OFlags::DIRECT)
            .and_then(|()| retry_on_intr(|| pread(file, &mut *aligned, position)));
        fcntl_setfl(file, flags)?;
        if read == Err(Errno::INVAL) {
            return Ok(None);
        }
        let read = read?.min(buffer.len());
        buffer[..read].copy_from_slice(&aligned[..read]);
        Ok(Some(read))
    }

    fn open_direct(&self, path: &Path) -> io::Result<File> {
        if !supports_direct_writes(&statfs(path)?) {
            return Portable.open_direct(path);
        }
        let file = open(
            path,
            OFlags::RDWR | OFlags::DIRECT | OFlags::CLOEXEC,
            Mode::empty(),
        )?;
        // ext2 and ext3 have the same number as ext4, but fail here.
        Optional::Fallocate.run(|| fallocate(&file, FallocateFlags::KEEP_SIZE, 0, 1))?;
        Ok(file.into())
    }

    fn prefer_huge_pages(&self, memory: &mut [MaybeUninit<u8>]) {
        raw::advise_huge_pages(memory);
    }

    fn prepare_sending(&self, file: &File) -> bool {
        // The advice doubles the read-ahead.
        Optional::Sendfile.is_available()
            && is_sendable(file)
            && advise(file, 0, None, Advice::Sequential).is_ok()
    }

    fn send_cached(
        &self,
        file: &File,
        mut range: Range<u64>,
        socket: BorrowedFd<'_>,
    ) -> io::Result<usize> {
        if !self.is_cached(file, range.clone()) {
            return Ok(0);
        }
        let bytes = (range.end - range.start) as usize;
        match Optional::Sendfile.run(|| sendfile(socket, file, Some(&mut range.start), bytes)) {
            Err(Errno::NOSYS) => Ok(0),
            sent => Ok(sent?),
        }
    }

    /// Writes the same bytes again, directly. Advice would leave a page that is in use.
    fn detach_cached_page(&self, path: &Path, position: u64) -> io::Result<()> {
        let file = File::options().read(true).write(true).open(path)?;
        if !is_sendable(&file) {
            return Ok(());
        }
        let mut memory = [0; 2 * DIRECT_ALIGNMENT];
        let skipped = memory.as_ptr().align_offset(DIRECT_ALIGNMENT);
        let block = &mut memory[skipped..][..DIRECT_ALIGNMENT];
        let start = position - position % DIRECT_ALIGNMENT as u64;
        let len = file.metadata()?.len();
        if position >= len || cached_pages(&file, &(position..position + 1)) == Some(0) {
            return Ok(());
        }
        if file
            .read_exact_at(
                &mut block[..DIRECT_ALIGNMENT.min((len - start) as usize)],
                start,
            )
            .is_err()
        {
            // Then it wasn't sent either.
            return Ok(());
        }
        fcntl_setfl(&file, OFlags::DIRECT)?;
        file.write_all_at(block, start)
    }

    /// It doesn't ask for the file's times. Since Linux 6.13 that makes the next write store exact times in the inode.
    fn identity_of(&self, path: &Path) -> io::Result<(u64, u64)> {
        match statx(CWD, path, AtFlags::empty(), StatxFlags::INO) {
            Ok(file) => Ok((
                makedev(file.stx_dev_major, file.stx_dev_minor),
                file.stx_ino,
            )),
            Err(_) => Portable.identity_of(path),
        }
    }

    fn is_only_user(&self, file: &File) -> bool {
        raw::can_lease(file)
    }

    fn memory_file(&self) -> Option<File> {
        memfd_create("klamm", MemfdFlags::CLOEXEC)
            .ok()
            .map(File::from)
    }

    fn signal_when_orphaned(&self, command: &mut Command, signal: Signal) {
        raw::signal_when_orphaned(command, signal);
    }

    fn children_of(&self, process: Pid) -> Vec<Pid> {
        let threads = fs::read_dir(format!("/proc/{}/task", process.as_raw_pid()));
        let threads = threads.into_iter().flatten().flatten();
        let lists =
            threads.filter_map(|thread| fs::read_to_string(thread.path().join("children")).ok());
        let ids = String::from_iter(lists);
        let ids = ids.split_whitespace();
        ids.filter_map(|id| Pid::from_raw(id.parse().ok()?))
            .collect()
    }

    /// Drops the cache. Writing the same bytes again would not be enough: after a failed write, ext4 assumes that the
    /// blocks were written, although it never marked them so. Later writes to these pages then read as zeros after a
    /// reboot, even if they were synced.
    fn reconcile_cache(&self, file: &File, position: u64) -> io::Result<()> {
        let from = position / CACHED_PIECE_BYTES_MAX * CACHED_PIECE_BYTES_MAX;
        match advise(file, from, None, Advice::DontNeed) {
            Err(Errno::NOSYS) => Portable.reconcile_cache(file, position),
            dropped => Ok(dropped?),
        }
    }

    fn evict(&self, file: &File, range: Range<u64>) {
        if let Some(len) = NonZero::new(range.end - range.start) {
            // If it fails, the pages stay.
            let _ = advise(file, range.start, Some(len), Advice::DontNeed);
        }
    }

    fn preallocate(&self, file: &File, position: u64, len: u64) -> io::Result<()> {
        match Optional::Fallocate.run(|| fallocate(file, FallocateFlags::KEEP_SIZE, position, len))
        {
            Err(Errno::NOSYS | Errno::OPNOTSUPP) => Portable.preallocate(file, position, len),
            allocated => Ok(allocated?),
        }
    }

    fn replace(&self, from: &Path, to: &Path) -> io::Result<()> {
        match Optional::Renameat2.run(|| renameat_with(CWD, from, CWD, to, RenameFlags::EXCHANGE)) {
            Err(Errno::INVAL | Errno::NOSYS | Errno::OPNOTSUPP) => Portable.replace(from, to),
            exchanged => Ok(exchanged?),
        }
    }

    fn write_back(&self, file: &File) -> io::Result<()> {
        Ok(Optional::Syncfs.run(|| syncfs(file))?)
    }

    fn is_write_back_reliable(&self, file: &File) -> bool {
        Optional::Syncfs.is_available()
            && *KERNEL_VERSION >= Some(SYNCFS_ERRORS_SINCE)
            && fstatfs(file).is_ok_and(|it| EXT4_AND_XFS.contains(&it.f_type))
    }

    fn disable_pacing(&self, socket: BorrowedFd<'_>) -> io::Result<()> {
        Ok(set_tcp_congestion(socket, UNPACED)?)
    }

    fn limit_unsent(&self, socket: BorrowedFd<'_>, bytes: u32) -> io::Result<()> {
        socket2::SockRef::from(&socket).set_tcp_notsent_lowat(bytes)
    }

    fn set_readable_from(&self, socket: BorrowedFd<'_>, bytes: u16) -> io::Result<()> {
        match *KERNEL_VERSION >= Some(LOW_WATER_MARK_SINCE) {
            true => Ok(raw::set_low_water_mark(socket, bytes.into())?),
            false => Portable.set_readable_from(socket, bytes),
        }
    }

    /// In the tables of sockets, the tenth column is the inode, and the thirteenth the number of drops.
    fn dropped_datagrams(&self, socket: BorrowedFd<'_>) -> Option<u64> {
        let inode = rustix::fs::fstat(socket).ok()?.st_ino.to_string();
        ["/proc/net/udp", "/proc/net/udp6"]
            .iter()
            .find_map(|table| {
                fs::read_to_string(table).ok()?.lines().find_map(|line| {
                    let mut columns = line.split_ascii_whitespace();
                    (columns.nth(9)? == inode).then(|| columns.nth(2)?.parse().ok())?
                })
            })
    }

    fn unix_address(&self, name: &OsStr) -> io::Result<SocketAddr> {
        match name.as_bytes().strip_prefix(b"@") {
            Some(name) => SocketAddr::from_abstract_name(name),
            None => Portable.unix_address(name),
        }
    }

    fn raise_open_files_limit(&self) -> io::Result<()> {
        Portable.raise_open_files_limit()
    }

    /// Unlike in POSIX, each thread has its own nice value.
    fn lower_thread_priority(&self) -> io::Result<()> {
        match Optional::Setpriority.run(|| nice(BACKGROUND_NICENESS)) {
            Ok(_) | Err(Errno::NOSYS) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }

    /// A process shares its session with its real parent, unless it leads a new one.
    fn is_orphan(&self) -> bool {
        let sessions = raw::session_of(getpid()).zip(getppid().and_then(raw::session_of));
        sessions.is_some_and(|(own, parents)| own != parents && own != getpid().as_raw_pid())
    }

    fn shares_process_group(&self, process: Pid) -> bool {
        raw::process_group_of(process) == raw::process_group_of(getpid())
    }

    fn ignores(&self, signal: Signal) -> bool {
        let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
        let mask = status_field(&status, "SigIgn:").and_then(|it| u64::from_str_radix(it, 16).ok());
        mask.is_some_and(|it| it >> (signal.as_raw() - 1) & 1 == 1)
    }

    fn process_name(&self, process_id: u32) -> Option<String> {
        Some(process_file(process_id, "comm")?.trim().to_owned())
    }

    fn cpu_seconds(&self, process_id: u32) -> Option<f64> {
        cpu_seconds(&process_file(process_id, "stat")?)
    }

    fn memory_bytes(&self) -> Option<u64> {
        let machine = kib_of(&fs::read_to_string("/proc/meminfo").ok()?, "MemTotal:")? << 10;
        let groups = fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
        Some(memory_limits(&groups, Path::new("/sys/fs/cgroup")).fold(machine, u64::min))
    }

    fn rss_kib(&self, process_id: u32) -> Option<u64> {
        kib_of(&process_file(process_id, "status")?, "VmRSS:")
    }

    fn host_name(&self) -> Option<String> {
        let name = fs::read_to_string("/proc/sys/kernel/hostname").ok()?;
        Some(name.trim().to_owned())
    }

    fn is_mount_point(&self, path: &str) -> bool {
        let mounts = fs::read_to_string("/proc/self/mounts").unwrap_or_default();
        (mounts.lines()).any(|mount| mount.split(' ').nth(1) == Some(path))
    }
}

fn cached_pages(file: &File, range: &Range<u64>) -> Option<u64> {
    Optional::Cachestat.run(|| raw::cachestat(file, range)).ok()
}

fn advise(file: &File, from: u64, len: Option<NonZero<u64>>, advice: Advice) -> Result<(), Errno> {
    Optional::Fadvise64.run(|| fadvise(file, from, len, advice))
}

fn kernel_version() -> Option<(u32, u32)> {
    let release = fs::read_to_string("/proc/sys/kernel/osrelease").ok()?;
    let mut numbers = release.split(['.', '-']).map_while(|it| it.parse().ok());
    numbers.next().zip(numbers.next())
}

/// File systems that copy on write, such as Btrfs and ZFS, may run out of space although it was reserved.
fn supports_direct_writes(file_system: &StatFs) -> bool {
    EXT4_AND_XFS.contains(&file_system.f_type) && file_system.f_bsize as usize <= DIRECT_ALIGNMENT
}

fn is_sendable(file: &File) -> bool {
    // With some options, such as `data=journal`, ext4 silently buffers direct writes.
    let alignment = statx(file, "", AtFlags::EMPTY_PATH, StatxFlags::DIOALIGN)
        .map_or(0, |it| it.stx_dio_offset_align);
    alignment > 0
        && fstatfs(file).is_ok_and(|it| supports_direct_writes(&it))
        // With larger pages, the cache's pieces exceed `CACHED_PIECE_BYTES_MAX`.
        && raw::page_bytes() == DIRECT_ALIGNMENT
        && cached_pages(file, &(0..1)).is_some()
}

/// The memory limits of a process's control group and of its ancestors, in versions 1 and 2. `groups` is its
/// `/proc/<pid>/cgroup`. A container may see its own group as the root.
fn memory_limits(groups: &str, root: &Path) -> impl Iterator<Item = u64> + use<> {
    let mut files = Vec::new();
    for (controller, file) in [("memory", "memory.limit_in_bytes"), ("", "memory.max")] {
        let group = groups.lines().find_map(|line| {
            let (controllers, group) = line.split_once(':')?.1.split_once(":/")?;
            controllers
                .split(',')
                .any(|it| it == controller)
                .then_some(group)
        });
        let ancestors = Path::new(group.unwrap_or("")).ancestors();
        files.extend(ancestors.map(|it| root.join(controller).join(it).join(file)));
    }
    (files.into_iter()).filter_map(|file| fs::read_to_string(file).ok()?.trim().parse().ok())
}

fn process_file(process_id: u32, name: &str) -> Option<String> {
    fs::read_to_string(format!("/proc/{process_id}/{name}")).ok()
}

/// The sum of `utime` and `stime` in `/proc/<pid>/stat`. The second field, the process name, may contain
/// spaces and parentheses.
fn cpu_seconds(stat: &str) -> Option<f64> {
    let (_, after_name) = stat.rsplit_once(')')?;
    let mut fields = after_name.split_ascii_whitespace().skip(11);
    let user: f64 = fields.next()?.parse().ok()?;
    let system: f64 = fields.next()?.parse().ok()?;
    Some((user + system) / TICKS_PER_SECOND)
}

fn kib_of(status: &str, name: &str) -> Option<u64> {
    status_field(status, name)?.parse().ok()
}

fn status_field<'a>(status: &'a str, name: &str) -> Option<&'a str> {
    let line = status.lines().find(|line| line.starts_with(name))?;
    line.split_ascii_whitespace().nth(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_control_group_has_the_memory_limits_of_its_ancestors_too() {
        let root = tempfile::tempdir().unwrap();
        fs::create_dir_all(root.path().join("pods/klamm")).unwrap();
        for (group, limit) in [("pods", "1048576\n"), ("pods/klamm", "max\n")] {
            fs::write(root.path().join(group).join("memory.max"), limit).unwrap();
        }
        let limits = memory_limits("0::/pods/klamm\n", root.path());
        assert_eq!(Vec::from_iter(limits), [1 << 20]);
    }

    #[test]
    fn the_limit_of_a_nested_group_of_version_1_is_found() {
        let root = tempfile::tempdir().unwrap();
        let group = root.path().join("memory/system.slice/klamm");
        fs::create_dir_all(&group).unwrap();
        fs::write(group.join("memory.limit_in_bytes"), "1048576\n").unwrap();
        let groups = "5:cpu,cpuacct:/\n4:memory:/system.slice/klamm\n0::/\n";
        assert_eq!(
            Vec::from_iter(memory_limits(groups, root.path())),
            [1 << 20]
        );
    }

    #[test]
    fn cpu_time_is_parsed_after_any_process_name() {
        let stat = "42 (a) b (c)) S 1 1 1 0 -1 4 9 0 0 0 250 50 0 0 20 0 8 0 1 2 3";
        assert_eq!(cpu_seconds(stat), Some(3.0));
        assert_eq!(cpu_seconds("42 (klamm"), None);
    }

    #[test]
    fn a_lower_priority_applies_to_one_thread() {
        let niceness = || rustix::process::getpriority_process(None).unwrap();
        let before = niceness();
        let lowered =
            std::thread::spawn(move || Linux.lower_thread_priority().map(|()| niceness()));
        let lowered = lowered.join().unwrap().unwrap();
        assert_eq!(
            (niceness(), lowered),
            (before, (before + BACKGROUND_NICENESS).min(19))
        );
    }

    #[test]
    fn memory_is_parsed_from_the_status() {
        let status = "Name:\tklamm\nVmHWM:\t  999 kB\nVmRSS:\t  1234 kB\n";
        assert_eq!(kib_of(status, "VmRSS:"), Some(1234));
        assert_eq!(kib_of(status, "VmSwap:"), None);
    }
}
