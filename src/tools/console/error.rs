//! [`ApiError`]: why a request to the API has failed.

use axum::http::StatusCode;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use schemars::JsonSchema;
use serde::Serialize;

use klamm_admin::AdminError;
use klamm_client::{ClientError, ProduceError};
use klamm_model::{ErrorCode, Refusal};
use klamm_rest::RestError;
use klamm_serdes::SerdesError;
use klamm_web::HttpError;

pub type Result<T> = std::result::Result<T, ApiError>;

/// The body of every response with an error status.
#[derive(Debug, Serialize, JsonSchema)]
pub struct ApiError {
    /// The HTTP status.
    error_code: u16,
    message: String,
    /// Kafka's name of the error, if a broker has refused the request.
    #[serde(skip_serializing_if = "Option::is_none")]
    kafka_error: Option<&'static str>,
    /// What to do about it, where the message doesn't say.
    #[serde(skip_serializing_if = "Option::is_none")]
    remedy: Option<&'static str>,
}

impl ApiError {
    pub fn new(status: StatusCode, message: impl ToString) -> ApiError {
        ApiError {
            error_code: status.as_u16(),
            message: message.to_string(),
            kafka_error: None,
            remedy: None,
        }
    }

    pub fn invalid(message: impl ToString) -> ApiError {
        ApiError::new(StatusCode::BAD_REQUEST, message)
    }

    pub fn not_found(message: impl ToString) -> ApiError {
        ApiError::new(StatusCode::NOT_FOUND, message)
    }

    pub fn conflict(message: impl ToString) -> ApiError {
        ApiError::new(StatusCode::CONFLICT, message)
    }

    pub fn unavailable(message: impl ToString) -> ApiError {
        ApiError::new(StatusCode::SERVICE_UNAVAILABLE, message)
    }

    /// Whether the cluster has failed to answer, as opposed to refusing.
    pub fn is_server_error(&self) -> bool {
        self.error_code >= 500
    }

    fn of_kafka(code: ErrorCode, message: impl ToString) -> ApiError {
        use ErrorCode::*;
        let (status, remedy) = match code {
            _ if code.is_denial() => (
                StatusCode::FORBIDDEN,
                Some("`klamm acl explain` shows which ACL is missing."),
            ),
            UnknownTopicOrPartition | UnknownTopicId | GroupIdNotFound => {
                (StatusCode::NOT_FOUND, Option::None)
            }
            TopicAlreadyExists => (StatusCode::CONFLICT, Option::None),
            NonEmptyGroup => (
                StatusCode::CONFLICT,
                Some("Stop the group's members first."),
            ),
            SecurityDisabled => (
                StatusCode::CONFLICT,
                Some("Set security.authorization to \"acls\" on all nodes."),
            ),
            _ if code.is_retriable() => (
                StatusCode::SERVICE_UNAVAILABLE,
                Some("Try again in a moment."),
            ),
            _ => (StatusCode::BAD_REQUEST, Option::None),
        };
        ApiError {
            kafka_error: Some(code.name()),
            remedy,
            ..ApiError::new(status, message)
        }
    }

    /// The registry's codes are statuses with two more digits. The page takes 401 for the end of its session.
    fn of_rest(code: u32, message: impl ToString) -> ApiError {
        let status = u16::try_from(if code > 999 { code / 100 } else { code }).unwrap_or(0);
        let status = StatusCode::from_u16(status)
            .ok()
            .filter(|it| *it != StatusCode::UNAUTHORIZED);
        ApiError::new(status.unwrap_or(StatusCode::BAD_GATEWAY), message)
    }
}

impl From<ClientError> for ApiError {
    fn from(error: ClientError) -> ApiError {
        match error.code() {
            Some(code) => ApiError::of_kafka(code, error),
            None if matches!(error, ClientError::Invalid(_)) => ApiError::invalid(error),
            None => ApiError::unavailable(error),
        }
    }
}

impl From<Refusal> for ApiError {
    fn from(refusal: Refusal) -> ApiError {
        ApiError::of_kafka(refusal.code, refusal)
    }
}

impl From<AdminError> for ApiError {
    fn from(error: AdminError) -> ApiError {
        match error {
            AdminError::Client(error) => error.into(),
            AdminError::UnknownPartition(..) => ApiError::not_found(error),
            error => ApiError::conflict(error),
        }
    }
}

impl From<ProduceError> for ApiError {
    fn from(error: ProduceError) -> ApiError {
        match error {
            ProduceError::Client(error) => error.into(),
            ProduceError::Refused { code, .. } => ApiError::of_kafka(code, error),
            ProduceError::RecordTooLarge { .. } => ApiError::invalid(error),
            error => ApiError::unavailable(format!("{error}. The record may have been written")),
        }
    }
}

impl From<RestError> for ApiError {
    fn from(error: RestError) -> ApiError {
        SerdesError::from(error).into()
    }
}

impl From<SerdesError> for ApiError {
    fn from(error: SerdesError) -> ApiError {
        match error {
            SerdesError::Refused(code, message) => ApiError::of_rest(code, message),
            error => ApiError::invalid(error),
        }
    }
}

impl From<HttpError> for ApiError {
    fn from(error: HttpError) -> ApiError {
        ApiError::of_rest(error.code, error.message)
    }
}

impl IntoResponse for ApiError {
    fn into_response(self) -> Response {
        let status =
            StatusCode::from_u16(self.error_code).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        let body = serde_json::to_string(&self).unwrap_or_default();
        (status, [(CONTENT_TYPE, "application/json")], body).into_response()
    }
}
