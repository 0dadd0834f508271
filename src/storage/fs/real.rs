//! The operating system's file system.

use std::fs;
use std::io::{self, IoSlice};
use std::ops::Range;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};
use std::thread;
use std::time::{Duration, Instant, UNIX_EPOCH};

use rustix::fs::{FlockOperation, flock};
use rustix::io::Errno;
use smallvec::SmallVec;

use super::volume::{RealVolume, write_back};
use super::{File, FileId, FileSystem, Lock, Space, Volume, sync_failed};
use klamm_model::Timestamp;
use klamm_platform::platform;

/// How many slices one write takes (`IOV_MAX`).
const SLICES_A_WRITE_MAX: usize = 1024;

/// How much of a removed file is freed at once. Other files' syncs wait meanwhile: freeing 128 MiB
/// delays them by 20 ms on ext4.
const FREE_BYTES: u64 = 2 << 20;
/// The longest pause between two steps, even if the disk hung.
const FREE_REST_MAX: Duration = Duration::from_millis(100);

static WRITTEN_BYTES: AtomicU64 = AtomicU64::new(0);

/// All that this process has written through [`RealFs`].
pub fn written_bytes() -> u64 {
    WRITTEN_BYTES.load(Relaxed)
}

/// The operating system's file system.
///
/// A large file is freed in steps when it is removed, but only if no process has it open. Every open
/// file here has a shared lock (`flock`), so that opening it at the same moment fails.
#[derive(Clone, Copy, Debug, Default)]
pub struct RealFs;

#[derive(Debug)]
pub(super) struct RealFile {
    file: fs::File,
    id: FileId,
    is_sendable: OnceLock<bool>,
}

impl RealFile {
    /// Takes a shared lock on an open file. `NotFound` if it was removed meanwhile, since it may be empty then.
    fn new(file: fs::File) -> io::Result<RealFile> {
        // Any other error means that there are no locks here. Then removals can't lock the file either,
        // and don't truncate it.
        let is_being_freed =
            flock(&file, FlockOperation::NonBlockingLockShared) == Err(Errno::WOULDBLOCK);
        let found = file.metadata()?;
        if is_being_freed || found.nlink() == 0 {
            return Err(io::ErrorKind::NotFound.into());
        }
        Ok(RealFile {
            file,
            id: FileId::of(&found),
            is_sendable: OnceLock::new(),
        })
    }

    #[cfg(feature = "chaos")]
    pub fn as_fd(&self) -> &fs::File {
        &self.file
    }
}

/// Frees the space of a removed file in steps, unless it is still open: then the kernel frees it at
/// the last close. A file with another name, such as a hard-linked backup, stays as it is.
fn free(file: &fs::File) -> io::Result<()> {
    let found = file.metadata()?;
    let mut len = found.len();
    let is_spared = found.nlink() > 0 || len <= FREE_BYTES || !platform().is_only_user(file);
    if is_spared || flock(file, FlockOperation::NonBlockingLockExclusive).is_err() {
        return Ok(());
    }
    while len > 0 {
        let began = Instant::now();
        // At these multiples the kernel drops whole pages, and zeroes none that a socket still holds.
        len = (len - 1) / FREE_BYTES * FREE_BYTES;
        file.set_len(len)?;
        // Leaves the disk to others for the same time.
        thread::sleep(began.elapsed().min(FREE_REST_MAX));
    }
    Ok(())
}

/// A removed file. Its disk space is freed in steps when this is dropped, which takes a while.
#[derive(Debug, Default)]
pub struct RemovedFile(Option<fs::File>);

impl RemovedFile {
    /// Doesn't truncate the file, so it is still whole if a crash undoes its removal.
    pub fn free_at_once(mut self) {
        self.0 = None;
    }
}

/// Frees the disk space of removed files on another thread.
pub fn free_in_background(files: Vec<RemovedFile>) {
    if files.iter().all(|file| file.0.is_none()) {
        return;
    }
    let freeing = thread::Builder::new().name("free-space".into());
    // Without a thread, `files` is dropped here.
    if let Err(error) = freeing.spawn(|| drop(files)) {
        log::debug!("can't start the thread that frees disk space: {error}");
    }
}

impl Drop for RemovedFile {
    fn drop(&mut self) {
        let freed = self.0.as_ref().map_or(Ok(()), free);
        // The kernel frees the rest at once.
        if let Err(e) = freed {
            log::debug!(
                "can't free a removed file gradually, so the kernel will free it all at once: {e}"
            );
        }
    }
}

/// See [`File::drop_cache`].
pub(crate) fn drop_cache(file: &fs::File, position: u64) -> io::Result<()> {
    // Only clean pages can be dropped.
    if let Err(error) = file.sync_data() {
        log::warn!("data written by the previous run can't be synced to disk and is lost: {error}");
    }
    platform().reconcile_cache(file, position)
}

/// The file as callers get it. In a build for chaos tests it also records how far it was synced.
fn wrap_file(file: fs::File) -> io::Result<Arc<dyn File>> {
    let file = RealFile::new(file)?;
    #[cfg(feature = "chaos")]
    let file = super::synced_mark::MarkedFile::new(file)?;
    Ok(Arc::new(file))
}

/// A lock by `flock`, which the kernel releases when the file is closed.
#[derive(Debug)]
struct RealLock {
    _file: fs::File,
}

impl Lock for RealLock {}

impl File for RealFile {
    fn write_vectored_at(&self, parts: &[IoSlice<'_>], position: u64) -> io::Result<()> {
        let mut position = position;
        let mut parts = SmallVec::<[IoSlice<'_>; 4]>::from_slice(parts);
        let mut rest = &mut parts[..];
        // Skips leading empty slices, since writing nothing would look like an error.
        IoSlice::advance_slices(&mut rest, 0);
        while !rest.is_empty() {
            let slices = &rest[..rest.len().min(SLICES_A_WRITE_MAX)];
            match rustix::io::pwritev(&self.file, slices, position) {
                Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
                Ok(written) => {
                    position += written as u64;
                    WRITTEN_BYTES.fetch_add(written as u64, Relaxed);
                    IoSlice::advance_slices(&mut rest, written);
                }
                Err(Errno::INTR) => {}
                Err(e) => return Err(e.into()),
            }
        }
        Ok(())
    }

    fn read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        self.id.note_reload(position);
        let mut read = 0;
        while read < buffer.len() {
            match rustix::io::pread(&self.file, &mut buffer[read..], position + read as u64) {
                Ok(0) => break,
                Ok(n) => read += n,
                Err(Errno::INTR) => {}
                Err(e) => return Err(e.into()),
            }
        }
        // Again, for a verification that has ended meanwhile.
        self.id.note_reload(position);
        Ok(read)
    }

    fn read_at_cached(&self, buffer: &mut [u8], position: u64) -> io::Result<Option<usize>> {
        let read = platform().read_cached(&self.file, buffer, position)?;
        // A miss may start the read-ahead.
        if read != Some(buffer.len()) {
            self.id.note_reload(position + read.unwrap_or(0) as u64);
        }
        Ok(read)
    }

    fn read_at_uncached(&self, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        if platform().read_direct(&self.file, buffer, position)? == Some(buffer.len()) {
            return Ok(buffer.len());
        }
        self.evict(position..position + buffer.len() as u64);
        self.read_at(buffer, position)
    }

    fn sendable_below(&self, _: u64) -> Option<&fs::File> {
        self.is_sendable
            .get_or_init(|| platform().prepare_sending(&self.file))
            .then_some(&self.file)
    }

    fn sync_data(&self) -> io::Result<()> {
        #[cfg(feature = "chaos")]
        super::slow_disk::delay_sync();
        self.file.sync_data().map_err(sync_failed)
    }

    fn drop_cache(&self, position: u64) -> io::Result<()> {
        drop_cache(&self.file, position)
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.file.set_len(len)
    }

    fn evict(&self, range: Range<u64>) {
        platform().evict(&self.file, range);
    }

    fn len(&self) -> io::Result<u64> {
        Ok(self.file.metadata()?.len())
    }

    fn preallocate(&self, position: u64, len: u64) -> io::Result<()> {
        platform().preallocate(&self.file, position, len)
    }

    fn is_deleted(&self) -> bool {
        self.file.metadata().is_ok_and(|it| it.nlink() == 0)
    }

    fn is_displaced(&self, path: &Path) -> bool {
        match FileId::at(path) {
            Ok(named) => named != self.id,
            Err(error) => error.kind() == io::ErrorKind::NotFound,
        }
    }

    fn modified(&self) -> io::Result<Timestamp> {
        let since_epoch = self.file.metadata()?.modified()?.duration_since(UNIX_EPOCH);
        let ms = since_epoch.map_or(0, |d| i64::try_from(d.as_millis()).unwrap_or(i64::MAX));
        Ok(Timestamp(ms))
    }

    fn set_modified(&self, at: Timestamp) -> io::Result<()> {
        let since_epoch = Duration::from_millis(u64::try_from(at.0).unwrap_or(0));
        self.file.set_modified(UNIX_EPOCH + since_epoch)
    }
}

impl FileSystem for RealFs {
    fn open(&self, path: &Path) -> io::Result<Arc<dyn File>> {
        wrap_file(fs::OpenOptions::new().read(true).write(true).open(path)?)
    }

    fn open_direct(&self, path: &Path) -> io::Result<Arc<dyn File>> {
        wrap_file(platform().open_direct(path)?)
    }

    fn open_read_only(&self, path: &Path) -> io::Result<Arc<dyn File>> {
        Ok(Arc::new(RealFile::new(fs::File::open(path)?)?))
    }

    fn create(&self, path: &Path) -> io::Result<Arc<dyn File>> {
        #[cfg(feature = "chaos")]
        super::full_disk::check(path)?;
        let mut options = fs::OpenOptions::new();
        options.read(true).write(true).create(true).truncate(true);
        wrap_file(options.open(path)?)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        fs::rename(from, to)
    }

    fn replace(&self, from: &Path, to: &Path) -> io::Result<()> {
        platform().replace(from, to)
    }

    fn remove(&self, path: &Path) -> io::Result<RemovedFile> {
        let file = fs::OpenOptions::new().write(true).open(path);
        fs::remove_file(path)?;
        let is_large = |file: &fs::File| file.metadata().is_ok_and(|it| it.len() > FREE_BYTES);
        Ok(RemovedFile(file.ok().filter(is_large)))
    }

    fn remove_dir_all(&self, path: &Path) -> io::Result<()> {
        for entry in fs::read_dir(path)? {
            let entry = entry?;
            match entry.file_type()?.is_dir() {
                true => self.remove_dir_all(&entry.path())?,
                false => drop(self.remove(&entry.path())?),
            }
        }
        fs::remove_dir(path)
    }

    fn protect_sent_pages(&self, path: &Path, position: u64) -> io::Result<()> {
        super::send::protect_sent_pages(path, position)
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        let mut names = Vec::new();
        for entry in fs::read_dir(dir)? {
            if let Ok(name) = entry?.file_name().into_string() {
                names.push(name);
            }
        }
        Ok(names)
    }

    fn is_dir(&self, path: &Path) -> io::Result<bool> {
        match fs::metadata(path) {
            Ok(found) => Ok(found.is_dir()),
            Err(e) if e.kind() == io::ErrorKind::NotFound => Ok(false),
            Err(e) => Err(e),
        }
    }

    fn create_dir_all(&self, path: &Path) -> io::Result<()> {
        #[cfg(feature = "chaos")]
        super::full_disk::check(path)?;
        fs::create_dir_all(path)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        #[cfg(feature = "chaos")]
        super::slow_disk::delay_sync();
        fs::File::open(dir)?.sync_all().map_err(sync_failed)
    }

    fn write_back(&self, path: &Path) -> io::Result<()> {
        write_back(&fs::File::open(path)?)
    }

    fn volume(&self, dir: &Path) -> Option<Box<dyn Volume>> {
        Some(Box::new(RealVolume::open(dir)?))
    }

    fn space(&self, path: &Path) -> io::Result<Space> {
        let found = rustix::fs::statvfs(path)?;
        Ok(Space {
            total_bytes: found.f_blocks.saturating_mul(found.f_frsize),
            usable_bytes: found.f_bavail.saturating_mul(found.f_frsize),
            used_bytes: (found.f_blocks.saturating_sub(found.f_bfree))
                .saturating_mul(found.f_frsize),
        })
    }

    fn lock(&self, path: &Path) -> io::Result<Option<Box<dyn Lock>>> {
        let mut options = fs::OpenOptions::new();
        options.read(true).write(true).create(true).truncate(false);
        let file = options.open(path)?;
        match file.try_lock() {
            Ok(()) => Ok(Some(Box::new(RealLock { _file: file }))),
            Err(fs::TryLockError::WouldBlock) => Ok(None),
            Err(fs::TryLockError::Error(error)) => Err(error),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LARGE: u64 = 3 * FREE_BYTES + 5;

    fn large_file(path: &Path) -> Arc<dyn File> {
        let file = RealFs.create(path).unwrap();
        file.write_vectored_at(&[IoSlice::new(b"end")], LARGE - 3)
            .unwrap();
        file
    }

    #[test]
    fn a_removed_file_stays_whole_for_a_program_that_takes_no_lock() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("file");
        drop(large_file(&path));
        let backup = fs::File::open(&path).unwrap();
        drop(RealFs.remove(&path).unwrap());
        assert_eq!(backup.metadata().unwrap().len(), LARGE);
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn a_removed_file_without_readers_is_freed_by_a_later_job() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("file");
        drop(large_file(&path));
        let removed = RealFs.remove(&path).unwrap();
        let watching = removed.0.as_ref().unwrap().try_clone().unwrap();
        assert_eq!(watching.metadata().unwrap().len(), LARGE);
        drop(removed);
        assert_eq!(watching.metadata().unwrap().len(), 0);
        let error = RealFs.open_read_only(&path).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::NotFound);
        // As if the file had been opened just before its removal.
        let error = RealFile::new(watching).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::NotFound);
    }

    #[test]
    fn a_removed_file_stays_whole_for_its_open_readers() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("dir").join("file");
        fs::create_dir(dir.path().join("dir")).unwrap();
        let writer = large_file(&path);
        let reader = RealFs.open_read_only(&path).unwrap();
        drop(writer);
        RealFs.remove_dir_all(&dir.path().join("dir")).unwrap();
        assert!(!path.exists());
        let mut end = [0; 3];
        assert_eq!(reader.read_at(&mut end, LARGE - 3).unwrap(), 3);
        assert_eq!(&end, b"end");
    }

    #[test]
    fn a_removed_file_stays_whole_under_its_other_name() {
        let dir = tempfile::tempdir().unwrap();
        let (path, backup) = (dir.path().join("file"), dir.path().join("backup"));
        drop(large_file(&path));
        fs::hard_link(&path, &backup).unwrap();
        RealFs.remove(&path).unwrap();
        assert_eq!(fs::metadata(&backup).unwrap().len(), LARGE);
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn a_replaced_file_has_the_other_name() {
        let dir = tempfile::tempdir().unwrap();
        let (old, new) = (dir.path().join("old"), dir.path().join("new"));
        fs::write(&old, "old").unwrap();
        fs::write(&new, "new").unwrap();
        RealFs.replace(&new, &old).unwrap();
        assert_eq!(fs::read(&old).unwrap(), b"new");
        assert_eq!(fs::read(&new).unwrap(), b"old");
    }

    #[test]
    fn more_slices_than_one_write_takes_are_written_in_order() {
        let dir = tempfile::tempdir().unwrap();
        let file = RealFs.create(&dir.path().join("file")).unwrap();
        let parts: Vec<Vec<u8>> = (0..5_000).map(|n| vec![n as u8; n % 3]).collect();
        let slices: Vec<IoSlice> = parts.iter().map(|part| IoSlice::new(part)).collect();
        file.write_vectored_at(&slices, 7).unwrap();
        file.write_vectored_at(&[IoSlice::new(b"")], 0).unwrap();
        let expected = [vec![0; 7], parts.concat()].concat();
        let mut read = vec![1; expected.len() + 1];
        assert_eq!(file.read_at(&mut read, 0).unwrap(), expected.len());
        assert!(read[..expected.len()] == expected);
    }
}
