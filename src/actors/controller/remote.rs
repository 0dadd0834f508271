//! Changes that are sent to the active controller on another node.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use tokio::sync::watch;

use super::{ChangeError, ControllerHandle};
use crate::peer::{PeerError, PeerHandle, PeerIdentity, PeerService};
use klamm_engine::metadata::MetadataImage;
use klamm_engine::metadata::change::{Change, Decided, Intent};
use klamm_model::{ErrorCode, Refusal};
use klamm_protocol::Segments;
use klamm_protocol::peer::{CallError, CallErrorCode, Kind};
use klamm_raft::{ChangeRequest, ChangeResponse};

/// Sends a change to another node's controller. Returns the decisions, and the version of an image that includes them.
pub async fn change_remotely(
    peer: &PeerHandle,
    change: &Change,
    intent: Intent,
    timeout: Duration,
) -> Result<(Vec<Decided>, u64), ChangeError> {
    let request = ChangeRequest {
        change: change.clone(),
        intent,
    };
    let body = request.encode().map_err(unknown_outcome)?;
    let response = peer.call(Kind::CONTROLLER, body.into(), timeout).await;
    let response = response.map_err(|error| change_error(&error))?;
    match ChangeResponse::decode(&response).map_err(unknown_outcome)? {
        ChangeResponse::Decided { decided, version } => Ok((decided, version)),
        ChangeResponse::Refused(refusal) => Err(ChangeError::Refused(refusal)),
        ChangeResponse::NotActive => Err(ChangeError::NotActive),
    }
}

fn change_error(error: &PeerError) -> ChangeError {
    match error {
        PeerError::NotSent(_) => ChangeError::NotActive,
        PeerError::Refused(refused) => match refused.code {
            CallErrorCode::NotServed => ChangeError::NotActive,
            // Its build doesn't know this change.
            CallErrorCode::Malformed => {
                log::warn!("the active controller can't decode a change: {error}");
                ChangeError::Refused(Refusal::new(
                    ErrorCode::UnsupportedVersion,
                    "the active controller runs a build that doesn't support this change",
                ))
            }
            CallErrorCode::Overloaded => ChangeError::Refused(Refusal::new(
                ErrorCode::ThrottlingQuotaExceeded,
                "the controller is overloaded",
            )),
            _ => unknown_outcome(error.to_string()),
        },
        PeerError::Lost | PeerError::TimedOut(_) => unknown_outcome(error.to_string()),
    }
}

fn unknown_outcome(reason: String) -> ChangeError {
    let message = format!("the change may have been made: {reason}");
    ChangeError::Refused(Refusal::new(ErrorCode::RequestTimedOut, message))
}

/// Makes the changes that other nodes ask for, if this node's controller is the active one.
pub struct ChangeService {
    controller: ControllerHandle,
    images: watch::Receiver<Arc<MetadataImage>>,
}

impl ChangeService {
    /// `images` are the metadata of this node.
    pub fn new(
        controller: ControllerHandle,
        images: watch::Receiver<Arc<MetadataImage>>,
    ) -> ChangeService {
        ChangeService { controller, images }
    }
}

#[async_trait]
impl PeerService for ChangeService {
    async fn call(&self, _: PeerIdentity, body: Bytes) -> Result<Segments, CallError> {
        let error = |code| move |reason: String| CallError::new(code, reason);
        let request = ChangeRequest::decode(&body).map_err(error(CallErrorCode::Malformed))?;
        let ChangeRequest { change, intent } = request;
        let response = match self.controller.change_locally(change, intent).await {
            Ok(decided) => ChangeResponse::Decided {
                decided,
                version: self.images.borrow().version(),
            },
            Err(ChangeError::Refused(refusal)) => ChangeResponse::Refused(refusal),
            Err(ChangeError::NotActive) => ChangeResponse::NotActive,
        };
        Ok(response
            .encode()
            .map_err(error(CallErrorCode::Failed))?
            .into())
    }
}
