//! The journal, which lets many files share one sync (ADR 0047).
//!
//! Bytes that were appended to a file are copied here. Once the copy is committed, they are as safe as if the file had
//! been synced: after a crash, the journal is replayed into the files before anything opens them. From time to time the
//! files are synced, and their copies are dropped, which is called trimming.
//!
//! # Invariants
//!
//! - A copy is dropped only after its file was synced.
//! - A replay never restores what was truncated, replaced or removed. [`JournaledFs`] makes the journal forget a file
//!   before any of that happens to it.

mod format;
mod fs;
mod incomplete;
mod replay;
mod restore;
#[cfg(test)]
mod tests;
mod writer;

use std::collections::BTreeMap;
use std::ops::Bound;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread;
use std::time::{Duration, Instant};
use std::{fmt, io, mem};

use self::format::Entry;
use self::writer::Writer;
use crate::data_dir::DataDirError;
use crate::fs::{File, FileSystem, is_failed_sync};
use klamm_model::lock;

pub use self::fs::JournaledFs;
pub(crate) use self::incomplete::incomplete_flag;
pub use self::replay::{accept_damage, check_damage, is_in_use};

/// The journal's directory in the data directory.
const JOURNAL_DIR: &str = "journal";
/// Beyond this size, a commit is limited by the disk's bandwidth, and writing everything twice no longer pays off.
const COMMIT_BYTES_MAX: usize = 2 << 20;
/// Limits the time and memory of a replay if trimming falls behind.
const JOURNAL_BYTES_MAX: usize = 128 << 20;
/// The unit in which a disk loses data.
const BLOCK_BYTES: usize = 4 << 10;

/// A pause in a gentle trim is this many times as long as the sync before it. All pauses together have a limit, since
/// the journal grows meanwhile, and a shutdown waits for the trim.
const TRIM_PAUSE_FACTOR: u32 = 4;
const TRIM_PAUSES_MAX: Duration = Duration::from_secs(1);

/// Bytes at the end of a file. Everything before them, and the file's name, must be synced or committed already. They
/// may be truncated later, but not overwritten.
#[derive(Debug)]
pub(crate) struct Appended {
    pub file: Arc<dyn File>,
    pub path: Arc<Path>,
    pub position: u64,
    pub bytes: Vec<u8>,
}

/// Learns whether a copy was committed. If it wasn't, its file must be synced instead.
pub(crate) type Waiter = Box<dyn FnOnce(bool) + Send>;

/// The journal of one data directory. Its locks are taken in the order of the fields.
pub struct Journal {
    fs: Arc<dyn FileSystem>,
    data_dir: PathBuf,
    trimming: Mutex<()>,
    next_writer: Mutex<()>,
    writer: Mutex<Writer>,
    /// Never locked during I/O.
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// The entries of the next commit.
    entries: Vec<u8>,
    waiters: Vec<Waiter>,
    /// The files that have copies, by their paths within the data directory.
    covered: BTreeMap<String, Covered>,
    /// The size of all copies that were ever added, and of those that were trimmed.
    added: usize,
    trimmed: usize,
}

#[derive(Clone)]
struct Covered {
    /// Stays open until it is synced, or the kernel could forget a write error.
    file: Option<Arc<dyn File>>,
    /// Where its last copy ends: in the file, and in terms of [`State::added`].
    end: u64,
    added: usize,
}

impl Covered {
    fn sync(&self) -> io::Result<()> {
        self.file.as_ref().map_or(Ok(()), |file| file.sync_data())
    }
}

impl Journal {
    /// Replays and removes what the last run has left, and starts an empty journal.
    pub(crate) fn open(
        fs: Arc<dyn FileSystem>,
        data_dir: &Path,
    ) -> Result<Arc<Journal>, DataDirError> {
        replay::replay(&*fs, data_dir)?;
        Ok(Arc::new(Journal {
            writer: Mutex::new(Writer::new(fs.clone(), data_dir)),
            fs,
            data_dir: data_dir.to_owned(),
            trimming: Mutex::default(),
            next_writer: Mutex::default(),
            state: Mutex::default(),
        }))
    }

    pub(crate) fn dir(&self) -> PathBuf {
        self.data_dir.join(JOURNAL_DIR)
    }

    /// The size of the copies that aren't trimmed yet.
    pub(crate) fn size_bytes(&self) -> usize {
        let state = lock(&self.state);
        state.added - state.trimmed
    }

    /// Adds a copy to the next commit, if there is room. Only the thread that writes and truncates the file may call it.
    pub(crate) fn add(&self, appended: Appended, waiter: Waiter) {
        let mut state = lock(&self.state);
        let size_before = state.entries.len();
        let has_room =
            size_before < COMMIT_BYTES_MAX && state.added - state.trimmed < JOURNAL_BYTES_MAX;
        let Some(name) = self.name_of(&appended.path).filter(|_| has_room) else {
            drop(state);
            return waiter(false);
        };
        let (position, bytes) = (appended.position, &appended.bytes[..]);
        Entry::Copy {
            name,
            position,
            bytes,
        }
        .encode(&mut state.entries);
        state.added += state.entries.len() - size_before;
        state.waiters.push(waiter);
        let covered = Covered {
            file: Some(appended.file),
            end: position + bytes.len() as u64,
            added: state.added,
        };
        state.covered.insert(name.to_owned(), covered);
    }

    /// Writes and syncs the copies that were added, and tells their waiters.
    pub(crate) fn commit(&self) -> io::Result<()> {
        self.commit_with(&mut self.writer())
    }

    fn commit_with(&self, writer: &mut Writer) -> io::Result<()> {
        let mut state = lock(&self.state);
        let (entries, waiters) = (mem::take(&mut state.entries), mem::take(&mut state.waiters));
        drop(state);
        if entries.is_empty() {
            return Ok(());
        }
        let committed = writer.commit(&entries);
        for waiter in waiters {
            waiter(committed.is_ok());
        }
        committed
    }

    /// Syncs all files that have copies, and drops these. Commits continue meanwhile. It works on a full disk.
    pub(crate) fn trim(&self) -> io::Result<()> {
        self.trim_with_pauses(Duration::ZERO)
    }

    /// The same with a pause after each sync, which leaves the disk and the cores to the commits (ADR 0027). It hurries
    /// once the journal is half full.
    pub(crate) fn trim_gently(&self) -> io::Result<()> {
        self.trim_with_pauses(TRIM_PAUSES_MAX)
    }

    fn trim_with_pauses(&self, together_max: Duration) -> io::Result<()> {
        let _trimming = lock(&self.trimming);
        let mut writer = self.writer();
        let added = lock(&self.state).added;
        match self.commit_with(&mut writer) {
            Err(error) if is_failed_sync(&error) => return Err(error),
            _ => {}
        }
        let finished = writer.finish();
        drop(writer);

        let covered = Vec::from_iter(lock(&self.state).covered.values().cloned());
        let pause_max = together_max.div_f64(covered.len().max(1) as f64);
        for covered in covered {
            let began = Instant::now();
            covered.sync()?;
            if self.size_bytes() < JOURNAL_BYTES_MAX / 2 {
                thread::sleep(pause_max.min(TRIM_PAUSE_FACTOR * began.elapsed()));
            }
        }
        // Dropping a file frees it in steps, between which commits go on.
        writer::remove_in_order(&*self.fs, &finished, drop)?;
        self.writer().record_removal(finished.len());

        let mut state = lock(&self.state);
        state.covered.retain(|_, covered| covered.added > added);
        state.trimmed = added;
        Ok(())
    }

    /// Empties the journal after the last append.
    pub(crate) fn close(&self) -> io::Result<()> {
        if self.size_bytes() > 0 {
            // It only speeds up the syncs, which report the errors.
            let _ = self.fs.write_back(&self.data_dir);
        }
        self.trim()
    }

    /// Syncs and closes the files that only the journal still has open.
    pub(crate) fn close_unused_files(&self) -> io::Result<()> {
        let is_unused = |file: &Arc<dyn File>| Arc::strong_count(file) == 1;
        for (name, unused) in self.find("", |it| it.file.as_ref().is_some_and(is_unused)) {
            unused.sync()?;
            match lock(&self.state).covered.get_mut(&name) {
                Some(covered) if covered.added == unused.added => covered.file = None,
                _ => {}
            }
        }
        Ok(())
    }

    /// Makes sure that no replay writes beyond `position` to this file, or to the files in this directory.
    fn forget(&self, path: &Path, position: u64) -> io::Result<()> {
        let Some(prefix) = self.name_of(path) else {
            return Ok(());
        };
        for (name, covered) in self.find(prefix, |covered| covered.end > position) {
            covered.sync()?;
            match self.commit_forget(&name) {
                Err(error) if !is_failed_sync(&error) => self.trim()?,
                committed => committed?,
            }
        }
        Ok(())
    }

    fn commit_forget(&self, name: &str) -> io::Result<()> {
        let mut writer = self.writer();
        let mut entry = Vec::new();
        Entry::Forget { name }.encode(&mut entry);
        // A replay can't tell damage at the end from a torn commit, and ignores it. So the entry is committed again in a
        // later block of the file.
        let padding = entry.repeat(BLOCK_BYTES.div_ceil(entry.len()));
        for entries in [&entry, &padding, &entry] {
            lock(&self.state).entries.extend_from_slice(entries);
            self.commit_with(&mut writer)?;
        }
        lock(&self.state).covered.remove(name);
        Ok(())
    }

    /// The matching files at or below a path.
    fn find(&self, prefix: &str, matches: impl Fn(&Covered) -> bool) -> Vec<(String, Covered)> {
        lock(&self.state)
            .covered
            .range::<str, _>((Bound::Included(prefix), Bound::Unbounded))
            .take_while(|(name, _)| name.starts_with(prefix))
            .filter(|(name, covered)| matches(covered) && Path::new(name).starts_with(prefix))
            .map(|(name, covered)| (name.clone(), covered.clone()))
            .collect()
    }

    /// A mutex alone isn't fair: the thread that commits would get it again and again.
    fn writer(&self) -> MutexGuard<'_, Writer> {
        let _next = lock(&self.next_writer);
        lock(&self.writer)
    }

    fn name_of<'a>(&self, path: &'a Path) -> Option<&'a str> {
        path.strip_prefix(&self.data_dir).ok()?.to_str()
    }
}

impl fmt::Debug for Journal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Journal").field(&self.data_dir).finish()
    }
}
