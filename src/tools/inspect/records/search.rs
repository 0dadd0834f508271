//! Searches partitions for the first or the last records that pass a filter.

use std::collections::{BTreeSet, VecDeque};
use std::ops::Range;
use std::time::Duration;

use tokio::task::yield_now;
use tokio::time::{Instant, sleep, timeout_at};

use super::merge::{Match, Merge, Scanned, Window};
use super::{Decoding, Filter, Order, Ranges, Record, Unavailable};
use klamm_client::{Admin, ClientError, Excerpt, TopicPartition};
use klamm_model::{ErrorCode, Offset};
use klamm_protocol::list_offsets::EARLIEST_TIMESTAMP;

/// The size of further reads of a window that was larger than expected.
const READ_BYTES: usize = 1 << 20;
/// A regular expression can be slow, so other tasks and the deadline get their turn after this many bytes.
const BYTES_BETWEEN_YIELDS: usize = 32 << 10;
/// After a read without records, which is how a broker enforces a quota.
const EMPTY_READ_PAUSE: Duration = Duration::from_millis(50);
/// Counted for a match and for each of its headers, besides their contents.
const OVERHEAD_BYTES: usize = 100;

/// A search ends early when it has used any of them.
#[derive(Clone, Copy)]
pub struct Budget {
    /// How much to read, counting batches as they are stored.
    pub bytes: u64,
    /// The total size of the matches, decompressed and decoded. It applies only if the oldest come first.
    pub match_bytes: usize,
    pub time: Duration,
}

impl Budget {
    pub const UNLIMITED: Budget = Budget {
        bytes: u64::MAX,
        match_bytes: usize::MAX,
        time: Duration::from_secs(u32::MAX as u64),
    };

    /// Returns how many bytes are left for further matches.
    fn spend(&mut self, record: &Record<'_>) -> usize {
        let size = |name: Option<&[u8]>, value: Option<&[u8]>| {
            OVERHEAD_BYTES + name.map_or(0, <[u8]>::len) + value.map_or(0, <[u8]>::len)
        };
        let headers = record.view.headers.raw();
        let headers: usize = headers.map(|(name, value)| size(Some(name), value)).sum();
        let spent = size(record.key(), record.value()) + headers;
        self.match_bytes = self.match_bytes.saturating_sub(spent);
        self.match_bytes
    }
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
    /// The partitions in which records were deleted before the search got to them.
    pub truncated: BTreeSet<TopicPartition>,
}

/// What a window has had so far. It outlasts a scan that the deadline interrupts.
struct Progress<T> {
    scanned: Scanned<T>,
    records: u64,
    /// The window's records before this offset have been examined.
    examined_to: Offset,
    is_truncated: bool,
}

impl<T> Progress<T> {
    fn at_start_of(window: &Window) -> Progress<T> {
        Progress {
            scanned: Scanned {
                matches: VecDeque::new(),
                offsets: window.offsets.clone(),
                frontier: None,
                bytes: 0,
            },
            records: 0,
            examined_to: window.offsets.start,
            is_truncated: false,
        }
    }
}

impl Search<'_> {
    /// `show` makes of a match what the caller wants to keep. It may be called for more records than are returned.
    pub async fn run<T>(mut self, ranges: Ranges, show: impl Fn(&Record<'_>) -> T) -> Found<T> {
        let deadline = Instant::now() + self.budget.time;
        let mut merge = Merge::new(ranges, self.order, self.limit);
        let (mut records, mut bytes, mut unavailable) = (0, 0, Unavailable::new());
        let mut truncated = BTreeSet::new();
        while let Some(window) = merge.next_window() {
            let is_spent = bytes >= self.budget.bytes || self.budget.match_bytes == 0;
            if is_spent || Instant::now() >= deadline {
                break;
            }
            let mut progress = Progress::at_start_of(&window);
            match timeout_at(deadline, self.scan(&window, &show, &mut progress)).await {
                Ok(Ok(())) => {}
                Ok(Err(error)) => {
                    unavailable.insert(window.partition, error);
                    continue;
                }
                Err(_) if self.order == Order::OldestFirst => {
                    let offsets = &mut progress.scanned.offsets;
                    offsets.end = offsets.end.min(progress.examined_to);
                }
                // Its newest records, which come first, haven't been read.
                Err(_) => break,
            }
            records += progress.records;
            bytes += progress.scanned.bytes as u64;
            merge.add(&window, progress.scanned);
            truncated.extend(progress.is_truncated.then_some(window.partition));
        }
        let (found, rest) = merge.finish();
        Found {
            records: found,
            rest,
            scanned_records: records,
            scanned_bytes: bytes,
            unavailable,
            truncated,
        }
    }

    async fn scan<T>(
        &mut self,
        window: &Window,
        show: &impl Fn(&Record<'_>) -> T,
        progress: &mut Progress<T>,
    ) -> Result<(), ClientError> {
        let (mut from, mut bytes_max) = (window.offsets.start, window.expected_bytes);
        while from < progress.scanned.offsets.end {
            let excerpt = match self.admin.excerpt(&window.partition, from, bytes_max).await {
                Err(error) if error.code() == Some(ErrorCode::OffsetOutOfRange) => {
                    from = self.start_after(&window.partition, from, error).await?;
                    progress.is_truncated = true;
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
            let scanned = &mut progress.scanned;
            scanned.bytes += excerpt.bytes;
            let is_first = from == window.offsets.start;
            let wanted = self.widen(window, &mut scanned.offsets, &excerpt, is_first);
            let wanted = if is_first { wanted } else { from..wanted.end };
            self.add(window, &excerpt, wanted, progress, show).await?;
            progress.examined_to = excerpt.next;
            (from, bytes_max) = (excerpt.next, READ_BYTES);
            yield_now().await;
        }
        Ok(())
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

    /// Adds the matches among the wanted offsets. If there are too many, the window shrinks to those that come first.
    async fn add<T>(
        &mut self,
        window: &Window,
        excerpt: &Excerpt,
        wanted: Range<Offset>,
        progress: &mut Progress<T>,
        show: &impl Fn(&Record<'_>) -> T,
    ) -> Result<(), ClientError> {
        let ((topic, partition), scanned) = (&window.partition, &mut progress.scanned);
        let mut bytes_since_yield = 0;
        let batches = excerpt.batches.iter();
        for batch in batches.take_while(|it| it.header().base_offset < wanted.end) {
            let records = excerpt.records(batch)?;
            for view in &records {
                let view = view.map_err(|error| excerpt.corrupt(batch.header(), error))?;
                if !wanted.contains(&view.offset) {
                    continue;
                }
                progress.examined_to = view.offset;
                if bytes_since_yield >= BYTES_BETWEEN_YIELDS {
                    bytes_since_yield = 0;
                    yield_now().await;
                }
                bytes_since_yield +=
                    view.key.map_or(0, <[u8]>::len) + view.value.map_or(0, <[u8]>::len);
                progress.records += 1;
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
                    Order::OldestFirst => {
                        let bytes_left = self.budget.spend(&record);
                        if bytes_left == 0 || scanned.matches.len() == window.matches_max {
                            scanned.offsets.end = view.offset + 1;
                            return Ok(());
                        }
                    }
                    Order::NewestFirst if scanned.matches.len() > window.matches_max => {
                        let dropped = scanned.matches.pop_front();
                        scanned.offsets.start = dropped.map_or(view.offset, |it| it.offset + 1);
                    }
                    Order::NewestFirst => {}
                }
            }
        }
        Ok(())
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
