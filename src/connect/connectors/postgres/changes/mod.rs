//! Debezium's connector for PostgreSQL: a snapshot of the tables, then their changes from the write-ahead log.
//!
//! After each batch the topics hold, as of the offset's position in the log, all rows up to the offset's [`Cursor`]. A task
//! that starts in the middle of a snapshot takes a new one, follows the log up to it for the rows before the cursor, and
//! then reads the rest (ADR 0044).
//!
//! `pgoutput`, `position`, `offset`, `events`, `table` and `types` are pure. The others talk to the server. `gap`
//! checks that nothing is missing at an offset, with the help of `history`, `revision` and `witness`. `migration` makes up for
//! what the log doesn't have.
//!
//! [`Cursor`]: offset::Cursor

mod catalog;
mod claim;
mod events;
mod gap;
mod history;
mod incremental;
mod key_history;
mod keys;
mod masks;
mod migration;
mod names;
mod offset;
mod options;
mod order;
mod original;
mod pgoutput;
mod position;
mod publication;
mod published;
mod reread;
mod revision;
mod row_key;
mod server;
mod slot;
mod snapshot;
mod stream;
mod streamed;
mod table;
#[cfg(test)]
mod tests;
mod topics;
mod types;
mod validate;
mod witness;

use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use klamm_connect::{
    Batch, ConfigError, Connector, Error, Plugin, Properties, Result, Sandbox, Settings, Source,
    SourceOffsets, TaskContext, async_trait,
};

use claim::{Claim, Step};
use events::Events;
use gap::Gap;
use history::History;
use key_history::KeyHistory;
use migration::Migrations;
use offset::{Lsn, Offset, Stored};
use options::{Options, PublicationMode, SnapshotMode};
pub(super) use original::{Original, Originals, has_passed};
use revision::Revision;
use server::Server;
use slot::SlotState;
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
    /// Whether the first snapshot has yet to create the slot.
    needs_slot: bool,
    claim: Option<Claim>,
    /// Offsets keep it until the snapshot that makes up for it is complete, so that a successor takes one too.
    outdated: Option<Revision>,
}

/// Where a task begins.
#[derive(Default)]
struct Beginning {
    offset: Offset,
    snapshot: Option<Snapshot>,
    repeats_snapshot: bool,
    needs_slot: bool,
    outdated: Option<Revision>,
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
        let stored = stored_offset(&server, &offsets)?;
        let has_begun = !matches!(
            stored,
            None | Some(Stored::Claim {
                is_repeat: false,
                ..
            })
        );
        server.copies = Migrations::copies(&options, &offsets, has_begun)?;
        let beginning = match options.streams() {
            true => begin_with_changes(&mut server, stored).await?,
            false => begin_without_changes(&mut server, stored).await?,
        };
        let mut events = Events::new(options, beginning.offset, &uuid::Uuid::new_v4().to_string());
        events.awaits_new_snapshot = beginning.repeats_snapshot;
        if server.options.streams() {
            Migrations::start(&mut server, &mut events, &offsets, has_begun).await?;
        }
        if beginning.needs_slot || beginning.repeats_snapshot {
            events.migrations.begin_snapshot();
        }
        Ok(PostgresSource {
            server,
            events,
            snapshot: beginning.snapshot,
            stream: None,
            needs_slot: beginning.needs_slot,
            claim: None,
            outdated: beginning.outdated,
        })
    }

    async fn poll(&mut self) -> Result<Batch> {
        let (server, events) = (&mut self.server, &mut self.events);
        if self.needs_slot {
            match claim::step(server, &events.position.offset, self.claim.take()).await? {
                Step::Commit(batch, claim) => {
                    self.claim = Some(claim);
                    return Ok(batch);
                }
                Step::Read(snapshot) => {
                    let offset = &mut events.position.offset;
                    *offset = Offset {
                        is_repeat: offset.is_repeat,
                        timeline: offset.timeline,
                        publication: offset.publication.take(),
                        row_keys: offset.row_keys.clone(),
                        ..Offset::of_new_slot(snapshot.lsn)
                    };
                    offset.row_keys.look_at_all(server, offset.lsn).await?;
                    (self.snapshot, self.needs_slot) = (Some(*snapshot), false);
                }
            }
        }
        let lsn = events.position.offset.lsn;
        match &mut self.snapshot {
            Some(snapshot) if lsn >= snapshot.lsn => {
                self.stream = None;
                if std::mem::take(&mut events.awaits_new_snapshot) {
                    events.position.offset.cursor = None;
                }
                server.watch(Some(lsn), snapshot.read(events)).await?;
                if snapshot.is_finished() {
                    (self.snapshot, self.outdated) = (None, None);
                }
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
        let mut offset = events.position.offset.clone();
        offset.publication = self.outdated.clone().or(offset.publication);
        if server.options.signal_table.is_some() || server.options.signal_topic.is_some() {
            let tables = offset.backlog.requests.len() as i64;
            server.context.gauge("incremental_snapshot_tables", tables);
        }
        server
            .context
            .gauge("tables_to_copy", events.migrations.waiting() as i64);
        let mut batch = Batch::of(std::mem::take(&mut events.records));
        batch.offsets = events.migrations.take_offsets();
        batch.set_changes = std::mem::take(&mut events.migrations.key_changes);
        Ok(batch
            .with_offset(server.options.partition(), offset.to_properties())
            .on_commit(server.confirmation(offset.lsn)))
    }

    async fn validate(settings: &Settings, sandbox: &Sandbox) -> Vec<ConfigError> {
        validate::validate(settings, sandbox).await
    }

    fn check_offset(partition: &Properties, offset: &Properties) -> Result<()> {
        if Migrations::check_offset(partition, offset)? {
            return Ok(());
        }
        if !partition.get("server").is_some_and(|it| it.is_string()) || partition.len() != 1 {
            return Err(Error::fatal(
                r#"the partition must be {"server": "<topic.prefix>"}"#,
            ));
        }
        Stored::parse(offset).map(drop)
    }
}

/// Sets up the publication, and checks the slot.
async fn begin_with_changes(server: &mut Server, stored: Option<Stored>) -> Result<Beginning> {
    let options = server.options.clone();
    if let (Some(Stored::Resumable(offset)), PublicationMode::Filtered) =
        (&stored, options.publication_mode)
    {
        // Fails if another connector has taken the publication, before this one takes it back.
        Revision::read(server)
            .await?
            .gap_since(offset, server)
            .await?;
    }
    let mut publication = publication::prepare(server).await?;
    let history = History::read(server).await?;
    let is_repeat = matches!(
        stored,
        Some(
            Stored::AbandonedSnapshot
                | Stored::Claim {
                    is_repeat: true,
                    ..
                }
        )
    );
    let mut beginning = match stored {
        Some(Stored::Resumable(offset)) => {
            publication = publication.with_vacant_names(&offset, server).await?;
            let gap = gap::find(server, &history, &publication, &offset).await?;
            resume(server, offset, gap).await?
        }
        Some(Stored::AbandonedSnapshot) => begin_anew(server, true).await?,
        Some(Stored::Claim { slot, lsn, .. }) => {
            let is_at_claim = lsn.map(SlotState::At) == Some(slot::state(server).await?);
            begin_anew(server, slot == options.slot && is_at_claim).await?
        }
        None => begin_anew(server, false).await?,
    };
    beginning.offset.is_repeat |= is_repeat;
    beginning.offset.timeline = Some(history.current);
    beginning.offset.publication = Some(publication);
    Ok(beginning)
}

async fn resume(server: &mut Server, mut offset: Offset, gap: Option<Gap>) -> Result<Beginning> {
    let mode = server.options.snapshot_mode;
    if let Some(Gap::Lost(cause) | Gap::Withheld(cause)) = &gap {
        if mode != SnapshotMode::WhenNeeded {
            return Err(gap::error(&server.options, cause));
        }
        server.context.warn(&format!(
            "{cause}; taking a new snapshot, which doesn't report the deletes that were missed"
        ));
    }
    if let Some(Gap::Lost(_)) = gap {
        // This connector never advances its slot past its offset.
        let is_ahead = matches!(slot::state(server).await?, SlotState::At(lsn) if lsn > offset.lsn);
        let mut beginning = begin_anew(server, !is_ahead).await?;
        beginning.offset.is_repeat = true;
        return Ok(beginning);
    }
    offset.row_keys.look_at_all(server, offset.lsn).await?;
    offset.cursor.take_if(|_| mode == SnapshotMode::Never);
    let is_interrupted_repeat = offset.is_repeat && offset.cursor.is_some();
    let repeats_snapshot = gap.is_some() || mode == SnapshotMode::Always || is_interrupted_repeat;
    offset.is_repeat = repeats_snapshot;
    let snapshot = match repeats_snapshot || offset.cursor.is_some() {
        true => Some(Snapshot::take(server).await?),
        false => None,
    };
    Ok(Beginning {
        outdated: gap.and(offset.publication.clone()),
        offset,
        snapshot,
        repeats_snapshot,
        needs_slot: false,
    })
}

/// `owns_slot` is whether a slot that exists is known to be this connector's.
async fn begin_anew(server: &mut Server, owns_slot: bool) -> Result<Beginning> {
    let options = server.options.clone();
    let mut beginning = Beginning::default();
    // Before the slot is created, so that none of its changes is older than these keys.
    let mut row_keys = Arc::<KeyHistory>::default();
    row_keys.look_at_all(server, Lsn(0)).await?;
    match (slot::state(server).await?, options.snapshot_mode) {
        (SlotState::At(_), _) if !owns_slot && !options.takes_slot_over => {
            return Err(Error::fatal(format!(
                "the replication slot {0} exists, and may belong to another connector: choose another slot.name. If it \
                 is meant for this one, as after a reset of its offsets, set klamm.slot.take.over=true, or run \
                 SELECT pg_drop_replication_slot('{0}') and restart the task",
                options.slot
            )));
        }
        (SlotState::At(lsn), SnapshotMode::Never) => beginning.offset = Offset::at(lsn),
        (SlotState::Invalidated, SnapshotMode::Never) => {
            return Err(Error::fatal(format!(
                "changes may be missing: the replication slot {0} has been invalidated by the server; set \
                 snapshot.mode=initial, or to do without them, run SELECT pg_drop_replication_slot('{0}') and restart the task",
                options.slot
            )));
        }
        (SlotState::Missing, SnapshotMode::Never) => {
            beginning.offset = Offset::of_new_slot(slot::create(server).await?)
        }
        _ => {
            // If the slot begins at the snapshot, a slot that is found before it must be from a restore.
            slot::remove(server).await?;
            beginning.needs_slot = true;
        }
    }
    beginning.offset.row_keys = row_keys;
    Ok(beginning)
}

/// For `snapshot.mode=initial_only`, which needs neither a publication nor a slot.
async fn begin_without_changes(server: &mut Server, stored: Option<Stored>) -> Result<Beginning> {
    let cursor = match stored {
        Some(Stored::Resumable(offset)) if offset.cursor.is_none() => {
            return Ok(Beginning {
                offset,
                ..Beginning::default()
            });
        }
        Some(Stored::Resumable(offset)) => offset.cursor,
        _ => None,
    };
    let mut snapshot = Snapshot::take(server).await?;
    if let Some(cursor) = &cursor {
        server
            .watch(None, snapshot.check_that_no_row_has_moved(cursor))
            .await?;
    }
    Ok(Beginning {
        offset: Offset {
            cursor,
            ..Offset::at(snapshot.lsn)
        },
        snapshot: Some(snapshot),
        ..Beginning::default()
    })
}

fn stored_offset(server: &Server, offsets: &SourceOffsets) -> Result<Option<Stored>> {
    let partition = server.options.partition();
    let Some((_, offset)) = offsets.iter().find(|(it, _)| *it == partition) else {
        return Ok(None);
    };
    let stored = Stored::parse(offset)?;
    if stored == Stored::AbandonedSnapshot {
        server.context.warn(
            "Debezium didn't finish its snapshot, so the rows that it has written will be written \
             again",
        );
    }
    Ok(Some(stored))
}

/// Nanoseconds since 1970.
fn now_ns() -> i64 {
    SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .map_or(0, |time| time.as_nanos() as i64)
}
