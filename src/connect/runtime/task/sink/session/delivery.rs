//! Converts and transforms the records of a poll, and hands them to the sink.

use klamm_client::{Batches, FetchedBatch};
use klamm_connect::{Origin, Result, TopicPartition};
use klamm_model::Operation;
use klamm_record::RecordView;

use super::Session;
use crate::task::Attempt;
use crate::task::errors::{Fault, Retries};

impl Session<'_> {
    /// Hands the records of a poll to the sink. It stops early if the task does.
    pub(super) async fn deliver(&mut self, batches: Batches) -> Result<()> {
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
            if let Some(topic) = task.host.image().topic_by_name(topic) {
                self.attempt.add_own_topic(topic.id);
            }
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
                let bytes = read.value.map_or(0, <[u8]>::len);
                let pause = self.attempt.pace(bytes);
                if pause.is_some() || self.pending.len() >= self.config.records_max {
                    self.positions.insert(partition.clone(), read.offset.0);
                    self.put().await?;
                    if let Some(until) = pause {
                        self.attempt.give_way(until).await;
                    }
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
        self.pipeline.rejects.flush().await?;
        if !self.pending.is_empty() {
            let count = self.pending.len();
            let records = std::mem::replace(&mut self.pending, Vec::with_capacity(count));
            let delivered = self.pipeline.sink.put(records).await;
            delivered.and(self.pipeline.rejects.flush().await)?;
            self.attempt.errors.count("records_written", count);
            // Heartbeats share the thread with a sink that may never wait.
            tokio::task::yield_now().await;
        }
        Ok(())
    }
}
