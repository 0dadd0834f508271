//! Tells another program's `node.1.log` from a rotation of `node.log`: nobody writes to a rotation for long once its successor
//! has lines.

use super::{CursorId, Followed, State, Tail};
use crate::logs::names;

/// How long a program may keep writing to a file after its rotation.
const LATE_WRITES_NS: i64 = 60_000_000_000;

impl Tail {
    /// Gives a file with unread lines its own path as their origin, if it is written beside the file whose rotation it seemed to be.
    pub(super) fn separate_namesake(&mut self, id: CursorId) {
        let file = &self.files[&id];
        let is_original =
            |it: &&Followed| it.is_current() && it.cursor.origin == file.cursor.origin;
        if file.unread_bytes() > 0
            && self.has_ambiguous_name(file)
            && self
                .files
                .values()
                .find(is_original)
                .is_some_and(|it| file.is_written_beside(it))
        {
            let cursor = &mut self.file_mut(id).cursor;
            cursor.origin = cursor.path.clone();
            self.changed.insert(id);
        }
    }

    /// Decides about a file that has no content in common with the others of its series.
    pub(super) fn judge_new_file(&mut self, id: CursorId) {
        self.file_mut(id).is_unrelated = true;
        self.separate_namesake(id);
        let file = &self.files[&id];
        if self.has_ambiguous_name(file) {
            self.problems.warn(format!(
                "{} is named like a rotation of {}, so its lines get that path unless it grows",
                file.cursor.path, file.cursor.origin
            ));
        }
    }

    fn has_ambiguous_name(&self, file: &Followed) -> bool {
        let (path, origin) = (&file.cursor.path, &file.cursor.origin);
        file.state == State::Present
            && file.compression().is_none()
            && !names::file_name(path).starts_with(names::file_name(origin))
            && self.rules.selection.matches(path)
            && names::series(path) == file.series
    }
}

impl Followed {
    fn is_written_beside(&self, current: &Followed) -> bool {
        let modified = self.stat.modified;
        let had_lines_at = match current.cursor.position {
            0 if current.text_size() == 0 => return false,
            // It may just have been rotated, within the same tick of the clock.
            0 => current.stat.modified.saturating_add(1),
            _ => current.cursor.first_modified,
        };
        let is_long_after = |time: i64| modified > time.saturating_add(LATE_WRITES_NS);
        let is_new_text = self.cursor.position == 0 || self.stat.size > self.cursor.size;
        let is_later = modified > had_lines_at || (modified == had_lines_at && is_new_text);
        let both_created = self.stat.created.zip(current.stat.created);
        is_long_after(had_lines_at)
            || (self.is_unrelated
                && (is_later || both_created.is_some_and(|(a, b)| is_long_after(a.max(b)))))
    }
}
