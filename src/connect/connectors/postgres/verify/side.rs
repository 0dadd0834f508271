//! [`Side`]: the queries for a table or for its copy.

use std::collections::HashMap;

use klamm_connect::{Result, Text};
use klamm_model::join;

use super::super::connection::{Connection, Pipeline, Row, literal};
use super::columns::Term;
use super::{Key, SHOWN_CHARS_MAX};

/// A repair holds so many rows at a time.
pub const WRITTEN_ROWS_MAX: usize = 100;

/// The settings that decide the text of values. They last only for the transaction, since the session may be a pooler's.
const BEGIN: &str = "
    BEGIN ISOLATION LEVEL READ COMMITTED;
    SELECT set_config(name, value, true) FROM (VALUES
        ('TimeZone', 'UTC'), ('DateStyle', 'ISO'), ('IntervalStyle', 'postgres'), ('bytea_output', 'hex'), ('extra_float_digits', '3'),
        ('row_security', 'off'), ('jit', 'off'), ('lock_timeout', '10s'), ('statement_timeout', '15s')
    ) AS wanted (name, value)";

/// The rows after the first key, up to and including the second. `None` is no bound.
pub type Range<'a> = (Option<&'a Key>, Option<&'a Key>);

pub struct Side {
    connection: Connection,
    /// For `FROM`.
    source: String,
    /// The condition for its rows. `None` if the table doesn't exist.
    filter: Option<String>,
    /// Those of the key come first.
    terms: Vec<Term>,
    key_columns: usize,
}

#[derive(PartialEq)]
pub struct Sum {
    pub rows: u64,
    hashes: String,
}

/// A row at present.
pub struct Version {
    /// Changes when the row is written.
    pub id: String,
    pub values: Vec<Option<Value>>,
    /// How many rows have its key.
    pub count: usize,
}

#[derive(PartialEq)]
pub struct Value {
    /// Its beginning.
    pub shown: String,
    hash: String,
}

impl Side {
    pub async fn new(
        mut connection: Connection,
        source: String,
        filter: Option<String>,
        terms: Vec<Term>,
    ) -> Result<Side> {
        connection.query(BEGIN).await?;
        let key_columns = terms.iter().take_while(|term| term.order.is_some()).count();
        Ok(Side {
            connection,
            source,
            filter,
            terms,
            key_columns,
        })
    }

    pub fn exists(&self) -> bool {
        self.filter.is_some()
    }

    async fn select(&mut self, columns: &str, rest: &str) -> Result<Vec<Row>> {
        let Some(filter) = &self.filter else {
            return Ok(Vec::new());
        };
        let sql = format!(
            "SELECT {columns} FROM {} WHERE ({filter}) AND {rest}",
            self.source
        );
        Ok(self.connection.query(&sql).await?)
    }

    /// By the server's statistics.
    pub async fn estimate(&mut self) -> Result<u64> {
        let sql = format!(
            "EXPLAIN (FORMAT json) SELECT FROM {} WHERE {}",
            self.source,
            self.filter.as_deref().unwrap_or("true")
        );
        let rows = self.connection.query(&sql).await?;
        let plan = rows
            .first()
            .and_then(|row| row.text(0).parse::<serde_json::Value>().ok());
        Ok(plan
            .and_then(|plan| plan[0]["Plan"]["Plan Rows"].as_u64())
            .unwrap_or(0))
    }

    /// The key of the row that is so many rows into a range, if there is one.
    pub async fn key_at(&mut self, range: Range<'_>, rows: usize) -> Result<Option<Key>> {
        // With positions, since the texts have the names of their columns.
        let (count, columns) = (
            self.key_columns,
            format!("{}, {}", self.key_texts(), self.order()),
        );
        let rest = format!(
            "{} ORDER BY {} OFFSET {} LIMIT 1",
            self.within(range),
            join(count + 1..=2 * count, ", "),
            rows - 1
        );
        Ok(self
            .select(&columns, &rest)
            .await?
            .first()
            .map(|row| self.key(row)))
    }

    pub async fn sum(&mut self, range: Range<'_>) -> Result<Sum> {
        let rows = self
            .select(
                &format!("count(*), sum({})", self.hash()),
                &self.within(range),
            )
            .await?;
        Ok(Sum {
            rows: rows.first().map_or(Ok(0), |row| row.parse(0))?,
            hashes: rows.first().map_or("", |row| row.text(1)).into(),
        })
    }

    /// Each row's key and hash.
    pub async fn hashes(&mut self, range: Range<'_>) -> Result<Vec<(Key, String)>> {
        let rows = self
            .select(
                &format!("{}, {}", self.key_texts(), self.hash()),
                &self.within(range),
            )
            .await?;
        Ok(rows
            .iter()
            .map(|row| (self.key(row), row.text(self.key_columns).into()))
            .collect())
    }

    pub async fn rows(&mut self, keys: &[Key]) -> Result<HashMap<Key, Version>> {
        let values = self.terms.iter().map(|Term { text, .. }| {
            format!(
                "concat(hashtextextended(({text}) COLLATE \"C\", 0), ' ')
                 || left({text}, {SHOWN_CHARS_MAX})"
            )
        });
        let columns = format!(
            "{}, concat(xmin, ctid), {}",
            self.key_texts(),
            join(values, ", ")
        );
        let mut versions = HashMap::<Key, Version>::new();
        for row in self.select(&columns, &self.having(keys)).await? {
            let value = |text: &Option<Text>| {
                let (hash, shown) = text.as_ref()?.split_once(' ')?;
                Some(Value {
                    shown: shown.into(),
                    hash: hash.into(),
                })
            };
            let version = versions.entry(self.key(&row)).or_insert_with(|| Version {
                id: row.text(self.key_columns).into(),
                values: row.0[self.key_columns + 1..].iter().map(value).collect(),
                count: 0,
            });
            version.count += 1;
        }
        Ok(versions)
    }

    /// The original's rows, with the values that the copy takes.
    pub async fn transferable(&mut self, keys: &[Key]) -> Result<Vec<(Key, Vec<Option<Text>>)>> {
        let columns = format!(
            "{}, {}",
            self.key_texts(),
            join(self.terms.iter().map(|term| &term.transfer), ", ")
        );
        let rows = self.select(&columns, &self.having(keys)).await?;
        Ok(rows
            .into_iter()
            .map(|mut row| (self.key(&row), row.0.split_off(self.key_columns)))
            .collect())
    }

    /// Keeps others from writing until the commit.
    pub async fn lock(&mut self) -> Result<()> {
        let sql = format!("LOCK TABLE {} IN SHARE ROW EXCLUSIVE MODE", self.source);
        Ok(self.connection.query(&sql).await.map(drop)?)
    }

    pub async fn upsert(&mut self, rows: impl Iterator<Item = Vec<Option<Text>>>) -> Result<()> {
        let columns = Vec::from_iter(self.terms.iter().filter_map(|term| term.column.as_ref()));
        let (key, others) = columns.split_at(self.key_columns);
        let action = match join(
            others
                .iter()
                .map(|column| format!("{column} = excluded.{column}")),
            ", ",
        ) {
            none if none.is_empty() => "NOTHING".into(),
            assignments => format!("UPDATE SET {assignments}"),
        };
        let sql = format!(
            "INSERT INTO {} ({}) OVERRIDING SYSTEM VALUE VALUES ({}) ON CONFLICT ({}) DO {action}",
            self.source,
            join(&columns, ", "),
            join((1..=columns.len()).map(|number| format!("${number}")), ", "),
            join(key, ", ")
        );
        let mut pipeline = Pipeline::default();
        pipeline.prepare("", &sql)?;
        for values in rows {
            pipeline.execute("", values)?;
        }
        Ok(self.connection.run(pipeline).await.map(drop)?)
    }

    pub async fn delete_and_commit(&mut self, keys: &[Key]) -> Result<()> {
        let sql = format!(
            "DELETE FROM {} WHERE {}; COMMIT",
            self.source,
            self.having(keys)
        );
        Ok(self.connection.query(&sql).await.map(drop)?)
    }

    fn key(&self, row: &Row) -> Key {
        (0..self.key_columns)
            .map(|index| row.text(index).into())
            .collect()
    }

    fn key_texts(&self) -> String {
        join(
            self.terms[..self.key_columns].iter().map(|term| &term.text),
            ", ",
        )
    }

    fn orders(&self) -> impl Iterator<Item = &(String, String)> {
        self.terms.iter().filter_map(|term| term.order.as_ref())
    }

    fn order(&self) -> String {
        join(self.orders().map(|(expression, _)| expression), ", ")
    }

    fn hash(&self) -> String {
        let texts = join(self.terms.iter().map(|term| &term.text), ", ");
        format!("hashtextextended(ROW({texts})::text COLLATE \"C\", 0)")
    }

    fn values(&self, key: &Key) -> String {
        let pairs = key.iter().zip(self.orders());
        join(
            pairs.map(|(text, (_, type_name))| format!("{}::{type_name}", literal(text))),
            ", ",
        )
    }

    fn within(&self, (after, last): Range<'_>) -> String {
        let bound = |key: Option<&Key>, operator| match key {
            Some(key) => format!("ROW({}) {operator} ROW({})", self.order(), self.values(key)),
            None => "true".into(),
        };
        format!("{} AND {}", bound(after, ">"), bound(last, "<="))
    }

    fn having(&self, keys: &[Key]) -> String {
        match keys.is_empty() {
            true => "false".into(),
            false => format!(
                "({}) IN (VALUES ({}))",
                self.order(),
                join(keys.iter().map(|key| self.values(key)), "), (")
            ),
        }
    }
}
