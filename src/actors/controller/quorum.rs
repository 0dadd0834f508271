//! The state of the metadata quorum, which only its leader knows.

use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use tokio::time::Instant;

use super::handle::{ActiveController, ControllerHandle};
use crate::peer::{PeerIdentity, PeerService};
use klamm_model::{BrokerId, ErrorCode, Refusal};
use klamm_protocol::Segments;
use klamm_protocol::peer::{CallError, CallErrorCode, Kind};
use klamm_raft::{Quorum, Raft};

/// Short, since the answer is about the present.
const QUORUM_TIMEOUT: Duration = Duration::from_secs(2);

impl ControllerHandle {
    /// The state of all voters and observers, as their leader knows it.
    pub async fn quorum(&self) -> Result<Quorum, Refusal> {
        let deadline = Instant::now() + QUORUM_TIMEOUT;
        loop {
            let quorum = match self.active(deadline).await? {
                ActiveController::Local => self.local_quorum(),
                ActiveController::Remote(broker) => self.remote_quorum(broker, deadline).await,
            };
            if quorum.is_ok() || self.wait_before_retry(deadline).await.is_err() {
                return quorum;
            }
        }
    }

    fn local_quorum(&self) -> Result<Quorum, Refusal> {
        let reason = "this node no longer leads the metadata quorum";
        let refusal = || Refusal::new(ErrorCode::NotController, reason);
        self.raft().quorum().ok_or_else(refusal)
    }

    async fn remote_quorum(&self, broker: BrokerId, deadline: Instant) -> Result<Quorum, Refusal> {
        let unreachable = |reason: String| {
            let message = format!("can't ask node {broker}, which leads the metadata: {reason}");
            Refusal::new(ErrorCode::NotController, message)
        };
        let peer = self.peer(broker);
        let peer = peer.ok_or_else(|| unreachable("this node has no link to it".into()))?;
        let timeout = deadline.saturating_duration_since(Instant::now());
        let answer = peer.call(Kind::QUORUM, Bytes::new().into(), timeout).await;
        let answer = answer.map_err(|error| unreachable(error.to_string()))?;
        let quorum = Quorum::decode(&answer).map_err(unreachable)?;
        quorum.ok_or_else(|| unreachable("it no longer leads the quorum".into()))
    }
}

/// Answers other nodes with the quorum's state, or `nil` if this node doesn't lead it.
pub struct QuorumService(pub Raft);

#[async_trait]
impl PeerService for QuorumService {
    async fn call(&self, _: PeerIdentity, _: Bytes) -> Result<Segments, CallError> {
        let failed = |reason| CallError::new(CallErrorCode::Failed, reason);
        let encoded = Quorum::encode(self.0.quorum().as_ref());
        Ok(encoded.map_err(failed)?.into())
    }
}
