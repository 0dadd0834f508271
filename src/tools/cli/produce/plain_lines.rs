//! Input in which each line is a record, without or with a warning about what editors add to lines.

use bytes::{Buf, Bytes};

use super::entry::{Content, Entry};
use super::input::{BYTE_ORDER_MARK, Outbox, Parser};
use super::separator::KeySeparator;
use super::{Args, source_name};
use crate::output::warn;

pub struct PlainLines {
    invisibles: Invisibles,
    key_separator: Option<KeySeparator>,
    /// Where JSON is expected.
    skips_empty_lines: bool,
    is_empty_a_tombstone: bool,
}

impl PlainLines {
    pub fn new(args: &Args) -> PlainLines {
        PlainLines {
            invisibles: Invisibles::new(args),
            key_separator: args.key_separator.as_deref().map(KeySeparator::new),
            skips_empty_lines: args.value_schema.is_some(),
            is_empty_a_tombstone: args.empty_as_tombstone,
        }
    }
}

impl Parser for PlainLines {
    fn line(&mut self, number: u64, line: Bytes, entries: &mut Outbox) -> Result<(), String> {
        let line = self.invisibles.treat(line);
        if self.skips_empty_lines && line.trim_ascii().is_empty() {
            return Ok(());
        }
        let input_bytes = line.len();
        let (key, value) = match &self.key_separator {
            Some(separator) => separator.split(line),
            None => (None, line),
        };
        let is_tombstone = self.is_empty_a_tombstone && value.is_empty();
        entries.push(Entry {
            line: number,
            input_bytes,
            key: key.map(Content::Json),
            value: (!is_tombstone).then_some(Content::Json(value)),
            ..Entry::default()
        });
        Ok(())
    }
}

/// What happens to a byte order mark or a carriage return.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Treatment {
    Remove,
    /// The first one causes a warning, and all are kept.
    Warn,
    Keep,
}

/// Handles the bytes that are invisible in an editor.
struct Invisibles {
    source: String,
    marks: Treatment,
    returns: Treatment,
    /// Number of lines so far.
    lines: u64,
}

impl Invisibles {
    /// Lines that are parsed don't come back as they were, so nothing depends on their invisible bytes.
    fn new(args: &Args) -> Invisibles {
        let removed_if = |is_removed| match is_removed {
            true => Treatment::Remove,
            false => Treatment::Warn,
        };
        let is_json = args.value_schema.is_some();
        Invisibles {
            source: source_name(args),
            marks: removed_if(args.text || is_json || args.key_separator.is_some()),
            returns: removed_if(args.text || is_json || args.empty_as_tombstone),
            lines: 0,
        }
    }

    /// Any line may start with a mark, since files are concatenated.
    fn treat(&mut self, mut line: Bytes) -> Bytes {
        self.lines += 1;
        if line.starts_with(BYTE_ORDER_MARK) {
            match self.marks {
                Treatment::Remove => line.advance(BYTE_ORDER_MARK.len()),
                Treatment::Warn => self.marks = self.warn(
                    "starts with a byte order mark, which stays in the record; --text removes it",
                ),
                Treatment::Keep => {}
            }
        }
        if self.lines == 1 && has_other_line_ends(&line) {
            self.warn(
                "contains carriage returns, but only a newline ends a record; \
                 convert them with tr '\\r' '\\n'",
            );
        } else if line.ends_with(b"\r") {
            match self.returns {
                Treatment::Remove => line.truncate(line.len() - 1),
                Treatment::Warn => {
                    self.returns = self.warn(
                        "ends with a carriage return (\\r), which stays in the value; \
                         --text removes it",
                    )
                }
                Treatment::Keep => {}
            }
        }
        line
    }

    /// Returns the treatment from now on.
    fn warn(&self, problem: &str) -> Treatment {
        warn(&format!("{}: line {} {problem}", self.source, self.lines));
        Treatment::Keep
    }
}

/// Whether it is text whose lines end with a carriage return alone.
fn has_other_line_ends(line: &[u8]) -> bool {
    str::from_utf8(line).is_ok_and(|text| text.trim_end().contains('\r'))
}
