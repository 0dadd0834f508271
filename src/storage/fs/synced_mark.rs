//! Records how far each file was synced, so that a test can simulate a power loss.
//!
//! When a process is killed, the kernel keeps what it wrote. To simulate a power loss, a test must
//! cut away what was never synced. So in a build for chaos tests each file records its synced
//! length in an extended attribute, [`ATTRIBUTE`]. The attribute is written after each sync, and
//! lowered before synced data is overwritten. Syncs of the whole file system aren't recorded.
//!
//! The file also knows its space on disk, and so which writes a full disk refuses ([`full_disk`]).

use std::collections::BTreeMap;
use std::io::{self, IoSlice};
use std::ops::Range;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::{Arc, Mutex, Weak};

use rustix::fs::XattrFlags;

use super::real::RealFile;
use super::{File, block_start, full_disk};
use klamm_model::{Timestamp, lock};

/// The attribute's name. Its value is a decimal number of bytes.
const ATTRIBUTE: &str = "user.klamm.synced";

/// A file's device and inode.
type FileId = (u64, u64);

/// The state of all open files. A file can be open twice: the journal may still sync it after its
/// log was reopened.
static FILES: Mutex<BTreeMap<FileId, Weak<Shared>>> = Mutex::new(BTreeMap::new());

/// A file that records its synced length and respects the simulated disk size.
#[derive(Debug)]
pub(super) struct MarkedFile {
    file: RealFile,
    shared: Arc<Shared>,
}

/// What all handles of a file have in common.
#[derive(Debug, Default)]
struct Shared {
    extent: Mutex<Extent>,
    /// Held during a sync, since [`Extent::dirty_from`] can only refer to one.
    syncing: Mutex<()>,
}

/// The file's space on disk.
#[derive(Clone, Copy, Debug, Default)]
struct Extent {
    /// The end of the last written byte.
    written: u64,
    /// The end of the preallocated space.
    reserved: u64,
    /// The first byte written since the last sync began, or `u64::MAX`.
    dirty_from: u64,
    /// The recorded length. 0 if there is none.
    synced: u64,
}

impl MarkedFile {
    pub fn new(file: RealFile) -> io::Result<MarkedFile> {
        let metadata = file.as_fd().metadata()?;
        let shared = Shared::of((metadata.dev(), metadata.ino()));
        let marked = MarkedFile { file, shared };
        let mut extent = lock(&marked.shared.extent);
        // Opening it may have truncated it.
        let len = marked.file.len()?;
        extent.written = len;
        marked.lower(&mut extent, len)?;
        drop(extent);
        Ok(marked)
    }

    fn record(&self, extent: &mut Extent, synced: u64) -> io::Result<()> {
        let digits = synced.to_string();
        rustix::fs::fsetxattr(
            self.file.as_fd(),
            ATTRIBUTE,
            digits.as_bytes(),
            XattrFlags::empty(),
        )?;
        extent.synced = synced;
        Ok(())
    }

    fn write_at(
        &self,
        parts: &[IoSlice<'_>],
        position: u64,
        bytes: usize,
        extent: &mut Extent,
    ) -> io::Result<()> {
        self.mark_dirty(extent, position)?;
        self.file.write_vectored_at(parts, position)?;
        extent.written = extent.written.max(position + bytes as u64);
        Ok(())
    }

    /// Data that overwrites synced zeros isn't synced itself.
    fn mark_dirty(&self, extent: &mut Extent, position: u64) -> io::Result<()> {
        extent.dirty_from = extent.dirty_from.min(position);
        self.lower(extent, position)
    }

    /// Records that nothing is synced from `position` on.
    fn lower(&self, extent: &mut Extent, position: u64) -> io::Result<()> {
        match extent.synced > position {
            true => self.record(extent, position),
            false => Ok(()),
        }
    }
}

impl Shared {
    fn of(id: FileId) -> Arc<Shared> {
        let mut files = lock(&FILES);
        let shared = files.get(&id).and_then(Weak::upgrade).unwrap_or_default();
        files.insert(id, Arc::downgrade(&shared));
        shared
    }
}

impl Extent {
    /// How many of these bytes fit on the disk.
    fn take_room(&self, position: u64, bytes: usize) -> usize {
        let has = self.written.max(self.reserved);
        let new = (position + bytes as u64).saturating_sub(has);
        let new = new.min(bytes as u64);
        bytes - (new - full_disk::take(new)) as usize
    }
}

impl File for MarkedFile {
    fn write_vectored_at(&self, parts: &[IoSlice<'_>], position: u64) -> io::Result<()> {
        let bytes: usize = parts.iter().map(|part| part.len()).sum();
        let mut extent = lock(&self.shared.extent);
        let fits = extent.take_room(position, bytes);
        if fits < bytes {
            let all = parts.iter().flat_map(|part| part.iter().copied());
            let first: Vec<u8> = all.take(fits).collect();
            let first = [IoSlice::new(&first)];
            let written = self.write_at(&first, position, fits, &mut extent);
            return written.and(Err(full_disk::is_full()));
        }
        self.write_at(parts, position, bytes, &mut extent)
    }

    /// The simulated disk has room for them, since the caller has reserved it.
    fn append_blocks(&self, blocks: &[IoSlice<'_>], end: u64) -> io::Result<()> {
        let mut extent = lock(&self.shared.extent);
        self.mark_dirty(&mut extent, end)?;
        self.file.append_blocks(blocks, end)?;
        let bytes: u64 = blocks.iter().map(|it| it.len() as u64).sum();
        extent.written = extent.written.max(block_start(end) + bytes);
        Ok(())
    }

    fn read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        self.file.read_at(buffer, position)
    }

    fn read_at_cached(&self, buffer: &mut [u8], position: u64) -> io::Result<Option<usize>> {
        self.file.read_at_cached(buffer, position)
    }

    fn sync_data(&self) -> io::Result<()> {
        let _syncing = lock(&self.shared.syncing);
        let written = {
            let mut extent = lock(&self.shared.extent);
            extent.dirty_from = u64::MAX;
            extent.written
        };
        self.file.sync_data()?;
        let mut extent = lock(&self.shared.extent);
        let synced = written.min(extent.dirty_from);
        self.record(&mut extent, synced)
    }

    fn drop_cache(&self, position: u64) -> io::Result<()> {
        self.file.drop_cache(position)
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        let mut extent = lock(&self.shared.extent);
        self.file.set_len(len)?;
        extent.written = extent.written.min(len);
        extent.reserved = 0;
        extent.dirty_from = extent.dirty_from.min(len);
        // Data that is written there later isn't synced.
        self.lower(&mut extent, len)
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
        let mut extent = lock(&self.shared.extent);
        let end = position + len;
        let new = end.saturating_sub(extent.written.max(extent.reserved));
        if full_disk::take(new) < new {
            return Err(full_disk::is_full());
        }
        self.file.preallocate(position, len)?;
        extent.reserved = extent.reserved.max(end);
        Ok(())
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fs::{FileSystem, RealFs};

    #[test]
    fn a_sync_covers_what_was_written_through_another_handle() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("segment");
        let write_and_sync = |file: &dyn File, position| {
            let bytes = [IoSlice::new(&[1; 100])];
            file.write_vectored_at(&bytes, position).unwrap();
            file.sync_data().unwrap();
        };
        let first = RealFs.create(&path).unwrap();
        write_and_sync(&*first, 0);
        write_and_sync(&*RealFs.open(&path).unwrap(), 100);
        first.sync_data().unwrap();

        let mut mark = [0; 20];
        let len = rustix::fs::getxattr(&path, ATTRIBUTE, &mut mark).unwrap();
        assert_eq!(&mark[..len], b"200");
    }
}
