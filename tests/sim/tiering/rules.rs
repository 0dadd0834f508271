//! The invariants, and the ways to break them on purpose. All switches are in the models, none in the broker.

/// What must hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Invariant {
    /// Each committed record that is neither deleted nor expired is in the committed manifest or on all in-sync replicas.
    NothingLost,
    /// The committed manifest has no gaps or overlaps. Its objects exist, and have the committed records and their epochs.
    ManifestIsTrue,
    /// A deposed leader commits nothing. While a topic is tiered, neither its start nor its remote end decreases.
    LeadersAreFenced,
    /// No replica tells a consumer that a record is deleted while the cluster has to keep it.
    ConsumersSkipNothing,
    /// In both tiers, readers of committed records skip the aborted ones and no others.
    AbortedAreHidden,
    /// A seeded replica that has caught up has its leader's producers and epoch, also after a power loss.
    SeedsAreComplete,
    /// Once the faults end, the bucket gets all records, and keeps only what the manifest needs.
    BucketSettles,
    /// A restore at any moment gives a prefix of the committed records.
    RestoresArePrefixes,
}

/// A rule that isn't kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Broken {
    /// Local retention deletes what isn't uploaded.
    RetentionIgnoresPointer,
    /// A leader that lacks uploaded records gives their offsets to others.
    NoRecovery,
    /// Objects are collected while they can still be committed.
    UncommittedIsGarbage,
    /// The controller doesn't compare a commit's leader epoch.
    AnyEpochCommits,
    /// Uploads go to the high watermark.
    OpenTransactionsUploaded,
    /// An object lists only the aborted transactions whose markers it has.
    LaterMarkersIgnored,
    /// A follower that doesn't know of a manifest takes its own start for the log's.
    FollowerTrustsItsStart,
    /// A new replica begins without producers.
    NoSeed,
    /// The snapshot of the producers at the local start isn't synced.
    SnapshotNotSynced,
    /// A leader collects only the garbage of its own epoch.
    OnlyOwnGarbage,
    /// A manifest is written before its objects.
    ManifestFirst,
}

impl Broken {
    /// Each rule with the invariant whose check must find it, and a seed with which it does.
    pub const ALL: [(Broken, Invariant, u64); 11] = [
        (Broken::RetentionIgnoresPointer, Invariant::NothingLost, 1),
        (Broken::NoRecovery, Invariant::NothingLost, 9),
        (Broken::UncommittedIsGarbage, Invariant::ManifestIsTrue, 1),
        (Broken::AnyEpochCommits, Invariant::LeadersAreFenced, 1),
        (
            Broken::OpenTransactionsUploaded,
            Invariant::AbortedAreHidden,
            1,
        ),
        (Broken::LaterMarkersIgnored, Invariant::AbortedAreHidden, 1),
        (
            Broken::FollowerTrustsItsStart,
            Invariant::ConsumersSkipNothing,
            21,
        ),
        (Broken::NoSeed, Invariant::SeedsAreComplete, 1),
        (Broken::SnapshotNotSynced, Invariant::SeedsAreComplete, 7),
        (Broken::OnlyOwnGarbage, Invariant::BucketSettles, 1),
        (Broken::ManifestFirst, Invariant::RestoresArePrefixes, 7),
    ];

    pub fn invariant(self) -> Invariant {
        let own = Broken::ALL.into_iter().find(|(broken, ..)| *broken == self);
        own.expect("each rule is listed").1
    }
}
