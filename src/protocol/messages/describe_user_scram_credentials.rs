//! DescribeUserScramCredentials: returns the users with passwords, and their mechanisms (KIP-554).

use klamm_kafka_derive::Kafka;
use serde::{Deserialize, Serialize};

use klamm_model::ErrorCode;

/// Identifies this API as a type.
pub struct Api;

/// The body of the request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Request {
    /// The requested users. Nil or an empty list requests all.
    pub users: Option<Vec<UserName>>,
}

/// A user.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct UserName {
    /// The user's name.
    pub name: String,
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
    /// One for each user.
    pub results: Vec<DescribeUserScramCredentialsResult>,
}

/// The credentials of one user.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct DescribeUserScramCredentialsResult {
    /// The user's name.
    pub user: String,
    /// 0 if there is no error.
    pub error_code: ErrorCode,
    /// A human-readable error message.
    pub error_message: Option<String>,
    /// The user's credentials, without secrets.
    pub credential_infos: Vec<CredentialInfo>,
}

/// A credential.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct CredentialInfo {
    /// 1: SCRAM-SHA-256; 2: SCRAM-SHA-512.
    pub mechanism: i8,
    /// The number of iterations of the hash function.
    pub iterations: i32,
}
