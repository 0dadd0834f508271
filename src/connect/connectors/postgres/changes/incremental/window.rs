//! [`Window`]: reads a chunk of a table, and holds it until the stream has reached its watermark.

use std::time::Duration;

use klamm_connect::Result;
use tokio::time::Instant;

use super::super::events::Events;
use super::super::offset::Lsn;
use super::super::server::Server;
use super::chunk::Chunk;
use super::reader::{self, Attempt, Reader, Selection};

/// How soon the server is asked again whether the stream has reached a watermark.
const WATERMARK_INTERVAL: Duration = Duration::from_millis(20);
/// How soon a chunk that couldn't be read is tried again.
const RETRY_INTERVAL: Duration = Duration::from_millis(250);
/// The task warns after this many blocked attempts in a row.
const QUIET_ATTEMPTS_MAX: u32 = 20;
/// It does so again after about a minute.
const ATTEMPTS_OF_WARNING: u32 = 200;

/// It serves one table.
#[derive(Default)]
pub struct Window {
    reader: Option<Reader>,
    state: State,
    blocked_attempts: u32,
}

#[derive(Default)]
enum State {
    #[default]
    Ready,
    Pausing(Instant),
    /// For the stream to get here.
    Waiting(Lsn),
    /// With its watermark.
    Holding(Box<Chunk>, Lsn),
}

impl Window {
    /// The table's name in SQL, once it is known.
    pub fn table_name(&self) -> Option<String> {
        Some(self.reader.as_ref()?.table.sql_name())
    }

    /// When the next step is due if the server sends nothing.
    pub fn deadline(&self) -> Option<Instant> {
        match self.state {
            State::Ready => None,
            State::Pausing(until) => Some(until.max(Instant::now() + WATERMARK_INTERVAL)),
            State::Waiting(_) | State::Holding(..) => Some(Instant::now() + WATERMARK_INTERVAL),
        }
    }

    /// Notes that the current transaction changes a table, and returns that table's chunk.
    pub fn touch(&mut self, events: &Events, table: u32) -> Option<&mut Chunk> {
        let reader = self
            .reader
            .as_mut()
            .filter(|reader| reader.table.oid == table)?;
        reader.note_streamed(events.position.offset.partial.as_ref()?.xid);
        match &mut self.state {
            State::Holding(chunk, _) => Some(chunk),
            _ => None,
        }
    }

    /// Whether the stream has got to where the log ended at the first call.
    pub async fn has_caught_up(&mut self, server: &mut Server, events: &Events) -> Result<bool> {
        let end = match self.state {
            State::Waiting(end) => end,
            _ => reader::watermark(&mut server.connection).await?,
        };
        let has_caught_up = events.position.offset.lsn >= end;
        self.state = if has_caught_up {
            State::Ready
        } else {
            State::Waiting(end)
        };
        Ok(has_caught_up)
    }

    /// Whether [`Window::read`] is due.
    pub fn wants_chunk(&self) -> bool {
        match self.state {
            State::Ready => true,
            State::Pausing(until) => until <= Instant::now(),
            State::Waiting(_) | State::Holding(..) => false,
        }
    }

    /// Wants no chunk for a moment.
    pub fn pause(&mut self) {
        self.state = State::Pausing(Instant::now() + WATERMARK_INTERVAL);
    }

    pub async fn read(
        &mut self,
        server: &mut Server,
        events: &mut Events,
        table: u32,
        selection: &Selection,
    ) -> Result<()> {
        let reader = match &mut self.reader {
            Some(reader) => reader,
            none => none.insert(Reader::open_for_chunks(server, table).await?),
        };
        let attempt = reader.read(server, events, selection).await?;
        self.state = State::Pausing(Instant::now() + RETRY_INTERVAL);
        match attempt {
            Attempt::Read(chunk) => {
                self.blocked_attempts = 0;
                self.state =
                    State::Holding(chunk, reader::watermark(&mut server.connection).await?);
            }
            Attempt::Blocked => {
                self.blocked_attempts += 1;
                if self.blocked_attempts % ATTEMPTS_OF_WARNING == QUIET_ATTEMPTS_MAX {
                    server.context.warn_of_delay(&format!(
                        "the incremental snapshot of {} waits for a lock, or for an older \
                         transaction in any of the server's databases; see backend_xid in \
                         pg_stat_activity",
                        reader.table.sql_name()
                    ));
                }
            }
            Attempt::Moved => self.reader = None,
        }
        Ok(())
    }

    /// The chunk, once the stream has reached its watermark.
    pub fn take(&mut self, events: &Events) -> Option<Box<Chunk>> {
        match std::mem::take(&mut self.state) {
            State::Holding(chunk, watermark) if events.position.offset.lsn >= watermark => {
                Some(chunk)
            }
            state => {
                self.state = state;
                None
            }
        }
    }
}
