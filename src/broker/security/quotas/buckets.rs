//! The token buckets of all clients of this broker, and how much they were throttled.
//!
//! A bucket that is full and unused is the same as a new one, so it is dropped. Only clients that are active at the
//! moment need memory, and their number is limited too.

use std::collections::HashMap;
use std::collections::hash_map::RandomState;
use std::hash::{BuildHasher, Hash};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::time::Instant;

use klamm_engine::quota::{Quota, QuotaBucket, Scope};
use klamm_model::{QuotaKind, Uptime, lock};

/// The maximum number of buckets. Further clients get one for each connection, which they don't share.
const BUCKETS_MAX: usize = 100_000;
/// Clients choose their client IDs freely. They can't use up the room of users and addresses with them.
const BUCKETS_OF_CLIENT_IDS_MAX: usize = BUCKETS_MAX / 2;
/// Full buckets are dropped when a new one is needed, but not more often than this.
const SWEEP_INTERVAL: Duration = Duration::from_secs(1);

/// How many IDs of throttled consumers are remembered, for how long, and up to which length.
const DELAYED_CLIENTS_MAX: usize = 256;
const DELAYED_CLIENTS_AGE_MAX: Duration = Duration::from_secs(30);
const DELAYED_CLIENT_ID_BYTES_MAX: usize = 1024;

/// The buckets of all connections.
#[derive(Default)]
pub struct QuotaBuckets {
    /// The keys are hashes, since a client ID may have 32 KiB. Clients don't know the hasher's secret.
    table: Mutex<Table>,
    hasher: RandomState,
    counters: [Counters; QuotaKind::ALL.len()],
    capped_pauses: AtomicU64,
    /// When a Fetch request with each client ID last had to wait.
    delayed_clients: Mutex<HashMap<Arc<str>, Instant>>,
}

#[derive(Default)]
struct Table {
    buckets: HashMap<u64, Arc<SharedBucket>>,
    swept: Option<Instant>,
}

#[derive(Default)]
struct Counters {
    paused_micros: AtomicU64,
    refusals: AtomicU64,
}

/// The effect of one kind of quota since the broker's start.
pub struct Throttled {
    /// The sum of the pauses that connections were given.
    pub paused: Duration,
    /// The number of refused topics or connections, or of Fetch responses whose records were left out.
    pub refusals: u64,
}

impl QuotaBuckets {
    /// The effect of this kind of quota.
    pub fn throttled(&self, kind: QuotaKind) -> Throttled {
        let counters = &self.counters[kind as usize];
        Throttled {
            paused: Duration::from_micros(counters.paused_micros.load(Relaxed)),
            refusals: counters.refusals.load(Relaxed),
        }
    }

    /// How many pauses after Produce requests were shorter than the quota needs.
    pub fn capped_pauses(&self) -> u64 {
        self.capped_pauses.load(Relaxed)
    }

    /// The IDs of the clients whose fetches have had to wait lately.
    pub fn delayed_clients(&self) -> Vec<String> {
        let clients = lock(&self.delayed_clients);
        let recent = clients
            .iter()
            .filter(|(_, at)| at.elapsed() < DELAYED_CLIENTS_AGE_MAX);
        recent.map(|(id, _)| id.to_string()).collect()
    }

    pub(super) fn note_delayed(&self, client_id: Arc<str>) {
        let mut clients = lock(&self.delayed_clients);
        if clients.len() == DELAYED_CLIENTS_MAX && !clients.contains_key(&client_id) {
            clients.retain(|_, at| at.elapsed() < DELAYED_CLIENTS_AGE_MAX);
        }
        let has_room = clients.len() < DELAYED_CLIENTS_MAX || clients.contains_key(&client_id);
        if has_room && client_id.len() <= DELAYED_CLIENT_ID_BYTES_MAX {
            clients.insert(client_id, Instant::now());
        }
    }

    pub(super) fn count_capped_pause(&self) {
        self.capped_pauses.fetch_add(1, Relaxed);
    }

    pub(super) fn count_pause(&self, kind: QuotaKind, pause: Duration) {
        let micros = &self.counters[kind as usize].paused_micros;
        micros.fetch_add(pause.as_micros() as u64, Relaxed);
    }

    pub(super) fn count_refusal(&self, kind: QuotaKind) {
        self.counters[kind as usize].refusals.fetch_add(1, Relaxed);
    }

    /// The key of the bucket of `owner`, which are the names that the quota's scope has.
    pub(super) fn key(&self, kind: QuotaKind, quota: Quota, owner: impl Hash) -> u64 {
        self.hasher.hash_one((kind, quota.scope, owner))
    }

    /// Finds or creates a bucket, and sets its quota.
    pub(super) fn bucket(&self, key: u64, kind: QuotaKind, quota: Quota) -> Arc<SharedBucket> {
        let bucket = lock(&self.table).find(key, kind, quota, Instant::now());
        bucket.with(|bucket, now| bucket.set_quota(quota.thousandths, now));
        bucket
    }
}

impl Table {
    fn find(&mut self, key: u64, kind: QuotaKind, quota: Quota, now: Instant) -> Arc<SharedBucket> {
        if let Some(known) = self.buckets.get(&key) {
            return known.clone();
        }
        if self.swept.is_none_or(|at| now >= at + SWEEP_INTERVAL) {
            self.sweep(now);
        }
        let bucket = Arc::new(SharedBucket {
            created: now,
            bucket: Mutex::new(QuotaBucket::new(kind, quota.thousandths, Uptime(0))),
        });
        let buckets_max = match quota.scope {
            Scope::UserAndClient | Scope::Client => BUCKETS_OF_CLIENT_IDS_MAX,
            Scope::User | Scope::Address => BUCKETS_MAX,
        };
        if self.buckets.len() < buckets_max {
            self.buckets.insert(key, bucket.clone());
        }
        bucket
    }

    fn sweep(&mut self, now: Instant) {
        self.swept = Some(now);
        self.buckets.retain(|_, shared| {
            Arc::strong_count(shared) > 1 || !lock(&shared.bucket).is_full(shared.time(now))
        });
        self.buckets.shrink_to(2 * self.buckets.len());
    }
}

/// A bucket that connections on several threads use.
pub(super) struct SharedBucket {
    created: Instant,
    bucket: Mutex<QuotaBucket>,
}

impl SharedBucket {
    /// Calls `action` with the bucket and its time. The clock is read under the lock: a bucket that saw the same
    /// millisecond pass twice would refill twice.
    pub fn with<T>(&self, action: impl FnOnce(&mut QuotaBucket, Uptime) -> T) -> T {
        let mut bucket = lock(&self.bucket);
        action(&mut bucket, self.time(Instant::now()))
    }

    /// Charges an amount, and returns how long its client has to wait.
    pub fn charge(&self, amount: u64) -> Duration {
        millis(self.with(|bucket, now| bucket.charge(amount, now)))
    }

    /// Charges an amount unless the debt takes longer than `wait_max` to refill. Both results are that time, without
    /// this amount.
    pub fn charge_within(&self, amount: u64, wait_max: Duration) -> Result<Duration, Duration> {
        self.with(|bucket, now| match millis(bucket.wait_ms(now)) {
            wait if wait > wait_max => Err(wait),
            wait => {
                bucket.charge(amount, now);
                Ok(wait)
            }
        })
    }

    fn time(&self, now: Instant) -> Uptime {
        Uptime(now.duration_since(self.created).as_millis() as i64)
    }
}

/// At most 49 days, so that it can be added to an `Instant`.
fn millis(ms: i64) -> Duration {
    Duration::from_millis(u32::try_from(ms).unwrap_or(u32::MAX).into())
}

#[cfg(test)]
mod tests {
    use super::*;

    const KIND: QuotaKind = QuotaKind::ProducerByteRate;

    fn quota(scope: Scope) -> Quota {
        Quota {
            thousandths: 1_000,
            scope,
        }
    }

    #[test]
    fn invented_client_ids_are_limited_and_expire_and_leave_room_for_users() {
        let (mut table, now) = (Table::default(), Instant::now());
        let used = table.find(0, KIND, quota(Scope::Client), now);
        table.find(1, KIND, quota(Scope::Client), now).charge(200);
        for key in 2..BUCKETS_OF_CLIENT_IDS_MAX as u64 + 100 {
            table.find(key, KIND, quota(Scope::Client), now);
        }
        assert_eq!(table.buckets.len(), BUCKETS_OF_CLIENT_IDS_MAX);
        table.find(u64::MAX, KIND, quota(Scope::User), now);
        assert!(table.buckets.contains_key(&u64::MAX));

        let later = now + SWEEP_INTERVAL;
        table.find(u64::MAX - 1, KIND, quota(Scope::Client), later);
        let mut kept = Vec::from_iter(table.buckets.keys().copied());
        kept.sort();
        assert_eq!(kept, [0, 1, u64::MAX - 1], "in use, in debt, and new");
        assert!(Arc::ptr_eq(&used, &table.buckets[&0]));
    }
}
