//! The replication slot, which makes the server keep the changes that haven't been confirmed.

use std::time::Duration;

use klamm_connect::{Error, Result};
use tokio::time::{Instant, sleep};

use super::offset::Lsn;
use super::options::FOREVER;
use super::server::Server;
use crate::postgres::connection::{Connection, SqlError, identifier, literal};

/// The session that last used the slot may take a moment to end.
const IN_USE_WAIT: Duration = Duration::from_secs(5);
const IN_USE_RETRY_INTERVAL: Duration = Duration::from_millis(20);
const OBJECT_IN_USE: &str = "55006";
const MESSAGES_VERSION_MIN: u32 = 14;
const FAILOVER_VERSION_MIN: u32 = 17;

#[derive(Clone, Copy, PartialEq)]
pub enum SlotState {
    Missing,
    /// The server has removed a part of the log that the slot needs.
    Invalidated,
    /// It has the transactions that were committed from here on.
    At(Lsn),
}

pub async fn state(server: &mut Server) -> Result<SlotState> {
    let name = &server.options.slot;
    // Through JSON, since older versions lack these columns.
    let sql = format!(
        "SELECT plugin = 'pgoutput' AND database = current_database(), confirmed_flush_lsn,
             to_jsonb(s)->>'wal_status' = 'lost' OR to_jsonb(s)->>'conflicting' = 'true'
                 OR to_jsonb(s)->>'invalidation_reason' IS NOT NULL
         FROM pg_replication_slots s WHERE slot_name = {}",
        literal(name)
    );
    match server.connection.query(&sql).await?.first() {
        None => Ok(SlotState::Missing),
        Some(row) if !row.flag(0) => Err(Error::fatal(format!(
            "the replication slot {name} belongs to another database, or doesn't use pgoutput: choose another slot.name"
        ))),
        Some(row) if row.flag(2) => Ok(SlotState::Invalidated),
        Some(row) if row.get(1).is_none() => Err(Error::retriable(format!(
            "the replication slot {name} is being created"
        ))),
        Some(row) => Ok(SlotState::At(row.parse(1)?)),
    }
}

/// Opens a session that streams from this position, or from the slot's if that is later.
pub async fn start(server: &Server, from: Lsn) -> Result<Connection> {
    let mut session = server.session().await?;
    // Replication commands know no escapes with backslashes.
    let publication = identifier(&server.options.publication).replace('\'', "''");
    let messages = match session.version() >= MESSAGES_VERSION_MIN {
        true => ", messages 'true'",
        false => "",
    };
    let command = format!(
        "START_REPLICATION SLOT {} LOGICAL {from} (proto_version '1', publication_names '{publication}'{messages})",
        identifier(&server.options.slot)
    );
    let began = Instant::now();
    while let Err(error) = session.begin_copy(&command).await {
        wait_if_in_use(error, began).await?;
    }
    Ok(session)
}

/// Drops the slot if it exists.
pub async fn remove(server: &mut Server) -> Result<()> {
    if state(server).await? != SlotState::Missing {
        let (name, quoted) = (&server.options.slot, literal(&server.options.slot));
        let sql = format!(
            "SELECT FROM pg_replication_slots s WHERE slot_name = {quoted} AND to_jsonb(s)->>'failover' = 'true'"
        );
        if !server.options.slot_fails_over && !server.connection.query(&sql).await?.is_empty() {
            return Err(Error::fatal(format!(
                "the replication slot {name} has to be replaced, and standbys wouldn't copy the new one: set slot.failover=true"
            )));
        }
        let sql = format!("SELECT pg_drop_replication_slot({quoted})");
        let began = Instant::now();
        while let Err(error) = server.connection.query(&sql).await {
            wait_if_in_use(error, began).await?;
        }
    }
    Ok(())
}

async fn wait_if_in_use(error: SqlError, began: Instant) -> Result<()> {
    if error.state != OBJECT_IN_USE || began.elapsed() >= IN_USE_WAIT {
        return Err(error.into());
    }
    sleep(IN_USE_RETRY_INTERVAL).await;
    Ok(())
}

/// Creates the connector's slot without taking a snapshot, and returns where it begins.
pub async fn create(server: &mut Server) -> Result<Lsn> {
    let mut session = server.session().await?;
    session.set_timeout(FOREVER);
    let slot = identifier(&server.options.slot);
    let arguments = match fails_over(server) {
        true => format!("{slot} LOGICAL pgoutput (SNAPSHOT 'nothing', FAILOVER)"),
        false => format!("{slot} LOGICAL pgoutput NOEXPORT_SNAPSHOT"),
    };
    server
        .watch(None, create_in(&mut session, &arguments))
        .await
}

/// A slot that ends with the session, whose transaction then sees exactly what was committed before the returned position.
pub async fn create_temporary(session: &mut Connection, name: &str) -> Result<Lsn> {
    let arguments = format!("{name} TEMPORARY LOGICAL pgoutput USE_SNAPSHOT");
    create_in(session, &arguments).await
}

/// Creates the connector's slot at the position of a temporary one.
pub async fn copy(server: &mut Server, temporary: &str) -> Result<()> {
    let slot = &server.options.slot;
    let sql = format!(
        "SELECT pg_copy_logical_replication_slot('{temporary}', {}, false)",
        literal(slot)
    );
    let outcome = server.connection.query(&sql).await;
    outcome.map_err(|error| Error::from(error).context("can't create a replication slot"))?;
    if fails_over(server) {
        let command = format!("ALTER_REPLICATION_SLOT {} (FAILOVER)", identifier(slot));
        server.session().await?.query(&command).await?;
    }
    Ok(())
}

fn fails_over(server: &Server) -> bool {
    server.options.slot_fails_over && server.connection.version() >= FAILOVER_VERSION_MIN
}

/// Returns where the new slot begins. The server first waits for the transactions that are running.
async fn create_in(session: &mut Connection, arguments: &str) -> Result<Lsn> {
    let rows = session
        .query(&format!("CREATE_REPLICATION_SLOT {arguments}"))
        .await;
    let row = rows
        .map_err(|error| Error::from(error).context("can't create a replication slot"))?
        .pop();
    Ok(row
        .ok_or_else(|| Error::fatal("the server hasn't said where the new slot begins"))?
        .parse(1)?)
}
