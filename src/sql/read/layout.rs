//! [`Layout`]: the columns of a table whose source writes all rows again when a column changes.
//!
//! A type that suits the events of all layouts would often be `TEXT`, in which a time is the number that stores it. So
//! `debezium()` has the columns of the newest layout, and leaves out the values that earlier events have in another type.

use klamm_record::RecordView;
use klamm_sql_data::{Field, Struct};
use klamm_streams::format::FormatError;
use klamm_value::{FORMER_KEY, LAYOUT};
use serde::{Deserialize, Serialize};

/// An event's field with the row, which is null for a deletion.
pub const AFTER: &str = "after";

/// The layout that a query began with.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Layout {
    /// The time in milliseconds at which the source noticed the layout.
    pub(crate) version: i64,
    columns: Vec<Field>,
    /// The names of the columns that the query uses.
    used: Vec<String>,
}

/// A record's place among the layouts.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Mark {
    /// The record's header names this version.
    Version(i64),
    /// The source promised nothing when it wrote the record, at this time.
    Missing(i64),
}

impl Mark {
    pub fn of(record: &RecordView<'_>) -> Mark {
        let mut mark = Mark::Missing(record.timestamp.0);
        for (name, value) in record.headers.raw() {
            if name == FORMER_KEY.as_bytes() {
                return Mark::Missing(i64::MIN);
            } else if name == LAYOUT.as_bytes() {
                mark = value.and_then(version_in).map_or(mark, Mark::Version);
            }
        }
        mark
    }

    pub fn time(self) -> i64 {
        let (Mark::Version(time) | Mark::Missing(time)) = self;
        time
    }
}

/// A header converter may have put the text in quotes.
fn version_in(header: &[u8]) -> Option<i64> {
    let text = str::from_utf8(header).ok()?.trim_start_matches('"');
    text.strip_prefix('v')?.split_once(' ')?.0.parse().ok()
}

impl Layout {
    pub(crate) fn new(version: i64) -> Layout {
        Layout {
            version,
            ..Layout::default()
        }
    }

    /// Notes the columns of an event's row, before the query declares other types for them.
    pub fn note_columns(&mut self, event: &Struct, is_used: impl Fn(&str) -> bool) {
        self.columns = row_of(event);
        let names = self.columns.iter().map(|column| column.name.clone());
        self.used = names.filter(|name| is_used(name)).collect();
    }

    /// Makes `read` skip the columns that have another type in events like `written`. A later layout is refused if the
    /// query uses such a column or a missing column, since no value for the query will follow.
    pub(crate) fn skip_other_types(
        &self,
        read: &mut Struct,
        written: &Struct,
        is_later: bool,
    ) -> Result<(), FormatError> {
        let after = read.fields.iter_mut().find(|field| field.name == AFTER);
        let Some(row) = after.and_then(|after| after.kind.inner_struct()) else {
            return Ok(());
        };
        let written = row_of(written);
        let is_missing = |name: &&String| written.iter().all(|field| field.name != **name);
        let missing = self.used.iter().find(is_missing);
        if let Some(name) = missing.filter(|_| is_later && !written.is_empty()) {
            return Err(outdated(name, "has been renamed or dropped"));
        }
        for Field { name, kind, .. } in written {
            let differs =
                |column: &&Field| column.name == name && column.kind.to_arrow() != kind.to_arrow();
            let Some(column) = self.columns.iter().find(differs) else {
                continue;
            };
            if is_later && self.used.contains(&name) {
                let change = format!("has changed from {} to {kind}", column.kind);
                return Err(outdated(&name, &change));
            }
            // No member of a record belongs to a field without a name.
            let fields = row.fields.iter_mut().filter(|field| field.has_name(&name));
            fields.for_each(|field| field.name.clear());
        }
        Ok(())
    }
}

fn outdated(column: &str, change: &str) -> FormatError {
    FormatError::malformed(format!(
        "the column {column} {change} since the query began: run or create the query again"
    ))
}

fn row_of(event: &Struct) -> Vec<Field> {
    let after = event.fields.iter().find(|field| field.name == AFTER);
    after.map_or(Vec::new(), |after| after.kind.clone().into_fields())
}
