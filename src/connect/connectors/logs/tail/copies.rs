//! Decides by their content what the new files of a series are: the continuation of a lost cursor, a copy whose original
//! is still being read, or new.

use std::cmp::Reverse;
use std::time::Duration;

use super::candidate::Candidate;
use super::identify::Series;
use super::problems::Postponed;
use super::{CursorId, Loss, State, Tail};
use crate::logs::content::Mark;
use crate::logs::cursor::Cursor;
use crate::logs::names;

/// Files that agree in this many bytes don't do so because they begin with the same banner.
pub const UNMISTAKABLE_BYTES: u64 = 64 * 1024;
/// How long the original of a finished copy may take to be truncated.
const COPY_WAIT: Duration = Duration::from_secs(60);

/// What a candidate is to the files that are being read.
#[derive(PartialEq, Eq)]
enum Kinship {
    Unrelated,
    /// It is a copy of one. It gets that file's cursor when the file is truncated or removed.
    Copy,
    /// It is a copy of what has been read, and the original stays.
    Backup,
}

impl Tail {
    pub(super) fn decide(&mut self, mut series: Series) -> Result<(), Postponed> {
        self.follow_replacements(&mut series)?;
        self.find_copies(&mut series)?;
        // Originals come before their possible copies.
        let mut candidates = std::mem::take(&mut series.candidates);
        candidates.sort_by_key(|it| (it.is_rotated, names::compression(&it.path).is_some()));
        for candidate in &candidates {
            let kinship = match self.kinship(candidate, &series.cursors) {
                Err(Postponed) if self.is_history(candidate) => Kinship::Unrelated,
                other => other?,
            };
            // A comparison may have closed a deleted file to make room. Its cursor has to look for a copy first.
            if candidate.is_rotated && series.cursors.iter().any(|id| self.files[id].is_lost()) {
                return Err(Postponed);
            }
            if kinship == Kinship::Backup {
                let Candidate { path, origin, .. } = candidate;
                let message = format!("{path} isn't read, since it is a copy of {origin}");
                self.problems.warn(message);
            }
            if kinship != Kinship::Copy {
                let is_skipped = kinship == Kinship::Backup || self.is_history(candidate);
                let mark = match is_skipped {
                    true => self.mark_after(candidate),
                    false => self.first_mark(candidate)?,
                };
                let id = self.add(candidate, mark);
                series.cursors.push(id);
                if !is_skipped {
                    self.judge_new_file(id);
                }
            }
        }
        Ok(())
    }

    fn find_copies(&mut self, series: &mut Series) -> Result<(), Postponed> {
        let mut lost: Vec<_> = series
            .cursors
            .iter()
            .copied()
            .filter(|id| self.files[id].is_lost())
            .collect();
        // A cursor that has read only a banner fits many files, so it chooses last.
        lost.sort_by_key(|id| Reverse(self.files[id].cursor.position));
        let has_rotations = series.candidates.iter().any(|it| it.is_rotated);
        for id in lost {
            match self.find_copy(id, series)? {
                Some((index, mark)) => self.continue_in(id, &series.candidates.remove(index), mark),
                None => self.give_up(id, has_rotations),
            }
        }
        series.cursors.retain(|id| self.files.contains_key(id));
        Ok(())
    }

    /// The candidate in which a lost cursor continues, and where.
    fn find_copy(
        &mut self,
        id: CursorId,
        series: &Series,
    ) -> Result<Option<(usize, Mark)>, Postponed> {
        let cursor = self.files[&id].cursor.clone();
        let mark = cursor.mark();
        let rotated = || {
            let candidates = series.candidates.iter().enumerate();
            candidates.filter(|(_, candidate)| candidate.is_rotated && mark.position > 0)
        };
        for (index, candidate) in rotated() {
            if self.candidate_contains(candidate, &mark)? {
                // With more content, it may be another file that begins alike.
                let is_exact = self.end_of(candidate)? == Some(mark);
                if is_exact
                    || (!cursor.finished
                        && self.kinship(candidate, &series.cursors)? != Kinship::Copy)
                {
                    return Ok(Some((index, mark)));
                }
            }
        }
        // The original may have been written to and read after it was copied. A later file would have a later time.
        for (index, candidate) in rotated()
            .rev()
            .filter(|(_, it)| it.stat.modified <= cursor.modified)
        {
            let head = self.head_of(candidate)?;
            if head.is_some_and(|head| {
                head.len() < Mark::covered(mark.position) || mark.has_head(&head)
            }) && let Some(end) = self
                .end_of(candidate)?
                .filter(|end| end.position < mark.position)
            {
                return Ok(Some((index, end)));
            }
        }
        Ok(None)
    }

    pub(super) fn continue_in(&mut self, id: CursorId, candidate: &Candidate, mark: Mark) {
        self.open.remove(&id);
        self.attach(id, &candidate.path, &candidate.stat);
        let end = self
            .unidentified
            .remove(&candidate.stat.identity())
            .and_then(|it| it.end);
        let cursor = &mut self.file_mut(id).cursor;
        cursor.move_to(mark);
        (cursor.size, cursor.modified) = (candidate.stat.size, candidate.stat.modified);
        cursor.finished = names::compression(&candidate.path).is_some() && end == Some(mark);
        self.changed.insert(id);
    }

    /// Reports and retires a lost cursor without a copy. One that has read nothing can't recognise its copy, which is
    /// then read as a new rotation.
    fn give_up(&mut self, id: CursorId, has_rotations: bool) {
        let file = &self.files[&id];
        let Cursor { path, position, .. } = &file.cursor;
        let is_truncated = file.state == State::Lost(Loss::Truncated);
        let event = if is_truncated {
            "truncated or overwritten"
        } else {
            "removed"
        };
        let was_unwatched = file.state != State::Lost(Loss::Removed) && !file.cursor.is_rotated();
        let was_reported = file.state == State::Lost(Loss::RemovedWhileUnmounted);
        let was_replaced = file.cursor.finished && self.listed.contains_key(path);
        // The size of a truncated file is that of its new content, and a padded file may have grown by more padding.
        let unread = match (is_truncated || file.cursor.padding > 0) && !file.cursor.finished {
            true => {
                (file.cursor.size.saturating_sub(file.cursor.padding)).saturating_sub(*position)
            }
            false => file.unread_bytes(),
        };
        let consequence = match unread {
            _ if was_reported || was_replaced => None,
            _ if *position == 0 && has_rotations => None,
            0 if !was_unwatched && (file.cursor.finished || file.stat.size <= file.cursor.size) => {
                None
            }
            0 => Some("anything that was written after that is lost".into()),
            _ if *position == 0 => Some("all of its text is lost".into()),
            unread => Some(format!("at least {unread} more bytes are lost")),
        };
        if let Some(consequence) = consequence {
            self.problems.warn(format!(
                "{path} was {event} after {position} bytes had been read, \
                 and no copy of it was found; {consequence}"
            ));
        }
        if is_truncated || was_reported || was_replaced || *position == 0 {
            self.forget(id);
        } else if !self
            .directories
            .contains(names::directory(&file.cursor.origin))
        {
            self.file_mut(id).state = State::Unmounted(self.now);
        } else if file.cursor.created == 0 {
            // If it returned, it couldn't be told from a new file with the same inode.
            self.forget(id);
        } else {
            self.file_mut(id).state = State::Gone(self.now);
        }
    }

    /// Compares a rotated file with those from which it may have been copied.
    fn kinship(
        &mut self,
        candidate: &Candidate,
        cursors: &[CursorId],
    ) -> Result<Kinship, Postponed> {
        if !candidate.is_rotated {
            return Ok(Kinship::Unrelated);
        }
        for &id in cursors {
            let Some(file) = self.files.get(&id) else {
                continue;
            };
            let is_twin = file.state == State::Present
                && names::uncompressed(&file.cursor.path) == names::uncompressed(&candidate.path);
            let is_original = file.state == State::Detached
                || (file.is_current() && file.cursor.origin == candidate.origin);
            if !is_twin && !is_original {
                continue;
            }
            let mark = file.cursor.mark();
            let kinship = self.compare(candidate, id, is_twin)?;
            // The comparison is void if the file was truncated before it.
            match self.inspect(id, |it| Ok(it.is_compressed() || it.contains(&mark)?))? {
                Some(true) if kinship != Kinship::Unrelated => return Ok(kinship),
                Some(false) => {
                    self.lose(id, Loss::Truncated);
                    return Err(Postponed);
                }
                _ => {}
            }
        }
        Ok(Kinship::Unrelated)
    }

    /// Twins have the same name, except that one is compressed.
    fn compare(
        &mut self,
        candidate: &Candidate,
        id: CursorId,
        is_twin: bool,
    ) -> Result<Kinship, Postponed> {
        let file = &self.files[&id];
        let may_stay = file.is_current() && !is_twin;
        // Only a current file's times say when its content was written. A copy may be younger than its compressed twin,
        // to which logrotate gives the time of the original.
        let first_write = file
            .stat
            .created
            .map(|created| created.min(file.stat.modified));
        if may_stay && Some(candidate.stat.modified) < first_write {
            return Ok(Kinship::Unrelated);
        }
        let (is_compressed, position) = (file.compression().is_some(), file.cursor.position);
        // An older candidate may be an earlier file that had nothing but the banner.
        let is_newer = candidate.stat.modified >= file.cursor.first_modified;
        let Some(head) = self.head_of(candidate)? else {
            return Ok(Kinship::Unrelated);
        };
        let head = &head[..self.rules.format.charset.unpadded_len(&head)];
        if self.inspect(id, |it| Ok(it.head()?.starts_with(head)))? != Some(true) {
            return Ok(Kinship::Unrelated);
        }
        let has_waited = self.known(candidate).changed_at + COPY_WAIT <= self.now;
        // Spares decompressing a file again and again while it is being written.
        if is_twin && (is_compressed || !has_waited) {
            return Ok(Kinship::Copy);
        }
        let Some(end) = self.end_of(candidate)? else {
            return Ok(Kinship::Unrelated);
        };
        Ok(match self.inspect(id, |it| it.contains(&end))? {
            Some(true) if !has_waited || !may_stay || position < end.position => Kinship::Copy,
            Some(true) if is_newer || end.position >= UNMISTAKABLE_BYTES => Kinship::Backup,
            _ => Kinship::Unrelated,
        })
    }
}
