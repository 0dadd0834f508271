//! The outputs of a membership: requests to send, and events for the application.

use std::collections::{BTreeMap, BTreeSet};

use super::TopicPartition;
use crate::ClientError;
use klamm_model::Offset;
use klamm_protocol::join_group;

/// A member's id and generation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Identity {
    pub member_id: String,
    pub generation: i32,
}

/// An event for the application. Events are delivered in order.
#[derive(Clone, Debug, PartialEq)]
pub enum Event {
    /// The member has joined a generation. Its changes of the assignment follow.
    Joined(Identity),
    /// New partitions, with their committed offsets.
    Assigned(BTreeMap<TopicPartition, Option<Offset>>),
    /// Partitions to give up. [`Membership::revocation_done`](super::Membership::revocation_done) expects this id
    /// afterwards.
    Revoked(u64, BTreeSet<TopicPartition>),
    /// Partitions that other members may already own.
    Lost(BTreeSet<TopicPartition>),
    /// An error that is permanent or has lasted too long.
    Failed(ClientError),
}

/// An action for the member's task. Responses must be returned with the request's id.
#[derive(Clone, Debug, PartialEq)]
pub enum Effect {
    Join {
        request_id: u64,
        member_id: String,
        generation: i32,
        owned: BTreeSet<TopicPartition>,
    },
    /// If there is `leader` data, the member assigns the partitions first.
    Sync {
        request_id: u64,
        identity: Identity,
        protocol: String,
        leader: Option<LeaderData>,
    },
    Heartbeat(Identity),
    FetchOffsets {
        request_id: u64,
        partitions: BTreeSet<TopicPartition>,
    },
    Leave {
        member_id: String,
    },
    Notify(Event),
}

/// The data from which the group's leader computes the assignment.
#[derive(Clone, Debug, PartialEq)]
pub struct LeaderData {
    pub members: Vec<join_group::JoinGroupResponseMember>,
    /// All members keep their partitions (KIP-814).
    pub skips_assignment: bool,
}
