//! An observer: a node without a vote, which copies what the voters have committed. It stores a
//! snapshot and the entries after it, as voters do.
//!
//! It repeatedly asks one voter for the entries after its last applied one. The voter answers when
//! there are some, or after a while. It gets only committed entries, so it can continue with any
//! other voter. Proposals on this node are rejected with the leader's id.
//!
//! The role ends when an entry makes this node a voter, or when a leader or candidate addresses it as
//! one: that entry may need this node's vote to be committed. A voter whose copy was rolled back is an
//! observer until it may vote again.

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use async_raft::NodeId;
use async_raft::storage::HardState;
use tokio::sync::{Mutex, watch};
use tokio::time::{Instant, sleep};

use super::feed::{Feed, Source};
use super::fetcher::{FetchError, Fetcher};
use super::handle::{Channels, stop_requested};
use super::membership::Membership;
use super::network::PeerClient;
use super::progress::VoteLimit;
use super::proposer::reject_proposals;
use super::roles::{Next, Node};
use super::rollback::ask_all_voters;
use super::rpc::{broker_id, node_id, other_seeds};
use super::server::serve_without_core;
use super::sources::{Retry, Sources};
use super::{Leadership, RaftSettings};

/// How often an unchanged failure is logged again.
const LOG_INTERVAL: Duration = Duration::from_secs(10);

/// One period as an observer.
pub(super) struct Observer {
    client: Arc<PeerClient>,
    seeds: Vec<NodeId>,
    settings: RaftSettings,
    leadership: watch::Sender<Leadership>,
    /// Locked while the log changes.
    storing: Mutex<()>,
}

impl Observer {
    pub fn new(node: &Node) -> Observer {
        Observer {
            client: node.client.clone(),
            seeds: other_seeds(&node.settings).collect(),
            settings: node.settings.clone(),
            leadership: node.channels.leadership.clone(),
            storing: Mutex::default(),
        }
    }

    pub async fn run(self, channels: &mut Channels) -> Next {
        let storage = &self.client.storage;
        // Observers that named leaders to each other could keep one alive that is long gone.
        let no_leader = watch::Sender::new(Leadership::Follower { leader: None });
        let source = Source::new(&self.client, no_leader.subscribe(), Arc::default());
        let leadership = self.leadership.subscribe();
        let addressed = async {
            let (feed, rpcs) = (Feed::new(source), &mut channels.rpcs);
            let request = serve_without_core(&self.client, feed, &leadership, rpcs).await;
            drop(self.storing.lock().await);
            request.map_or(Next::Stop, |request| Next::Vote(Some(request)))
        };
        let next = tokio::select! {
            () = stop_requested(channels.stopping.clone()) => Next::Stop,
            next = self.follow() => next,
            next = addressed => next,
            recovered = self.recover_from_rollback() => match recovered {
                Ok(()) => Next::Observe,
                Err(fault) => {
                    storage.report(&fault.to_string());
                    Next::Stop
                }
            },
            () = reject_proposals(&mut channels.proposals, leadership.clone()) => Next::Stop,
            () = storage.write_snapshots() => Next::Stop,
        };
        self.publish(None);
        next
    }

    /// Returns when this copy was rolled back, and may take part again.
    async fn recover_from_rollback(&self) -> anyhow::Result<()> {
        let storage = &self.client.storage;
        let log = storage.log();
        log.progress().rolled_back().await;
        let storing = self.storing.lock().await;
        // So that a restart knows of it.
        storage.write_hard_state(log.hard_state()).await?;
        drop(storing);
        let forgotten = ask_all_voters(&self.client, &self.settings).await?;
        let _storing = self.storing.lock().await;
        let own_vote = HardState {
            current_term: forgotten.term.max(log.hard_state().current_term),
            voted_for: Some(self.client.id),
        };
        storage.write_hard_state(own_vote).await?;
        log.progress()
            .set_limit_after_rollback(VoteLimit::AtLeast(forgotten.last));
        // Stores the limit, or a restart would need all voters again.
        storage.write_hard_state(log.hard_state()).await?;
        log::info!("all other voters have answered: this node takes part again");
        Ok(())
    }

    /// Returns when this node has a vote, or has failed.
    async fn follow(&self) -> Next {
        let mut voters = self.client.storage.voters();
        loop {
            voters.mark_unchanged();
            let membership = Membership::of(&self.client);
            let is_rolled_back = self.client.storage.log().progress().is_rolled_back();
            if is_rolled_back && membership.is_alone() {
                // The recovery reports it.
                return pending().await;
            }
            if membership.has_vote && !is_rolled_back {
                log::info!("this node is now a voter");
                return Next::Vote(None);
            }
            let sources = Sources::new(membership.others, &self.seeds);
            if let Err(fault) = self.follow_voters(sources, &voters).await {
                self.client.storage.report(&fault);
                return Next::Stop;
            }
        }
    }

    /// Returns when the voters have changed. Fails with the reason if this node does.
    async fn follow_voters<T>(
        &self,
        mut sources: Sources,
        voters: &watch::Receiver<T>,
    ) -> Result<(), String> {
        let fetcher = Fetcher {
            client: &self.client,
            storing: &self.storing,
        };
        let mut source = None;
        let mut last_warning: Option<Instant> = None;
        let mut has_paused = false;
        while !voters.has_changed().unwrap_or(false) {
            let Some(voter) = sources.current() else {
                return Err(
                    "this node has no vote, and knows no other node: set cluster.nodes".into(),
                );
            };
            match fetcher
                .fetch(voter, self.leader(), self.settings.heartbeat)
                .await
            {
                Ok(leader) => {
                    if leader.is_some() && source != Some(voter) {
                        log::info!("copying the metadata from voter {voter}");
                        source = Some(voter);
                    }
                    (last_warning, has_paused) = (None, false);
                    // It may name this node for a moment after it has lost its disk.
                    let leader = leader.filter(|leader| *leader != self.client.id);
                    self.publish(leader);
                    sources.answered(leader, Instant::now());
                }
                Err(FetchError::Remote(why)) => {
                    if self.leader() == Some(voter) {
                        self.publish(None);
                    }
                    let all_failed = sources.failed(Instant::now()) == Retry::AfterDelay;
                    // One round fails whenever a single voter restarts async-raft.
                    let is_due = last_warning.is_none_or(|when| when.elapsed() >= LOG_INTERVAL);
                    if all_failed && has_paused && is_due {
                        log::warn!("can't get the metadata from any voter: {why}");
                        last_warning = Some(Instant::now());
                    }
                    if all_failed {
                        (source, has_paused) = (None, true);
                        self.publish(None);
                        sleep(self.settings.heartbeat).await;
                    }
                }
                Err(FetchError::Local(fault)) => return Err(fault),
            }
        }
        Ok(())
    }

    fn leader(&self) -> Option<NodeId> {
        match *self.leadership.borrow() {
            Leadership::Follower { leader } => leader.and_then(|leader| node_id(leader).ok()),
            Leadership::Leader { .. } => None,
        }
    }

    fn publish(&self, leader: Option<NodeId>) {
        let leader = leader.and_then(broker_id);
        let next = Leadership::Follower { leader };
        self.leadership
            .send_if_modified(|now| std::mem::replace(now, next) != next);
    }
}
