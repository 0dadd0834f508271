//! The metadata of a partition.

use serde::{Deserialize, Serialize};

use super::{BrokerEpoch, BrokerList};
use klamm_model::{BrokerId, LeaderEpoch, PartitionEpoch};

/// One partition. Its leader is [`BrokerId::NONE`] or one of the in-sync replicas (ISR). The ISR and the eligible
/// leader replicas (ELR, KIP-966) are disjoint subsets of the replicas.
///
/// An eligible leader has every committed record: it was in sync when the ISR fell below `min.insync.replicas`, and
/// nothing has been committed since. So the leader must follow this rule: **while there are eligible leaders, the high
/// watermark doesn't advance**, whatever value of `min.insync.replicas` the leader knows.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Partition {
    /// During a reassignment: the target replicas, followed by the ones to be removed.
    pub replicas: BrokerList,
    /// [`BrokerId::NONE`] while no replica can lead.
    pub leader: BrokerId,
    /// Increases at least with each new leader, and with each restart of the current one.
    pub leader_epoch: LeaderEpoch,
    /// The in-sync replicas. A record is committed when all of them have it.
    pub isr: BrokerList,
    /// The eligible leader replicas (ELR, KIP-966), in the order of `replicas`.
    pub eligible_leaders: BrokerList,
    /// Increases with each change of this entry (KIP-497).
    #[serde(default)]
    pub partition_epoch: PartitionEpoch,
    /// The last leader, if the partition has none now. It is the fallback if no replica is in sync or eligible.
    #[serde(default)]
    pub last_known_leader: BrokerId,
    /// The replicas that a reassignment adds (KIP-455).
    #[serde(default)]
    pub adding_replicas: BrokerList,
    /// The replicas that a reassignment removes once the added ones are in sync.
    #[serde(default)]
    pub removing_replicas: BrokerList,
    /// What is left of the times when no replica was in sync.
    #[serde(default, skip_serializing_if = "Outage::is_none")]
    pub outage: Outage,
    /// Whether an operator has chosen the replicas, so that the balancer leaves them alone.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_pinned: bool,
}

/// What a partition remembers of the times when too few of its replicas were in sync (ADR 0054). Zero stands for never.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outage {
    /// The last epoch whose leader was chosen by comparing logs.
    pub recovered_in: LeaderEpoch,
    /// The last epoch that began with an unclean election.
    pub unclean_in: LeaderEpoch,
    /// The run of a broker that had the last complete log, if that broker has since started with another disk.
    pub waits_for_disk_of: BrokerEpoch,
    /// The epoch in which the ISR last fell below its minimum. While there are eligible leaders, no later leader has
    /// committed anything.
    pub commits_ended_in: LeaderEpoch,
}

impl Outage {
    fn is_none(&self) -> bool {
        *self == Outage::default()
    }

    /// Whether every leader must have the records that were committed in this epoch, which may be unknown. An unclean
    /// election may have given up earlier ones.
    pub fn keeps(&self, epoch: Option<LeaderEpoch>) -> bool {
        epoch.unwrap_or_default() >= self.unclean_in
    }
}

impl Partition {
    /// Whether a reassignment of the partition is in progress (KIP-455).
    pub fn is_reassigning(&self) -> bool {
        !self.adding_replicas.is_empty() || !self.removing_replicas.is_empty()
    }

    /// The replicas that remain if the current reassignment is cancelled.
    pub fn original_replicas(&self) -> impl Iterator<Item = BrokerId> + '_ {
        let is_new = |id: &BrokerId| self.adding_replicas.contains(id);
        self.replicas.iter().copied().filter(move |id| !is_new(id))
    }

    /// The replicas that remain once the current reassignment is complete.
    pub fn target_replicas(&self) -> BrokerList {
        (self.replicas).filtered(|id| !self.removing_replicas.contains(id))
    }

    /// How many replicas must be in sync for a record to be committed, given the topic's `min.insync.replicas`. It is
    /// never more than the number of replicas, not counting those that a reassignment adds (KIP-966).
    pub fn min_in_sync(&self, min_insync_replicas: usize) -> usize {
        let settled = self.replicas.len() - self.adding_replicas.len().min(self.replicas.len());
        min_insync_replicas.min(settled).max(1)
    }
}
