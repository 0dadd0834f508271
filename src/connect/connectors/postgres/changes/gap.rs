//! Whether the server can continue at an offset without leaving a gap. By itself it would silently begin later, or skip changes.

use klamm_connect::{Error, Result};

use super::history::History;
use super::offset::Offset;
use super::options::{Options, SnapshotMode};
use super::revision::Revision;
use super::server::{LOG_END, Server};
use super::slot::{self, SlotState};
use super::witness;

/// With its description.
pub enum Gap {
    /// The slot can't continue at the offset.
    Lost(String),
    /// It can, but the publication may have withheld some changes.
    Withheld(String),
}

pub async fn find(
    server: &mut Server,
    history: &History,
    publication: &Revision,
    offset: &Offset,
) -> Result<Option<Gap>> {
    if let Some(gap) = history
        .divergence(offset)
        .or(in_slot(server, offset).await?)
    {
        return Ok(Some(Gap::Lost(gap)));
    }
    let withheld = publication.gap_since(offset, server).await?;
    // The server can't apply a publication to changes that are older than it.
    if offset
        .publication
        .as_ref()
        .is_some_and(|it| it.oid() != publication.oid())
    {
        return Ok(withheld.map(Gap::Lost));
    }
    let lost = witness::gap(server, offset).await?;
    Ok(lost.map(Gap::Lost).or(withheld.map(Gap::Withheld)))
}

/// Describes why the slot doesn't continue at the offset, if it doesn't.
pub async fn in_slot(server: &mut Server, offset: &Offset) -> Result<Option<String>> {
    let (lsn, end) = (offset.lsn, offset.end());
    // A standby that has just started may still be on its way to the offset.
    let sql = format!("SELECT WHERE ({LOG_END}) < '{end}' AND NOT pg_is_in_recovery()");
    if !server.connection.query(&sql).await?.is_empty() {
        return Ok(Some(format!(
            "the server's log ends before the connector's offset {end}, so it has been restored or replaced"
        )));
    }
    let problem = match slot::state(server).await? {
        SlotState::At(confirmed) if confirmed <= lsn => return Ok(None),
        SlotState::At(confirmed) => format!(
            "has been advanced to {confirmed} ({}), past the connector's offset {lsn}",
            confirmed.0
        ),
        SlotState::Missing => "doesn't exist".into(),
        SlotState::Invalidated => "has been invalidated by the server".into(),
    };
    let slot = &server.options.slot;
    Ok(Some(format!("the replication slot {slot} {problem}")))
}

/// With `snapshot.mode=when_needed`, the task's next start takes a new snapshot by itself.
pub fn error(options: &Options, gap: &str) -> Error {
    match options.snapshot_mode {
        SnapshotMode::WhenNeeded => Error::retriable(gap),
        _ => Error::fatal(format!(
            "changes may be missing: {gap}; reset the connector's offsets to take a new snapshot"
        )),
    }
}
