//! [`Columnar`]: the rows of many records, which reach their operator as columns. That saves most of the work for each record.
//!
//! It is a shortcut for aggregates and joins that read a topic directly. A batch takes it only if none of its records needs
//! attention of its own, and is otherwise passed on row by row, with the same results.

use std::sync::Arc;

use foldhash::fast::RandomState;
use indexmap::IndexMap;
use klamm_sql_data::{ColumnReader, Row, Value};
use klamm_streams::Record;

use super::change::{Change, KEY_BYTES_MAX};
use super::step::Output;

/// A group is split at this size, so that an operator can treat it like one large row.
const GROUP_BYTES_MAX: usize = KEY_BYTES_MAX;

/// The rows of many records, as columns.
pub struct Columnar {
    /// The results of the scan's steps.
    pub rows: Output,
    /// A bound for the size of each row.
    pub row_bytes_max: usize,
    /// The id and the timestamp of each record.
    pub records: Vec<([i64; 2], i64)>,
}

/// Rows with the same key.
#[derive(Clone)]
pub struct Group {
    batch: Arc<Columnar>,
    keys: usize,
    pub(crate) rows: Vec<usize>,
}

/// Both paths end in one buffer, which keeps a key's rows in order.
#[derive(Clone)]
pub enum KeyedRows {
    /// A change that went row by row.
    One(Change),
    /// New rows from a batch of columns.
    Several(Group),
}

impl Columnar {
    /// Makes the first columns the key. A group has its latest timestamp.
    pub fn into_groups(self: Arc<Self>, keys: usize) -> Vec<Record<Row, Group>> {
        let (count, columns) = (self.rows.inputs().len(), &self.rows.columns[..keys]);
        let mut cells = Vec::with_capacity(count * keys);
        for row in 0..count {
            cells.extend(columns.iter().map(|it| it.borrowed(row).normalized()));
        }
        let (mut open, mut full) = (
            IndexMap::<_, Vec<usize>, RandomState>::default(),
            Vec::new(),
        );
        for row in 0..count {
            let key = &cells[row * keys..][..keys];
            let rows = open.entry(key).or_default();
            if (rows.len() + 1) * self.row_bytes_max > GROUP_BYTES_MAX {
                full.push((key, std::mem::take(rows)));
            }
            rows.push(row);
        }
        let groups = full.into_iter().chain(open).map(|(key, rows)| {
            let group = Group {
                batch: self.clone(),
                keys,
                rows,
            };
            let latest = group
                .rows
                .iter()
                .map(|it| group.timestamp(*it))
                .fold(0, i64::max);
            Record::new(
                key.iter().cloned().map(Value::into_owned).collect(),
                group,
                latest,
            )
        });
        groups.collect()
    }
}

impl Group {
    /// Without the key's.
    pub(crate) fn columns(&self) -> &[ColumnReader] {
        &self.batch.rows.columns[self.keys..]
    }

    pub(crate) fn id(&self, row: usize) -> impl Iterator<Item = Value<'static>> + '_ {
        let (record, _) = self.record_of(row);
        record
            .into_iter()
            .chain(self.batch.rows.id_suffix(row))
            .map(Value::Integer)
    }

    pub(crate) fn timestamp(&self, row: usize) -> i64 {
        self.record_of(row).1
    }

    fn record_of(&self, row: usize) -> ([i64; 2], i64) {
        self.batch.records[self.batch.rows.inputs()[row]]
    }
}
