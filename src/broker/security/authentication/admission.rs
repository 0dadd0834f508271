//! A login that has succeeded, and its end.

use std::sync::Arc;
use std::time::Instant;

use tokio::sync::oneshot;

use super::{Identity, LoginEnd};
use crate::Security;
use klamm_protocol::sasl::Mechanism;

/// A login that has succeeded.
pub struct Admission {
    /// Who has logged in.
    pub identity: Identity,
    /// The SASL mechanism that the client chose.
    pub mechanism: Mechanism,
    /// When the connection is closed, even if it is waiting. Only a token's session has such an end.
    pub(super) closes: Option<Instant>,
    pub(super) superseded: oneshot::Receiver<()>,
}

impl Admission {
    /// Returns when this login ends, or with `None` when the client has logged in again.
    pub async fn ended(self, security: Arc<Security>) -> Option<LoginEnd> {
        tokio::select! {
            biased;
            _ = self.superseded => None,
            end = self.identity.ended_by(self.closes, &security.authenticator) => Some(end),
        }
    }
}
