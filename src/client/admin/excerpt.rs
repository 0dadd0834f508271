//! A single read of a partition, for tools that jump around in it. A consumer would read ahead.

use std::time::Duration;

use tokio::time::Instant;

use super::{Admin, check_partition, only_result};
use crate::aborted::AbortedTransactions;
use crate::connection::Purpose;
use crate::{ClientError, TopicPartition};
use klamm_model::{LeaderEpoch, Offset};
use klamm_protocol::fetch;
use klamm_record::{Batch, BatchHeader, BatchRecords, RecordError};

/// The largest batch that is decompressed, in bytes.
const RECORDS_BYTES_MAX: usize = 128 * 1024 * 1024;

/// Consecutive batches of a partition.
#[doc(hidden)]
#[derive(Debug)]
pub struct Excerpt {
    partition: TopicPartition,
    /// Without markers and aborted batches. The first may begin before the requested offset.
    pub batches: Vec<Batch>,
    /// Where the next read starts. It is the requested offset if nothing could be read.
    pub next: Offset,
    /// The end of the partition's committed records.
    pub high_watermark: Offset,
    /// Size of all batches that were read.
    pub bytes: usize,
}

impl Excerpt {
    /// Decompresses one of its batches.
    pub fn records(&self, batch: &Batch) -> Result<BatchRecords, ClientError> {
        let records = batch.records(RECORDS_BYTES_MAX);
        records.map_err(|error| self.corrupt(batch.header(), error))
    }

    /// The error for one of its batches that can't be decoded.
    pub fn corrupt(&self, header: &BatchHeader, error: RecordError) -> ClientError {
        ClientError::Corrupt {
            topic: self.partition.0.to_string(),
            partition: self.partition.1,
            offset: header.base_offset,
            next_offset: header.next_offset(),
            error,
        }
    }
}

impl Admin {
    /// Reads about `bytes_max` from this offset on, without waiting for records. The first batch always comes whole.
    #[doc(hidden)]
    pub async fn excerpt(
        &self,
        partition: &TopicPartition,
        from: Offset,
        bytes_max: usize,
    ) -> Result<Excerpt, ClientError> {
        let data = match self.fetch_at(partition, from, bytes_max).await {
            Err(error) if error.is_retriable() => {
                // The leader may have changed.
                self.client
                    .topic_since(&partition.0, Instant::now())
                    .await?;
                self.fetch_at(partition, from, bytes_max).await?
            }
            fetched => fetched?,
        };
        let mut aborted = AbortedTransactions::of(&data);
        let mut rest = data.records.0;
        let mut excerpt = Excerpt {
            partition: partition.clone(),
            batches: Vec::new(),
            next: from,
            high_watermark: data.high_watermark,
            bytes: rest.len(),
        };
        // A broker may cut the last batch off.
        while let Some(header) = BatchHeader::decode(&rest)
            .ok()
            .filter(|it| it.size() <= rest.len())
        {
            let batch = Batch::parse(rest.split_to(header.size()));
            let batch = batch.map_err(|error| excerpt.corrupt(&header, error))?;
            if !aborted.skips(&header) {
                excerpt.batches.push(batch);
            }
            excerpt.next = excerpt.next.max(header.next_offset());
        }
        Ok(excerpt)
    }

    async fn fetch_at(
        &self,
        (topic, partition): &TopicPartition,
        from: Offset,
        bytes_max: usize,
    ) -> Result<fetch::PartitionData, ClientError> {
        let bytes_max = i32::try_from(bytes_max).unwrap_or(i32::MAX);
        let request = fetch::Request {
            max_bytes: bytes_max,
            isolation_level: self.isolation.code(),
            topics: vec![fetch::FetchTopic {
                topic: topic.to_string(),
                partitions: vec![fetch::FetchPartition {
                    partition: *partition,
                    current_leader_epoch: LeaderEpoch::NONE,
                    fetch_offset: from,
                    partition_max_bytes: bytes_max,
                    ..Default::default()
                }],
                ..Default::default()
            }],
            ..Default::default()
        };
        let leader = self.client.leader(topic, *partition).await?;
        let connection = self.client.broker(leader, Purpose::Fetch).await?;
        let call = connection.call::<fetch::Api>(&request, Duration::ZERO);
        let result = only_result(call.await?.responses, "Fetch")?;
        let result = only_result(result.partitions, "Fetch")?;
        check_partition(topic, *partition, result.error_code, None)?;
        Ok(result)
    }
}
