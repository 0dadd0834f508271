//! Runs one service: catches its panics, records its failures, and applies its policy.

use std::future::{Future, poll_fn};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::pin;
use std::sync::{Arc, Mutex};
use std::task::Poll;
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};
use tokio_util::sync::{CancellationToken, DropGuard};

use super::{FAILED_AT_GAUGE, OnFailure, Outcome};
use crate::exit_guard::panic_message;
use crate::status::{ActorStatus, Gauges};
use klamm_model::{Backoff, Timestamp, lock};

const RESTART_BACKOFF: Backoff = Backoff::new(Duration::from_millis(50), Duration::from_secs(1));
/// After a run of this length, a failure counts as the first.
const HEALTHY_RUN: Duration = Duration::from_secs(5);

/// A service's function without its type, so that the runner is compiled once.
pub(super) trait Run {
    fn run(&mut self, stop: CancellationToken) -> LocalBoxFuture<'_, Result<(), String>>;
}

impl<F: AsyncFnMut(CancellationToken) -> R, R: Outcome> Run for F {
    fn run(&mut self, stop: CancellationToken) -> LocalBoxFuture<'_, Result<(), String>> {
        Box::pin(async move { self(stop).await.into_result() })
    }
}

pub(super) struct Runner {
    pub status: Arc<ActorStatus>,
    pub last_failure: Arc<LastFailure>,
    pub on_failure: OnFailure,
    pub fatal_failure: watch::Sender<Option<String>>,
    pub stop: CancellationToken,
    pub abort: CancellationToken,
    pub _running: DropGuard,
}

impl Runner {
    pub fn spawn(self, service: Box<dyn Run>) {
        actix_rt::spawn(async move {
            self.abort.run_until_cancelled(self.run(service)).await;
        });
    }

    async fn run(&self, mut service: Box<dyn Run>) {
        let name = self.status.name();
        let mut backoff = RESTART_BACKOFF;
        while !self.stop.is_cancelled() {
            let began = Instant::now();
            self.status.started();
            let work = service.run(self.stop.clone());
            let Err(reason) = guarded(&self.status, work).await else {
                break;
            };
            *lock(&self.last_failure.0) = Some((Timestamp::now(), reason.clone()));
            self.status.failed(reason.clone());
            if self.on_failure == OnFailure::Exit {
                let failure = format!("service {name} failed: {reason}");
                log::error!("{failure}. The broker can't run without it");
                self.status.offline(reason);
                self.fatal_failure.send_replace(Some(failure));
                return;
            }
            if began.elapsed() >= HEALTHY_RUN {
                backoff = RESTART_BACKOFF;
            }
            let delay = backoff.next_delay();
            log::error!("service {name} failed: {reason}. Restarting it in {delay:?}");
            self.status.restarting();
            self.stop.run_until_cancelled(sleep(delay)).await;
        }
        self.status.stopped();
    }
}

/// Runs the work of a service, or of another actor that is a future. A panic or an injected fault is an error.
#[cfg_attr(not(feature = "chaos"), expect(unused_variables))]
pub async fn guarded(
    status: &ActorStatus,
    work: LocalBoxFuture<'_, Result<(), String>>,
) -> Result<(), String> {
    #[cfg(feature = "chaos")]
    let work = crate::chaos::with_faults(work, &status.faults);
    catch_panic(work).await
}

async fn catch_panic(work: impl Future<Output = Result<(), String>>) -> Result<(), String> {
    let mut work = pin!(work);
    poll_fn(|context| {
        catch_unwind(AssertUnwindSafe(|| work.as_mut().poll(context)))
            .unwrap_or_else(|panic| Poll::Ready(Err(format!("panic: {}", panic_message(&*panic)))))
    })
    .await
}

/// When a service last failed, and why.
#[derive(Default)]
pub(super) struct LastFailure(Mutex<Option<(Timestamp, String)>>);

impl Gauges for LastFailure {
    fn values(&self) -> Vec<(&'static str, i64)> {
        let failure = lock(&self.0);
        Vec::from_iter(failure.as_ref().map(|(time, _)| (FAILED_AT_GAUGE, time.0)))
    }

    fn detail(&self) -> String {
        let Some((time, reason)) = &*lock(&self.0) else {
            return String::new();
        };
        let seconds = (Timestamp::now().0 - time.0).max(0) / 1000;
        format!("failed {seconds} s ago: {reason}")
    }
}
