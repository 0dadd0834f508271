//! [`Reader`]: selects the chunks of one table.

use std::time::Duration;

use klamm_connect::{Error, Result};

use super::super::BATCH_BYTES;
use super::super::catalog::{self, Listed};
use super::super::events::Events;
use super::super::offset::{Cursor, Lsn};
use super::super::order::Order;
use super::super::published::Published;
use super::super::server::Server;
use super::super::snapshot::{UNDEFINED, select};
use super::backlog::Request;
use super::chunk::Chunk;
use crate::postgres::connection::{Connection, Row, literal};

/// The stream waits while a chunk is read, so that doesn't wait long for a lock.
const BEGIN: &str =
    "BEGIN READ ONLY ISOLATION LEVEL READ COMMITTED; SET LOCAL lock_timeout = '100ms'";
const LOCK_NOT_AVAILABLE: &str = "55P03";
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
    pub streamed: Vec<u32>,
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
        // A standby sends only what it has replayed.
        let sql = "SELECT CASE WHEN pg_is_in_recovery() THEN 0 ELSE txid_current() END";
        Ok(Reader {
            table,
            published: Published::read(connection, &server.options).await?,
            horizon: one_row(connection, sql).await?.parse(0)?,
            streamed: Vec::new(),
        })
    }

    pub async fn read(
        &mut self,
        server: &mut Server,
        events: &mut Events,
        request: &Request,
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
            Ok(_) => self.select(connection, events, request).await,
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
        request: &Request,
    ) -> Result<Attempt> {
        let Listed {
            oid, schema, name, ..
        } = &self.table;
        let mut definition = catalog::describe(connection, *oid, schema, name).await?;
        self.published.narrow(*oid, &mut definition);
        // The log couldn't keep them up to date.
        definition.columns.retain(|it| !it.is_generated);
        let mut keys = definition.identity.iter().chain(&definition.key);
        if definition.identity.is_empty() || keys.any(|it| definition.position(it).is_none()) {
            return Err(Error::fatal(
                "it needs a primary key or an index as its replica identity, without generated columns",
            ));
        }
        let table = events.table(definition)?;
        let order = Order::choose(&table);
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
        events.position.offset.backlog.requests[0]
            .end
            .clone_from(&end);
        let [after_cursor, after_end] =
            [cursor, end].map(|it| it.map_or("true".into(), |it| order.after(&it)));
        let condition = format!(
            "{after_cursor} AND NOT ({after_end}) AND ({}) AND ({}\n)",
            self.published.row_filter(*oid),
            request.filter.as_deref().unwrap_or("true")
        );
        let query = select(&self.table, &table, &order, &condition);
        let rows = fetch(connection, &query, events.options.chunk_rows).await?;
        let cursor = rows.last().map(|Row(values)| {
            let key = values.iter().skip(table.definition.columns.len()).flatten();
            order.cursor(*oid, key.map(ToString::to_string).collect(), 1, 0)
        });
        Ok(Attempt::Read(Box::new(Chunk::new(table, rows, cursor))))
    }
}

async fn fetch(connection: &mut Connection, query: &str, limit: usize) -> Result<Vec<Row>> {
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
            break;
        }
        count = FETCH_ROWS.min(count * 4);
    }
    Ok(rows)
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
