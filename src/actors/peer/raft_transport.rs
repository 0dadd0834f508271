//! Raft's messages to the other voters, over the control links.

use std::future::pending;
use std::time::Duration;

use async_trait::async_trait;

use super::{LinkState, Peers};
use klamm_model::BrokerId;
use klamm_protocol::peer::Kind;
use klamm_raft::{RaftReply, RaftRpc, RaftTransport, RaftTransportError};

/// Sends requests to the other voters' service for [`Kind::RAFT`].
#[derive(Clone)]
pub struct RaftLinks {
    peers: Peers,
    timeout: Duration,
}

impl RaftLinks {
    /// `timeout` is for one request.
    pub fn new(peers: Peers, timeout: Duration) -> RaftLinks {
        RaftLinks { peers, timeout }
    }
}

#[async_trait]
impl RaftTransport for RaftLinks {
    async fn call(
        &self,
        voter: BrokerId,
        RaftRpc(body): RaftRpc,
    ) -> Result<RaftReply, RaftTransportError> {
        let failed = |reason: String| RaftTransportError { voter, reason };
        let peer = self.peers.peer(voter);
        let peer = peer.ok_or_else(|| failed("this node doesn't know its address".into()))?;
        let answer = peer.call(Kind::RAFT, body.into(), self.timeout).await;
        let answer = answer.map_err(|error| failed(error.to_string()))?;
        Ok(RaftReply(answer))
    }

    async fn await_exit(&self, voter: BrokerId) {
        let Some(mut link) = self.peers.peer(voter).map(|peer| peer.control()) else {
            return pending().await;
        };
        // Until the link has been up, its state may be about an earlier process.
        let was_up = link
            .wait_for(|state| matches!(state, LinkState::Up { .. }))
            .await
            .is_ok();
        if !was_up || link.wait_for(LinkState::is_gone).await.is_err() {
            pending().await
        }
    }
}
