//! Decides where reading starts in a new file.

use super::candidate::Candidate;
use super::problems::Postponed;
use super::{CursorId, Followed, Start, Tail};
use crate::logs::content::{MARK_BYTES, Mark, changed};
use crate::logs::cursor::Cursor;
use crate::logs::names;

impl Tail {
    /// Whether it is a rotation that was there before its pattern was first used, and that the pattern doesn't match.
    pub(super) fn is_history(&self, candidate: &Candidate) -> bool {
        self.start_of(candidate).is_some() && !self.rules.selection.matches(&candidate.path)
    }

    fn start_of(&self, candidate: &Candidate) -> Option<Start> {
        let beginning = self.beginning.as_ref()?;
        (!beginning.previous.matches(&candidate.origin)).then_some(beginning.start)
    }

    /// The end of a file that is skipped, by which a later copy of it is recognised. `None` if that is costly or impossible.
    pub(super) fn mark_after(&self, candidate: &Candidate) -> Option<Mark> {
        let mut content = self.open_listed(&candidate.path, &candidate.stat).ok()?;
        (!content.is_compressed()).then(|| content.end(self.rules.format.charset).ok())?
    }

    /// Where to start in a new file. `None` skips it.
    pub(super) fn first_mark(&mut self, candidate: &Candidate) -> Result<Option<Mark>, Postponed> {
        match self.start_of(candidate) {
            None | Some(Start::At(0)) => Ok(Some(Mark::default())),
            Some(Start::End) if names::compression(&candidate.path).is_some() => Ok(None),
            Some(start) => self.line_start(candidate, start).map(Some),
        }
    }

    /// The beginning of the line in which reading starts.
    fn line_start(&mut self, candidate: &Candidate, start: Start) -> Result<Mark, Postponed> {
        let Candidate { path, stat, .. } = candidate;
        let position = match start {
            Start::At(position) => position,
            Start::End => stat.size,
        };
        let format = self.rules.format.clone();
        let found = self.examine(candidate, |content| {
            let position = match start {
                Start::At(_) => position,
                Start::End => content.text_end(position, format.charset)?,
            };
            if content.mark_at(position)?.is_none() {
                return Ok(Mark::default());
            }
            let charset = format.charset.of_file(&content.head()?);
            let mut len = MARK_BYTES as u64;
            let line_start = loop {
                let from = position.saturating_sub(len) & !1;
                match charset.last_line_start(&content.read(from, (position - from) as usize)?) {
                    Some(index) => break from + index as u64,
                    None if from == 0 || len > format.line_bytes_max as u64 => break from,
                    None => len *= 2,
                }
            };
            content.mark_at(line_start)?.ok_or_else(changed)
        })?;
        let mark = found.unwrap_or_default();
        if matches!(start, Start::At(_)) && mark.position != position {
            self.problems.warn(format!(
                "no line of {path} begins at byte {position}, so reading continues at byte {}, \
                 and lines may be repeated",
                mark.position
            ));
        }
        Ok(mark)
    }

    /// Gives a file a cursor at the mark, or a finished one.
    pub(super) fn add(&mut self, candidate: &Candidate, mark: Option<Mark>) -> CursorId {
        let mut cursor = Cursor {
            origin: candidate.origin.clone(),
            first_modified: candidate.stat.modified,
            modified: candidate.stat.modified,
            size: candidate.stat.size,
            finished: mark.is_none(),
            ..Cursor::default()
        };
        cursor.move_to(mark.unwrap_or_default());
        let id = self.unused_id();
        self.files.insert(id, Followed::new(cursor));
        self.attach(id, &candidate.path, &candidate.stat);
        self.unidentified.remove(&candidate.stat.identity());
        // While it is open, it can be read even if it is deleted. Reading reports an error.
        if self.open.len() < self.rules.open_files_max
            && names::compression(&candidate.path).is_none()
        {
            let _ = self.with_content(id, |_, _| Ok(()));
        }
        id
    }

    fn unused_id(&mut self) -> CursorId {
        while self.files.contains_key(&self.used_ids_end) {
            self.used_ids_end += 1;
        }
        self.used_ids_end
    }
}
