//! [`Transport`]: carries the requests of `object_store` through the sandbox.

use std::time::Duration;

use bytes::Bytes;
use http::{Request, Response};
use http_body_util::BodyExt;
use klamm_connect::{async_trait, Error, ErrorKind, HttpClient, Result, Sandbox};
use object_store::client::{
    self, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService,
};
use object_store::ClientOptions;

/// A request may take this long, plus the time for its body at [`BYTES_PER_SECOND_MIN`].
const TIMEOUT: Duration = Duration::from_secs(60);
const BYTES_PER_SECOND_MIN: usize = 256 << 10;
/// How much of the store's explanation an error quotes.
const MESSAGE_CHARS_MAX: usize = 300;

/// Its errors have an [`Error`] as their source, which says whether another attempt can help.
#[derive(Clone, Debug)]
pub struct Transport(HttpClient);

impl Transport {
    pub fn new(sandbox: &Sandbox) -> Transport {
        Transport(HttpClient::new(sandbox.clone(), Duration::MAX))
    }

    async fn send(&self, request: Request<Bytes>) -> Result<Response<Bytes>> {
        let upload_seconds = request.body().len() / BYTES_PER_SECOND_MIN;
        let limit = TIMEOUT + Duration::from_secs(upload_seconds as u64);
        let response = tokio::time::timeout(limit, self.0.send(request)).await;
        let response = response
            .map_err(|_| Error::retriable(format!("the store didn't answer within {limit:?}")))??;
        failure(&response).map_or(Ok(response), Err)
    }
}

impl HttpConnector for Transport {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<client::HttpClient> {
        Ok(client::HttpClient::new(self.clone()))
    }
}

#[async_trait]
impl HttpService for Transport {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let (head, body) = request.into_parts();
        let request = Request::from_parts(head, body.collect().await?.to_bytes());
        match self.send(request).await {
            Ok(response) => Ok(response.map(Into::into)),
            // This kind is repeated, which is safe because all writes are conditional.
            Err(error) if error.kind() == ErrorKind::Retriable => {
                Err(HttpError::new(HttpErrorKind::Request, error))
            }
            Err(error) => Err(HttpError::new(HttpErrorKind::Unknown, error)),
        }
    }
}

/// A missing object and a failed condition are no failures. The rest of the body is left out, since it may repeat the
/// request's session token.
fn failure(response: &Response<Bytes>) -> Option<Error> {
    let status = response.status();
    if status.is_success() {
        return None;
    }
    let body = String::from_utf8_lossy(response.body());
    let element = |name: &str| {
        let (_, rest) = body.split_once(&format!("<{name}>"))?;
        let text = rest.split('<').next()?.chars().take(MESSAGE_CHARS_MAX);
        Some(text.collect::<String>())
    };
    let code = element("Code").unwrap_or_default();
    let mut message = format!("the store answers {status}");
    for detail in [element("Code"), element("Message")].into_iter().flatten() {
        message = format!("{message}: {detail}");
    }
    match (status.as_u16(), code.as_str()) {
        (_, "NoSuchBucket") => Some(Error::fatal(format!("{message}; see s3.bucket.name"))),
        (304 | 404 | 409 | 412, _) => None,
        (300..=399, _) => Some(Error::fatal(format!("{message}; see s3.region"))),
        (408 | 429 | 500 | 502.., _)
        | (_, "RequestTimeout" | "RequestTimeTooSkewed" | "IncompleteBody") => {
            Some(Error::retriable(message))
        }
        _ => Some(Error::fatal(message)),
    }
}
