//! [`InputQueue`]: the fetched records of one partition, and the order in which a task gets those of several.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use klamm_client::{Consumer, FetchedBatch};
use klamm_model::{Offset, Timestamp};
use klamm_record::RecordView;
use tokio::time::Instant;

use super::assigned::REST_INTERVAL;
use super::cursor::Cursor;
use crate::Result;
use crate::config::millis;
use crate::task::{Input, Outbox, QUIET_STEP_MAX_MS, SourceId, Task};

/// A partition with more than this in its queue isn't fetched.
pub const QUEUE_BYTES: usize = 512 * 1024;
/// Nor is one with the batches of more fetches than this, since even a small batch keeps its whole response in memory.
const QUEUE_FETCHES: usize = 2;
/// How long the end of a partition is relied on. It is outdated after a pause, in an outage, and behind an open transaction.
const END_AGE_MAX: Duration = Duration::from_millis(500);
/// After this long, or with this much output, a task lets the others have their turns.
const TURN: Duration = Duration::from_millis(5);
const TURN_OUTPUT_BYTES: usize = 256 * 1024;
const RECORDS_PER_CLOCK_READING: u32 = 32;

pub struct InputQueue {
    pub source: SourceId,
    pub topic: Arc<str>,
    pub partition: i32,
    /// The next offset to process.
    pub next: Offset,
    pub committed: Offset,
    /// A record at which an earlier attempt has failed.
    pub malformed: Option<Offset>,
    /// As of the last fetch.
    end: Option<Offset>,
    /// When it last moved, or was confirmed.
    end_seen_at: Option<Instant>,
    /// Whether the broker had no more than the queue at the last poll.
    has_all: bool,
    /// Each has a record left.
    batches: VecDeque<Cursor>,
    /// The offset after them.
    fetched: Offset,
    /// The same for each fetch that they came from.
    fetch_ends: VecDeque<Offset>,
    bytes: usize,
    is_paused: bool,
    /// The last fetch that found nothing new.
    caught_up_at: Option<Instant>,
    /// Up to when the task has been told that the partition is quiet.
    quiet_until: Option<Instant>,
    /// With an upstream application: the confirmation that the task has yet to reach, and the time of the one before.
    awaited: Option<(Timestamp, Offset)>,
    confirmed: Option<i64>,
}

/// Why a task's turn has ended.
#[derive(Clone, Copy, PartialEq)]
pub enum Pause {
    Yielded,
    /// It needs more records.
    Starved,
    /// It may fail at the next record, so those before should be committed.
    BeforeMalformed,
}

impl InputQueue {
    pub fn new(source: SourceId, topic: Arc<str>, partition: i32, committed: Offset) -> InputQueue {
        InputQueue {
            source,
            topic,
            partition,
            next: committed,
            committed,
            malformed: None,
            end: None,
            end_seen_at: None,
            has_all: false,
            fetch_ends: VecDeque::new(),
            batches: VecDeque::new(),
            fetched: committed,
            bytes: 0,
            is_paused: false,
            caught_up_at: None,
            quiet_until: None,
            awaited: None,
            confirmed: None,
        }
    }

    pub fn push(&mut self, batch: FetchedBatch) {
        self.bytes += batch.size();
        self.batches.push_back(Cursor::at_start(batch));
        self.quiet_until = None;
    }

    /// Follows the consumer, which also passes markers and aborted records.
    ///
    /// To be called for all queues right after a poll. Until the next one they get no newer records, so their ends stay good enough
    /// to order those that they have, however long the turns of other tasks take.
    pub fn synchronize(&mut self, consumer: &Consumer) {
        let (topic, partition) = (&*self.topic, self.partition);
        self.fetched = consumer.position(topic, partition).unwrap_or(self.fetched);
        let end = consumer.end_offset(topic, partition);
        self.caught_up_at = consumer.caught_up_at(topic, partition);
        self.end_seen_at = match std::mem::replace(&mut self.end, end) == end {
            true => self.end_seen_at.max(self.caught_up_at),
            false => Some(Instant::now()),
        };
        let is_recent = |at: Instant| at.elapsed() < END_AGE_MAX;
        self.has_all = end <= Some(self.fetched) && self.end_seen_at.is_some_and(is_recent);
        if self.batches.is_empty() {
            self.next = self.fetched;
        }
        if self.fetch_ends.back() != Some(&self.fetched) {
            self.fetch_ends.push_back(self.fetched);
        }
        self.pause_while_full(consumer);
    }

    /// Stops or resumes the partition's fetches.
    pub fn pause_while_full(&mut self, consumer: &Consumer) {
        self.fetch_ends.retain(|end| *end > self.next);
        let is_full = self.bytes > QUEUE_BYTES || self.fetch_ends.len() > QUEUE_FETCHES;
        if std::mem::replace(&mut self.is_paused, is_full) != is_full {
            consumer.set_paused(&self.topic, self.partition, is_full);
        }
    }

    fn first(&self) -> Option<&RecordView<'_>> {
        self.batches.front()?.record()
    }

    fn remove_first(&mut self) {
        let batch = &mut self.batches[0];
        batch.advance();
        if batch.record().is_none() {
            self.bytes -= batch.bytes();
            self.batches.pop_front();
        }
        self.next = self.first().map_or(self.fetched, |it| it.offset);
    }

    /// Tells the task what is known about the records that haven't arrived.
    pub fn report_progress(&mut self, task: &mut Task, now: i64) {
        if let Some(upstream) = task.layout.upstream(self.source) {
            self.awaited = self.awaited.or_else(|| upstream.confirmed(self.partition));
            if let Some((time, _)) = self.awaited.take_if(|(_, end)| *end <= self.next) {
                self.confirmed = Some(time.0);
            }
            task.follow_upstream(self.source, upstream.is_ordered(), self.confirmed);
            // Otherwise only confirmed time counts as quiet.
            if !task.layout.config.waits_for_idle_partitions {
                return;
            }
        }
        if let Some(quiet_ms) = self.take_quiet_ms(task) {
            let age_ms = self.quiet_until.map_or(0, |at| millis(at.elapsed()));
            task.stayed_quiet(self.source, quiet_ms, now - age_ms);
        }
    }

    /// How much longer the broker has confirmed that nothing arrives.
    fn take_quiet_ms(&mut self, task: &Task) -> Option<i64> {
        // During a rest, two long fetches can end between two ticks.
        let rest_ms = if task.is_resting {
            2 * millis(REST_INTERVAL)
        } else {
            0
        };
        let confirmed = self.caught_up_at.filter(|_| self.batches.is_empty());
        let before = std::mem::replace(&mut self.quiet_until, confirmed);
        Some(millis(confirmed? - before?).min(QUIET_STEP_MAX_MS + rest_ms)).filter(|it| *it > 0)
    }

    /// Whether it has advanced since the last commit.
    pub fn has_moved(&self) -> bool {
        self.next != self.committed
    }

    pub fn has_backlog(&self) -> bool {
        self.end > Some(self.next)
    }

    pub fn lag(&self) -> Option<u64> {
        Some((self.end?.0 - self.committed.0).max(0) as u64)
    }
}

/// Gives the task one turn's worth of records, the earliest first. It waits for a partition whose broker has more, since those
/// records may be earlier.
pub fn feed(task: &mut Task, queues: &mut [InputQueue], outbox: &mut Outbox) -> Result<Pause> {
    let (deadline, now) = (Instant::now() + TURN, Timestamp::now().0);
    let is_committed = !queues.iter().any(InputQueue::has_moved);
    // The first record of each queue, once it is decoded.
    let mut heads: Vec<Option<Input>> = queues.iter().map(|_| None).collect();
    let mut count: u32 = 0;
    loop {
        for (queue, head) in queues.iter().zip(&mut heads) {
            match queue.first() {
                Some(raw) if head.is_none() => {
                    let following = queue.batches.iter().flat_map(Cursor::remaining).skip(1);
                    *head = Some(task.decode(queue.source, raw, following)?);
                }
                None if !queue.has_all => return Ok(Pause::Starved),
                _ => {}
            }
        }
        let time_of =
            |head: &Option<Input>| head.as_ref().map_or(i64::MAX, |it| task.time_of(it, now));
        let earliest = queues
            .iter_mut()
            .zip(&mut heads)
            .min_by_key(|(_, head)| time_of(head));
        let Some((queue, Some(input))) = earliest.map(|(queue, head)| (queue, head.take())) else {
            return Ok(Pause::Starved);
        };
        let raw = queue.first().expect("it has been decoded");
        if queue.malformed == Some(raw.offset) && (count > 0 || !is_committed) {
            return Ok(Pause::BeforeMalformed);
        }
        task.process(queue.source, raw, input, now, outbox)?;
        let covered = task.take_covered(queue.source);
        for _ in 0..=covered {
            queue.remove_first();
        }
        count += 1;
        let reads_clock =
            count < RECORDS_PER_CLOCK_READING || count.is_multiple_of(RECORDS_PER_CLOCK_READING);
        if task.state.needs_tick
            || outbox.bytes.len() > TURN_OUTPUT_BYTES
            || (reads_clock && Instant::now() >= deadline)
        {
            return Ok(Pause::Yielded);
        }
    }
}
