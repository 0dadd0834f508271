//! The memory budget for the requests of all connections together.
//!
//! Each connection also has a limit of its own, but there may be thousands of connections. So a connection that needs
//! more than [`UNBUDGETED_BYTES`] reserves memory in a common budget: for a large frame before its bytes are read, for
//! small ones after a read. A request's memory is reserved all at once and not in parts, so that connections can't
//! block each other for ever. Waiting connections are served in order.

use std::cell::Cell;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use tokio::sync::Semaphore;

use super::reader::Ended;
use klamm_api::response_memory::ResponseBudget;

/// The size to which Linux lets a socket's send buffer grow by default. It counts for a container's memory.
const LARGE_SEND_BUFFER_BYTES: usize = 4 * 1024 * 1024;

/// The memory that a connection may use without a reservation, so that small requests are served even if the budget is
/// used up.
pub const UNBUDGETED_BYTES: usize = 32 * 1024;

/// The memory budget of all listeners together.
pub struct Budget {
    bytes: Semaphore,
    bytes_max: usize,
    /// The number of connections that wait for memory.
    waiting: AtomicUsize,
    pub(super) responses: ResponseBudget,
    /// A permit for each connection whose send buffer the kernel may fill.
    pub(super) large_send_buffers: Semaphore,
}

impl Budget {
    /// The limits are `queued_max_request_bytes` and `queued_max_response_bytes` in `[listeners]`.
    pub fn new(request_bytes_max: usize, response_bytes_max: usize) -> Arc<Budget> {
        Arc::new(Budget {
            bytes: Semaphore::new(request_bytes_max),
            bytes_max: request_bytes_max,
            waiting: AtomicUsize::new(0),
            responses: ResponseBudget::new(response_bytes_max),
            large_send_buffers: Semaphore::new(response_bytes_max / LARGE_SEND_BUFFER_BYTES),
        })
    }

    /// Whether connections wait for memory.
    pub(super) fn has_waiters(&self) -> bool {
        self.waiting.load(Relaxed) > 0
    }

    /// Whether more than half of the budget is reserved.
    pub(super) fn is_scarce(&self) -> bool {
        self.bytes.available_permits() < self.bytes_max / 2
    }
}

/// The memory that a connection has reserved. It is returned to the budget when the connection ends.
pub struct Reservation {
    budget: Arc<Budget>,
    reserved: Cell<usize>,
    /// The part that isn't needed any more. It is returned by the next [`Reservation::return_released`] and not for
    /// each request, since all threads share the budget.
    released: Cell<usize>,
}

impl Reservation {
    pub(super) fn new(budget: Arc<Budget>) -> Reservation {
        Reservation {
            budget,
            reserved: Cell::new(0),
            released: Cell::new(0),
        }
    }

    pub(super) fn budget(&self) -> &Budget {
        &self.budget
    }

    /// Waits until `bytes`, or the whole budget if it is smaller, can be reserved. Returns the reserved number.
    pub(super) async fn reserve(&self, bytes: usize) -> Result<u32, Ended> {
        let budget = &self.budget;
        let bytes = u32::try_from(bytes.min(budget.bytes_max)).unwrap_or(u32::MAX);
        // This doesn't overtake waiting connections: returned permits are assigned to them at once.
        let permit = match budget.bytes.try_acquire_many(bytes) {
            Ok(permit) => permit,
            Err(_) => {
                let _waiting = Waiting::count(&budget.waiting);
                let permit = budget.bytes.acquire_many(bytes).await;
                permit.map_err(|_| Ended::Closed)?
            }
        };
        permit.forget();
        self.reserved.set(self.reserved.get() + bytes as usize);
        Ok(bytes)
    }

    /// Marks a part as not needed any more.
    pub(super) fn release(&self, bytes: u32) {
        self.released.set(self.released.get() + bytes as usize);
    }

    /// Returns the released memory to the budget.
    pub(super) fn return_released(&self) {
        let released = self.released.take();
        if released > 0 {
            self.reserved.set(self.reserved.get() - released);
            self.budget.bytes.add_permits(released);
        }
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.budget.bytes.add_permits(self.reserved.get());
    }
}

/// Counts a waiting connection until it is dropped.
struct Waiting<'a>(&'a AtomicUsize);

impl Waiting<'_> {
    fn count(waiting: &AtomicUsize) -> Waiting<'_> {
        waiting.fetch_add(1, Relaxed);
        Waiting(waiting)
    }
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use std::future::Future;
    use std::pin::pin;
    use std::task::{Context, Waker};

    use super::*;

    /// The result of `future`, if it is ready.
    fn now<T>(future: std::pin::Pin<&mut impl Future<Output = T>>) -> Option<T> {
        match future.poll(&mut Context::from_waker(Waker::noop())) {
            std::task::Poll::Ready(value) => Some(value),
            std::task::Poll::Pending => None,
        }
    }

    #[test]
    fn waiting_connections_are_served_in_order_and_counted_until_they_leave() {
        let budget = Budget::new(100, 100);
        let [first, large, small] = [0; 3].map(|_| Reservation::new(budget.clone()));
        assert_eq!(now(pin!(first.reserve(60))).unwrap().unwrap(), 60);
        assert!(budget.is_scarce() && !budget.has_waiters());
        let mut large_reservation = Box::pin(large.reserve(80));
        assert!(now(large_reservation.as_mut()).is_none());
        assert!(budget.has_waiters());
        let mut small_reservation = pin!(small.reserve(10));
        assert!(
            now(small_reservation.as_mut()).is_none(),
            "the large reservation was first"
        );
        first.release(60);
        assert!(now(large_reservation.as_mut()).is_none());
        first.return_released();
        assert!(now(large_reservation.as_mut()).is_some());
        assert!(now(small_reservation.as_mut()).is_some());
        assert!(!budget.has_waiters());

        let mut cancelled = Box::pin(first.reserve(50));
        assert!(now(cancelled.as_mut()).is_none());
        drop(cancelled);
        assert!(!budget.has_waiters());
    }

    #[test]
    fn a_closed_connection_returns_exactly_the_bytes_that_it_held() {
        let budget = Budget::new(100, 100);
        let reservation = Reservation::new(budget.clone());
        let all = now(pin!(reservation.reserve(1_000))).unwrap().unwrap();
        assert_eq!(all, 100, "the reservation is limited to the budget");
        reservation.release(30);
        reservation.return_released();
        reservation.release(10);
        assert_eq!(budget.bytes.available_permits(), 30);
        drop(reservation);
        assert_eq!(budget.bytes.available_permits(), 100);
    }
}
