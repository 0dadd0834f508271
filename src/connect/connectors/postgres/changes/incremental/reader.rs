//! [`Reader`]: selects the chunks of one table, and single rows.

use std::time::Duration;

use klamm_connect::{Error, Result, Text};
use klamm_model::join;

use super::super::BATCH_BYTES;
use super::super::catalog::{self, Listed};
use super::super::events::Events;
use super::super::offset::{Cursor, Lsn};
use super::super::order::Order;
use super::super::pgoutput::Cell;
use super::super::published::Published;
use super::super::server::Server;
use super::super::snapshot::{UNDEFINED, select};
use super::super::table::Table;
use super::backlog::Request;
use super::chunk::Chunk;
use crate::postgres::connection::{Connection, Row, SqlError, identifier, literal};

/// The stream waits while a chunk is read, so that doesn't wait long for a lock.
const BEGIN: &str =
    "BEGIN READ ONLY ISOLATION LEVEL READ COMMITTED; SET LOCAL lock_timeout = '100ms'";
const LOCK_NOT_AVAILABLE: &str = "55P03";
/// That of an extension's type may be outside the search path.
const UNDEFINED_OPERATOR: &str = "42883";
const FETCH_ROWS: usize = 128;
/// How often the stream waits for a transaction that it has read to become visible.
const VISIBILITY_ATTEMPTS: usize = 50;
const VISIBILITY_INTERVAL: Duration = Duration::from_millis(10);

pub struct Reader {
    pub table: Listed,
    published: Published,
    /// The transactions that the stream had read before this reader have lower ids.
    horizon: u64,
    /// Those that have changed the table since, until they are known to be visible.
    streamed: Vec<u32>,
}

/// The rows of a chunk.
pub enum Selection {
    /// Those after the request's cursor.
    Range(Request),
    /// Those with the keys of these records, or with as many of the first as fit into a chunk.
    Keys(Vec<Vec<Text>>),
}

/// What a table has for a key now.
pub enum Reread {
    Found(Vec<Cell>),
    Gone,
    /// A lock or a migration is in the way.
    Unknown,
}

pub enum Attempt {
    Read(Box<Chunk>),
    /// A transaction is in the way.
    Blocked,
    /// The table has been renamed or dropped.
    Moved,
}

impl Reader {
    pub async fn open(server: &mut Server, oid: u32) -> Result<Reader> {
        let connection = &mut server.connection;
        let table = catalog::list(connection)
            .await?
            .into_iter()
            .find(|it| it.oid == oid);
        let table = table.ok_or_else(|| Error::fatal("it has been dropped"))?;
        if !server.options.captures(&table.schema, &table.name)? {
            return Err(Error::fatal("the connector no longer reads it"));
        }
        Ok(Reader {
            table,
            published: Published::read(connection, &server.options).await?,
            horizon: 0,
            streamed: Vec::new(),
        })
    }

    /// Its chunks also include the transactions that the stream has read before.
    pub async fn open_for_chunks(server: &mut Server, oid: u32) -> Result<Reader> {
        let reader = Reader::open(server, oid).await?;
        // A standby sends only what it has replayed.
        let sql = "SELECT CASE WHEN pg_is_in_recovery() THEN 0 ELSE txid_current() END";
        let horizon = one_row(&mut server.connection, sql).await?.parse(0)?;
        Ok(Reader { horizon, ..reader })
    }

    /// The stream has a change of the table by this transaction.
    pub fn note_streamed(&mut self, xid: u32) {
        if self.streamed.last() != Some(&xid) {
            self.streamed.push(xid);
        }
    }

    /// A row as it is now, which may be later than the stream. `table` is how the stream has described it.
    pub async fn reread(
        &mut self,
        connection: &mut Connection,
        table: &Table,
        key: Vec<Text>,
    ) -> Result<Reread> {
        if !self.streamed.is_empty() && !self.sees_all_streamed(connection).await? {
            return Ok(Reread::Unknown);
        }
        let (listed, columns) = (&self.table, table.definition.columns.iter().enumerate());
        let (mut selected, mut checks) = (Vec::new(), Vec::new());
        for (index, column) in columns {
            let name = identifier(&column.name);
            // The user may have no right to read the other columns.
            if !table.uses(index) {
                selected.push("NULL".into());
                continue;
            }
            let (type_oid, _) = column.data_type.declared;
            checks.push(format!("pg_typeof({name})::oid = {type_oid}::oid"));
            selected.push(name);
        }
        let key_columns = join(
            table.key_columns().map(|column| identifier(&column.name)),
            ", ",
        );
        let sql = format!(
            "SET LOCAL lock_timeout = '100ms';
             SELECT {}::regclass = {}::oid AND {}, num_nulls({key_columns}) = 0, {}
             FROM (SELECT) always LEFT JOIN {} source ON {} AND ({})",
            literal(&listed.sql_name()),
            listed.oid,
            checks.join(" AND "),
            selected.join(", "),
            listed.sql_source(),
            having_keys(table, &[key]),
            self.published.row_filter(listed.oid)
        );
        Ok(
            match connection.query(&sql).await.map(|mut rows| rows.pop()) {
                Ok(Some(row)) if row.flag(0) && row.flag(1) => Reread::Found(
                    row.0
                        .into_iter()
                        .skip(2)
                        .map(|value| value.map_or(Cell::Null, Cell::Text))
                        .collect(),
                ),
                Ok(Some(row)) if row.flag(0) => Reread::Gone,
                Err(error) if error.is_retriable() && error.state != LOCK_NOT_AVAILABLE => {
                    return Err(error.into());
                }
                _ => Reread::Unknown,
            },
        )
    }

    pub async fn read(
        &mut self,
        server: &mut Server,
        events: &mut Events,
        selection: &Selection,
    ) -> Result<Attempt> {
        let connection = &mut server.connection;
        if !self.sees_all_streamed(connection).await? {
            return Ok(Attempt::Blocked);
        }
        let (source, name) = (self.table.sql_source(), literal(&self.table.sql_name()));
        let locking = format!(
            "{BEGIN}; SELECT FROM {source} LIMIT 0; SELECT WHERE {name}::regclass = {}::oid",
            self.table.oid
        );
        let attempt = match connection.query(&locking).await {
            Ok(rows) if rows.is_empty() => Ok(Attempt::Moved),
            Ok(_) => self
                .select(connection, events, selection)
                .await
                .map(|chunk| Attempt::Read(Box::new(chunk))),
            Err(error) if error.state == LOCK_NOT_AVAILABLE => Ok(Attempt::Blocked),
            Err(error) if UNDEFINED.contains(&&*error.state) => Ok(Attempt::Moved),
            Err(error) => Err(error.into()),
        };
        connection.query("ROLLBACK").await?;
        attempt
    }

    /// A transaction is in the log before it is visible, for as long as it waits for a synchronous standby. Rows that lack
    /// it would undo its events.
    async fn sees_all_streamed(&mut self, connection: &mut Connection) -> Result<bool> {
        let sql = "SELECT txid_snapshot_xmin(s), txid_snapshot_xmax(s), array_to_string(ARRAY(SELECT txid_snapshot_xip(s)), ' ')
                   FROM txid_current_snapshot() s";
        for _ in 0..VISIBILITY_ATTEMPTS {
            let row = one_row(connection, sql).await?;
            // The log has only the lower 32 bits of an id.
            let next = row.parse::<u64>(1)? as u32;
            let running = Vec::from_iter(
                row.text(2)
                    .split(' ')
                    .flat_map(str::parse)
                    .map(|it: u64| it as u32),
            );
            self.streamed
                .retain(|xid| xid.wrapping_sub(next) as i32 >= 0 || running.contains(xid));
            if row.parse::<u64>(0)? < self.horizon {
                break;
            } else if self.streamed.is_empty() {
                return Ok(true);
            }
            tokio::time::sleep(VISIBILITY_INTERVAL).await;
        }
        Ok(false)
    }

    async fn last_row(&self, connection: &mut Connection, order: &Order) -> Result<Option<Cursor>> {
        let (key, source) = (order.expressions(), self.table.sql_source());
        let sql = format!(
            "SELECT {} FROM {source} ORDER BY {} DESC LIMIT 1",
            key.join(", "),
            key.join(" DESC, ")
        );
        let row = connection.query(&sql).await?.pop();
        let key = row.map(|Row(values)| values.iter().flatten().map(ToString::to_string).collect());
        Ok(key.map(|key| order.cursor(self.table.oid, key, 1, 0)))
    }

    async fn select(
        &self,
        connection: &mut Connection,
        events: &mut Events,
        selection: &Selection,
    ) -> Result<Chunk> {
        let Listed {
            oid, schema, name, ..
        } = &self.table;
        let mut definition = catalog::describe(connection, *oid, schema, name).await?;
        self.published.narrow(*oid, &mut definition);
        events.check_generated_columns(&definition)?;
        // The log couldn't keep them up to date.
        definition.columns.retain(|it| !it.is_generated);
        let is_required = |name: &String| {
            definition
                .columns
                .iter()
                .any(|column| column.name == *name && !column.is_nullable)
        };
        if definition.identity.is_empty() && definition.key.iter().all(is_required) {
            definition.identity.clone_from(&definition.key);
        }
        let mut keys = definition.identity.iter().chain(&definition.key);
        if definition.identity.is_empty() || keys.any(|it| definition.position(it).is_none()) {
            return Err(Error::fatal(
                "it needs a primary key or an index as its replica identity, without generated columns",
            ));
        }
        let table = events.table(definition)?;
        match selection {
            Selection::Range(request) => {
                self.select_range(connection, table, request, events.options.chunk_rows)
                    .await
            }
            Selection::Keys(keys) => self.select_keys(connection, table, keys).await,
        }
    }

    async fn select_keys(
        &self,
        connection: &mut Connection,
        table: Table,
        mut keys: &[Vec<Text>],
    ) -> Result<Chunk> {
        let (order, filter) = (
            Order::choose(&table),
            self.published.row_filter(self.table.oid),
        );
        loop {
            let condition = format!("{} AND ({filter})", having_keys(&table, keys));
            let query = select(&self.table, &table, &order, &condition);
            match fetch(connection, &query, usize::MAX >> 1).await {
                Ok((rows, is_complete)) if is_complete || keys.len() == 1 => {
                    return Ok(Chunk::of_keys(table, rows, keys));
                }
                Ok((rows, _)) => keys = &keys[..rows.len().clamp(1, keys.len() / 2)],
                Err(error) if error.is_data() || error.state == UNDEFINED_OPERATOR => {
                    let mut chunk = Chunk::of_keys(table, Vec::new(), keys);
                    chunk.lookup.has_failed = true;
                    return Ok(chunk);
                }
                Err(error) => return Err(error.into()),
            }
            connection.query("CLOSE chunk").await?;
        }
    }

    async fn select_range(
        &self,
        connection: &mut Connection,
        table: Table,
        request: &Request,
        limit: usize,
    ) -> Result<Chunk> {
        let (oid, order) = (&self.table.oid, Order::choose(&table));
        // After a change of the key, the table is read from its beginning.
        let is_valid = |cursor: &Cursor| {
            let earlier = Order::resume(&table.definition, cursor);
            earlier.is_ok_and(|it| it.expressions() == order.expressions())
        };
        let cursor = request.cursor.clone().filter(is_valid);
        let end = match request.end.clone().filter(is_valid) {
            None => self.last_row(connection, &order).await?,
            end => end,
        };
        let [after_cursor, after_end] = [&cursor, &end].map(|bound| {
            bound
                .as_ref()
                .map_or("true".into(), |bound| order.after(bound))
        });
        let condition = format!(
            "{after_cursor} AND NOT ({after_end}) AND ({}) AND ({}\n)",
            self.published.row_filter(*oid),
            request.filter.as_deref().unwrap_or("true")
        );
        let query = select(&self.table, &table, &order, &condition);
        let (rows, _) = fetch(connection, &query, limit).await?;
        let cursor = rows.last().map(|Row(values)| {
            let key = values.iter().skip(table.definition.columns.len()).flatten();
            order.cursor(*oid, key.map(ToString::to_string).collect(), 1, 0)
        });
        let mut chunk = Chunk::new(table, rows);
        chunk.progress = cursor.zip(end);
        Ok(chunk)
    }
}

/// The condition for the rows whose records have these keys. A key with another number of columns has no row.
fn having_keys(table: &Table, keys: &[Vec<Text>]) -> String {
    let fitting = keys
        .iter()
        .filter(|key| key.len() == table.key_columns().len());
    let tuples = Vec::from_iter(fitting.map(|key| {
        let values = key.iter().zip(table.key_columns());
        join(
            values.map(|(text, column)| format!("{}::{}", literal(text), column.version.sql_type)),
            ", ",
        )
    }));
    let columns = join(
        table.key_columns().map(|column| identifier(&column.name)),
        ", ",
    );
    match tuples.is_empty() {
        true => "false".into(),
        false => format!("({columns}) IN (VALUES ({}))", tuples.join("), (")),
    }
}

/// The first rows of the query, and whether they are all.
async fn fetch(
    connection: &mut Connection,
    query: &str,
    limit: usize,
) -> Result<(Vec<Row>, bool), SqlError> {
    // As a prepared statement, so that a signal's filter can't add other statements.
    let declaration = format!("DECLARE chunk NO SCROLL CURSOR FOR {query} LIMIT {limit}");
    connection.query_with(&declaration, &[]).await?;
    let (mut rows, mut bytes) = (Vec::new(), 0);
    // The first rows show how large they are.
    let mut count = 1;
    while bytes < BATCH_BYTES {
        let fetched = connection
            .query(&format!("FETCH {count} FROM chunk"))
            .await?;
        let is_last = fetched.len() < count;
        let values = fetched.iter().flat_map(|row| &row.0).flatten();
        bytes += values.map(|it| it.len()).sum::<usize>();
        rows.extend(fetched);
        if is_last {
            return Ok((rows, true));
        }
        count = FETCH_ROWS.min(count * 4);
    }
    Ok((rows, false))
}

/// A position after all visible transactions, including those that haven't been flushed. The stream only gets there once it
/// is flushed, which the commit of an empty transaction brings about.
pub async fn watermark(connection: &mut Connection) -> Result<Lsn> {
    let sql = "SELECT lsn, CASE WHEN pg_is_in_recovery() THEN 0 WHEN lsn > pg_current_wal_flush_lsn() THEN txid_current() END
               FROM (SELECT CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_insert_lsn() END) now (lsn)";
    Ok(one_row(connection, sql).await?.parse(0)?)
}

async fn one_row(connection: &mut Connection, sql: &str) -> Result<Row> {
    Ok(connection
        .query(sql)
        .await?
        .pop()
        .unwrap_or(Row(Vec::new())))
}
