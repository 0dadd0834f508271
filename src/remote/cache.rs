//! [`Cache`]: downloads in memory. Readers share them, and they continue when their reader gives up.
//!
//! A download starts only when it has room, and isn't evicted before its reader has had time to take it. So with more
//! readers than room, they take turns instead of evicting each other's downloads.

use std::collections::HashMap;
use std::future::Future;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use klamm_model::lock;
use tokio::runtime::Handle;
use tokio::sync::SetOnce;

use crate::{BucketError, Result};

/// How long an entry that isn't read to its end is safe from eviction.
const PROTECTION: Duration = Duration::from_secs(1);
/// After this time without a use, an entry's reader has probably left.
const ABANDONED_AFTER: Duration = Duration::from_secs(5);
/// How long a failure is the answer, before the store is asked again.
const FAILURE_AGE_MAX: Duration = Duration::from_secs(1);
const ROOM_CHECK_INTERVAL: Duration = Duration::from_millis(10);

/// An object's path, and a position in it.
pub type Key = (String, u64);
type Slot<V> = Arc<SetOnce<Result<V>>>;

pub struct Cache<V> {
    entries: Arc<Mutex<Entries<V>>>,
    capacity: u64,
    size_of: fn(&V) -> usize,
    runtime: Handle,
}

struct Entries<V> {
    by_key: HashMap<Key, Entry<V>>,
    bytes: u64,
}

struct Entry<V> {
    slot: Slot<V>,
    bytes: u64,
    used_at: Instant,
    is_finished: bool,
}

impl<V> Entry<V> {
    fn is_protected(&self) -> bool {
        !self.slot.initialized() || (!self.is_finished && self.used_at.elapsed() < PROTECTION)
    }

    fn is_spent(&self) -> bool {
        self.slot.initialized() && (self.is_finished || self.used_at.elapsed() > ABANDONED_AFTER)
    }
}

impl<V> Entries<V> {
    fn insert(&mut self, key: Key, slot: Slot<V>, bytes: usize) {
        /// What an entry takes besides its value.
        const OVERHEAD_BYTES: u64 = 512;
        self.remove(&key);
        let bytes = bytes as u64 + OVERHEAD_BYTES;
        self.bytes += bytes;
        self.by_key.insert(
            key,
            Entry {
                slot,
                bytes,
                used_at: Instant::now(),
                is_finished: false,
            },
        );
    }

    fn remove(&mut self, key: &Key) {
        self.bytes -= self.by_key.remove(key).map_or(0, |it| it.bytes);
    }

    /// Returns whether the entries take at most `target` now. It evicts a little more, so that it seldom has to sort them.
    fn shrink_to(&mut self, target: u64) -> bool {
        if self.bytes > target {
            let evictable = self.by_key.iter().filter(|(_, it)| !it.is_protected());
            let mut evictable = Vec::from_iter(
                evictable.map(|(key, it)| (it.is_finished, it.used_at.elapsed(), key.clone())),
            );
            evictable.sort_unstable();
            while let Some((.., key)) = evictable
                .pop()
                .filter(|_| self.bytes > target - target / 16)
            {
                self.remove(&key);
            }
        }
        self.bytes <= target
    }
}

impl<V: Clone + Send + Sync + 'static> Cache<V> {
    /// Downloads run on `runtime`.
    pub fn new(capacity: u64, size_of: fn(&V) -> usize, runtime: Handle) -> Cache<V> {
        let entries = Arc::new(Mutex::new(Entries {
            by_key: HashMap::new(),
            bytes: 0,
        }));
        Cache {
            entries,
            capacity,
            size_of,
            runtime,
        }
    }

    /// `bytes` is the expected size. If the value is cached, the future is ready at once.
    pub async fn get<F: Future<Output = Result<V>> + Send + 'static>(
        &self,
        key: &Key,
        bytes: u64,
        load: impl Fn() -> F,
    ) -> Result<V> {
        loop {
            match self.start(key, bytes, &load) {
                Some(slot) => return slot.wait().await.clone(),
                None => tokio::time::sleep(ROOM_CHECK_INTERVAL).await,
            }
        }
    }

    pub fn has(&self, key: &Key) -> bool {
        lock(&self.entries).by_key.contains_key(key)
    }

    /// Whether downloads that nobody waits for yet would leave enough room for others.
    pub fn may_read_ahead(&self) -> bool {
        let entries = lock(&self.entries);
        let unread = entries.by_key.values().filter(|it| it.is_protected());
        entries.bytes < self.capacity / 2
            || unread.map(|it| it.bytes).sum::<u64>() < self.capacity / 2
    }

    /// The reader has all of it. It stays for another reader only while the cache is nearly empty, so that a single reader
    /// doesn't fill the cache.
    pub fn finish(&self, key: &Key) {
        let mut entries = lock(&self.entries);
        if let Some(entry) = entries.by_key.get_mut(key) {
            entry.is_finished = true;
        }
        while entries.bytes > self.capacity / 4 {
            let spent =
                (entries.by_key.iter()).filter(|(other, entry)| *other != key && entry.is_spent());
            let Some((oldest, _)) = spent.min_by_key(|(_, entry)| entry.used_at) else {
                break;
            };
            let oldest = oldest.clone();
            entries.remove(&oldest);
        }
    }

    /// Adds what was just uploaded.
    pub fn insert(&self, key: Key, value: V) {
        let (mut entries, bytes) = (lock(&self.entries), (self.size_of)(&value));
        if entries.shrink_to(self.capacity.saturating_sub(bytes as u64)) {
            entries.insert(key, Arc::new(Ok(value).into()), bytes);
        }
    }

    pub fn drop_unused(&self, age: Duration) {
        let mut entries = lock(&self.entries);
        entries
            .by_key
            .retain(|_, it| it.is_protected() || it.used_at.elapsed() < age);
        entries.bytes = entries.by_key.values().map(|it| it.bytes).sum();
    }

    /// `None` if there is no room.
    fn start<F: Future<Output = Result<V>> + Send + 'static>(
        &self,
        key: &Key,
        bytes: u64,
        load: impl Fn() -> F,
    ) -> Option<Slot<V>> {
        let mut entries = lock(&self.entries);
        if let Some(entry) = entries.by_key.get_mut(key) {
            if !matches!(entry.slot.get(), Some(Err(_))) {
                entry.used_at = Instant::now();
            }
            if entry.used_at.elapsed() < FAILURE_AGE_MAX {
                return Some(entry.slot.clone());
            }
        }
        // One oversized batch must not wait until all other readers have left.
        if !entries.shrink_to(self.capacity - bytes.min(self.capacity / 4)) {
            return None;
        }
        let slot = Slot::default();
        entries.insert(key.clone(), slot.clone(), bytes as usize);
        let download = self.runtime.spawn(load());
        let (entries, size_of, key, filled) = (
            self.entries.clone(),
            self.size_of,
            key.clone(),
            slot.clone(),
        );
        self.runtime.spawn(async move {
            let loaded = download.await.unwrap_or_else(|panic| {
                Err(BucketError::Unavailable(format!(
                    "can't read {}: {panic}",
                    key.0
                )))
            });
            lock(&entries).insert(key, filled.clone(), loaded.as_ref().map_or(0, size_of));
            _ = filled.set(loaded);
        });
        Some(slot)
    }
}
