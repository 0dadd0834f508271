//! [`Planner`]: turns the records of one batch into statements with parameters.
//!
//! It looks up the tables again for each batch, so it follows what others do to them.

use std::collections::HashMap;

use klamm_connect::{Error, ErrorKind, Record, Result, Schema, Text, Type};

use super::fields::Field;
use super::keys::{InsertMode, Options};
use super::names::TableName;
use super::placeholder;
use super::table::{self, Column, Table};
use super::text::{Encoder, count_bytes};
use super::types::{Meaning, TargetKind};
use crate::postgres::connection::Connection;

/// A batch ends once its parameters have this many bytes.
const BATCH_BYTES: usize = 8 * 1024 * 1024;

/// What a batch does to the tables.
#[derive(Default)]
pub struct Batch<'r> {
    pub statements: Vec<(Action, String)>,
    /// For each statement, its table and the indices of the key's parameters.
    keys: Vec<(TableName, Vec<usize>)>,
    /// In the order of the records.
    pub changes: Vec<Change<'r>>,
    /// The size of all parameters.
    bytes: usize,
}

impl Batch<'_> {
    /// The table and the key of the row that a change updates or deletes, if it does.
    pub fn row(&self, index: usize) -> Option<(&TableName, Vec<&Option<Text>>)> {
        let change = &self.changes[index];
        let (table, key) = &self.keys[change.statement];
        let inserts = self.statements[change.statement].0 == Action::Write(InsertMode::Insert);
        (!inserts).then(|| {
            (
                table,
                key.iter().map(|&it| &change.parameters[it]).collect(),
            )
        })
    }
}

pub struct Change<'r> {
    pub record: &'r Record,
    /// An index into [`Batch::statements`].
    pub statement: usize,
    pub parameters: Vec<Option<Text>>,
}

#[derive(Clone, Copy, PartialEq)]
pub enum Action {
    Write(InsertMode),
    /// An update that leaves out the columns with placeholders. It needs a row that has their values.
    Patch,
    Delete,
}

/// The topic, the schemas of key and value, and whether the records are tombstones.
type Shape = (Text, Option<Schema>, Option<Schema>, bool);

pub struct Planner<'a, 'r> {
    options: &'a Options,
    offsets_table: u32,
    tables: HashMap<TableName, Table>,
    /// `None` for tombstones whose table hasn't been created yet.
    plans: HashMap<Shape, Result<Option<Plan>>>,
    batch: Batch<'r>,
}

impl<'a, 'r> Planner<'a, 'r> {
    /// `offsets_table` is the OID of a table that records must not go to.
    pub fn new(options: &'a Options, offsets_table: u32) -> Self {
        Planner {
            options,
            offsets_table,
            tables: HashMap::new(),
            plans: HashMap::new(),
            batch: Batch::default(),
        }
    }

    /// Adds a record's change, and creates or extends its table if necessary. After a data error it can continue.
    pub async fn add(&mut self, record: &'r Record, connection: &mut Connection) -> Result<()> {
        let is_tombstone = record.value.value.is_null();
        if is_tombstone && !self.options.deletes {
            return Err(Error::data(
                "the record is a tombstone, but delete.enabled is false",
            ));
        }
        self.options.selection.check_key(record)?;
        let (key, value) = (record.key.schema.clone(), record.value.schema.clone());
        let shape = (record.topic.clone(), key, value, is_tombstone);
        if !self.plans.contains_key(&shape) {
            let plan = match self.plan(record, connection).await {
                Err(error) if error.kind() != ErrorKind::Data => return Err(error),
                plan => plan,
            };
            self.plans.insert(shape.clone(), plan);
        }
        match self.plans.get_mut(&shape).expect("it has been inserted") {
            Ok(Some(plan)) => plan.add(record, self.options, &mut self.batch),
            Ok(None) => Ok(()),
            Err(error) => Err(error.clone()),
        }
    }

    pub fn is_full(&self) -> bool {
        self.batch.bytes >= BATCH_BYTES
    }

    pub fn finish(self) -> Batch<'r> {
        self.batch
    }

    async fn plan(&mut self, record: &Record, connection: &mut Connection) -> Result<Option<Plan>> {
        let options = self.options;
        let fields = options.selection.fields(record, &options.naming)?;
        let name = options.naming.table(&record.topic)?;
        let known = match self.tables.remove(&name) {
            None => Table::describe(connection, &name).await?,
            known => known,
        };
        let table = match known {
            Some(table) => table,
            None => {
                self.check_creation(&record.topic, &name, connection)
                    .await?;
                if record.value.value.is_null() {
                    return Ok(None);
                }
                // Later tombstones have a table now.
                self.plans.retain(|_, plan| !matches!(plan, Ok(None)));
                let sql = table::create(&name, &fields, &options.locale)?;
                Table::change(connection, &name, &sql).await?
            }
        };
        if !table.is_ordinary || table.id == self.offsets_table {
            return Err(Error::data(format!("{name} isn't a table for records")));
        }
        let table = self.extend(table, &name, &fields, connection).await?;
        let plan = Plan::new(&name, &table, fields);
        self.tables.insert(name, table);
        plan.map(Some)
    }

    async fn check_creation(
        &self,
        topic: &str,
        name: &TableName,
        connection: &mut Connection,
    ) -> Result<()> {
        let by_dots = self.options.naming.table_by_dots(topic).ok();
        if let Some(other) = by_dots.filter(|other| other != name) {
            // With three parts, this is usually the very table from which Debezium has read the records.
            let is_likely = topic.matches('.').count() == 1;
            if is_likely && Table::describe(connection, &other).await?.is_some() {
                return Err(Error::data(format!(
                    "there is no table {name}, but there is {other}; \
                     create the first, or set klamm.topic.names.schema to true"
                )));
            }
        }
        match self.options.creates_tables {
            true => Ok(()),
            false => Err(Error::data(format!(
                "there is no table {name}, and auto.create is false"
            ))),
        }
    }

    async fn extend(
        &self,
        table: Table,
        name: &TableName,
        fields: &[Field],
        connection: &mut Connection,
    ) -> Result<Table> {
        let is_missing = |field: &&Field| !table.columns.contains_key(field.column.as_str());
        let missing: Vec<_> = fields.iter().filter(is_missing).collect();
        let cause = match missing.first() {
            None => return Ok(table),
            Some(field) if field.is_key => "is part of the primary key",
            Some(_) if !self.options.adds_columns => "isn't added, since auto.evolve is false",
            Some(_) => {
                let sql = table::add_columns(name, &missing, &self.options.locale)?;
                return Table::change(connection, name, &sql).await;
            }
        };
        let column = &missing[0].column;
        Err(Error::data(format!(
            "the table {name} lacks the column {column}, which {cause}"
        )))
    }
}

/// How the records of one [`Shape`] are written.
struct Plan {
    table: TableName,
    columns: Vec<(Field, Column)>,
    /// By the indices of the columns with placeholders, and of the parameters in another time zone.
    statements: HashMap<[Vec<usize>; 2], usize>,
}

impl Plan {
    fn new(name: &TableName, table: &Table, fields: Vec<Field>) -> Result<Plan> {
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
            columns,
            statements: HashMap::new(),
        })
    }

    fn add<'r>(
        &mut self,
        record: &'r Record,
        options: &Options,
        batch: &mut Batch<'r>,
    ) -> Result<()> {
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
            let text = parameter(field, column, record, options);
            let text = text.map_err(|it| it.context(format_args!("column {}", field.column)))?;
            count_bytes(&mut bytes, text.as_deref())?;
            if let Some(text) = &text {
                if needs_own_zone(field, column) && options.locale.has_other_zone(text, losses) {
                    zoned.push(parameters.len());
                }
                if let Some(loss) = column.precision.and_then(|it| it.loss(text)) {
                    losses.report_in(field.column.as_str(), loss);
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
        Ok(())
    }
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
) -> Result<Option<Text>> {
    let value = &*field.value(record)?;
    let takes_default = value.is_null() && options.replaces_null.unwrap_or(column.is_required);
    let default = field.schema.default().filter(|_| takes_default);
    let encoder = Encoder {
        schema: &field.schema,
        meaning: field.meaning,
        target: column.target,
        locale: &options.locale,
        losses: options.warnings.about(&record.topic),
    };
    encoder.text(default.unwrap_or(value))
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
