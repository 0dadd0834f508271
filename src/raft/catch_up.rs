//! Recovery of a voter that was away until the others removed the entries that it lacks.
//!
//! It copies the state instead. async-raft keeps running meanwhile, so that the voter can vote.
//! Then async-raft is stopped briefly while the copy replaces the log. This takes the place of
//! Raft's InstallSnapshot, since async-raft's own isn't used.
//!
//! The voter may give up its log: the entries that it lacks are committed, so its differing ones
//! aren't. It keeps its term and its vote.

use async_raft::NodeId;
use tokio::sync::watch;

use super::RaftError;
use super::network::PeerClient;
use super::state_copy::{CopyKind, StateCopy, fetch};
use super::storage::Storage;

/// Waits until a leader's log starts above the end of this one, and copies that leader's state.
pub(super) async fn fetch_missing_state(
    client: &PeerClient,
    storage: &Storage,
    mut behind: watch::Receiver<Option<NodeId>>,
) -> Result<StateCopy, RaftError> {
    loop {
        behind.changed().await.map_err(|_| RaftError::Stopped)?;
        let leader = *behind.borrow_and_update();
        let Some(leader) = leader else { continue };
        // Each heartbeat reports it again, until the leader can offer a copy.
        let copy = fetch(client, leader, CopyKind::Committed).await?;
        if let Some(copy) = copy.filter(|copy| storage.lacks(copy.position)) {
            return Ok(copy);
        }
    }
}
