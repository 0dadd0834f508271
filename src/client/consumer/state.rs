//! The state that a consumer shares with its fetches: the assigned partitions, how far each was fetched, and the
//! records that wait for a poll.
//!
//! Partitions take turns, as in Kafka's fetcher. One that got records moves to the end of the next fetch, and a
//! poll returns a batch of each in turn. Fetched records belong to their partition, so a seek, a reset or an error
//! of one partition doesn't affect the others.

mod partition;
mod progress;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use tokio::time::Instant;

use super::budget::Reservation;
use super::failures::Failures;
use super::fetched::{Fetched, RawBatch, Scan};
use super::{ConsumerConfig, OffsetReset, TopicPartition};
use crate::cluster::is_stale_metadata;
use crate::{ClientConfig, ClientError};
use klamm_model::{BrokerId, ErrorCode, Offset, TopicId};
use klamm_record::RecordError;

use partition::{Assigned, Phase};
pub(super) use partition::{Ends, Needs};
use progress::Progress;
pub(super) use progress::UpTo;

pub(super) type Key = TopicPartition;

#[derive(Debug, Default)]
pub(super) struct State {
    partitions: BTreeMap<Key, Assigned>,
    /// Partitions with something to poll, in the order of their turns, each once.
    ready: VecDeque<Key>,
    /// Partitions that were polled since the last [`State::complete_poll`].
    handed_out: Vec<Key>,
    /// Whether a partition was removed with records that await a commit, since the last rewind.
    has_lost_records: bool,
    last_generation: u64,
    fetch_count: u64,
}

/// A partition with what it needs next.
#[derive(Debug, Clone)]
pub(super) struct PartitionRequest {
    pub key: Key,
    pub generation: u64,
    pub from: Offset,
    pub topic_id: TopicId,
    pub needs: Needs,
    /// The replica to read from instead of the leader.
    pub preferred_replica: Option<BrokerId>,
    pub is_at_end: bool,
}

/// The next partition's result for a poll.
#[derive(Debug)]
pub(super) enum Ready {
    Batch(RawBatch),
    Error(Key),
}

impl State {
    /// Reads a partition from this offset on, whatever its position was.
    pub(super) fn start_at(&mut self, key: Key, from: Offset) {
        self.remove(&key);
        self.last_generation += 1;
        let assigned = Assigned {
            generation: self.last_generation,
            fetch_from: from,
            progress: Progress::at(from),
            topic_id: TopicId::NONE,
            ends: None,
            phase: Phase::Idle,
            needs: Needs::Records,
            preferred_replica: None,
            last_fetched: 0,
            failures: None,
            fetched: VecDeque::new(),
            error: None,
            is_queued: false,
            is_paused: false,
        };
        self.partitions.insert(key, assigned);
    }

    pub(super) fn remove(&mut self, key: &Key) {
        if self.partitions.remove(key).is_some() {
            self.ready.retain(|ready| ready != key);
        }
    }

    pub(super) fn is_assigned(&self, key: &Key) -> bool {
        self.partitions.contains_key(key)
    }

    pub(super) fn position(&self, key: &Key) -> Option<Offset> {
        let position = self.partitions.get(key)?.position();
        Some(position).filter(|position| *position >= Offset::ZERO)
    }

    pub(super) fn ends(&self, key: &Key) -> Option<Ends> {
        self.partitions.get(key)?.ends
    }

    /// Returns whether it was paused before.
    pub(super) fn set_paused(&mut self, key: &Key, is_paused: bool) -> bool {
        let assigned = self.partitions.get_mut(key);
        assigned.is_some_and(|it| std::mem::replace(&mut it.is_paused, is_paused))
    }

    /// Whether `poll` has returned all that could be read at the last fetches.
    pub(super) fn is_read(&self) -> bool {
        self.partitions.values().all(Assigned::is_read)
    }

    /// The partitions that need a request now, those that have waited longest first.
    pub(super) fn due(&self, now: Instant) -> Vec<PartitionRequest> {
        let due = self.partitions.iter().filter(|(_, it)| it.is_due(now));
        let mut due: Vec<_> = due.collect();
        due.sort_by_key(|(_, assigned)| assigned.last_fetched);
        due.into_iter()
            .map(|(key, assigned)| PartitionRequest {
                key: key.clone(),
                generation: assigned.generation,
                from: assigned.fetch_from,
                topic_id: assigned.topic_id,
                needs: assigned.needs,
                preferred_replica: assigned.preferred_replica_at(now),
                is_at_end: assigned.phase == Phase::AtEnd,
            })
            .collect()
    }

    /// When something is due without an event: the end of a backoff, or an error to report. Requests that are due
    /// but not started wait for the budget or for a running fetch, whose end is an event.
    pub(super) fn wake_at(&self, now: Instant, config: &ConsumerConfig) -> Option<Instant> {
        let pauses = self.partitions.values().filter_map(|it| match it.phase {
            Phase::Backoff(until) if until > now => Some(until),
            _ => None,
        });
        let ends = self
            .partitions
            .values()
            .filter_map(|it| it.report_at(config));
        pauses.chain(ends).min()
    }

    /// The partition, if it still waits for the response to this request.
    fn requested(&mut self, request: &PartitionRequest) -> Option<&mut Assigned> {
        let assigned = self.partitions.get_mut(&request.key)?;
        let is_it = assigned.generation == request.generation && assigned.phase == Phase::Requested;
        is_it.then_some(assigned)
    }

    /// Marks the partition's request as started.
    pub(super) fn begin(&mut self, request: &PartitionRequest) {
        let assigned = self.partitions.get_mut(&request.key);
        if let Some(assigned) = assigned.filter(|it| it.generation == request.generation) {
            assigned.phase = Phase::Requested;
        }
    }

    /// Adds the fetched records of one partition.
    pub(super) fn add_fetched(
        &mut self,
        request: &PartitionRequest,
        ends: Ends,
        mut scan: Scan,
        reservation: &Arc<Reservation>,
    ) {
        let last_fetched = self.fetch_count + 1;
        let Some(assigned) = self.requested(request) else {
            return;
        };
        assigned.failures = None;
        assigned.topic_id = request.topic_id;
        assigned.ends = Some(ends);
        assigned.fetch_from = scan.next;
        // Also clears a retriable error that wasn't polled yet, as it is resolved.
        assigned.error = scan
            .error
            .take()
            .map(|error| corrupt(&request.key, scan.next, Offset::NONE, error));
        let is_empty = scan.batches.is_empty();
        assigned.phase = match (&assigned.error, is_empty) {
            (Some(_), _) => Phase::Halted,
            (None, true) => Phase::AtEnd,
            (None, false) => Phase::Idle,
        };
        if !is_empty {
            assigned.last_fetched = last_fetched;
            let fetched = Fetched::new(request.from, scan, reservation.clone());
            assigned.fetched.push_back(fetched);
            self.fetch_count = last_fetched;
        }
        self.make_ready(&request.key);
    }

    /// Queues the partition for a poll if it has records or an error.
    fn make_ready(&mut self, key: &Key) {
        let Some(assigned) = self.partitions.get_mut(key) else {
            return;
        };
        let has_something = !assigned.fetched.is_empty() || assigned.error.is_some();
        if has_something && !assigned.is_queued {
            assigned.is_queued = true;
            self.ready.push_back(key.clone());
        }
    }

    /// Handles a failed request. It is retried after a pause, unless a retry can't help: then the partition is
    /// halted.
    pub(super) fn failed(
        &mut self,
        request: &PartitionRequest,
        error: ClientError,
        now: Instant,
        config: &ClientConfig,
    ) {
        if !error.is_retriable() {
            return self.halt(request, error);
        }
        let Some(assigned) = self.requested(request) else {
            return;
        };
        assigned.preferred_replica = None;
        let code = error.code();
        let failures = match &mut assigned.failures {
            Some(failures) => failures.add(error, now),
            None => assigned.failures.insert(Failures::new(error, now)).count(),
        };
        // A new leader may lack an offset for a moment. One that is cut off lacks it for good.
        let lasts = assigned
            .failures
            .as_ref()
            .is_some_and(|it| it.persists(now));
        let stays_behind = lasts && code == Some(ErrorCode::OffsetNotAvailable);
        if stays_behind || code.is_none_or(is_stale_metadata) {
            assigned.needs = Needs::Leader(now);
        }
        assigned.phase = Phase::Backoff(now + config.backoff(failures));
    }

    /// Reports errors that have lasted too long. Their requests are retried all the same. Returns whether there
    /// were any.
    pub(super) fn report_overdue(&mut self, now: Instant, config: &ConsumerConfig) -> bool {
        let mut overdue = Vec::new();
        for (key, assigned) in &mut self.partitions {
            let is_over = assigned.report_at(config).is_some_and(|at| at <= now);
            if let Some(failures) = assigned.failures.as_mut().filter(|_| is_over) {
                assigned.error = Some(failures.report(now));
                overdue.push(key.clone());
            }
        }
        overdue.iter().for_each(|key| self.make_ready(key));
        !overdue.is_empty()
    }

    /// Stops reading the partition until a seek. The error is reported after the records that were fetched before.
    pub(super) fn halt(&mut self, request: &PartitionRequest, error: ClientError) {
        if let Some(assigned) = self.requested(request) {
            assigned.halt();
            assigned.error = Some(error);
            self.make_ready(&request.key);
        }
    }

    /// Reads from this replica until then, as the leader has asked for.
    pub(super) fn redirected(&mut self, request: &PartitionRequest, to: BrokerId, until: Instant) {
        if let Some(assigned) = self.requested(request) {
            assigned.phase = Phase::Idle;
            assigned.preferred_replica = Some((to, until));
        }
    }

    /// Continues after the leader was found. The topic has this id now.
    pub(super) fn leader_found(
        &mut self,
        request: &PartitionRequest,
        topic_id: TopicId,
        policy: OffsetReset,
    ) {
        let Some(assigned) = self.requested(request) else {
            return;
        };
        // An outdated broker may return an older topic id. It only counts if the current one was refused.
        let is_refused = assigned
            .failures
            .as_ref()
            .is_some_and(Failures::is_unknown_topic);
        if is_refused && ![TopicId::NONE, topic_id].contains(&assigned.topic_id) {
            return self.start_over(request, policy);
        }
        assigned.phase = Phase::Idle;
        assigned.needs = match assigned.fetch_from {
            Offset::NONE => Needs::Offset,
            _ => Needs::Records,
        };
    }

    /// Looks for another offset to continue at. Records that were fetched before stay valid.
    pub(super) fn out_of_range(&mut self, request: &PartitionRequest) {
        if let Some(assigned) = self.requested(request) {
            assigned.phase = Phase::Idle;
            assigned.needs = Needs::Offset;
        }
    }

    /// Asks the leader for an offset that the preferred replica doesn't have.
    pub(super) fn return_to_leader(&mut self, request: &PartitionRequest) {
        if let Some(assigned) = self.requested(request) {
            assigned.phase = Phase::Idle;
            assigned.preferred_replica = None;
        }
    }

    /// Continues at this offset, after a pause if it is the one that was out of range.
    pub(super) fn reset(&mut self, request: &PartitionRequest, to: Offset, retry_at: Instant) {
        if let Some(assigned) = self.requested(request) {
            assigned.phase = match to == request.from {
                true => Phase::Backoff(retry_at),
                false => Phase::Idle,
            };
            assigned.needs = Needs::Records;
            assigned.fetch_from = to;
            assigned.progress.begin(to);
        }
    }

    /// Takes the next partition in turn from the queue.
    pub(super) fn next_ready(&mut self) -> Option<Ready> {
        loop {
            let key = self.ready.pop_front()?;
            let Some(assigned) = self.partitions.get_mut(&key) else {
                continue;
            };
            assigned.is_queued = false;
            if let Some(fetched) = assigned.fetched.front() {
                return fetched.front(&key, assigned.generation).map(Ready::Batch);
            }
            if assigned.error.is_some() {
                return Some(Ready::Error(key));
            }
        }
    }

    /// Puts a partition back to the front of the queue, for the next poll.
    pub(super) fn requeue(&mut self, key: Key) {
        if let Some(assigned) = self.partitions.get_mut(&key) {
            assigned.is_queued = true;
            self.ready.push_front(key);
        }
    }

    /// Moves the position behind a batch of which the application gets this many records.
    pub(super) fn polled(&mut self, raw: &RawBatch, records: usize) {
        let assigned = self.partitions.get_mut(&raw.key);
        let Some(assigned) = assigned.filter(|it| it.generation == raw.generation) else {
            return;
        };
        if let Some(fetched) = assigned.fetched.front_mut() {
            fetched.take(raw);
            if fetched.is_empty() {
                assigned.fetched.pop_front();
            }
        }
        if records > 0 {
            assigned.progress.records_returned();
        }
        if self.handed_out.last() != Some(&raw.key) {
            self.handed_out.push(raw.key.clone());
        }
        self.make_ready(&raw.key);
    }

    /// Halts a partition before a batch that can't be read.
    pub(super) fn reject(&mut self, raw: &RawBatch, error: RecordError) -> ClientError {
        let assigned = self.partitions.get_mut(&raw.key);
        if let Some(assigned) = assigned.filter(|it| it.generation == raw.generation) {
            assigned.halt();
            assigned.fetched.clear();
            assigned.error = None;
            assigned.fetch_from = raw.from;
        }
        corrupt(&raw.key, raw.from, raw.next, error)
    }

    /// Takes the partition's error, so that it is reported once.
    pub(super) fn take_error(&mut self, key: &Key) -> Option<ClientError> {
        self.partitions.get_mut(key)?.error.take()
    }
}

/// The error for an offset out of range, when the config has no offset to reset to.
pub(super) fn out_of_range(request: &PartitionRequest) -> ClientError {
    ClientError::OffsetOutOfRange {
        topic: request.key.0.to_string(),
        partition: request.key.1,
        offset: request.from,
    }
}

/// `next` is where to continue after the batch. If its header can't be read, that is only the next offset.
fn corrupt(key: &Key, offset: Offset, next: Offset, error: RecordError) -> ClientError {
    ClientError::Corrupt {
        topic: key.0.to_string(),
        partition: key.1,
        offset,
        next_offset: next.max(Offset(offset.0.saturating_add(1))),
        error,
    }
}
