//! [`Fingerprint`]: what the catalog shows of the migrations of a table.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::plan::{Plan, REWRITTEN, Rows};

/// The default stands for a table that hasn't been seen.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Fingerprint {
    pub oid: u32,
    /// The transaction that has put it into its schema.
    #[serde(default)]
    placement: u32,
    /// By the OIDs of the table or its partitions, the files with their rows.
    pub files: BTreeMap<u32, File>,
    /// The numbers of the key's columns, and whether the key is checked at once. `None` until it has had a key.
    pub key: Option<String>,
    /// The highest number that a column has had.
    pub last_column: u16,
    /// Those that events have.
    pub columns: Vec<Column>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct File {
    /// A rewrite changes it.
    number: u32,
    /// Stands for the transactions that have attached the partition to its table.
    attachment: i32,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Column {
    pub number: u16,
    pub name: String,
    /// `varchar` counts as `text`.
    pub type_oid: u32,
    /// Whether older rows read as the default with which it was added.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_filled: bool,
    /// Hashes of what else decides the text of its values: each label of an enum, and the fields of a composite type.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub spellings: Vec<i32>,
}

/// What only the rows and the partitions' bounds can tell.
#[derive(Default)]
pub struct Evidence {
    /// Whether each new file still has rows from before. `VACUUM FULL` and `CLUSTER` keep the rows, and `ALTER TABLE` writes
    /// them anew.
    pub has_kept_rows: bool,
    /// The rows of the new partitions.
    pub attached: Option<Rows>,
}

impl Fingerprint {
    /// The table or partitions whose files have been replaced.
    pub fn moved<'a>(&'a self, earlier: &'a Fingerprint) -> impl Iterator<Item = u32> + 'a {
        let has_moved = |(oid, file): &(&u32, &File)| {
            earlier
                .files
                .get(oid)
                .is_some_and(|old| old.number != file.number)
        };
        self.files.iter().filter(has_moved).map(|(oid, _)| *oid)
    }

    /// The partitions that the other lacks, or has had before they were attached again.
    pub fn partitions_beyond<'a>(
        &'a self,
        other: &'a Fingerprint,
    ) -> impl Iterator<Item = u32> + 'a {
        let is_beyond = |(oid, file): &(&u32, &File)| {
            other
                .files
                .get(oid)
                .is_none_or(|other| other.attachment != file.attachment)
        };
        self.files.iter().filter(is_beyond).map(|(oid, _)| *oid)
    }

    /// What the migrations since the earlier fingerprint call for, if anything.
    pub fn plan_since(&self, earlier: &Fingerprint, evidence: Evidence) -> Option<Plan> {
        if self.oid != earlier.oid {
            return Some(Plan::full(match earlier.oid {
                0 => "the connector hasn't read its earlier rows",
                _ => "it was replaced by another table",
            }));
        }
        let has_moved = self.moved(earlier).next().is_some();
        let is_detached = earlier.partitions_beyond(self).next().is_some();
        let of_columns = self
            .columns
            .iter()
            .map(|column| column.plan_since(earlier, has_moved));
        let of_table = [
            (earlier.columns.iter())
                .find(|old| self.column(old.number).is_none())
                .map(|old| Plan::scan(&format!("its column {} was dropped", old.name), Rows::All)),
            // The stream may have had a column that is gone again. If so, the layout will show it.
            (self.last_column > earlier.last_column)
                .then(|| Plan::scan("a column was added", Rows::None)),
            (self.placement != earlier.placement)
                .then(|| Plan::full("it was in another schema for a time")),
            (self.key != earlier.key).then(|| Plan::full("its key was changed")),
            is_detached.then(|| Plan::sweep("a partition was dropped or detached")),
            (evidence.attached).map(|rows| Plan::scan("a partition was attached", rows)),
            (has_moved && !evidence.has_kept_rows).then(|| Plan::full(REWRITTEN)),
        ];
        of_columns.chain(of_table).flatten().reduce(Plan::and)
    }

    fn column(&self, number: u16) -> Option<&Column> {
        let index = self
            .columns
            .binary_search_by_key(&number, |column| column.number);
        Some(&self.columns[index.ok()?])
    }
}

impl Column {
    fn plan_since(&self, earlier: &Fingerprint, has_moved: bool) -> Option<Plan> {
        let cause = |what| format!("its column {} {what}", self.name);
        let scan = |what, rows| Some(Plan::scan(&cause(what), rows));
        match earlier.column(self.number) {
            None if self.number <= earlier.last_column => scan("wasn't read before", Rows::All),
            // A rewrite stores the default in each row, and forgets that there was one.
            None if self.is_filled || has_moved => scan("was added with values", Rows::All),
            None => scan("was added", Rows::One),
            Some(old) if old.name != self.name => scan("was renamed", Rows::All),
            Some(old) if old.type_oid != self.type_oid => scan("got another type", Rows::All),
            // The enum may be the type of a key.
            Some(old)
                if old
                    .spellings
                    .iter()
                    .any(|hash| !self.spellings.contains(hash)) =>
            {
                Some(Plan::full(&cause(
                    "has a type whose labels or fields were changed",
                )))
            }
            Some(_) => None,
        }
    }
}
