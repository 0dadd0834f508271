//! Incremental snapshots: tables are read again, chunk by chunk, while their changes continue.
//!
//! A chunk is read once everything that has been streamed is visible. The end of the log after that is its *watermark*.
//! Until the stream gets there, the table's changes are applied to the chunk too. So its rows are written as they are at
//! their place among the changes.

mod backlog;
mod chunk;
mod reader;
pub mod signal;
mod window;

use klamm_connect::{ErrorKind, Result};

use super::events::Events;
use super::server::Server;
pub use backlog::{Backlog, Request};
pub use chunk::Chunk;
pub use reader::{Reader, Reread, Selection, watermark};
pub use window::Window;

/// The work on the current request of the [`Backlog`]. Dropping it loses nothing.
#[derive(Default)]
pub struct Incremental {
    pub window: Window,
    is_catching_up: bool,
}

impl Incremental {
    /// A new task first catches up, so that a signal can stop a snapshot that keeps failing.
    pub fn resume(backlog: &Backlog) -> Incremental {
        Incremental {
            window: Window::default(),
            is_catching_up: backlog.current().is_some(),
        }
    }

    /// Reads or writes a chunk, between two transactions. Returns whether one has been dealt with.
    pub async fn step(&mut self, server: &mut Server, events: &mut Events) -> Result<bool> {
        if self.is_catching_up {
            self.is_catching_up = !self.window.has_caught_up(server, events).await?;
        }
        let offset = &events.position.offset;
        let is_due = offset.partial.is_none() && !self.is_catching_up;
        let Some(request) = offset.backlog.current().filter(|_| is_due) else {
            return Ok(false);
        };
        if self.window.wants_chunk() {
            let (table, selection) = (request.table, Selection::Range(request.clone()));
            match self.window.read(server, events, table, &selection).await {
                Err(error) if error.kind() != ErrorKind::Retriable => {
                    let name = self.window.table_name();
                    let name = name.unwrap_or(format!("the table with the OID {table}"));
                    server.context.warn(&format!(
                        "the incremental snapshot of {name} is abandoned: {error}"
                    ));
                    self.finish_table(events);
                    return Ok(true);
                }
                outcome => outcome?,
            }
        }
        let Some(mut chunk) = self.window.take(events) else {
            return Ok(false);
        };
        if chunk.is_stale {
            return Ok(true);
        }
        let request = &mut events.position.offset.backlog.requests[0];
        if request.advance(&mut chunk) {
            chunk.write(events)?;
        } else {
            if request.filter.is_none() {
                events.migrations.finish_signal(request.table);
            }
            self.finish_table(events);
        }
        Ok(true)
    }

    fn finish_table(&mut self, events: &mut Events) {
        events.position.offset.backlog.requests.pop_front();
        *self = Incremental::default();
    }
}
