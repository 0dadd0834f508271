//! Group commit: one sync covers all appends since the last one, and runs on another thread while
//! appends continue.

use std::borrow::Cow;
use std::io;
use std::path::Path;
use std::sync::Arc;

use smallvec::SmallVec;

use super::segment::{LOG_SUFFIX, segment_path};
use super::{Log, LogError};
use crate::checkpoint::CheckpointJob;
use crate::fs::{File, FileSystem};
use crate::journal::Appended;
use crate::lease::Lease;
use klamm_model::Offset;

/// The point up to which a job has synced. Pass it to [`Log::complete_sync`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SyncPoint {
    /// Everything below this offset is on disk.
    pub offset: Offset,
    /// Each transaction that starts below this offset has its marker below `offset`.
    decided: Offset,
    /// The log's number of truncations when the job was created. After another one, the job covers
    /// nothing.
    truncations: u64,
    /// How many names of segments the sync covers.
    names: u64,
    /// The size of the segment that was active.
    size: u64,
    /// Whether the journal was synced in place of the log.
    pub is_journaled: bool,
}

impl SyncPoint {
    /// The same point, reached by a commit of the journal.
    pub(crate) fn by_journal(self) -> SyncPoint {
        SyncPoint {
            is_journaled: true,
            ..self
        }
    }
}

/// The changes that aren't on disk yet, except for the active segment's data.
#[derive(Debug, Default)]
pub(super) struct Unsynced {
    files: Vec<UnsyncedFile>,
    /// How many segments were created since the log was opened, and how many of their names are on
    /// disk.
    names_made: u64,
    names_synced: u64,
    /// The log's directory, first checkpoint or marker may not be on disk.
    new_log: bool,
}

/// A data file or index of a sealed segment. The data file comes first.
#[derive(Debug)]
struct UnsyncedFile {
    segment: Offset,
    /// The offset where the next segment starts.
    next: Offset,
    /// The value of `names_made` when the segment was sealed. Later jobs include the file.
    made: u64,
    file: Arc<dyn File>,
}

impl Unsynced {
    /// Records that a segment was sealed at `base`, where the next one starts.
    pub fn add_sealed(&mut self, segment: Offset, base: Offset, files: Vec<Arc<dyn File>>) {
        self.names_made += 1;
        let made = self.names_made;
        self.files
            .extend(files.into_iter().map(|file| UnsyncedFile {
                segment,
                next: base,
                made,
                file,
            }));
    }

    /// Makes the next sync include the directory, since the last run may have created names without
    /// a sync.
    pub fn mark_names_changed(&mut self) {
        self.names_made += 1;
    }

    /// The offset up to which all files are on disk, including indexes, if everything below
    /// `synced` is.
    pub fn recovery_point(&self, synced: Offset) -> Offset {
        let bases = self.files.iter().map(|f| f.segment);
        bases.fold(synced, Offset::min)
    }

    pub fn mark_new_log(&mut self) {
        self.new_log = true;
        self.names_made += 1;
    }

    /// Records that the first checkpoint was written without a sync job.
    pub fn clear_new_log(&mut self) {
        self.new_log = false;
    }

    /// Whether the log was created and never synced.
    pub fn is_new_log(&self) -> bool {
        self.new_log
    }

    fn names(&self) -> Names {
        match self.names_made == self.names_synced {
            true => Names::Unchanged,
            false => Names::Changed,
        }
    }

    fn covered(&mut self, covered: SyncPoint) {
        self.files.retain(|f| f.made > covered.names);
        self.names_synced = self.names_synced.max(covered.names);
        // The first sync of a new log includes its first checkpoint.
        self.new_log &= self.names_synced == 0;
    }

    /// Forgets the segments below `start`, which were removed.
    pub fn forget_below(&mut self, start: Offset) {
        self.files.retain(|f| f.next > start);
    }

    /// Forgets all files, which were replaced by synced ones.
    pub fn forget_all(&mut self) {
        self.files.clear();
        self.names_synced = self.names_made;
        self.new_log = false;
    }

    /// Forgets the files above `offset`, which were removed.
    pub fn truncate(&mut self, offset: Offset) {
        self.files.retain(|f| f.next <= offset);
    }
}

/// One sync of a log. It holds its open files, so the log may change meanwhile.
#[derive(Debug)]
pub struct SyncJob {
    fs: Arc<dyn FileSystem>,
    dir: Arc<Path>,
    files: SmallVec<[Arc<dyn File>; 1]>,
    names: Names,
    first_checkpoint: Option<Box<CheckpointJob>>,
    small_append: Option<Appended>,
    covers: SyncPoint,
    _lease: Lease,
}

/// Whether the log's directory must be synced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Names {
    Unchanged,
    Changed,
}

impl SyncJob {
    /// Syncs everything. After an error nothing counts as synced. If the error is that of a [failed
    /// sync](crate::fs::is_failed_sync), the process must end. Otherwise the next job tries again.
    pub fn run(&self) -> io::Result<()> {
        for file in &self.files {
            file.sync_data()?;
        }
        match (&self.first_checkpoint, self.names) {
            // It syncs the directory too.
            (Some(checkpoint), _) => checkpoint.run(),
            (None, Names::Changed) => self.fs.sync_dir(&self.dir),
            (None, Names::Unchanged) => Ok(()),
        }
    }

    /// The checkpoint of a new log, which may be written before the job runs.
    pub(crate) fn first_checkpoint(&self) -> Option<CheckpointJob> {
        self.first_checkpoint.as_deref().cloned()
    }

    /// If all that the job covers is a few bytes at the end of the active segment, the journal can commit these instead.
    /// It must get them before the log changes again.
    pub(crate) fn take_small_append(&mut self) -> Option<Appended> {
        self.small_append.take()
    }

    /// Syncs the whole file system, so that [`Self::run`] of many jobs has little to do.
    pub fn write_back(&self) -> io::Result<()> {
        self.fs.write_back(&self.dir)
    }

    /// The point up to which the log is synced after [`Self::run`] succeeded.
    pub fn covers(&self) -> SyncPoint {
        self.covers
    }

    /// The log's directory, which identifies the log.
    pub fn dir(&self) -> &Path {
        &self.dir
    }
}

impl Log {
    /// A job that syncs everything appended so far. `None` if all of it is on disk. A log must have
    /// only one at a time.
    pub fn begin_sync(&self) -> Option<SyncJob> {
        if self.synced_offset == self.end_offset && self.unsynced.names() == Names::Unchanged {
            return None;
        }
        let mut files =
            SmallVec::from_iter(self.unsynced.files.iter().map(|sealed| sealed.file.clone()));
        if self.active.size > 0 {
            files.push(self.active.file.clone());
        }
        // A log that refuses appends may be having its files replaced.
        let is_plain = self.unsynced.names() == Names::Unchanged && !self.has_failed();
        Some(SyncJob {
            fs: self.fs.clone(),
            dir: self.dir.clone(),
            files,
            names: self.unsynced.names(),
            first_checkpoint: self.unsynced.new_log.then(|| self.checkpoint().into()),
            small_append: self.active.small_append().filter(|_| is_plain),
            covers: SyncPoint {
                offset: self.end_offset,
                decided: self.decided_offset(),
                truncations: self.truncations,
                names: self.unsynced.names_made,
                size: self.active.size,
                is_journaled: false,
            },
            _lease: self.lease.clone(),
        })
    }

    /// Fails the log if somebody has removed or replaced a segment that it syncs. A sync then saves nothing that the next run
    /// would find, so this comes before every acknowledgement of one.
    pub fn check_in_place(&mut self) -> Result<(), LogError> {
        let sealed = self
            .unsynced
            .files
            .chunk_by(|first, second| first.made == second.made)
            .map(|files| {
                let path = segment_path(&self.dir, files[0].segment, LOG_SUFFIX);
                (&files[0].file, Cow::Owned(path))
            });
        let mut segments = sealed.chain([(&self.active.file, Cow::Borrowed(&*self.active.path))]);
        let displaced = segments.find(|(file, path)| file.is_displaced(path));
        let Some((_, path)) = displaced.filter(|_| !self.has_failed()) else {
            return Ok(());
        };
        let path = path.display();
        self.failure = Some(format!("{path} was removed or replaced while it was open"));
        self.check_not_failed()
    }

    /// Records that a job has succeeded. It has no effect if the log was truncated meanwhile.
    pub fn complete_sync(&mut self, covered: SyncPoint) {
        if covered.truncations != self.truncations {
            return;
        }
        self.unsynced.covered(covered);
        let has_rolled = covered.names != self.unsynced.names_made;
        if !has_rolled {
            self.active.record_sync(covered.size, covered.is_journaled);
        }
        // Without new records, reserving space would make the file look newer than they are.
        if covered.offset > self.synced_offset && !self.has_failed() {
            self.choose_write_path();
        }
        self.synced_offset = self.synced_offset.max(covered.offset);
        self.decided_on_disk = self.decided_on_disk.max(covered.decided);
    }
}
