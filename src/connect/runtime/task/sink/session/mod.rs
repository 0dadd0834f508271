//! [`Session`]: reads the partitions of one subscription, and commits their offsets.

mod delivery;
mod partitions;

use std::sync::mpsc;
use std::time::Duration;

use tokio::time::Instant;

use klamm_client::{Consumer, GroupOffsets};
use klamm_connect::{Positions, Record, Result};
use klamm_model::Offset;

use super::Pipeline;
use super::member::{self, Change};
use super::subscription::Subscription;
use crate::config::SinkConfig;
use crate::task::{Attempt, client_error};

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
            Err(error) if error.is_rebalance() => {}
            Err(error) if error.is_retriable() => self
                .attempt
                .errors
                .warn_of_delay(format_args!("can't commit its offsets now: {error}")),
            Err(error) => return Err(client_error(error)),
        }
        Ok(())
    }
}
