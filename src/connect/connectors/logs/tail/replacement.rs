//! Recognises a file that is replaced by a longer version of itself, as editors, `rsync` and `cp` do it.
//!
//! The new file then begins with all of the old one. But so does a new log after one that had only its banner. Therefore a
//! small file counts as replaced only if nothing suggests a rotation, and the new one has taken its place at once. Or it was
//! restored from a backup, with its size and modification time.

use std::collections::HashMap;
use std::time::Duration;

use super::candidate::Candidate;
use super::copies::UNMISTAKABLE_BYTES;
use super::identify::Series;
use super::problems::Postponed;
use super::{CursorId, Followed, Loss, State, Tail};
use crate::logs::content::Mark;
use crate::logs::names;

/// A scan may fall between the removal of a file and the creation of its replacement. It lists the files twice.
const ABSENCES_MAX: u8 = 2;
/// A file that may be an incomplete replacement is waited for until it has been unchanged for this long, up to a limit.
const REWRITE_PAUSE: Duration = Duration::from_secs(1);
const REWRITE_MAX: Duration = Duration::from_secs(60);

impl Tail {
    /// Removes the replacements from the candidates.
    pub(super) fn follow_replacements(&mut self, series: &mut Series) -> Result<(), Postponed> {
        let predecessors = self.predecessors(&series.cursors);
        let rotations = series.candidates.iter().filter(|it| it.is_rotated).count();
        for index in (0..series.candidates.len()).rev() {
            let candidate = &series.candidates[index];
            let Some(&id) = predecessors.get(&candidate.path) else {
                continue;
            };
            let is_alone = rotations == usize::from(candidate.is_rotated);
            let end = self.replaced_part(id, candidate, is_alone)?;
            self.file_mut(id).absences = u8::MAX;
            if let Some(end) = end {
                let candidate = series.candidates.remove(index);
                self.replace(id, end, &candidate, &mut series.cursors);
            }
        }
        Ok(())
    }

    /// The paths that files have left, each with the cursor of the last of them.
    fn predecessors(&self, cursors: &[CursorId]) -> HashMap<String, CursorId> {
        let mut files = Vec::from_iter(cursors.iter().map(|id| (*id, &self.files[id])));
        files.retain(|(_, file)| {
            let is_costly = file.is_readable() && file.compression().is_some();
            !file.is_current() && file.state != State::Stored && !is_costly
        });
        files.sort_by_key(|(_, it)| (it.cursor.created, it.stat.modified, it.cursor.position));
        let renamed = files.iter().map(|(id, it)| (it.cursor.origin.clone(), *id));
        let removed = files.iter().filter(|(_, it)| it.state != State::Present);
        let removed = removed.map(|(id, it)| (it.cursor.path.clone(), *id));
        renamed.chain(removed).collect()
    }

    /// The end of the cursor's file, if the candidate replaces it. `is_alone` says that no other candidate is a rotation.
    fn replaced_part(
        &mut self,
        id: CursorId,
        candidate: &Candidate,
        is_alone: bool,
    ) -> Result<Option<Mark>, Postponed> {
        let file = &self.files[&id];
        // Editors keep the old version as `NAME~`.
        let is_unrotated = is_alone
            && file.cursor.path.trim_end_matches('~') == candidate.path.trim_end_matches('~')
            && names::uncompressed(&candidate.path) == names::uncompressed(&candidate.origin);
        let is_restored = file.cursor.path == candidate.path
            && (file.cursor.size, file.cursor.modified)
                == (candidate.stat.size, candidate.stat.modified)
            && file.state == State::Lost(Loss::RemovedWhileStopped);
        let bytes_min = match is_restored || (is_unrotated && file.absences <= ABSENCES_MAX) {
            true => 1,
            false => UNMISTAKABLE_BYTES,
        };
        let Some(end) = self.known_end(id)?.filter(|end| end.position >= bytes_min) else {
            return Ok(None);
        };
        if self.candidate_contains(candidate, &end)? {
            return Ok(Some(end));
        }
        match is_unrotated && self.may_grow_to(candidate, &end)? {
            true => Err(Postponed),
            false => Ok(None),
        }
    }

    /// The end of a cursor's file, or of what has been read if the rest is gone.
    fn known_end(&mut self, id: CursorId) -> Result<Option<Mark>, Postponed> {
        let charset = self.rules.format.charset;
        match &self.files[&id] {
            file if file.is_readable() => self.inspect(id, |it| it.end(charset)),
            file => Ok(Some(file.cursor.mark())),
        }
    }

    /// Whether the candidate is still being written, and so far agrees with the marked file.
    fn may_grow_to(&mut self, candidate: &Candidate, end: &Mark) -> Result<bool, Postponed> {
        let (now, known) = (self.now, self.known(candidate));
        let deadline = (known.changed_at + REWRITE_PAUSE).min(known.found_at + REWRITE_MAX);
        if now >= deadline || candidate.stat.size >= end.position {
            return Ok(false);
        }
        let head = self.head_of(candidate)?;
        Ok(head.is_some_and(|head| head.is_empty() || end.has_head(&head)))
    }

    /// Continues in the new version. `end` is that of the old one.
    fn replace(
        &mut self,
        id: CursorId,
        end: Mark,
        candidate: &Candidate,
        series: &mut Vec<CursorId>,
    ) {
        let old = self.files[&id].cursor.clone();
        if (1..UNMISTAKABLE_BYTES).contains(&old.position) {
            self.problems.warn(format!(
                "{} was replaced by a file that begins with the same {} bytes, so these aren't \
                 read again",
                candidate.path, old.position
            ));
        }
        if !self.files[&id].is_readable() {
            return self.continue_in(id, candidate, end);
        }
        let new = self.add(candidate, Some(old.mark()));
        series.push(new);
        let cursor = &mut self.file_mut(new).cursor;
        (cursor.in_long_line, cursor.first_modified) = (old.in_long_line, old.first_modified);
        // A program may still have the old file open, so what is added to it is read too.
        let Followed { cursor, stat, .. } = self.file_mut(id);
        cursor.move_to(end);
        (cursor.size, cursor.modified) = (end.position, stat.modified);
        (cursor.finished, cursor.in_long_line) = (true, false);
        self.changed.insert(id);
    }
}
