//! A member of the group that runs one job after another.

use std::process::ExitStatus;
use std::slice;
use std::time::Duration;

use tokio::time::{Instant, timeout};

use super::lock::{Lock, Lost};
use super::process::Launcher;
use super::{WAIT, Worker, job};
use crate::error::CliError;
use crate::output::{inform, is_output_closed, warn};
use klamm_client::{AcknowledgeType, Client, QueueConsumer, QueueRecord};
use klamm_serdes::{Decoder, RegistryClient, SerdesError};

/// EX_DATAERR of sysexits.h.
const REJECT_CODE: i32 = 65;
/// The time between SIGTERM and SIGKILL.
const GRACE: Duration = Duration::from_secs(5);

pub struct Slot<'a> {
    queue: QueueConsumer,
    runner: Runner<'a>,
}

struct Runner<'a> {
    worker: &'a Worker,
    decoder: Option<Decoder<RegistryClient>>,
    launcher: Launcher,
}

/// How an attempt has ended. The texts give the reason.
enum Verdict {
    Done,
    Rejected(String),
    Failed(String),
    /// The worker has failed or is stopped, which isn't the job's fault.
    Abandoned(CliError),
}

impl<'a> Slot<'a> {
    pub async fn join(
        worker: &'a Worker,
        client: &Client,
        group: &str,
    ) -> Result<Slot<'a>, CliError> {
        let args = &worker.args;
        let decoder = match args.decode {
            true => Some(Decoder::new(
                args.registry.client(args.bootstrap.profile()?)?,
                args.avro_json.into(),
            )),
            false => None,
        };
        Ok(Slot {
            queue: client.queue_consumer(group, &[&args.topic]).await?,
            runner: Runner {
                worker,
                decoder,
                launcher: Launcher::default(),
            },
        })
    }

    /// After an error, the other slots finish their jobs and end too.
    pub async fn run(mut self) -> Result<(), CliError> {
        let outcome = self
            .work()
            .await
            .inspect_err(|_| self.runner.worker.finishing.cancel());
        self.queue.close().await;
        outcome
    }

    async fn work(&mut self) -> Result<(), CliError> {
        let worker = self.runner.worker;
        while let Some(left) = worker.deliveries_left.get().checked_sub(1) {
            worker.deliveries_left.set(left);
            let Some((record, asked)) = self.next_record().await? else {
                break;
            };
            self.process(&record, asked).await?;
        }
        Ok(())
    }

    /// With the time at which its fetch began. `None` if the worker is finishing.
    async fn next_record(&mut self) -> Result<Option<(QueueRecord, Instant)>, CliError> {
        while !self.runner.worker.finishing.is_cancelled() {
            let asked = Instant::now();
            match self
                .queue
                .receive(1, WAIT)
                .await
                .map(|mut records| records.pop())
            {
                Ok(Some(record)) => return Ok(Some((record, asked))),
                Ok(None) => {}
                Err(error) if error.is_retriable() => warn(&error.to_string()),
                Err(error) => return Err(error.into()),
            }
        }
        Ok(None)
    }

    async fn process(&mut self, record: &QueueRecord, asked: Instant) -> Result<(), CliError> {
        let (worker, name) = (self.runner.worker, job::name(record));
        let is_last = (worker.rules.delivery_limit)
            .is_some_and(|limit| record.delivery_count >= limit.max(2));
        let Ok(_alone) = is_last.then(|| worker.last_retry.try_lock()).transpose() else {
            self.make_way(record).await;
            return Ok(());
        };
        let attempt = worker
            .aborting
            .run_until_cancelled(self.runner.attempt(record));
        let verdict = match Lock::new(&mut self.queue, record, worker.rules.renewals, asked)
            .hold_during(attempt)
            .await
        {
            Ok(verdict) => verdict.unwrap_or(Verdict::Abandoned(CliError::Interrupted)),
            Err(Lost(reason)) => {
                warn(&format!(
                    "{name} is stopped, since its lock is lost: {reason}"
                ));
                return Ok(());
            }
        };
        let (kind, outcome) = match verdict {
            Verdict::Done => (AcknowledgeType::Accept, Ok(())),
            Verdict::Rejected(reason) => {
                inform(&format!("{name} is rejected ({reason})"));
                (AcknowledgeType::Reject, Ok(()))
            }
            Verdict::Failed(reason) => {
                let (count, last) = (
                    record.delivery_count,
                    if is_last { ", its last" } else { "" },
                );
                inform(&format!(
                    "{name} failed in delivery {count}{last} ({reason})"
                ));
                (AcknowledgeType::Release, Ok(()))
            }
            Verdict::Abandoned(error) => (AcknowledgeType::Return, Err(error)),
        };
        self.acknowledge(record, kind).await;
        outcome
    }

    /// Gives a record back, and waits for the end of another job's last retry.
    async fn make_way(&mut self, record: &QueueRecord) {
        let worker = self.runner.worker;
        self.acknowledge(record, AcknowledgeType::Return).await;
        worker.deliveries_left.update(|left| left.saturating_add(1));
        worker
            .finishing
            .run_until_cancelled(worker.last_retry.lock())
            .await;
    }

    async fn acknowledge(&mut self, record: &QueueRecord, kind: AcknowledgeType) {
        if let Err(error) = self.queue.acknowledge(slice::from_ref(record), kind).await {
            let name = job::name(record);
            warn(&format!("{name} may be delivered again: {error}"));
        }
    }
}

impl Runner<'_> {
    async fn attempt(&mut self, record: &QueueRecord) -> Verdict {
        let decoded = match &mut self.decoder {
            Some(decoder) => job::decode(decoder, record).await,
            None => Ok(Ok(None)),
        };
        let json = match decoded {
            Ok(Ok(json)) => json,
            Err(error) => return Verdict::Rejected(error.to_string()),
            Ok(Err(error @ SerdesError::Mismatch(..))) => {
                return Verdict::Rejected(error.to_string());
            }
            // Ending the worker would let one such record stop all workers for good.
            Ok(Err(error @ (SerdesError::UnknownSchema(_) | SerdesError::InvalidSchema(..)))) => {
                return Verdict::Failed(error.to_string());
            }
            Ok(Err(error)) => return Verdict::Abandoned(error.into()),
        };
        let input = json
            .as_ref()
            .map(String::as_bytes)
            .or(record.value.as_deref());
        match self.execute(record, input.unwrap_or_default()).await {
            Ok(Some(status)) if status.success() => Verdict::Done,
            Ok(Some(status)) if status.code() == Some(REJECT_CODE) => {
                Verdict::Rejected(status.to_string())
            }
            Ok(Some(_)) if is_output_closed() => {
                Verdict::Abandoned(CliError::failed("nobody reads the jobs' output any more"))
            }
            Ok(Some(status)) => Verdict::Failed(status.to_string()),
            Ok(None) => Verdict::Failed("it took longer than --timeout".into()),
            Err(error) => Verdict::Abandoned(CliError::io(
                format!("can't run {}", self.worker.args.command[0].display()),
                error,
            )),
        }
    }

    /// `None` after the timeout, whatever the command makes of SIGTERM.
    async fn execute(
        &mut self,
        record: &QueueRecord,
        input: &[u8],
    ) -> std::io::Result<Option<ExitStatus>> {
        let args = &self.worker.args;
        let mut job = self
            .launcher
            .start(job::command(&args.command, record, input)?)?;
        if timeout(args.timeout.unwrap_or(Duration::MAX), job.exited())
            .await
            .is_ok()
        {
            return job.finish().map(Some);
        }
        _ = timeout(GRACE, job.terminate()).await;
        Ok(None)
    }
}
