//! The replication slot, which makes the server keep the changes that haven't been confirmed.

use klamm_connect::{Error, Result};

use super::history::History;
use super::offset::{Lsn, Offset};
use super::options::{Options, SnapshotMode, FOREVER};
use super::server::{Server, LOG_END};
use crate::postgres::connection::{identifier, literal, Connection};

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
        Some(row) if row.get(1).is_none() => Err(Error::retriable(format!("the replication slot {name} is being created"))),
        Some(row) => Ok(SlotState::At(row.parse(1)?)),
    }
}

/// Checks that the slot continues at the offset. If it doesn't, `snapshot.mode` may allow forgetting the offset. Without an
/// offset nothing can be missed, so an invalidated slot is dropped.
pub async fn prepare(
    server: &mut Server,
    history: &History,
    offset: &mut Option<Offset>,
) -> Result<SlotState> {
    let gap = match offset {
        Some(offset) => history
            .divergence(offset)
            .or(gap(server, offset.lsn).await?),
        None => None,
    };
    if let Some(gap) = gap {
        if server.options.snapshot_mode != SnapshotMode::WhenNeeded {
            return Err(gap_error(&gap));
        }
        server.context.warn(&format!(
            "{gap}; taking a new snapshot, which doesn't report the rows deleted meanwhile"
        ));
        *offset = None;
    }
    match state(server).await? {
        SlotState::Invalidated if offset.is_none() => {
            server
                .connection
                .query_with(
                    "SELECT pg_drop_replication_slot($1)",
                    &[Some(&server.options.slot)],
                )
                .await?;
            Ok(SlotState::Missing)
        }
        state => Ok(state),
    }
}

/// Fails unless a stream from this position is complete. The server would silently begin later.
pub async fn check(server: &mut Server, lsn: Lsn) -> Result<()> {
    gap(server, lsn)
        .await?
        .map_or(Ok(()), |gap| Err(gap_error(&gap)))
}

async fn gap(server: &mut Server, lsn: Lsn) -> Result<Option<String>> {
    // A standby that has just started may still be on its way to the offset.
    let sql = format!("SELECT 1 WHERE ({LOG_END}) < '{lsn}' AND NOT pg_is_in_recovery()");
    if !server.connection.query(&sql).await?.is_empty() {
        return Ok(Some(format!("the server's log ends before the connector's offset {lsn}, so it has been restored or replaced")));
    }
    let problem = match state(server).await? {
        SlotState::At(confirmed) if confirmed <= lsn => return Ok(None),
        SlotState::At(confirmed) => format!(
            "has been advanced to {confirmed} ({}), past the connector's offset {lsn}",
            confirmed.0
        ),
        SlotState::Missing => "doesn't exist".into(),
        SlotState::Invalidated => "has been invalidated by the server".into(),
    };
    Ok(Some(format!(
        "the replication slot {} {problem}",
        server.options.slot
    )))
}

fn gap_error(gap: &str) -> Error {
    Error::fatal(format!(
        "{gap}, and changes may be missing: reset the connector's offsets to take a new snapshot"
    ))
}

/// Creates the connector's slot without a snapshot, and returns where it begins.
pub async fn create(server: &mut Server) -> Result<Lsn> {
    let mut session = server.session().await?;
    session.set_timeout(FOREVER);
    let options = server.options.clone();
    server
        .watch(None, create_in(&mut session, &options, Purpose::Changes))
        .await
}

#[derive(Clone, Copy)]
pub enum Purpose {
    Changes,
    /// The session's transaction then sees exactly what was committed before the slot's beginning.
    ChangesAndSnapshot,
    /// Likewise, but with a slot that ends with the session.
    Snapshot,
}

/// Returns where the new slot begins. The server first waits for the transactions that are running.
pub async fn create_in(
    session: &mut Connection,
    options: &Options,
    purpose: Purpose,
) -> Result<Lsn> {
    let slot = identifier(&options.slot);
    let fails_over = options.slot_fails_over && session.version() >= FAILOVER_VERSION_MIN;
    let arguments = match purpose {
        Purpose::Changes if fails_over => {
            format!("{slot} LOGICAL pgoutput (SNAPSHOT 'nothing', FAILOVER)")
        }
        Purpose::Changes => format!("{slot} LOGICAL pgoutput NOEXPORT_SNAPSHOT"),
        Purpose::ChangesAndSnapshot if fails_over => {
            format!("{slot} LOGICAL pgoutput (SNAPSHOT 'use', FAILOVER)")
        }
        Purpose::ChangesAndSnapshot => format!("{slot} LOGICAL pgoutput USE_SNAPSHOT"),
        Purpose::Snapshot => format!(
            "klamm_{} TEMPORARY LOGICAL pgoutput USE_SNAPSHOT",
            uuid::Uuid::new_v4().simple()
        ),
    };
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
