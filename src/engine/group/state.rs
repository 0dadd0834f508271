//! The states of groups in all protocols.

/// The state of a classic group; see the table in the module's documentation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GroupState {
    /// No members. The group may have offsets.
    Empty,
    /// All members have to rejoin.
    PreparingRebalance,
    /// The members have joined and wait for the leader's assignment.
    CompletingRebalance,
    /// Every member has its assignment.
    Stable,
    /// The group is being deleted.
    Dead,
}

impl GroupState {
    /// The state's name in Kafka's tools.
    pub fn name(self) -> &'static str {
        match self {
            GroupState::Empty => "Empty",
            GroupState::PreparingRebalance => "PreparingRebalance",
            GroupState::CompletingRebalance => "CompletingRebalance",
            GroupState::Stable => "Stable",
            GroupState::Dead => "Dead",
        }
    }
}

/// The state of a consumer group; see the table in `consumer`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConsumerGroupState {
    /// No members. The group may have offsets.
    Empty,
    /// A streams group waits for its topics, or for more members.
    NotReady,
    /// The target assignment for the current group epoch hasn't been computed yet.
    Assigning,
    /// Some members don't have their full target assignment yet.
    Reconciling,
    /// Every member has its target assignment.
    Stable,
}

impl ConsumerGroupState {
    /// The state's name in Kafka's tools.
    pub fn name(self) -> &'static str {
        match self {
            ConsumerGroupState::Empty => "Empty",
            ConsumerGroupState::NotReady => "NotReady",
            ConsumerGroupState::Assigning => "Assigning",
            ConsumerGroupState::Reconciling => "Reconciling",
            ConsumerGroupState::Stable => "Stable",
        }
    }
}

/// The protocol that a group uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GroupProtocol {
    /// The group's leader computes the assignment.
    Classic,
    /// The coordinator computes the assignment (KIP-848).
    Consumer,
    /// Members share their partitions, and acquire single records (KIP-932).
    Share,
    /// The coordinator assigns the tasks of a Kafka Streams application (KIP-1071).
    Streams,
}

impl GroupProtocol {
    /// The protocol's name in Kafka's tools.
    pub fn name(self) -> &'static str {
        match self {
            GroupProtocol::Classic => "classic",
            GroupProtocol::Consumer => "consumer",
            GroupProtocol::Share => "share",
            GroupProtocol::Streams => "streams",
        }
    }
}
