//! Requests on the data links whose bodies are values.

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{Handlers, PeerError, PeerHandle, PeerIdentity, PeerService};
use klamm_protocol::Segments;
use klamm_protocol::peer::{CallError, CallErrorCode, Kind, decode_body, encode_body};

impl PeerHandle {
    /// Sends a request on the data link, and waits for its answer. After an error the node may have carried it out.
    pub async fn ask<A: DeserializeOwned>(
        &self,
        kind: Kind,
        request: &impl Serialize,
        timeout: Duration,
    ) -> Result<A, PeerError> {
        let body = encode_body(request).map_err(|error| PeerError::Refused(failed(error)))?;
        let answer = self.call_over_data_link(kind, body, timeout).await?;
        decode_body(&answer).map_err(|error| PeerError::Refused(failed(error)))
    }
}

impl Handlers {
    /// Answers the requests of [`PeerHandle::ask`]. The function may await, but not block or compute for long.
    pub fn answer<R, A, F>(&self, kind: Kind, answer: impl Fn(R) -> F + Send + Sync + 'static)
    where
        R: DeserializeOwned + Send + 'static,
        A: Serialize,
        F: Future<Output = Result<A, String>> + Send,
    {
        self.answer_with(
            kind,
            |body| decode_body(body).map_err(|it| it.to_string()),
            answer,
        );
    }

    /// The same for requests that need another decoder.
    pub fn answer_with<R, A, F>(
        &self,
        kind: Kind,
        decode: Decode<R>,
        answer: impl Fn(R) -> F + Send + Sync + 'static,
    ) where
        R: Send + 'static,
        A: Serialize,
        F: Future<Output = Result<A, String>> + Send,
    {
        self.serve(kind, Arc::new(Typed(answer, decode)));
    }
}

/// A decoder for bodies that have enums with fields, which a link's usual decoder refuses.
pub fn decode_with_enums<T: DeserializeOwned>(body: &Bytes) -> Result<T, String> {
    klamm_wire::msgpack::read(&mut &body[..]).map_err(|error| error.to_string())
}

type Decode<R> = fn(&Bytes) -> Result<R, String>;

struct Typed<H, R>(H, Decode<R>);

#[async_trait]
impl<H, R, A, F> PeerService for Typed<H, R>
where
    H: Fn(R) -> F + Send + Sync + 'static,
    R: Send + 'static,
    A: Serialize,
    F: Future<Output = Result<A, String>> + Send,
{
    async fn call(&self, _: PeerIdentity, body: Bytes) -> Result<Segments, CallError> {
        let request =
            (self.1)(&body).map_err(|error| CallError::new(CallErrorCode::Malformed, error))?;
        encode_body(&(self.0)(request).await.map_err(failed)?).map_err(failed)
    }
}

fn failed(error: impl ToString) -> CallError {
    CallError::new(CallErrorCode::Failed, error.to_string())
}
