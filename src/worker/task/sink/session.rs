//! [`Session`]: reads the partitions of one subscription, and commits their offsets.

use std::sync::mpsc;
use std::time::Duration;

use tokio::time::Instant;

use klamm_client::{Batches, ClientError, Consumer, FetchedBatch, GroupOffsets, StartAt};
use klamm_connect::{Error, Origin, Positions, Record, Result, TopicPartition};
use klamm_model::{ErrorCode, Offset, Operation};
use klamm_protocol::list_offsets::EARLIEST_TIMESTAMP;
use klamm_record::RecordView;

use super::member::{self, Change};
use super::subscription::Subscription;
use super::Pipeline;
use crate::config::{SinkConfig, StartPolicy};
use crate::task::errors::{Fault, Retries};
use crate::task::{client_error, Attempt};

/// The least time between two commits, unless the sink has a deadline.
const COMMIT_INTERVAL: Duration = Duration::from_secs(1);
/// The limits for the wait of one poll. The first keeps a deadline that the sink doesn't advance from filling the CPU.
const POLL_WAITS: (Duration, Duration) = (Duration::from_millis(1), Duration::from_secs(3600));

pub struct Session<'a> {
    attempt: &'a Attempt<'a>,
    config: &'a SinkConfig,
    pipeline: &'a mut Pipeline,
    subscription: Subscription,
    consumer: Consumer,
    changes: mpsc::Receiver<Change>,
    /// The open partitions, and how far their records are in `pending` or with the sink.
    positions: Positions,
    /// What this session has committed.
    committed: Positions,
    /// The records for the next call of `put`.
    pending: Vec<Record>,
    next_commit: Instant,
}

impl<'a> Session<'a> {
    pub fn new(
        attempt: &'a Attempt<'a>,
        config: &'a SinkConfig,
        pipeline: &'a mut Pipeline,
        subscription: Subscription,
    ) -> Result<Session<'a>> {
        let (consumer, changes) = member::join(attempt, config, &subscription)?;
        Ok(Session {
            attempt,
            config,
            pipeline,
            subscription,
            consumer,
            changes,
            positions: Positions::new(),
            committed: Positions::new(),
            pending: Vec::new(),
            next_commit: Instant::now(),
        })
    }

    /// Runs until the task is stopped or the subscription is outdated.
    pub async fn run(mut self) -> Result<()> {
        let own = member::instance_id(self.attempt, &self.subscription);
        let removal = member::remove_obsolete(self.attempt, &self.config.group, own);
        let removal = async {
            removal.await;
            std::future::pending().await
        };
        tokio::select! {
            consumed = self.consume() => consumed?,
            () = removal => {}
        }
        self.commit().await?;
        self.close(self.positions.keys().cloned().collect()).await
    }

    async fn consume(&mut self) -> Result<()> {
        let task = self.attempt.task;
        let mut image_changes = task.host.image_changes();
        while !task.stop.is_cancelled()
            && !self.subscription.is_outdated(self.attempt, self.config)?
        {
            self.commit_if_due().await?;
            let wait = self
                .commit_due()
                .map_or(Duration::MAX, |due| due - Instant::now());
            let polled = tokio::select! {
                biased;
                () = task.stop.cancelled() => break,
                _ = image_changes.next() => continue,
                polled = self.consumer.poll_until_rebalance(wait.clamp(POLL_WAITS.0, POLL_WAITS.1)) => polled,
            };
            match polled {
                Ok(Some(batches)) => self.deliver(batches).await?,
                Ok(None) => self.rebalance().await?,
                Err(error) => self.recover(error).await?,
            }
        }
        Ok(())
    }

    /// Commits before the partitions move, so that their next owner repeats no record.
    async fn rebalance(&mut self) -> Result<()> {
        self.commit().await?;
        let served = self.consumer.rebalance();
        let mut assigned = Vec::new();
        while let Ok(change) = self.changes.try_recv() {
            match change {
                Change::Assigned(keys) => assigned.extend(keys),
                Change::Removed(keys) => {
                    assigned.retain(|key| !keys.contains(key));
                    self.close(
                        keys.iter()
                            .filter_map(|key| self.subscription.partition(key).ok())
                            .collect(),
                    )
                    .await?;
                }
            }
        }
        served.map_err(client_error)?;
        let assigned: Result<Vec<_>> = assigned
            .iter()
            .map(|key| self.subscription.partition(key))
            .collect();
        self.open(assigned?).await
    }

    async fn open(&mut self, partitions: Vec<TopicPartition>) -> Result<()> {
        if partitions.is_empty() {
            return Ok(());
        }
        let stored = self.pipeline.sink.open(&partitions).await?;
        for partition in partitions {
            let committed = self
                .consumer
                .position(&partition.topic, partition.partition);
            let start = match (
                stored.get(&partition).map(|it| Offset(*it)).or(committed),
                self.config.start,
            ) {
                (Some(offset), _) => StartAt::Offset(offset),
                (None, StartPolicy::Unset | StartPolicy::Earliest) => StartAt::Beginning,
                (None, StartPolicy::Latest) => StartAt::End,
                (None, StartPolicy::Fail) => {
                    let TopicPartition {
                        topic, partition, ..
                    } = partition;
                    return Err(Error::fatal(format!("partition {topic}-{partition} has no offset, and auto.offset.reset is none")));
                }
            };
            self.seek(partition, start).await?;
        }
        self.attempt
            .task
            .observer
            .gauge("partitions", self.positions.len() as i64);
        Ok(())
    }

    /// The next commit stores the position. So if records are deleted before the task has read any, that is noticed too.
    async fn seek(&mut self, partition: TopicPartition, to: StartAt) -> Result<()> {
        let (topic, number) = (&partition.topic, partition.partition);
        self.consumer
            .seek(topic, number, to)
            .await
            .map_err(client_error)?;
        let position = self.consumer.position(topic, number);
        self.positions
            .extend(position.map(|position| (partition, position.0)));
        Ok(())
    }

    async fn close(&mut self, mut partitions: Vec<TopicPartition>) -> Result<()> {
        partitions.retain(|partition| self.positions.remove(partition).is_some());
        self.committed
            .retain(|partition, _| self.positions.contains_key(partition));
        self.attempt
            .task
            .observer
            .gauge("partitions", self.positions.len() as i64);
        match partitions.is_empty() {
            true => Ok(()),
            false => self.pipeline.sink.close(&partitions).await,
        }
    }

    /// Hands the records of a poll to the sink. It stops early if the task does.
    async fn deliver(&mut self, batches: Batches) -> Result<()> {
        let Attempt {
            task,
            rights,
            quota,
            errors,
            ..
        } = self.attempt;
        let mut topics: Vec<_> = batches.iter().map(FetchedBatch::topic).collect();
        topics.sort();
        topics.dedup();
        for topic in topics {
            rights.access(Operation::Read, topic)?;
            task.observer.topic_used(topic);
        }
        let bytes = batches.iter().map(|batch| batch.header().size()).sum();
        if bytes > 0
            && task
                .stop
                .run_until_cancelled(quota.charge_read(bytes))
                .await
                .is_none()
        {
            return Ok(());
        }
        errors.count("records_read", batches.records_len());
        self.pipeline.rejects.keep(batches.clone());
        for batch in &batches {
            let partition = self
                .subscription
                .partition(&(batch.topic().clone(), batch.partition()))?;
            for read in batch.records() {
                if self.pending.len() >= self.config.records_max {
                    self.positions.insert(partition.clone(), read.offset.0);
                    self.put().await?;
                    if task.stop.is_cancelled() {
                        return Ok(());
                    }
                    self.commit_if_due().await?;
                }
                if let Err(fault) = self.add(&partition, &read).await {
                    self.reject(&partition, &read, fault).await?;
                }
            }
            self.positions
                .insert(partition, batch.header().next_offset().0);
        }
        self.put().await?;
        self.pipeline.rejects.keep(Batches::default());
        // The consumer has also passed markers and aborted records.
        for (partition, position) in &mut self.positions {
            *position = self
                .consumer
                .position(&partition.topic, partition.partition)
                .map_or(*position, |it| it.0);
        }
        Ok(())
    }

    async fn add(
        &mut self,
        partition: &TopicPartition,
        read: &RecordView<'_>,
    ) -> Result<(), Fault> {
        let mut retries = Retries::default();
        let record = loop {
            let origin = Origin {
                partition: partition.clone(),
                offset: read.offset.0,
            };
            match self.pipeline.converters.decode(origin, read).await {
                Ok(record) => break record,
                Err(fault) => {
                    Box::pin(self.attempt.errors.await_retry(fault, &mut retries)).await?
                }
            }
        };
        self.pending.extend(self.pipeline.chain.apply(record)?);
        Ok(())
    }

    /// If the task fails, its offset is that of this record. So a user can skip it without losing those before it.
    async fn reject(
        &mut self,
        partition: &TopicPartition,
        read: &RecordView<'_>,
        fault: Fault,
    ) -> Result<()> {
        let Err(error) = self.pipeline.rejects.report(partition, read, &fault).await else {
            return Ok(());
        };
        self.positions.insert(partition.clone(), read.offset.0);
        self.put().await?;
        self.commit().await?;
        Err(error)
    }

    /// Waits for the dead letters first, since a sink may store the offsets behind them.
    async fn put(&mut self) -> Result<()> {
        self.pipeline.rejects.await_dead_letters().await?;
        if !self.pending.is_empty() {
            let count = self.pending.len();
            let records = std::mem::replace(&mut self.pending, Vec::with_capacity(count));
            self.pipeline.sink.put(records).await?;
            self.attempt.errors.count("records_written", count);
            // Heartbeats share the thread with a sink that may never wait.
            tokio::task::yield_now().await;
        }
        Ok(())
    }

    fn commit_due(&self) -> Option<Instant> {
        let of_sink = self.pipeline.sink.flush_deadline().map(Instant::from_std);
        let of_group = (self.positions != self.committed).then_some(self.next_commit);
        of_sink.into_iter().chain(of_group).min()
    }

    async fn commit_if_due(&mut self) -> Result<()> {
        match self.commit_due() {
            Some(due) if due <= Instant::now() => self.commit().await,
            _ => Ok(()),
        }
    }

    /// Flushes the sink, and commits what is durable. `pending` must be empty.
    async fn commit(&mut self) -> Result<()> {
        let mut durable = self.positions.clone();
        self.pipeline.sink.flush(&mut durable).await?;
        self.next_commit = Instant::now() + COMMIT_INTERVAL;
        // The offsets of a deleted topic must not be taken for those of its successor.
        let image = self.attempt.task.host.image();
        durable.retain(|partition, offset| {
            image
                .topic_by_name(&partition.topic)
                .is_some_and(|topic| topic.id.0.as_u128() == partition.topic_id)
                && self
                    .positions
                    .get(partition)
                    .is_some_and(|position| *offset <= *position)
                && self.committed.get(partition) != Some(offset)
        });
        if durable.is_empty() {
            return Ok(());
        }
        let offsets = durable
            .iter()
            .map(|(it, offset)| ((it.topic.to_string(), it.partition), Offset(*offset)));
        match self
            .consumer
            .commit_offsets(&GroupOffsets::from_iter(offsets))
            .await
        {
            Ok(()) => self.committed.extend(durable),
            // The partitions have other owners, which the next poll reports.
            Err(error) if has_lost_partitions(&error) => {}
            Err(error) if error.is_retriable() => self
                .attempt
                .errors
                .warn(format_args!("can't commit its offsets now: {error}")),
            Err(error) => return Err(client_error(error)),
        }
        Ok(())
    }

    /// Handles the error of a poll.
    async fn recover(&mut self, error: ClientError) -> Result<()> {
        // It may follow from a topic's deletion.
        self.attempt.task.host.current_image().await?;
        if self.subscription.is_outdated(self.attempt, self.config)? {
            return Ok(());
        }
        self.commit().await?;
        match error {
            ClientError::OffsetOutOfRange {
                topic,
                partition,
                offset,
            } => {
                self.skip_gap(
                    self.subscription.partition(&(topic.into(), partition))?,
                    offset,
                )
                .await
            }
            error => Err(client_error(error)),
        }
    }

    /// Continues after records that are gone, if the config allows that.
    async fn skip_gap(&mut self, partition: TopicPartition, offset: Offset) -> Result<()> {
        let (
            errors,
            TopicPartition {
                topic,
                partition: number,
                ..
            },
        ) = (&self.attempt.errors, &partition);
        let first = self
            .attempt
            .client
            .admin()
            .list_offset(topic, *number, EARLIEST_TIMESTAMP)
            .await;
        let first = first.map_err(client_error)?;
        let problem = match offset < first {
            true => format!("offsets {offset} to {} of partition {topic}-{number} were deleted before the connector read them", first.0 - 1),
            false => format!("offset {offset} is beyond the end of partition {topic}-{number}"),
        };
        let (start, place) = match self.config.start {
            StartPolicy::Latest => (StartAt::End, "end"),
            StartPolicy::Earliest => (StartAt::Beginning, "beginning"),
            StartPolicy::Unset if errors.policy.is_tolerant => (StartAt::Beginning, "beginning"),
            StartPolicy::Unset | StartPolicy::Fail => {
                return Err(Error::fatal(format!(
                    "{problem}; to continue, alter its offsets or set consumer.override.auto.offset.reset=earliest"
                )));
            }
        };
        errors.count(
            "records_lost",
            usize::try_from(first.0 - offset.0).unwrap_or(0),
        );
        errors.warn(format_args!(
            "{problem}; it continues at the partition's {place}"
        ));
        self.seek(partition, start).await
    }
}

fn has_lost_partitions(error: &ClientError) -> bool {
    matches!(
        error.code(),
        Some(
            ErrorCode::UnknownMemberId
                | ErrorCode::IllegalGeneration
                | ErrorCode::RebalanceInProgress
                | ErrorCode::GroupIdNotFound
        )
    )
}
