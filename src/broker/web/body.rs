//! Reads the bodies of requests, within a limit for each and a memory budget for all. Large responses have a
//! budget too.

use std::sync::Arc;

use axum::body::{Body, Bytes, HttpBody, to_bytes};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use futures_util::StreamExt;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, SemaphorePermit};

use crate::HttpError;

/// More than the largest schema that the registry accepts.
const BODY_BYTES_MAX: usize = 16 << 20;
/// For all requests that are being read or answered.
const BUDGET_BYTES: usize = 4 * BODY_BYTES_MAX;
/// For all responses that are being sent.
const RESPONSE_BUDGET_BYTES: usize = 32 << 20;
/// This much of each body isn't charged, so that large requests can't lock out the usual ones.
pub const SMALL_BODY_BYTES: usize = 32 << 10;

/// The memory for large bodies.
pub struct BodyBudget(Semaphore);

impl Default for BodyBudget {
    fn default() -> BodyBudget {
        BodyBudget(Semaphore::new(BUDGET_BYTES))
    }
}

impl BodyBudget {
    /// The bytes are charged as they arrive, until the permit is dropped.
    pub async fn read(&self, body: Body) -> Result<(Vec<u8>, SemaphorePermit<'_>), HttpError> {
        check_size(usize::try_from(body.size_hint().lower()).unwrap_or(usize::MAX))?;
        let (mut bytes, mut charged) = (Vec::new(), self.charge(0)?);
        let mut chunks = body.into_data_stream();
        while let Some(chunk) = chunks.next().await {
            let unreadable = |error| {
                HttpError::new(
                    StatusCode::BAD_REQUEST,
                    format!("Can't read the body: {error}"),
                )
            };
            let chunk = chunk.map_err(unreadable)?;
            let size = bytes.len() + chunk.len();
            check_size(size)?;
            let due = size.saturating_sub(SMALL_BODY_BYTES) - charged.num_permits();
            charged.merge(self.charge(due)?);
            bytes.extend_from_slice(&chunk);
        }
        Ok((bytes, charged))
    }

    fn charge(&self, bytes: usize) -> Result<SemaphorePermit<'_>, HttpError> {
        let charged = self.0.try_acquire_many(bytes as u32);
        charged.map_err(|_| HttpError::unavailable("Too many large requests at once. Try again"))
    }
}

/// The memory for large responses that their clients haven't read yet.
pub(crate) struct ResponseBudget(Arc<Semaphore>);

impl Default for ResponseBudget {
    fn default() -> ResponseBudget {
        ResponseBudget(Arc::new(Semaphore::new(RESPONSE_BUDGET_BYTES)))
    }
}

impl ResponseBudget {
    /// Charges a response until its last byte is sent, or replaces it by an error. No response takes more than a quarter of
    /// the budget, so that four clients can get ones of any size.
    pub async fn charge(&self, response: Response) -> Response {
        let size = response.body().size_hint().exact().unwrap_or(0);
        if size <= SMALL_BODY_BYTES as u64 {
            return response;
        }
        let permit = (self.0.clone())
            .try_acquire_many_owned(size.min(RESPONSE_BUDGET_BYTES as u64 / 4) as u32);
        let Ok(_permit) = permit else {
            let message = "Too many large responses at once. The request was carried out, but its response was dropped";
            return HttpError::unavailable(message).into_response();
        };
        let (head, body) = response.into_parts();
        match to_bytes(body, usize::MAX).await {
            Ok(bytes) => {
                Response::from_parts(head, Bytes::from_owner(Charged { bytes, _permit }).into())
            }
            Err(error) => HttpError::unavailable(error.to_string()).into_response(),
        }
    }
}

struct Charged {
    bytes: Bytes,
    _permit: OwnedSemaphorePermit,
}

impl AsRef<[u8]> for Charged {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

fn check_size(bytes: usize) -> Result<(), HttpError> {
    if bytes > BODY_BYTES_MAX {
        let message = format!("The body is larger than {BODY_BYTES_MAX} bytes");
        return Err(HttpError::new(StatusCode::PAYLOAD_TOO_LARGE, message));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn large_bodies_share_a_budget_that_small_ones_do_not_need() {
        let budget = BodyBudget::default();
        let read = |bytes| budget.read(Body::from(vec![b' '; bytes]));
        assert_eq!(read(BODY_BYTES_MAX + 1).await.err().unwrap().code, 413);
        let mut held = Vec::new();
        for _ in 0..4 {
            held.push(read(BODY_BYTES_MAX).await.unwrap());
        }
        held.push(read(5 * SMALL_BODY_BYTES).await.unwrap());
        assert_eq!(read(SMALL_BODY_BYTES + 1).await.err().unwrap().code, 503);
        assert!(read(SMALL_BODY_BYTES).await.is_ok());
        drop(held);
        assert!(read(BODY_BYTES_MAX).await.is_ok());
    }
}
