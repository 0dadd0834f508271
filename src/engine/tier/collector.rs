//! [`Collector`]: decides when a partition's folder is listed: after its uploads, and once in each scrub interval.
//!
//! It goes by the horizons as they were a while ago, so that readers of an earlier manifest can finish. What was garbage then
//! stays garbage, so even a deposed leader may delete it.

use std::collections::BTreeSet;
use std::sync::Arc;

use klamm_model::{Collect, PartitionId, Timestamp, TopicId, Uptime};

use super::{Horizon, Settings, View};
use crate::metadata::MetadataImage;

/// The order to list a partition's folder, which finds garbage and missing objects.
#[derive(Clone, Debug)]
pub struct Sweep {
    /// Whose folder.
    pub partition: PartitionId,
    /// With `None`, nothing may be deleted.
    pub horizon: Option<Horizon>,
    /// Deleting needs a later claim than this [count](super::Claims::count), or else a new one.
    pub deletes_after: Option<u64>,
}

pub struct Collector {
    /// The partitions of the next round.
    changed: BTreeSet<PartitionId>,
    /// Up to when the regular scrubs are in a round.
    scrubbed_to: Timestamp,
    /// The metadata from the beginning of the round.
    earlier: Arc<MetadataImage>,
    round: Round,
}

enum Round {
    Waiting {
        until: Uptime,
        due: BTreeSet<PartitionId>,
    },
    Sweeping {
        claims: u64,
        /// The topics whose objects a restore still needs.
        borrowed: BTreeSet<TopicId>,
    },
}

impl Collector {
    pub fn new(now: Timestamp) -> Collector {
        Collector {
            changed: BTreeSet::new(),
            scrubbed_to: now,
            earlier: Arc::default(),
            round: Round::Sweeping {
                claims: 0,
                borrowed: BTreeSet::new(),
            },
        }
    }

    /// Adds a partition to the next round.
    pub fn add(&mut self, partition: PartitionId) {
        self.changed.insert(partition);
    }

    /// Returns the partitions to sweep now. To be called while no sweep waits or runs, with the count of the node's claims.
    pub fn advance(
        &mut self,
        settings: &Settings,
        view: &View,
        claims: u64,
    ) -> BTreeSet<PartitionId> {
        if let Round::Waiting { until, due } = &mut self.round {
            if view.now.uptime < *until {
                return BTreeSet::new();
            }
            if !due.is_empty() {
                let (due, borrowed) = (
                    std::mem::take(due),
                    view.image.restore_sources().collect_set(),
                );
                self.round = Round::Sweeping { claims, borrowed };
                return due;
            }
        }
        let mut due = std::mem::take(&mut self.changed);
        due.extend(self.due_for_scrub(settings, view));
        due.extend(self.released(settings, view));
        (self.scrubbed_to, self.earlier) = (view.now.wall, view.image.clone());
        let until = view.now.uptime + settings.garbage_delay_ms;
        self.round = Round::Waiting { until, due };
        BTreeSet::new()
    }

    /// Each partition has its own time in the interval, which neither a restart nor an election changes.
    fn due_for_scrub(&self, settings: &Settings, view: &View) -> Vec<PartitionId> {
        const SPREAD: u64 = 0x9e37_79b9_7f4a_7c15;
        let interval = settings.scrub_interval_ms;
        let is_due = |id: &PartitionId| {
            let shift = (id.topic_id.0.as_u64_pair().0 ^ id.partition as u64).wrapping_mul(SPREAD)
                % interval;
            let period = |time: Timestamp| (time.0.unsigned_abs() + shift) / interval;
            period(self.scrubbed_to) != period(view.now.wall)
                && (view.image.partition(*id))
                    .is_some_and(|partition| partition.leader == settings.broker)
        };
        let uploaded = view.image.remote().logs().map(|(id, _)| id);
        uploaded.filter(is_due).collect()
    }

    /// The partitions whose manifest in the oldest restore point has changed since the last round.
    fn released(&self, settings: &Settings, view: &View) -> Vec<PartitionId> {
        let (before, now) = (self.earlier.remote(), view.image.remote());
        // A node that has just started can't tell, and leaves them to their next scrub.
        if [0, view.image.version()].contains(&self.earlier.version()) {
            return Vec::new();
        }
        let is_led = |id: &PartitionId| {
            (view.image.partition(*id)).is_some_and(|partition| partition.leader == settings.broker)
        };
        let changed = now
            .logs()
            .filter(|(id, log)| log.kept_from != before.log(*id).kept_from);
        changed.map(|(id, _)| id).filter(is_led).collect()
    }

    /// A borrowed partition is only checked, and comes again in the next round.
    pub fn sweep(&mut self, partition: PartitionId) -> Option<Sweep> {
        let Round::Sweeping { claims, borrowed } = &self.round else {
            return None;
        };
        let is_borrowed = borrowed.contains(&partition.topic_id);
        self.changed.extend(is_borrowed.then_some(partition));
        Some(Sweep {
            partition,
            horizon: (self.earlier.remote().horizon(partition)).filter(|_| !is_borrowed),
            deletes_after: Some(*claims),
        })
    }

    pub fn deadline(&self) -> Uptime {
        match self.round {
            Round::Waiting { until, .. } => until,
            Round::Sweeping { .. } => Uptime::NEVER,
        }
    }
}
