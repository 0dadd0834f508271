//! [`Stream`]: reads the changes from the slot, and confirms those that are committed.

use std::collections::HashMap;
use std::time::Duration;

use futures_util::FutureExt;
use klamm_connect::{Error, Result};
use tokio::time::{sleep, Instant, Interval};

use super::events::Events;
use super::offset::Lsn;
use super::options::FOREVER;
use super::pgoutput::{self, Message};
use super::server::{ticks, Server};
use super::streamed::Streamed;
use super::{now_ns, slot, BATCH_BYTES};
use crate::postgres::connection::{identifier, Connection, SqlError};

/// The session that last used the slot may take a moment to end.
const SLOT_WAIT: Duration = Duration::from_secs(5);
const SLOT_RETRY_INTERVAL: Duration = Duration::from_millis(20);
const OBJECT_IN_USE: &str = "55006";
const MESSAGES_VERSION_MIN: u32 = 14;

pub struct Stream {
    session: Connection,
    /// Where it ends, if it only leads up to a snapshot.
    until: Option<Lsn>,
    /// By OID. `None` for a table that isn't captured.
    tables: HashMap<u32, Option<Streamed>>,
    heartbeats: Interval,
    /// The position of the last batch.
    reported: Option<Lsn>,
    /// Whether to return a batch for a new position even without records.
    is_report_due: bool,
}

impl Stream {
    pub async fn open(server: &mut Server, from: Lsn, until: Option<Lsn>) -> Result<Stream> {
        let mut session = server.session().await?;
        // Replication commands know no escapes with backslashes.
        let publication = identifier(&server.options.publication).replace('\'', "''");
        let messages = if session.version() >= MESSAGES_VERSION_MIN {
            ", messages 'true'"
        } else {
            ""
        };
        let command = format!(
            "START_REPLICATION SLOT {} LOGICAL {from} (proto_version '1', publication_names '{publication}'{messages})",
            identifier(&server.options.slot)
        );
        let deadline = Instant::now() + SLOT_WAIT;
        let begun = loop {
            match session.begin_copy(&command).await {
                Err(error) if error.state == OBJECT_IN_USE && Instant::now() < deadline => {
                    sleep(SLOT_RETRY_INTERVAL).await
                }
                outcome => break outcome,
            }
        };
        // Only now that the slot is ours can nobody else advance it.
        slot::check(server, from).await?;
        begun?;
        let heartbeats = ticks(server.options.heartbeat_interval.unwrap_or(FOREVER));
        Ok(Stream {
            session,
            until,
            tables: HashMap::new(),
            heartbeats,
            reported: None,
            is_report_due: true,
        })
    }

    /// Waits for records, and adds those that have arrived with them. A position without records is only worth a batch at
    /// the status interval, or when the server waits for it.
    pub async fn read(&mut self, server: &mut Server, events: &mut Events) -> Result<()> {
        let mut bytes = 0;
        loop {
            events.now_ns = now_ns();
            while let Some(data) = self.session.buffered_copy_data()? {
                let (length, records) = (data.len(), events.records.len());
                let (lsn, message) = pgoutput::decode(data)?;
                if let Some(until) = self
                    .until
                    .filter(|&until| is_past(until, lsn, &message, events))
                {
                    events.position.skip_to(until);
                    return Ok(());
                }
                self.handle(server, events, lsn, message).await?;
                bytes += length;
                let is_full =
                    bytes >= BATCH_BYTES || events.records.len() >= server.options.batch_records;
                if is_full && events.records.len() > records {
                    return self.finish_batch(server, events).await;
                }
            }
            let has_moved = self.reported != Some(events.position.offset.lsn);
            if events.records.is_empty() && !(self.is_report_due && has_moved) {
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

    /// A busy stream never waits, so it looks at the clock here.
    async fn finish_batch(&mut self, server: &mut Server, events: &mut Events) -> Result<()> {
        self.is_report_due = false;
        self.reported = Some(events.position.offset.lsn);
        if server.ticks.tick().now_or_never().is_some() {
            self.tick(server, events).await?;
        }
        if self.heartbeats.tick().now_or_never().is_some() {
            heartbeat(server, events).await?;
        }
        Ok(())
    }

    async fn wait(&mut self, server: &mut Server, events: &mut Events) -> Result<()> {
        tokio::select! {
            biased;
            _ = server.ticks.tick() => self.tick(server, events).await,
            _ = self.heartbeats.tick() => heartbeat(server, events).await,
            outcome = self.session.exchange() => Ok(outcome?),
        }
    }

    async fn tick(&mut self, server: &mut Server, events: &Events) -> Result<()> {
        self.is_report_due = true;
        self.session.queue_copy_data(&pgoutput::status_update(
            server.committed(),
            now_ns() / 1000,
            true,
        ))?;
        server.measure(events.position.offset.lsn).await
    }

    async fn handle(
        &mut self,
        server: &mut Server,
        events: &mut Events,
        lsn: Lsn,
        message: Message,
    ) -> Result<()> {
        match message {
            Message::KeepAlive { wants_reply } => {
                events.position.keep_alive(lsn);
                if wants_reply {
                    // A server that is shutting down asks until everything is confirmed.
                    self.is_report_due = true;
                    self.session.queue_copy_data(&pgoutput::status_update(
                        server.committed(),
                        now_ns() / 1000,
                        false,
                    ))?;
                }
            }
            Message::Begin { xid, time_us, .. } => events.begin(xid, lsn, time_us),
            Message::Commit => events.commit(lsn),
            Message::Origin { name, lsn } => events.position.origin = Some((name.into(), lsn)),
            Message::Relation(relation) => {
                let oid = relation.oid;
                self.tables
                    .insert(oid, Streamed::describe(server, events, relation).await?);
            }
            Message::Change { table, change } => {
                if let (true, Some(streamed)) = (
                    events.position.change(lsn, change.kind()),
                    self.table(table)?,
                ) {
                    streamed.change(server, events, lsn, change).await?;
                }
            }
            Message::Truncate { tables } if events.position.change(lsn, "TRUNCATE") => {
                for oid in tables {
                    self.table(oid)?
                        .into_iter()
                        .for_each(|streamed| streamed.truncate(events, lsn));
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

    fn table(&mut self, oid: u32) -> Result<Option<&mut Streamed>, SqlError> {
        let known = self.tables.get_mut(&oid).map(Option::as_mut);
        known.ok_or_else(|| SqlError::malformed("a change of a table that it hasn't described"))
    }
}

/// Whether a message shows that everything before this position has been read.
fn is_past(until: Lsn, lsn: Lsn, message: &Message, events: &Events) -> bool {
    match message {
        Message::Begin { commit, .. } => *commit >= until,
        Message::KeepAlive { .. } => lsn >= until && !events.position.is_in_transaction(),
        Message::Logical {
            is_transactional: false,
            ..
        } => lsn > until,
        _ => false,
    }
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
