//! The rules, each of which can be broken on purpose.

/// A rule that isn't kept. The number is that of the rule in the table of `main.rs`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Broken {
    Nothing,
    /// 1: a follower of a new leader cuts its log at its high watermark.
    TruncateByHighWatermark,
    /// 2: what a follower answers to the first look-up is taken for the common point.
    OneLookUp,
    /// 3: a follower takes pushes of leaders that were deposed.
    StalePushTaken,
    /// 3: a follower doesn't look whether a push continues its log.
    AnyPushFits,
    /// 3: what lies below the start of the leader's log is taken to agree.
    StartFitsAnything,
    /// 4: a leader counts what was acknowledged in any epoch.
    StaleAckTaken,
    /// 4: a leader goes by itself alone.
    AloneInSync,
    /// 4: a follower takes the leader's high watermark for its own.
    HighWatermarkAboveEnd,
    /// 5: whoever is there joins the ISR.
    JoinsBehind,
    /// 5: a member that shall leave the ISR doesn't count any more before it has.
    LeavesBeforeCommitted,
    /// 6: the high watermark goes on with too few in sync.
    BelowMinimum,
    /// 7: whoever is there is elected.
    UncleanElection,
    /// 8: a broker that was killed says that it has kept everything, though it doesn't sync.
    UncleanCountsAsClean,
    /// 8: the mark of a clean shutdown isn't removed at the start.
    CleanMarkStays,
    /// 9: the controller doesn't look in which life a member was found in sync.
    ProposalOfAnyLife,
    /// 9: a proposal that is made again names the lives of then.
    RetryInAnotherLife,
    /// 10: a follower says that it is on disk when it is written.
    AckBeforeSync,
    /// 14: a broker that has lost its log doesn't say so, and begins an empty one.
    LostLogBeginsEmpty,
    /// 15: a follower continues its log where the leader has removed a tombstone or a marker.
    AnyLogContinues,
    /// 15: a leader removes tombstones and markers that a follower lacks.
    DeletionsGoEarly,
    /// 16: a follower that has the leader's epoch says that it has the same log.
    AnyLogIsSame,
    /// 16: a sleeping leader takes a proposal for refused while it is on its way.
    WakesWhileProposing,
    /// 17: a replica that is moving away is deleted before its successor is in sync. Only found while a cluster grows.
    DeletedWhileMoving,
    /// 18: an eligible leader that has restarted is elected without a second one's answer.
    OwnWordCounts,
    /// 18: a broker's report of its log still counts after it has restarted.
    ReportOfAnyLife,
    /// 18: a follower reports records that aren't synced, and is taken to be in sync with them.
    UnsyncedLogReported,
    /// 19: a follower truncates committed records. Only found with two bad disks.
    FollowsAnyLeader,
    /// 20: a leader whose log has gone during its run doesn't tell the controller.
    MissingLogLeads,
    /// 21: a damaged record is replaced by whichever has its offset. Like the next, only found where records rot.
    AnyEpochRepairs,
    /// 22: a damaged log is given up because another replica is in sync, although that has damage too.
    GivenUpUnverified,
    /// 23: a damaged log counts as the second answer in an election. Like the next two, only found in an outage of its own.
    DamagedLogAnswers,
    /// 24: the log with the latest last epoch wins, although a later leader may have replaced that.
    LatestEpochWins,
    /// 25: a disk from before its broker's last run counts as that run's disk.
    EarlierDiskCounts,
}

impl Broken {
    /// The rules that an ordinary run can break, each with a seed that finds it.
    pub const PINNED: [(Broken, u64); 26] = [
        (Broken::TruncateByHighWatermark, 3_932),
        (Broken::OneLookUp, 170),
        (Broken::StalePushTaken, 56),
        (Broken::AnyPushFits, 4),
        (Broken::StartFitsAnything, 170),
        (Broken::StaleAckTaken, 50),
        (Broken::AloneInSync, 3_932),
        (Broken::HighWatermarkAboveEnd, 3_932),
        (Broken::JoinsBehind, 3_932),
        (Broken::LeavesBeforeCommitted, 5_408),
        (Broken::BelowMinimum, 3_932),
        (Broken::UncleanElection, 8_005),
        (Broken::UncleanCountsAsClean, 148),
        (Broken::CleanMarkStays, 148),
        (Broken::ProposalOfAnyLife, 3_932),
        (Broken::RetryInAnotherLife, 3_932),
        (Broken::AckBeforeSync, 455),
        (Broken::LostLogBeginsEmpty, 37),
        (Broken::AnyLogContinues, 30),
        (Broken::DeletionsGoEarly, 120),
        (Broken::AnyLogIsSame, 8),
        (Broken::WakesWhileProposing, 84),
        (Broken::OwnWordCounts, 17),
        (Broken::ReportOfAnyLife, 430),
        (Broken::UnsyncedLogReported, 8_005),
        (Broken::MissingLogLeads, 41),
    ];
}
