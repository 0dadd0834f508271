//! Cancels the moves to a disk that has filled up since they began.

use super::Balancer;
use crate::metadata::reassign::Reassignment;
use klamm_model::{BrokerId, PartitionId, TopicPartition, Uptime};

/// A move that should end, so that the partition keeps its former replicas.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cancellation {
    /// The partition that is moving.
    pub partition: TopicPartition,
    /// The broker that has no room for it.
    pub broker: BrokerId,
    /// How full that broker's disk is.
    pub disk_percent: u64,
}

impl Cancellation {
    /// The reassignment that carries it out.
    pub fn reassignment(&self) -> Reassignment {
        Reassignment {
            partition: self.partition.clone(),
            replicas: None,
        }
    }
}

impl Balancer {
    /// The moves to cancel after a round of reports. The balancer's own end above `disk_percent_max`. Repairs, and moves
    /// that an operator or an earlier controller began, end only when the disk takes no more records.
    pub fn cancellations(&self, now: Uptime) -> Vec<Cancellation> {
        let moving = self.moving.iter().filter(|_| self.is_on());
        moving
            .filter_map(|id| self.cancellation(*id, now))
            .collect()
    }

    fn cancellation(&self, id: PartitionId, now: Uptime) -> Option<Cancellation> {
        let partition = self.image.partition(id)?;
        // Additional replicas are wanted whenever there is room again, and a complete copy is never given up.
        let adding = &partition.adding_replicas;
        if partition.removing_replicas.is_empty()
            || adding.iter().any(|it| partition.isr.contains(it))
        {
            return None;
        }
        let is_optional = self.optional_moves.get(&id) == Some(&partition.target_replicas());
        let (broker, disk_percent) = adding.iter().find_map(|broker| {
            let since = now + -self.settings.interval_ms;
            let percent = self
                .loads
                .disk(self.image.broker(*broker)?, since)?
                .percent_with(0);
            let is_too_full =
                percent >= 100 || (is_optional && percent > self.settings.disk_percent_max);
            is_too_full.then_some((*broker, percent))
        })?;
        Some(Cancellation {
            partition: self.image.name_of(id)?,
            broker,
            disk_percent,
        })
    }
}
