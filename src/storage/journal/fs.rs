//! A file system that keeps the journal consistent with the files, so that logs needn't know what it holds.

use std::io::{self, IoSlice};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, Weak};

use super::Journal;
use crate::fs::{File, FileSystem, Lock, RemovedFile, Space, Volume, sync_failed};
use klamm_model::{Timestamp, lock};

/// Makes the journal forget a file before it is truncated, renamed, replaced or removed.
#[derive(Debug)]
pub struct JournaledFs(pub Arc<Journal>);

#[derive(Debug)]
struct JournaledFile {
    file: Arc<dyn File>,
    path: PathBuf,
    /// The journal holds some of these files.
    journal: Weak<Journal>,
    /// Locked during a sync. The kernel reports an error only once, but both the log and the journal must learn of it.
    has_failed: Mutex<bool>,
}

impl JournaledFs {
    fn wrap(&self, file: Arc<dyn File>, path: &Path) -> Arc<dyn File> {
        Arc::new(JournaledFile {
            file,
            path: path.to_owned(),
            journal: Arc::downgrade(&self.0),
            has_failed: Mutex::new(false),
        })
    }

    fn forgetting(&self, paths: &[&Path]) -> io::Result<&dyn FileSystem> {
        paths.iter().try_for_each(|path| self.0.forget(path, 0))?;
        Ok(&*self.0.fs)
    }
}

impl JournaledFile {
    fn forgetting(&self, position: u64) -> io::Result<&dyn File> {
        if let Some(journal) = self.journal.upgrade() {
            journal.forget(&self.path, position)?;
        }
        Ok(&*self.file)
    }
}

impl FileSystem for JournaledFs {
    fn open(&self, path: &Path) -> io::Result<Arc<dyn File>> {
        Ok(self.wrap(self.0.fs.open(path)?, path))
    }

    fn create(&self, path: &Path) -> io::Result<Arc<dyn File>> {
        Ok(self.wrap(self.forgetting(&[path])?.create(path)?, path))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.forgetting(&[from, to])?.rename(from, to)
    }

    fn replace(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.forgetting(&[from, to])?.replace(from, to)
    }

    fn remove(&self, path: &Path) -> io::Result<RemovedFile> {
        self.forgetting(&[path])?.remove(path)
    }

    fn remove_dir_all(&self, path: &Path) -> io::Result<()> {
        self.forgetting(&[path])?.remove_dir_all(path)
    }

    fn open_direct(&self, path: &Path) -> io::Result<Arc<dyn File>> {
        self.0.fs.open_direct(path)
    }

    fn open_read_only(&self, path: &Path) -> io::Result<Arc<dyn File>> {
        self.0.fs.open_read_only(path)
    }

    fn protect_sent_pages(&self, path: &Path, position: u64) -> io::Result<()> {
        self.0.fs.protect_sent_pages(path, position)
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        self.0.fs.list(dir)
    }

    fn is_dir(&self, path: &Path) -> io::Result<bool> {
        self.0.fs.is_dir(path)
    }

    fn create_dir_all(&self, path: &Path) -> io::Result<()> {
        self.0.fs.create_dir_all(path)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        self.0.fs.sync_dir(dir)
    }

    fn write_back(&self, path: &Path) -> io::Result<()> {
        self.0.fs.write_back(path)
    }

    fn volume(&self, dir: &Path) -> Option<Box<dyn Volume>> {
        self.0.fs.volume(dir)
    }

    fn space(&self, path: &Path) -> io::Result<Space> {
        self.0.fs.space(path)
    }

    fn lock(&self, path: &Path) -> io::Result<Option<Box<dyn Lock>>> {
        self.0.fs.lock(path)
    }
}

impl File for JournaledFile {
    fn sync_data(&self) -> io::Result<()> {
        let mut has_failed = lock(&self.has_failed);
        if *has_failed {
            return Err(sync_failed(io::Error::other("an earlier sync has failed")));
        }
        self.file.sync_data().inspect_err(|_| *has_failed = true)
    }

    /// It would swallow a write error that concerns the journal's copies.
    fn drop_cache(&self, position: u64) -> io::Result<()> {
        self.forgetting(0)?.drop_cache(position)
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.forgetting(len)?.set_len(len)
    }

    fn write_vectored_at(&self, parts: &[IoSlice<'_>], position: u64) -> io::Result<()> {
        self.file.write_vectored_at(parts, position)
    }

    fn append_blocks(&self, blocks: &[IoSlice<'_>], end: u64) -> io::Result<()> {
        self.file.append_blocks(blocks, end)
    }

    fn read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        self.file.read_at(buffer, position)
    }

    fn read_at_cached(&self, buffer: &mut [u8], position: u64) -> io::Result<Option<usize>> {
        self.file.read_at_cached(buffer, position)
    }

    fn sendable_below(&self, position: u64) -> Option<&std::fs::File> {
        self.file.sendable_below(position)
    }

    fn evict(&self, range: Range<u64>) {
        self.file.evict(range);
    }

    fn len(&self) -> io::Result<u64> {
        self.file.len()
    }

    fn preallocate(&self, position: u64, len: u64) -> io::Result<()> {
        self.file.preallocate(position, len)
    }

    fn is_deleted(&self) -> bool {
        self.file.is_deleted()
    }

    fn is_displaced(&self, path: &Path) -> bool {
        self.file.is_displaced(path)
    }

    fn modified(&self) -> io::Result<Timestamp> {
        self.file.modified()
    }

    fn set_modified(&self, at: Timestamp) -> io::Result<()> {
        self.file.set_modified(at)
    }
}
