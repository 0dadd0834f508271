//! [`Candidate`]: a file without a cursor. What is read of it is remembered, since it may wait for many scans.

use std::io;
use std::time::Duration;

use super::Tail;
use super::problems::Postponed;
use crate::logs::content::{Content, Mark};
use crate::logs::disk::Stat;

/// A listed file without a cursor.
pub struct Candidate {
    pub path: String,
    pub stat: Stat,
    pub origin: String,
    /// Whether its name suggests that it was made from another file.
    pub is_rotated: bool,
}

/// What is known of a file without a cursor, as long as it doesn't change.
pub struct Unidentified {
    stat: Stat,
    /// When the file was first seen, even if it has changed since.
    pub found_at: Duration,
    pub changed_at: Duration,
    head: Option<Vec<u8>>,
    pub end: Option<Mark>,
}

impl Tail {
    pub(super) fn candidate_contains(
        &mut self,
        candidate: &Candidate,
        mark: &Mark,
    ) -> Result<bool, Postponed> {
        if !self
            .head_of(candidate)?
            .is_some_and(|head| mark.has_head(&head))
        {
            return Ok(false);
        }
        match self.end_of(candidate)? {
            Some(end) if end.position > mark.position => {
                Ok(self.examine(candidate, |it| it.contains(mark))? == Some(true))
            }
            end => Ok(end == Some(*mark)),
        }
    }

    pub(super) fn head_of(&mut self, candidate: &Candidate) -> Result<Option<Vec<u8>>, Postponed> {
        if self.known(candidate).head.is_none() {
            self.known(candidate).head = self.examine(candidate, Content::head)?;
        }
        Ok(self.known(candidate).head.clone())
    }

    pub(super) fn end_of(&mut self, candidate: &Candidate) -> Result<Option<Mark>, Postponed> {
        if self.known(candidate).end.is_none() {
            let charset = self.rules.format.charset;
            self.known(candidate).end = self.examine(candidate, |it| it.end(charset))?;
        }
        Ok(self.known(candidate).end)
    }

    pub(super) fn known(&mut self, candidate: &Candidate) -> &mut Unidentified {
        let fresh = |found_at| Unidentified {
            stat: candidate.stat,
            found_at,
            changed_at: self.now,
            head: None,
            end: None,
        };
        let known = self
            .unidentified
            .entry(candidate.stat.identity())
            .or_insert_with(|| fresh(self.now));
        if known.stat != candidate.stat {
            *known = fresh(known.found_at);
        }
        known
    }

    /// Reads from a candidate. `None` if it has been reported as unreadable.
    pub(super) fn examine<T>(
        &mut self,
        candidate: &Candidate,
        read: impl FnOnce(&mut Content) -> io::Result<T>,
    ) -> Result<Option<T>, Postponed> {
        let Candidate { path, stat, .. } = candidate;
        let result = self
            .open_listed(path, stat)
            .and_then(|mut it| read(&mut it));
        self.problems.note(path, stat.size, result)
    }
}
