//! An amount of memory that responses lease in the order in which they ask.

use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::sync::{Arc, Mutex};

use klamm_model::lock;
use tokio::sync::{Notify, Semaphore};

/// Smaller responses would cost consumers round trips, and a single batch may be this large anyway.
const SHARE_BYTES_MIN: usize = 1024 * 1024;

/// Invariant: the leased and the free bytes add up to `bytes_max` plus the debt.
pub struct Pool {
    free: Semaphore,
    bytes_max: usize,
    /// What responses have taken beyond the limit, because they turned out larger than expected. It is repaid first.
    debt: Mutex<usize>,
    leases: AtomicUsize,
    waiting: AtomicUsize,
    became_scarce: Notify,
}

impl Pool {
    pub(super) fn new(bytes_max: usize) -> Arc<Pool> {
        Arc::new(Pool {
            free: Semaphore::new(bytes_max),
            bytes_max,
            debt: Mutex::new(0),
            leases: AtomicUsize::new(0),
            waiting: AtomicUsize::new(0),
            became_scarce: Notify::new(),
        })
    }

    /// A lease that has no memory yet.
    pub fn lease(self: &Arc<Pool>) -> Lease {
        self.leases.fetch_add(1, SeqCst);
        Lease {
            pool: self.clone(),
            bytes: 0,
            is_waiting: false,
        }
    }

    /// A lease of `bytes`, if they are free and nobody waits.
    pub fn try_lease(self: &Arc<Pool>, bytes: usize) -> Option<Lease> {
        let permit = self.free.try_acquire_many(u32::try_from(bytes).ok()?);
        permit.ok()?.forget();
        let mut lease = self.lease();
        lease.bytes = bytes;
        Some(lease)
    }

    /// Returns when a response waits for memory, or several exceed the limit together.
    pub async fn scarce(&self) {
        loop {
            let notified = self.became_scarce.notified();
            let is_overdrawn = *lock(&self.debt) > 0 && self.leases.load(SeqCst) > 1;
            if is_overdrawn || self.waiting.load(SeqCst) > 0 {
                return;
            }
            notified.await;
        }
    }
}

/// A response's part of a [`Pool`], until it is dropped.
pub struct Lease {
    pool: Arc<Pool>,
    bytes: usize,
    is_waiting: bool,
}

impl Lease {
    /// Whether its memory comes from this pool.
    pub fn is_from(&self, pool: &Arc<Pool>) -> bool {
        Arc::ptr_eq(&self.pool, pool)
    }

    /// The size at which all current leases would take half of the pool. The other half lets new ones in at once.
    pub(crate) fn fair_share(&self) -> usize {
        (self.pool.bytes_max / 2 / self.pool.leases.load(SeqCst)).max(SHARE_BYTES_MIN)
    }

    /// Waits for `bytes`, or for the whole pool if that is smaller. The lease must be empty, or two could wait for each
    /// other.
    pub(crate) async fn reserve(&mut self, bytes: usize) {
        debug_assert_eq!(self.bytes, 0);
        let pool = &self.pool;
        let bytes = u32::try_from(bytes.min(pool.bytes_max)).unwrap_or(u32::MAX);
        let mut permit = pool.free.try_acquire_many(bytes).ok();
        if permit.is_none() {
            self.is_waiting = true;
            pool.waiting.fetch_add(1, SeqCst);
            pool.became_scarce.notify_waiters();
            permit = pool.free.acquire_many(bytes).await.ok();
            pool.waiting.fetch_sub(1, SeqCst);
            self.is_waiting = false;
        }
        // The semaphore is never closed.
        if let Some(permit) = permit {
            permit.forget();
            self.bytes = bytes as usize;
        }
    }

    /// Sets the size to that of memory which is already in use, so it never waits.
    pub fn resize(&mut self, bytes: usize) {
        let (pool, before) = (&self.pool, std::mem::replace(&mut self.bytes, bytes));
        let mut debt = lock(&pool.debt);
        if bytes > before {
            *debt += bytes - before - pool.free.forget_permits(bytes - before);
            if *debt > 0 {
                pool.became_scarce.notify_waiters();
            }
        } else {
            let repaid = (before - bytes).min(*debt);
            *debt -= repaid;
            pool.free.add_permits(before - bytes - repaid);
            // A cancelled waiter returns its part directly to the semaphore.
            *debt -= pool.free.forget_permits(*debt);
        }
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        self.resize(0);
        self.pool.leases.fetch_sub(1, SeqCst);
        if self.is_waiting {
            self.pool.waiting.fetch_sub(1, SeqCst);
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    #[test]
    fn a_debt_is_repaid_before_anybody_gets_memory() {
        let pool = Pool::new(100);
        let mut large = pool.try_lease(60).unwrap();
        let small = pool.try_lease(30).unwrap();
        large.resize(110);
        assert!(pool.scarce().now_or_never().is_some());
        drop(small);
        assert!(pool.try_lease(1).is_none());
        assert!(pool.scarce().now_or_never().is_none(), "it is alone");
        drop(large);
        assert_eq!(pool.free.available_permits(), 100);
    }

    #[test]
    fn memory_is_scarce_until_the_last_waiter_has_left() {
        let pool = Pool::new(100);
        let _held = pool.try_lease(60);
        let mut scarce = Box::pin(pool.scarce());
        assert!((&mut scarce).now_or_never().is_none());
        let mut waiter = Box::pin(async { pool.lease().reserve(50).await });
        assert!((&mut waiter).now_or_never().is_none());
        assert!(scarce.now_or_never().is_some());
        drop(waiter);
        assert!(pool.scarce().now_or_never().is_none());
        assert_eq!(pool.free.available_permits(), 40);
    }
}
