//! [`Agenda`]: the queue of a node's work in the bucket. Chores of one kind take turns, and a failed chore rests before its retry.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use klamm_model::{Backoff, PartitionId, Uptime};

/// The pauses between the attempts of a chore.
pub const RETRY_BACKOFF: Backoff =
    Backoff::new(Duration::from_millis(100), Duration::from_secs(10));

/// A task that is on the agenda at most once. What exactly it does is decided when its turn comes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Chore {
    /// Check that the bucket answers and is the cluster's, and tell the cluster.
    Register,
    /// Tell the cluster that this node's bucket is foreign.
    Withdraw,
    /// Do the partition's next [`Task`](super::Task).
    Transfer(PartitionId),
    /// Delete the partition's garbage, and look for missing objects.
    Scrub(PartitionId),
    /// Back up the metadata, or delete a backup that has lost its key.
    Snapshot,
    /// Delete the objects of deleted topics.
    Purge,
    /// Take a restore point.
    Point,
    /// List the restore points, and let old ones expire.
    Expiry,
}

/// Chores that share a limit.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Lane {
    Registration,
    Transfers,
    Scrubs,
    Snapshots,
    Purges,
    Points,
}

#[derive(Default)]
pub struct Agenda {
    /// All chores that wait, run or rest.
    backoffs: BTreeMap<Chore, Backoff>,
    queues: BTreeMap<Lane, Queue>,
    resting: BTreeSet<(Uptime, Chore)>,
}

#[derive(Default)]
struct Queue {
    waiting: VecDeque<Chore>,
    running: usize,
}

impl Chore {
    fn lane(self) -> Lane {
        match self {
            Chore::Register | Chore::Withdraw => Lane::Registration,
            Chore::Transfer(_) => Lane::Transfers,
            Chore::Scrub(_) => Lane::Scrubs,
            Chore::Snapshot | Chore::Expiry => Lane::Snapshots,
            Chore::Point => Lane::Points,
            Chore::Purge => Lane::Purges,
        }
    }
}

impl Lane {
    fn running_max(self) -> usize {
        match self {
            Lane::Transfers => 32,
            Lane::Scrubs => 4,
            Lane::Registration | Lane::Snapshots | Lane::Purges | Lane::Points => 1,
        }
    }
}

impl Agenda {
    /// Does nothing if the chore already waits, runs or rests.
    pub fn add(&mut self, chore: Chore) {
        if let Entry::Vacant(entry) = self.backoffs.entry(chore) {
            entry.insert(RETRY_BACKOFF);
            self.queue(chore).waiting.push_back(chore);
        }
    }

    /// Starts the first waiting chore of an open lane that has room.
    pub fn start(&mut self, now: Uptime, is_open: impl Fn(Lane) -> bool) -> Option<Chore> {
        while let Some(&(_, chore)) = self.resting.first().filter(|(until, _)| *until <= now) {
            self.resting.pop_first();
            self.queue(chore).waiting.push_back(chore);
        }
        let (_, queue) = self.queues.iter_mut().find(|(lane, queue)| {
            is_open(**lane) && queue.running < lane.running_max() && !queue.waiting.is_empty()
        })?;
        queue.running += 1;
        queue.waiting.pop_front()
    }

    /// Takes a running chore off the agenda.
    pub fn finish(&mut self, chore: Chore) {
        self.queue(chore).running -= 1;
        self.backoffs.remove(&chore);
    }

    /// Lets a running chore rest, and then wait for another turn.
    pub fn retry(&mut self, chore: Chore, now: Uptime) {
        self.queue(chore).running -= 1;
        let pause = self
            .backoffs
            .entry(chore)
            .or_insert(RETRY_BACKOFF)
            .next_delay();
        self.resting.insert((now + pause.as_millis() as i64, chore));
    }

    /// When the next rest ends.
    pub fn deadline(&self) -> Uptime {
        self.resting
            .first()
            .map_or(Uptime::NEVER, |(until, _)| *until)
    }

    pub fn is_busy(&self, lane: Lane) -> bool {
        (self.queues.get(&lane)).is_some_and(|queue| queue.running + queue.waiting.len() > 0)
    }

    pub fn len(&self) -> usize {
        self.backoffs.len()
    }

    fn queue(&mut self, chore: Chore) -> &mut Queue {
        self.queues.entry(chore.lane()).or_default()
    }
}
