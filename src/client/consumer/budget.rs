//! The limit on the bytes that a consumer fetches ahead. Each fetch reserves its share before it is sent, and
//! releases it when the last of its records was polled or dropped.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// The bytes that may be requested or wait for a poll.
#[derive(Debug)]
pub(super) struct FetchBudget {
    bytes_max: usize,
    reserved: AtomicUsize,
}

/// A reserved part of the budget, released when it is dropped.
#[derive(Debug)]
pub(super) struct Reservation {
    budget: Arc<FetchBudget>,
    bytes: usize,
}

impl FetchBudget {
    pub(super) fn new(bytes_max: usize) -> Arc<FetchBudget> {
        Arc::new(FetchBudget {
            bytes_max,
            reserved: AtomicUsize::new(0),
        })
    }

    /// The share of each of this many concurrent fetches.
    pub(super) fn share(&self, fetches: usize) -> usize {
        (self.bytes_max / fetches.max(1)).max(1)
    }

    /// Reserves bytes, if enough are free. An unused budget grants any amount, since a limit that is too small
    /// would block the consumer. Only the driver may call this.
    pub(super) fn reserve(self: &Arc<Self>, bytes: usize) -> Option<Reservation> {
        let reserved = self.reserved.load(Ordering::Acquire);
        if reserved > 0 && reserved.saturating_add(bytes) > self.bytes_max {
            return None;
        }
        self.reserved.fetch_add(bytes, Ordering::AcqRel);
        Some(Reservation {
            budget: self.clone(),
            bytes,
        })
    }

    #[cfg(test)]
    pub(super) fn reserved(&self) -> usize {
        self.reserved.load(Ordering::Acquire)
    }
}

impl Reservation {
    /// Corrects the reservation to the actual size of the response.
    pub(super) fn resize(&mut self, bytes: usize) {
        self.budget.reserved.fetch_add(bytes, Ordering::AcqRel);
        self.budget.reserved.fetch_sub(self.bytes, Ordering::AcqRel);
        self.bytes = bytes;
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.budget.reserved.fetch_sub(self.bytes, Ordering::AcqRel);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_budget_is_reserved_up_to_its_limit_and_released() {
        let budget = FetchBudget::new(100);
        let first = budget.reserve(60).unwrap();
        assert!(budget.reserve(60).is_none());
        let mut second = budget.reserve(40).unwrap();
        second.resize(10);
        assert!(budget.reserve(40).is_none());
        let third = budget.reserve(30).unwrap();
        drop((first, second, third));
        assert_eq!(budget.reserved(), 0);
        let mut whole = budget.reserve(1000).expect("an empty room takes anything");
        whole.resize(2000);
        assert!(budget.reserve(1).is_none(), "and then nothing more");
    }
}
