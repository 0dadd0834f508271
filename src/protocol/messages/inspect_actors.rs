//! InspectActors (Klamm's own): the busiest actors of this broker, with their rates and their last failures.

use klamm_kafka_derive::Kafka;
use serde::{Deserialize, Serialize};

use klamm_model::{ErrorCode, Timestamp};

/// Identifies this API as a type.
pub struct Api;

/// The body of the request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Request {
    /// Only actors whose names contain this text.
    pub name: String,
    /// The most actors of each kind, up to 1,000.
    pub limit: i32,
}

/// The body of the response.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Response {
    /// 0 if there is no error.
    pub error_code: ErrorCode,
    /// A human-readable error message.
    pub error_message: Option<String>,
    /// The kinds that have such actors.
    pub kinds: Vec<ActorKind>,
}

/// The actors of one kind.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct ActorKind {
    /// As in DescribeActors.
    pub kind: String,
    /// Their number. Like the sums below, it includes those beyond the limit.
    pub count: u64,
    /// Number of replicas that are asleep.
    pub sleeping: u64,
    /// Number of messages in their mailboxes.
    pub mailbox_depth: u64,
    /// Messages handled per second.
    pub rate: f64,
    /// Number of restarts after a failure.
    pub restarts: u64,
    /// Those that aren't working come first, and then those with the fullest mailboxes, the most restarts and the highest rates.
    pub actors: Vec<InspectedActor>,
}

/// An actor.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct InspectedActor {
    /// As in DescribeActors, like `state` and `detail`.
    pub name: String,
    /// See `name`.
    pub state: String,
    /// See `name`.
    pub detail: String,
    /// Number of messages in its mailbox.
    pub mailbox_depth: u64,
    /// Number of messages handled, including those before a restart.
    pub messages_handled: u64,
    /// Messages handled per second, in the last few seconds at most.
    pub rate: f64,
    /// Number of restarts after a failure.
    pub restarts: u64,
    /// Time since its last start, in milliseconds.
    pub age_ms: i64,
    /// Why it last failed; nil if it never has.
    pub failure: Option<String>,
    /// When that was, or -1.
    pub failed_at: Timestamp,
}
