//! [`IndexedTable`]: the latest record of each key, with indexes on the columns that queries compare.

use std::collections::BTreeSet;
use std::hash::BuildHasher;
use std::sync::Arc;

use datafusion::logical_expr::{BinaryExpr, Expr, Operator};
use foldhash::fast::RandomState;
use indexmap::IndexMap;
use klamm_model::{Offset, Timestamp};
use klamm_record::RecordView;
use klamm_schema::{RecordPart, SchemaIdentifier};
use klamm_sql_data::{Row, Value, value_at};
use klamm_sql_read::{Decoder, Schemas, Source, Versions, unframe};

/// What a key takes besides its bytes and its value's, and what it takes in each index.
const KEY_OVERHEAD_BYTES: usize = 230;
const INDEX_ENTRY_BYTES: usize = 28;
/// In place of a hash. Every look-up finds such records, so that its query reports them.
const UNREADABLE: u64 = 0;

#[derive(Default)]
pub struct IndexedTable {
    /// A deleted key keeps its position.
    keys: IndexMap<Arc<[u8]>, Versions<Option<StoredRecord>>, RandomState>,
    indexes: Vec<Index>,
    schemas: BTreeSet<SchemaIdentifier>,
    data_bytes: usize,
}

/// It has no headers, so its value always names its schema.
#[derive(Clone)]
pub struct StoredRecord {
    pub partition: i32,
    offset: Offset,
    timestamp: Timestamp,
    key: Arc<[u8]>,
    value: Arc<[u8]>,
}

struct Index {
    /// Reads its column.
    decoder: Decoder,
    hasher: RandomState,
    /// The hash of each row's value, and its key's position.
    entries: BTreeSet<(u64, usize)>,
}

/// A column has one of these values.
#[derive(Clone)]
pub struct Condition {
    pub name: String,
    /// The source with only that column.
    column: Source,
    values: Row,
}

impl IndexedTable {
    /// Returns `false` for a record that lacks a key and needs one.
    pub fn apply(&mut self, record: &RecordView<'_>, partition: i32) -> bool {
        let Some(key) = record.key else {
            return klamm_sql_read::announces_deletes(record);
        };
        let (entry, framed) = (
            self.keys.entry(key.into()),
            unframe(RecordPart::Value, record),
        );
        let stored = record.value.map(|value| StoredRecord {
            partition,
            offset: record.offset,
            timestamp: record.timestamp,
            key: entry.key().clone(),
            value: framed.map_or_else(|| value.into(), |it| it.schema.frame(&it.data()).into()),
        });
        self.schemas.extend(framed.map(|it| it.schema));
        let (position, versions) = (entry.index(), entry.or_default());
        let size = |it: &Option<StoredRecord>| {
            KEY_OVERHEAD_BYTES + key.len() + it.as_ref().map_or(0, |it| it.value.len())
        };
        let old = latest(versions).cloned();
        self.data_bytes += size(&stored);
        self.data_bytes -= versions
            .set(partition, record.timestamp.0, stored)
            .map_or(0, |it| size(&it));
        for index in &mut self.indexes {
            if let Some(old) = &old {
                index.entries.remove(&(index.hash_of(old), position));
            }
            index
                .entries
                .extend(latest(versions).map(|new| (index.hash_of(new), position)));
        }
        true
    }

    pub fn has_index(&self, condition: &Condition) -> bool {
        self.index_for(condition).is_some()
    }

    pub fn add_index(&mut self, condition: &Condition, schemas: &Schemas) {
        let mut index = Index {
            decoder: Decoder::new(&condition.column, None, schemas.clone()),
            hasher: RandomState::default(),
            entries: BTreeSet::new(),
        };
        let rows = self.keys.values().enumerate();
        index.entries = rows
            .filter_map(|(position, it)| Some((index.hash_of(latest(it)?), position)))
            .collect();
        self.indexes.push(index);
    }

    /// At least the rows that meet the conditions.
    pub fn find(&self, conditions: &[Condition]) -> Vec<StoredRecord> {
        let searches = conditions
            .iter()
            .filter_map(|it| Some((self.index_for(it)?.find(&it.values), BTreeSet::new())));
        let mut searches = Vec::from_iter(searches);
        if searches.is_empty() {
            return self.keys.values().filter_map(latest).cloned().collect();
        }
        // The search that ends first has the fewest rows.
        loop {
            for (search, found) in &mut searches {
                match search.next() {
                    Some(position) => found.insert(position),
                    None => {
                        return found
                            .iter()
                            .filter_map(|it| latest(&self.keys[*it]))
                            .cloned()
                            .collect();
                    }
                };
            }
        }
    }

    pub fn has_rows_before(&self, partition: i32, offset: i64) -> bool {
        self.keys
            .values()
            .filter_map(latest)
            .any(|it| it.partition == partition && it.offset.0 < offset)
    }

    /// How many its values have had.
    pub fn schemas(&self) -> usize {
        self.schemas.len()
    }

    pub fn size(&self) -> usize {
        self.data_bytes + self.indexes.len() * self.keys.len() * INDEX_ENTRY_BYTES
    }

    fn index_for(&self, condition: &Condition) -> Option<&Index> {
        self.indexes
            .iter()
            .find(|it| it.decoder.source == condition.column)
    }
}

fn latest(versions: &Versions<Option<StoredRecord>>) -> Option<&StoredRecord> {
    versions.latest()?.as_ref()
}

impl StoredRecord {
    pub fn view(&self) -> RecordView<'_> {
        RecordView {
            offset: self.offset,
            timestamp: self.timestamp,
            key: Some(&self.key),
            value: Some(&self.value),
            headers: Default::default(),
        }
    }
}

impl Index {
    fn hash_of(&self, record: &StoredRecord) -> u64 {
        let mut row = Vec::new();
        let decoded = self
            .decoder
            .append(&record.view(), record.partition, &mut row);
        decoded.map_or(UNREADABLE, |()| {
            self.hasher.hash_one(row.swap_remove(0).normalized())
        })
    }

    fn find<'a>(&'a self, values: &'a Row) -> impl Iterator<Item = usize> + 'a {
        let hashes = values
            .iter()
            .map(|it| self.hasher.hash_one(it))
            .chain([UNREADABLE]);
        hashes
            .flat_map(|hash| self.entries.range((hash, 0)..=(hash, usize::MAX)))
            .map(|it| it.1)
    }
}

impl Condition {
    /// `None` unless the filter compares one column with constants.
    pub fn of(filter: &Expr, source: &Source) -> Option<Condition> {
        match filter {
            Expr::BinaryExpr(BinaryExpr {
                left,
                op: Operator::Eq,
                right,
            }) => Condition::new(left, std::slice::from_ref(right), source),
            Expr::BinaryExpr(BinaryExpr {
                left,
                op: Operator::Or,
                right,
            }) => {
                let (mut one, other) =
                    Condition::of(left, source).zip(Condition::of(right, source))?;
                one.values.extend(other.values);
                (one.name == other.name).then_some(one)
            }
            Expr::InList(it) if !it.negated => Condition::new(&it.expr, &it.list, source),
            _ => None,
        }
    }

    fn new(column: &Expr, constants: &[Expr], source: &Source) -> Option<Condition> {
        let name = column.try_as_col()?.name.clone();
        let (index, field) = source
            .columns()
            .enumerate()
            .find(|(_, it)| it.name == name)?;
        let value_of = |constant: &Expr| {
            let constant = constant
                .as_literal()
                .filter(|it| it.data_type() == field.kind.to_arrow())?;
            value_at(&constant.to_array().ok()?, 0)
                .ok()
                .map(Value::normalized)
        };
        let mut column = source.project(Some(&[index]));
        column.value.is_closed = false;
        Some(Condition {
            name,
            column,
            values: constants.iter().map(value_of).collect::<Option<_>>()?,
        })
    }
}
