//! The ISR that a leader proposes.

use super::LeaderReplica;
use crate::replica::{Membership, Released};
use klamm_model::{BrokerId, LeaderEpoch, Uptime};

/// The ISR that the leader asks the controller for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IsrProposal {
    /// The epoch in which this replica leads.
    pub leader_epoch: LeaderEpoch,
    /// The partition epoch that the proposal is based on.
    pub partition_epoch: i32,
    /// The proposed ISR, including this leader.
    pub isr: Vec<BrokerId>,
}

impl<P> LeaderReplica<P> {
    /// The ISR to ask the controller for, if it differs from the metadata's and no other proposal is pending. It
    /// excludes followers that have lagged for too long, and adds those that have caught up, if `may_join` allows it. A
    /// proposed follower counts for the high watermark at once, so one that is about to leave would hold up all
    /// commits.
    pub fn propose_isr(
        &mut self,
        lag_max_ms: i64,
        now: Uptime,
        may_join: impl Fn(&Membership, BrokerId) -> bool,
    ) -> Option<IsrProposal> {
        if self.proposed.is_some() {
            return None;
        }
        let in_sync = &self.membership.in_sync;
        let belongs = |id: &BrokerId| {
            if *id == self.node {
                return true;
            }
            let Some(follower) = self.followers.iter().find(|follower| follower.id == *id) else {
                return false;
            };
            let lags = follower.lags(self.rule, self.log_end, lag_max_ms, now);
            match in_sync.contains(id) {
                true => !lags,
                false => {
                    may_join(&self.membership, *id)
                        && !lags
                        && follower.may_join(self.rule, self.high_watermark, self.epoch_start)
                }
            }
        };
        let isr: Vec<BrokerId> = (self.membership.replicas.iter().copied())
            .filter(belongs)
            .collect();
        let is_same = isr.len() == in_sync.len() && isr.iter().all(|id| in_sync.contains(id));
        if is_same {
            return None;
        }
        let proposal = IsrProposal {
            leader_epoch: self.epoch,
            partition_epoch: self.membership.partition_epoch,
            isr,
        };
        self.proposed = Some(proposal.clone());
        Some(proposal)
    }

    /// The current ISR as a proposal. If the controller accepts it, this replica is still the leader.
    pub fn unchanged_isr(&self) -> IsrProposal {
        IsrProposal {
            leader_epoch: self.epoch,
            partition_epoch: self.membership.partition_epoch,
            isr: self.membership.in_sync.clone(),
        }
    }

    /// The proposed ISR, until it is refused or the metadata have changed.
    pub fn proposed(&self) -> Option<&IsrProposal> {
        self.proposed.as_ref()
    }

    /// The controller has definitely refused the proposed ISR. If the outcome is unknown, the proposal is kept, and
    /// repeated unchanged.
    pub fn isr_refused(&mut self) -> Released<P> {
        self.proposed = None;
        self.advance()
    }
}
