//! The calls of share groups between nodes, on the data links.

use std::future::Future;
use std::sync::Arc;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{Shares, WRITE_TIMEOUT};
use crate::peer::{Handlers, decode_with_enums};
use klamm_model::{BrokerId, ErrorCode};
use klamm_protocol::peer::{Kind, encode_body};

impl Shares {
    /// Answers the requests of other nodes from now on.
    pub fn serve(self: &Arc<Self>, handlers: &Handlers) {
        self.answer(handlers, Kind::SHARE_STATE, |it, request| async move {
            it.ask_here(request).await
        });
        self.answer(
            handlers,
            Kind::INSPECT_SHARES,
            |it, (group, partitions): (Arc<str>, Vec<_>)| async move {
                it.inspect_here(&group, &partitions).await
            },
        );
        self.answer(
            handlers,
            Kind::DEAD_LETTERS,
            |it, (partition, batch)| async move { it.append_here(partition, batch).await },
        );
    }

    /// After an error the other node may have carried out the request, or may do so later.
    pub(super) async fn call<A: DeserializeOwned>(
        &self,
        node: BrokerId,
        kind: Kind,
        request: &impl Serialize,
    ) -> Result<A, ErrorCode> {
        let peer = self
            .resources
            .peers
            .as_ref()
            .and_then(|peers| peers.peer(node));
        let peer = peer.ok_or(ErrorCode::LeaderNotAvailable)?;
        let _turn = self.calls.acquire().await;
        let body = encode_body(request).map_err(|_| ErrorCode::MessageTooLarge)?;
        let answer = peer.call_over_data_link(kind, body, WRITE_TIMEOUT).await;
        answer
            .map_err(|it| it.to_string())
            .and_then(|it| decode_with_enums(&it))
            .map_err(|reason| {
                log::debug!("the call for {kind} to broker {node} has failed: {reason}");
                ErrorCode::NetworkException
            })
    }

    fn answer<R, F>(
        self: &Arc<Self>,
        handlers: &Handlers,
        kind: Kind,
        answer: fn(Arc<Self>, R) -> F,
    ) where
        R: DeserializeOwned + Send + 'static,
        F: Future<Output: Serialize> + Send + 'static,
    {
        let shares = self.clone();
        handlers.answer_with(kind, decode_with_enums::<R>, move |request| {
            let answer = answer(shares.clone(), request);
            async move { Ok(answer.await) }
        });
    }
}
