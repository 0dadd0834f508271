//! Keeps a deposed leader from delivering records whose acknowledgements its successor has confirmed.
//!
//! A committed write proves that no successor had claimed the state when the write began. That allows deliveries for a short
//! time, which a successor lets pass before it confirms anything. Acknowledgements renew the lease of a busy share-partition.
//! After a pause, the next delivery waits for a write.

use std::time::Duration;

use tokio::time::Instant;

const TERM: Duration = Duration::from_millis(200);
/// Longer than a term, since the predecessor's clock may be slower.
const TAKEOVER: Duration = Duration::from_millis(220);

/// A share-partition's right to deliver records.
pub(super) struct Lease {
    end: Instant,
    /// No acknowledgement may be confirmed before this.
    pub predecessors_end: Instant,
}

impl Lease {
    /// A claim that began at this time is committed.
    pub fn after_claim(began: Instant) -> Lease {
        Lease {
            end: began + TERM,
            predecessors_end: Instant::now() + TAKEOVER,
        }
    }

    /// Whether a fetch may get records. Its arrival decides, or writes that take longer than a term would never help it.
    pub fn covers(&self, arrived: Instant) -> bool {
        arrived < self.end
    }

    /// A write that began at this time is committed.
    pub fn renew(&mut self, began: Instant) {
        self.end = began + TERM;
    }
}
