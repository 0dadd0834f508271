//! [`Plan`]: the statements and parameters for records that have the same schemas.

use std::collections::HashMap;

use klamm_connect::{Error, Record, Result, Text, Type};

use super::fields::Field;
use super::keys::{InsertMode, Options};
use super::names::TableName;
use super::placeholder;
use super::plan::{Action, Batch, Change, Origin};
use super::table::{Column, Table};
use super::text::{Encoder, count_bytes};
use super::types::{Meaning, TargetKind};
use super::widening;

/// What has become of a record.
pub enum Outcome {
    Added,
    /// It fits the table only after this part of an `ALTER TABLE`.
    Needs(String),
}

pub struct Plan {
    pub table: TableName,
    origin: Origin,
    columns: Vec<(Field, Column)>,
    /// By the indices of the columns with placeholders, and of the parameters in another time zone.
    statements: HashMap<[Vec<usize>; 2], usize>,
}

impl Plan {
    pub fn new(
        name: &TableName,
        table: &Table,
        fields: Vec<Field>,
        origin: Origin,
    ) -> Result<Plan> {
        let mut columns = Vec::new();
        for field in fields {
            let column = table.columns.get(field.column.as_str());
            let column = column.ok_or_else(|| Error::retriable(format!("{name} has changed")))?;
            if field.is_key || !column.is_generated {
                columns.push((field, *column));
            }
        }
        Ok(Plan {
            table: name.clone(),
            origin,
            columns,
            statements: HashMap::new(),
        })
    }

    pub fn add<'r>(
        &mut self,
        record: &'r Record,
        options: &Options,
        batch: &mut Batch<'r>,
    ) -> Result<Outcome> {
        let mut unchanged = Vec::new();
        for (index, (field, _)) in self.columns.iter().enumerate() {
            let value = field.value(record)?;
            if !field.is_key && options.placeholder.as_ref().is_some_and(|it| it.is(&value)) {
                unchanged.push(index);
            }
        }
        let action = match options.mode {
            _ if record.value.value.is_null() => Action::Delete,
            InsertMode::Insert if !unchanged.is_empty() => {
                return Err(placeholder::unavailable("insert.mode is insert"));
            }
            InsertMode::Upsert if !unchanged.is_empty() => Action::Patch,
            mode => Action::Write(mode),
        };
        let inserts = matches!(
            action,
            Action::Write(InsertMode::Insert | InsertMode::Upsert)
        );
        let written = self
            .columns
            .iter()
            .enumerate()
            .filter(|(index, (field, column))| {
                !unchanged.contains(index)
                    && (inserts || field.is_key || !column.is_always_identity)
            });
        let written: Vec<_> = written.map(|(_, it)| it).collect();
        let (mut parameters, mut bytes) = (Vec::with_capacity(written.len()), 0);
        let (mut zoned, losses) = (Vec::new(), options.warnings.about(&record.topic));
        for (field, column) in &written {
            let text = parameter(field, column, record, options, self.origin);
            let text = text.map_err(|it| it.context(format_args!("column {}", field.column)))?;
            if options.adds_columns
                && self.origin != Origin::Unknown
                && action != Action::Delete
                && let Some(change) = room_for(field, column, text.as_deref())
            {
                return Ok(Outcome::Needs(change));
            }
            count_bytes(&mut bytes, text.as_deref())?;
            if let Some(text) = &text {
                if needs_own_zone(field, column) && options.locale.has_other_zone(text, losses) {
                    zoned.push(parameters.len());
                }
                match (column.precision.and_then(|it| it.loss(text)), self.origin) {
                    (Some(loss), Origin::Marked) => {
                        return Err(Error::data(format!(
                            "{} doesn't fit {}: {loss}",
                            field.column, self.table
                        )));
                    }
                    (Some(loss), _) => losses.report_in(field.column.as_str(), loss),
                    (None, _) => {}
                }
            }
            parameters.push(text);
        }
        let statement = *self
            .statements
            .entry([unchanged, zoned])
            .or_insert_with_key(|[_, zoned]| {
                let cast = |index| match zoned.contains(&index) {
                    true => options.locale.conversion(),
                    // The key of a row that the table has never had may be too large for its column.
                    false if action == Action::Delete && has_integers(written[index]) => {
                        "::bigint".into()
                    }
                    false => written[index].1.target.cast().into(),
                };

                batch
                    .statements
                    .push((action, sql(action, &self.table, &written, &cast)));
                let key = (0..written.len()).filter(|&it| written[it].0.is_key);
                batch.keys.push((self.table.clone(), key.collect()));
                batch.statements.len() - 1
            });
        batch.bytes += bytes;
        batch.changes.push(Change {
            record,
            statement,
            parameters,
        });
        Ok(Outcome::Added)
    }
}

/// The change that lets the column hold this value of a source's row, if it needs one and can get one.
fn room_for(field: &Field, column: &Column, text: Option<&str>) -> Option<String> {
    let Some(text) = text else {
        return (column.is_required && !field.is_key)
            .then(|| format!("ALTER {} DROP NOT NULL", field.column));
    };
    let narrow = column
        .narrow_type
        .filter(|_| !widening::holds(column, text))?;
    let wide = Some(field.column_type()).filter(|wide| widening::widens(narrow, wide))?;
    Some(format!("ALTER {} TYPE {wide}", field.column))
}

fn has_integers((field, column): &(Field, Column)) -> bool {
    column.narrow_type.is_some_and(widening::is_integer)
        && widening::is_integer(&field.column_type())
}

/// Whether it is a string that is stored as a time in the configured zone.
fn needs_own_zone(field: &Field, column: &Column) -> bool {
    column.target.kind == TargetKind::Timestamp
        && *field.schema.kind() == Type::String
        && !matches!(field.meaning, Meaning::Iso("timestamp" | "date"))
}

fn parameter(
    field: &Field,
    column: &Column,
    record: &Record,
    options: &Options,
    origin: Origin,
) -> Result<Option<Text>> {
    let value = &*field.value(record)?;
    let needs_default = column.is_required && origin == Origin::Unknown;
    let takes_default = value.is_null() && options.replaces_null.unwrap_or(needs_default);
    let default = field.schema.default().filter(|_| takes_default);
    let encoder = Encoder {
        schema: &field.schema,
        meaning: field.meaning,
        target: column.target,
        locale: &options.locale,
        losses: options.warnings.about(&record.topic),
    };
    let text = encoder.text(default.unwrap_or(value))?;
    let for_integer = text
        .as_deref()
        .filter(|_| column.narrow_type.is_some_and(widening::is_integer));
    Ok(for_integer
        .and_then(widening::as_integer)
        .map(Text::from)
        .or(text))
}

/// A statement with one parameter for each field. `cast` gives what follows the one with an index.
fn sql(
    action: Action,
    table: &TableName,
    columns: &[&(Field, Column)],
    cast: &dyn Fn(usize) -> String,
) -> String {
    type Choice = fn(&Field, &Column) -> bool;
    let (all, keys): (Choice, Choice) = (|_, _| true, |field, _| field.is_key);
    let assignable: Choice = |field, column| !field.is_key && !column.is_always_identity;
    let list = |is_chosen: Choice, separator, item: fn(&Field, String) -> String| {
        let chosen = columns
            .iter()
            .zip(1..)
            .filter(|((field, column), _)| is_chosen(field, column));
        let items: Vec<_> = chosen
            .map(|((field, _), number)| item(field, format!("${number}{}", cast(number - 1))))
            .collect();
        items.join(separator)
    };
    let name = |field: &Field, _| field.column.to_string();
    let equation = |field: &Field, parameter| format!("{} = {parameter}", field.column);
    let (condition, assignments) = (
        list(keys, " AND ", equation),
        list(assignable, ", ", equation),
    );
    let insert = format!(
        "INSERT INTO {table} AS target ({}) OVERRIDING SYSTEM VALUE VALUES ({})",
        list(all, ", ", name),
        list(all, ", ", |_, parameter| parameter),
    );
    match action {
        Action::Write(InsertMode::Insert) => insert,
        Action::Write(InsertMode::Upsert) => {
            let key = list(keys, ", ", name);
            match list(assignable, ", ", |it, _| {
                format!("{0} = excluded.{0}", it.column)
            }) {
                none if none.is_empty() => format!("{insert} ON CONFLICT ({key}) DO NOTHING"),
                updates => format!("{insert} ON CONFLICT ({key}) DO UPDATE SET {updates}"),
            }
        }
        Action::Delete => format!("DELETE FROM {table} WHERE {condition}"),
        _ if assignments.is_empty() => format!("SELECT FROM {table} WHERE {condition}"),
        _ => format!("UPDATE {table} SET {assignments} WHERE {condition}"),
    }
}
