//! The requests of transactions between nodes. They use the data links: there can be thousands a second.

use std::time::Duration;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::verify::VerifyAnswer;
use super::{Transactions, WRITE_TIMEOUT};
use crate::partition::MarkerRequest;
use crate::peer::Handlers;
use klamm_model::{BrokerId, ErrorCode, Refusal};
use klamm_protocol::peer::Kind;

/// Longer than the other node waits itself.
const CALL_TIMEOUT: Duration = WRITE_TIMEOUT.saturating_add(Duration::from_secs(1));

impl Transactions {
    /// Answers the requests of other nodes from now on.
    pub fn serve(&self, handlers: &Handlers) {
        let transactions = self.clone();
        handlers.answer(Kind::VERIFY_TRANSACTION, move |request| {
            let transactions = transactions.clone();
            async move { Ok(VerifyAnswer::from(transactions.verify_here(request).await)) }
        });
        let transactions = self.clone();
        handlers.answer(Kind::WRITE_MARKERS, move |requests: Vec<MarkerRequest>| {
            let transactions = transactions.clone();
            async move { Ok(transactions.append_markers(&requests).await) }
        });
    }

    /// After an error the other node may have carried out the request, or may do so later.
    pub(super) async fn call<A: DeserializeOwned>(
        &self,
        node: BrokerId,
        kind: Kind,
        request: &impl Serialize,
    ) -> Result<A, Refusal> {
        let peer = self
            .resources
            .peers
            .as_ref()
            .and_then(|peers| peers.peer(node));
        let peer = peer.ok_or(ErrorCode::LeaderNotAvailable)?;
        let answer = peer.ask(kind, request, CALL_TIMEOUT).await;
        answer.map_err(|error| {
            Refusal::new(
                ErrorCode::NetworkException,
                format!("broker {node}: {error}"),
            )
        })
    }
}
