//! [`TaskActor`]: supervises one task. It starts the task's thread, restarts it after a failure, and stops it.

use std::future::pending;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use rustix::io::Errno;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::Orders;
use super::local::LocalTask;
use crate::Worker;
use crate::secrets::Redactor;
use crate::state::{Activity, Order, Severity, TaskId};
use crate::task::{self, Observer, Task};
use crate::thread::{Job, lower_priority};
use klamm_actors::service::guarded;
use klamm_actors::status::{ActorStatus, Kind, Registration};
use klamm_connect::{Error, ErrorKind, Result};
use klamm_model::Backoff;

const RESTART_BACKOFF: Backoff = Backoff::new(Duration::from_millis(100), Duration::from_secs(10));
/// After a run of this length, the status no longer shows the last failure, and the next one counts as the first.
const HEALTHY_RUN: Duration = Duration::from_secs(30);
/// How long a task may take to stop. Then its future is dropped.
const STOP_TIMEOUT: Duration = Duration::from_secs(3);
/// How long dropping its future may take. Then its thread is abandoned.
const ABORT_TIMEOUT: Duration = Duration::from_millis(500);

pub struct TaskActor {
    worker: Arc<Worker>,
    id: TaskId,
    orders: watch::Receiver<Orders>,
    local: Arc<LocalTask>,
    status: Arc<ActorStatus>,
    _listed: Registration,
}

impl TaskActor {
    /// From now until it is dropped, this node doesn't hand the task over.
    pub fn new(worker: &Arc<Worker>, id: TaskId, orders: watch::Receiver<Orders>) -> TaskActor {
        let local = worker.tasks.add(id.clone());
        let status = ActorStatus::new(Kind::ConnectorTask, id.to_string(), local.clone());
        TaskActor {
            _listed: worker.host.context().registry.register(status.clone()),
            worker: worker.clone(),
            id,
            orders,
            local,
            status,
        }
    }

    /// Returns when there is no order for the task, and it has stopped.
    pub async fn run(self) {
        let mut failed_run = None;
        while let Some(order) = self.order() {
            if failed_run == Some(order.run) {
                self.superseded(&order).await;
            } else if order.is_paused() {
                self.local.set_status(order.run, Activity::Paused, None);
                self.status.stopped();
                self.superseded(&order).await;
            } else if let Err(error) = self.keep_running(&order).await {
                let trace = error.to_string();
                log::error!("task {} failed: {}", self.id, one_line(&trace));
                self.local
                    .set_status(order.run, Activity::Failed, Some(&trace));
                self.status.offline(trace);
                failed_run = Some(order.run);
            }
        }
    }

    fn order(&self) -> Option<Order> {
        self.orders.borrow().get(&self.id.number).cloned()
    }

    async fn superseded(&self, order: &Order) {
        let is_other = |orders: &Orders| orders.get(&self.id.number) != Some(order);
        if self.orders.clone().wait_for(is_other).await.is_err() {
            pending().await
        }
    }

    /// Returns when the order is superseded, or with an error that a restart wouldn't cure.
    async fn keep_running(&self, order: &Order) -> Result<()> {
        let (mut backoff, mut last_failure) = (RESTART_BACKOFF, None);
        loop {
            let began = Instant::now();
            let cause = match self.attempt(order, last_failure.take()).await {
                Err(error) if may_pass(&error) => error.to_string(),
                ended => return ended,
            };
            if began.elapsed() >= HEALTHY_RUN {
                backoff = RESTART_BACKOFF;
            }
            let delay = backoff.next_delay();
            log::warn!(
                "task {} failed: {}. Restarting it in {delay:?}",
                self.id,
                one_line(&cause)
            );
            self.local
                .set_status(order.run, Activity::Restarting, Some(&cause));
            self.status.failed(one_line(&cause).to_string());
            self.status.restarting();
            if timeout(delay, self.superseded(order)).await.is_ok() {
                return Ok(());
            }
            last_failure = Some(cause);
        }
    }

    /// Runs the task until it fails or the order is superseded.
    async fn attempt(&self, order: &Order, last_failure: Option<String>) -> Result<()> {
        tokio::select! {
            biased;
            () = self.superseded(order) => return Ok(()),
            confirmed = self.confirm(order) => confirmed?,
        }
        self.local.clear_gauges();
        let stop = CancellationToken::new();
        let _stops_when_dropped = stop.clone().drop_guard();
        let attempt = Attempt {
            worker: self.worker.clone(),
            id: self.id.clone(),
            order: order.clone(),
            last_failure,
            local: self.local.clone(),
            status: self.status.clone(),
            stop: stop.clone(),
        };
        let mut job = Job::start("connect-task", Box::new(|| Box::pin(attempt.run())))?;
        let clear_trace = async {
            sleep(HEALTHY_RUN).await;
            self.local.clear_trace();
            pending().await
        };
        tokio::select! {
            outcome = job.outcome() => return outcome?.and(Err(Error::retriable("it ended unexpectedly"))),
            () = self.superseded(order) => {}
            () = clear_trace => {}
        }
        stop.cancel();
        self.await_end(job).await;
        Ok(())
    }

    /// Returns only if the order is still current. A node that is behind must not start a task that has moved, since it
    /// would fence the successor.
    async fn confirm(&self, order: &Order) -> Result<()> {
        let state = self
            .worker
            .store
            .current()
            .await
            .map_err(Error::retriable)?;
        if state
            .tasks
            .get(&self.id)
            .is_none_or(|task| task.run != order.run)
        {
            return pending().await;
        }
        self.worker
            .create_offsets_topic()
            .await
            .map_err(Error::retriable)
    }

    async fn await_end(&self, mut job: Job<Result<()>>) {
        let id = &self.id;
        match timeout(STOP_TIMEOUT, job.outcome()).await {
            Ok(Ok(Ok(()))) => log::info!("task {id} has stopped"),
            Ok(Ok(Err(error)) | Err(error)) => {
                log::warn!(
                    "task {id} failed while it stopped: {}",
                    one_line(&error.to_string())
                );
            }
            Err(_) => {
                job.abort();
                match timeout(ABORT_TIMEOUT, job.outcome()).await {
                    Ok(_) => {
                        log::warn!("task {id} didn't stop within {STOP_TIMEOUT:?} and was aborted")
                    }
                    Err(_) => log::error!("task {id} is blocked, so its thread is abandoned"),
                }
            }
        }
    }
}

impl Drop for TaskActor {
    fn drop(&mut self) {
        self.worker.tasks.remove(&self.id);
    }
}

/// One start of a task, on its own thread.
struct Attempt {
    worker: Arc<Worker>,
    id: TaskId,
    order: Order,
    last_failure: Option<String>,
    local: Arc<LocalTask>,
    status: Arc<ActorStatus>,
    stop: CancellationToken,
}

impl Attempt {
    /// Placeholders are resolved at each start, so that a restart picks up a changed password. The error contains no secret.
    async fn run(self) -> Result<()> {
        let (worker, connector) = (self.worker.clone(), self.order.connector.clone());
        let (config, redactor) = worker.parse(&connector.config)?;
        if config.can_catch_up() {
            lower_priority();
        }
        let observer = Arc::new(Progress {
            attempt: self,
            redactor,
        });
        let Progress { attempt, redactor } = &*observer;
        let task = Task {
            host: worker.host.clone(),
            config,
            owner: connector.owner.clone(),
            number: attempt.id.number,
            revision: connector.revision,
            observer: observer.clone(),
            stop: attempt.stop.clone(),
        };
        let mut outcome = Ok(());
        let work = Box::pin(async {
            outcome = task::run(task).await;
            Ok(())
        });
        let crash = guarded(&attempt.status, work)
            .await
            .map_err(Error::retriable);
        crash.and(outcome).map_err(|error| redactor.error(&error))
    }
}

/// Receives what a running task reports.
struct Progress {
    attempt: Attempt,
    redactor: Redactor,
}

impl Observer for Progress {
    fn started(&self) {
        let Attempt {
            id,
            order,
            local,
            status,
            last_failure,
            stop,
            ..
        } = &self.attempt;
        // An abandoned thread may have a successor by now.
        if !stop.is_cancelled() {
            log::info!("task {id} is running");
            local.set_status(order.run, Activity::Running, last_failure.as_deref());
            status.started();
        }
    }

    fn gauge(&self, name: &'static str, value: i64) {
        self.attempt.local.set_gauge(name, value);
    }

    fn topic_used(&self, topic: &str) {
        let Attempt {
            worker, id, local, ..
        } = &self.attempt;
        if worker.store.known().lacks_topic(&id.connector, topic) {
            local.add_topic(topic);
        }
    }

    fn warn(&self, message: &str, contents: Option<&str>) {
        let Attempt {
            id, order, local, ..
        } = &self.attempt;
        let message = one_line(&self.redact(message));
        match contents {
            Some(contents) => log::warn!(
                "task {id}: {message} ({})",
                one_line(&self.redact(contents))
            ),
            None => log::warn!("task {id}: {message}"),
        }
        local.set_warning(order.run, &message, Severity::Lasting);
    }

    fn warn_of_delay(&self, message: &str) {
        let message = one_line(&self.redact(message));
        log::warn!("task {}: {message}", self.attempt.id);
        (self.attempt.local).set_warning(self.attempt.order.run, &message, Severity::Passing);
    }

    fn redact(&self, message: &str) -> String {
        self.redactor.text(message)
    }
}

/// Whether a restart may cure it. Any step of any connector can meet a lack of descriptors or memory, and its error keeps only
/// the text.
fn may_pass(error: &Error) -> bool {
    let message = error.to_string();
    let is_cause = |errno: &Errno| message.contains(&io::Error::from(*errno).to_string());
    let lacks_resources = [Errno::MFILE, Errno::NFILE, Errno::NOMEM]
        .iter()
        .any(is_cause);
    error.kind() == ErrorKind::Retriable || lacks_resources
}

/// A message may quote records or the answers of other systems, which must not forge lines of the log.
fn one_line(message: &str) -> String {
    message.replace(char::is_control, " ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_task_restarts_after_a_lack_of_descriptors() {
        let failure = |errno| Error::fatal(format!("can't write: {}", io::Error::from(errno)));
        assert!(may_pass(&failure(Errno::MFILE)));
        assert!(!may_pass(&failure(Errno::ACCESS)));
    }
}
