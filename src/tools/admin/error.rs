//! The errors of administrative tasks.

use klamm_client::ClientError;
use klamm_model::{BrokerId, join};

use crate::drain::Remaining;
use crate::placement::Placement;

/// Why a task failed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum AdminError {
    /// A request failed.
    #[error(transparent)]
    Client(#[from] ClientError),
    /// The topic doesn't exist.
    #[error("topic {0} doesn't exist")]
    UnknownTopic(String),
    /// The first broker isn't registered. The others are.
    #[error("there is no broker {0}, only {known}", known = join(.1, ","))]
    UnknownBroker(BrokerId, Vec<BrokerId>),
    /// This partition has more replicas than there are brokers to take them.
    #[error("partition {0} has a replication factor of {factor}, and there are too few brokers for that: add one, or lower the factor", factor = .0.replicas.len())]
    TooFewBrokers(Placement),
    /// This replication factor is higher than this number of brokers, which can take replicas.
    #[error("a replication factor of {0} needs as many brokers, but only {1} can take replicas")]
    ReplicationFactor(usize, usize),
    /// The text isn't a valid reassignment plan, for this reason.
    #[error("{0}")]
    InvalidPlan(String),
    /// None of the partitions that the broker still has is being copied.
    #[error("broker {0} still has partitions that can't be moved now")]
    DrainStalled(BrokerId, Vec<Remaining>),
    /// No topic was named, and the group has no offsets from which to take the topics.
    #[error("the group has no committed offsets")]
    NoCommittedOffsets,
    /// The group is in this state, and not `Empty`.
    #[error("group {0} is in state {1}: stop its members first")]
    GroupNotEmpty(String, String),
    /// The name belongs to a group of another kind.
    #[error("group {0} isn't a share group")]
    NotShareGroup(String),
    /// The topic has no partition with this number.
    #[error("topic {0} has no partition {1}")]
    UnknownPartition(String, String),
}
