//! [`Events`]: turns rows and changes into Debezium's records.

pub mod schemas;

use std::collections::HashSet;
use std::sync::Arc;

use bytes::Bytes;
use klamm_connect::{Data, Error, Header, Record, Result, Schema, Struct, Text, Type, Value, java};
use klamm_value::DELETES_FOLLOW;

use super::migration::Migrations;
use super::offset::{Lsn, Offset};
use super::options::{OnFailure, Options};
use super::pgoutput::{Cell, Change};
use super::position::Position;
use super::table::{Definition, Table};
use schemas::Schemas;

/// The release of Debezium whose events these are. Some consumers choose their parser by it.
const VERSION: &str = "3.7.1.Final";
const CONNECTOR: &str = "postgresql";
/// What logical messages count as in a transaction's events.
const MESSAGE_COLLECTION: &str = "LOGICAL_DECODING_MESSAGE";

pub struct Events {
    pub options: Arc<Options>,
    /// Includes all of `records`.
    pub position: Position,
    pub migrations: Migrations,
    /// For the next batch.
    pub records: Vec<Record>,
    /// For the log.
    pub warnings: Vec<String>,
    /// The time at which events are made, in nanoseconds since 1970.
    pub now_ns: i64,
    /// Whether a snapshot is going to read all rows again. The cursor of an earlier one doesn't apply then, because the
    /// topics may have any row from the snapshots before it.
    pub awaits_new_snapshot: bool,
    schemas: Arc<Schemas>,
    database: Text,
    headers: Vec<Header>,
    /// The problems that have been warned of.
    warned: HashSet<String>,
}

/// Where an event comes from.
#[derive(Clone, Copy)]
enum Provenance {
    Log(Lsn),
    /// With the field `snapshot` and a transaction's id.
    Snapshot(&'static str, Option<i64>),
}

/// An event of a table, before it is put into its envelope.
struct Event {
    operation: &'static str,
    key: Data,
    before: Option<Vec<Value>>,
    after: Option<Vec<Value>>,
    /// The other key of an update that has changed it.
    header: Option<Header>,
}

impl Event {
    fn new(
        operation: &'static str,
        key: Data,
        before: Option<Vec<Value>>,
        after: Option<Vec<Value>>,
    ) -> Event {
        Event {
            operation,
            key,
            before,
            after,
            header: None,
        }
    }

    fn with_flag(self, name: &'static str) -> Event {
        self.with_header(name, Data::new(&Schema::of(Type::Boolean), true))
    }

    fn with_header(self, name: &'static str, data: Data) -> Event {
        Event {
            header: Some(Header {
                name: Text::from_static(name),
                data,
            }),
            ..self
        }
    }
}

/// Without an allocation.
fn text(text: &'static str) -> Value {
    Text::from_static(text).into()
}

fn data<const N: usize>(schema: &Schema, values: [Value; N]) -> Data {
    Struct::new(schema, values.into()).into()
}

impl Events {
    pub fn new(options: Arc<Options>, offset: Offset, run_id: &str) -> Events {
        let context = [
            ("connectorLogicalName", &*options.prefix),
            ("taskId", "0"),
            ("connectorName", CONNECTOR),
            ("runId", run_id),
        ];
        let string = Schema::of(Type::String);
        let header = |(name, value)| Header {
            name: format!("__debezium.context.{name}").into(),
            data: Data::new(&string, value),
        };
        let schemas = Arc::new(Schemas::new(&options));
        Events {
            migrations: Migrations::new(options.clone(), schemas.clone()),
            position: Position::new(offset),
            records: Vec::new(),
            warnings: Vec::new(),
            now_ns: 0,
            awaits_new_snapshot: false,
            warned: HashSet::new(),
            schemas,
            database: options.endpoint.database.as_str().into(),
            headers: context
                .into_iter()
                .filter(|_| options.has_context_headers)
                .map(header)
                .collect(),
            options,
        }
    }

    pub fn table(&mut self, mut definition: Definition) -> Result<Table> {
        self.migrations.adjust(&mut definition)?;
        let table = Table::new(definition, self.options.clone(), self.schemas.clone())?;
        for column in &table.unknown_columns {
            self.differ_once(format!(
                "{column} is left out, since its type is unknown; \
                 see include.unknown.datatypes, or name it in column.exclude.list"
            ))?;
        }
        Ok(table)
    }

    /// A copy would keep the first values of a generated column forever.
    pub fn check_generated_columns(&mut self, definition: &Definition) -> Result<()> {
        for column in definition
            .columns
            .iter()
            .filter(|column| column.is_generated)
        {
            let name = format!("{}.{}.{}", definition.schema, definition.name, column.name);
            if self.options.streams() && self.options.columns.includes(&name)? {
                self.differ_once(format!(
                    "the log lacks the generated column {name}: \
                 name it in column.exclude.list, and let a copy generate it"
                ))?;
            }
        }
        Ok(())
    }

    /// Like [`Events::differ`], but it warns of each problem only once.
    pub fn differ_once(&mut self, problem: String) -> Result<()> {
        if self.warned.insert(problem.clone()) || self.options.is_exact() {
            self.differ(problem)?;
        }
        Ok(())
    }

    /// Reports that a topic can't equal its table.
    pub fn differ(&mut self, problem: String) -> Result<()> {
        if self.options.is_exact() {
            return Err(Error::fatal(problem));
        }
        self.warnings.push(problem);
        Ok(())
    }

    /// A row of a snapshot. The columns that it doesn't use are null.
    pub fn read(
        &mut self,
        table: &mut Table,
        cells: &[Cell],
        marker: &'static str,
        xid: Option<i64>,
    ) -> Result<()> {
        table.admit(cells)?;
        let after = table.values(cells, &mut self.warnings)?;
        let Some(key) = table.key(cells, true) else {
            return self.without_key(table);
        };
        let event = Event::new("r", key, None, Some(after));
        self.push(table, Provenance::Snapshot(marker, xid), event, cells)
    }

    /// A row that has vanished without a change in the log. `flag` is the name of a header.
    pub fn delete(
        &mut self,
        table: &mut Table,
        key: &[Text],
        flag: Option<&'static str>,
    ) -> Result<()> {
        let cells = table.cells_of_key(key).unwrap_or_default();
        let before = table.values(&cells, &mut self.warnings)?;
        let Some(key) = table.key(&cells, false) else {
            return self.without_key(table);
        };
        let event = Event::new("d", key, Some(before), None);
        let event = flag.into_iter().fold(event, Event::with_flag);
        self.push(
            table,
            Provenance::Snapshot("incremental", None),
            event,
            &cells,
        )
    }

    pub fn change(&mut self, table: &mut Table, lsn: Lsn, change: &Change) -> Result<()> {
        let ((old, new), provenance) = (change.rows(), Provenance::Log(lsn));
        if new.is_none() && self.options.skips("d") {
            return Ok(());
        }
        for cells in [old.filter(|it| it.is_full).map(|it| &*it.cells), new]
            .into_iter()
            .flatten()
        {
            table.admit(cells)?;
        }
        let before = old
            .map(|old| table.values(&old.cells, &mut self.warnings))
            .transpose()?;
        let after = new
            .map(|new| table.values(new, &mut self.warnings))
            .transpose()?;
        let old_key = old.and_then(|old| table.key(&old.cells, old.is_full));
        let new_key = new.and_then(|new| table.key(new, true));
        match (change, old_key, new_key) {
            (Change::Insert(new), _, Some(key)) => {
                self.push(table, provenance, Event::new("c", key, None, after), new)
            }
            (Change::Delete(old), Some(key), _) => self.push(
                table,
                provenance,
                Event::new("d", key, before, None),
                &old.cells,
            ),
            (Change::Update(Some(old), new), Some(old_key), Some(key))
                if table.key_differs(&old.cells, new) =>
            {
                let delete = Event::new("d", old_key.clone(), before, None)
                    .with_header("__debezium.newkey", key.clone());
                self.push(table, provenance, delete, &old.cells)?;
                let insert =
                    Event::new("c", key, None, after).with_header("__debezium.oldkey", old_key);
                self.push(table, provenance, insert, new)
            }
            (Change::Update(Some(old), _), ..)
                if self.options.skips_unchanged && old.is_full && before == after =>
            {
                Ok(())
            }
            (Change::Update(_, new), _, Some(key)) => {
                self.push(table, provenance, Event::new("u", key, before, after), new)
            }
            _ => self.without_key(table),
        }
    }

    fn without_key(&mut self, table: &Table) -> Result<()> {
        let problem = format!(
            "a row of {} has no usable key: the key's columns must belong to the replica identity, and their fields must be able to hold their values",
            table.full_name
        );
        self.tolerate(&problem, "skips the row")
    }

    /// Fails, unless `event.processing.failure.handling.mode` allows the fallback.
    pub fn tolerate(&mut self, problem: &str, fallback: &str) -> Result<()> {
        let message = format!("{problem}; event.processing.failure.handling.mode=warn {fallback}");
        match self.options.on_bad_row {
            OnFailure::Fail => return Err(Error::fatal(message)),
            OnFailure::Warn => self.warnings.push(message),
            OnFailure::Skip => {}
        }
        Ok(())
    }

    pub fn truncate(&mut self, table: &mut Table, lsn: Lsn) -> Result<()> {
        self.migrations
            .truncate(&table.definition, !self.options.skips("t"));
        if self.options.skips("t") && !self.migrations.is_copied(&table.definition) {
            self.warnings.push(format!(
                "{} was truncated, which its topic doesn't show, since skipped.operations has t",
                table.full_name
            ));
        }
        let mut event = Event::new("t", Data::default(), None, None);
        if self.migrations.has_keys(&table.definition) {
            event = event.with_flag(DELETES_FOLLOW);
        }
        self.push(table, Provenance::Log(lsn), event, &[])
    }

    /// `cells` is the row that the event's key is from.
    fn push(
        &mut self,
        table: &mut Table,
        provenance: Provenance,
        event: Event,
        cells: &[Cell],
    ) -> Result<()> {
        if self.options.skips(event.operation) {
            return Ok(());
        }
        let envelope = [
            table.row(event.before),
            table.row(event.after),
            self.source(provenance, table.schema_name.clone(), table.name.clone()),
            self.count(provenance, &table.full_name),
            text(event.operation),
            (self.now_ns / 1_000_000).into(),
            (self.now_ns / 1000).into(),
            self.now_ns.into(),
        ];
        let mut record = Record::new(table.topic.clone(), Data::default()).with_key(event.key);
        record.headers = event
            .header
            .into_iter()
            .chain(self.headers.iter().cloned())
            .collect();
        self.migrations
            .complete(table, event.operation, cells, &mut record)?;
        let tombstone =
            (event.operation == "d" && self.options.has_tombstones).then(|| record.clone());
        record.value = data(&table.envelope, envelope);
        self.records.push(record);
        self.records.extend(tombstone);
        Ok(())
    }

    fn source(&self, provenance: Provenance, schema: Text, table: Text) -> Value {
        let (offset, origin) = (&self.position.offset, self.position.origin.as_ref());
        let (lsn, marker, xid) = match provenance {
            Provenance::Log(lsn) => (
                lsn,
                Value::Null,
                offset.partial.as_ref().map(|it| i64::from(it.xid)),
            ),
            Provenance::Snapshot(marker, xid) => (offset.lsn, text(marker), xid),
        };
        let digits = &mut itoa::Buffer::new();
        let sequence = match offset.last_commit {
            Some(commit) => [
                "[\"",
                itoa::Buffer::new().format(commit.0),
                "\",\"",
                digits.format(lsn.0),
                "\"]",
            ]
            .concat(),
            None => ["[null,\"", digits.format(lsn.0), "\"]"].concat(),
        };
        let values = vec![
            text(VERSION),
            text(CONNECTOR),
            self.options.prefix.clone().into(),
            offset.time_us.div_euclid(1000).into(),
            marker,
            self.database.clone().into(),
            sequence.into(),
            offset.time_us.into(),
            offset.time_us.saturating_mul(1000).into(),
            schema.into(),
            table.into(),
            xid.into(),
            (lsn.0 as i64).into(),
            Value::Null,
            origin.map(|(name, _)| name.clone()).into(),
            origin.map(|(_, lsn)| lsn.0 as i64).into(),
        ];
        Struct::new(&self.schemas.source, values).into()
    }

    /// Counts an event of the transaction, and returns its field `transaction`.
    fn count(&mut self, provenance: Provenance, collection: &Text) -> Value {
        let (true, Provenance::Log(lsn), Some(partial)) = (
            self.options.has_transaction_events,
            provenance,
            &mut self.position.offset.partial,
        ) else {
            return Value::Null;
        };
        let index = partial
            .counts
            .iter()
            .position(|(it, _)| it == collection)
            .unwrap_or_else(|| {
                partial.counts.push((collection.clone(), 0));
                partial.counts.len() - 1
            });
        partial.counts[index].1 += 1;
        let total: i64 = partial.counts.iter().map(|(_, count)| count).sum();
        data(
            &self.schemas.block,
            [
                transaction_id(partial.xid, lsn),
                total.into(),
                partial.counts[index].1.into(),
            ],
        )
        .value
    }

    pub fn begin(&mut self, xid: u32, lsn: Lsn, time_us: i64) {
        if self.position.begin(xid, lsn, time_us) && self.options.has_transaction_events {
            self.push_transaction("BEGIN", transaction_id(xid, lsn), Value::Null, Value::Null);
        }
    }

    pub fn commit(&mut self, end: Lsn) {
        if let Some(partial) = self
            .position
            .offset
            .partial
            .take()
            .filter(|_| self.options.has_transaction_events)
        {
            let total: i64 = partial.counts.iter().map(|(_, count)| count).sum();
            let mut counts = partial
                .counts
                .into_iter()
                .map(|(name, count)| (name.into(), count.into()))
                .collect();
            java::hash_map_order(&mut counts);
            let collections = counts
                .into_iter()
                .map(|(name, count)| data(&self.schemas.collection, [name, count]).value);
            let collections = Some(collections.collect::<Vec<_>>()).filter(|it| !it.is_empty());
            self.push_transaction(
                "END",
                transaction_id(partial.xid, end),
                total.into(),
                collections.into(),
            );
        }
        self.position.commit(end);
    }

    fn push_transaction(
        &mut self,
        status: &'static str,
        id: Value,
        count: Value,
        collections: Value,
    ) {
        let time_ms = self.position.offset.time_us.div_euclid(1000).into();
        let value = data(
            &self.schemas.transaction,
            [text(status), id.clone(), count, collections, time_ms],
        );
        let key = data(&self.schemas.transaction_key, [id]);
        self.records
            .push(Record::new(self.options.transaction_topic.clone(), value).with_key(key));
    }

    /// A message from `pg_logical_emit_message`. One outside of a transaction has no time of its own.
    pub fn message(
        &mut self,
        lsn: Lsn,
        is_transactional: bool,
        prefix: &str,
        content: Bytes,
    ) -> Result<()> {
        if is_transactional && !self.position.message(lsn) {
            return Ok(());
        }
        // A transaction that was interrupted is the first thing in a stream, so none is forgotten here.
        if !is_transactional {
            self.position.commit(lsn);
        }
        if self.options.message_prefixes.includes(prefix)? {
            let envelope = [
                text("m"),
                (self.now_ns / 1_000_000).into(),
                self.source(Provenance::Log(lsn), Text::new(), Text::new()),
                self.count(Provenance::Log(lsn), &Text::from_static(MESSAGE_COLLECTION)),
                data(
                    &self.schemas.message,
                    [prefix.into(), self.options.modes.binary.value(content)],
                )
                .value,
            ];
            let record = Record::new(
                format!("{}.message", self.options.prefix),
                data(&self.schemas.message_envelope, envelope),
            );
            self.records
                .push(record.with_key(data(&self.schemas.message_key, [prefix.into()])));
        }
        Ok(())
    }

    pub fn heartbeat(&mut self) {
        let value = data(&self.schemas.heartbeat, [(self.now_ns / 1_000_000).into()]);
        let key = data(
            &self.schemas.heartbeat_key,
            [self.options.prefix.clone().into()],
        );
        self.records
            .push(Record::new(self.options.heartbeat_topic.clone(), value).with_key(key));
    }
}

fn transaction_id(xid: u32, lsn: Lsn) -> Value {
    format!("{xid}:{}", lsn.0).into()
}
