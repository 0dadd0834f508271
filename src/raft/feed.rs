//! Serves committed entries to observers, and the whole state to any node that lacks too many
//! entries.
//!
//! Each request runs in a task of its own, because it may wait for new entries. An answer also
//! names the leader, so that an observer knows where to forward requests.

use std::sync::Arc;
use std::time::Duration;

use async_raft::{NodeId, RaftStorage};
use tokio::sync::{oneshot, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use super::log::LogPosition;
use super::network::PeerClient;
use super::observers::Observers;
use super::rpc::{Envelope, Follow, Followed, Reply, Request, node_id};
use super::server::respond;
use super::state_copy::{CopyKind, CopyServer};
use super::storage::Storage;
use super::{Leadership, RaftError, RaftReply};

/// The most requests in progress. Each node has one or two.
const IN_PROGRESS_MAX: usize = 256;
/// The longest that a request waits for new entries.
const WAIT_MAX: Duration = Duration::from_secs(1);
/// Limits of one answer, unless a single entry is larger.
const ENTRIES_MAX: u64 = 256;
const ENTRIES_BYTES_MAX: u64 = 1 << 20;

/// The state that requests are answered from.
#[derive(Clone)]
pub(super) struct Source {
    client: Arc<PeerClient>,
    storage: Arc<Storage>,
    leadership: watch::Receiver<Leadership>,
    observers: Arc<Observers>,
    copies: Arc<CopyServer>,
}

/// The requests in progress. Dropping it cancels them.
pub(super) struct Feed {
    source: Source,
    in_progress: JoinSet<()>,
}

impl Feed {
    pub fn new(source: Source) -> Feed {
        Feed {
            source,
            in_progress: JoinSet::new(),
        }
    }

    /// Whether this kind of request is served here.
    pub fn serves(request: &Request) -> bool {
        matches!(
            request,
            Request::Follow(_) | Request::Copy(_) | Request::State(_)
        )
    }

    pub fn serve(
        &mut self,
        envelope: Envelope,
        answer: oneshot::Sender<Result<RaftReply, RaftError>>,
    ) {
        while self.in_progress.try_join_next().is_some() {}
        if self.in_progress.len() >= IN_PROGRESS_MAX {
            // The sender may have given up.
            let _ = answer.send(Err(RaftError::Busy));
            return;
        }
        let source = self.source.clone();
        self.in_progress.spawn(async move {
            let reply = source.answer(envelope).await;
            let reply = reply.map_err(|_| RaftError::Stopped);
            respond(&source.client, answer, reply);
        });
    }
}

impl Source {
    pub fn new(
        client: &Arc<PeerClient>,
        leadership: watch::Receiver<Leadership>,
        observers: Arc<Observers>,
    ) -> Source {
        Source {
            client: client.clone(),
            storage: client.storage.clone(),
            leadership,
            observers,
            copies: Arc::new(CopyServer::new(client.storage.clone())),
        }
    }

    async fn answer(&self, envelope: Envelope) -> anyhow::Result<Reply> {
        match envelope.message {
            Request::Follow(follow) if self.is_foreign(&follow) => Ok(Reply::NotNow),
            Request::Follow(follow) => {
                let committed = self.storage.state().applied();
                let (from, directory) = (envelope.from, envelope.directory);
                self.observers.record_request(
                    from,
                    directory,
                    follow.after.index,
                    committed,
                    Instant::now(),
                );
                self.wait_for_change(&follow).await;
                self.entries_after(follow.after).await
            }
            Request::State(part) => self.copies.part(part, CopyKind::Committed).await,
            Request::Copy(part) if self.leads() => self.copies.part(part, CopyKind::Latest).await,
            _ => Ok(Reply::NotNow),
        }
    }

    /// A node that has lost its disk and knew no others founds a new cluster at its old address.
    fn is_foreign(&self, follow: &Follow) -> bool {
        let images = self.storage.state().images();
        follow.cluster.is_some() && follow.cluster.as_ref() != images.borrow().cluster_id()
    }

    fn leads(&self) -> bool {
        matches!(*self.leadership.borrow(), Leadership::Leader { .. })
    }

    fn leader(&self) -> Option<NodeId> {
        match *self.leadership.borrow() {
            Leadership::Leader { .. } => Some(self.client.id),
            Leadership::Follower { leader } => leader.and_then(|leader| node_id(leader).ok()),
        }
    }

    /// Waits until there are new entries or another leader, or until the request times out.
    async fn wait_for_change(&self, follow: &Follow) {
        let (mut images, mut leadership) = (self.storage.state().images(), self.leadership.clone());
        leadership.mark_unchanged();
        let is_behind = self.storage.state().applied() > follow.after.index;
        if is_behind || self.leader() != follow.leader {
            return;
        }
        let wait = Duration::from_millis(follow.wait_ms.into()).min(WAIT_MAX);
        tokio::select! {
            _ = images.changed() => {}
            _ = leadership.changed() => {}
            () = sleep(wait) => {}
        }
    }

    /// The committed entries after a position.
    async fn entries_after(&self, after: LogPosition) -> anyhow::Result<Reply> {
        let log = self.storage.log();
        let committed = self.storage.state().applied();
        if after.index < log.cut_position().index {
            return Ok(Reply::Cut);
        }
        let mut entries = Vec::new();
        if after.index <= committed {
            if log.term(after.index) != Some(after.term) {
                return Ok(Reply::Differs);
            }
            let stop = committed.min(after.index + ENTRIES_MAX) + 1;
            let stop = log.fitting(after.index + 1, stop, ENTRIES_BYTES_MAX);
            entries = self.storage.get_log_entries(after.index + 1, stop).await?;
        }
        Ok(Reply::Followed(Followed {
            entries,
            leader: self.leader(),
        }))
    }
}
