//! Splits a block of a file into entries: lines, or groups of lines. A line ends with LF, CR LF or CR, as in Java.
//!
//! Nothing is buffered between two blocks. What is incomplete stays in the file, and is read again.

use std::ops::Range;

use bytes::Bytes;
use encoding_rs::Encoding;
use klamm_connect::Text;
use regex::Regex;

use super::charset::{CR, Charset, LF};
use super::content::MARK_BYTES;

/// Fewer NUL bytes at the beginning of a line are data, such as the id of a schema.
pub const HOLE_BYTES_MIN: usize = 8;
/// Further on, this many end a line and are skipped. A crash leaves them. After them a block has only NULs before its cursor,
/// so the rest is skipped like a hole at the beginning.
const GAP: [u8; MARK_BYTES] = [0; MARK_BYTES];

/// The longest character of any encoding, in bytes.
const CHARACTER_BYTES_MAX: usize = 4;

/// How files are split into entries.
#[derive(Clone)]
pub struct Format {
    /// The encoding of files without a byte order mark.
    pub charset: Charset,
    pub replaces_invalid_bytes: bool,
    /// Limits a line and an entry, in bytes of the file.
    pub line_bytes_max: usize,
    pub long_lines: LongLines,
    pub multiline: Option<Multiline>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum LongLines {
    Fail,
    Split,
    Truncate,
}

#[derive(Clone)]
pub struct Multiline {
    /// Matches the first line of each entry.
    pub start: Regex,
    pub lines_max: usize,
}

/// The bytes of a file around a cursor: up to a KiB before it, and those to split after it.
pub struct Block {
    pub bytes: Bytes,
    /// The index of the cursor. It is 0 only at the beginning of the file.
    pub start: usize,
    pub charset: Charset,
    pub in_long_line: bool,
    pub flush: Flush,
    pub entries_max: usize,
}

/// What is considered complete at the end of a block.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Flush {
    Nothing,
    /// An entry whose last line has ended.
    Entry,
    /// Any entry, even if its last line has no line break.
    Line,
}

/// The entries of a block, and where splitting has stopped.
#[derive(Default)]
pub struct Split {
    pub entries: Vec<Text>,
    /// The index after the last byte that was used.
    pub end: usize,
    pub in_long_line: bool,
    /// The first irregularity that the format tolerates, with its index.
    pub tolerated: Option<(usize, Flaw)>,
    /// The irregularity at which splitting has stopped, with its index.
    pub refused: Option<(usize, Flaw)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Flaw {
    InvalidBytes,
    /// UTF-16 without a byte order mark, or UTF-32, would pass as text with many NULs.
    WideEncoding,
    LongLine,
    /// See [`GAP`].
    Gap,
    /// A line continues after it was delivered without its line break.
    ResumedLine,
}

impl Format {
    pub fn split(&self, block: &Block) -> Split {
        let mut splitter = Splitter {
            format: self,
            block,
            index: block.start,
            pending: Vec::new(),
            pending_start: 0,
            split: Split {
                end: block.start,
                in_long_line: block.in_long_line,
                ..Split::default()
            },
        };
        if let Err(flaw) = splitter.run() {
            splitter.split.refused = Some((splitter.index, flaw));
        }
        let Splitter { mut split, .. } = splitter;
        split.tolerated.take_if(|(index, _)| *index >= split.end);
        split
    }
}

struct Splitter<'a> {
    format: &'a Format,
    block: &'a Block,
    /// Where the next line begins.
    index: usize,
    /// The lines of an entry that may continue.
    pending: Vec<Text>,
    pending_start: usize,
    split: Split,
}

impl Splitter<'_> {
    fn run(&mut self) -> Result<(), Flaw> {
        self.skip_to_text()?;
        let (bytes, charset) = (&self.block.bytes, self.block.charset);
        let line_bytes_max = self.format.line_bytes_max;
        while self.split.entries.len() < self.block.entries_max {
            let rest = &bytes[self.index..];
            if rest.starts_with(&GAP[..HOLE_BYTES_MIN]) {
                self.skip_gap();
                continue;
            }
            let found = charset.find_break(rest);
            let len = found.unwrap_or(rest.len());
            let gap = find_gap(&rest[..len], charset);
            let len = gap.unwrap_or(len);
            let end = self.index + len;
            let next = gap
                .map(|_| end)
                .or(found.map(|_| charset.after_break(bytes, end)));
            if self.split.in_long_line && self.format.long_lines == LongLines::Truncate {
                self.skip(next.unwrap_or(end - len % charset.width()));
                self.split.in_long_line = next.is_none();
                if next.is_none() {
                    break;
                }
            } else if len > line_bytes_max {
                self.cut_long_line()?;
            } else if next.is_some() || (len > 0 && self.block.flush == Flush::Line) {
                let line = self.decode(self.index..end)?;
                self.add_line(line, end, next.unwrap_or(end));
            } else {
                if len == 0 && self.block.flush >= Flush::Entry {
                    self.finish_entry();
                }
                break;
            }
        }
        Ok(())
    }

    /// Skips a byte order mark, a hole at the beginning of the file, or the break of a line that was delivered without it.
    fn skip_to_text(&mut self) -> Result<(), Flaw> {
        let (bytes, charset) = (&self.block.bytes, self.block.charset);
        let is_zero = |byte: &&u8| **byte == 0;
        if bytes[..self.index].iter().all(|byte| is_zero(&byte)) {
            // A program that writes without O_APPEND keeps its position when its file is truncated.
            let hole = bytes[self.index..].iter().take_while(is_zero).count();
            let text = self.index + hole - hole % charset.width();
            if text >= HOLE_BYTES_MIN {
                self.skip(text);
            }
            if self.index == 0 {
                self.index = Encoding::for_bom(bytes).map_or(0, |(_, len)| len);
            }
            return match (charset.width(), &bytes[text..]) {
                (1, [1..=255, 0, _, 0, ..]) | (_, [0xff, 0xfe, 0, 0, ..]) => {
                    Err(Flaw::WideEncoding)
                }
                _ => Ok(()),
            };
        }
        let previous = charset.unit(bytes, self.index.saturating_sub(charset.width()));
        match (previous, charset.unit(bytes, self.index)) {
            _ if self.block.in_long_line => {}
            (Some(CR), Some(LF)) => self.skip(self.index + charset.width()),
            (Some(CR | LF), _) | (_, None | Some(0)) => {}
            (_, Some(CR | LF)) => self.skip(charset.after_break(bytes, self.index)),
            _ => self.tolerate(Flaw::ResumedLine),
        }
        Ok(())
    }

    fn skip_gap(&mut self) {
        self.finish_entry();
        self.tolerate(Flaw::Gap);
        let len = self.block.bytes[self.index..]
            .iter()
            .take_while(|byte| **byte == 0)
            .count();
        self.skip(self.index + len - len % self.block.charset.width());
        self.split.in_long_line = false;
    }

    fn add_line(&mut self, line: Text, end: usize, next: usize) {
        let Some(multiline) = &self.format.multiline else {
            self.split.entries.push(line);
            self.split.in_long_line = false;
            return self.skip(next);
        };
        if end - self.pending_start > self.format.line_bytes_max || multiline.start.is_match(&line)
        {
            self.finish_entry();
        }
        if self.pending.is_empty() {
            self.pending_start = self.index;
        }
        self.pending.push(line);
        self.index = next;
        if self.pending.len() >= multiline.lines_max {
            self.finish_entry();
        }
    }

    fn finish_entry(&mut self) {
        let entry = match &self.pending[..] {
            [] => return,
            [line] => line.clone(),
            lines => lines.join("\n").into(),
        };
        self.pending.clear();
        self.split.entries.push(entry);
        self.split.in_long_line = false;
        self.skip(self.index);
    }

    /// Delivers as many characters as the limit allows.
    fn cut_long_line(&mut self) -> Result<(), Flaw> {
        if self.format.long_lines == LongLines::Fail {
            return Err(Flaw::LongLine);
        }
        self.finish_entry();
        if !self.split.in_long_line {
            self.tolerate(Flaw::LongLine);
        }
        let (start, charset) = (self.index, self.block.charset);
        let limit = start + self.format.line_bytes_max / charset.width() * charset.width();
        let mut ends = (limit + 1 - CHARACTER_BYTES_MAX..=limit).rev();
        let decode = |end| Some((charset.decode(self.block.bytes.slice(start..end))?, end));
        let (piece, end) = match ends.find_map(decode) {
            Some(decoded) => decoded,
            None => (self.decode(start..limit)?, limit),
        };
        self.split.entries.push(piece);
        self.split.in_long_line = true;
        self.skip(end);
        Ok(())
    }

    fn decode(&mut self, range: Range<usize>) -> Result<Text, Flaw> {
        let (bytes, charset) = (&self.block.bytes, self.block.charset);
        match charset.decode(bytes.slice(range.clone())) {
            Some(text) => Ok(text),
            None if self.format.replaces_invalid_bytes => {
                self.tolerate(Flaw::InvalidBytes);
                Ok(charset.decode_lossy(&bytes[range]))
            }
            None => Err(Flaw::InvalidBytes),
        }
    }

    fn skip(&mut self, index: usize) {
        (self.index, self.split.end) = (index, index);
    }

    fn tolerate(&mut self, flaw: Flaw) {
        self.split.tolerated.get_or_insert((self.index, flaw));
    }
}

/// The index of the first [`GAP`] in a line.
fn find_gap(line: &[u8], charset: Charset) -> Option<usize> {
    let first_nul = memchr::memchr(0, line.get(..=line.len().checked_sub(GAP.len())?)?)?;
    let index = first_nul + memchr::memmem::find(&line[first_nul..], &GAP)?;
    Some(index.next_multiple_of(charset.width()))
}
