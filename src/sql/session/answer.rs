//! [`Answer`]: what a statement gives, for a terminal or a client of PostgreSQL.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use anyhow::Result;
use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::{FieldRef, Schema, SchemaRef};
use futures_util::stream::{self, BoxStream};
use futures_util::{Stream, StreamExt};
use klamm_command::output::counted;
use klamm_sql_data::{Field, Row, Type, Value, batch_of};
use klamm_sql_language::visible_name;

/// What a statement gives.
pub enum Answer {
    /// A query's result.
    Rows(Rows),
    /// A plan or a definition, with the name that it has as a column.
    Text(&'static str, String),
    /// A change was made. These are the messages for the user.
    Done(Vec<String>),
    /// This many records were written, with these messages.
    Written(usize, Vec<String>),
}

/// The columns of a result.
#[derive(Clone)]
pub struct Columns {
    /// Their names and types.
    pub schema: SchemaRef,
    /// Timestamps with other names are instants.
    pub local_times: BTreeSet<String>,
}

/// Dropping them cancels their query.
pub struct Rows {
    /// The columns of each batch.
    pub columns: Columns,
    /// The rows, as the query computes them.
    pub batches: BoxStream<'static, Result<RecordBatch>>,
    /// Whether they continue to arrive, and so must be shown at once.
    pub are_endless: bool,
    /// What the user must know before the first one.
    pub notices: Vec<String>,
    /// Counts malformed records, if those are skipped.
    pub(crate) skipped: Option<Arc<AtomicU64>>,
}

impl Columns {
    /// Without the numbers that tell equal names apart.
    pub fn visible_schema(&self) -> Schema {
        let rename = |field: &FieldRef| (**field).clone().with_name(visible_name(field.name()));
        Schema::new(Vec::from_iter(self.schema.fields().iter().map(rename)))
    }
}

impl From<SchemaRef> for Columns {
    fn from(schema: SchemaRef) -> Columns {
        Columns {
            schema,
            local_times: BTreeSet::new(),
        }
    }
}

impl Rows {
    /// Rows that have an end, and no notices.
    pub fn new(
        columns: impl Into<Columns>,
        batches: impl Stream<Item = Result<RecordBatch>> + Send + 'static,
    ) -> Rows {
        Rows {
            columns: columns.into(),
            batches: batches.boxed(),
            are_endless: false,
            notices: Vec::new(),
            skipped: None,
        }
    }

    pub(crate) fn of_values(
        columns: &[(&str, Type)],
        rows: impl IntoIterator<Item = Row>,
    ) -> Result<Rows> {
        let batch = table_of(columns, rows)?;
        Ok(Rows::new(batch.schema(), stream::iter([Ok(batch)])))
    }

    /// One row with one column.
    pub fn of_text(column: &str, text: String) -> Result<Rows> {
        Rows::of_values(&[(column, Type::Text)], [vec![Value::text(text)]])
    }

    /// What the user must know after the last row.
    pub fn warning(&self) -> Option<String> {
        let skipped = self.skipped.as_ref()?.load(Relaxed);
        (skipped > 0).then(|| format!("skipped {}", counted(skipped, "malformed record")))
    }
}

/// A batch with these columns and rows.
pub fn table_of(
    columns: &[(&str, Type)],
    rows: impl IntoIterator<Item = Row>,
) -> Result<RecordBatch> {
    let fields = columns
        .iter()
        .map(|(name, kind)| Field::new(*name, kind.clone()).to_arrow());
    let cells = Vec::from_iter(rows.into_iter().flatten());
    Ok(batch_of(
        &Schema::new(Vec::from_iter(fields)).into(),
        &cells,
        cells.len() / columns.len(),
    )?)
}
