//! [`Writer`]: commits a source's records together with its offsets (KIP-618).

use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, sleep_until};

use klamm_client::{ClientError, ProduceError, Producer, TransactionError};
use klamm_connect::{Error, ErrorKind, Result};
use klamm_model::{Backoff, Collect, ErrorCode, Operation, Timestamp};

use super::encoded::Encoded;
use super::{Queued, deleted};
use crate::config::SourceConfig;
use crate::offsets::SetTopic;
use crate::task::target::Target;
use crate::task::{Attempt, transaction_error};

/// The pause before a transaction is repeated.
const RETRY_BACKOFF: Backoff = Backoff::new(Duration::from_millis(20), RETRY_DELAY_MAX);
const RETRY_DELAY_MAX: Duration = Duration::from_secs(5);
/// How often a commit that doesn't complete is logged.
const STALL_REPORT_INTERVAL: Duration = Duration::from_secs(30);
const SET_BATCH_BYTES: usize = 64 * 1024;

pub struct Writer<'a> {
    attempt: &'a Attempt<'a>,
    config: &'a SourceConfig,
    producer: &'a Producer,
    sets: SetTopic,
}

impl<'a> Writer<'a> {
    pub fn new(
        attempt: &'a Attempt<'a>,
        config: &'a SourceConfig,
        producer: &'a Producer,
        sets: SetTopic,
    ) -> Writer<'a> {
        Writer {
            attempt,
            config,
            producer,
            sets,
        }
    }

    /// Runs until the queue is closed and empty.
    pub async fn commit_all(&self, mut queue: mpsc::UnboundedReceiver<Queued<'_>>) -> Result<()> {
        let mut queued = Vec::new();
        while queue.recv_many(&mut queued, usize::MAX).await > 0 {
            // Their room is free for the batches of the next transaction.
            let batches: Vec<Encoded> = queued.drain(..).map(|(batch, _room)| batch).collect();
            if batches.iter().any(|batch| {
                !(batch.records.is_empty()
                    && batch.offsets.is_empty()
                    && batch.set_changes.is_empty())
            }) {
                self.commit(&batches).await?;
            }
            for on_commit in batches.into_iter().filter_map(|batch| batch.on_commit) {
                on_commit();
            }
        }
        Ok(())
    }

    async fn commit(&self, batches: &[Encoded]) -> Result<()> {
        let Attempt {
            task,
            rights,
            errors,
            ..
        } = self.attempt;
        let runs = batches.iter().flat_map(|batch| {
            batch
                .records
                .chunk_by(|a, b| Rc::ptr_eq(&a.target, &b.target))
        });
        let mut topics = BTreeSet::new();
        for target in runs.map(|run| &run[0].target) {
            if topics.insert(target.name()) {
                self.attempt.add_own_topic(target.topic.id);
            }
        }
        topics
            .iter()
            .try_for_each(|topic| rights.access(Operation::Write, topic))?;
        let has_sets = batches.iter().any(|batch| !batch.set_changes.is_empty());
        if has_sets {
            self.sets
                .create(self.config.topic_creation.replication_factor())
                .await?;
            let topic = task
                .host
                .image()
                .topic_by_name(self.sets.name())
                .map(|topic| topic.id);
            topic
                .into_iter()
                .for_each(|id| self.attempt.add_own_topic(id));
        }
        tokio::select! {
            biased;
            committed = self.repeat_until_committed(batches) => committed?,
            error = deleted(&task.host, self.sets.name()), if has_sets => return Err(error),
            error = self.watch(&topics) => return Err(error),
        }
        topics
            .iter()
            .for_each(|topic| task.observer.topic_used(topic));
        errors.count(
            "records_written",
            batches.iter().map(|batch| batch.records.len()).sum(),
        );
        errors.count("transactions", 1);
        Ok(())
    }

    /// A transaction that is known to be aborted is repeated, since not every source can deliver its records again.
    /// Only the first attempt is paced, in case that has made it time out.
    async fn repeat_until_committed(&self, batches: &[Encoded]) -> Result<()> {
        let mut is_paced = true;
        let mut backoff = RETRY_BACKOFF;
        while let Err(error) = self.transact(batches, is_paced).await {
            is_paced = false;
            if !error.is_retriable() || error.is_outcome_unknown() || lacks_partition(&error) {
                return Err(transaction_error(error));
            }
            self.attempt.errors.count("total_retries", 1);
            self.attempt
                .errors
                .warn_of_delay(format_args!("{error}; it will be repeated"));
            sleep(backoff.next_delay()).await;
        }
        Ok(())
    }

    async fn transact(&self, batches: &[Encoded], is_paced: bool) -> Result<(), TransactionError> {
        let transaction = self.producer.begin().await?;
        let now = Timestamp::now();
        // The last offset of each partition. They go first, so that their partition joins the transaction with the others.
        let offsets = batches.iter().flat_map(|batch| &batch.offsets);
        let offsets = offsets.map(|offset| (&offset.key, offset)).collect_map();
        for offset in offsets.values() {
            transaction.send(offset.record()).await?;
        }
        let mut headers = Vec::new();
        for batch in batches {
            let record_bytes = batch.bytes.len().div_ceil(batch.records.len().max(1));
            for record in &batch.records {
                if let Some(until) = self.attempt.pace(record_bytes).filter(|_| is_paced) {
                    self.attempt.give_way(until).await;
                }
                let view = batch
                    .view(record, &mut headers)
                    .timestamp(record.timestamp.unwrap_or(now));
                transaction
                    .send_with_limit(view, record.target.batch_bytes)
                    .await?;
            }
        }
        for change in batches.iter().flat_map(|batch| &batch.set_changes) {
            transaction
                .send_with_limit(self.sets.record(change), SET_BATCH_BYTES)
                .await?;
        }
        transaction.commit().await
    }

    /// Runs during a commit. It creates the topics again that are deleted, for which the producer would wait forever.
    async fn watch(&self, topics: &BTreeSet<&str>) -> Error {
        let Attempt { task, errors, .. } = self.attempt;
        let began = Instant::now();
        let (mut changes, mut report_at) =
            (task.host.image_changes(), began + STALL_REPORT_INTERVAL);
        loop {
            let image = task.host.image();
            let mut retry_at = report_at;
            for topic in topics
                .iter()
                .filter(|topic| image.topic_by_name(topic).is_none())
            {
                match Target::open(
                    self.attempt,
                    topic,
                    self.config.topic_creation.template_of(topic),
                )
                .await
                {
                    Ok(_) => {}
                    Err(error) if error.kind() == ErrorKind::Retriable => {
                        retry_at = Instant::now() + RETRY_DELAY_MAX
                    }
                    Err(error) => return error,
                }
            }
            tokio::select! {
                _ = changes.next() => {}
                () = sleep_until(retry_at) => {}
            }
            if Instant::now() >= report_at {
                errors.warn_of_delay(format_args!(
                    "a commit has been waiting for {} s; a partition may lack a leader or in-sync \
                     replicas",
                    began.elapsed().as_secs()
                ));
                report_at += STALL_REPORT_INTERVAL;
            }
        }
    }
}

/// Whether a record names a partition that its topic has lost by being created again.
fn lacks_partition(error: &TransactionError) -> bool {
    matches!(
        error,
        TransactionError::SendFailed(ProduceError::Client(ClientError::Partition {
            code: ErrorCode::UnknownTopicOrPartition,
            ..
        }))
    )
}
