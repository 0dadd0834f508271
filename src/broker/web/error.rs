//! [`HttpError`]: a request has failed.

use axum::http::header::CONTENT_TYPE;
use axum::http::{HeaderValue, StatusCode};
use axum::response::{IntoResponse, Response};
use serde_json::json;

use klamm_model::{Operation, Resource, ResourceType};

/// The body is `{"error_code":…,"message":…}`, which clients of Confluent's Schema Registry and of Kafka Connect parse.
#[derive(Debug)]
pub struct HttpError {
    status: StatusCode,
    /// The status, unless clients know a more specific code.
    pub code: u32,
    /// For people to read.
    pub message: String,
}

impl HttpError {
    /// An error whose code is its status.
    pub fn new(status: StatusCode, message: impl Into<String>) -> HttpError {
        HttpError {
            status,
            code: status.as_u16().into(),
            message: message.into(),
        }
    }

    /// 503: the client should retry.
    pub fn unavailable(message: impl Into<String>) -> HttpError {
        HttpError::new(StatusCode::SERVICE_UNAVAILABLE, message)
    }

    /// 503: the broker hasn't joined its cluster yet.
    pub fn starting() -> HttpError {
        HttpError::unavailable("The broker is starting")
    }

    /// 403: the ACLs don't allow this operation.
    pub fn denied(operation: Operation, resource: Resource<'_>) -> HttpError {
        let resource = match resource.kind {
            ResourceType::Cluster => "the cluster".to_owned(),
            kind => format!("{kind:?}: {}", resource.name),
        };
        let message = format!("User is denied operation {operation:?} on {resource}");
        HttpError {
            code: 40301,
            ..HttpError::new(StatusCode::FORBIDDEN, message)
        }
    }
}

impl IntoResponse for HttpError {
    fn into_response(self) -> Response {
        let body = json!({ "error_code": self.code, "message": self.message });
        json_response(self.status, &body)
    }
}

pub fn json_response(status: StatusCode, body: &serde_json::Value) -> Response {
    let mut response = Response::new(body.to_string().into());
    *response.status_mut() = status;
    let json = HeaderValue::from_static("application/json");
    response.headers_mut().insert(CONTENT_TYPE, json);
    response
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_denial_has_confluents_code_and_names_the_missing_right() {
        for (resource, end) in [
            (Resource::CLUSTER, "Describe on the cluster"),
            (Resource::topic("orders"), "Describe on Topic: orders"),
        ] {
            let error = HttpError::denied(Operation::Describe, resource);
            assert_eq!((error.status, error.code), (StatusCode::FORBIDDEN, 40301));
            assert_eq!(error.message, format!("User is denied operation {end}"));
        }
    }
}
