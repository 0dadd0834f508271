//! [`Endpoint`]: admits a request, reads its body, and waits for its record to be committed.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use http::header::TRANSFER_ENCODING;
use http::request::Parts;
use http::{Method, Request, Response, StatusCode};
use http_body_util::{BodyExt, Full};
use hyper::body::{Body, Incoming};
use klamm_connect::TaskContext;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::time::timeout;

use super::{Authentication, Refusal};

/// The memory for the requests that are being read or are queued, unless two of the largest need more.
const BUDGET_BYTES: usize = 64 << 20;
/// The largest head of a request. Each queued one is charged this much, since it keeps the buffer it was read into.
pub const HEAD_BYTES_MAX: usize = 32 << 10;

#[derive(Clone, Copy)]
pub struct Limits {
    pub body_bytes: usize,
    pub connections: usize,
    pub request_timeout: Duration,
    pub commit_timeout: Duration,
}

pub struct Endpoint {
    path: Option<String>,
    authentication: Authentication,
    pub limits: Limits,
    budget: Arc<Semaphore>,
    queue: mpsc::UnboundedSender<Delivery>,
    refusals: AtomicI64,
    context: TaskContext,
}

/// An authenticated request.
pub struct Delivery {
    pub head: Parts,
    pub body: Bytes,
    pub reply: Reply,
    _charge: OwnedSemaphorePermit,
}

/// The way back to a request's sender.
pub struct Reply(mpsc::Sender<Result<(), Refusal>>);

impl Reply {
    /// Only the first outcome counts. The sender may have gone.
    pub fn send(&self, outcome: Result<(), Refusal>) {
        let _ = self.0.try_send(outcome);
    }
}

impl Endpoint {
    pub fn new(
        path: Option<String>,
        authentication: Authentication,
        limits: Limits,
        context: TaskContext,
    ) -> (Endpoint, mpsc::UnboundedReceiver<Delivery>) {
        let (queue, deliveries) = mpsc::unbounded_channel();
        let budget = Arc::new(Semaphore::new(BUDGET_BYTES.max(2 * limits.body_bytes)));
        (
            Endpoint {
                path,
                authentication,
                limits,
                budget,
                queue,
                refusals: AtomicI64::new(0),
                context,
            },
            deliveries,
        )
    }

    pub async fn answer(&self, request: Request<Incoming>) -> Response<Full<Bytes>> {
        match self.receive(request).await {
            Ok(()) => Response::default(),
            Err(refusal) => self.refuse(refusal),
        }
    }

    pub fn refuse(&self, refusal: Refusal) -> Response<Full<Bytes>> {
        self.context.gauge(
            "refused_requests",
            self.refusals.fetch_add(1, Ordering::Relaxed) + 1,
        );
        refusal.into_response()
    }

    async fn receive(&self, request: Request<Incoming>) -> Result<(), Refusal> {
        let (head, body) = request.into_parts();
        self.check_head(&head)?;
        let signature = self.authentication.check(&head.headers)?;
        let too_slow = |_| {
            let cause = format!(
                "the body didn't arrive within {:?} (request.timeout.ms)",
                self.limits.request_timeout
            );
            Refusal::new(StatusCode::REQUEST_TIMEOUT, cause)
        };
        let (body, mut charge) = timeout(self.limits.request_timeout, self.read(body))
            .await
            .map_err(too_slow)??;
        signature.map_or(Ok(()), |signature| signature.verify(&body))?;
        charge.merge(self.charge(HEAD_BYTES_MAX)?);
        let (reply, mut outcome) = mpsc::channel(1);
        // If the task has ended, this drops the reply.
        let _ = self.queue.send(Delivery {
            head,
            body,
            reply: Reply(reply),
            _charge: charge,
        });
        let outcome = timeout(self.limits.commit_timeout, outcome.recv())
            .await
            .ok()
            .flatten();
        outcome.unwrap_or_else(|| {
            Err(Refusal::unavailable(
                "the record isn't known to be stored; send it again",
            ))
        })
    }

    fn check_head(&self, head: &Parts) -> Result<(), Refusal> {
        let is_other =
            |path: &String| path.trim_end_matches('/') != head.uri.path().trim_end_matches('/');
        if self.path.as_ref().is_some_and(is_other) {
            return Err(Refusal::new(
                StatusCode::NOT_FOUND,
                "nothing is received at this path",
            ));
        }
        let mut encodings = head.headers.get_all(TRANSFER_ENCODING).iter();
        if encodings.any(|it| !it.as_bytes().eq_ignore_ascii_case(b"chunked")) {
            let cause = "Transfer-Encoding must be chunked; name a compression in Content-Encoding";
            return Err(Refusal::new(StatusCode::NOT_IMPLEMENTED, cause));
        }
        match head.method {
            Method::POST | Method::PUT => Ok(()),
            _ => Err(Refusal::new(
                StatusCode::METHOD_NOT_ALLOWED,
                "the method must be POST or PUT",
            )),
        }
    }

    /// Bytes are charged as they arrive, so announcing a large body reserves nothing.
    async fn read(&self, mut body: Incoming) -> Result<(Bytes, OwnedSemaphorePermit), Refusal> {
        let (mut bytes, mut charge) = (Vec::new(), self.charge(0)?);
        loop {
            if body.size_hint().lower().saturating_add(bytes.len() as u64)
                > self.limits.body_bytes as u64
            {
                return Err(Refusal::too_large(self.limits.body_bytes));
            }
            let Some(frame) = body.frame().await else {
                bytes.shrink_to_fit();
                return Ok((bytes.into(), charge));
            };
            let frame = frame
                .map_err(|error| Refusal::invalid(format_args!("can't read the body: {error}")))?;
            if let Some(chunk) = frame.data_ref() {
                charge.merge(self.charge(chunk.len())?);
                bytes.extend_from_slice(chunk);
            }
        }
    }

    fn charge(&self, bytes: usize) -> Result<OwnedSemaphorePermit, Refusal> {
        let charged = self.budget.clone().try_acquire_many_owned(bytes as u32);
        charged.map_err(|_| Refusal::unavailable("too many requests are waiting; send it again"))
    }
}
