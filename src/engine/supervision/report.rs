//! What this node tells the controller about its log of a partition without a leader (ADR 0054).

use super::close::End;
use super::replica::Phase;
use super::{Role, Supervision};
use crate::metadata::Partition;
use crate::metadata::recover_partition::LogReport;
use klamm_model::{BrokerId, Offset, PartitionId};

/// The supervisor's part of a report.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reporting {
    /// The replica sleeps, or can't open its log.
    Complete(LogReport),
    /// The running follower has to add its log.
    AskFollower(LogReport),
}

impl Supervision {
    /// `None` if it isn't known yet, for example because the log is being opened.
    pub fn report(&self, id: PartitionId) -> Option<Reporting> {
        let partition = self.image.partition(id)?;
        if partition.leader != BrokerId::NONE || self.end != End::NotYet {
            return None;
        }
        let mut report = LogReport {
            broker: self.node,
            incarnation: self.incarnation,
            leader_epoch: partition.leader_epoch,
            has_stayed_up: self.eligible_in_this_run.contains(&id),
            log: None,
            damaged_end: Offset::ZERO,
        };
        if let Some(sleeper) = self.sleepers.get(&id) {
            report.log = Some(sleeper.summary?.into());
            return Some(Reporting::Complete(report));
        }
        let replica = self.replicas.get(&id)?;
        match replica.phase {
            Phase::Running(Role::Follower) => Some(Reporting::AskFollower(report)),
            Phase::Lost | Phase::Offline => Some(Reporting::Complete(report)),
            Phase::Opening if replica.failures > 0 => Some(Reporting::Complete(report)),
            _ => None,
        }
    }

    /// A partition has changed.
    pub(super) fn track_eligibility(
        &mut self,
        id: PartitionId,
        before: Option<&Partition>,
        now: &Partition,
    ) {
        if !now.eligible_leaders.contains(&self.node) {
            self.eligible_in_this_run.remove(&id);
        } else if before.is_some_and(|it| it.isr.contains(&self.node)) {
            self.eligible_in_this_run.insert(id);
        }
    }
}
