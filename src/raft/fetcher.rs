//! Copies committed entries from another node, while async-raft doesn't run on this one.
//!
//! A former voter may have further entries in its log. They stay unless a committed one contradicts them, since the node
//! may have acknowledged them.

use std::time::Duration;

use async_raft::NodeId;
use tokio::sync::Mutex;

use super::RaftError;
use super::log::{Log, LogPosition};
use super::network::PeerClient;
use super::rpc::{Follow, LogEntry, Reply, Request};
use super::state_copy::{CopyKind, fetch};

pub(super) struct Fetcher<'a> {
    pub client: &'a PeerClient,
    /// Locked while the log changes. A fetch that is dropped at another time leaves no write running.
    pub storing: &'a Mutex<()>,
}

/// Why no entries were fetched.
pub(super) enum FetchError {
    /// The other node failed. Another one may succeed.
    Remote(String),
    /// This node can't store what it receives.
    Local(String),
}

impl Fetcher<'_> {
    /// Fetches and applies new entries. The source waits for some, unless it knows another leader than this one. Returns
    /// the leader.
    pub async fn fetch(
        &self,
        source: NodeId,
        leader: Option<NodeId>,
        wait: Duration,
    ) -> Result<Option<NodeId>, FetchError> {
        let state = self.client.storage.state();
        let after = state.position();
        let cluster = state.images().borrow().cluster_id().cloned();
        let request = Request::Follow(Follow {
            after,
            leader,
            wait_ms: u32::try_from(wait.as_millis()).unwrap_or(u32::MAX),
            cluster,
        });
        let reply = self.client.call(source, request).await;
        match reply.map_err(|error| FetchError::Remote(error.to_string()))? {
            Reply::Followed(followed) => {
                self.take(source, after, &followed.entries).await?;
                Ok(followed.leader)
            }
            Reply::Cut => self.copy(source).await.map(|()| leader),
            Reply::Differs => {
                let what = format!(
                    "committed entry {} differs between node {source} and this node",
                    after.index
                );
                match leader == Some(source) {
                    true => Err(FetchError::Local(RaftError::Damaged(what).to_string())),
                    false => Err(FetchError::Remote(what)),
                }
            }
            _ => Err(FetchError::Remote(format!(
                "node {source} can't answer at the moment"
            ))),
        }
    }

    /// Stores and applies entries, which are committed.
    async fn take(
        &self,
        source: NodeId,
        after: LogPosition,
        entries: &[LogEntry],
    ) -> Result<(), FetchError> {
        let (Some(first), Some(last)) = (entries.first(), entries.last()) else {
            return Ok(());
        };
        if first.index != after.index + 1 || first.term < after.term {
            let what = format!(
                "node {source} sent entry {} after entry {}",
                first.index, after.index
            );
            return Err(FetchError::Remote(what));
        }
        let (storage, _storing) = (&self.client.storage, self.storing.lock().await);
        let is_stored = |entry: &&LogEntry| storage.log().term(entry.index) == Some(entry.term);
        let stored = entries.iter().take_while(is_stored).count();
        let kept = storage
            .append(&entries[stored..], Log::append_committed)
            .await;
        let applied = kept.and_then(|()| storage.apply_up_to(last.index));
        applied.map_err(|fault| FetchError::Local(fault.to_string()))
    }

    /// Copies the whole state, because the next entries are no longer in the source's log.
    async fn copy(&self, source: NodeId) -> Result<(), FetchError> {
        let storage = &self.client.storage;
        let local = |fault: anyhow::Error| FetchError::Local(fault.to_string());
        let copy = fetch(self.client, source, CopyKind::Committed).await;
        let copy = copy.map_err(|error| local(error.into()))?;
        let copy = copy.filter(|copy| copy.position.index > storage.state().applied());
        let copy = copy.ok_or_else(|| {
            FetchError::Remote(format!("node {source} has no copy of the state to offer"))
        })?;
        let _storing = self.storing.lock().await;
        if !storage.lacks(copy.position) {
            // It had the entries, but didn't know that they are committed.
            return storage.apply_up_to(copy.position.index).map_err(local);
        }
        log::info!(
            "copied the metadata up to entry {} from node {source}",
            copy.position.index
        );
        let vote = storage.log().hard_state();
        storage.install(copy, vote).await.map_err(local)
    }
}
