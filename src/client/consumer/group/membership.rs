//! The state machine of a group member. It has no I/O: it gets responses and the time, and returns what to send.
//!
//! | phase | meaning | ends when |
//! |---|---|---|
//! | Unjoined | not a member, or the coordinator can't be reached | the backoff is over; then it joins |
//! | Joining | waits for the response to JoinGroup | all members have joined |
//! | Syncing | waits for the response to SyncGroup | the leader has assigned the partitions |
//! | FetchingOffsets | fetches the committed offsets of new partitions | they are known, or the group rebalances after an attempt has failed |
//! | Stable | reads its partitions | the group rebalances, or the application has given up revoked partitions |
//! | Idle | has left, as the application doesn't poll | the application polls |
//! | Ended | has left for good, or can't be a member | - |
//!
//! The application owns a partition from [`Event::Assigned`] to [`Event::Revoked`] or [`Event::Lost`], which it
//! handles at its next poll. It keeps revoked partitions until [`Membership::revocation_done`]. Only then does the
//! member rejoin, so no other member gets them earlier.

mod messages;
mod responses;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::time::Instant;

use super::TopicPartition;
use crate::consumer::ConsumerConfig;
use crate::consumer::failures::Failures;
use crate::{ClientConfig, ClientError};
pub(super) use messages::{Effect, Event, Identity, LeaderData};

/// Longer pauses would only delay a failover, and the requests are small.
const PAUSE_MAX: Duration = Duration::from_millis(250);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Unjoined(Instant),
    Joining,
    Syncing,
    FetchingOffsets(OffsetFetch),
    Stable,
    Idle,
    Ended,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum OffsetFetch {
    InFlight,
    /// Retry after a failure.
    RetryAt(Instant),
}

/// The part of the configuration that a membership needs.
#[derive(Clone, Debug)]
pub(super) struct MemberConfig {
    pub group_id: String,
    pub is_static: bool,
    pub is_cooperative: bool,
    pub heartbeat_interval: Duration,
    pub max_poll_interval: Duration,
    pub client: ClientConfig,
    pub consumer: ConsumerConfig,
}

/// The state of a member. It doesn't join while `revoking` isn't empty.
#[derive(Debug)]
pub(super) struct Membership {
    config: MemberConfig,
    phase: Phase,
    member_id: String,
    /// Whether a SyncGroup has succeeded with this id. Until then, the next coordinator may not know it.
    is_id_stored: bool,
    /// -1 if it isn't a member.
    generation: i32,
    owned: BTreeSet<TopicPartition>,
    added: BTreeSet<TopicPartition>,
    revoking: BTreeSet<TopicPartition>,
    /// Set when the group rebalances, or when this member has to trigger a rebalance.
    must_rejoin: bool,
    request_id: u64,
    heartbeat_at: Instant,
    heartbeat_in_flight: bool,
    /// When the member leaves unless it is polled; `None` during a poll.
    poll_deadline: Option<Instant>,
    failures: Option<Failures>,
    effects: Vec<Effect>,
}

impl Membership {
    /// Joins at the first [`Membership::advance`].
    pub(super) fn new(config: MemberConfig, now: Instant) -> Membership {
        Membership {
            poll_deadline: Some(now + config.max_poll_interval),
            config,
            phase: Phase::Unjoined(now),
            member_id: String::new(),
            is_id_stored: false,
            generation: -1,
            owned: BTreeSet::new(),
            added: BTreeSet::new(),
            revoking: BTreeSet::new(),
            must_rejoin: false,
            request_id: 0,
            heartbeat_at: now,
            heartbeat_in_flight: false,
            failures: None,
            effects: Vec::new(),
        }
    }

    /// The member's id and generation, if it is a member.
    pub(super) fn identity(&self) -> Option<Identity> {
        (self.generation >= 0).then(|| Identity {
            member_id: self.member_id.clone(),
            generation: self.generation,
        })
    }

    /// Whether the identity is about to change.
    pub(super) fn is_joining(&self) -> bool {
        matches!(self.phase, Phase::Joining | Phase::Syncing)
    }

    pub(super) fn is_ended(&self) -> bool {
        self.phase == Phase::Ended
    }

    /// Does what is due now, and returns what to send.
    pub(super) fn advance(&mut self, now: Instant) -> Vec<Effect> {
        if self.poll_deadline.is_some_and(|until| until <= now) {
            self.leave_until_polled();
        }
        match self.phase {
            Phase::Unjoined(until) if until <= now => self.prepare_to_join(),
            Phase::Stable if self.must_rejoin => self.prepare_to_join(),
            Phase::FetchingOffsets(OffsetFetch::RetryAt(_))
                if self.must_rejoin && self.revoking.is_empty() =>
            {
                self.join_without_added()
            }
            Phase::FetchingOffsets(OffsetFetch::RetryAt(at)) if at <= now => self.fetch_offsets(),
            _ => {}
        }
        if self.next_heartbeat().is_some_and(|at| at <= now)
            && let Some(identity) = self.identity()
        {
            self.heartbeat_in_flight = true;
            self.effects.push(Effect::Heartbeat(identity));
        }
        self.report_overdue(now);
        std::mem::take(&mut self.effects)
    }

    /// When something is due without an event.
    pub(super) fn wake_at(&self) -> Option<Instant> {
        let pause = match self.phase {
            Phase::Unjoined(until) if self.revoking.is_empty() => Some(until),
            Phase::FetchingOffsets(OffsetFetch::RetryAt(at)) => Some(at),
            _ => None,
        };
        let report_at = self.failures.as_ref();
        let report_at = report_at.and_then(|it| it.deadline(&self.config.consumer));
        let times = [pause, self.next_heartbeat(), self.poll_deadline, report_at];
        times.into_iter().flatten().min()
    }

    /// Heartbeats continue while the application gives up partitions. They aren't needed while the coordinator
    /// holds a JoinGroup or SyncGroup request.
    fn next_heartbeat(&self) -> Option<Instant> {
        let beats = matches!(self.phase, Phase::FetchingOffsets(_) | Phase::Stable);
        (beats && !self.heartbeat_in_flight).then_some(self.heartbeat_at)
    }

    /// Joins, but first revokes the partitions that the member must not keep.
    fn prepare_to_join(&mut self) {
        if !self.revoking.is_empty() {
            return;
        }
        if !self.config.is_cooperative && !self.owned.is_empty() {
            return self.revoke(self.owned.clone());
        }
        self.phase = Phase::Joining;
        self.must_rejoin = false;
        self.request_id += 1;
        self.effects.push(Effect::Join {
            request_id: self.request_id,
            member_id: self.member_id.clone(),
            generation: self.generation,
            owned: self.owned.clone(),
        });
    }

    /// Joins without the partitions whose offsets are still unknown, as an open transaction can withhold them for longer
    /// than a rebalance may take. The application hasn't got these partitions, so any member may have them at once.
    fn join_without_added(&mut self) {
        let added = std::mem::take(&mut self.added);
        self.owned.retain(|partition| !added.contains(partition));
        self.phase = Phase::Stable;
        self.prepare_to_join();
    }

    fn revoke(&mut self, partitions: BTreeSet<TopicPartition>) {
        self.request_id += 1;
        self.revoking = partitions.clone();
        let revoked = Event::Revoked(self.request_id, partitions);
        self.effects.push(Effect::Notify(revoked));
    }

    /// The application has given up the partitions of this revocation, and their offsets were committed if
    /// possible.
    pub(super) fn revocation_done(&mut self, request_id: u64) {
        if request_id == self.request_id && !self.revoking.is_empty() {
            let revoked = std::mem::take(&mut self.revoking);
            self.owned.retain(|partition| !revoked.contains(partition));
            self.must_rejoin = true;
        }
    }

    /// It applies after the next heartbeat.
    pub(super) fn set_heartbeat_interval(&mut self, interval: Duration) {
        self.config.heartbeat_interval = interval;
    }

    /// Sends a heartbeat at once, since a commit was refused: its response shows whether this is still a member.
    pub(super) fn heartbeat_now(&mut self, now: Instant) {
        self.heartbeat_at = now;
    }

    /// Rejoins, since the subscribed topics have changed and this member assigns their partitions.
    pub(super) fn topics_changed(&mut self) {
        self.must_rejoin = true;
    }

    /// The application has started a poll.
    pub(super) fn poll_started(&mut self, now: Instant) {
        self.poll_deadline = None;
        if self.phase == Phase::Idle {
            self.phase = Phase::Unjoined(now);
        }
    }

    /// The application's last poll has ended at this time.
    pub(super) fn poll_ended(&mut self, at: Instant) {
        if !matches!(self.phase, Phase::Idle | Phase::Ended) {
            self.poll_deadline = Some(at + self.config.max_poll_interval);
        }
    }

    /// Leaves the group, so that other members get the partitions. A static member stays until its session ends.
    fn leave_until_polled(&mut self) {
        log::warn!(
            "leaving group {} until the next poll: the consumer was not polled for {:?}",
            self.config.group_id,
            self.config.max_poll_interval
        );
        self.leave();
        self.lose_partitions();
        self.poll_deadline = None;
        self.phase = Phase::Idle;
    }

    /// Ends the membership for good.
    pub(super) fn end(&mut self) -> Vec<Effect> {
        self.leave();
        self.owned.clear();
        self.poll_deadline = None;
        self.failures = None;
        self.phase = Phase::Ended;
        std::mem::take(&mut self.effects)
    }

    fn leave(&mut self) {
        if !self.config.is_static && !self.member_id.is_empty() {
            let member_id = std::mem::take(&mut self.member_id);
            self.effects.push(Effect::Leave { member_id });
        }
        self.generation = -1;
    }

    /// Drops all partitions, as other members may own them.
    fn lose_partitions(&mut self) {
        self.generation = -1;
        self.request_id += 1;
        self.revoking.clear();
        self.added.clear();
        self.must_rejoin = false;
        let lost = std::mem::take(&mut self.owned);
        if !lost.is_empty() {
            self.effects.push(Effect::Notify(Event::Lost(lost)));
        }
    }

    /// Counts a failure, and returns the pause before the next attempt.
    fn failed(&mut self, now: Instant, error: ClientError) -> Duration {
        log::debug!(
            "a request to the coordinator of group {} failed: {error}",
            self.config.group_id
        );
        let failures = match &mut self.failures {
            Some(failures) => failures.add(error, now),
            None => (self.failures.insert(Failures::new(error, now))).count(),
        };
        self.config.client.backoff(failures).min(PAUSE_MAX)
    }

    fn fail(&mut self, error: ClientError) {
        self.leave();
        self.lose_partitions();
        self.poll_deadline = None;
        self.failures = None;
        self.phase = Phase::Ended;
        self.effects.push(Effect::Notify(Event::Failed(error)));
    }

    fn report_overdue(&mut self, now: Instant) {
        let config = &self.config.consumer;
        let is_over = |it: &&mut Failures| it.deadline(config).is_some_and(|at| at <= now);
        if let Some(failures) = self.failures.as_mut().filter(is_over) {
            let error = failures.report(now);
            self.effects.push(Effect::Notify(Event::Failed(error)));
        }
    }
}
