//! ApiVersions: returns the supported APIs and versions. It is the first request of a connection.

use std::ops::RangeInclusive;

use klamm_kafka_derive::Kafka;
use serde::{Deserialize, Serialize};

use crate::ApiKey;
use klamm_model::ErrorCode;

/// The client doesn't know which broker it has reached.
pub const NO_NODE: i32 = -1;

fn no_node() -> i32 {
    NO_NODE
}

/// Identifies this API as a type.
pub struct Api;

/// The body of the request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Request {
    /// The client library's name.
    #[kafka("3+")]
    pub client_software_name: String,
    /// The client library's version.
    #[kafka("3+")]
    pub client_software_version: String,
    /// The cluster that the client means to reach, if it knows that already (KIP-1242).
    #[kafka("5+")]
    #[serde(skip)]
    pub cluster_id: Option<String>,
    /// The broker that it means to reach then.
    #[kafka("5+", default = NO_NODE)]
    #[serde(skip, default = "no_node")]
    pub node_id: i32,
}

/// The body of the response.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Response {
    /// 0 if there is no error.
    pub error_code: ErrorCode,
    /// Sorted by key.
    pub api_keys: Vec<ApiVersion>,
    /// How long the connection is throttled by a quota, or 0.
    #[kafka("1+")]
    pub throttle_time_ms: i32,
    /// The levels that this build supports (KIP-584).
    #[kafka("3+", tag = 0)]
    pub supported_features: Vec<SupportedFeatureKey>,
    /// The metadata offset of `finalized_features`, or -1.
    #[kafka("3+", tag = 1, default = -1)]
    pub finalized_features_epoch: i64,
    /// The cluster's current levels.
    #[kafka("3+", tag = 2)]
    pub finalized_features: Vec<FinalizedFeatureKey>,
    /// The cluster's ID, so that a client can detect that it reached the wrong cluster.
    #[kafka(none)]
    pub cluster_id: String,
    /// The version of Klamm.
    #[kafka(none)]
    pub server_software_version: String,
}

impl Response {
    /// The response of the MessagePack listener.
    pub fn of_message_pack(cluster_id: String, error_code: ErrorCode) -> Response {
        Response {
            error_code,
            api_keys: list(|api| Some(api.versions())),
            cluster_id,
            server_software_version: env!("CARGO_PKG_VERSION").to_string(),
            ..Response::default()
        }
    }

    /// The response of the Kafka listener.
    pub fn of_kafka(error_code: ErrorCode) -> Response {
        Response {
            error_code,
            api_keys: list(ApiKey::kafka_versions_advertised),
            ..Response::default()
        }
    }
}

fn list(versions: impl Fn(ApiKey) -> Option<RangeInclusive<i16>>) -> Vec<ApiVersion> {
    let offered = |api: &ApiKey| {
        let versions = versions(*api)?;
        Some(ApiVersion {
            api_key: *api as i16,
            min_version: *versions.start(),
            max_version: *versions.end(),
        })
    };
    ApiKey::ALL.iter().filter_map(offered).collect()
}

/// The supported versions of an API. A client should use the highest one that it supports too.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct ApiVersion {
    /// The API's key.
    pub api_key: i16,
    /// The lowest supported version.
    pub min_version: i16,
    /// The highest supported version.
    pub max_version: i16,
}

/// The supported levels of a feature.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct SupportedFeatureKey {
    /// The feature's name.
    pub name: String,
    /// The lowest supported version.
    pub min_version: i16,
    /// The highest supported version.
    pub max_version: i16,
}

/// The current level of a feature.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct FinalizedFeatureKey {
    /// The feature's name.
    pub name: String,
    /// The current level.
    pub max_version_level: i16,
    /// The same level.
    pub min_version_level: i16,
}
