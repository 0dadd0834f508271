//! Times how long each replica takes to store the same records, so that a slow node is found ([`crate::health`]).
//!
//! A race begins with an append, and a leader runs one at a time.

use std::ops::Range;

use super::{LeaderReplica, Pace};
use crate::health::{Threshold, Waits};
use klamm_model::{BrokerId, Offset, Uptime};

/// How often a race that hasn't ended is counted.
const COUNT_INTERVAL_MS: i64 = 100;

pub(super) struct Race {
    offsets: Range<Offset>,
    begun: Uptime,
    counted_to: Uptime,
    runners: Vec<Runner>,
}

struct Runner {
    id: BrokerId,
    role: Role,
    /// The time that it took, or has taken so far.
    time_ms: i64,
    has_finished: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Role {
    Leader,
    InSync,
    /// A follower on a slow node. It is timed to tell when that node may return, and no commit waits for it.
    Outsider,
}

impl<P> LeaderReplica<P> {
    /// Begins a race for the records that were just appended, unless one is running.
    pub fn begin_race(&mut self, is_slow: impl Fn(BrokerId) -> bool, now: Uptime) {
        if self.race.is_some() || self.followers.is_empty() || self.log_end <= self.high_watermark {
            return;
        }
        let followers = self.followers.iter().filter_map(|follower| {
            let role = match self.membership.in_sync.contains(&follower.id) {
                true => Role::InSync,
                false if follower.pace() == Pace::Live && is_slow(follower.id) => Role::Outsider,
                false => return None,
            };
            Some((follower.id, role))
        });
        let runner = |(id, role)| Runner {
            id,
            role,
            time_ms: 0,
            has_finished: false,
        };
        self.race = Some(Race {
            offsets: self.high_watermark..self.log_end,
            begun: now,
            counted_to: now,
            runners: (followers.chain([(self.node, Role::Leader)]).map(runner)).collect(),
        });
    }

    /// Whether [`Self::time_race`] has anything to do.
    pub fn is_racing(&self) -> bool {
        self.race.is_some()
    }

    /// Notes which replicas have finished the race. Returns the waits that are due to be counted.
    pub fn time_race(&mut self, threshold: Threshold, now: Uptime) -> Vec<(BrokerId, Waits)> {
        let Some(mut race) = self.race.take() else {
            return Vec::new();
        };
        for runner in race
            .runners
            .iter_mut()
            .filter(|runner| !runner.has_finished)
        {
            runner.time_ms = now - race.begun;
            runner.has_finished = self.position_of(runner.id) >= Some(race.offsets.end);
        }
        let is_settled = |runner: &Runner| {
            runner.has_finished
                || (runner.role == Role::Outsider && race.is_late(runner, threshold))
        };
        let has_ended = race.runners.iter().all(is_settled);
        let mut waits = Vec::new();
        if has_ended || now - race.counted_to >= COUNT_INTERVAL_MS {
            let weight = (self.log_end - race.offsets.start) * (now - race.counted_to).max(1);
            let wait = |runner: &Runner| (runner.id, race.wait(runner, weight, threshold));
            waits.extend(race.runners.iter().map(wait));
            race.counted_to = now;
        }
        self.race = (!has_ended).then_some(race);
        waits
    }

    fn position_of(&self, replica: BrokerId) -> Option<Offset> {
        match self
            .followers
            .iter()
            .find(|follower| follower.id == replica)
        {
            Some(follower) => follower.position(self.rule),
            None => Some(self.own_position()),
        }
    }
}

impl Race {
    fn peers_of(&self, runner: &Runner) -> impl Iterator<Item = &Runner> + use<'_> {
        let id = runner.id;
        (self.runners.iter()).filter(move |peer| peer.id != id && peer.role != Role::Outsider)
    }

    fn is_late(&self, runner: &Runner, threshold: Threshold) -> bool {
        let peers_ms = self.peers_of(runner).map(|peer| peer.time_ms).max();
        peers_ms.is_some_and(|peers_ms| threshold.is_much_slower(runner.time_ms, peers_ms))
    }

    fn wait(&self, runner: &Runner, weight: i64, threshold: Threshold) -> Waits {
        let mut waits = Waits {
            total: weight.unsigned_abs(),
            longest_ms: runner.time_ms,
            ..Waits::default()
        };
        let is_only_follower = runner.role == Role::InSync
            && self.peers_of(runner).all(|peer| peer.role == Role::Leader);
        match self.is_late(runner, threshold) {
            true if is_only_follower => waits.unmatched = waits.total,
            true => waits.late = waits.total,
            false if threshold.is_reached_by(runner.time_ms) => waits.shared = waits.total,
            false => {}
        }
        waits
    }
}
