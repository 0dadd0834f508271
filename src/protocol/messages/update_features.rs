//! UpdateFeatures: changes the levels of the cluster's features (KIP-584).

use klamm_kafka_derive::Kafka;
use serde::{Deserialize, Serialize};

use crate::kafka::Adapt;
use klamm_model::ErrorCode;

/// Identifies this API as a type.
pub struct Api;

/// `upgrade_type`: only raise the level.
pub const UPGRADE: i8 = 1;
/// `upgrade_type`: lower the level if no metadata are lost.
pub const SAFE_DOWNGRADE: i8 = 2;
/// `upgrade_type`: lower the level even if metadata are lost.
pub const UNSAFE_DOWNGRADE: i8 = 3;

/// The body of the request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Request {
    /// Time limit in milliseconds.
    #[kafka(default = 60_000)]
    pub timeout_ms: i32,
    /// The changes.
    pub feature_updates: Vec<FeatureUpdateKey>,
    /// Check the request without making a change.
    #[kafka("1+")]
    pub validate_only: bool,
}

/// A change to one feature.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
#[kafka(adapt)]
pub struct FeatureUpdateKey {
    /// The feature's name.
    pub feature: String,
    /// The new level.
    pub max_version_level: i16,
    /// The form of `upgrade_type` in version 0. Always false in memory.
    #[serde(skip)]
    #[kafka("0")]
    pub allow_downgrade: bool,
    /// 1: raise the level only; 2: lower it if nothing is lost; 3: lower it in any case.
    #[kafka("1+", default = UPGRADE)]
    pub upgrade_type: i8,
}

impl Adapt for FeatureUpdateKey {
    fn upgrade(&mut self, _: i16) {
        if std::mem::take(&mut self.allow_downgrade) {
            self.upgrade_type = SAFE_DOWNGRADE;
        }
    }

    fn downgrade(&mut self, version: i16) {
        self.allow_downgrade = version == 0 && self.upgrade_type != UPGRADE;
    }
}

/// The body of the response.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Response {
    /// How long the connection is throttled by a quota, or 0.
    pub throttle_time_ms: i32,
    /// 0 if there is no error.
    pub error_code: ErrorCode,
    /// A human-readable error message.
    pub error_message: Option<String>,
    /// One for each feature, if all were updated.
    #[kafka("0-1")]
    pub results: Vec<UpdatableFeatureResult>,
}

/// The result for one feature.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct UpdatableFeatureResult {
    /// The feature's name.
    pub feature: String,
    /// 0 if there is no error.
    pub error_code: ErrorCode,
    /// A human-readable error message.
    pub error_message: Option<String>,
}
