//! The records of changes that the audit topic may not have yet. The node keeps them in a file, so they survive a crash.
//!
//! The file is a log with one line for each addition (`NUMBER RECORD`) and each removal (`NUMBER`). It is replaced when most
//! of it is outdated.

use std::collections::BTreeMap;
use std::mem::take;

use serde::de::IgnoredAny;

/// A file is replaced when it exceeds twice the size of its records by this much.
const SLACK_BYTES: usize = 64 * 1024;

/// Identifies a record in the backlog.
pub(super) type Number = u64;

#[derive(Default)]
pub(super) struct Backlog {
    records: BTreeMap<Number, String>,
    bytes: usize,
    /// Counts additions and removals.
    version: u64,
    /// The lines to append, and the file's size with them. `None` if the file must be replaced.
    tail: Option<(String, usize)>,
}

/// What brings the backlog's file up to date.
pub struct BacklogUpdate {
    /// Whole lines.
    pub text: String,
    /// Whether the text replaces the file. Otherwise it is appended.
    pub replaces: bool,
    pub(super) version: u64,
}

impl Backlog {
    pub fn version(&self) -> u64 {
        self.version
    }

    pub fn add(&mut self, record: String) -> Number {
        let number = self.version;
        self.bytes += record.len();
        self.append(&addition((&number, &record)));
        self.records.insert(number, record);
        number
    }

    pub fn remove(&mut self, number: Number) {
        self.bytes -= self.records.remove(&number).map_or(0, |it| it.len());
        self.append(&format!("{number}\n"));
    }

    fn append(&mut self, line: &str) {
        self.version += 1;
        if let Some((lines, file_bytes)) = &mut self.tail {
            lines.push_str(line);
            *file_bytes += line.len();
            if *file_bytes > 2 * self.bytes + SLACK_BYTES {
                self.tail = None;
            }
        }
    }

    /// `is_intact` says whether the file has all earlier updates.
    pub fn take_update(&mut self, is_intact: bool) -> BacklogUpdate {
        let (text, replaces) = match &mut self.tail {
            Some((lines, _)) if is_intact => (take(lines), false),
            tail => {
                let text: String = self.records.iter().map(addition).collect();
                *tail = Some((String::new(), text.len()));
                (text, true)
            }
        };
        BacklogUpdate {
            text,
            replaces,
            version: self.version,
        }
    }
}

fn addition((number, record): (&Number, &String)) -> String {
    format!("{number} {record}\n")
}

/// The records that remain in a file, and the number of damaged lines. A last line without its end is a torn write.
pub(super) fn parse(file: &str) -> (Vec<&str>, u64) {
    let (mut records, mut damaged) = (BTreeMap::<Number, _>::new(), 0);
    for line in file
        .split_inclusive('\n')
        .filter_map(|it| it.strip_suffix('\n'))
    {
        let (number, record) = line.split_once(' ').unwrap_or((line, ""));
        match number.parse() {
            Ok(number) if record.is_empty() => _ = records.remove(&number),
            Ok(number) if serde_json::from_str::<IgnoredAny>(record).is_ok() => {
                _ = records.insert(number, record)
            }
            _ => damaged += 1,
        }
    }
    (records.into_values().collect(), damaged)
}
