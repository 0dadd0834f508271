//! [`Refusal`]: why a request isn't answered with 200.

use std::fmt::Display;

use bytes::Bytes;
use http::header::{ALLOW, CONTENT_TYPE, RETRY_AFTER, WWW_AUTHENTICATE, X_CONTENT_TYPE_OPTIONS};
use http::{HeaderValue, Response, StatusCode};
use http_body_util::Full;

#[derive(Clone)]
pub struct Refusal {
    status: StatusCode,
    /// The body of the answer.
    cause: String,
}

impl Refusal {
    pub fn new(status: StatusCode, cause: impl Display) -> Refusal {
        Refusal {
            status,
            cause: cause.to_string(),
        }
    }

    pub fn invalid(cause: impl Display) -> Refusal {
        Refusal::new(StatusCode::BAD_REQUEST, cause)
    }

    /// The sender should repeat the request.
    pub fn unavailable(cause: &str) -> Refusal {
        Refusal::new(StatusCode::SERVICE_UNAVAILABLE, cause)
    }

    pub fn too_large(bytes_max: usize) -> Refusal {
        Refusal::new(
            StatusCode::PAYLOAD_TOO_LARGE,
            format_args!("the body has more than {bytes_max} bytes (max.body.bytes)"),
        )
    }

    pub fn into_response(self) -> Response<Full<Bytes>> {
        let advice = match self.status {
            StatusCode::UNAUTHORIZED => Some((WWW_AUTHENTICATE, "Bearer")),
            StatusCode::METHOD_NOT_ALLOWED => Some((ALLOW, "POST, PUT")),
            StatusCode::SERVICE_UNAVAILABLE => Some((RETRY_AFTER, "1")),
            _ => None,
        };
        let headers = [
            (CONTENT_TYPE, "text/plain; charset=utf-8"),
            (X_CONTENT_TYPE_OPTIONS, "nosniff"),
        ]
        .into_iter()
        .chain(advice);
        let mut response = Response::new(Full::from(self.cause + "\n"));
        *response.status_mut() = self.status;
        response
            .headers_mut()
            .extend(headers.map(|(name, value)| (name, HeaderValue::from_static(value))));
        response
    }
}
