//! [`Table`]: the columns that a table has, and the statements that create and extend it.

use std::collections::HashMap;

use klamm_connect::{Error, Losses, Result};

use super::fields::Field;
use super::names::TableName;
use super::spelling::Locale;
use super::text::Encoder;
use super::transaction::is_refusal;
use super::types::{Target, TargetKind};
use crate::postgres::connection::{Connection, Row, literal};

/// A row for each column, or one without a column. A domain has the category and the output function of its base type.
const DESCRIBE: &str = "
    SELECT c.oid, c.relkind IN ('r', 'p', 'v', 'f') AND c.oid >= 16384,
        a.attname, a.attnotnull, a.attgenerated <> '', t.typcategory = 'A', e.typcategory, p.proname,
        greatest(a.atttypmod, t.typtypmod), a.attidentity = 'a', ltrim(coalesce(b.typname, e.typname), '_'),
        a.atthasdef OR a.attidentity <> '' OR t.typdefault IS NOT NULL OR c.relhasrules
            OR EXISTS (SELECT FROM pg_catalog.pg_trigger WHERE tgrelid = c.oid AND tgtype & 7 = 7),
        (SELECT conname FROM pg_catalog.pg_constraint WHERE conrelid = c.oid AND contype = 'p')
    FROM pg_catalog.pg_class c
    LEFT JOIN pg_catalog.pg_attribute a ON a.attrelid = c.oid AND a.attnum > 0 AND NOT a.attisdropped
    LEFT JOIN pg_catalog.pg_type t ON t.oid = a.atttypid
    LEFT JOIN pg_catalog.pg_type b ON b.oid = t.typbasetype
    LEFT JOIN pg_catalog.pg_type e
        ON e.oid = CASE t.typcategory WHEN 'A' THEN coalesce(b.typelem, t.typelem) ELSE t.oid END
    LEFT JOIN pg_catalog.pg_proc p ON p.oid = e.typoutput
    WHERE c.oid = pg_catalog.to_regclass($1)";

/// Tasks change tables one at a time, since `IF NOT EXISTS` fails in a race. The number spells "klamm". The timeout
/// limits how long the table's readers wait behind a change.
const BEGIN_CHANGE: &str =
    "SET LOCAL lock_timeout = '10s'; SELECT pg_advisory_xact_lock(461379825005)";

/// A column with the name of a system column.
const DUPLICATE_COLUMN: &str = "42701";

pub struct Table {
    /// Its OID.
    pub id: u32,
    /// Whether it is a table or a view, and not one of PostgreSQL's own.
    pub is_ordinary: bool,
    pub columns: HashMap<String, Column>,
    /// The name of that constraint.
    pub primary_key: Option<String>,
}

#[derive(Clone, Copy)]
pub struct Column {
    pub target: Target,
    pub is_required: bool,
    pub is_generated: bool,
    /// `GENERATED ALWAYS AS IDENTITY`: an insert can set it, but no update.
    pub is_always_identity: bool,
    /// Whether an insert may leave it out, even if it is required. A trigger before each insert may fill it too.
    pub has_default: bool,
    pub precision: Option<Precision>,
    /// The name of its type, if there is a wider one.
    pub narrow_type: Option<&'static str>,
}

/// What a column silently rounds values to.
#[derive(Clone, Copy)]
pub enum Precision {
    Real,
    /// Digits after the point.
    Scale(usize),
    Day,
}

impl Precision {
    /// The warning for a value, or an array of them, that would be rounded.
    pub fn loss(self, text: &str) -> Option<&'static str> {
        let mut numbers = text.split('"');
        let as_real = |number: f64| (number as f32).to_string().parse();
        match self {
            Precision::Real => (numbers.flat_map(str::parse::<f64>))
                .any(|it| it.is_finite() && f64::from(it as f32) != it && as_real(it) != Ok(it))
                .then_some(
                    "its column is a real, which rounds its values; change that to double \
                     precision",
                ),
            Precision::Scale(scale) => numbers
                .any(|it| {
                    it.split_once('.')
                        .is_some_and(|(_, digits)| digits.trim_end_matches('0').len() > scale)
                })
                .then_some("its column rounds its values; give that a larger scale"),
            Precision::Day => numbers
                .filter_map(|moment| {
                    moment
                        .split([' ', 'T'])
                        .nth(1)?
                        .split(['+', '-', 'Z'])
                        .next()
                })
                .any(|time| time.contains(':') && time.contains(|char| matches!(char, '1'..='9')))
                .then_some(
                    "its column is a date, which cuts off the time of day; \
                 change that to timestamp",
                ),
        }
    }
}

impl Table {
    /// `None` if there is no such table.
    pub async fn describe(connection: &mut Connection, name: &TableName) -> Result<Option<Table>> {
        let name = name.to_string();
        let rows = connection.query_with(DESCRIBE, &[Some(&name)]).await?;
        let Some(first) = rows.first() else {
            return Ok(None);
        };
        let columns = rows
            .iter()
            .filter_map(|row| Some((row.get(2)?.to_owned(), column(row))));
        Ok(Some(Table {
            id: first.parse(0)?,
            is_ordinary: first.flag(1),
            columns: columns.collect(),
            primary_key: first.get(12).map(Into::into),
        }))
    }

    /// Runs statements that alter the table, in the caller's transaction.
    pub async fn migrate(
        connection: &mut Connection,
        name: &TableName,
        statements: &[String],
    ) -> Result<()> {
        for statement in statements {
            connection.query(statement).await.map_err(|error| {
                let remedy = "remove what is in its way, such as a view, and restart the task";
                Error::from(error).context(format_args!(
                    "{name} can't follow its source by {statement}; {remedy}"
                ))
            })?;
        }
        Ok(())
    }

    /// Runs a statement that creates or alters the table, and describes the result.
    pub async fn change(connection: &mut Connection, name: &TableName, sql: &str) -> Result<Table> {
        if let Err(error) = connection.query(&format!("{BEGIN_CHANGE}; {sql}")).await {
            let error = match is_refusal(&error) || error.state == DUPLICATE_COLUMN {
                true => Error::data(error),
                false => error.into(),
            };
            return Err(error.context(format_args!("can't create or alter the table {name}")));
        }
        let table = Table::describe(connection, name).await?;
        table.ok_or_else(|| Error::retriable(format!("the table {name} has been dropped")))
    }
}

fn column(row: &Row) -> Column {
    let kind = match (row.text(6), row.text(7)) {
        (_, "cash_out") => TargetKind::Money,
        (_, "timestamp_out") if !row.flag(5) => TargetKind::Timestamp,
        (_, "timestamp_out" | "time_out") => TargetKind::Zoneless,
        ("D", _) => TargetKind::Dated,
        ("R", _) => match &*row.text(10).replace("multi", "") {
            "tsrange" => TargetKind::Zoneless,
            "daterange" | "tstzrange" => TargetKind::Dated,
            _ => TargetKind::Other,
        },
        ("N", _) => TargetKind::Number,
        (_, "byteaout") => TargetKind::Bytes,
        (_, "bit_out") => TargetKind::Bits(row.parse(8).ok()),
        (_, "varbit_out") => TargetKind::Bits(None),
        (_, "hstore_out") => TargetKind::Hstore,
        _ => TargetKind::Other,
    };
    Column {
        target: Target {
            kind,
            is_array: row.flag(5),
        },
        is_required: row.flag(3),
        is_generated: row.flag(4),
        is_always_identity: row.flag(9),
        has_default: row.flag(11),
        narrow_type: match row.text(7) {
            _ if row.flag(5) => None,
            "int2out" => Some("smallint"),
            "int4out" => Some("integer"),
            "int8out" => Some("bigint"),
            "float4out" => Some("real"),
            "date_out" => Some("date"),
            _ => None,
        },
        precision: match (row.text(7), row.parse::<usize>(8)) {
            ("date_out", _) => Some(Precision::Day),
            ("float4out", _) => Some(Precision::Real),
            // The modifier is 4 more than the precision and the scale, in 16 bits each.
            ("numeric_out", Ok(modifier @ 4..)) => Some(Precision::Scale((modifier - 4) & 0xffff)),
            _ => None,
        },
    }
}

/// Without `defaults`, the columns get none.
pub fn create(name: &TableName, fields: &[Field], defaults: Option<&Locale>) -> Result<String> {
    let mut parts = Vec::new();
    for field in fields {
        let is_required =
            !field.schema.is_optional() && field.schema.default().and(defaults).is_none();
        parts.push(definition(field, defaults)? + if is_required { " NOT NULL" } else { "" });
    }
    let keys = fields.iter().filter(|field| field.is_key);
    let keys: Vec<_> = keys.map(|field| field.column.to_string()).collect();
    if !keys.is_empty() {
        parts.push(format!("PRIMARY KEY ({})", keys.join(", ")));
    }
    Ok(format!(
        "CREATE TABLE IF NOT EXISTS {name} ({})",
        parts.join(", ")
    ))
}

/// The new columns allow null, since the existing rows have no values for them.
pub fn add_columns(
    name: &TableName,
    fields: &[&Field],
    defaults: Option<&Locale>,
) -> Result<String> {
    let mut additions = Vec::new();
    for field in fields {
        additions.push(format!(
            "ADD COLUMN IF NOT EXISTS {}",
            definition(field, defaults)?
        ));
    }
    Ok(format!("ALTER TABLE {name} {}", additions.join(", ")))
}

fn definition(field: &Field, defaults: Option<&Locale>) -> Result<String> {
    let column_type = field.column_type();
    let Some(locale) = defaults else {
        return Ok(format!("{} {column_type}", field.column));
    };
    let encoder = Encoder {
        schema: &field.schema,
        meaning: field.meaning,
        target: Target::of_new_column(&column_type),
        locale,
        losses: Losses::IGNORED,
    };
    let default = field.schema.default().map(|value| encoder.text(value));
    let default = default.transpose()?.flatten();
    let default = default.map(|text| format!(" DEFAULT {}", literal(&text)));
    Ok(format!(
        "{} {column_type}{}",
        field.column,
        default.unwrap_or_default()
    ))
}
