//! The fetch sessions of this broker (KIP-227). Each belongs to a connection. The number of partitions in all sessions
//! together is limited.

use std::cell::{Cell, RefCell};
use std::sync::Arc;
use std::sync::atomic::{AtomicI32, AtomicUsize, Ordering::Relaxed};

use crate::Replicas;
use klamm_engine::fetch_session::{FetchPlan, FetchSession, SessionRequest};
use klamm_model::ErrorCode;

/// The maximum number of partitions in all sessions together. Further clients fetch without a session, which only makes
/// their requests larger.
const PARTITIONS_MAX: usize = 100_000;

/// The state that all sessions share.
pub struct FetchSessions {
    free_partitions: AtomicUsize,
    last_id: AtomicI32,
}

impl Default for FetchSessions {
    fn default() -> FetchSessions {
        FetchSessions {
            free_partitions: AtomicUsize::new(PARTITIONS_MAX),
            last_id: AtomicI32::new(0),
        }
    }
}

impl FetchSessions {
    /// Ids are positive, and are reused after an overflow.
    fn next_id(&self) -> i32 {
        (self.last_id.fetch_add(1, Relaxed) & i32::MAX).max(1)
    }
}

/// The session of a connection.
pub struct ConnectionFetchSession {
    all: Arc<FetchSessions>,
    pub state: RefCell<FetchSession>,
    /// The number of partitions that this session has acquired.
    acquired: Cell<usize>,
}

impl ConnectionFetchSession {
    pub fn new(replicas: &Replicas) -> ConnectionFetchSession {
        ConnectionFetchSession {
            all: replicas.fetch_sessions.clone(),
            state: RefCell::default(),
            acquired: Cell::new(0),
        }
    }

    pub fn begin(&self, request: SessionRequest) -> Result<FetchPlan, ErrorCode> {
        let more = request.added_partitions_max();
        let free = &self.all.free_partitions;
        let taken = free.try_update(Relaxed, Relaxed, |free| free.checked_sub(more));
        let more = taken.map_or(0, |_| more);
        let partitions_max = self.acquired.get() + more;
        let mut session = self.state.borrow_mut();
        let fetching = session.begin(request, || self.all.next_id(), partitions_max);
        self.acquired.set(session.partition_count());
        free.fetch_add(partitions_max - session.partition_count(), Relaxed);
        fetching
    }
}

impl Drop for ConnectionFetchSession {
    fn drop(&mut self) {
        self.all
            .free_partitions
            .fetch_add(self.acquired.get(), Relaxed);
    }
}
