//! Migrations: what happens to a table's rows without a trace in the log (ADR 0065).
//!
//! The source keeps a `fingerprint` of each table, and `look`s at the catalog for differences. A difference becomes a `plan`,
//! which the `copier` carries out while the changes continue. It *sweeps* the topic's `keys`, and writes a delete for each key
//! that has lost its row. Then it *scans* the table, as an incremental snapshot does. So consumers need to know nothing but
//! Debezium's events. A connector that doesn't copy again warns instead.
//!
//! Each table has an offset of its own, which is written only when it changes.

mod absence;
mod copier;
mod fingerprint;
mod keys;
mod layouts;
mod look;
mod names;
mod plan;
mod seen;
mod tracked;

use std::collections::{BTreeSet, HashMap, VecDeque};
use std::sync::Arc;

use klamm_connect::{
    Data, Error, Header, Properties, Record, Result, Schema, SetChange, SourceOffsets, Text, Type,
};
use klamm_value::FORMER_KEY;
use serde::{Deserialize, Serialize};

use super::events::Events;
use super::events::schemas::Schemas;
use super::offset::Lsn;
use super::options::Options;
use super::pgoutput::Cell;
use super::server::Server;
use super::table::{Definition, Table};
pub use absence::report_absences;
pub use copier::Copier;
use layouts::Difference;
pub use look::{look_at_all, look_at_relation};
use names::Names;
use plan::Plan;
use tracked::{Duty, Presence, Recopy, Tracked};

/// The keys of the offsets' partitions. They sort after `server`, so that the position in the log stays the first offset.
const PREFIX: &str = "topic_prefix";
const TABLE: &str = "table";
const SCHEMA: &str = "table_schema";
/// The only key of these offsets. Its value is JSON.
const STATE: &str = "state";

/// What is known of all tables.
pub struct Migrations {
    options: Arc<Options>,
    schemas: Arc<Schemas>,
    catalog: Catalog,
    /// As it was last stored.
    stored_catalog: Option<Catalog>,
    /// A table keeps its index for as long as the task runs.
    tables: Vec<Tracked>,
    /// By schema and name.
    indices: HashMap<(String, String), usize>,
    /// The tables that wait for the copier, or have it.
    queue: VecDeque<usize>,
    /// The tables whose offsets are to be written.
    changed: BTreeSet<usize>,
    /// The offsets of tables that the connector no longer reads.
    forgotten: Vec<Properties>,
    /// Changes with the catalog.
    digest: String,
    pub names: Names,
    /// For the next batch.
    pub key_changes: Vec<SetChange>,
}

/// What the last look at the catalog has shown besides the tables.
#[derive(Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
struct Catalog {
    /// Whether the connector copies tables again.
    copies: bool,
    /// The highest OID of a table. 0 before the first look.
    newest_table: u32,
    /// The look saw all transactions with lower ids.
    horizon: u32,
    /// Where the log ended before the look.
    looked_at: u64,
}

/// Which layout a [`Table`] has among those of its topic.
#[derive(Clone, Copy)]
pub struct Stamp {
    index: usize,
    /// The number of its key's form.
    form: usize,
    /// `None` for a retired layout, which is only used for deletes.
    version: Option<u64>,
}

impl Migrations {
    /// Knows no table.
    pub fn new(options: Arc<Options>, schemas: Arc<Schemas>) -> Migrations {
        Migrations {
            options,
            schemas,
            catalog: Catalog::default(),
            stored_catalog: None,
            tables: Vec::new(),
            indices: HashMap::new(),
            queue: VecDeque::new(),
            changed: BTreeSet::new(),
            forgotten: Vec::new(),
            digest: String::new(),
            names: Names::default(),
            key_changes: Vec::new(),
        }
    }

    /// Whether a connector with these offsets copies tables again. `has_begun` is whether it has a position in the log.
    pub fn copies(options: &Options, offsets: &SourceOffsets, has_begun: bool) -> Result<bool> {
        let earlier =
            stored_catalog(options, offsets)?.map_or(!has_begun, |catalog| catalog.copies);
        Ok(options.exact.unwrap_or(earlier && options.may_copy))
    }

    /// Continues with the stored offsets, and looks for the migrations since.
    pub async fn start(
        server: &mut Server,
        events: &mut Events,
        offsets: &SourceOffsets,
        has_begun: bool,
    ) -> Result<()> {
        events
            .migrations
            .restore(offsets, server.copies && !has_begun)?;
        look_at_all(server, events).await?;
        let migrations = &mut events.migrations;
        migrations.catalog.copies = server.copies;
        for index in 0..migrations.tables.len() {
            migrations.follow_config(index)?;
            events.warnings.extend(migrations.tables[index].staleness());
        }
        Ok(())
    }

    /// `copies` applies if nothing is stored.
    fn restore(&mut self, offsets: &SourceOffsets, copies: bool) -> Result<()> {
        self.stored_catalog = stored_catalog(&self.options, offsets)?;
        self.catalog = self.stored_catalog.unwrap_or(Catalog {
            copies,
            ..Catalog::default()
        });
        for (partition, offset) in offsets {
            let text = |key| partition.get(key).and_then(|value| value.as_str());
            let (Some(schema), Some(name), true) = (
                text(SCHEMA),
                text(TABLE),
                text(PREFIX) == Some(&self.options.prefix),
            ) else {
                continue;
            };
            if !self.options.captures(schema, name)? {
                self.forgotten.push(partition.clone());
                continue;
            }
            let mut tracked: Tracked = parse(offset)?;
            if let Some(layouts) = tracked.recopy().and_then(|recopy| recopy.layouts.as_mut()) {
                layouts.prepare(&self.options, &self.schemas)?;
            }
            self.insert(schema, name, tracked);
        }
        Ok(())
    }

    /// The config may have changed since the table's offset was stored.
    fn follow_config(&mut self, index: usize) -> Result<()> {
        let tracked = &self.tables[index];
        match (&tracked.duty, self.copies_table(&tracked.name)?) {
            (Duty::Copy(_), false) => self.table_mut(index).stop_copying(),
            (Duty::Warn(_), true) => {
                self.begin_copying(index);
                self.request(index, Plan::full("its keys weren't recorded so far"));
            }
            (Duty::Warn(Some(_)), false) if self.options.exact.is_some() => {
                self.table_mut(index).duty = Duty::Warn(None);
            }
            _ => {}
        }
        self.enqueue(index);
        Ok(())
    }

    /// Whether this is a partition of the offsets that this module writes. Fails if its offset is invalid.
    pub fn check_offset(partition: &Properties, offset: &Properties) -> Result<bool> {
        match (
            partition.contains_key(PREFIX),
            partition.contains_key(TABLE),
        ) {
            (false, _) => Ok(false),
            (true, false) => parse::<Catalog>(offset).map(|_| true),
            (true, true) => parse::<Tracked>(offset).map(|_| true),
        }
    }

    /// Whether these offsets show that the table's migrations before this position have been dealt with.
    pub fn has_settled(
        options: &Options,
        offsets: &SourceOffsets,
        table: &(String, String),
        lsn: Lsn,
    ) -> Result<bool> {
        let own = table_partition(options, table);
        let stored = offsets.iter().find(|(partition, _)| *partition == own);
        let tracked = stored
            .map(|(_, offset)| parse::<Tracked>(offset))
            .transpose()?;
        let has_looked =
            stored_catalog(options, offsets)?.is_some_and(|catalog| catalog.looked_at >= lsn.0);
        Ok(has_looked && !tracked.is_some_and(|tracked| tracked.has_work()))
    }

    /// The offsets that have changed since the last call.
    pub fn take_offsets(&mut self) -> Vec<(Properties, Option<Properties>)> {
        let mut offsets =
            Vec::from_iter(self.forgotten.drain(..).map(|partition| (partition, None)));
        for index in std::mem::take(&mut self.changed) {
            let tracked = &self.tables[index];
            offsets.push((
                table_partition(&self.options, &tracked.name),
                Some(to_offset(tracked)),
            ));
        }
        if self.catalog.newest_table > 0
            && self.stored_catalog.replace(self.catalog) != Some(self.catalog)
        {
            offsets.push((
                common_partition(&self.options),
                Some(to_offset(&self.catalog)),
            ));
        }
        offsets
    }

    /// How many tables wait for the copier, or have it.
    pub fn waiting(&self) -> usize {
        self.queue.len()
    }

    /// Whether this table is copied again after a migration.
    pub fn is_copied(&self, definition: &Definition) -> bool {
        self.recopy_of(definition).is_some()
    }

    /// Whether the topic may lack rows of this table until a copy is complete.
    pub fn is_incomplete(&self, definition: &Definition) -> bool {
        self.copyable(definition).is_some_and(Tracked::has_work)
    }

    /// Whether a copy of all the table's rows has yet to begin, so that it will include the current change.
    pub fn awaits_copy(&self, definition: &Definition) -> bool {
        let pending = self
            .copyable(definition)
            .and_then(|tracked| tracked.pending.as_ref());
        pending.is_some_and(Plan::is_full)
    }

    fn copyable(&self, definition: &Definition) -> Option<&Tracked> {
        let tracked = &self.tables[self.index_of(definition)?];
        let is_copied = matches!(tracked.duty, Duty::Copy(_));
        (is_copied && tracked.presence != Presence::Unreadable).then_some(tracked)
    }

    /// Whether the table's records have had keys.
    pub fn has_keys(&self, definition: &Definition) -> bool {
        self.recopy_of(definition).is_some_and(Recopy::has_keys)
    }

    /// Notes something in the stream that leaves the topic different from the table.
    pub fn miss(&mut self, definition: &Definition, cause: &str) {
        if let Some(index) = self.index_of(definition) {
            self.request_in_stream(index, Plan::full(cause));
        }
    }

    /// `is_sent` is whether the topic gets an event for it.
    pub fn truncate(&mut self, definition: &Definition, is_sent: bool) {
        match self.index_of(definition) {
            Some(index) if is_sent && !self.is_copied(definition) => {
                let pending = &mut self.table_mut(index).pending;
                pending.take_if(|plan| plan.cause == plan::REWRITTEN);
            }
            _ => self.miss(definition, "it was truncated"),
        }
    }

    /// A new snapshot writes all rows again, but doesn't show which are gone.
    pub fn begin_snapshot(&mut self) {
        for index in 0..self.tables.len() {
            if let Some(layouts) = self
                .table_mut(index)
                .recopy()
                .and_then(|recopy| recopy.layouts.as_mut())
            {
                layouts.raise_version();
                self.request(index, Plan::sweep("a new snapshot is taken"));
            }
        }
    }

    /// A signal has had all rows of the table with this OID written again.
    pub fn finish_signal(&mut self, oid: u32) {
        let is_table = |tracked: &Tracked| tracked.fingerprint.oid == oid;
        if let Some(index) = self.tables.iter().position(is_table)
            && let Duty::Warn(staleness) = &mut self.table_mut(index).duty
        {
            staleness.take_if(|plan| !plan.sweeps);
        }
    }

    /// Prepares the definition for the table's next events.
    pub fn adjust(&mut self, definition: &mut Definition) -> Result<()> {
        if self.catalog.copies
            && self
                .options
                .snapshots(&definition.schema, &definition.name)?
        {
            // A snapshot or a lagging stream may have a table that no look has seen.
            let index = self.index_or_new(&definition.schema, &definition.name)?;
            let layouts = self.tables[index].layouts();
            layouts::adjust(definition, layouts, &self.options)?;
        }
        Ok(())
    }

    /// Completes the record of an event with this `op`, and notes its key. `cells` is the row that the key is from.
    pub fn complete(
        &mut self,
        table: &mut Table,
        operation: &str,
        cells: &[Cell],
        record: &mut Record,
    ) -> Result<()> {
        let Some(Stamp { index, form, .. }) = self.adopt(table)? else {
            return Ok(());
        };
        let tracked = &self.tables[index];
        let (Duty::Copy(recopy), Some(layouts)) = (&tracked.duty, tracked.layouts()) else {
            return Ok(());
        };
        record.headers.extend(layouts.header());
        if form < layouts.form() {
            record.headers.push(Header {
                name: Text::from_static(FORMER_KEY),
                data: Data::new(&Schema::of(Type::Boolean), true),
            });
        }
        // Until a copy is complete, an update may be the first event of its key.
        let changes_keys = operation != "u" || tracked.has_work();
        if let Some(key) = (changes_keys || form > 0)
            .then(|| table.key_texts(cells))
            .flatten()
        {
            record.partition_key = layouts.first_key(form, &key).map(Box::new);
            if changes_keys {
                self.key_changes
                    .push(keys::change(recopy.set, form, &key, operation != "d"));
            }
        }
        Ok(())
    }

    /// Makes the table's layout that of its topic. `None` if the table isn't copied again.
    fn adopt(&mut self, table: &mut Table) -> Result<Option<Stamp>> {
        if !self.catalog.copies {
            return Ok(None);
        }
        let is_current = |stamp: &Stamp| {
            let current = self.tables[stamp.index]
                .layouts()
                .map(|layouts| layouts.version);
            stamp.version.is_none() || stamp.version == current
        };
        if !table.stamp.as_ref().is_some_and(is_current) {
            self.adopt_anew(table)?;
        }
        Ok(table.stamp)
    }

    fn adopt_anew(&mut self, table: &mut Table) -> Result<Difference> {
        let Some(index) = self
            .index_of(&table.definition)
            .filter(|_| self.is_copied(&table.definition))
        else {
            return Ok(Difference::None);
        };
        let (options, schemas) = (self.options.clone(), self.schemas.clone());
        let recopy = self.table_mut(index).recopy().expect("the table is copied");
        let layouts = recopy
            .layouts
            .get_or_insert_with(|| layouts::Layouts::new(table));
        let difference = layouts.adopt(table, &options, &schemas)?;
        table.stamp = Some(Stamp {
            index,
            form: layouts.form(),
            version: Some(layouts.version),
        });
        if difference == Difference::Breaking {
            self.request_in_stream(index, Plan::full("its columns or its key have changed"));
        }
        Ok(difference)
    }

    /// For a migration that may be ahead of the stream.
    fn request(&mut self, index: usize, plan: Plan) {
        self.table_mut(index).request(plan);
        self.enqueue(index);
    }

    fn request_in_stream(&mut self, index: usize, plan: Plan) {
        self.table_mut(index).request_in_stream(plan);
        self.enqueue(index);
    }

    fn enqueue(&mut self, index: usize) {
        if self.tables[index].has_work() && !self.queue.contains(&index) {
            self.queue.push_back(index);
        }
    }

    fn table_mut(&mut self, index: usize) -> &mut Tracked {
        self.changed.insert(index);
        &mut self.tables[index]
    }

    fn index_of(&self, definition: &Definition) -> Option<usize> {
        let name = (definition.schema.clone(), definition.name.clone());
        self.indices.get(&name).copied()
    }

    fn recopy_of(&self, definition: &Definition) -> Option<&Recopy> {
        match &self.tables[self.index_of(definition)?].duty {
            Duty::Copy(recopy) => Some(recopy),
            Duty::Warn(_) => None,
        }
    }

    fn copies_table(&self, (schema, name): &(String, String)) -> Result<bool> {
        Ok(self.catalog.copies && self.options.snapshots(schema, name)?)
    }

    fn index_or_new(&mut self, schema: &str, name: &str) -> Result<usize> {
        if let Some(index) = self.indices.get(&(schema.into(), name.into())) {
            return Ok(*index);
        }
        let index = self.insert(schema, name, Tracked::default());
        if self.copies_table(&self.tables[index].name)? {
            self.begin_copying(index);
        }
        Ok(index)
    }

    fn insert(&mut self, schema: &str, name: &str, mut tracked: Tracked) -> usize {
        tracked.name = (schema.into(), name.into());
        self.indices.insert(tracked.name.clone(), self.tables.len());
        self.tables.push(tracked);
        self.tables.len() - 1
    }

    fn begin_copying(&mut self, index: usize) {
        let recopy = Recopy::new();
        self.key_changes
            .push(keys::mark(recopy.set, recopy.start.number, true));
        self.table_mut(index).duty = Duty::Copy(Box::new(recopy));
    }
}

fn common_partition(options: &Options) -> Properties {
    Properties::from([(PREFIX.into(), (*options.prefix).into())])
}

fn table_partition(options: &Options, (schema, name): &(String, String)) -> Properties {
    let mut partition = common_partition(options);
    partition.extend(
        [(SCHEMA, schema), (TABLE, name)].map(|(key, text)| (key.into(), text.clone().into())),
    );
    partition
}

fn stored_catalog(options: &Options, offsets: &SourceOffsets) -> Result<Option<Catalog>> {
    let common = common_partition(options);
    let stored = offsets.iter().find(|(partition, _)| *partition == common);
    stored.map(|(_, offset)| parse(offset)).transpose()
}

fn parse<T: for<'a> Deserialize<'a>>(offset: &Properties) -> Result<T> {
    let text = offset.get(STATE).and_then(|value| value.as_str());
    let state = text.and_then(|text| serde_json::from_str(text).ok());
    state.ok_or_else(|| Error::fatal("the offset's state must be as the connector wrote it"))
}

fn to_offset(state: &impl Serialize) -> Properties {
    let json = serde_json::to_string(state).expect("the keys of its maps are numbers and strings");
    Properties::from([(STATE.into(), json.into())])
}
