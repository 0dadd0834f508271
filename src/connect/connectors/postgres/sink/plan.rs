//! [`Planner`]: turns the records of one batch into statements with parameters.
//!
//! It looks up the tables again for each batch, so it follows what others do to them.

use std::collections::HashMap;

use klamm_connect::{Error, ErrorKind, Record, Result, Schema, Text};
use klamm_model::join;

use super::fields::Field;
use super::keys::{InsertMode, Options};
use super::layouts::{Layout, Layouts, Stored};
use super::names::TableName;
use super::offsets::Offsets;
use super::spelling::Locale;
use super::statement::{Outcome, Plan};
use super::table::{self, Table};
use crate::postgres::connection::{Connection, identifier};
use crate::postgres::markers::{LayoutMark, ROW_FOLLOWS};

/// A batch ends once its parameters have this many bytes.
const BATCH_BYTES: usize = 8 * 1024 * 1024;

/// What a batch does to the tables.
#[derive(Default)]
pub struct Batch<'r> {
    pub statements: Vec<(Action, String)>,
    /// For each statement, its table and the indices of the key's parameters.
    pub keys: Vec<(TableName, Vec<usize>)>,
    /// In the order of the records.
    pub changes: Vec<Change<'r>>,
    /// The size of all parameters.
    pub bytes: usize,
    /// Queries that have a row unless another task has changed a table since the batch was planned.
    pub holds: Vec<String>,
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

/// What a record is known to be.
#[derive(Clone, Copy, PartialEq)]
pub enum Origin {
    /// Its schema's defaults mean what they say.
    Unknown,
    /// A row of another database's table. Its schema has only guesses as defaults.
    Row,
    /// A row with a [`LayoutMark`].
    Marked,
}

/// Whether a record is in the batch.
#[derive(PartialEq)]
pub enum Turn {
    Taken,
    /// It changes its table, so the earlier records have to be committed first.
    NextBatch,
}

/// The topic, the schemas of key and value, whether the records are tombstones, and their mark.
type Shape = (Text, Option<Schema>, Option<Schema>, bool, Option<Text>);

/// What becomes of the records of one shape.
enum Planned {
    Written(Plan),
    /// Tombstones without a table, and records that later ones supersede.
    Skipped,
    NextBatch,
}

pub struct Planner<'a, 'r> {
    options: &'a Options,
    offsets: &'a Offsets,
    layouts: Option<&'a Layouts>,
    tables: HashMap<TableName, Table>,
    plans: HashMap<Shape, Result<Planned>>,
    batch: Batch<'r>,
}

impl<'a, 'r> Planner<'a, 'r> {
    /// With `layouts` it follows marked migrations.
    pub fn new(options: &'a Options, offsets: &'a Offsets, layouts: Option<&'a Layouts>) -> Self {
        Planner {
            options,
            offsets,
            layouts,
            tables: HashMap::new(),
            plans: HashMap::new(),
            batch: Batch::default(),
        }
    }

    /// Adds a record's change, and creates or changes its table if necessary. After a data error it can continue.
    pub async fn add(&mut self, record: &'r Record, connection: &mut Connection) -> Result<Turn> {
        let is_tombstone = record.value.value.is_null();
        if is_tombstone && !self.options.deletes {
            return Err(Error::data(
                "the record is a tombstone, but delete.enabled is false",
            ));
        }
        self.options.selection.check_key(record)?;
        // The row keeps the values of the user's own columns, and its children.
        if is_tombstone
            && record
                .headers
                .iter()
                .any(|header| header.name == ROW_FOLLOWS)
        {
            return Ok(Turn::Taken);
        }
        let (key, value) = (record.key.schema.clone(), record.value.schema.clone());
        let shape = (
            record.topic.clone(),
            key,
            value,
            is_tombstone,
            LayoutMark::text_in(record),
        );
        loop {
            if !self.plans.contains_key(&shape) {
                let mark = shape.4.as_deref().and_then(LayoutMark::parse);
                let plan = match self.plan(record, mark, connection).await {
                    Err(error) if error.kind() != ErrorKind::Data => return Err(error),
                    plan => plan,
                };
                self.plans.insert(shape.clone(), plan);
            }
            let plan = match self.plans.get_mut(&shape).expect("it has been inserted") {
                Ok(Planned::Written(plan)) => plan,
                Ok(Planned::Skipped) => return Ok(Turn::Taken),
                Ok(Planned::NextBatch) => return Ok(Turn::NextBatch),
                Err(error) => return Err(error.clone()),
            };
            let Outcome::Needs(change) = plan.add(record, self.options, &mut self.batch)? else {
                return Ok(Turn::Taken);
            };
            let name = plan.table.clone();
            let table =
                Table::change(connection, &name, &format!("ALTER TABLE {name} {change}")).await?;
            self.tables.insert(name, table);
            self.plans.clear();
        }
    }

    pub fn is_full(&self) -> bool {
        self.batch.bytes >= BATCH_BYTES
    }

    pub fn finish(self) -> Batch<'r> {
        self.batch
    }

    async fn plan(
        &mut self,
        record: &Record,
        mark: Option<LayoutMark>,
        connection: &mut Connection,
    ) -> Result<Planned> {
        let options = self.options;
        let fields = options.selection.fields(record, &options.naming)?;
        let name = options.naming.table(&record.topic)?;
        let (Some(mark), Some(layouts)) = (&mark, self.layouts) else {
            let schema_name = record.value.schema.as_ref().and_then(Schema::name);
            let is_row = options.takes_events
                || schema_name.is_some_and(|name| name.rsplit('.').next() == Some("Value"));
            for (old, new) in mark.iter().flat_map(|mark| &mark.renamed) {
                options.warnings.about(&record.topic).report(&format!(
                    "the source's column {old} is now called {new}, but {name} has both; \
                     a copy follows such a change with insert.mode=upsert, \
                     delete.enabled=true and schema.evolution=basic"
                ));
            }
            let origin = match (mark, is_row) {
                (Some(_), _) => Origin::Marked,
                (None, true) => Origin::Row,
                (None, false) => Origin::Unknown,
            };
            return self
                .plan_for_table(record, name, fields, origin, connection)
                .await;
        };
        self.tables.remove(&name);
        let stored = layouts
            .begin(connection, &name, mark, &options.naming)
            .await?;
        let planned = self
            .plan_marked(record, &name, fields, (layouts, mark, stored), connection)
            .await;
        if planned.is_err() {
            self.tables.remove(&name);
        }
        connection
            .query(if planned.is_ok() {
                "COMMIT"
            } else {
                "ROLLBACK"
            })
            .await?;
        planned
    }

    /// Partitions are read independently, so the record may be older than the table's layout.
    async fn plan_marked(
        &mut self,
        record: &Record,
        name: &TableName,
        mut fields: Vec<Field>,
        (layouts, mark, stored): (&Layouts, &LayoutMark, Option<Stored>),
        connection: &mut Connection,
    ) -> Result<Planned> {
        let (mut layout, mut version) = (Layout::of(&fields), mark.version);
        let is_tombstone = record.value.value.is_null();
        match &stored {
            Some(stored) if is_tombstone => {
                version = stored.version;
                if !stored.layout.name_key(&mut fields)? {
                    self.batch.holds.push(layouts.hold(name, mark, version));
                    return Ok(Planned::Skipped);
                }
            }
            Some(stored) if version < stored.version => return Ok(Planned::Skipped),
            Some(stored) if version == stored.version => {
                layout = layout.with_columns_of(&stored.layout);
                self.check_columns(record, name, &stored.layout, connection)
                    .await?;
            }
            Some(_) if !(self.batch.changes.is_empty() && self.batch.holds.is_empty()) => {
                return Ok(Planned::NextBatch);
            }
            Some(stored) => {
                let table = Table::describe(connection, name).await?;
                let table = table.ok_or_else(|| {
                    Error::retriable(format!("the table {name} has been dropped"))
                })?;
                let statements =
                    stored.migration(name, &table, &layout, mark, &self.options.naming)?;
                Table::migrate(connection, name, &statements).await?;
                self.plans.clear();
            }
            None => {
                let dropped = layouts.forget_dropped(connection, mark).await?;
                let mut origins = record.origin.iter();
                if dropped >= Some(version)
                    && origins.any(|origin| self.offsets.has_progress(&origin.partition))
                {
                    return Err(Error::fatal(format!(
                        "the copy of {} has been dropped, so {name} would lack its earlier rows: \
                         stop the connector, reset its offsets, and resume it",
                        mark.table
                    )));
                }
            }
        }
        let planned = self
            .plan_for_table(record, name.clone(), fields, Origin::Marked, connection)
            .await?;
        let is_stored = stored
            .as_ref()
            .is_some_and(|stored| stored.version == version && stored.layout == layout);
        if !is_tombstone && !is_stored {
            layouts.store(connection, name, mark, &layout).await?;
        }
        if stored.is_some() || !is_tombstone {
            self.batch.holds.push(layouts.hold(name, mark, version));
        }
        Ok(planned)
    }

    /// A column that the user has dropped is added again, but the source doesn't know that its values are needed.
    async fn check_columns(
        &mut self,
        record: &Record,
        name: &TableName,
        stored: &Layout,
        connection: &mut Connection,
    ) -> Result<()> {
        let Some(table) = Table::describe(connection, name).await? else {
            return Ok(());
        };
        if let Some(column) = stored.missing_in(&table) {
            self.options.warnings.about(&record.topic).report(&format!(
                "{name} has lost its column {column}, \
                 whose earlier values klamm connect verify --repair restores"
            ));
        }
        self.tables.insert(name.clone(), table);
        Ok(())
    }

    async fn plan_for_table(
        &mut self,
        record: &Record,
        name: TableName,
        fields: Vec<Field>,
        origin: Origin,
        connection: &mut Connection,
    ) -> Result<Planned> {
        let is_tombstone = record.value.value.is_null();
        let defaults = (origin == Origin::Unknown).then_some(&self.options.locale);
        let known = match self.tables.remove(&name) {
            None => Table::describe(connection, &name).await?,
            known => known,
        };
        let table = match known {
            Some(table) => table,
            None => {
                self.check_creation(&record.topic, &name, connection)
                    .await?;
                if is_tombstone {
                    return Ok(Planned::Skipped);
                }
                // Later tombstones have a table now.
                self.plans
                    .retain(|_, plan| !matches!(plan, Ok(Planned::Skipped)));
                let sql = table::create(&name, &fields, defaults)?;
                Table::change(connection, &name, &sql).await?
            }
        };
        if !table.is_ordinary || table.id == self.offsets.table_id() {
            return Err(Error::data(format!("{name} isn't a table for records")));
        }
        let mut table = self
            .extend(table, &name, &fields, defaults, connection)
            .await?;
        if origin != Origin::Unknown
            && !is_tombstone
            && self.options.adds_columns
            && self.options.mode != InsertMode::Update
        {
            table = release(table, &name, &fields, connection).await?;
        }
        let plan = Plan::new(&name, &table, fields, origin);
        self.tables.insert(name, table);
        plan.map(Planned::Written)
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
        defaults: Option<&Locale>,
        connection: &mut Connection,
    ) -> Result<Table> {
        let is_missing = |field: &&Field| !table.columns.contains_key(field.column.as_str());
        let missing: Vec<_> = fields.iter().filter(is_missing).collect();
        let cause = match missing.first() {
            None => return Ok(table),
            Some(field) if field.is_key => "is part of the primary key",
            Some(_) if !self.options.adds_columns => "isn't added, since auto.evolve is false",
            Some(_) => {
                let sql = table::add_columns(name, &missing, defaults)?;
                return Table::change(connection, name, &sql).await;
            }
        };
        let column = &missing[0].column;
        Err(Error::data(format!(
            "the table {name} lacks the column {column}, which {cause}"
        )))
    }
}

/// Lets the columns be null that the source's table no longer has.
async fn release(
    table: Table,
    name: &TableName,
    fields: &[Field],
    connection: &mut Connection,
) -> Result<Table> {
    let needed = table
        .columns
        .iter()
        .filter(|(_, column)| column.is_required && !column.has_default);
    let abandoned =
        needed.filter(|(column, _)| fields.iter().all(|field| field.column.as_str() != *column));
    match join(
        abandoned.map(|(column, _)| format!("ALTER {} DROP NOT NULL", identifier(column))),
        ", ",
    ) {
        changes if changes.is_empty() => Ok(table),
        changes => Table::change(connection, name, &format!("ALTER TABLE {name} {changes}")).await,
    }
}
