//! [`Transport`]: carries the requests of `object_store`, and explains the store's refusals.

use std::io::{self, Read};
use std::time::{Duration, Instant};

use async_trait::async_trait;
use bytes::Bytes;
use http::{HeaderMap, Method, Request, Response, StatusCode, Uri, header};
use http_body_util::BodyExt;
use object_store::client::{HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService};
use ureq::Agent;

use crate::crc_uploads::{CRC_HEADER, CrcVerified};

/// An upload may take as much longer as its bytes need at this rate.
const BYTES_PER_SECOND_MIN: u64 = 256 << 10;
/// More than the largest batch, and than the largest snapshot of the metadata.
const RESPONSE_BYTES_MAX: u64 = 1 << 31;
/// How much of the store's explanation an error quotes.
const MESSAGE_CHARS_MAX: usize = 300;
/// The statuses with which a store asks for fewer requests.
const THROTTLED: [StatusCode; 2] = [
    StatusCode::TOO_MANY_REQUESTS,
    StatusCode::SERVICE_UNAVAILABLE,
];
/// The pause before a throttled request is repeated. It doubles each time.
const PAUSE_MIN: Duration = Duration::from_millis(50);
const PAUSE_MAX: Duration = Duration::from_secs(2);

/// Each request takes one of the runtime's blocking threads.
#[derive(Clone, Debug)]
pub struct Transport {
    pub agent: Agent,
    pub timeout: Duration,
    /// If set, this URL replaces the scheme and the host of each request.
    pub endpoint: Option<String>,
}

#[derive(Debug, thiserror::Error)]
#[error("{0}")]
struct Failure(String);

impl Transport {
    /// Repeats a throttled request until the timeout. Otherwise a restore would fail at the first of its many requests that
    /// is refused a few times in a row.
    async fn send_patiently(
        &self,
        request: Request<()>,
        body: Bytes,
    ) -> Result<Response<Bytes>, ureq::Error> {
        let (began, mut pause) = (Instant::now(), PAUSE_MIN);
        loop {
            let (transport, request, body) = (self.clone(), request.clone(), body.clone());
            // Each blocking thread may have its own heap, which would keep the memory of the chunks that it has downloaded.
            let buffer = Vec::with_capacity(requested_bytes(request.headers()).unwrap_or(0));
            let sent = tokio::task::spawn_blocking(move || transport.send(request, &body, buffer));
            let response = sent.await.map_err(io::Error::from)??;
            if !THROTTLED.contains(&response.status()) || began.elapsed() >= self.timeout {
                return Ok(response);
            }
            // Requests that were refused together must not come back together.
            tokio::time::sleep(pause.mul_f32(0.5 + fastrand::f32() / 2.0)).await;
            pause = PAUSE_MAX.min(pause * 2);
        }
    }

    fn send(
        &self,
        request: Request<()>,
        body: &[u8],
        mut bytes: Vec<u8>,
    ) -> Result<Response<Bytes>, ureq::Error> {
        let crc = request.headers().get(CRC_HEADER).cloned();
        let timeout = self.timeout + upload_time(body);
        let request = self
            .agent
            .configure_request(request)
            .timeout_global(Some(timeout))
            .build();
        let response = match *request.method() {
            Method::PUT | Method::POST => self.agent.run(request.map(|()| body)),
            _ => self.agent.run(request),
        };
        let (mut head, body) = response?.into_parts();
        if crc.is_some() && head.headers.get(CRC_HEADER) == crc.as_ref() {
            head.extensions.insert(CrcVerified);
        }
        bytes.reserve_exact(
            body.content_length()
                .filter(|it| *it < RESPONSE_BYTES_MAX)
                .unwrap_or(0) as usize,
        );
        body.into_with_config()
            .limit(RESPONSE_BYTES_MAX)
            .reader()
            .read_to_end(&mut bytes)?;
        Ok(Response::from_parts(head, bytes.into()))
    }
}

#[async_trait]
impl HttpService for Transport {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let (mut head, body) = request.into_parts();
        if let Some(endpoint) = &self.endpoint {
            let url = format!(
                "{endpoint}{}",
                head.uri.path_and_query().map_or("", |path| path.as_str())
            );
            head.uri = (url.parse::<Uri>())
                .map_err(|error| HttpError::new(HttpErrorKind::Unknown, error))?;
        }
        let host = head
            .uri
            .authority()
            .map(ToString::to_string)
            .unwrap_or_default();
        let (request, body) = (Request::from_parts(head, ()), body.collect().await?);
        // The kind `Request` is repeated, which is safe since no object ever changes.
        let (kind, reason) = match self.send_patiently(request, body.to_bytes()).await {
            Err(error) => (
                HttpErrorKind::Request,
                format!("the request to {host} failed: {error}"),
            ),
            Ok(response) => match (refusal(&response), response.status().as_u16()) {
                (None, _) => return Ok(response.map(Into::into)),
                (Some(reason), 408 | 429 | 500..) => {
                    (HttpErrorKind::Request, format!("{host} answers {reason}"))
                }
                (Some(reason), _) => (HttpErrorKind::Unknown, format!("{host} answers {reason}")),
            },
        };
        Err(HttpError::new(kind, Failure(reason)))
    }
}

fn requested_bytes(headers: &HeaderMap) -> Option<usize> {
    let range = headers.get(header::RANGE)?.to_str().ok()?;
    let (first, last) = range.strip_prefix("bytes=")?.split_once('-')?;
    Some(last.parse::<usize>().ok()? + 1 - first.parse::<usize>().ok()?)
}

/// How much longer a request with this body may take than a request without a body.
pub fn upload_time(body: &[u8]) -> Duration {
    Duration::from_secs(body.len() as u64 / BYTES_PER_SECOND_MIN)
}

/// The store's code for an error, and a text with the status, the code and the store's message. The rest of the body is
/// left out, since it may repeat the request's token.
pub fn code_and_explanation(response: &Response<Bytes>) -> (Option<String>, String) {
    let body = String::from_utf8_lossy(response.body());
    let element = |name: &str| {
        let text = body.split_once(&format!("<{name}>"))?.1.split('<').next()?;
        Some(String::from_iter(text.chars().take(MESSAGE_CHARS_MAX)))
    };
    let (status, code) = (response.status().to_string(), element("Code"));
    let parts = [Some(status), code.clone(), element("Message")];
    (code, Vec::from_iter(parts.into_iter().flatten()).join(": "))
}

/// A missing object is no refusal.
fn refusal(response: &Response<Bytes>) -> Option<String> {
    let status = Some(response.status()).filter(|status| !status.is_success())?;
    let (code, explanation) = code_and_explanation(response);
    let hint = match (status.as_u16(), code.as_deref()) {
        (404, Some("NoSuchKey" | "BlobNotFound")) => return None,
        (404, Some(_)) => "; see remote.url",
        (404, None) => "; see remote.endpoint",
        (300..=399, _) | (_, Some("AuthorizationHeaderMalformed" | "InvalidRegion")) => {
            "; see remote.region"
        }
        (401 | 403, _) => "; see remote.credentials",
        _ => "",
    };
    Some(explanation.replace(char::is_control, "") + hint)
}
