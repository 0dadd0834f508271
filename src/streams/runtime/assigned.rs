//! [`Assigned`]: a task that belongs to this instance, with its queues and its stores on disk.

use std::sync::Arc;
use std::time::Duration;

use klamm_client::{Consumer, GroupOffsets};
use klamm_model::{Offset, Timestamp};
use tokio::time::Instant;
use tokio_util::sync::DropGuard;

use super::backing::Backing;
use super::input::{InputQueue, Pause, feed};
use crate::task::{Delivery, Layout, Outbox, Stage, StoreId, Task};
use crate::{Counters, Result};

/// How often event time follows its bounds, and timers of the wall clock are checked.
pub const TICK_INTERVAL: Duration = Duration::from_millis(100);
/// After this long without input a worker may rest, and then waits as long at a time.
pub const REST_INTERVAL: Duration = Duration::from_secs(2);

/// After a crash or an aborted transaction, about this much of a busy changelog is read again.
const SAVE_INTERVAL: Duration = Duration::from_secs(30);

/// A stage and a partition.
pub type TaskId = (Stage, i32);

#[derive(Default)]
pub struct Assigned {
    /// Tables first.
    pub queues: Vec<InputQueue>,
    pub phase: Phase,
}

#[derive(Default)]
pub enum Phase {
    /// Some of its partitions belong to an instance with another version of the topology.
    #[default]
    Incomplete,
    Restoring {
        _cancels: DropGuard,
    },
    Running(Box<Running>),
}

pub struct Running {
    pub task: Task,
    backings: Vec<Backing>,
    /// Whether the open transaction has anything of this task.
    pub is_dirty: bool,
    ticked_at: Instant,
    saved_at: Instant,
}

impl Assigned {
    pub fn running(&mut self) -> Option<&mut Running> {
        match &mut self.phase {
            Phase::Running(running) => Some(running),
            _ => None,
        }
    }

    pub fn take_turn(&mut self, consumer: &Consumer, outbox: &mut Outbox) -> Result<Pause> {
        let Phase::Running(running) = &mut self.phase else {
            return Ok(Pause::Starved);
        };
        let task = &mut running.task;
        let is_tick_due = running.ticked_at.elapsed() >= TICK_INTERVAL;
        if task.state.needs_tick || is_tick_due {
            running.ticked_at = Instant::now();
            let now = Timestamp::now().0;
            for queue in &mut self.queues {
                queue.report_progress(task, now);
            }
            task.tick(now, outbox)?;
            running.is_dirty |= running.backings.iter().any(|it| it.needs_commit(now));
        }
        let pause = match task.state.needs_tick {
            true => Pause::Yielded,
            false => feed(task, &mut self.queues, outbox)?,
        };
        self.queues
            .iter_mut()
            .for_each(|queue| queue.pause_while_full(consumer));
        let has_results = !outbox.records.is_empty()
            || task.state.has_buffered
            || task
                .state
                .stores
                .iter()
                .any(|it| it.cache.has_unlogged_changes());
        // Offsets alone aren't urgent, and their commit could delay that of the next result.
        let has_offsets = (is_tick_due || pause == Pause::BeforeMalformed)
            && self.queues.iter().any(InputQueue::has_moved);
        running.is_dirty |= has_results || has_offsets;
        Ok(pause)
    }

    /// Adds the task's changelog records and offsets to a commit, if it has any news.
    ///
    /// Offsets that haven't moved are included too: through them the group refuses the transaction of a former owner, and makes
    /// the next owner wait for its outcome.
    pub fn prepare_commit(
        &mut self,
        now: i64,
        outbox: &mut Outbox,
        offsets: &mut GroupOffsets,
    ) -> Result {
        let has_moved = self.queues.iter().any(InputQueue::has_moved);
        if let Some(running) = self.running().filter(|it| it.is_dirty || has_moved) {
            running.is_dirty = true;
            running.task.log_changes(now, outbox)?;
            offsets.extend(
                self.queues
                    .iter()
                    .map(|it| ((it.topic.to_string(), it.partition), it.next)),
            );
        }
        Ok(())
    }

    /// `now` is that of [`Assigned::prepare_commit`]. Returns what the commit adds to the counters.
    pub fn committed(
        &mut self,
        now: i64,
        changelog_end: impl Fn(StoreId) -> Option<Offset>,
    ) -> Counters {
        let Some(running) = self.running().filter(|it| it.is_dirty) else {
            return Counters::default();
        };
        running.is_dirty = false;
        for Backing { id, checkpoint, .. } in &mut running.backings {
            checkpoint.offset = changelog_end(*id)
                .unwrap_or_default()
                .max(checkpoint.offset);
            checkpoint.complete_at = now;
        }
        let counters = std::mem::take(&mut running.task.state.counters);
        self.queues
            .iter_mut()
            .for_each(|queue| queue.committed = queue.next);
        counters
    }
}

impl Running {
    pub fn new(layout: &Arc<Layout>, id: TaskId, backings: Vec<Backing>) -> Result<Running> {
        let cache_of = |store| {
            backings
                .iter()
                .find(|it| it.id == store)
                .map(|it| it.disk.cache())
                .unwrap_or_default()
        };
        Ok(Running {
            task: Task::new(layout.clone(), id, Delivery::ThroughTopics, cache_of)?,
            backings,
            is_dirty: false,
            ticked_at: Instant::now(),
            saved_at: Instant::now(),
        })
    }

    pub fn cache_bytes(&self) -> usize {
        self.backings
            .iter()
            .map(|it| self.task.state.stores[it.id].cache.bytes())
            .sum()
    }

    pub fn is_save_due(&self) -> bool {
        self.saved_at.elapsed() >= SAVE_INTERVAL && self.backings.iter().any(Backing::needs_save)
    }

    /// Moves the caches' changes to the disk, and empties them.
    pub fn save(&mut self) -> Result {
        assert!(!self.is_dirty, "the disk must only get committed state");
        self.saved_at = Instant::now();
        for backing in &mut self.backings {
            let cache = &mut self.task.state.stores[backing.id].cache;
            if backing.needs_save() || cache.unsaved().next().is_some() {
                backing.save(cache.unsaved())?;
            }
            *cache = backing.disk.cache();
        }
        Ok(())
    }
}
