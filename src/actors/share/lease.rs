//! Keeps a deposed leader from delivering records whose acknowledgements its successor has confirmed.
//!
//! A committed write proves that no successor had claimed the state when the write began. That allows deliveries for a short
//! time, which a successor lets pass before it confirms anything. Acknowledgements renew the lease of a busy share-partition.
//! After a pause, the next delivery waits for a write.

use std::time::Duration;

use tokio::sync::watch;
use tokio::time::Instant;

const TERM: Duration = Duration::from_millis(200);
/// Longer than a term, since the predecessor's clock may be slower.
const TAKEOVER: Duration = Duration::from_millis(220);
/// Clients give up a fetch after 30 seconds.
const RENEWAL_WAIT_MAX: Duration = Duration::from_secs(10);

/// A share-partition's right to deliver records.
pub(super) struct Lease {
    end: watch::Sender<Instant>,
    /// When the first and the last of the deliveries that wait for a renewal were made.
    waiting: Option<(Instant, Instant)>,
    /// No acknowledgement may be confirmed before this.
    pub predecessors_end: Instant,
}

/// What a delivery waits for if it was made after the lease's end.
pub(super) struct Renewal {
    delivered: Instant,
    end: watch::Receiver<Instant>,
}

impl Lease {
    /// The state has just been claimed.
    pub fn after_claim() -> Lease {
        let now = Instant::now();
        Lease {
            end: watch::Sender::new(now),
            waiting: None,
            predecessors_end: now + TAKEOVER,
        }
    }

    /// Covers a delivery that is made now. `None` if it needn't wait.
    pub fn cover(&mut self) -> Option<Renewal> {
        let now = Instant::now();
        if now < *self.end.borrow() {
            return None;
        }
        self.waiting = Some((self.waiting.map_or(now, |(first, _)| first), now));
        Some(Renewal {
            delivered: now,
            end: self.end.subscribe(),
        })
    }

    /// A write that began at this time is committed.
    pub fn renew(&mut self, began: Instant) {
        let end = began + TERM;
        self.end.send_replace(end);
        let uncovered = self.waiting.filter(|(_, last)| *last >= end);
        self.waiting = uncovered.map(|(first, last)| (first.max(end), last));
    }

    pub fn needs_renewal(&self) -> bool {
        self.waiting.is_some()
    }

    pub fn is_renewal_overdue(&self) -> bool {
        self.waiting
            .is_some_and(|(first, _)| first.elapsed() > RENEWAL_WAIT_MAX)
    }
}

impl Renewal {
    /// `false` if the actor ends first, and its locks with it.
    pub async fn granted(mut self) -> bool {
        self.end.wait_for(|end| self.delivered < *end).await.is_ok()
    }
}
