//! AlterUserScramCredentials: sets or deletes the passwords of users (KIP-554).

use klamm_kafka_derive::Kafka;
use serde::{Deserialize, Serialize};

use crate::Opaque;
use klamm_model::ErrorCode;

/// Identifies this API as a type.
pub struct Api;

/// `mechanism`: SCRAM-SHA-256.
pub const SCRAM_SHA_256: i8 = 1;
/// `mechanism`: SCRAM-SHA-512.
pub const SCRAM_SHA_512: i8 = 2;

/// The body of the request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Request {
    /// The passwords to delete.
    pub deletions: Vec<ScramCredentialDeletion>,
    /// The passwords to set.
    pub upsertions: Vec<ScramCredentialUpsertion>,
}

/// A password to delete.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct ScramCredentialDeletion {
    /// The user's name.
    pub name: String,
    /// 1: SCRAM-SHA-256; 2: SCRAM-SHA-512.
    pub mechanism: i8,
}

/// A password to set.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct ScramCredentialUpsertion {
    /// The user's name.
    pub name: String,
    /// 1: SCRAM-SHA-256; 2: SCRAM-SHA-512.
    pub mechanism: i8,
    /// The number of iterations of the hash function.
    pub iterations: i32,
    /// The random salt of the hash.
    pub salt: Opaque,
    /// The hash of the password.
    pub salted_password: Opaque,
}

/// The body of the response.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Response {
    /// How long the connection is throttled by a quota, or 0.
    pub throttle_time_ms: i32,
    /// One for each user.
    pub results: Vec<AlterUserScramCredentialsResult>,
}

/// The result for one user.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct AlterUserScramCredentialsResult {
    /// The user's name.
    pub user: String,
    /// 0 if there is no error.
    pub error_code: ErrorCode,
    /// A human-readable error message.
    pub error_message: Option<String>,
}
