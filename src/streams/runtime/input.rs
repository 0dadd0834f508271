//! [`InputQueue`]: the fetched records of one partition, and the order in which a task gets those of several.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use klamm_client::{Consumer, FetchedBatch};
use klamm_model::{Offset, Timestamp};
use klamm_record::RecordView;
use tokio::time::Instant;

use crate::config::millis;
use crate::task::{Input, Outbox, SourceId, Task, QUIET_STEP_MAX_MS};
use crate::Result;

/// A partition with more than this in its queue isn't fetched.
pub const QUEUE_BYTES: usize = 512 * 1024;
/// Nor is one with the batches of more fetches than this, since even a small batch keeps its whole response in memory.
const QUEUE_FETCHES: usize = 2;
/// How long the end of a partition is relied on. It is outdated after a pause, in an outage, and behind an open transaction.
const END_AGE_MAX: Duration = Duration::from_millis(500);
/// After this long, or with this much output, a task lets the others have their turns.
const TURN: Duration = Duration::from_millis(5);
const TURN_OUTPUT_BYTES: usize = 256 * 1024;
/// A turn first searches its batches for the next records. It lasts at least this many times as long, or a large batch would leave
/// it no time for work.
const TURN_PER_SEARCH: u32 = 4;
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
    batches: VecDeque<FetchedBatch>,
    /// The offset after them.
    fetched: Offset,
    /// The same for each fetch that they came from.
    fetch_ends: VecDeque<Offset>,
    bytes: usize,
    /// The last fetch that found nothing new.
    caught_up_at: Option<Instant>,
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
            fetch_ends: VecDeque::new(),
            batches: VecDeque::new(),
            fetched: committed,
            bytes: 0,
            caught_up_at: None,
        }
    }

    pub fn push(&mut self, batch: FetchedBatch) {
        self.bytes += batch.size();
        self.batches.push_back(batch);
        self.caught_up_at = None;
    }

    /// Drops what has been processed, and follows the consumer, which also passes markers and aborted records.
    pub fn synchronize(&mut self, consumer: &Consumer) {
        let is_processed = |batch: &&FetchedBatch| batch.header().next_offset() <= self.next;
        let processed = self.batches.iter().take_while(is_processed).count();
        self.bytes -= self
            .batches
            .drain(..processed)
            .map(|it| it.size())
            .sum::<usize>();
        self.fetched = consumer
            .position(&self.topic, self.partition)
            .unwrap_or(self.fetched);
        let end = consumer.end_offset(&self.topic, self.partition);
        self.end_seen_at = match std::mem::replace(&mut self.end, end) == end {
            true => self
                .end_seen_at
                .max(consumer.caught_up_at(&self.topic, self.partition)),
            false => Some(Instant::now()),
        };
        if self.batches.is_empty() {
            self.next = self.fetched;
        }
        if self.fetch_ends.back() != Some(&self.fetched) {
            self.fetch_ends.push_back(self.fetched);
        }
        self.fetch_ends.retain(|end| *end > self.next);
        let is_full = self.bytes > QUEUE_BYTES || self.fetch_ends.len() > QUEUE_FETCHES;
        consumer.set_paused(&self.topic, self.partition, is_full);
    }

    /// How much longer the broker has confirmed that nothing arrives.
    pub fn take_quiet_ms(&mut self, consumer: &Consumer) -> Option<i64> {
        let confirmed = consumer
            .caught_up_at(&self.topic, self.partition)
            .filter(|_| self.batches.is_empty());
        let before = std::mem::replace(&mut self.caught_up_at, confirmed);
        Some(millis(confirmed? - before?).min(QUIET_STEP_MAX_MS)).filter(|it| *it > 0)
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
    let (start, now) = (Instant::now(), Timestamp::now().0);
    let is_committed = !queues.iter().any(InputQueue::has_moved);
    let mut cursors = Vec::with_capacity(queues.len());
    for InputQueue {
        source,
        next,
        batches,
        fetched,
        end,
        end_seen_at,
        malformed,
        ..
    } in queues
    {
        let mut records = batches.iter().flat_map(FetchedBatch::records).peekable();
        while records.next_if(|it| it.offset < *next).is_some() {}
        let is_end_recent = end_seen_at.is_some_and(|at| at.elapsed() < END_AGE_MAX);
        let has_all = is_end_recent && *end <= Some(*fetched);
        cursors.push(Cursor {
            source: *source,
            records,
            head: None,
            next,
            fetched: *fetched,
            malformed: *malformed,
            has_all,
        });
    }
    let deadline = Instant::now() + TURN.max(start.elapsed() * TURN_PER_SEARCH);
    let mut count: u32 = 0;
    loop {
        for cursor in &mut cursors {
            if !cursor.fill(task)? {
                return Ok(Pause::Starved);
            }
        }
        let earliest = cursors.iter_mut().min_by_key(|it| {
            it.head
                .as_ref()
                .map_or(i64::MAX, |(_, input)| task.time_of(input, now))
        });
        let Some(((raw, input), cursor)) = earliest.and_then(|it| Some((it.head.take()?, it)))
        else {
            return Ok(Pause::Starved);
        };
        if cursor.malformed == Some(raw.offset) && (count > 0 || !is_committed) {
            return Ok(Pause::BeforeMalformed);
        }
        task.process(cursor.source, &raw, input, now, outbox)?;
        *cursor.next = Offset(raw.offset.0 + 1);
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

struct Cursor<'a, Records> {
    source: SourceId,
    records: Records,
    head: Option<(RecordView<'a>, Input)>,
    next: &'a mut Offset,
    fetched: Offset,
    malformed: Option<Offset>,
    /// Whether the broker has no more than the queue.
    has_all: bool,
}

impl<'a, Records: Iterator<Item = RecordView<'a>>> Cursor<'a, Records> {
    /// Decodes the next record, if there is one. Returns `false` if it has yet to be fetched.
    fn fill(&mut self, task: &Task) -> Result<bool> {
        if self.head.is_none() {
            let Some(raw) = self.records.next() else {
                *self.next = self.fetched;
                return Ok(self.has_all);
            };
            self.head = Some((raw, task.decode(self.source, &raw)?));
        }
        Ok(true)
    }
}
