//! Compares a source's table with the copy that a sink keeps, while both are in use.
//!
//! Both servers add up hashes of the rows in a range of keys. Only if the sums differ do they list the range's keys. A row that
//! differs then may just be on its way, so the caller looks at it again once the pipeline has drained. Each step is short and
//! keeps no state.

mod columns;
mod side;

use std::collections::{BTreeSet, HashMap};
use std::time::{Duration, Instant};

use klamm_connect::{Connector, Error, Plugin, Result, Settings, SourceOffsets, TaskContext};
use serde::Serialize;

use super::changes::{self, Originals};
use super::connection::{Connection, literal};
use super::sink::{Copies, DEBEZIUM_SINK, SINK};
use columns::Pairing;
use side::{Side, Version};

/// The rows of the original in one range.
const RANGE_ROWS: usize = 10_000;
/// A step compares no further range after this time, or with so many suspects.
const STEP_TIME: Duration = Duration::from_millis(500);
const STEP_SUSPECTS: usize = 10_000;
/// How much of a value a difference shows.
const SHOWN_CHARS_MAX: usize = 100;

/// The text of each column of a row's key.
pub type Key = Vec<String>;
/// A table's schema and name.
pub type TableName = (String, String);

/// Whether the connector is the source whose tables can be compared.
pub fn is_source(connector: &Connector) -> bool {
    connector.plugin.class == changes::SOURCE.plugin.class
}

/// Whether the connector is a sink whose tables can be compared.
pub fn is_sink(connector: &Connector) -> bool {
    [&SINK, &DEBEZIUM_SINK]
        .iter()
        .any(|sink| sink.plugin.class == connector.plugin.class)
}

/// Each table that the source reads, with its topic.
pub async fn topics(source: &Settings, context: TaskContext) -> Result<Vec<(TableName, String)>> {
    Ok(Originals::open(source, context).await?.topics().collect())
}

/// What the source's topics begin with, before any transform.
pub fn topic_prefix(source: &Settings) -> String {
    format!(
        "{}{}",
        source.text("topic.prefix"),
        source.text("topic.delimiter")
    )
}

/// The name in SQL of the table to which the sink writes a topic.
pub fn copy_of(sink: (&Plugin, &Settings), topic: &str) -> Result<String> {
    Copies::new(sink.0, sink.1)?.table(topic)
}

/// The name of the database that a sink writes to. Its host may have many names.
pub fn database_of(sink: (&Plugin, &Settings)) -> Result<String> {
    Ok(Copies::of_any(sink.0, sink.1)?.database().into())
}

/// Takes topics with their names after the sink's transforms, and returns them with the names in SQL of their tables.
pub fn tables_of(
    sink: (&Plugin, &Settings),
    topics: Vec<(String, String)>,
) -> Result<Vec<(String, String)>> {
    let tables = Copies::of_any(sink.0, sink.1)?;
    let named = topics
        .into_iter()
        .filter_map(|(topic, routed)| Some((topic, tables.table(&routed).ok()?)));
    Ok(named.collect())
}

/// A position in the source's log after all that has happened so far.
pub async fn log_end(source: &Settings, context: TaskContext) -> Result<u64> {
    Originals::open(source, context).await?.log_end().await
}

/// Whether a source with these offsets has written all that has happened to a table before this position.
pub fn has_passed(
    source: &Settings,
    offsets: &SourceOffsets,
    table: &TableName,
    position: u64,
) -> Result<bool> {
    changes::has_passed(source, offsets, table, position)
}

/// A table and its copy.
pub struct Comparison {
    original: Side,
    copy: Side,
    columns: Vec<Pairing>,
}

/// What a step has found in some ranges.
#[derive(Default, Serialize)]
pub struct Compared {
    /// The rows of the original.
    pub rows: u64,
    /// About how many it has in all.
    pub estimate: u64,
    /// The keys of the rows that differed.
    pub suspects: Vec<Key>,
    /// The next step continues after this key. `None` at the end.
    pub after: Option<Key>,
}

/// A row that differs at present.
#[derive(Serialize)]
pub struct Difference {
    /// Its key.
    pub key: Key,
    /// Such as `id=7`.
    pub row: String,
    /// Each changes when its side's row is written. `None` if the side has no such row.
    pub versions: [Option<String>; 2],
    /// If both have the row: each column that differs, with the two values.
    pub columns: Vec<(String, [Option<String>; 2])>,
}

impl Comparison {
    /// `copy` is a name in SQL. The columns with the `ignored` names aren't compared.
    pub async fn open(
        source: &Settings,
        sink: (&Plugin, &Settings),
        (table, copy): (&TableName, &str),
        ignored: &[String],
        context: TaskContext,
    ) -> Result<Comparison> {
        let copies = Copies::new(sink.0, sink.1)?;
        let mut connection = copies.connect(&context.sandbox).await?;
        let mut original = Originals::open(source, context)
            .await?
            .into_table(table)
            .await?;
        let sql = format!("SELECT WHERE to_regclass({}) IS NOT NULL", literal(copy));
        // The sink creates its table, and changes its columns, only with the next row.
        let has_copy = !connection.query(&sql).await?.is_empty()
            && (has_rows(&mut original.connection, &original.source).await?
                || has_rows(&mut connection, copy).await?);
        let columns = columns::pair(
            &mut original,
            &mut connection,
            has_copy.then_some(copy),
            &copies,
            ignored,
        )
        .await?;
        let terms = |side: usize| {
            columns
                .iter()
                .map(|column| column.terms[side].clone())
                .collect()
        };
        Ok(Comparison {
            original: Side::new(
                original.connection,
                original.source,
                Some(original.filter),
                terms(0),
            )
            .await?,
            copy: Side::new(
                connection,
                copy.into(),
                has_copy.then(|| "true".into()),
                terms(1),
            )
            .await?,
            columns,
        })
    }

    /// Compares the next ranges after a key.
    pub async fn compare(&mut self, mut after: Option<Key>) -> Result<Compared> {
        let (began, mut compared) = (Instant::now(), Compared::default());
        compared.estimate = self.original.estimate().await?;
        loop {
            let last = self
                .original
                .key_at((after.as_ref(), None), RANGE_ROWS)
                .await?;
            // The copy may have many rows that the original lacks.
            let range = (after.as_ref(), last.as_ref());
            let last = self.copy.key_at(range, 2 * RANGE_ROWS).await?.or(last);
            let range = (after.as_ref(), last.as_ref());
            let (sum, sum_of_copy) =
                tokio::try_join!(self.original.sum(range), self.copy.sum(range))?;
            if sum != sum_of_copy {
                compared.suspects.extend(self.suspects(range).await?);
            }
            compared.rows += sum.rows;
            after = last;
            if after.is_none()
                || began.elapsed() >= STEP_TIME
                || compared.suspects.len() >= STEP_SUSPECTS
            {
                return Ok(Compared { after, ..compared });
            }
        }
    }

    async fn suspects(&mut self, range: side::Range<'_>) -> Result<BTreeSet<Key>> {
        let (own, copied) = tokio::try_join!(self.original.hashes(range), self.copy.hashes(range))?;
        // A copy that has lost its primary key may have a row twice.
        let mut balance = HashMap::<_, i64>::new();
        for (row, weight) in
            (own.into_iter().map(|row| (row, 1))).chain(copied.into_iter().map(|row| (row, -1)))
        {
            *balance.entry(row).or_default() += weight;
        }
        balance.retain(|_, weight| *weight != 0);
        Ok(balance.into_keys().map(|(key, _)| key).collect())
    }

    /// The rows with these keys that differ now.
    pub async fn differences(&mut self, keys: &[Key]) -> Result<Vec<Difference>> {
        let (mut own, mut copied) =
            tokio::try_join!(self.original.rows(keys), self.copy.rows(keys))?;
        let differences = keys
            .iter()
            .filter_map(|key| self.difference(key, [own.remove(key), copied.remove(key)]));
        Ok(differences.collect())
    }

    fn difference(&self, key: &Key, rows: [Option<Version>; 2]) -> Option<Difference> {
        let mut columns = Vec::new();
        match &rows {
            [None, None] => return None,
            [Some(own), Some(copied)] => {
                let pairs = self
                    .columns
                    .iter()
                    .zip(own.values.iter().zip(&copied.values));
                for (column, (own, copied)) in pairs.filter(|(_, (own, copied))| own != copied) {
                    let shown = [own, copied].map(|value| Some(value.as_ref()?.shown.clone()));
                    columns.push((column.name.clone(), shown));
                }
                if own.count != copied.count {
                    columns.push((
                        "count(*)".into(),
                        [own, copied].map(|row| Some(row.count.to_string())),
                    ));
                }
                columns.first()?;
            }
            _ => {}
        }
        let parts = self
            .columns
            .iter()
            .zip(key)
            .map(|(column, text)| format!("{}={text:.SHOWN_CHARS_MAX$}", column.name));
        Some(Difference {
            key: key.clone(),
            row: Vec::from_iter(parts).join(" "),
            versions: rows.map(|row| Some(row?.id)),
            columns,
        })
    }

    /// Gives the copy the rows that the original has for these keys now. The sink waits meanwhile, so it can't have written
    /// anything newer. What it writes afterwards may be older, but then ends with these rows or later ones.
    pub async fn repair(&mut self, keys: &[Key]) -> Result<()> {
        if !self.copy.exists() {
            return Err(Error::data(
                "the copy doesn't exist: stop the sink, reset its offsets, and resume it, so that it creates the table",
            ));
        }
        if let Some(column) = self
            .columns
            .iter()
            .find(|column| column.terms[1].column.is_none())
        {
            return Err(Error::data(format!(
                "the copy lacks the column {}: add it, or leave it out with --ignore-column",
                column.name
            )));
        }
        self.copy.lock().await?;
        let mut absent = BTreeSet::from_iter(keys.iter().cloned());
        for part in keys.chunks(side::WRITTEN_ROWS_MAX) {
            let rows = self.original.transferable(part).await?;
            for (key, _) in &rows {
                absent.remove(key);
            }
            self.copy
                .upsert(rows.into_iter().map(|(_, values)| values))
                .await?;
        }
        self.copy.delete_and_commit(&Vec::from_iter(absent)).await
    }
}

/// `table` is for `FROM`.
async fn has_rows(connection: &mut Connection, table: &str) -> Result<bool> {
    let sql = format!("SET LOCAL lock_timeout = '10s'; SELECT FROM {table} LIMIT 1");
    Ok(!connection.query(&sql).await?.is_empty())
}
