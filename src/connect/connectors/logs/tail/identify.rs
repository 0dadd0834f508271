//! Decides which cursor belongs to which file.
//!
//! A directory can't be listed atomically. So a series gets new cursors, and its lost ones look for their copies, only
//! when two listings in a row agree on its names. A copy is made before its original goes, so the second listing has it.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::time::Duration;

use super::candidate::Candidate;
use super::copies::UNMISTAKABLE_BYTES;
use super::listing::Listing;
use super::problems::Postponed;
use super::{CursorId, Followed, Loss, State, Tail};
use crate::logs::cursor::Cursor;
use crate::logs::disk::{Identity, Stat};
use crate::logs::names;

/// A series whose names change with each listing for this long is decided nevertheless. No rotation is that busy, but a
/// spool of files with dates in their names may be.
const UNSETTLED_MAX: Duration = Duration::from_secs(5);
const UNSETTLED_LISTINGS_MAX: u32 = 20;
/// How long a deleted file stays open after its last change. Its writer may not have noticed.
pub const DETACHED_WAIT: Duration = Duration::from_secs(30);
/// How long a cursor is kept without its file, which may be moved back.
const GONE_WAIT: Duration = Duration::from_secs(600);
/// How long it is kept while its directory has no files.
const UNMOUNTED_WAIT: Duration = Duration::from_secs(7 * 24 * 3600);

/// The files of one series, while it is being decided.
#[derive(Default)]
pub struct Series {
    pub cursors: Vec<CursorId>,
    /// Oldest first.
    pub candidates: Vec<Candidate>,
}

impl Tail {
    /// Lists the files, and updates the cursors. Returns the series that need another listing.
    pub(super) fn identify(&mut self) -> BTreeSet<String> {
        let mut listing = self.list();
        self.note_changed_names(&listing);
        let origins: HashSet<String> = self.cursors().map(|it| it.origin.clone()).collect();
        let mut undecided = self.follow_inodes(&mut listing, &origins);
        for (name, &(since, listings)) in &self.unsettled {
            match listings < UNSETTLED_LISTINGS_MAX || self.now < since + UNSETTLED_MAX {
                true => undecided.insert(name.clone()),
                false => undecided.remove(name),
            };
        }

        let identities: HashSet<Identity> = listing.files.values().map(Stat::identity).collect();
        self.unidentified.retain(|it, _| identities.contains(it));
        for (name, series) in self.series_to_decide(listing, &origins) {
            if undecided.contains(&name) || self.decide(series).is_err() {
                undecided.insert(name);
            }
        }
        undecided
    }

    fn note_changed_names(&mut self, listing: &Listing) {
        let files = listing.files.iter();
        let listed: HashMap<_, _> = files
            .map(|(path, stat)| (path.clone(), stat.identity()))
            .collect();
        let new = listed
            .iter()
            .filter(|(path, it)| self.listed.get(*path) != Some(it));
        let old = self
            .listed
            .iter()
            .filter(|(path, _)| !listed.contains_key(*path));
        let unsettled = new.chain(old).map(|(path, _)| {
            let series = names::series(self.aliased_origin(path).unwrap_or(path));
            let &(since, listings) = self.unsettled.get(&series).unwrap_or(&(self.now, 0));
            (series, (since, listings.saturating_add(1)))
        });
        self.unsettled = unsettled.collect();
        if !self.unsettled.is_empty() {
            let directories = listed.keys().map(|path| names::directory(path).into());
            self.directories = directories.collect();
        }
        self.listed = listed;
    }

    /// Finds each cursor's inode, and removes those files from the listing. Returns the series that have lost a file.
    fn follow_inodes(
        &mut self,
        listing: &mut Listing,
        origins: &HashSet<String>,
    ) -> BTreeSet<String> {
        let mut taken = HashSet::new();
        let mut moved = Vec::new();
        for (&id, file) in &mut self.files {
            match listing.files.get(&file.cursor.path) {
                Some(stat)
                    if file.state == State::Present
                        && stat.identity() == file.stat.identity()
                        && (self.open.contains_key(&id)
                            || file.may_be(&file.cursor.path, stat)) =>
                {
                    file.observe(*stat, self.now);
                    taken.insert(stat.identity());
                }
                _ if file.state == State::Lost(Loss::Truncated) => {}
                _ if file.state != State::Detached
                    && listing.is_uncertain_of(&file.cursor.path) => {}
                _ => moved.push(id),
            }
        }
        listing
            .files
            .retain(|_, stat| !taken.contains(&stat.identity()));

        let mut by_inode: HashMap<u64, Vec<(&String, &Stat)>> = HashMap::new();
        for (path, stat) in &listing.files {
            by_inode.entry(stat.inode).or_default().push((path, stat));
        }
        // If two cursors have the same inode, the one that has read more is less likely to match by chance.
        moved.sort_by_key(|id| Reverse(self.files[id].cursor.position));
        let mut undecided = BTreeSet::new();
        for id in moved {
            let file = &self.files[&id];
            let (series, state) = (file.series.clone(), file.state);
            let same_inode = by_inode.get(&file.cursor.inode).into_iter().flatten();
            let found = same_inode
                .filter(|(_, stat)| !taken.contains(&stat.identity()))
                .filter(|(path, stat)| match self.open.contains_key(&id) {
                    true => stat.identity() == file.stat.identity(),
                    false => file.may_be(path, stat),
                })
                .max_by_key(|(path, _)| **path == file.cursor.path);
            match found {
                Some((path, stat)) => {
                    if self.follow_to(id, path, stat, origins).is_err() {
                        undecided.insert(series.clone());
                    }
                    if self.files[&id].state != State::Lost(Loss::Truncated) {
                        taken.insert(stat.identity());
                    }
                }
                None => self.miss(id),
            }
            let new_state = self.files.get(&id).map(|file| file.state);
            if matches!(new_state, Some(State::Lost(_))) && new_state != Some(state) {
                undecided.insert(series);
            }
        }
        listing
            .files
            .retain(|_, stat| !taken.contains(&stat.identity()));
        undecided
    }

    /// Moves a cursor to the name that its inode has now, unless the content has changed.
    fn follow_to(
        &mut self,
        id: CursorId,
        path: &str,
        stat: &Stat,
        origins: &HashSet<String>,
    ) -> Result<(), Postponed> {
        let cursor = &self.files[&id].cursor;
        let is_unmodified = (cursor.size, cursor.modified) == (stat.size, stat.modified);
        let is_intact = (is_unmodified && cursor.created != 0) || {
            let contains =
                (self.open_listed(path, stat)).and_then(|mut it| it.contains(&cursor.mark()));
            self.problems.note(path, stat.size, contains)? != Some(false)
        };
        if !is_intact {
            self.lose(id, Loss::Truncated);
            return Ok(());
        }
        let origin = self
            .origin_of(path, origins)
            .filter(|_| path != cursor.origin);
        self.attach(id, path, stat);
        let file = self.file_mut(id);
        file.next_origin = origin.filter(|origin| *origin != file.cursor.origin);
        Ok(())
    }

    /// A cursor's inode isn't in the listing.
    fn miss(&mut self, id: CursorId) {
        let now = self.now;
        let stat = self.open.get(&id).and_then(|content| content.stat().ok());
        let Cursor { path, origin, .. } = &self.files[&id].cursor;
        let is_absent = !self.listed.contains_key(path) && !self.listed.contains_key(origin);
        let is_mounted = self.directories.contains(names::directory(origin));
        let file = self.file_mut(id);
        file.absences = file.absences.saturating_add(is_absent.into());
        match (file.state, stat) {
            (State::Stored, _) => {
                // Its path may have been vacant for any length of time.
                file.absences = u8::MAX;
                self.lose(id, Loss::RemovedWhileStopped);
            }
            (State::Present, Some(stat)) => {
                file.observe(stat, now);
                (file.state, file.changed_at, file.due_at) = (State::Detached, now, Some(now));
            }
            (State::Detached, Some(stat)) => {
                file.observe(stat, now);
                if file.due_at.is_none() && now >= file.changed_at + DETACHED_WAIT {
                    self.lose(id, Loss::Removed);
                }
            }
            (State::Present | State::Detached, None) => self.lose(id, Loss::Removed),
            (State::Gone(since), _) if now >= since + GONE_WAIT => self.forget(id),
            (State::Unmounted(_), _) if is_mounted => self.lose(id, Loss::RemovedWhileUnmounted),
            (State::Unmounted(since), _) if now >= since + UNMOUNTED_WAIT => self.forget(id),
            (State::Gone(_) | State::Unmounted(_) | State::Lost(_), _) => {}
        }
    }

    /// The series that have a new file or a lost cursor.
    fn series_to_decide(
        &self,
        listing: Listing,
        origins: &HashSet<String>,
    ) -> BTreeMap<String, Series> {
        let mut all: BTreeMap<String, Series> = BTreeMap::new();
        let mut seen = HashSet::new();
        let compressed = self.files.values().filter(|it| it.compression().is_some());
        let decompressed: HashSet<_> = compressed
            .map(|it| names::uncompressed(&it.cursor.path))
            .collect();
        for (path, stat) in listing.files {
            // A file may have several names.
            if let Some(origin) = self
                .origin_of(&path, origins)
                .filter(|_| seen.insert(stat.identity()))
            {
                let name = names::series(&origin);
                let is_rotated = path != origin || (path != name && decompressed.contains(&*path));
                let candidate = Candidate {
                    path,
                    stat,
                    origin,
                    is_rotated,
                };
                all.entry(name).or_default().candidates.push(candidate);
            }
        }
        for file in self.files.values().filter(|file| file.is_lost()) {
            all.entry(file.series.clone()).or_default();
        }
        for (&id, file) in &self.files {
            if let Some(series) = all.get_mut(&file.series) {
                series.cursors.push(id);
            }
        }
        for series in all.values_mut() {
            series.candidates.sort_by(|a, b| {
                (a.stat.modified, names::age_order(&a.path))
                    .cmp(&(b.stat.modified, names::age_order(&b.path)))
            });
        }
        all
    }

    /// Makes a cursor continue in this file.
    pub(super) fn attach(&mut self, id: CursorId, path: &str, stat: &Stat) {
        let now = self.now;
        let file = self.file_mut(id);
        let before = file.cursor.clone();
        let Cursor { size, modified, .. } = before;
        file.cursor.finished &= (size, modified) == (stat.size, stat.modified);
        file.is_unrelated &= file.cursor.path == path;
        file.cursor.path = path.into();
        (file.cursor.inode, file.cursor.created) = (stat.inode, stat.created.unwrap_or(0));
        if file.state != State::Present {
            (file.state, file.changed_at, file.absences) = (State::Present, now, 0);
            file.padding = None;
        }
        file.observe(*stat, now);
        file.due_at = Some(now);
        if file.cursor != before {
            self.changed.insert(id);
        }
    }
}

impl Followed {
    /// Whether a file with the cursor's inode may be the same, although the inode may have been free meanwhile. Devices
    /// aren't compared, since their numbers change when a machine restarts.
    fn may_be(&self, path: &str, stat: &Stat) -> bool {
        match (self.cursor.created, stat.created) {
            (0, _) | (_, None) => {
                let is_modified =
                    (stat.size, stat.modified) != (self.stat.size, self.stat.modified);
                let is_plausible = match names::series(path) == self.series {
                    // If it is the same file nevertheless, it is found as its own copy.
                    true => !(self.cursor.is_rotated() && is_modified),
                    false => path == self.cursor.path,
                };
                is_plausible || self.cursor.position >= UNMISTAKABLE_BYTES
            }
            (known, Some(created)) => known == created,
        }
    }
}
