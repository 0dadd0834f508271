//! Keeps a job's record locked, and notices when the lock is lost.

use std::future::Future;
use std::pin::pin;
use std::slice;
use std::time::Duration;

use futures_util::future::maybe_done;
use tokio::time::{Instant, sleep_until, timeout_at};

use klamm_client::{AcknowledgeType, QueueConsumer, QueueRecord};
use klamm_model::ErrorCode;

/// Only a renewal shows that the partition has another leader, so even long locks are renewed this often.
const RENEWAL_INTERVAL_MAX: Duration = Duration::from_secs(1);

/// The group's `share.renew.acknowledge.enable`.
#[derive(Clone, Copy, PartialEq)]
pub enum Renewals {
    Allowed,
    Forbidden,
}

/// Why the record may be with another worker.
pub struct Lost(pub String);

pub struct Lock<'a> {
    queue: &'a mut QueueConsumer,
    record: &'a QueueRecord,
    renewals: Renewals,
    renew_at: Instant,
    end: Instant,
}

impl<'a> Lock<'a> {
    /// For a record that has just come from a fetch that began at this time.
    pub fn new(
        queue: &'a mut QueueConsumer,
        record: &'a QueueRecord,
        renewals: Renewals,
        asked: Instant,
    ) -> Lock<'a> {
        Lock {
            queue,
            record,
            renewals,
            renew_at: asked + interval(record),
            end: Instant::now() + record.lock_duration,
        }
    }

    /// Renews the lock until the work is done. If the lock is lost, the work is dropped.
    pub async fn hold_during<T>(&mut self, work: impl Future<Output = T>) -> Result<T, Lost> {
        let renews = self.renewals == Renewals::Allowed;
        // After a slow fetch, the lock may be over before the work begins.
        if renews && self.renew_at <= Instant::now() {
            self.renew().await?;
        }
        let mut work = pin!(maybe_done(work));
        loop {
            tokio::select! {
                biased;
                () = &mut work => return Ok(work.take_output().expect("it is done")),
                error = self.queue.locks_lost(self.record) => return Err(Lost(error.to_string())),
                () = sleep_until(self.end) => return Err(self.expired()),
                () = sleep_until(self.renew_at), if renews => {}
            }
            // Cancelling a renewal would end the lock.
            let mut renewal = pin!(self.renew());
            tokio::select! {
                renewed = &mut renewal => renewed?,
                () = &mut work => drop(renewal.await),
            }
        }
    }

    async fn renew(&mut self) -> Result<(), Lost> {
        let asked = Instant::now();
        self.renew_at = asked + interval(self.record);
        let renewal = self
            .queue
            .acknowledge(slice::from_ref(self.record), AcknowledgeType::Renew);
        match timeout_at(self.end, renewal).await {
            Ok(Ok(())) => self.end = asked + self.record.lock_duration,
            // The broker is busy, and the lock lasts as before.
            Ok(Err(error)) if error.code() == Some(ErrorCode::RequestTimedOut) => {}
            Ok(Err(error)) => return Err(Lost(error.to_string())),
            Err(_) => return Err(self.expired()),
        }
        Ok(())
    }

    fn expired(&self) -> Lost {
        Lost(match self.renewals {
            Renewals::Allowed => "it wasn't renewed in time".into(),
            Renewals::Forbidden => {
                "it has expired, and the group has share.renew.acknowledge.enable=false".into()
            }
        })
    }
}

fn interval(record: &QueueRecord) -> Duration {
    (record.lock_duration / 3).min(RENEWAL_INTERVAL_MAX)
}
