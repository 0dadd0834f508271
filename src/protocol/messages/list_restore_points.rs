//! ListRestorePoints (Klamm's own): the restore points in the bucket, also those of other clusters.

use klamm_kafka_derive::Kafka;
use serde::{Deserialize, Serialize};

use klamm_model::{ErrorCode, Timestamp};

/// Identifies this API as a type.
pub struct Api;

/// The body of the request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Request {
    /// Only this cluster. Nil requests all.
    pub cluster_id: Option<String>,
}

/// The body of the response.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Response {
    /// 0 if there is no error.
    pub error_code: ErrorCode,
    /// A human-readable error message.
    pub error_message: Option<String>,
    /// Those that have a backup in the bucket.
    pub clusters: Vec<ClusterPoints>,
}

/// The restore points of one cluster.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct ClusterPoints {
    /// Its id.
    pub cluster_id: String,
    /// The oldest first. A backup of Klamm 0.4.0 has none.
    pub times: Vec<Timestamp>,
}
