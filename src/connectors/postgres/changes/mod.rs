//! Debezium's connector for PostgreSQL: a snapshot of the tables, then their changes from the write-ahead log.
//!
//! After each batch the topics hold, as of the offset's position in the log, all rows up to the offset's [`Cursor`]. A task
//! that starts in the middle of a snapshot takes a new one, follows the log up to it for the rows before the cursor, and
//! then reads the rest (ADR 0044).
//!
//! `pgoutput`, `position`, `offset`, `events`, `table` and `types` are pure. The others talk to the server. `gap`
//! checks that nothing is missing at an offset, with the help of `history`, `revision` and `witness`.
//!
//! [`Cursor`]: offset::Cursor

mod catalog;
mod events;
mod gap;
mod history;
mod keys;
mod names;
mod offset;
mod options;
mod order;
mod pgoutput;
mod position;
mod publication;
mod published;
mod revision;
mod server;
mod slot;
mod snapshot;
mod stream;
mod streamed;
mod table;
#[cfg(test)]
mod tests;
mod types;
mod validate;
mod witness;

use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use klamm_connect::{
    async_trait, Batch, ConfigError, Connector, Error, Plugin, Properties, Result, Sandbox,
    Settings, Source, SourceOffsets, TaskContext,
};

use events::Events;
use history::History;
use offset::{Offset, Stored};
use options::{Options, SnapshotMode};
use server::Server;
use slot::{Purpose, SlotState};
use snapshot::Snapshot;
use stream::Stream;

/// A batch ends once it has read so much from the server.
const BATCH_BYTES: usize = 1024 * 1024;

/// The entry in the list of connectors.
pub static SOURCE: Connector = Connector::source::<PostgresSource>(Plugin::new(
    "io.debezium.connector.postgresql.PostgresConnector",
    keys::KEYS,
))
.exactly_once();

struct PostgresSource {
    server: Server,
    events: Events,
    /// Until its last row has been read.
    snapshot: Option<Snapshot>,
    /// Closed while the snapshot is read, since the server ends a stream that isn't read.
    stream: Option<Stream>,
}

#[async_trait]
impl Source for PostgresSource {
    async fn start(
        settings: &Settings,
        offsets: SourceOffsets,
        context: TaskContext,
    ) -> Result<PostgresSource> {
        let options = Arc::new(Options::new(settings)?);
        let mut server = Server::connect(options.clone(), context).await?;
        let stored = stored_offset(&server, offsets)?;
        let (offset, snapshot) = match options.streams() {
            true => begin_with_changes(&mut server, stored).await?,
            false => begin_without_changes(&mut server, stored).await?,
        };
        let events = Events::new(options, offset, &uuid::Uuid::new_v4().to_string());
        Ok(PostgresSource {
            server,
            events,
            snapshot,
            stream: None,
        })
    }

    async fn poll(&mut self) -> Result<Batch> {
        let (server, events) = (&mut self.server, &mut self.events);
        let lsn = events.position.offset.lsn;
        match &mut self.snapshot {
            Some(snapshot) if lsn >= snapshot.lsn => {
                self.stream = None;
                server.watch(Some(lsn), snapshot.read(events)).await?;
                self.snapshot.take_if(|snapshot| snapshot.is_finished());
            }
            None if !server.options.streams() => std::future::pending().await,
            snapshot => {
                let stream = match &mut self.stream {
                    Some(stream) => stream,
                    closed => closed.insert(
                        Stream::open(
                            server,
                            &events.position.offset,
                            snapshot.as_ref().map(|it| it.lsn),
                        )
                        .await?,
                    ),
                };
                stream.read(server, events).await?;
            }
        }
        events
            .warnings
            .drain(..)
            .for_each(|warning| server.context.warn(&warning));
        let offset = &events.position.offset;
        let batch = Batch::of(std::mem::take(&mut events.records));
        Ok(batch
            .with_offset(server.options.partition(), offset.to_properties())
            .on_commit(server.confirmation(offset.lsn)))
    }

    async fn validate(settings: &Settings, sandbox: &Sandbox) -> Vec<ConfigError> {
        validate::validate(settings, sandbox).await
    }

    fn check_offset(partition: &Properties, offset: &Properties) -> Result<()> {
        if !partition.get("server").is_some_and(|it| it.is_string()) || partition.len() != 1 {
            return Err(Error::fatal(
                r#"the partition must be {"server": "<topic.prefix>"}"#,
            ));
        }
        Stored::parse(offset).map(drop)
    }
}

/// Sets up the publication and the slot. Returns where the task begins, and the snapshot if it needs one.
async fn begin_with_changes(
    server: &mut Server,
    mut stored: Option<Offset>,
) -> Result<(Offset, Option<Snapshot>)> {
    let mode = server.options.snapshot_mode;
    let publication = publication::prepare(server).await?;
    let history = History::read(server).await?;
    if let Some(offset) = &stored {
        if let Some(gap) = gap::find(server, &history, &publication, offset).await? {
            if mode != SnapshotMode::WhenNeeded {
                return Err(gap::error(&server.options, &gap));
            }
            server.context.warn(&format!(
                "{gap}; taking a new snapshot, which doesn't report the rows deleted meanwhile"
            ));
            stored = None;
        }
    }
    let (mut offset, snapshot) = match (stored, mode) {
        (Some(offset), SnapshotMode::Never) => (
            Offset {
                cursor: None,
                ..offset
            },
            None,
        ),
        (Some(offset), _) if offset.cursor.is_none() && mode != SnapshotMode::Always => {
            (offset, None)
        }
        (Some(offset), _) => (
            offset,
            Some(Snapshot::take(server, Some(Purpose::Snapshot)).await?),
        ),
        (None, SnapshotMode::Never) => match slot::state(server).await? {
            SlotState::At(lsn) => (Offset::at(lsn), None),
            _ => (Offset::of_new_slot(slot::create(server).await?), None),
        },
        (None, _) => {
            // If the slot begins at the snapshot, a slot that is found before it must be from a restore.
            slot::remove(server).await?;
            let snapshot = Snapshot::take(server, Some(Purpose::ChangesAndSnapshot)).await?;
            (Offset::of_new_slot(snapshot.lsn), Some(snapshot))
        }
    };
    (offset.timeline, offset.publication) = (Some(history.current), Some(publication));
    Ok((offset, snapshot))
}

/// The same for `snapshot.mode=initial_only`, which needs neither.
async fn begin_without_changes(
    server: &mut Server,
    stored: Option<Offset>,
) -> Result<(Offset, Option<Snapshot>)> {
    let cursor = match stored {
        Some(offset) if offset.cursor.is_none() => return Ok((offset, None)),
        stored => stored.and_then(|it| it.cursor),
    };
    let mut snapshot = Snapshot::take(server, None).await?;
    if let Some(cursor) = &cursor {
        server
            .watch(None, snapshot.check_that_no_row_has_moved(cursor))
            .await?;
    }
    Ok((
        Offset {
            cursor,
            ..Offset::at(snapshot.lsn)
        },
        Some(snapshot),
    ))
}

fn stored_offset(server: &Server, offsets: SourceOffsets) -> Result<Option<Offset>> {
    let partition = server.options.partition();
    let Some((_, offset)) = offsets.iter().find(|(it, _)| *it == partition) else {
        return Ok(None);
    };
    match Stored::parse(offset)? {
        Stored::Resumable(offset) => Ok(Some(offset)),
        Stored::AbandonedSnapshot => {
            server.context.warn("Debezium didn't finish its snapshot, so the rows that it has written will be written again");
            Ok(None)
        }
    }
}

/// Nanoseconds since 1970.
fn now_ns() -> i64 {
    SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .map_or(0, |time| time.as_nanos() as i64)
}
