//! Keeps the order of lines when `copytruncate` rotates a file before its first read.
//!
//! A cursor at the beginning of a file has no bytes by which it could notice a truncation, so it would read the new lines
//! before those in the copy. A scan therefore takes a *glimpse* of the file, and lists the directory again. The first read
//! counts only if the file still has the bytes of that glimpse.

use super::{CursorId, Followed, Tail};

impl Tail {
    /// Returns whether there was a file to take a glimpse of.
    pub(super) fn take_glimpses(&mut self) -> bool {
        let unseen = self.files.iter().filter(|(_, file)| file.needs_glimpse());
        let unseen: Vec<CursorId> = unseen.map(|(id, _)| *id).collect();
        let charset = self.rules.format.charset;
        for &id in &unseen {
            // The first read reports a file that can't be read.
            let end = self.with_content(id, |_, content| content.end(charset));
            self.file_mut(id).glimpse = Some(end.unwrap_or_default());
        }
        !unseen.is_empty()
    }
}

impl Followed {
    pub(super) fn needs_glimpse(&self) -> bool {
        self.is_unread_original() && self.stat.size > 0 && self.glimpse.is_none()
    }

    pub(super) fn is_unread_original(&self) -> bool {
        self.cursor.position == 0 && self.is_current() && self.compression().is_none()
    }
}
