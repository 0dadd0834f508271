//! The inputs and outputs of the supervisor's core.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use super::{Asleep, Question};
use crate::metadata::alter_partition::IsrChange;
use crate::metadata::{BrokerEpoch, Partition, TopicConfig};
use crate::replica::Protection;
use klamm_model::{BrokerId, LeaderEpoch, LogSummary, PartitionId, TopicId};

/// What happens to the data of a partition that no longer has a replica here.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cleanup {
    /// Its topic is deleted, or other brokers have the data by now (`docs/internals/adr/0013-reassignment.md`).
    DeleteData,
    /// The metadata don't prove that the data isn't needed any more.
    KeepData,
}

/// The last user of a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LastUser {
    /// The broker's last run. It has left a mark if it ended cleanly.
    LastRun,
    /// A replica of this run, which has closed the log.
    Replica,
    /// A replica of this run, which died.
    DeadReplica,
    /// A replica of this run whose log was reported as corrupt. The log is put aside, and an empty one is created.
    CorruptReplica,
}

/// What to do about a log that is missing although it should exist, or that is shorter than it was.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IfLost {
    /// Return an error: [`OpenError::Missing`] or [`OpenError::Corrupt`].
    Refuse,
    /// Continue with what is left of it, or with an empty log.
    BeginEmpty,
}

/// Why a log could not be opened.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OpenError {
    /// The log should exist, but doesn't.
    Missing(String),
    /// Data that was once on disk isn't intact any more.
    Corrupt(String),
    /// The disk is full or fails, or the component that opens the log does. A later attempt may succeed.
    Unavailable(String),
    /// The log is corrupt and can't be put aside, so its disk isn't fit for the log (ADR 0006).
    QuarantineFailed(String),
}

/// A replica's role in its partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// It appends what producers send, and pushes it to the followers.
    Leader,
    /// It writes what the leader pushes.
    Follower,
}

impl Role {
    pub(super) fn of(node: BrokerId, partition: &Partition) -> Role {
        match partition.leader == node {
            true => Role::Leader,
            false => Role::Follower,
        }
    }
}

/// The metadata of a replica's partition.
#[derive(Clone, Debug, PartialEq)]
pub struct Assignment {
    /// The partition's entry in the metadata.
    pub partition: Partition,
    /// The topic's configs, with the broker's defaults where the topic has none.
    pub config: Arc<TopicConfig>,
    /// What the replica keeps as a follower.
    pub protection: Protection,
}

impl Assignment {
    /// The partition's leader epoch.
    pub fn epoch(&self) -> LeaderEpoch {
        self.partition.leader_epoch
    }
}

/// The local replica that a supervisor finds for a partition that is new to it. `restarts` is how often the partition's
/// replica has been rebuilt here.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExistingReplica {
    /// There was no replica so far, and its log has no files.
    New,
    /// There was no replica in this run of the broker. An earlier one may have left a summary of the log.
    Stored(Option<LogSummary>),
    /// A replica that the previous supervisor has left asleep.
    Asleep {
        /// `None` if its log wasn't opened yet.
        summary: Option<LogSummary>,
        /// Whether it has to wake up.
        is_needed: bool,
        /// The count continues from here.
        restarts: u64,
    },
    /// A replica that the previous supervisor has told to sleep. The outcome is reported to this one.
    FallingAsleep {
        /// Its current role.
        role: Role,
        /// The count continues from here.
        restarts: u64,
    },
    /// A replica that the previous supervisor has left running.
    Running {
        /// Its current role, which may differ from the one in the metadata.
        role: Role,
        /// The count continues from here.
        restarts: u64,
    },
    /// The previous supervisor could not open the log.
    Offline {
        /// The count continues from here.
        restarts: u64,
    },
    /// There is a place for a replica, but none runs in it. The last one was started `age` ago. A sleeping leader with an
    /// undecided proposal counts as dead too, since a new leader epoch is the only way to cancel that.
    Dead {
        /// The count continues from here.
        restarts: u64,
        /// The time since the last replica was started.
        age: Duration,
    },
}

/// An action that the actor has to carry out.
#[derive(Clone, Debug, PartialEq)]
pub enum Effect {
    /// Open the log after a delay, and report [`Supervision::opened`](super::Supervision::opened) with these
    /// `restarts`.
    Open {
        /// The partition whose log is opened.
        id: PartitionId,
        /// To be reported with the outcome.
        restarts: u64,
        /// The settings that the log is opened with.
        config: Arc<TopicConfig>,
        /// Determines what recovery checks: a log that was closed cleanly needs the least.
        last_user: LastUser,
        /// What to do if the log is missing or corrupt.
        if_lost: IfLost,
        /// Zero at first, and longer after each failure.
        after: Duration,
    },
    /// Start a replica on the log that was opened.
    Start {
        /// The partition that gets a replica.
        id: PartitionId,
        /// The replica's initial role.
        role: Role,
        /// The replica reports this number when it dies.
        restarts: u64,
        /// The metadata that the replica starts with.
        assignment: Assignment,
    },
    /// Stop the replica cleanly, and report [`Supervision::released`](super::Supervision::released) with these
    /// `restarts`.
    Release {
        /// The partition whose replica is stopped.
        id: PartitionId,
        /// To be reported with the outcome.
        restarts: u64,
    },
    /// Send the replica the current metadata of its partition.
    Update {
        /// The partition whose replica is updated.
        id: PartitionId,
        /// The current metadata, in which the replica has the role that it already runs in.
        assignment: Assignment,
    },
    /// Mark the partition as unavailable.
    TakeOffline {
        /// The partition whose log can't be opened.
        id: PartitionId,
        /// For the broker's log, and for the partition's status.
        reason: String,
    },
    /// Ask the controller to elect another in-sync replica as leader, since this one can't open its log. The request is
    /// repeated with each failed attempt.
    StepDown {
        /// The partition that needs another leader.
        id: PartitionId,
    },
    /// Mark the replica as lost, and as being restarted.
    MarkRestarting {
        /// The partition whose replica has died.
        id: PartitionId,
    },
    /// Ask the controller, after a delay, for the epoch that follows `seen`. If that fails, report
    /// [`Supervision::epoch_refused`](super::Supervision::epoch_refused), unless the metadata have moved on.
    RaiseEpoch {
        /// The partition whose leader has died.
        id: PartitionId,
        /// The epoch in which the dead replica led.
        seen: LeaderEpoch,
        /// Zero at first; longer after each death that soon follows another, and after each refusal.
        after: Duration,
    },
    /// Find out what can be done about a damaged log, and report [`Supervision::examined`](super::Supervision::examined).
    /// Repeated examinations are to be spaced out.
    Examine {
        /// The partition whose log is damaged.
        id: PartitionId,
    },
    /// Ask the controller, after a delay, to stop counting on this partition's log. If it refuses, report
    /// [`Supervision::give_up_refused`](super::Supervision::give_up_refused).
    GiveUpLog {
        /// The partition whose log is corrupt.
        id: PartitionId,
        /// Zero at first, then the interval between two attempts.
        after: Duration,
    },
    /// Stop the replica, if there is one, then handle the data as `cleanup` says, and forget the partition.
    Close {
        /// The partition that no longer has a replica here.
        id: PartitionId,
        /// What to do with the data after the replica has closed its log.
        cleanup: Cleanup,
    },
    /// Handle the data of a closed log as `cleanup` says. If it is deleted, report
    /// [`Supervision::cleaned_up`](super::Supervision::cleaned_up).
    CleanUp {
        /// The partition whose log is closed.
        id: PartitionId,
        /// Whether its data is deleted.
        cleanup: Cleanup,
    },
    /// Hold the replica's next messages, and let it close its log if it has nothing to do. Report
    /// [`Supervision::fell_asleep`](super::Supervision::fell_asleep) with these `restarts`.
    Sleep {
        /// The partition whose replica is idle.
        id: PartitionId,
        /// To be reported with the outcome.
        restarts: u64,
    },
    /// The replica has no actor until it is woken. Answer requests from this state, or hold them.
    ShowAsleep {
        /// The partition whose replica sleeps.
        id: PartitionId,
        /// As of the current metadata.
        asleep: Asleep,
    },
    /// Send each broker its questions, and report [`Supervision::compared`](super::Supervision::compared).
    Compare(BTreeMap<BrokerId, Vec<Question>>),
    /// Send the controller these ISRs of sleeping leaders after a delay, and report
    /// [`Supervision::proposed`](super::Supervision::proposed).
    ProposeIsrs {
        /// Of this broker.
        broker_epoch: BrokerEpoch,
        /// One for each partition.
        proposals: Vec<IsrChange>,
        /// Zero, unless they are repeated.
        after: Duration,
    },
    /// Publish the current replicas and configs of these topics
    /// ([`Supervision::published`](super::Supervision::published)), and notify the waiting requests.
    Publish(Vec<TopicId>),
    /// Notify the requests that wait for a replica, so that they check again.
    NotifyWaiters,
    /// Report that all logs are closed, or that some could not be closed cleanly.
    AllClosed {
        /// False if a log is offline or lost, or could not be closed. Then the next start has to run recovery.
        well: bool,
    },
}
