//! A worker rests while nothing but a new record can give it work soon. Its fetches then wait longer, it seldom ticks, and its tasks
//! announce no progress.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;

use super::Worker;
use super::rebalance::FETCH_WAIT;
use crate::Result;
use crate::runtime::assigned::{REST_INTERVAL, Running, TICK_INTERVAL};

/// After a rest, a task with several inputs needs their current ends. Those arrive without ending a poll.
const WAKING_INTERVAL: Duration = Duration::from_millis(2);

pub struct Rest {
    /// When it last got records or tasks.
    pub active_at: Instant,
    /// `None` while it rests.
    awake_since: Option<Instant>,
}

impl Rest {
    pub fn new() -> Rest {
        Rest {
            active_at: Instant::now(),
            awake_since: Some(Instant::now()),
        }
    }

    /// How long a poll may wait.
    pub fn poll_timeout(&self) -> Duration {
        match self.awake_since {
            None => REST_INTERVAL,
            Some(at) if at.elapsed() < TICK_INTERVAL => WAKING_INTERVAL,
            Some(_) => TICK_INTERVAL,
        }
    }
}

impl Worker {
    pub(super) fn rest_or_wake(&mut self) -> Result {
        let rests = self.can_rest()?;
        if rests != self.rest.awake_since.is_none() {
            self.rest.awake_since = (!rests).then(Instant::now);
            self.consumer
                .set_max_wait(if rests { REST_INTERVAL } else { FETCH_WAIT });
            self.running().for_each(|it| it.task.is_resting = rests);
        }
        Ok(())
    }

    /// For how long the quietest topic has had no records in any partition.
    fn longest_quiet_ms(&mut self) -> i64 {
        let mut topics = BTreeMap::new();
        for Running { task, .. } in self.running() {
            for source in task.layout.plan.sources_of(task.stage) {
                let shortest = topics.entry(source).or_insert(i64::MAX);
                *shortest = task.quiet_ms(source).min(*shortest);
            }
        }
        topics.into_values().max().unwrap_or(0)
    }

    fn can_rest(&mut self) -> Result<bool> {
        if self.rest.active_at.elapsed() < REST_INTERVAL || self.dirty_since.is_some() {
            return Ok(false);
        }
        let quiet_ms = self.longest_quiet_ms();
        for assigned in self.tasks.values_mut() {
            let has_input = assigned
                .queues
                .iter()
                .any(|it| it.has_backlog() || it.has_moved());
            if has_input
                || assigned
                    .running()
                    .map_or(Ok(true), |it| it.task.waits_for_time(quiet_ms))?
            {
                return Ok(false);
            }
        }
        // Another instance may have timers that wait for announcements.
        let layout = &self.topics.layout;
        let tasks: i32 = layout.plan.stages().map(|it| layout.tasks_of(it)).sum();
        let has_announcements = (0..layout.topics.len()).any(|it| layout.has_announcements(it));
        Ok(!has_announcements || self.tasks.len() == tasks as usize)
    }
}
