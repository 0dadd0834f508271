//! A node's life in the quorum: it joins, and is then a voter or an observer, in turns if the voters change.
//!
//! Both roles share log, term and vote, and neither gives up an entry that may be committed. So a change of role needs
//! no record on disk, and is safe at any moment.

use std::sync::Arc;

use super::RaftSettings;
use super::handle::{Channels, stop_requested};
use super::joining::Joining;
use super::membership::Membership;
use super::network::PeerClient;
use super::observer::Observer;
use super::quorum::QuorumView;
use super::rollback::start_cautiously;
use super::server::IncomingRpc;
use super::voter::Voter;

/// What a node needs in each role, on Raft's own thread.
pub(super) struct Node {
    pub settings: RaftSettings,
    pub client: Arc<PeerClient>,
    pub view: QuorumView,
    pub channels: Channels,
}

/// What a node does when it leaves a role.
pub(super) enum Next {
    Observe,
    /// With the request of a leader or candidate that counts on this node, if its own log doesn't make it a voter yet.
    Vote(Option<IncomingRpc>),
    /// Raft is shutting down, or has failed.
    Stop,
}

impl Node {
    /// Runs until Raft is stopped or fails.
    pub async fn run(self) {
        let (client, settings) = (self.client.clone(), self.settings.clone());
        tokio::select! {
            biased;
            () = start_cautiously(&client, &settings) => {}
            () = self.take_roles() => {}
        }
    }

    async fn take_roles(mut self) {
        let mut next = self.join().await;
        loop {
            next = match next {
                Next::Observe => Observer::new(&self).run(&mut self.channels).await,
                Next::Vote(request) => Voter::new(&mut self).run(request).await,
                Next::Stop => return,
            };
        }
    }

    async fn join(&mut self) -> Next {
        let joining = Joining::new(&self.client, &self.settings);
        let joined = tokio::select! {
            () = stop_requested(self.channels.stopping.clone()) => return Next::Stop,
            joined = joining.run(&mut self.channels.rpcs) => joined,
        };
        match joined {
            Ok(()) if Membership::of(&self.client).has_vote => Next::Vote(None),
            Ok(()) => Next::Observe,
            Err(error) => {
                self.client.storage.report(&error.to_string());
                Next::Stop
            }
        }
    }
}
