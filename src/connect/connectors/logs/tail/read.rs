//! Reads blocks from the files that are due. Within a series, a file is read to its end before the next newer one.

use std::collections::{BTreeMap, BTreeSet, HashSet, VecDeque};
use std::io;
use std::time::Duration;

use bytes::Bytes;
use klamm_connect::{Error, Result, Text};

use super::identify::DETACHED_WAIT;
use super::{CursorId, Followed, Loss, Output, State, Tail};
use crate::logs::charset::Charset;
use crate::logs::content::{Content, Mark};
use crate::logs::lines::{Block, Flaw, Flush, LongLines, Split};
use crate::logs::names;

/// The size of a read. It is doubled while no entry fits.
const BLOCK_BYTES: usize = 256 * 1024;
/// A batch ends after this many bytes, or this many reads.
const BATCH_BYTES: u64 = 1 << 20;
const BATCH_READS_MAX: usize = 512;
/// A file is read once more after this time. Times are coarse, so a rewrite may have left its metadata as they were.
pub(super) const RECHECK_AFTER: Duration = Duration::from_secs(1);
/// Programs that buffer their output stop in the middle of a line, at a multiple of this size.
const WRITE_BUFFER_BYTES: u64 = 4096;
/// How many times longer the rest of such a line is waited for.
const WRITE_BUFFER_PATIENCE: u32 = 720;
/// The time between two warnings of tolerated flaws in a file.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// The outcome of reading a block.
enum Progress {
    /// The file has more.
    More(Vec<Text>),
    /// The file has been read as far as it can be for now.
    End(Vec<Text>),
    Truncated,
    /// The file was truncated before its first read.
    Refilled,
    Refused(Error),
}

impl Tail {
    /// Queues the series that have a file that is due.
    pub(super) fn plan_reads(&mut self, undecided: &BTreeSet<String>) {
        // A writer has just moved to a new file, so whatever it wrote to the previous one is there now.
        let has_started = |file: &&Followed| {
            file.is_readable() && file.cursor.position == 0 && file.unread_bytes() > 0
        };
        let started: HashSet<_> = (self.files.values().filter(has_started))
            .map(|it| it.cursor.origin.clone())
            .collect();
        for file in self
            .files
            .values_mut()
            .filter(|file| file.padding.is_some() || started.contains(&file.cursor.origin))
        {
            file.due_at = Some(self.now);
        }

        let lost = self.files.values().filter(|file| file.is_lost());
        let waiting: HashSet<_> = lost.map(|file| &file.series).chain(undecided).collect();
        let mut due: BTreeMap<&str, Vec<(CursorId, &Followed)>> = BTreeMap::new();
        for (&id, file) in &self.files {
            if file.is_readable()
                && file.due_at.is_some_and(|at| at <= self.now)
                && !waiting.contains(&file.series)
            {
                due.entry(&file.series).or_default().push((id, file));
            }
        }
        let served = due.keys().filter(|series| **series < &*self.turn).count();
        let queue = due.into_values().map(|mut files| {
            files.sort_by_key(|(_, file)| file.age());
            files.into_iter().map(|(id, _)| id).collect::<VecDeque<_>>()
        });
        self.queue = queue.collect();
        self.queue.rotate_left(served);
    }

    /// Reads one batch. Fails at a line that the format refuses, after all before it have been returned.
    pub fn read(&mut self, now: Duration) -> Result<Output> {
        self.now = now;
        let mut output = Output::default();
        let (mut bytes, mut room) = (0, self.rules.batch_entries_max);
        for _ in 0..BATCH_READS_MAX {
            let Some(mut series) = (room > 0 && bytes < BATCH_BYTES)
                .then(|| self.queue.pop_front())
                .flatten()
            else {
                break;
            };
            let id = series[0];
            self.separate_namesake(id);
            let position = self.files[&id].cursor.position;
            let origin = Text::from(&*self.files[&id].cursor.origin);
            let entries = match self.read_file(id, room) {
                Some(Progress::More(entries)) => entries,
                Some(Progress::End(entries)) => {
                    series.pop_front();
                    entries
                }
                Some(Progress::Refused(error)) if output.entries.is_empty() => return Err(error),
                Some(Progress::Refused(_) | Progress::Truncated | Progress::Refilled) | None => {
                    continue;
                }
            };
            let file = &self.files[&id];
            bytes += file.cursor.position.saturating_sub(position);
            room = room.saturating_sub(entries.len());
            output
                .entries
                .extend((!entries.is_empty()).then_some((origin, entries)));
            // A compressed file keeps its turn, so that only one decompressor is needed.
            match series.front() {
                Some(&next) if next == id && file.compression().is_some() => {
                    self.queue.push_front(series)
                }
                Some(_) => self.queue.push_back(series),
                None => {}
            }
        }
        let next = self
            .queue
            .front()
            .map(|series| &self.files[&series[0]].series);
        self.turn = next.cloned().unwrap_or_default();
        if self.has_begun() {
            output.changed = std::mem::take(&mut self.changed);
        }
        Ok(output)
    }

    /// `None` if the series has to wait for the next scan.
    fn read_file(&mut self, id: CursorId, entries_max: usize) -> Option<Progress> {
        let file = self.file_mut(id);
        let Followed { cursor, stat, .. } = &file;
        let is_unmodified = (cursor.size, cursor.modified) == (stat.size, stat.modified);
        if !file.is_readable() || file.needs_glimpse() {
            return None;
        }
        // A file that was empty at the last scan waits for the next, which has the previous file read to its end first.
        if (cursor.finished && is_unmodified) || (cursor.position == 0 && stat.size == 0) {
            file.due_at = None;
            self.adopt_next_origin(id);
            return Some(Progress::End(Vec::new()));
        }
        match self.with_content(id, |tail, content| {
            tail.read_block(id, content, entries_max)
        }) {
            Ok(Progress::Truncated) => {
                self.lose(id, Loss::Truncated);
                Some(Progress::Truncated)
            }
            Ok(progress) => Some(progress),
            Err(error) => {
                let file = &self.files[&id];
                let reported = self
                    .problems
                    .unreadable(&file.cursor.path, file.stat.size, &error);
                reported.ok().map(|()| Progress::End(Vec::new()))
            }
        }
    }

    fn read_block(
        &mut self,
        id: CursorId,
        content: &mut Content,
        entries_max: usize,
    ) -> io::Result<Progress> {
        let (now, charset) = (self.now, self.rules.format.charset);
        let stat = content.stat()?;
        let file = self.file_mut(id);
        file.observe(stat, now);
        let position = file.cursor.position;
        if !content.is_compressed() {
            file.find_padding(content, charset, now)?;
        }
        if file.cursor.position != position {
            self.changed.insert(id);
        }
        let file = &self.files[&id];
        let (mark, in_long_line) = (file.cursor.mark(), file.cursor.in_long_line);
        let glimpse = file.glimpse.filter(|_| file.is_unread_original());
        let start = Mark::covered(mark.position);
        let from = mark.position - start as u64;
        let available = match content.is_compressed() {
            true => usize::MAX,
            false => usize::try_from(file.text_size().saturating_sub(from)).unwrap_or(usize::MAX),
        };
        let mut len = start + BLOCK_BYTES;
        loop {
            let mut bytes = Bytes::from(content.read(from, len.min(available))?);
            // After the block, so that a truncation during the read is noticed.
            let head = content.head()?;
            let is_intact =
                bytes.len() >= start && Mark::new(mark.position, &head, &bytes[..start]) == mark;
            if !is_intact {
                return Ok(Progress::Truncated);
            }
            if let Some(glimpse) = glimpse
                && !content.contains(&glimpse)?
            {
                self.file_mut(id).glimpse = None;
                return Ok(Progress::Refilled);
            }
            let (is_at_end, charset) = (bytes.len() < len, charset.of_file(&head));
            if is_at_end && content.is_compressed() {
                bytes.truncate(start + charset.unpadded_len(&bytes[start..]));
            }
            let block = Block {
                bytes,
                start,
                charset,
                in_long_line,
                flush: if is_at_end {
                    self.flush(id)
                } else {
                    Flush::Nothing
                },
                entries_max,
            };
            let split = self.rules.format.split(&block);
            if let (Some((index, flaw)), true) = (split.refused, split.end == start) {
                let line = line_number(content, block.charset, from + index as u64)?;
                return Ok(Progress::Refused(self.refusal(
                    id,
                    line,
                    flaw,
                    block.charset,
                )));
            }
            if split.end > start || is_at_end {
                let head = if from == 0 { &block.bytes[..] } else { &head };
                let mark = Mark::new(from + split.end as u64, head, &block.bytes[..split.end]);
                return Ok(self.advance(id, mark, &block, split, is_at_end));
            }
            len *= 2;
        }
    }

    fn advance(
        &mut self,
        id: CursorId,
        mark: Mark,
        block: &Block,
        split: Split,
        is_at_end: bool,
    ) -> Progress {
        if let Some((index, flaw)) = split.tolerated {
            self.warn_of(
                id,
                mark.position - (split.end - index) as u64,
                flaw,
                block.charset,
            );
        }
        let has_rest = split.end < block.bytes.len();
        let is_interrupted =
            has_rest && (split.refused.is_some() || split.entries.len() >= block.entries_max);
        let is_done = is_at_end && !is_interrupted;
        let timeouts = [Some(self.rules.entry_timeout), self.line_timeout(id)]
            .map(|it| it.filter(|_| has_rest));
        let now = self.now;

        let file = self.file_mut(id);
        let before = (file.cursor.position, file.cursor.finished);
        if file.cursor.position == 0 {
            file.cursor.first_modified = file.stat.modified;
        }
        file.cursor.move_to(mark);
        file.cursor.in_long_line = split.in_long_line;
        file.cursor.finished = is_done && file.compression().is_some();
        (file.cursor.size, file.cursor.modified) = (file.stat.size, file.stat.modified);
        file.cursor.padding = file.stat.size - file.text_size();
        let waits = timeouts.into_iter().flatten().chain([RECHECK_AFTER]);
        let next = waits
            .map(|wait| file.changed_at + wait)
            .filter(|&at| at > now)
            .min();
        file.due_at = if is_done { next } else { Some(now) };
        if before != (file.cursor.position, file.cursor.finished) {
            self.changed.insert(id);
        }
        if !is_done {
            return Progress::More(split.entries);
        }
        self.adopt_next_origin(id);
        Progress::End(split.entries)
    }

    fn adopt_next_origin(&mut self, id: CursorId) {
        let file = self.file_mut(id);
        if let Some(origin) = file.next_origin.take() {
            file.series = names::series(&origin);
            file.cursor.origin = origin;
            self.changed.insert(id);
        }
    }

    /// What is considered complete at the end of a file.
    fn flush(&self, id: CursorId) -> Flush {
        let file = &self.files[&id];
        let is_successor = |other: &Followed| {
            other.cursor.origin == file.cursor.origin
                && other.is_readable()
                && other.text_size() > 0
                && other.age() > file.age()
        };
        let quiet = self.now.saturating_sub(file.changed_at);
        let is_closed = file.compression().is_some()
            || (!file.is_current() && self.files.values().any(is_successor));
        if is_closed
            || self
                .line_timeout(id)
                .is_some_and(|timeout| quiet >= timeout.max(self.rules.entry_timeout))
        {
            Flush::Line
        } else if quiet >= self.rules.entry_timeout {
            Flush::Entry
        } else {
            Flush::Nothing
        }
    }

    fn line_timeout(&self, id: CursorId) -> Option<Duration> {
        let file = &self.files[&id];
        match self.rules.line_timeout {
            timeout if file.state == State::Detached => {
                Some(timeout.unwrap_or(DETACHED_WAIT).min(DETACHED_WAIT))
            }
            Some(timeout) if file.text_size().is_multiple_of(WRITE_BUFFER_BYTES) => {
                Some(timeout * WRITE_BUFFER_PATIENCE)
            }
            timeout => timeout,
        }
    }

    fn refusal(&self, id: CursorId, line: u64, flaw: Flaw, charset: Charset) -> Error {
        let remedy = match flaw {
            Flaw::LongLine => "raise max.line.bytes, or set long.lines to split or truncate",
            Flaw::InvalidBytes => "set encoding to that of the file, or invalid.bytes=replace",
            _ => "for UTF-16, set encoding to utf-16le or utf-16be",
        };
        let path = &self.files[&id].cursor.path;
        Error::fatal(format!(
            "{path}, line {line}: the line {}; {remedy}",
            self.describe(flaw, charset)
        ))
    }

    fn warn_of(&mut self, id: CursorId, position: u64, flaw: Flaw, charset: Charset) {
        let (now, description) = (self.now, self.describe(flaw, charset));
        let consequence = match flaw {
            Flaw::InvalidBytes => "invalid bytes are replaced with U+FFFD",
            Flaw::LongLine if self.rules.format.long_lines == LongLines::Truncate => {
                "it is truncated"
            }
            Flaw::Gap => "they are skipped",
            _ => "it arrives in several records",
        };
        let file = self.file_mut(id);
        if file.warned_at.is_none_or(|at| now >= at + WARNING_INTERVAL) {
            file.warned_at = Some(now);
            let message = format!(
                "{}, byte {position}: the line {description}; {consequence}",
                file.cursor.path
            );
            self.problems.warn(message);
        }
    }

    fn describe(&self, flaw: Flaw, charset: Charset) -> String {
        match flaw {
            Flaw::InvalidBytes => format!("isn't valid {}", charset.name()),
            Flaw::WideEncoding => {
                "looks like UTF-16 without a byte order mark, UTF-32 or binary data".into()
            }
            Flaw::LongLine => format!("is longer than {} bytes", self.rules.format.line_bytes_max),
            Flaw::Gap => "has a long run of NUL bytes".into(),
            Flaw::ResumedLine => "was continued after line.timeout.ms".into(),
        }
    }
}

impl Followed {
    /// Orders the files of a series from the oldest to the one that is being written.
    fn age(&self) -> impl Ord + '_ {
        (
            self.is_current() && self.cursor.path == self.series,
            self.stat.modified,
            names::age_order(&self.cursor.path),
        )
    }
}

/// The number of the line at this position, from 1.
fn line_number(content: &mut Content, charset: Charset, position: u64) -> io::Result<u64> {
    let (mut line, mut from) = (1, 0);
    while from < position {
        let len = (position - from).min(BLOCK_BYTES as u64) as usize;
        // One more unit, so that CR LF counts once.
        let bytes = content.read(from, len + charset.width())?;
        let mut index = 0;
        while let Some(found) = bytes
            .get(index..len)
            .and_then(|rest| charset.find_break(rest))
        {
            (line, index) = (line + 1, charset.after_break(&bytes, index + found));
        }
        from += len.max(index) as u64;
    }
    Ok(line)
}
