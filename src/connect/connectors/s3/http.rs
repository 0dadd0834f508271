//! [`Transport`]: carries the requests of `object_store` through the sandbox.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine};
use bytes::Bytes;
use http::{Method, Request, Response};
use http_body_util::BodyExt;
use klamm_bucket::{code_and_explanation, upload_time};
use klamm_connect::{
    ConfigError, Error, ErrorKind, HttpClient, Proxy, Result, Sandbox, Settings, async_trait,
};
use md5::{Digest, Md5};
use object_store::ClientOptions;
use object_store::aws::{AwsAuthorizer, AwsCredentialProvider};
use object_store::client::{
    self, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService,
};

/// A request may take this long, plus the [`upload_time`] of its body.
const TIMEOUT: Duration = Duration::from_secs(60);
/// The codes of client errors that pass. A task that starts again reads a renewed token from its placeholder.
const TRANSIENT_CODES: &[&str] = &[
    "BadDigest",
    "ExpiredToken",
    "ExpiredTokenException",
    "IncompleteBody",
    "KMS.KMSInternalException",
    "KMS.ThrottlingException",
    "RequestExpired",
    "RequestTimeTooSkewed",
    "RequestTimeout",
    "SlowDown",
    "Throttling",
    "ThrottlingException",
    "TokenRefreshRequired",
    "XAmzContentSHA256Mismatch",
];
/// The codes for wrong credentials. If they have worked, they may have been replaced since. An answer to HEAD has no code.
const CREDENTIAL_CODES: &[&str] = &[
    "",
    "InvalidAccessKeyId",
    "InvalidToken",
    "InvalidTokenId",
    "SignatureDoesNotMatch",
];

/// Its errors have an [`Error`] as their source, which says whether another attempt can help.
#[derive(Clone, Debug)]
pub struct Transport {
    client: HttpClient,
    sends_digest: bool,
    credentials: AwsCredentialProvider,
    region: String,
    /// Whether the store has accepted the credentials before.
    has_succeeded: Arc<AtomicBool>,
}

impl Transport {
    pub fn new(
        settings: &Settings,
        sandbox: &Sandbox,
        credentials: AwsCredentialProvider,
    ) -> Result<Transport, ConfigError> {
        let proxy = settings.get("s3.proxy.url").map(|url| {
            Proxy::new(
                url,
                settings.get("s3.proxy.user"),
                settings.text("s3.proxy.password"),
            )
        });
        let proxy = proxy
            .transpose()
            .map_err(|error| ConfigError::new("s3.proxy.url", error))?;
        Ok(Transport {
            client: HttpClient::new(sandbox.clone(), Duration::MAX).with_proxy(proxy),
            sends_digest: settings.boolean("s3.send.digest"),
            credentials,
            region: settings.text("s3.region").into(),
            has_succeeded: Arc::default(),
        })
    }

    /// Signs the request again, since Amazon refuses this header unless it is signed.
    async fn with_digest(&self, request: Request<Bytes>) -> Result<Request<Bytes>> {
        let body = request.body().clone();
        let mut request: HttpRequest = request.map(Into::into);
        let digest = BASE64_STANDARD.encode(Md5::digest(&body));
        request
            .headers_mut()
            .insert("content-md5", digest.try_into().expect("base64 is ASCII"));
        let credential = self
            .credentials
            .get_credential()
            .await
            .map_err(Error::retriable)?;
        let authorizer = AwsAuthorizer::new(&credential, "s3", &self.region);
        authorizer
            .try_authorize(&mut request, None)
            .map_err(Error::fatal)?;
        Ok(request.map(|_| body))
    }

    async fn send(&self, mut request: Request<Bytes>) -> Result<Response<Bytes>> {
        if self.sends_digest && request.method() == Method::PUT {
            request = self.with_digest(request).await?;
        }
        let limit = TIMEOUT + upload_time(request.body());
        let response = tokio::time::timeout(limit, self.client.send(request)).await;
        let response = response
            .map_err(|_| Error::retriable(format!("the store didn't answer within {limit:?}")))??;
        let has_succeeded = self
            .has_succeeded
            .fetch_or(response.status().is_success(), Ordering::Relaxed);
        failure(&response, has_succeeded).map_or(Ok(response), Err)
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

/// A missing object and a failed condition are no failures.
fn failure(response: &Response<Bytes>, has_succeeded: bool) -> Option<Error> {
    let status = response.status();
    if status.is_success() {
        return None;
    }
    let (code, explanation) = code_and_explanation(response);
    let message = format!("the store answers {explanation}");
    match (status.as_u16(), code.as_deref().unwrap_or_default()) {
        (_, "NoSuchBucket") => Some(Error::fatal(format!("{message}; see s3.bucket.name"))),
        (304 | 404 | 409 | 412, _) => None,
        (300..=399, _) => Some(Error::fatal(format!("{message}; see s3.region"))),
        (408 | 429 | 500 | 502.., _) => Some(Error::retriable(message)),
        (_, code) if TRANSIENT_CODES.contains(&code) => Some(Error::retriable(message)),
        // An answer to HEAD.
        (400, "") if response.body().is_empty() => Some(Error::retriable(format!(
            "{message}; aws.session.token may have expired, or s3.region may be wrong"
        ))),
        (400 | 401 | 403, code) if has_succeeded && CREDENTIAL_CODES.contains(&code) => {
            Some(Error::retriable(message))
        }
        _ => Some(Error::fatal(message)),
    }
}
