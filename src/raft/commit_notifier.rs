//! Tells followers at once what is committed. async-raft would do so with the next entry or
//! heartbeat, and until then a follower doesn't know of a new topic, or that it leads a partition.

use std::collections::HashSet;
use std::future::pending;

use async_raft::NodeId;
use futures_util::future::join_all;
use tokio::sync::watch;

use super::Leadership;
use super::followers::Followers;
use super::network::Network;
use super::rpc::Append;
use super::storage::Storage;

pub(super) struct CommitNotifier<'a> {
    pub id: NodeId,
    pub others: &'a HashSet<NodeId>,
    pub network: &'a Network,
    pub followers: &'a Followers,
    pub storage: &'a Storage,
    pub leadership: watch::Receiver<Leadership>,
}

impl CommitNotifier<'_> {
    /// Never returns.
    pub async fn run(&self) {
        join_all(self.others.iter().map(|voter| self.notify(*voter))).await;
        pending().await
    }

    async fn notify(&self, voter: NodeId) {
        let mut acknowledged = self.followers.progress();
        let mut images = self.storage.state().images();
        let mut notified = 0;
        loop {
            let heartbeat = self.heartbeat(voter);
            if let Some(message) = heartbeat.filter(|it| it.leader_commit > notified) {
                notified = message.leader_commit;
                if let Err(error) = self.network.append(voter, message).await {
                    // async-raft's heartbeats carry the same index.
                    log::debug!("can't send the commit index to voter {voter}: {error}");
                }
            }
            tokio::select! {
                _ = acknowledged.changed() => {}
                _ = images.changed() => {}
            }
        }
    }

    /// A heartbeat with the last committed entry that the voter has. `None` unless this node leads.
    fn heartbeat(&self, voter: NodeId) -> Option<Append> {
        let Leadership::Leader { term } = *self.leadership.borrow() else {
            return None;
        };
        let acknowledged = self.followers.acknowledged_by(term, voter)?;
        let committed = acknowledged.min(self.storage.state().applied());
        Some(Append {
            term,
            leader_id: self.id,
            prev_log_index: committed,
            prev_log_term: self.storage.log().term(committed)?,
            entries: Vec::new(),
            leader_commit: committed,
        })
    }
}
