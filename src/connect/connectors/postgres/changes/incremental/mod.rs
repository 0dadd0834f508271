//! Incremental snapshots: tables are read again, chunk by chunk, while their changes continue.
//!
//! A chunk is read once everything that has been streamed is visible. The end of the log after that is its *watermark*.
//! Until the stream gets there, the table's changes are applied to the chunk too. So its rows are written as they are at
//! their place among the changes.

mod backlog;
mod chunk;
mod reader;
pub mod signal;

use std::time::Duration;

use klamm_connect::{ErrorKind, Result};
use tokio::time::Instant;

use super::events::Events;
use super::offset::Lsn;
use super::server::Server;
pub use backlog::Backlog;
use backlog::Request;
use chunk::Chunk;
use reader::{Attempt, Reader};

/// How soon the server is asked again whether the stream has reached a watermark.
const WATERMARK_INTERVAL: Duration = Duration::from_millis(20);
/// How soon a chunk that couldn't be read is tried again.
const RETRY_INTERVAL: Duration = Duration::from_millis(250);
/// The task warns after this many blocked attempts in a row.
const QUIET_ATTEMPTS_MAX: u32 = 20;

/// The work on the current request of the [`Backlog`]. Dropping it loses nothing.
#[derive(Default)]
pub struct Incremental {
    reader: Option<Reader>,
    /// With its watermark.
    chunk: Option<(Box<Chunk>, Lsn)>,
    retry_at: Option<Instant>,
    blocked_attempts: u32,
    /// Nothing is read until the stream is here.
    start: Option<Lsn>,
}

impl Incremental {
    /// A new task first catches up, so that a signal can stop a snapshot that keeps failing.
    pub async fn resume(server: &mut Server, backlog: &Backlog) -> Result<Incremental> {
        let mut resumed = Incremental::default();
        if backlog.current().is_some() {
            resumed.start = Some(reader::watermark(&mut server.connection).await?);
        }
        Ok(resumed)
    }

    /// When the next step is due if the server sends nothing.
    pub fn deadline(&self) -> Option<Instant> {
        let ping = (self.chunk.is_some() || self.start.is_some())
            .then(|| Instant::now() + WATERMARK_INTERVAL);
        ping.or(self.retry_at)
    }

    /// Notes that the current transaction changes a table, and returns that table's chunk.
    pub fn touch(&mut self, events: &Events, table: u32) -> Option<&mut Chunk> {
        let reader = self.reader.as_mut().filter(|it| it.table.oid == table)?;
        let xid = events.position.offset.partial.as_ref()?.xid;
        if reader.streamed.last() != Some(&xid) {
            reader.streamed.push(xid);
        }
        Some(&mut self.chunk.as_mut()?.0)
    }

    /// Reads or writes a chunk, between two transactions. Returns whether one has been dealt with.
    pub async fn step(&mut self, server: &mut Server, events: &mut Events) -> Result<bool> {
        self.retry_at.take_if(|it| *it <= Instant::now());
        let offset = &events.position.offset;
        self.start.take_if(|it| *it <= offset.lsn);
        let is_due = offset.partial.is_none() && self.start.is_none() && self.retry_at.is_none();
        let Some(request) = offset.backlog.current().filter(|_| is_due) else {
            return Ok(false);
        };
        if self.chunk.is_none() {
            let request = request.clone();
            match self.read(server, events, &request).await {
                Err(error) if error.kind() != ErrorKind::Retriable => {
                    let name = self.reader.as_ref().map(|it| it.table.sql_name());
                    let name = name.unwrap_or(format!("the table with the OID {}", request.table));
                    server.context.warn(&format!(
                        "the incremental snapshot of {name} is abandoned: {error}"
                    ));
                    self.finish_table(events);
                    return Ok(true);
                }
                outcome => outcome?,
            }
        }
        let offset = &mut events.position.offset;
        let Some((mut chunk, _)) = self
            .chunk
            .take_if(|(_, watermark)| offset.lsn >= *watermark)
        else {
            return Ok(false);
        };
        match chunk.cursor.take() {
            _ if chunk.is_stale => {}
            None => self.finish_table(events),
            cursor => {
                offset.backlog.requests[0].cursor = cursor;
                chunk.write(events)?;
            }
        }
        Ok(true)
    }

    async fn read(
        &mut self,
        server: &mut Server,
        events: &mut Events,
        request: &Request,
    ) -> Result<()> {
        let reader = match &mut self.reader {
            Some(reader) => reader,
            none => none.insert(Reader::open(server, request.table).await?),
        };
        match reader.read(server, events, request).await? {
            Attempt::Read(chunk) => {
                self.blocked_attempts = 0;
                self.chunk = Some((chunk, reader::watermark(&mut server.connection).await?))
            }
            Attempt::Blocked => {
                self.blocked_attempts += 1;
                if self.blocked_attempts == QUIET_ATTEMPTS_MAX {
                    server.context.warn(&format!(
                        "the incremental snapshot of {} waits for a lock, or for an older \
                         transaction in any of the server's databases; see backend_xid in \
                         pg_stat_activity",
                        reader.table.sql_name()
                    ));
                }
            }
            Attempt::Moved => self.reader = None,
        }
        self.retry_at = self
            .chunk
            .is_none()
            .then(|| Instant::now() + RETRY_INTERVAL);
        Ok(())
    }

    fn finish_table(&mut self, events: &mut Events) {
        events.position.offset.backlog.requests.pop_front();
        *self = Incremental::default();
    }
}
