//! A group's lag, in records and in time.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Semaphore;
use tokio::task::JoinSet;

use super::{check_partition, only_result, Admin, GroupMembers};
use crate::aborted::AbortedTransactions;
use crate::connection::Purpose;
use crate::{ClientError, TopicPartition};
use klamm_model::{Isolation, LeaderEpoch, Offset, Timestamp};
use klamm_protocol::fetch;
use klamm_protocol::list_offsets::{EARLIEST_TIMESTAMP, LATEST_TIMESTAMP};
use klamm_record::{Batch, BatchHeader, RecordError};

/// How many partitions are read at the same time, since each response has a whole batch.
const RECORDS_AT_ONCE_MAX: usize = 16;
/// How many fetches search for a record, among markers, aborted batches and the empty ones that compaction leaves.
const FETCHES_MAX: usize = 16;
/// The size of each of them but the first, which asks for one batch.
const FETCH_BYTES: i32 = 1024 * 1024;
/// The age of a record from this millisecond or from the future. Zero means that there is none.
const AGE_MIN: Duration = Duration::from_nanos(1);
/// The largest batch that is decompressed, in bytes.
const RECORDS_BYTES_MAX: usize = 128 * 1024 * 1024;

/// A group's lag in one partition that it has committed or that a member is assigned.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartitionLag {
    /// The partition's topic.
    pub topic: Arc<str>,
    /// The partition's number.
    pub partition: i32,
    /// The id of the member that owns it. `None` if there is none, or while a classic group rebalances.
    pub member_id: Option<String>,
    /// The offset of the next record to be read; `None` without a commit.
    pub committed: Option<Offset>,
    /// The partition's high watermark, or why it isn't known.
    pub end: Result<Offset, ClientError>,
    /// The age of the first unprocessed record, by its timestamp and the local clock. Zero only if there is none, not
    /// counting markers and aborted records; `None` if it isn't known, as when all unprocessed records were deleted.
    pub behind: Option<Duration>,
}

impl PartitionLag {
    /// The number of offsets between the committed one and the end, or 0 if only markers and aborted records are there.
    /// `None` if either isn't known.
    pub fn records(&self) -> Option<i64> {
        let end = self.end.as_ref().ok()?;
        let offsets = end.0.saturating_sub(self.committed?.0).max(0);
        Some(match self.behind {
            Some(Duration::ZERO) => 0,
            _ => offsets,
        })
    }
}

/// What a consumer gets next.
enum Next {
    Record(Timestamp),
    /// It is at the end.
    Nothing,
}

impl Admin {
    /// The group's lag in each partition, in order. Asks each leader for the ends of all its partitions at once,
    /// and reads one batch of each partition in which the group is behind.
    pub async fn group_lag(&self, group: &GroupMembers) -> Result<Vec<PartitionLag>, ClientError> {
        let owners = owners(group);
        let committed = self.group_offsets_so_far(&group.group_id).await?;
        let committed: BTreeMap<TopicPartition, Offset> = committed
            .into_iter()
            .map(|((topic, partition), offset)| ((topic.into(), partition), offset))
            .collect();
        let all: BTreeSet<&TopicPartition> = owners.keys().chain(committed.keys()).collect();
        let ask = |timestamp: Timestamp| all.iter().map(move |key| ((*key).clone(), timestamp));
        let ends = self.find_offsets(ask(LATEST_TIMESTAMP).collect()).await;
        let behind = ends.iter().filter_map(|(key, end)| {
            let (end, committed) = (end.as_ref().ok()?, committed.get(key)?);
            (committed < end).then_some((key, *committed))
        });
        let next = self.next_records(behind.collect()).await;
        let now = Timestamp::now();
        let lags = ends.iter().map(|(key, end)| {
            let committed = committed.get(key).copied();
            let is_done = matches!((end, committed), (Ok(end), Some(it)) if it >= *end);
            let age = |next: &Next| match next {
                Next::Record(time) => {
                    Duration::from_millis(now.0.saturating_sub(time.0).max(0) as u64).max(AGE_MIN)
                }
                Next::Nothing => Duration::ZERO,
            };
            PartitionLag {
                topic: key.0.clone(),
                partition: key.1,
                member_id: owners.get(key).cloned(),
                committed,
                end: end.clone(),
                behind: match is_done {
                    true => Some(Duration::ZERO),
                    false => next.get(key).map(age),
                },
            }
        });
        Ok(lags.collect())
    }

    /// The first record at or after each offset, where it can be read.
    async fn next_records(
        &self,
        offsets: BTreeMap<&TopicPartition, Offset>,
    ) -> BTreeMap<TopicPartition, Next> {
        let starts = offsets
            .keys()
            .map(|key| ((*key).clone(), EARLIEST_TIMESTAMP));
        let starts = self.find_offsets(starts.collect()).await;
        let permits = Arc::new(Semaphore::new(RECORDS_AT_ONCE_MAX));
        let mut call = JoinSet::new();
        for (key, start) in starts {
            let (Some(committed), Ok(start)) = (offsets.get(&key), start) else {
                continue;
            };
            // The age is that of the first record that is left.
            let has_missed_records = *committed < start;
            let (from, admin, permits) = (start.max(*committed), self.clone(), permits.clone());
            call.spawn(async move {
                let _permit = permits.acquire().await;
                let next = admin.next_record(&key, from).await;
                if let Err(error) = &next {
                    log::debug!(
                        "can't read the record at offset {from} of partition {}-{}: {error}",
                        key.0,
                        key.1
                    );
                }
                match next.ok()?? {
                    Next::Nothing if has_missed_records => None,
                    next => Some((key, next)),
                }
            });
        }
        call.join_all().await.into_iter().flatten().collect()
    }

    /// `None` if it is too far away. A record behind the last stable offset counts, as it isn't known to be aborted.
    async fn next_record(
        &self,
        key: &TopicPartition,
        mut from: Offset,
    ) -> Result<Option<Next>, ClientError> {
        // The first batch always comes whole.
        let (mut bytes_max, mut isolation) = (1, Isolation::ReadCommitted);
        for _ in 0..FETCHES_MAX {
            let data = self.fetch_at(key, from, bytes_max, isolation).await?;
            if from >= data.high_watermark {
                return Ok(Some(Next::Nothing));
            }
            if data.records.0.is_empty() {
                isolation = Isolation::ReadUncommitted;
                continue;
            }
            let found = first_timestamp(&data, &mut from).map_err(|error| ClientError::Corrupt {
                topic: key.0.to_string(),
                partition: key.1,
                offset: from,
                next_offset: Offset(from.0.saturating_add(1)),
                error,
            });
            if let Some(timestamp) = found? {
                return Ok(Some(Next::Record(timestamp)));
            }
            bytes_max = FETCH_BYTES;
        }
        Ok(None)
    }

    async fn fetch_at(
        &self,
        (topic, partition): &TopicPartition,
        from: Offset,
        bytes_max: i32,
        isolation: Isolation,
    ) -> Result<fetch::PartitionData, ClientError> {
        let request = fetch::Request {
            max_bytes: bytes_max,
            isolation_level: isolation.code(),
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

/// The timestamp of the first record from `from` on that a consumer gets. Moves `from` past the batches without one.
fn first_timestamp(
    data: &fetch::PartitionData,
    from: &mut Offset,
) -> Result<Option<Timestamp>, RecordError> {
    let mut aborted = AbortedTransactions::of(data);
    let mut rest = data.records.0.clone();
    // A broker may cut the last batch off.
    while let Some(header) = BatchHeader::decode(&rest)
        .ok()
        .filter(|it| it.size() <= rest.len())
    {
        let batch = Batch::parse(rest.split_to(header.size()))?;
        if !aborted.skips(&header) {
            for record in &batch.records(RECORDS_BYTES_MAX)? {
                let record = record?;
                if record.offset >= *from {
                    return Ok(Some(record.timestamp));
                }
            }
        }
        *from = header.next_offset().max(*from);
    }
    Ok(None)
}

/// The member that owns each partition.
fn owners(group: &GroupMembers) -> BTreeMap<TopicPartition, String> {
    let members = group.members.iter();
    let owned = members.flat_map(|member| {
        let owned = member.owns.iter().cloned();
        owned.map(|partition| (partition, member.member_id.clone()))
    });
    owned.collect()
}
