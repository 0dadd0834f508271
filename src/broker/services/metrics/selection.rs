//! Which partitions get series of their own. Each takes about 750 bytes of a scrape.

use std::collections::HashSet;

use klamm_actors::partition::Directory;
use klamm_actors::status::State;
use klamm_model::PartitionId;

/// The most replicas of a node that are reported one by one.
const REPORTED_MAX: usize = 10_000;

/// All partitions, or on a node with too many replicas those that are awake, in the order of their ids.
pub struct Selection(Option<HashSet<PartitionId>>);

impl Selection {
    pub fn of(directory: &Directory) -> Selection {
        if directory.partitions().nth(REPORTED_MAX).is_none() {
            return Selection(None);
        }
        let awake = directory
            .partitions()
            .filter(|it| it.status().state() != State::Sleeping);
        let mut ids = Vec::from_iter(awake.map(|it| it.id()));
        ids.sort_unstable();
        Selection(Some(ids.into_iter().take(REPORTED_MAX).collect()))
    }

    pub fn contains(&self, id: PartitionId) -> bool {
        self.0.as_ref().is_none_or(|ids| ids.contains(&id))
    }
}
