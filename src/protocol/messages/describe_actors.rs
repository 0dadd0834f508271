//! DescribeActors (Klamm's own): returns the running actors of this broker.

use klamm_kafka_derive::Kafka;
use serde::{Deserialize, Serialize};

/// Identifies this API as a type.
pub struct Api;

/// The body of the request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Request {
    /// Only actors of this kind. Nil requests all.
    pub kind: Option<String>,
}

/// The body of the response.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Response {
    /// Sorted by kind and name.
    pub actors: Vec<ActorDescription>,
}

/// An actor.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct ActorDescription {
    /// Such as `connection`, `partition_leader`, `group_coordinator`, `controller` or `archiver`.
    pub kind: String,
    /// Unique within its kind: for a partition `<topic>-<partition>`.
    pub name: String,
    /// `starting`, `running`, `sleeping`, `restarting`, `offline`.
    pub state: String,
    /// Number of messages in its mailbox.
    pub mailbox_depth: u64,
    /// Number of messages handled, including those before a restart.
    pub messages_handled: u64,
    /// Number of restarts after a panic.
    pub restarts: u64,
    /// Time since its last start, in milliseconds.
    pub age_ms: i64,
    /// Details in one line, such as offsets, epochs, or the reason why it is offline.
    pub detail: String,
}
