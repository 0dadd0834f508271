//! Creates, writes and removes the journal's files.

use std::io::{self, IoSlice};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use uuid::Uuid;

use super::JOURNAL_DIR;
use super::format::FileId;
use crate::data_dir::Layout;
use crate::fs::reserve::check_room;
use crate::fs::{File, FileSystem, RemovedFile, parent_of, remove_if_there};

/// A small commit extends the file with zeros to a multiple of this, which makes the next syncs cheaper (ADR 0015).
const ZEROS_BYTES: usize = 64 << 10;

pub(super) struct Writer {
    fs: Arc<dyn FileSystem>,
    data_dir: PathBuf,
    /// All files that may exist, the oldest first.
    paths: Vec<PathBuf>,
    next_number: u64,
    current: Option<OpenFile>,
}

struct OpenFile {
    id: FileId,
    file: Arc<dyn File>,
    /// The end of the commits, and that of the zeros.
    end: usize,
    len: usize,
}

impl Writer {
    pub fn new(fs: Arc<dyn FileSystem>, data_dir: &Path) -> Writer {
        Writer {
            fs,
            data_dir: data_dir.to_owned(),
            paths: Vec::new(),
            next_number: 0,
            current: None,
        }
    }

    /// Writes and syncs the entries. After an error the file may end with a torn commit, so the next one starts another.
    pub fn commit(&mut self, entries: &[u8]) -> io::Result<()> {
        let mut current = self.current.take().map_or_else(|| self.create(), Ok)?;
        let mut commit = current.id.encode_commit(entries);
        let start = current.end;
        current.end += commit.len();
        if current.end > current.len {
            check_room(&*self.fs, &self.data_dir, commit.len() as u64)?;
        }
        if current.end > current.len && commit.len() <= ZEROS_BYTES / 2 {
            current.len = current.end.next_multiple_of(ZEROS_BYTES);
            commit.extend(vec![0; current.len - current.end]);
        }
        current
            .file
            .write_vectored_at(&[IoSlice::new(&commit)], start as u64)?;
        current.file.sync_data()?;
        self.current = Some(current);
        Ok(())
    }

    fn create(&mut self) -> io::Result<OpenFile> {
        let dir = self.data_dir.join(JOURNAL_DIR);
        if self.next_number == 0 {
            // The directory comes first: without it, this layout means that the journal is lost.
            self.fs.create_dir_all(&dir)?;
            self.fs.sync_dir(&self.data_dir)?;
            Layout::WithJournal.record(&*self.fs, &self.data_dir)?;
        }
        let id = FileId {
            number: self.next_number,
            marker: Uuid::new_v4().as_u64_pair().1,
        };
        self.next_number += 1;
        let path = dir.join(id.to_string());
        let file = self.fs.create(&path)?;
        self.paths.push(path);
        self.fs.sync_dir(&dir)?;
        Ok(OpenFile {
            id,
            file,
            end: 0,
            len: 0,
        })
    }

    /// Returns all files. Later commits go to a new one.
    pub fn finish(&mut self) -> Vec<PathBuf> {
        self.current = None;
        self.paths.clone()
    }

    /// Records that this many of the oldest files were removed.
    pub fn record_removal(&mut self, count: usize) {
        self.paths.drain(..count);
    }
}

/// An older file must not outlive a newer one, which may say to forget its copies. `free` gets each file once no crash can undo
/// its removal.
pub(super) fn remove_in_order(
    fs: &dyn FileSystem,
    paths: &[PathBuf],
    free: fn(RemovedFile),
) -> io::Result<()> {
    for path in paths {
        let removed = remove_if_there(fs, path)?.unwrap_or_default();
        if let Err(error) = fs.sync_dir(parent_of(path)) {
            removed.free_at_once();
            return Err(error);
        }
        free(removed);
    }
    Ok(())
}
