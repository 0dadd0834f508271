//! Finds the end of the text in a file that is preallocated with NULs.
//!
//! Its size says nothing, and a program that maps it into memory needn't change its modification time. So the beginning
//! of the padding is read at each scan. All of it is read only now and then, in case the writer has continued further on.

use std::io;
use std::time::Duration;

use memchr::memmem;

use super::Followed;
use super::read::RECHECK_AFTER;
use crate::logs::charset::Charset;
use crate::logs::content::{Content, changed};
use crate::logs::lines::HOLE_BYTES_MIN;

/// How much is read at a time at the beginning of the padding.
const PROBE_BYTES: usize = 4096;
/// Limits how often all of the padding is read.
const SEARCHED_BYTES_PER_SECOND: u64 = 16 << 20;

/// The NULs at the end of a file.
#[derive(Clone, Copy)]
pub struct Padding {
    start: u64,
    end: u64,
    /// When all of it was last read.
    searched_at: Duration,
}

impl Padding {
    /// Moves the start past new text, up to the next hole, which a slower thread may be about to fill. `None` if the
    /// text before it has been erased.
    fn shrunk(mut self, content: &mut Content, charset: Charset) -> io::Result<Option<Padding>> {
        let charset = charset.of_file(&content.head()?);
        if let Some(last) = self.start.checked_sub(charset.width() as u64)
            && charset.unpadded_len(&content.read(last, charset.width())?) == 0
        {
            return Ok(None);
        }
        loop {
            let bytes = content.read(self.start, PROBE_BYTES)?;
            let hole = memmem::find(&bytes, &[0; HOLE_BYTES_MIN]);
            let end = hole.map_or(bytes.len(), |index| index + HOLE_BYTES_MIN);
            let len = charset.unpadded_len(&bytes[..end]);
            self.start += len as u64;
            if len == 0 || hole.is_some() || self.start >= self.end {
                return Ok(Some(self));
            }
        }
    }

    /// Whether the text has stopped growing since the last search.
    fn needs_search(&self, changed_at: Duration, now: Duration) -> bool {
        let pause = Duration::from_secs((self.end - self.start) / SEARCHED_BYTES_PER_SECOND);
        let quiet_at = changed_at + RECHECK_AFTER;
        self.searched_at < quiet_at && now >= quiet_at.max(self.searched_at + pause)
    }
}

impl Followed {
    /// The file's size without its padding.
    pub(super) fn text_size(&self) -> u64 {
        self.current_padding().map_or(self.stat.size, |it| it.start)
    }

    fn current_padding(&self) -> Option<Padding> {
        self.padding.filter(|it| it.end == self.stat.size)
    }

    /// Updates the padding of an uncompressed file.
    pub(super) fn find_padding(
        &mut self,
        content: &mut Content,
        charset: Charset,
        now: Duration,
    ) -> io::Result<()> {
        let padding = match self
            .current_padding()
            .map_or(Ok(None), |it| it.shrunk(content, charset))?
        {
            Some(it) if it.start > self.text_size() || !it.needs_search(self.changed_at, now) => it,
            _ => Padding {
                start: content.text_end(self.stat.size, charset)?,
                end: self.stat.size,
                searched_at: now,
            },
        };
        if self.padding.is_some_and(|old| old.start != padding.start) {
            self.changed_at = now;
        }
        self.padding = Some(padding).filter(|it| it.start < it.end);
        // Release 0.3.0 stored positions within the padding.
        if (padding.start + 1..=padding.end).contains(&self.cursor.position)
            && content.contains(&self.cursor.mark())?
        {
            self.cursor
                .move_to(content.mark_at(padding.start)?.ok_or_else(changed)?);
            self.cursor.in_long_line = false;
        }
        Ok(())
    }
}
