//! Keeps a deposed leader from delivering records whose acknowledgements its successor has confirmed.
//!
//! A committed write proves that no successor had claimed the state when the write began. That allows deliveries for a short
//! time, which a successor lets pass before it confirms anything. Acknowledgements renew the lease of a busy share-partition.
//! After a pause, the next delivery waits for a write.

use klamm_model::Uptime;

const TERM_MS: i64 = 200;
/// Longer than a term, since the predecessor's clock may be slower.
const TAKEOVER_MS: i64 = 220;

/// A share-partition's right to deliver records.
pub struct Lease {
    /// A fetch that arrives before this may get records. If the time of the delivery decided, writes that take longer than
    /// a term would never help.
    pub(super) end: Uptime,
    /// No acknowledgement may be confirmed before this.
    pub(super) predecessors_end: Uptime,
}

impl Lease {
    /// For a single node, which has neither a predecessor nor a successor.
    pub const UNCONTESTED: Lease = Lease {
        end: Uptime::NEVER,
        predecessors_end: Uptime::MIN,
    };

    /// For a leader whose claim of the state began and was committed at these times.
    pub fn after_claim(began: Uptime, committed: Uptime) -> Lease {
        Lease {
            end: began + TERM_MS,
            predecessors_end: committed + TAKEOVER_MS,
        }
    }

    /// A write that began at this time is committed.
    pub(super) fn renew(&mut self, began: Uptime) {
        self.end = self.end.max(began + TERM_MS);
    }
}
