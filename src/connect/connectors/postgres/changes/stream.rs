//! [`Stream`]: reads the changes from the slot, and confirms those that are committed.

use futures_util::FutureExt;
use klamm_connect::{Error, Result};
use tokio::time::{Instant, Interval, sleep_until};

use super::events::Events;
use super::incremental::{Chunk, Incremental, signal};
use super::migration::{self, Copier};
use super::offset::{Lsn, Offset};
use super::options::FOREVER;
use super::pgoutput::{self, Change, Message, Relation};
use super::revision::Revision;
use super::server::{Server, ticks};
use super::streamed::Tables;
use super::topics::Topics;
use super::witness::Witness;
use super::{BATCH_BYTES, gap, now_ns, publication, slot};
use crate::postgres::connection::Connection;

pub struct Stream {
    session: Connection,
    /// Where it ends, if it only leads up to a snapshot.
    until: Option<Lsn>,
    tables: Tables,
    topics: Topics,
    incremental: Incremental,
    copier: Copier,
    /// The table that the last message has described.
    described: Option<u32>,
    heartbeats: Interval,
    signal_polls: Interval,
    /// The position of the last batch.
    reported: Option<Lsn>,
    /// Whether to return a batch for a new position even without records.
    is_report_due: bool,
}

impl Stream {
    pub async fn open(server: &mut Server, from: &Offset, until: Option<Lsn>) -> Result<Stream> {
        let session = slot::start(server, from.lsn).await;
        // Only now that the slot is ours can nobody else advance it.
        if let Some(gap) = gap::in_slot(server, from).await? {
            return Err(gap::error(&server.options, &gap));
        }
        let heartbeats = ticks(server.options.heartbeat_interval.unwrap_or(FOREVER));
        Ok(Stream {
            session: session?,
            until,
            tables: Tables::default(),
            topics: Topics::default(),
            incremental: Incremental::resume(&from.backlog),
            copier: Copier::default(),
            described: None,
            heartbeats,
            signal_polls: ticks(
                server
                    .options
                    .signal_topic
                    .as_ref()
                    .map_or(FOREVER, |_| server.options.signal_interval),
            ),
            reported: None,
            is_report_due: true,
        })
    }

    /// Waits for records, and adds those that have arrived with them. A position without records is only worth a batch at
    /// the status interval, or when the server waits for it.
    pub async fn read(&mut self, server: &mut Server, events: &mut Events) -> Result<()> {
        // A batch has at most one chunk of an incremental snapshot.
        let (mut bytes, mut has_chunk) = (0, false);
        loop {
            events.now_ns = now_ns();
            while let Some(data) = self.session.buffered_copy_data()? {
                let (length, records) = (data.len(), events.records.len());
                let (lsn, message) = pgoutput::decode(data)?;
                if let Some(until) = self.until.filter(|&until| {
                    message.is_past(lsn, until) && !events.position.is_in_transaction()
                }) {
                    events.position.skip_to(until);
                    return Ok(());
                }
                self.handle(server, events, lsn, message).await?;
                has_chunk = has_chunk || self.step_snapshot(server, events).await?;
                bytes += length;
                let is_full =
                    bytes >= BATCH_BYTES || events.records.len() >= server.options.batch_records;
                if is_full && events.records.len() > records {
                    return self.finish_batch(server, events).await;
                }
            }
            has_chunk = has_chunk || self.step_snapshot(server, events).await?;
            let has_moved = self.reported != Some(events.position.offset.lsn);
            let has_news =
                has_chunk || !events.warnings.is_empty() || self.is_report_due && has_moved;
            if events.records.is_empty() && !has_news {
                self.is_report_due = false;
                self.wait(server, events).await?;
            } else if bytes >= BATCH_BYTES
                || self
                    .session
                    .exchange()
                    .now_or_never()
                    .transpose()?
                    .is_none()
            {
                return self.finish_batch(server, events).await;
            }
        }
    }

    /// An incremental snapshot waits for the end of a full one.
    async fn step_snapshot(&mut self, server: &mut Server, events: &mut Events) -> Result<bool> {
        Ok(self.until.is_none()
            && (self.incremental.step(server, events).await?
                | self.copier.step(server, events).await?))
    }

    /// A busy stream never waits, so it looks at the clock here.
    async fn finish_batch(&mut self, server: &mut Server, events: &mut Events) -> Result<()> {
        self.is_report_due = false;
        self.reported = Some(events.position.offset.lsn);
        if server.ticks.tick().now_or_never().is_some() {
            self.tick(server, events).await?;
        }
        if self.signal_polls.tick().now_or_never().is_some() {
            self.poll_signals(server, events).await?;
        }
        if self.heartbeats.tick().now_or_never().is_some() {
            heartbeat(server, events).await?;
        }
        Ok(())
    }

    async fn wait(&mut self, server: &mut Server, events: &mut Events) -> Result<()> {
        let windows = [&self.incremental.window, &self.copier.window];
        let deadline = windows.iter().filter_map(|window| window.deadline()).min();
        tokio::select! {
            biased;
            _ = server.ticks.tick() => self.tick(server, events).await,
            _ = self.heartbeats.tick() => heartbeat(server, events).await,
            _ = self.signal_polls.tick() => self.poll_signals(server, events).await,
            outcome = self.session.exchange() => Ok(outcome?),
            () = sleep_until(deadline.unwrap_or_else(Instant::now)), if deadline.is_some() => {
                Ok(self.session.queue_copy_data(&server.status_update(true))?)
            }
        }
    }

    async fn poll_signals(&mut self, server: &mut Server, events: &mut Events) -> Result<()> {
        let backlog = &mut events.position.offset.backlog;
        let before = backlog.clone();
        signal::poll(server, backlog).await?;
        // Reading may take longer than the interval, and must leave time for the changes.
        self.signal_polls.reset();
        if backlog.current() != before.current() {
            self.incremental = Incremental::default();
        }
        if *backlog != before {
            (self.is_report_due, self.reported) = (true, None);
        }
        Ok(())
    }

    async fn tick(&mut self, server: &mut Server, events: &mut Events) -> Result<()> {
        self.is_report_due = true;
        self.session.queue_copy_data(&server.status_update(true))?;
        let offset = &mut events.position.offset;
        follow_publication(server, offset).await?;
        offset.row_keys.look_at_all(server, offset.lsn).await?;
        server.measure(offset.lsn).await?;
        migration::look_at_all(server, events).await?;
        migration::report_absences(server, events).await
    }

    async fn handle(
        &mut self,
        server: &mut Server,
        events: &mut Events,
        lsn: Lsn,
        message: Message,
    ) -> Result<()> {
        let offset = &mut events.position.offset;
        if let Some(witness) = Witness::of(&message, lsn, offset.lsn) {
            offset.witness = witness;
        }
        let previous = match &message {
            Message::Relation(relation) => self.described.replace(relation.oid),
            Message::Type | Message::KeepAlive { .. } => None,
            _ => self.described.take(),
        };
        match message {
            Message::KeepAlive { wants_reply } => {
                events.position.keep_alive(lsn);
                if wants_reply {
                    // A server that is shutting down asks until everything is confirmed.
                    self.is_report_due = true;
                    self.session.queue_copy_data(&server.status_update(false))?;
                }
            }
            Message::Begin { xid, time_us, .. } => events.begin(xid, lsn, time_us),
            Message::Commit => events.commit(lsn),
            Message::Origin { name, lsn } => events.position.origin = Some((name.into(), lsn)),
            Message::Relation(relation) => {
                self.announce(server, events, relation, previous).await?
            }
            Message::Change { table, change } => {
                if events.position.change(lsn, change.kind()) {
                    self.change(server, events, lsn, table, change).await?;
                }
            }
            Message::Truncate { tables } if events.position.change(lsn, "TRUNCATE") => {
                for oid in tables {
                    self.correct_name(server, events, oid).await?;
                    for chunk in touch(&mut self.incremental, &mut self.copier, events, oid) {
                        chunk.is_stale = true;
                    }
                    if let Some(streamed) = self.tables.get(server, events, oid).await? {
                        streamed.truncate(events, lsn)?;
                    }
                }
            }
            Message::Logical {
                is_transactional,
                prefix,
                content,
            } => events.message(lsn, is_transactional, &prefix, content)?,
            Message::Truncate { .. } | Message::Type => {}
        }
        Ok(())
    }

    /// `previous` is the table that the stream has described just before.
    async fn announce(
        &mut self,
        server: &mut Server,
        events: &mut Events,
        relation: Relation,
        previous: Option<u32>,
    ) -> Result<()> {
        self.topics
            .check(server, &relation.schema, &relation.name)
            .await?;
        // The table may be new to the publication.
        let offset = &mut events.position.offset;
        if !Revision::of_table(server, relation.oid)
            .await?
            .is_part_of(offset)
        {
            follow_publication(server, offset).await?;
        }
        migration::look_at_relation(server, events, &relation, previous).await?;
        self.tables.announce(relation);
        Ok(())
    }

    /// Announces the table again if it has been renamed without a word from the server.
    async fn correct_name(
        &mut self,
        server: &mut Server,
        events: &mut Events,
        oid: u32,
    ) -> Result<()> {
        let (names, commit) = (&events.migrations.names, events.position.commit_lsn());
        let relation = self.tables.relation(oid);
        match relation.and_then(|relation| names.correct(relation, commit)) {
            Some(relation) => Box::pin(self.announce(server, events, relation, None)).await,
            None => Ok(()),
        }
    }

    async fn change(
        &mut self,
        server: &mut Server,
        events: &mut Events,
        lsn: Lsn,
        oid: u32,
        change: Change,
    ) -> Result<()> {
        self.correct_name(server, events, oid).await?;
        let Some(streamed) = self.tables.get(server, events, oid).await? else {
            return Ok(());
        };
        for chunk in touch(&mut self.incremental, &mut self.copier, events, oid) {
            chunk.apply(&streamed.table.definition, &change);
        }
        let is_signal = server.options.reads_signal_table
            && server.options.is_signal_table(&streamed.table.full_name);
        if let (true, Change::Insert(row)) = (is_signal, &change) {
            let backlog = &mut events.position.offset.backlog;
            let before = backlog.current().cloned();
            signal::receive(server, backlog, row).await?;
            if backlog.current() != before.as_ref() {
                self.incremental = Incremental::default();
            }
        }
        streamed.change(server, events, lsn, change).await
    }
}

/// Notes that the current transaction changes a table, and returns that table's chunks.
fn touch<'a>(
    incremental: &'a mut Incremental,
    copier: &'a mut Copier,
    events: &Events,
    table: u32,
) -> impl Iterator<Item = &'a mut Chunk> + use<'a> {
    let windows = [&mut incremental.window, &mut copier.window];
    windows
        .map(|window| window.touch(events, table))
        .into_iter()
        .flatten()
}

/// Fails if the publication has been changed so that it may withhold changes. Otherwise the offset gets its current revision.
async fn follow_publication(server: &mut Server, offset: &mut Offset) -> Result<()> {
    let read = Revision::read(server).await?;
    let current = read.clone().with_vacant_names(offset, server).await?;
    if let Some(gap) = current.gap_since(offset, server).await? {
        return Err(gap::error(&server.options, &gap));
    }
    publication::check(server, &read).await?;
    offset.publication = Some(current);
    Ok(())
}

async fn heartbeat(server: &mut Server, events: &mut Events) -> Result<()> {
    if server.options.heartbeat_interval.is_some() {
        if let Some(query) = &server.options.heartbeat_query {
            let outcome = server.connection.query(query).await;
            outcome.map_err(|error| Error::from(error).context("heartbeat.action.query"))?;
        }
        events.now_ns = now_ns();
        events.heartbeat();
    }
    Ok(())
}
