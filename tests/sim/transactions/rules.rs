//! The invariants, and the ways to break them on purpose. All switches are in the models, none in the broker.

/// What must hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Invariant {
    /// S1: each marker has the outcome that the coordinator's log has committed for its transaction.
    MarkersAgree,
    /// S2: readers of committed records get a batch if its transaction has committed, and only then, on every leader.
    OneOutcome,
    /// S3: a batch is appended only while the coordinator has its partition in the transaction, and before the marker.
    /// No other transaction's marker ends it.
    BatchInTransaction,
    /// S4: the last stable offset never falls, and below it every batch has a committed marker.
    LastStableOffset,
    /// S5: the outcome that a producer is told is that of all its batches, and nothing commits unless it has asked for
    /// that. In version 2 an epoch has one outcome.
    AnswersAreTrue,
    /// S6: once a coordinator has written a marker, its predecessors write none for that producer in that partition.
    CoordinatorsAreFenced,
    /// S7: a group's offset is the last one in the log that counts, and is unstable while a transaction has another.
    Offsets,
    /// S8: after the faults every transaction ends within its timeout and a second, and each id can commit again.
    NothingHangs,
}

/// A rule that isn't kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Broken {
    /// Markers are sent before the decision is committed.
    MarkerBeforePrepare,
    /// A late or repeated marker ends whatever is open.
    AnyMarkerEnds,
    /// A confirmation counts although the transaction's marker has overtaken it.
    StaleConfirmationTaken,
    /// A leader doesn't ask the coordinator.
    NoVerification,
    /// A leader takes markers that were sent to an earlier one.
    MarkerForAnyLeader,
    /// The last stable offset passes markers that aren't committed.
    UncommittedMarkerCounts,
    /// A new leader forgets the open transactions.
    OpenProducerForgotten,
    /// Version 2: an EndTxn of the previous epoch is taken for one of the current epoch.
    LateEndTaken,
    /// Version 1: the coordinator can't tell connections apart.
    AnyConnectionEnds,
    /// A leader takes markers of any coordinator epoch.
    MarkerOfAnyCoordinator,
    /// Offsets of a transaction count at once.
    PendingOffsetCounts,
    /// Offsets of a transaction are applied at its marker, over later ones.
    MarkerDropsLaterCommit,
    /// `require_stable` is ignored.
    PendingOffsetIsStable,
    /// A repeated marker is refused, so its coordinator never completes (KAFKA-19999).
    RepeatedMarkerRefused,
    /// A new coordinator doesn't send the markers of decided transactions again.
    MarkersNotResumed,
}

impl Broken {
    /// Each rule with a seed that finds it.
    pub const PINNED: [(Broken, u64); 15] = [
        (Broken::MarkerBeforePrepare, 1),
        (Broken::AnyMarkerEnds, 1),
        (Broken::StaleConfirmationTaken, 5),
        (Broken::NoVerification, 1),
        (Broken::MarkerForAnyLeader, 83),
        (Broken::UncommittedMarkerCounts, 1),
        (Broken::OpenProducerForgotten, 1),
        (Broken::LateEndTaken, 21),
        (Broken::AnyConnectionEnds, 25),
        (Broken::MarkerOfAnyCoordinator, 2),
        (Broken::PendingOffsetCounts, 1),
        (Broken::MarkerDropsLaterCommit, 2),
        (Broken::PendingOffsetIsStable, 1),
        (Broken::RepeatedMarkerRefused, 1),
        (Broken::MarkersNotResumed, 1),
    ];

    /// The invariant whose check must find it. The others aren't reported meanwhile.
    pub fn invariant(self) -> Invariant {
        match self {
            Broken::MarkerBeforePrepare => Invariant::MarkersAgree,
            Broken::AnyMarkerEnds => Invariant::OneOutcome,
            Broken::StaleConfirmationTaken
            | Broken::NoVerification
            | Broken::MarkerForAnyLeader => Invariant::BatchInTransaction,
            Broken::UncommittedMarkerCounts | Broken::OpenProducerForgotten => {
                Invariant::LastStableOffset
            }
            Broken::LateEndTaken | Broken::AnyConnectionEnds => Invariant::AnswersAreTrue,
            Broken::MarkerOfAnyCoordinator => Invariant::CoordinatorsAreFenced,
            Broken::PendingOffsetCounts
            | Broken::MarkerDropsLaterCommit
            | Broken::PendingOffsetIsStable => Invariant::Offsets,
            Broken::RepeatedMarkerRefused | Broken::MarkersNotResumed => Invariant::NothingHangs,
        }
    }
}
