//! A partition's log at its leader, in either cluster.

use std::future::Future;
use std::time::Duration;

use klamm_client::{ClientError, TopicPartition};
use klamm_model::{BrokerId, ErrorCode, Isolation, LeaderEpoch, Offset, TopicId};
use klamm_protocol::fetch::{self, FetchPartition, FetchTopic, PartitionData};
use tokio::time::{Instant, sleep};

use crate::Error;
use crate::chunk::Chunk;
use crate::cluster::{Bound, Cluster};

/// The size of a single read, unless its first batch is larger.
const READ_BYTES: i32 = 1024 * 1024;
/// The pause before a read that has returned nothing is repeated.
const EMPTY_READ_PAUSE: Duration = Duration::from_millis(500);
/// How many later offsets must return nothing too, before the rest of a log counts as a gap.
const GAP_PROBES: i64 = 8;

/// Whether a topic's `cleanup.policy` includes `compact`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cleanup {
    Delete,
    Compact,
}

/// A partition at its current leader. Each Fetch names that leader's epoch, so it fails after an election, which may have
/// truncated the log (KIP-320).
#[derive(Clone)]
pub struct Log {
    pub cluster: Cluster,
    pub partition: TopicPartition,
    pub topic_id: TopicId,
    pub leader: BrokerId,
    pub cleanup: Cleanup,
    epoch: LeaderEpoch,
}

impl Log {
    /// Finds the leader in metadata that are no older than `since`.
    pub async fn locate(
        cluster: &Cluster,
        partition: &TopicPartition,
        cleanup: Cleanup,
        since: Instant,
    ) -> Result<Log, Error> {
        let topic = cluster.raw().topic_since(&partition.0, since).await;
        let topic = topic.map_err(|error| cluster.failed(error))?;
        let found = topic.partition(partition.1);
        let found = found.and_then(|it| Some((it.leader?, it.leader_epoch)));
        let no_leader = || refused(cluster, partition, ErrorCode::LeaderNotAvailable, None);
        let (leader, epoch) = found.ok_or_else(no_leader)?;
        Ok(Log {
            cluster: cluster.clone(),
            partition: partition.clone(),
            topic_id: topic.id,
            leader,
            cleanup,
            epoch,
        })
    }

    /// Turns the code of a response for this partition into an error.
    pub fn check(&self, code: ErrorCode, message: Option<String>) -> Result<(), Error> {
        match code {
            ErrorCode::None => Ok(()),
            code => Err(refused(&self.cluster, &self.partition, code, message)),
        }
    }

    pub async fn offset(&self, bound: Bound) -> Result<Offset, Error> {
        let partitions = std::slice::from_ref(&self.partition);
        let found = self.cluster.offsets(partitions, bound).await;
        found.of(&self.partition)
    }

    /// This partition's part of a Fetch.
    pub fn fetch_from(&self, offset: Offset, bytes_max: i32) -> FetchPartition {
        FetchPartition {
            partition: self.partition.1,
            current_leader_epoch: self.epoch,
            fetch_offset: offset,
            partition_max_bytes: bytes_max,
            ..Default::default()
        }
    }

    /// Reads this partition alone, without waiting for records. It gets a batch of any size that way.
    pub async fn read(&self, from: Offset) -> Result<Chunk, Error> {
        read_across_gap(from, |offset| self.read_once(offset)).await
    }

    /// Returns the chunk, and whether the log is compacted and seems to have no batch from `from` to its stable end.
    async fn read_once(&self, from: Offset) -> Result<(Chunk, bool), Error> {
        let topic = FetchTopic {
            topic: self.partition.0.to_string(),
            topic_id: self.topic_id,
            partitions: vec![self.fetch_from(from, READ_BYTES)],
        };
        let request = fetch_request(vec![topic], READ_BYTES, Duration::ZERO);
        loop {
            let raw = self.cluster.raw();
            let response = raw.call::<fetch::Api>(Some(self.leader), &request).await;
            let response = response.map_err(|error| self.cluster.failed(error))?;
            self.check(response.error_code, None)?;
            let mut partitions = response.responses.iter().flat_map(|it| &it.partitions);
            let data = partitions.next();
            let is_empty = data.is_none_or(|it| it.records.0.is_empty() && it.error_code.is_ok());
            if is_empty && response.throttle_time_ms > 0 {
                sleep(Duration::from_millis(response.throttle_time_ms as u64)).await;
                continue;
            }
            let missing = || Error::Failed("the response to Fetch lacks the partition".into());
            let chunk = self.chunk_of(data.ok_or_else(missing)?, from)?;
            let is_gap = is_empty && self.cleanup == Cleanup::Compact && chunk.stable_end > from;
            return Ok((chunk, is_gap));
        }
    }

    pub fn chunk_of(&self, data: &PartitionData, from: Offset) -> Result<Chunk, Error> {
        self.check(data.error_code, None)?;
        let side = self.cluster.side;
        Chunk::of(data, from).map_err(|error| Error::Failed(format!("at the {side}: {error}")))
    }
}

/// Kafka may remove the last batches of a compacted log, and then returns nothing for their offsets. But a slow read from
/// remote storage may return nothing too. So if a later offset has a batch, the chunk is empty, and the
/// read must be repeated.
async fn read_across_gap<F: Future<Output = Result<(Chunk, bool), Error>>>(
    from: Offset,
    read_once: impl Fn(Offset) -> F,
) -> Result<Chunk, Error> {
    let (chunk, is_gap) = read_once(from).await?;
    if !is_gap {
        return Ok(chunk);
    }
    sleep(EMPTY_READ_PAUSE).await;
    let (mut again, is_gap) = read_once(from).await?;
    if !is_gap {
        return Ok(again);
    }
    let end = again.stable_end.min(chunk.stable_end);
    let step = ((end - from) / GAP_PROBES).max(1);
    let probes = (0..GAP_PROBES).map(|index| end + (-1 - index * step));
    for offset in Vec::from_iter(probes.filter(|offset| *offset > from)) {
        let (_, is_gap) = read_once(offset).await?;
        if !is_gap {
            return Ok(again);
        }
    }
    (again.next, again.is_compacted) = (end, true);
    Ok(again)
}

/// A Fetch of committed records, without a session.
pub fn fetch_request(topics: Vec<FetchTopic>, bytes_max: i32, wait: Duration) -> fetch::Request {
    fetch::Request {
        max_wait_ms: wait.as_millis() as i32,
        min_bytes: 1,
        max_bytes: bytes_max,
        isolation_level: Isolation::ReadCommitted.code(),
        topics,
        ..Default::default()
    }
}

fn refused(
    cluster: &Cluster,
    (topic, partition): &TopicPartition,
    code: ErrorCode,
    message: Option<String>,
) -> Error {
    cluster.failed(ClientError::Partition {
        topic: topic.to_string(),
        partition: *partition,
        code,
        message: message.unwrap_or_default(),
    })
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use super::*;

    /// Where a read from 10 continues, in a log that ends at 100 and answers only for these offsets.
    async fn next(answered: Range<i64>) -> i64 {
        let read_once = |from: Offset| {
            let is_empty = !answered.contains(&from.0);
            let chunk = Chunk {
                batches: Vec::new(),
                next: from + i64::from(!is_empty),
                is_compacted: false,
                log_start: Offset::ZERO,
                stable_end: Offset(100),
            };
            std::future::ready(Ok((chunk, is_empty)))
        };
        read_across_gap(Offset(10), read_once).await.unwrap().next.0
    }

    #[tokio::test]
    async fn empty_reads_are_a_gap_only_if_later_offsets_have_nothing_either() {
        let found = tokio::join!(next(0..100), next(99..100), next(50..70), next(0..0));
        assert_eq!(found, (11, 10, 10, 100));
    }
}
