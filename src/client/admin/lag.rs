//! A group's lag, in records and in time.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Semaphore;
use tokio::task::JoinSet;

use super::{Admin, Excerpt, GroupMembers};
use crate::{ClientError, TopicPartition};
use klamm_model::{Collect, Isolation, Offset, Timestamp};
use klamm_protocol::list_offsets::{EARLIEST_TIMESTAMP, LATEST_TIMESTAMP};

/// How many partitions are read at the same time, since each response has a whole batch.
const RECORDS_AT_ONCE_MAX: usize = 16;
/// How many fetches search for a record, among markers, aborted batches and the empty ones that compaction leaves.
const FETCHES_MAX: usize = 16;
/// The size of each of them but the first, which asks for one batch.
const FETCH_BYTES: usize = 1024 * 1024;
/// The age of a record from this millisecond or from the future. Zero means that there is none.
const AGE_MIN: Duration = Duration::from_nanos(1);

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
            .collect_map();
        let all = owners.keys().chain(committed.keys()).collect_set();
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
                    Next::Record(Timestamp::NONE) => None,
                    next => Some((key, next)),
                }
            });
        }
        call.join_all().await.into_iter().flatten().collect_map()
    }

    /// `None` if it is too far away. A record behind the last stable offset counts, as it isn't known to be aborted.
    async fn next_record(
        &self,
        key: &TopicPartition,
        mut from: Offset,
    ) -> Result<Option<Next>, ClientError> {
        let (mut bytes_max, mut isolation) = (1, Isolation::ReadCommitted);
        for _ in 0..FETCHES_MAX {
            let admin = self.clone().with_isolation(isolation);
            let excerpt = admin.excerpt(key, from, bytes_max).await?;
            if from >= excerpt.high_watermark {
                return Ok(Some(Next::Nothing));
            }
            if excerpt.bytes == 0 {
                isolation = Isolation::ReadUncommitted;
                continue;
            }
            if let Some(timestamp) = first_timestamp(&excerpt, from)? {
                return Ok(Some(Next::Record(timestamp)));
            }
            (from, bytes_max) = (excerpt.next, FETCH_BYTES);
        }
        Ok(None)
    }
}

/// The timestamp of the first record from this offset on.
fn first_timestamp(excerpt: &Excerpt, from: Offset) -> Result<Option<Timestamp>, ClientError> {
    for batch in &excerpt.batches {
        for record in &excerpt.records(batch)? {
            let record = record.map_err(|error| excerpt.corrupt(batch.header(), error))?;
            if record.offset >= from {
                return Ok(Some(record.timestamp));
            }
        }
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
    owned.collect_map()
}
