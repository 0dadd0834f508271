//! Searches partitions for the first or the last records that pass a filter.

use std::collections::VecDeque;
use std::ops::Range;
use std::time::Duration;

use tokio::task::yield_now;
use tokio::time::{sleep, timeout_at, Instant};

use super::merge::{Match, Merge, Scanned, Window};
use super::{Decoding, Filter, Order, Ranges, Record, Unavailable};
use klamm_client::{Admin, ClientError, Excerpt, TopicPartition};
use klamm_model::{ErrorCode, Offset};
use klamm_protocol::list_offsets::EARLIEST_TIMESTAMP;

/// The size of further reads of a window that was larger than expected.
const READ_BYTES: usize = 1 << 20;
/// After a read without records, which is how a broker enforces a quota.
const EMPTY_READ_PAUSE: Duration = Duration::from_millis(50);

/// A search ends early when it has used either.
#[derive(Clone, Copy)]
pub struct Budget {
    pub bytes: u64,
    pub time: Duration,
}

impl Budget {
    pub const UNLIMITED: Budget = Budget {
        bytes: u64::MAX,
        time: Duration::from_secs(u32::MAX as u64),
    };
}

pub struct Search<'a> {
    /// Its isolation decides which records of transactions are read.
    pub admin: &'a Admin,
    pub filter: &'a Filter,
    pub decoding: &'a mut Decoding,
    pub order: Order,
    pub limit: usize,
    pub budget: Budget,
}

pub struct Found<T> {
    pub records: Vec<T>,
    /// Where another search continues.
    pub rest: Ranges,
    pub scanned_records: u64,
    pub scanned_bytes: u64,
    pub unavailable: Unavailable,
}

impl Search<'_> {
    /// `show` makes of a match what the caller wants to keep. It may be called for more records than are returned.
    pub async fn run<T>(mut self, ranges: Ranges, show: impl Fn(&Record<'_>) -> T) -> Found<T> {
        let deadline = Instant::now() + self.budget.time;
        let mut merge = Merge::new(ranges, self.order, self.limit);
        let (mut records, mut bytes, mut unavailable) = (0, 0, Unavailable::new());
        while let Some(window) = merge.next_window() {
            if bytes >= self.budget.bytes || Instant::now() >= deadline {
                break;
            }
            match timeout_at(deadline, self.scan(&window, &show, &mut records)).await {
                Ok(Ok(scanned)) => {
                    bytes += scanned.bytes as u64;
                    merge.add(&window, scanned);
                }
                Ok(Err(error)) => drop(unavailable.insert(window.partition, error)),
                Err(_) => break,
            }
        }
        let (found, rest) = merge.finish();
        Found {
            records: found,
            rest,
            scanned_records: records,
            scanned_bytes: bytes,
            unavailable,
        }
    }

    async fn scan<T>(
        &mut self,
        window: &Window,
        show: &impl Fn(&Record<'_>) -> T,
        records: &mut u64,
    ) -> Result<Scanned<T>, ClientError> {
        let mut scanned = Scanned {
            matches: VecDeque::new(),
            offsets: window.offsets.clone(),
            frontier: None,
            bytes: 0,
        };
        let (mut from, mut bytes_max) = (window.offsets.start, window.expected_bytes);
        while from < scanned.offsets.end {
            let excerpt = match self.admin.excerpt(&window.partition, from, bytes_max).await {
                Err(error) if error.code() == Some(ErrorCode::OffsetOutOfRange) => {
                    from = self.start_after(&window.partition, from, error).await?;
                    continue;
                }
                excerpt => excerpt?,
            };
            if excerpt.next == from {
                if from >= excerpt.high_watermark {
                    break;
                }
                sleep(EMPTY_READ_PAUSE).await;
            }
            scanned.bytes += excerpt.bytes;
            let is_first = from == window.offsets.start;
            let wanted = self.widen(window, &mut scanned.offsets, &excerpt, is_first);
            let wanted = if is_first { wanted } else { from..wanted.end };
            *records += self
                .add(window, &excerpt, wanted, &mut scanned, show)
                .await?;
            (from, bytes_max) = (excerpt.next, READ_BYTES);
            yield_now().await;
        }
        Ok(scanned)
    }

    /// Extends the window to what has been read anyway, so that the next one doesn't read it again.
    fn widen(
        &self,
        window: &Window,
        offsets: &mut Range<Offset>,
        excerpt: &Excerpt,
        is_first: bool,
    ) -> Range<Offset> {
        match (self.order, excerpt.batches.first()) {
            (Order::OldestFirst, _) => {
                offsets.end = excerpt.next.clamp(offsets.end, window.unread.end);
            }
            (Order::NewestFirst, Some(batch)) if is_first => {
                let base = batch.header().base_offset;
                offsets.start = base.clamp(window.unread.start, offsets.start);
            }
            (Order::NewestFirst, _) => {}
        }
        offsets.clone()
    }

    /// Adds the matches among the wanted offsets, and returns the number of records. If there are too many matches, the
    /// window shrinks to those that come first.
    async fn add<T>(
        &mut self,
        window: &Window,
        excerpt: &Excerpt,
        wanted: Range<Offset>,
        scanned: &mut Scanned<T>,
        show: &impl Fn(&Record<'_>) -> T,
    ) -> Result<u64, ClientError> {
        let ((topic, partition), mut count) = (&window.partition, 0);
        let batches = excerpt.batches.iter();
        for batch in batches.take_while(|it| it.header().base_offset < wanted.end) {
            let records = excerpt.records(batch)?;
            for view in &records {
                let view = view.map_err(|error| excerpt.corrupt(batch.header(), error))?;
                if !wanted.contains(&view.offset) {
                    continue;
                }
                count += 1;
                if self.order == Order::OldestFirst || scanned.frontier.is_none() {
                    scanned.frontier = Some(view.timestamp);
                }
                let record = self.decoding.decode(topic, *partition, view).await;
                if !self.filter.matches(&record) {
                    continue;
                }
                scanned.matches.push_back(Match {
                    offset: view.offset,
                    timestamp: view.timestamp,
                    shown: show(&record),
                });
                match self.order {
                    Order::OldestFirst if scanned.matches.len() == window.matches_max => {
                        scanned.offsets.end = view.offset + 1;
                        return Ok(count);
                    }
                    Order::NewestFirst if scanned.matches.len() > window.matches_max => {
                        let dropped = scanned.matches.pop_front();
                        scanned.offsets.start = dropped.map_or(view.offset, |it| it.offset + 1);
                    }
                    _ => {}
                }
            }
        }
        Ok(count)
    }

    /// The partition's first offset, if retention has moved it past `from` during the search.
    async fn start_after(
        &self,
        (topic, partition): &TopicPartition,
        from: Offset,
        error: ClientError,
    ) -> Result<Offset, ClientError> {
        let start = self
            .admin
            .list_offset(topic, *partition, EARLIEST_TIMESTAMP);
        Some(start.await?)
            .filter(|start| *start > from)
            .ok_or(error)
    }
}
