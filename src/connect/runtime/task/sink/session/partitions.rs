//! Opens and closes a session's partitions, and decides where they are read.

use klamm_client::{ClientError, StartAt};
use klamm_connect::{Error, Result, TopicPartition};
use klamm_model::Offset;
use klamm_protocol::list_offsets::EARLIEST_TIMESTAMP;

use super::{Change, Session};
use crate::config::StartPolicy;
use crate::task::client_error;

impl Session<'_> {
    /// Commits before the partitions move, so that their next owner repeats no record.
    pub(super) async fn rebalance(&mut self) -> Result<()> {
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
                    return Err(Error::fatal(format!(
                        "partition {topic}-{partition} has no offset, and auto.offset.reset is none"
                    )));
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

    pub(super) async fn close(&mut self, mut partitions: Vec<TopicPartition>) -> Result<()> {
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

    /// Handles the error of a poll.
    pub(super) async fn recover(&mut self, error: ClientError) -> Result<()> {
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
            true => format!(
                "offsets {offset} to {} of partition {topic}-{number} were deleted before the connector read them",
                first.0 - 1
            ),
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
