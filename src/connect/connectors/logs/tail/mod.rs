//! [`Tail`]: follows files through rotations. It has no clock, and reaches files only through a [`Disk`].
//!
//! Neither an inode nor a checksum identifies a file: inodes are reused, and files begin alike. So a [`Cursor`] has both.
//! It stays with its inode while the bytes before its position are unchanged, which each read checks. Otherwise it is
//! lost, and looks for those bytes in the new files that have the name of a rotation: the copy of `copytruncate`, or a
//! compressed file.
//!
//! A *series* is a file with its rotations.
//!
//! - [`listing`] finds the files.
//! - [`identify`] follows their inodes.
//! - [`replacement`] and [`copies`] compare the content of the rest, and [`start`] makes new cursors.
//! - [`namesakes`] finds the logs that are only named like rotations.
//! - [`read`] reads them in order, up to their [`padding`], after a first [`glimpse`].
//! - [`problems`] decides when to report one that can't be read.

mod candidate;
mod copies;
mod glimpse;
mod identify;
mod listing;
mod namesakes;
mod padding;
mod problems;
mod read;
mod replacement;
mod start;

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet, VecDeque};
use std::io;
use std::time::Duration;

use klamm_connect::{Result, Text};

use super::content::{Content, Mark, changed};
use super::cursor::Cursor;
use super::disk::{Disk, Identity, Stat};
use super::lines::Format;
use super::names::{self, Compression};
use super::selection::Selection;
use candidate::Unidentified;
use padding::Padding;
use problems::{Postponed, Problems};

/// How long the first scan is repeated while files are changing their names or can't be read.
const BEGINNING_MAX: Duration = Duration::from_secs(10);

/// A cursor's number. Those of forgotten cursors are used again.
pub type CursorId = u64;

/// What to read, and how.
#[derive(Clone)]
pub struct Rules {
    pub selection: Selection,
    /// Where rotations are moved to: an absolute path, or one that begins in each file's directory.
    pub rotation_directory: Option<String>,
    pub format: Format,
    /// How long a file has to stay unchanged until its last line is delivered without a line break.
    pub line_timeout: Option<Duration>,
    /// How long it has to stay unchanged until a multi-line entry is considered complete.
    pub entry_timeout: Duration,
    pub open_files_max: usize,
    pub batch_entries_max: usize,
    pub tolerates_unreadable_files: bool,
}

/// What to do with the files that are there when their pattern is used for the first time.
pub struct Beginning {
    /// What was selected before.
    pub previous: Selection,
    pub start: Start,
}

#[derive(Clone, Copy)]
pub enum Start {
    /// At the line that contains this byte.
    At(u64),
    End,
}

/// What has to be committed together.
#[derive(Default)]
pub struct Output {
    /// Entries, with the path to which they were written.
    pub entries: Vec<(Text, Vec<Text>)>,
    /// The cursors that have changed or were forgotten.
    pub changed: BTreeSet<CursorId>,
}

pub struct Tail {
    rules: Rules,
    disk: Box<dyn Disk>,
    /// The time of the current call, from any fixed point.
    now: Duration,
    /// Nothing is read or committed until it has been applied.
    beginning: Option<Beginning>,
    files: BTreeMap<CursorId, Followed>,
    /// All ids below it are in use.
    used_ids_end: CursorId,
    /// At most [`Rules::open_files_max`] between two reads.
    open: BTreeMap<CursorId, Content>,
    changed: BTreeSet<CursorId>,
    /// The files of the last scan.
    listed: HashMap<String, Identity>,
    /// The directories in which it has found them.
    directories: HashSet<String>,
    /// The aliases of the last scan, each with the path of its file.
    aliases: BTreeMap<String, String>,
    /// The series whose names have differed between the last scans, since when, and how many times in a row.
    unsettled: HashMap<String, (Duration, u32)>,
    unidentified: HashMap<Identity, Unidentified>,
    /// The series that have something to read, each with its oldest file first. They take turns.
    queue: VecDeque<VecDeque<CursorId>>,
    /// The series that is read first after the next scan.
    turn: String,
    problems: Problems,
}

/// A cursor, and what is known of its file.
struct Followed {
    cursor: Cursor,
    /// [`names::series`] of the origin.
    series: String,
    state: State,
    stat: Stat,
    padding: Option<Padding>,
    /// Where the file ended before the last listing, while none of it has been read.
    glimpse: Option<Mark>,
    /// When the file was last seen to change.
    changed_at: Duration,
    /// When it is read next.
    due_at: Option<Duration>,
    /// Set if it was renamed to another selected path, which becomes the origin when the file has been read to its end.
    next_origin: Option<String>,
    /// How many listings have had nothing at its path since it has left, or the maximum once another file has followed it.
    absences: u8,
    /// Whether it was found under this name, and neither renamed nor copied from a file that was being read.
    is_unrelated: bool,
    warned_at: Option<Duration>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    /// From the offsets, and not yet looked for.
    Stored,
    /// At its path.
    Present,
    /// Deleted or moved out of sight, but still open.
    Detached,
    /// Its copy is looked for in the next scan.
    Lost(Loss),
    /// No copy was found. The cursor is kept for a while from this time on, in case its file returns.
    Gone(Duration),
    /// Gone with all files of its directory, whose file system may not be mounted. The cursor is kept for longer.
    Unmounted(Duration),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Loss {
    /// The inode has other content now.
    Truncated,
    Removed,
    RemovedWhileStopped,
    /// Its directory has files again, but not this one.
    RemovedWhileUnmounted,
}

impl Tail {
    /// Continues at the cursors. The time starts at 0.
    pub fn new(
        rules: Rules,
        disk: Box<dyn Disk>,
        cursors: Vec<(CursorId, Cursor)>,
        beginning: Option<Beginning>,
    ) -> Tail {
        let (selected, deselected): (Vec<_>, Vec<_>) =
            (cursors.into_iter()).partition(|(_, cursor)| rules.selection.matches(&cursor.origin));
        Tail {
            problems: Problems::new(rules.tolerates_unreadable_files),
            rules,
            disk,
            now: Duration::ZERO,
            beginning,
            files: (selected.into_iter())
                .map(|(id, cursor)| (id, Followed::new(cursor)))
                .collect(),
            used_ids_end: 0,
            open: BTreeMap::new(),
            changed: deselected.into_iter().map(|(id, _)| id).collect(),
            listed: HashMap::new(),
            directories: HashSet::new(),
            aliases: BTreeMap::new(),
            unsettled: HashMap::new(),
            unidentified: HashMap::new(),
            queue: VecDeque::new(),
            turn: String::new(),
        }
    }

    /// Looks for new, changed and renamed files. Fails if one has been unreadable for too long.
    pub fn scan(&mut self, now: Duration) -> Result<()> {
        self.now = now;
        self.problems.begin_scan(now);
        let mut undecided = self.identify();
        if !undecided.is_empty() {
            undecided = self.identify();
        }
        if self.take_glimpses() {
            undecided = self.identify();
        }
        self.problems.check()?;
        if (undecided.is_empty() && !self.problems.is_waiting()) || now >= BEGINNING_MAX {
            self.beginning = None;
        }
        if self.has_begun() {
            self.plan_reads(&undecided);
        }
        Ok(())
    }

    /// Whether the [`Beginning`] has been applied.
    pub fn has_begun(&self) -> bool {
        self.beginning.is_none()
    }

    /// Whether there is nothing to read before the next scan.
    pub fn is_idle(&self) -> bool {
        self.queue.is_empty()
    }

    pub fn cursor(&self, id: CursorId) -> Option<&Cursor> {
        self.files.get(&id).map(|file| &file.cursor)
    }

    pub fn cursors(&self) -> impl Iterator<Item = &Cursor> {
        self.files.values().map(|file| &file.cursor)
    }

    /// The cursor of a file that hasn't been rotated, truncated or removed.
    pub fn current(&self) -> Option<&Cursor> {
        let mut files = self.files.values();
        files
            .find(|file| file.is_current())
            .map(|file| &file.cursor)
    }

    /// What users should know, since the last call.
    pub fn take_warnings(&mut self) -> Vec<String> {
        self.problems.take_warnings()
    }

    /// Names and values for monitoring.
    pub fn gauges(&self) -> [(&'static str, u64); 3] {
        let readable = || self.files.values().filter(|file| file.is_readable());
        [
            ("files", readable().count() as u64),
            ("unreadable_files", self.problems.reported() as u64),
            ("lag_bytes", readable().map(Followed::unread_bytes).sum()),
        ]
    }

    #[cfg(test)]
    pub fn open_files(&self) -> usize {
        self.open.len()
    }

    fn file_mut(&mut self, id: CursorId) -> &mut Followed {
        self.files.get_mut(&id).expect("the cursor exists")
    }

    fn forget(&mut self, id: CursorId) {
        self.files.remove(&id);
        self.used_ids_end = self.used_ids_end.min(id);
        self.open.remove(&id);
        self.changed.insert(id);
    }

    fn lose(&mut self, id: CursorId, loss: Loss) {
        self.file_mut(id).state = State::Lost(loss);
        self.open.remove(&id);
    }

    /// Opens the file that a scan has seen, unless another one has taken its name.
    fn open_listed(&self, path: &str, stat: &Stat) -> io::Result<Content> {
        let file = self.disk.open(path)?;
        let Stat { inode, created, .. } = file.stat()?;
        if inode != stat.inode
            || stat
                .created
                .zip(created)
                .is_some_and(|(listed, opened)| listed != opened)
        {
            return Err(changed());
        }
        Content::new(file, names::compression(path))
    }

    /// Runs an operation on a cursor's file, which stays open if there is room.
    fn with_content<T>(
        &mut self,
        id: CursorId,
        operation: impl FnOnce(&mut Tail, &mut Content) -> io::Result<T>,
    ) -> io::Result<T> {
        let file = &self.files[&id];
        let mut content = match self.open.remove(&id) {
            Some(content) => content,
            None => self.open_listed(&file.cursor.path, &file.stat)?,
        };
        let result = operation(self, &mut content);
        let file = &self.files[&id];
        // A decompressor takes memory, and is of no use after an error.
        let is_spent = content.is_compressed() && (result.is_err() || file.cursor.finished);
        if file.is_readable() && !is_spent {
            self.open.insert(id, content);
            self.close_surplus();
        }
        result
    }

    /// Reads from a cursor's file. `None` if it has been reported as unreadable.
    fn inspect<T>(
        &mut self,
        id: CursorId,
        read: impl FnOnce(&mut Content) -> io::Result<T>,
    ) -> Result<Option<T>, Postponed> {
        let result = self.with_content(id, |_, content| read(content));
        let Followed { cursor, stat, .. } = &self.files[&id];
        self.problems.note(&cursor.path, stat.size, result)
    }

    /// Closes the files that are least likely to be needed.
    fn close_surplus(&mut self) {
        while self.open.len() > self.rules.open_files_max {
            let least_needed = self.open.iter().min_by_key(|(id, content)| {
                let file = &self.files[id];
                let is_costly = file.state == State::Detached || content.is_compressed();
                let has_unread = file.unread_bytes() > 0;
                (
                    has_unread && is_costly,
                    has_unread,
                    is_costly,
                    file.changed_at,
                )
            });
            let id = *least_needed.expect("some are open").0;
            self.open.remove(&id);
            if self.files[&id].state == State::Detached {
                self.lose(id, Loss::Removed);
            }
        }
    }
}

impl Followed {
    fn new(cursor: Cursor) -> Followed {
        Followed {
            series: names::series(&cursor.origin),
            state: State::Stored,
            stat: Stat {
                modified: cursor.modified,
                size: cursor.size,
                ..Stat::default()
            },
            cursor,
            changed_at: Duration::ZERO,
            padding: None,
            glimpse: None,
            due_at: None,
            next_origin: None,
            absences: 0,
            is_unrelated: false,
            warned_at: None,
        }
    }

    fn is_readable(&self) -> bool {
        matches!(self.state, State::Present | State::Detached)
    }

    fn is_lost(&self) -> bool {
        matches!(self.state, State::Lost(_))
    }

    fn is_current(&self) -> bool {
        self.state == State::Present && !self.cursor.is_rotated()
    }

    fn compression(&self) -> Option<Compression> {
        names::compression(&self.cursor.path)
    }

    /// A compressed file counts with its whole size until it is finished.
    fn unread_bytes(&self) -> u64 {
        match self.compression() {
            _ if self.cursor.finished => 0,
            Some(_) => self.stat.size,
            None => self.text_size().saturating_sub(self.cursor.position),
        }
    }

    /// Notes the file's metadata, and makes it due if it has changed.
    fn observe(&mut self, stat: Stat, now: Duration) {
        if (stat.size, stat.modified) != (self.stat.size, self.stat.modified) {
            (self.changed_at, self.due_at) = (now, Some(now));
        }
        self.stat = stat;
    }
}
