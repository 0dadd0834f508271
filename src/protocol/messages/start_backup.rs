//! StartBackup (Klamm's own): this broker uploads what is waiting for `remote.upload_interval_ms`. DescribeRemote shows the progress.

use klamm_kafka_derive::Kafka;
use serde::{Deserialize, Serialize};

use klamm_model::ErrorCode;

/// Identifies this API as a type.
pub struct Api;

/// The body of the request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Request {}

/// The body of the response.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Response {
    /// 0 if there is no error.
    pub error_code: ErrorCode,
    /// A human-readable error message.
    pub error_message: Option<String>,
}
