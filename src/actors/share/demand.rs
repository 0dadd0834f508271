//! A fetch that waits at all its share-partitions. Whichever has records puts them in, so a new record wakes only one fetch.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::Notify;
use tokio::time::timeout;

use super::reading::Cache;
use klamm_engine::share::{Acquired, Filling, Holder, Permission, SharePartition, Wanted};
use klamm_model::{Now, PartitionId, Refusal, Uptime, lock};
use klamm_record::{Batch, BatchHeader, Bookmark, Codec};

/// How long a fetch that asks not to wait still waits for its partitions to load and read.
const LOOK_TIME_MAX: Duration = Duration::from_secs(1);
/// How much longer than it asks a fetch waits for records that only lack a lease. franz-go allows five seconds.
const RENEWAL_WAIT_MAX: Duration = Duration::from_secs(4);
/// The same once it has other records.
const RENEWAL_LINGER: Duration = Duration::from_millis(5);

/// A fetch's limits, and what it has got.
pub struct Demand {
    holder: Holder,
    state: Mutex<State>,
    changed: Notify,
}

struct State {
    wanted: Wanted,
    bytes_left: usize,
    results: Vec<(PartitionId, Result<Delivered, Refusal>)>,
    /// The number of partitions that may yet find records without waiting for any.
    looking: usize,
    /// The number of partitions that have records for it, and are renewing their leases.
    renewing: i64,
    /// Whether a partition has delivered records, or its actor has ended.
    is_ready: bool,
    is_closed: bool,
}

impl State {
    /// How many more records the fetch wants.
    fn room(&self) -> i64 {
        self.wanted.records_max - self.wanted.acquired
    }
}

/// The records that a fetch has acquired from one partition.
pub struct Delivered {
    /// In the order of their offsets.
    pub acquired: Vec<Acquired>,
    /// The batches that have them.
    pub batches: Bytes,
}

impl Demand {
    /// The first batch may exceed `bytes_max`.
    pub fn new(holder: Holder, wanted: Wanted, bytes_max: usize) -> Arc<Demand> {
        let state = State {
            wanted,
            bytes_left: bytes_max,
            results: Vec::new(),
            looking: 0,
            renewing: 0,
            is_ready: false,
            is_closed: false,
        };
        Arc::new(Demand {
            holder,
            state: state.into(),
            changed: Notify::new(),
        })
    }

    /// Waits for records. Errors don't end the wait, so that clients don't spin.
    pub async fn wait(&self, max: Duration) {
        let is_over = |state: &State| {
            state.is_ready || (max.is_zero() && state.looking == 0 && state.renewing == 0)
        };
        self.wait_until(if max.is_zero() { LOOK_TIME_MAX } else { max }, is_over)
            .await;
        self.wait_until(RENEWAL_WAIT_MAX, |it| {
            it.renewing == 0 || it.wanted.acquired > 0
        })
        .await;
        self.wait_until(RENEWAL_LINGER, |it| it.renewing == 0 || it.room() <= 0)
            .await;
    }

    async fn wait_until(&self, max: Duration, is_over: impl Fn(&State) -> bool) {
        let over = async {
            while !is_over(&lock(&self.state)) {
                self.changed.notified().await;
            }
        };
        _ = timeout(max, over).await;
    }

    /// Takes the results. No more records are acquired.
    pub fn close(&self) -> Vec<(PartitionId, Result<Delivered, Refusal>)> {
        let mut state = lock(&self.state);
        state.is_closed = true;
        std::mem::take(&mut state.results)
    }
}

/// A demand at one of its share-partitions. Unless it has failed, dropping it ends the fetch's wait.
pub(super) struct Order {
    /// Gone if the connection has ended.
    demand: Weak<Demand>,
    partition: PartitionId,
    pub arrived: Uptime,
    activity: Activity,
}

/// What a share-partition is doing for a demand, whose wait depends on that.
#[derive(Clone, Copy, PartialEq)]
enum Activity {
    /// It may yet find records without waiting for any.
    Looking,
    /// It has records, and is renewing its lease.
    Renewing,
    Waiting,
}

impl Order {
    pub fn new(demand: &Arc<Demand>, partition: PartitionId) -> Order {
        lock(&demand.state).looking += 1;
        Order {
            demand: Arc::downgrade(demand),
            partition,
            arrived: Uptime::now(),
            activity: Activity::Looking,
        }
    }

    pub fn is_open(&self) -> bool {
        self.demand
            .upgrade()
            .is_some_and(|it| !lock(&it.state).is_closed)
    }

    pub fn is_of(&self, holder: &Holder) -> bool {
        self.demand.upgrade().is_some_and(|it| it.holder == *holder)
    }

    /// The partition has nothing for now.
    pub fn stop_looking(&mut self) {
        match std::mem::replace(&mut self.activity, Activity::Waiting) {
            Activity::Looking => self.update(|state| state.looking -= 1),
            Activity::Renewing => self.update(|state| state.renewing -= 1),
            Activity::Waiting => {}
        }
    }

    pub fn fail(mut self, refusal: &Refusal) {
        self.update(|state| state.results.push((self.partition, Err(refusal.clone()))));
        self.stop_looking();
        self.demand = Weak::new();
    }

    /// Acquires as many of the records in the cache as the fetch has room for.
    pub fn fill(
        &mut self,
        core: &mut SharePartition,
        cache: &Cache,
        permission: Permission,
        now: Now,
    ) -> Filling {
        let Some(demand) = self.demand.upgrade() else {
            return Filling::Done;
        };
        let state = &mut *lock(&demand.state);
        let (mut acquired, mut batches) = (Vec::new(), BTreeMap::new());
        let filling = loop {
            if state.is_closed || state.room() <= 0 {
                break Filling::Done;
            }
            let Some(offset) = core
                .next_to_deliver(now, &state.wanted)
                .filter(|_| core.has_free_locks())
            else {
                break Filling::Nothing;
            };
            let Some((header, chunk, range)) = cache.find(offset) else {
                break Filling::NeedsBatch(offset, state.room() as usize);
            };
            if header.record_count == 0 {
                core.discard_next(header.next_offset() - offset);
                continue;
            }
            if let Some(postponed) = self.postpone(permission, state) {
                break postponed;
            }
            let size = if batches.contains_key(&header.base_offset) {
                0
            } else {
                range.len()
            };
            if size > state.bytes_left && state.wanted.acquired > 0 {
                break Filling::Done;
            }
            let Some(records) = core.acquire(now, &demand.holder, &mut state.wanted) else {
                break Filling::Done;
            };
            state.bytes_left = state.bytes_left.saturating_sub(size);
            batches.insert(header.base_offset, (header, chunk, range));
            acquired.push(records);
        };
        if acquired.is_empty() {
            return filling;
        }
        state.results.push((
            self.partition,
            Ok(Delivered::new(
                acquired,
                batches.into_values(),
                &mut cache.bookmark.borrow_mut(),
            )),
        ));
        Filling::Done
    }

    /// `None` if it may acquire records now. While other partitions renew their leases for the fetch, this one does too, or it
    /// would always overtake them.
    fn postpone(&mut self, permission: Permission, state: &mut State) -> Option<Filling> {
        let is_renewing = self.activity == Activity::Renewing;
        if permission == Permission::Granted && (is_renewing || state.renewing == 0) {
            return None;
        }
        if !is_renewing {
            if state.renewing >= state.room() {
                return Some(Filling::Done);
            }
            state.looking -= usize::from(self.activity == Activity::Looking);
            state.renewing += 1;
            self.activity = Activity::Renewing;
        }
        Some(Filling::NeedsRenewal)
    }

    fn update(&self, change: impl FnOnce(&mut State)) {
        if let Some(demand) = self.demand.upgrade() {
            change(&mut lock(&demand.state));
            demand.changed.notify_one();
        }
    }
}

impl Drop for Order {
    fn drop(&mut self) {
        self.update(|state| {
            state.renewing -= i64::from(self.activity == Activity::Renewing);
            state.is_ready = true;
        });
    }
}

impl Delivered {
    /// Batches that are neighbours in a chunk aren't copied.
    fn new<'a>(
        mut acquired: Vec<Acquired>,
        batches: impl Iterator<Item = (&'a BatchHeader, &'a Bytes, Range<usize>)>,
        bookmark: &mut Bookmark,
    ) -> Delivered {
        acquired.sort_unstable_by_key(|it| it.offsets.start);
        let mut pieces = Vec::<(Bytes, Range<usize>)>::new();
        for (header, chunk, range) in batches {
            match (
                cut(header, chunk.slice(range.clone()), &acquired, bookmark),
                pieces.last_mut(),
            ) {
                (Some(part), _) => pieces.push((part.clone(), 0..part.len())),
                (None, Some((bytes, last)))
                    if (bytes.as_ptr(), last.end) == (chunk.as_ptr(), range.start) =>
                {
                    last.end = range.end
                }
                (None, _) => pieces.push((chunk.clone(), range)),
            }
        }
        let pieces = Vec::from_iter(pieces.into_iter().map(|(bytes, range)| bytes.slice(range)));
        acquired.dedup_by(|next, last| {
            let continues =
                (last.offsets.end, last.deliveries) == (next.offsets.start, next.deliveries);
            if continues {
                last.offsets.end = next.offsets.end;
            }
            continues
        });
        let batches = match &pieces[..] {
            [only] => only.clone(),
            several => several.concat().into(),
        };
        Delivered { acquired, batches }
    }
}

/// A batch with only the acquired records, if they are less than a quarter of an uncompressed one.
fn cut(
    header: &BatchHeader,
    bytes: Bytes,
    acquired: &[Acquired],
    bookmark: &mut Bookmark,
) -> Option<Bytes> {
    let first = acquired.partition_point(|run| run.offsets.end <= header.base_offset);
    let inside = acquired[first..].iter().map(|run| run.offsets.clone());
    let inside = Vec::from_iter(inside.take_while(|offsets| offsets.start < header.next_offset()));
    let count: i64 = inside
        .iter()
        .map(|offsets| offsets.end - offsets.start)
        .sum();
    if 4 * count >= header.record_count.into() || header.attributes.codec() != Ok(Codec::None) {
        return None;
    }
    let records = Batch::parse(bytes).ok()?.records(0).ok()?;
    let excerpt = records.excerpt(&inside, bookmark).ok()?;
    // Compaction may have removed all of them.
    (excerpt.len() > BatchHeader::LEN).then_some(excerpt)
}
