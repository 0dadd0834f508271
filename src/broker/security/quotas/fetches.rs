//! `consumer_byte_rate`: the size of Fetch responses, and whether they have records.
//!
//! A response has a portion of the quota, or one batch of any size. The connection gets its next records when the
//! bucket has refilled these. Its pauses are short all the same, so that other requests pass: a Fetch that comes too
//! early waits for its `max_wait_ms`, and is then answered without records.

use std::time::Duration;

use tokio::sync::MutexGuard;
use tokio::time::{Instant, sleep, timeout_at};
use tokio_util::sync::CancellationToken;

use super::throttle::{CHECK_INTERVAL, Meter, SHORT_PAUSE_MAX, Throttle};
use klamm_model::QuotaKind;
use klamm_protocol::Encoding;
use klamm_protocol::fetch::QUOTA_WAIT_MAX;

const KIND: QuotaKind = QuotaKind::ConsumerByteRate;
/// A response has what the quota gives in this time.
pub(super) const PORTION_MIN: Duration = Duration::from_millis(50);
/// The same for a consumer that takes long between its requests.
const PORTION_MAX: Duration = Duration::from_secs(1);

/// The limits of a Fetch request whose client has a quota.
#[derive(Clone, Copy)]
pub struct FetchQuota {
    /// For the records of the response.
    pub bytes_max: usize,
    portion: Duration,
    /// The end of the request's own wait.
    deadline: Instant,
}

/// The right to read records. The connection's other Fetch requests wait until it is charged or dropped.
pub struct FetchTurn<'a> {
    throttle: &'a Throttle,
    portion: Duration,
    _fetching: MutexGuard<'a, ()>,
}

impl FetchTurn<'_> {
    /// Charges the records of the response.
    pub fn charge(self, bytes: usize) {
        (self.throttle).with_meter(KIND, |meter| meter.portion = self.portion);
        self.throttle.charge(KIND, bytes as u64, SHORT_PAUSE_MAX);
    }
}

/// A consumer that comes long after it was due would leave a part of its quota unused, so its portion grows. Otherwise
/// it shrinks, for an even stream.
fn next_portion(previous: Duration, late: Duration) -> Duration {
    let portion = previous * 15 / 16 + late.saturating_sub(PORTION_MIN);
    portion.clamp(PORTION_MIN, PORTION_MAX)
}

impl Throttle {
    /// The limits of a request that has just started, if the client has a quota.
    pub fn fetch_quota(&self, max_wait: Duration) -> Option<FetchQuota> {
        self.with_meter(KIND, |meter| {
            let now = Instant::now();
            let portion = next_portion(meter.portion, now - meter.due.unwrap_or(now));
            let bytes = u128::from(meter.quota.thousandths) * portion.as_millis() / 1_000_000;
            FetchQuota {
                bytes_max: usize::try_from(bytes).unwrap_or(usize::MAX).max(1),
                portion,
                deadline: now + max_wait,
            }
        })
    }

    /// `None` if the response must not have records. Then the connection pauses.
    ///
    /// It waits for the request's own time, since some clients take an earlier empty response for a broken connection.
    /// In the native protocol it waits longer, once the client knows of the quota: several consumers may share the
    /// connection, and with empty responses the same one could win each time.
    pub async fn fetch_turn(
        &self,
        quota: FetchQuota,
        encoding: Encoding,
        stopping: &CancellationToken,
    ) -> Option<FetchTurn<'_>> {
        let has_fetched = self.with_meter(KIND, |meter| meter.due.is_some()) == Some(true);
        let deadline = match encoding {
            Encoding::MessagePack if has_fetched => {
                quota.deadline.max(Instant::now() + QUOTA_WAIT_MAX)
            }
            _ => quota.deadline,
        };
        let mut fetching = self.fetching.try_lock().ok();
        fetching = fetching.filter(|_| self.until_fetch().is_zero());
        if fetching.is_none() {
            self.note_delayed();
            let turn = stopping.run_until_cancelled(self.await_fetch());
            fetching = timeout_at(deadline, turn).await.ok().flatten();
        }
        if fetching.is_none() {
            self.buckets.count_refusal(KIND);
            self.pause_for(KIND, self.until_fetch().min(SHORT_PAUSE_MAX));
        }
        Some(FetchTurn {
            throttle: self,
            portion: quota.portion,
            _fetching: fetching?,
        })
    }

    async fn await_fetch(&self) -> MutexGuard<'_, ()> {
        let fetching = self.fetching.lock().await;
        loop {
            match self.until_fetch() {
                Duration::ZERO => return fetching,
                wait => sleep(wait.min(CHECK_INTERVAL)).await,
            }
        }
    }

    /// The time until the connection may get records. A new one waits for the debt of the others, so that connecting
    /// again gains nothing.
    fn until_fetch(&self) -> Duration {
        self.refresh();
        let wait = |meter: &mut Meter| match meter.due {
            Some(due) => due.duration_since(Instant::now()),
            None => meter.charge(0),
        };
        self.with_meter(KIND, wait).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use klamm_engine::quota::QuotaBucket;
    use klamm_model::Uptime;

    use super::*;

    /// The share of its quota that a consumer gets in a minute if it needs this time for each response, and its last
    /// portion.
    fn share(cycle_ms: i64) -> (f64, Duration) {
        // A byte in each millisecond.
        let mut bucket = QuotaBucket::new(KIND, 1_000_000, Uptime(0));
        let (mut now, mut due, mut bytes, mut portion) = (0, 0, 0, PORTION_MAX);
        while now < 60_000 {
            portion = next_portion(portion, Duration::from_millis((now - due) as u64));
            bytes += portion.as_millis() as u64;
            due = now + bucket.charge(portion.as_millis() as u64, Uptime(now));
            now = due.max(now + cycle_ms);
        }
        (bytes as f64 / now as f64, portion)
    }

    #[test]
    fn a_slow_consumer_gets_larger_portions_and_nearly_all_of_its_quota() {
        for cycle_ms in [1, 90, 150, 300, 500, 900] {
            let (share, portion) = share(cycle_ms);
            assert!((0.95..1.01).contains(&share), "{cycle_ms} ms: {share}");
            assert!(cycle_ms > 1 || portion == PORTION_MIN, "{portion:?}");
        }
    }
}
