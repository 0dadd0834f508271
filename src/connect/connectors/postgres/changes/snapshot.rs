//! [`Snapshot`]: reads the rows of all tables as they were at one position of the log.

use std::collections::{HashSet, VecDeque};

use klamm_connect::{Error, Result, Text};

use super::catalog::{self, Listed};
use super::events::Events;
use super::offset::{Cursor, Lsn};
use super::options::FOREVER;
use super::order::Order;
use super::pgoutput::Cell;
use super::published::Published;
use super::server::{LOG_END, Server};
use super::slot;
use super::table::Table;
use super::topics::Topics;
use super::{BATCH_BYTES, now_ns};
use crate::postgres::connection::{Connection, Row, SqlError, identifier, literal};

/// The states of a query whose table or column has been dropped or renamed.
pub const UNDEFINED: [&str; 3] = ["42P01", "42703", "3F000"];

pub struct Snapshot {
    /// It has the transactions that were committed before this position.
    pub lsn: Lsn,
    session: Connection,
    /// The name of its temporary slot.
    slot: String,
    time_us: i64,
    /// The first transaction that it doesn't have.
    xid: i64,
    /// It has all transactions with lower ids.
    horizon: u64,
    /// The tables that are left.
    tables: VecDeque<Listed>,
    published: Published,
    /// `None` before the first row and after the last.
    reading: Option<Reading>,
}

/// A table whose query is running. One row is read ahead, since an event says whether it is the last.
struct Reading {
    oid: u32,
    table: Table,
    order: Order,
    next: Row,
    /// The last row's key or hash, and how many rows had it.
    key: Vec<Option<Text>>,
    count: u64,
    /// The field `snapshot` of the next event, unless it is the last.
    marker: &'static str,
}

impl Snapshot {
    /// Its position in the log is exact only if changes are read, since that takes a slot.
    pub async fn take(server: &mut Server) -> Result<Snapshot> {
        let options = server.options.clone();
        let mut session = server.session().await?;
        // The server is silent while it waits for a lock or sorts a table.
        session.set_timeout(FOREVER);
        session
            .query("BEGIN READ ONLY ISOLATION LEVEL REPEATABLE READ")
            .await?;
        let mut lsn = None;
        let slot = format!("klamm_{}", uuid::Uuid::new_v4().simple());
        if options.streams() {
            let creation = slot::create_temporary(&mut session, &slot);
            lsn = Some(server.watch(None, creation).await?);
        }
        // Early releases of PostgreSQL 12 take only one statement at a time in a replication session.
        session.query("SAVEPOINT unlocked").await?;
        let sql = format!(
            "SELECT {LOG_END}, txid_snapshot_xmax(s), \
             txid_snapshot_xmin(s) FROM txid_current_snapshot() s"
        );
        let row = session.query(&sql).await?.pop().unwrap_or(Row(Vec::new()));
        Topics::check_all(server).await?;
        let published = Published::read(&mut session, &options).await?;
        let tables = published
            .tables(&options, &catalog::list(&mut session).await?, |it| {
                options.snapshots(&it.schema, &it.name)
            })?
            .into();
        let (lsn, xid) = (lsn.unwrap_or(row.parse(0)?), row.parse(1)?);
        Ok(Snapshot {
            lsn,
            session,
            slot,
            time_us: now_ns() / 1000,
            xid,
            horizon: row.parse(2)?,
            tables,
            published,
            reading: None,
        })
    }

    /// Turns its temporary slot into the connector's slot.
    pub async fn keep_slot(&mut self, server: &mut Server) -> Result<()> {
        slot::copy(server, &self.slot).await?;
        let sql = format!("SELECT pg_drop_replication_slot('{}')", self.slot);
        server
            .watch(None, async {
                Ok(self.session.query(&sql).await.map(drop)?)
            })
            .await
    }

    /// Without the log, a row whose key has moved it across the cursor looks like any other that has been written since. So
    /// there may be none in the half-read table, nor in any partition of a table whose partitions are half read.
    pub async fn check_that_no_row_has_moved(&mut self, cursor: &Cursor) -> Result<()> {
        let roots = |is_chosen: fn(&u32, &u32) -> bool| -> HashSet<u32> {
            let chosen = self
                .tables
                .iter()
                .filter(|it| is_chosen(&it.oid, &cursor.table));
            chosen.map(Listed::root).collect()
        };
        let half_read = &roots(u32::le) & &roots(u32::ge);
        let (horizon, next) = (cursor.horizon, self.xid);
        let mut tables = self.tables.clone();
        tables.retain(|it| half_read.contains(&it.root()));
        for table in &tables {
            self.lock(table).await?;
            // A row has only the lower 32 bits of its transaction's id.
            let sql = format!(
                "SELECT FROM {} WHERE (xmin::text::bigint - {horizon}) & 4294967295 < {next} - {horizon} OR {next} < {horizon} LIMIT 1",
                table.sql_source()
            );
            if !self
                .session
                .query(&sql)
                .await
                .map_err(retry_if_undefined)?
                .is_empty()
            {
                return Err(Error::fatal(format!(
                    "the interrupted snapshot could miss or double rows, because {}.{} has been written to: reset the connector's \
                     offsets to take a new one, which with snapshot.mode=initial survives interruptions",
                    table.schema, table.name
                )));
            }
        }
        Ok(())
    }

    pub fn is_finished(&self) -> bool {
        self.reading.is_none() && self.tables.is_empty()
    }

    /// Makes a batch of events, and moves the cursor after them.
    pub async fn read(&mut self, events: &mut Events) -> Result<()> {
        events.now_ns = now_ns();
        events.position.offset.time_us = self.time_us;
        let cursor = events.position.offset.cursor.take();
        if self.reading.is_none() {
            self.reading = self.begin_next_table(events, cursor.as_ref()).await?;
            if let (Some(reading), None) = (&mut self.reading, cursor) {
                reading.marker = "first";
            }
        }
        let mut bytes = 0;
        while let Some(reading) = &mut self.reading {
            bytes += reading
                .next
                .0
                .iter()
                .flatten()
                .map(|text| text.len())
                .sum::<usize>();
            let is_full =
                bytes >= BATCH_BYTES || events.records.len() + 1 >= events.options.batch_records;
            if let Some(next) = self.session.next_row().await.map_err(retry_if_undefined)? {
                reading.emit(events, self.xid, next)?;
                if is_full {
                    events.position.offset.cursor = Some(reading.cursor(self.horizon));
                    break;
                }
                continue;
            }
            let following = self.begin_next_table(events, None).await?;
            let mut finished =
                std::mem::replace(&mut self.reading, following).expect("it was read from");
            finished.marker = match (&self.reading, finished.marker) {
                (None, _) => "last",
                (_, "first") => "first",
                _ => "last_in_data_collection",
            };
            finished.emit(events, self.xid, Row(Vec::new()))?;
            if is_full && self.reading.is_some() {
                events.position.offset.cursor = Some(finished.cursor(self.horizon));
                break;
            }
        }
        Ok(())
    }

    /// Goes to the next table that has a row after the cursor.
    async fn begin_next_table(
        &mut self,
        events: &mut Events,
        cursor: Option<&Cursor>,
    ) -> Result<Option<Reading>> {
        while let Some(listed) = self.tables.pop_front() {
            if cursor.is_none_or(|cursor| listed.oid >= cursor.table) {
                let reading = self
                    .begin_table(events, &listed, cursor.filter(|it| it.table == listed.oid))
                    .await;
                match reading.map_err(|error| {
                    error.context(format_args!("can't read {}.{}", listed.schema, listed.name))
                })? {
                    None => {}
                    reading => return Ok(reading),
                }
            }
        }
        Ok(None)
    }

    async fn begin_table(
        &mut self,
        events: &mut Events,
        listed: &Listed,
        cursor: Option<&Cursor>,
    ) -> Result<Option<Reading>> {
        self.lock(listed).await?;
        let mut definition =
            catalog::describe(&mut self.session, listed.oid, &listed.schema, &listed.name).await?;
        self.published.narrow(listed.oid, &mut definition);
        events.check_generated_columns(&definition)?;
        let table = events.table(definition)?;
        let (order, condition) = match cursor {
            None => (Order::choose(&table), "true".into()),
            Some(cursor) => Order::resume(&table.definition, cursor).map(|order| {
                let condition = order.after(cursor);
                (order, condition)
            })?,
        };
        let filter = self.published.row_filter(listed.oid);
        let sql = select(
            listed,
            &table,
            &order,
            &format!("{condition} AND ({filter})"),
        );
        self.session.begin_query(&sql)?;

        let key: Vec<_> = cursor
            .iter()
            .flat_map(|it| &it.key)
            .map(|value| Some(value.as_str().into()))
            .collect();
        let (count, marker) =
            cursor.map_or((0, "first_in_data_collection"), |it| (it.count, "true"));
        let mut repeats = count;
        while let Some(next) = self.session.next_row().await.map_err(retry_if_undefined)? {
            if repeats == 0 || !next.0.ends_with(&key) {
                return Ok(Some(Reading {
                    oid: listed.oid,
                    table,
                    order,
                    next,
                    key,
                    count,
                    marker,
                }));
            }
            repeats -= 1;
        }
        Ok(None)
    }

    /// Locks this table instead of the previous one. After a TRUNCATE, or an ALTER TABLE that has rewritten it, an earlier
    /// snapshot would find it empty. The task then starts again with a new snapshot.
    async fn lock(&mut self, listed: &Listed) -> Result<()> {
        let (oid, name) = (listed.oid, literal(&listed.sql_name()));
        self.session.query("ROLLBACK TO unlocked").await?;
        let locking = format!("SELECT FROM {} LIMIT 0", listed.sql_source());
        self.session
            .query(&locking)
            .await
            .map_err(retry_if_undefined)?;
        let sql = format!(
            "SELECT FROM pg_class WHERE oid IN (SELECT {oid}::oid UNION SELECT relid
                 FROM pg_partition_tree({oid}::oid))
                 AND (relfilenode <> pg_relation_filenode(oid) OR {name}::regclass <> {oid}::oid)"
        );
        match self
            .session
            .query(&sql)
            .await
            .map_err(retry_if_undefined)?
            .is_empty()
        {
            true => Ok(()),
            false => Err(Error::retriable(
                "it has been rewritten or replaced since the snapshot began",
            )),
        }
    }
}

impl Reading {
    /// Makes the event of the row that was read ahead.
    fn emit(&mut self, events: &mut Events, xid: i64, next: Row) -> Result<()> {
        let Row(mut values) = std::mem::replace(&mut self.next, next);
        let key = values.split_off(self.table.definition.columns.len().min(values.len()));
        self.count = if key == self.key { self.count + 1 } else { 1 };
        self.key = key;
        let cells: Vec<_> = values
            .into_iter()
            .map(|value| value.map_or(Cell::Null, Cell::Text))
            .collect();
        events.read(
            &mut self.table,
            &cells,
            std::mem::replace(&mut self.marker, "true"),
            Some(xid),
        )
    }

    fn cursor(&self, horizon: u64) -> Cursor {
        self.order.cursor(
            self.oid,
            self.key.iter().flatten().map(ToString::to_string).collect(),
            self.count,
            horizon,
        )
    }
}

/// The next snapshot will know the table's new name and columns.
fn retry_if_undefined(error: SqlError) -> Error {
    match UNDEFINED.contains(&error.state.as_str()) {
        true => Error::retriable(error),
        false => error.into(),
    }
}

/// The query for a table's rows. Each has the columns, of which the unused ones are null, and then what it is sorted by.
pub fn select(listed: &Listed, table: &Table, order: &Order, condition: &str) -> String {
    let columns = table.definition.columns.iter().enumerate();
    let mut selected: Vec<_> = columns
        .map(|(index, it)| {
            if table.uses(index) {
                identifier(&it.name)
            } else {
                "NULL".into()
            }
        })
        .collect();
    let first_sorted = selected.len() + 1;
    selected.extend(order.expressions());
    let sorted: Vec<_> = (first_sorted..=selected.len())
        .map(|number| number.to_string())
        .collect();
    format!(
        "SELECT {} FROM {} WHERE {condition} ORDER BY {}",
        selected.join(", "),
        listed.sql_source(),
        sorted.join(", ")
    )
}
