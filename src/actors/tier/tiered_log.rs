//! [`TieredLog`]: answers clients from a replica and from the bucket.
//!
//! The replica is always asked first, which checks the leader epoch. The pointer is read afterwards, so it covers whatever the
//! replica has deleted. A failure of the store is KAFKA_STORAGE_ERROR, which clients retry. It is never OFFSET_OUT_OF_RANGE, after
//! which they would skip records.

use std::ops::Range;
use std::time::Duration;

use futures_util::future::{FutureExt, LocalBoxFuture};
use tokio::time::{Instant, timeout, timeout_at};

use super::status::Activity;
use super::{Result, Tiers};
use crate::partition::{
    DeleteRecords, Deleted, EpochEnd, FindEpochEnd, FindOffset, PartitionHandle, Read, ReadFrom,
    ReadReply, TimestampedOffset,
};
use klamm_engine::metadata::remote::RemoteCommand;
use klamm_engine::tier::{ObjectName, RemoteLog};
use klamm_model::{ErrorCode, Isolation, LeaderEpoch, Offset, Refusal, Timestamp};
use klamm_protocol::list_offsets::{
    EARLIEST_PENDING_UPLOAD_TIMESTAMP, EARLIEST_TIMESTAMP, LATEST_TIERED_TIMESTAMP,
    LATEST_TIMESTAMP, MAX_TIMESTAMP,
};
use klamm_remote::RemotePartition;
use klamm_storage::log::ReadPlan;

/// How long OffsetForLeaderEpoch waits for a manifest.
const EPOCH_WAIT: Duration = Duration::from_secs(2);

/// Ends when a read is worth repeating. Dropping it doesn't cancel the download.
pub type PendingDownload<'a> = LocalBoxFuture<'a, ()>;

/// A partition's whole log. For a topic that isn't tiered, it is just the replica.
#[derive(Clone)]
pub struct TieredLog<'a> {
    /// This node's replica.
    pub replica: PartitionHandle,
    tiers: &'a Tiers,
}

impl Tiers {
    /// The log that ends with this replica.
    pub fn log(&self, replica: PartitionHandle) -> TieredLog<'_> {
        TieredLog {
            replica,
            tiers: self,
        }
    }
}

impl<'a> TieredLog<'a> {
    /// The first offset that can be read.
    pub fn start(&self) -> Offset {
        let local = self.replica.gauges().log_start();
        self.remote().log_start(local)
    }

    /// Like [`PartitionHandle::read_at_end`].
    pub fn read_at_end(&self, read: &mut Read) -> Option<ReadReply> {
        let mut reply = self.replica.read_at_end(read)?;
        if reply.log_start_offset > Offset::ZERO {
            reply.log_start_offset = self.remote().log_start(reply.log_start_offset);
        }
        Some(reply)
    }

    /// Plans a read. It never waits for the store, but returns what the caller can wait for.
    pub async fn read(
        &self,
        mut read: Read,
    ) -> Result<(ReadReply, Option<PendingDownload<'a>>), Refusal> {
        let Read {
            offset,
            bytes_max,
            first,
            isolation,
            ..
        } = read;
        let mut reply = match self.replica.read_before_start(&mut read) {
            Some(reply) => reply,
            None => self.replica.read(read).await?,
        };
        let Some(manifest) = self.locate(offset, &mut reply) else {
            return Ok((reply, None));
        };
        let log = self.clone();
        let mut download =
            async move { Ok(log.open(manifest).await?.read(offset, bytes_max).await?) }
                .boxed_local();
        let Some(downloaded) = (&mut download).now_or_never() else {
            reply.found = Ok(ReadFrom::Bucket(None));
            return Ok((reply, Some(download.map(drop).boxed_local())));
        };
        reply.found = Ok(match self.reported(downloaded) {
            Err(refusal) => ReadFrom::Bucket(Some(refusal.code)),
            Ok(excerpt) => {
                let is_committed = isolation == Isolation::ReadCommitted;
                let upper = if is_committed {
                    reply.last_stable_offset
                } else {
                    reply.high_watermark
                };
                reply.aborted = is_committed.then_some(excerpt.aborted);
                ReadFrom::Here(
                    self.replica
                        .read_download(ReadPlan::in_memory(
                            &excerpt.batches,
                            excerpt.offsets,
                            upper,
                            bytes_max,
                            first,
                        ))
                        .into(),
                )
            }
        });
        Ok((reply, None))
    }

    /// Corrects the replica's reply. Returns the manifest if only the bucket has the offset.
    fn locate(&self, offset: Offset, reply: &mut ReadReply) -> Option<ObjectName> {
        let (image, id, local_start) = (
            self.tiers.image(),
            self.replica.id(),
            reply.log_start_offset,
        );
        let remote = image.remote().log(id);
        reply.log_start_offset = remote.log_start(local_start);
        if offset >= local_start.max(reply.log_start_offset)
            || reply
                .found
                .as_ref()
                .is_err_and(|it| it.code != ErrorCode::OffsetOutOfRange)
        {
            return None;
        }
        // A follower can get its leader's start before the metadata that explain it.
        let follows = image
            .partition(id)
            .is_some_and(|it| it.leader != self.tiers.node.controller.node);
        let may_lag = follows
            && remote.tier().is_none()
            && image.topic(id.topic_id).is_some_and(|it| it.is_tiered());
        let is_deleted = offset < reply.log_start_offset && !may_lag;
        reply.found = Err(if is_deleted {
            ErrorCode::OffsetOutOfRange
        } else {
            ErrorCode::OffsetNotAvailable
        }
        .into());
        remote
            .tier()
            .filter(|it| !is_deleted && offset < it.end)
            .map(|it| it.name)
    }

    /// Like [`PartitionHandle::find_offset`]. A search in the bucket ends at the deadline.
    pub async fn find_offset(
        &self,
        ask: FindOffset,
        deadline: Instant,
    ) -> Result<TimestampedOffset, Refusal> {
        let time = ask.timestamp;
        let asked = if time == EARLIEST_PENDING_UPLOAD_TIMESTAMP && self.is_tiered() {
            EARLIEST_TIMESTAMP
        } else {
            time
        };
        let local = self
            .replica
            .find_offset(FindOffset {
                timestamp: asked,
                ..ask
            })
            .await?;
        let (local_start, remote) = (self.replica.gauges().log_start(), self.remote());
        let start = remote.log_start(local_start);
        let at = |offset, epoch: Option<LeaderEpoch>| TimestampedOffset {
            offset,
            timestamp: Timestamp::NONE,
            leader_epoch: epoch.unwrap_or(LeaderEpoch::NONE),
        };
        // The replica follows a deletion a moment after the metadata.
        let local = if (Offset::ZERO..start).contains(&local.offset) {
            at(start, None)
        } else {
            local
        };
        let Some(tier) = remote.tier() else {
            return Ok(local);
        };
        Ok(match time {
            EARLIEST_TIMESTAMP if start < local.offset => {
                at(start, tier.first_epoch.filter(|_| tier.start == start))
            }
            LATEST_TIERED_TIMESTAMP if tier.end > start => at(tier.end + -1, tier.last_epoch),
            EARLIEST_PENDING_UPLOAD_TIMESTAMP => at(remote.end(), None),
            MAX_TIMESTAMP | Timestamp(0..) if start < local_start => {
                // Of equal timestamps, the first counts.
                let least = if time == MAX_TIMESTAMP {
                    local.timestamp
                } else {
                    time
                };
                if tier.newest < Some(least) {
                    return Ok(local);
                }
                let found = timeout_at(
                    deadline,
                    Box::pin(self.search(tier.name, time, start..local_start)),
                )
                .await;
                let found = self.reported(found.map_err(|_| ErrorCode::RequestTimedOut)?)?;
                found.filter(|it| it.timestamp >= least).unwrap_or(local)
            }
            _ => local,
        })
    }

    async fn search(
        &self,
        manifest: ObjectName,
        time: Timestamp,
        offsets: Range<Offset>,
    ) -> Result<Option<TimestampedOffset>> {
        let partition = self.open(manifest).await?;
        let time = match time {
            MAX_TIMESTAMP => partition.max_timestamp(offsets.clone()).await?,
            time => time,
        };
        Ok(partition.find_time(time, offsets).await?)
    }

    /// Like [`PartitionHandle::find_epoch_end`]. Without the store, an earlier epoch ends at the local start, which lets its
    /// readers continue.
    pub async fn find_epoch_end(&self, ask: FindEpochEnd) -> Result<Option<EpochEnd>, Refusal> {
        let epoch = ask.leader_epoch;
        let (remote, local_start) = (self.remote(), self.replica.gauges().log_start());
        let Some(tier) = remote
            .tier()
            .filter(|it| epoch >= LeaderEpoch(0) && it.last_epoch > Some(epoch))
        else {
            return self.replica.find_epoch_end(ask).await;
        };
        let local = if tier.end <= local_start {
            // This only checks the current epoch, for which a sleeping leader needn't wake up.
            self.replica
                .find_epoch_end(FindEpochEnd {
                    leader_epoch: LeaderEpoch::NONE,
                    ..ask
                })
                .await?;
            Some(EpochEnd {
                leader_epoch: epoch,
                end_offset: local_start,
            })
        } else {
            self.replica.find_epoch_end(ask).await?
        };
        if local.is_none_or(|it| it.end_offset > self.replica.gauges().log_start()) {
            return Ok(local);
        }
        let partition = timeout(EPOCH_WAIT, Box::pin(self.open(tier.name)))
            .await
            .ok()
            .and_then(Result::ok);
        let found = partition.and_then(|it| it.manifest.end_of_epoch(epoch));
        Ok(found
            .map(|(leader_epoch, end_offset)| EpochEnd {
                leader_epoch,
                end_offset,
            })
            .or(local))
    }

    /// Like [`PartitionHandle::delete_records`]. A tiered log's start moves in the metadata first.
    pub async fn delete_records(&self, mut before: Offset) -> Result<Deleted, Refusal> {
        let partition = self.replica.id();
        if self.is_tiered() {
            self.replica.await_acknowledged().await;
            let ask = FindOffset {
                current_leader_epoch: LeaderEpoch::NONE,
                timestamp: LATEST_TIMESTAMP,
                isolation: Isolation::ReadUncommitted,
            };
            let retriable = |it: Refusal| Refusal {
                code: ErrorCode::LeaderNotAvailable,
                ..it
            };
            let end = self.replica.find_offset(ask).await.map_err(|it| {
                if it.code == ErrorCode::OffsetNotAvailable {
                    retriable(it)
                } else {
                    it
                }
            })?;
            if before == Offset::NONE {
                before = end.offset;
            }
            if !(Offset::ZERO..=end.offset).contains(&before) {
                return Err(ErrorCode::OffsetOutOfRange.into());
            }
            self.tiers
                .commit(RemoteCommand::DeleteRecords {
                    partition,
                    epoch: end.leader_epoch,
                    before,
                })
                .await
                .map_err(retriable)?;
        }
        self.replica.delete_records(DeleteRecords { before }).await
    }

    fn is_tiered(&self) -> bool {
        self.tiers
            .image()
            .topic(self.replica.id().topic_id)
            .is_some_and(|it| it.is_tiered())
    }

    fn remote(&self) -> RemoteLog {
        self.tiers.image().remote().log(self.replica.id()).clone()
    }

    async fn open(&self, manifest: ObjectName) -> Result<RemotePartition<'a>> {
        Ok(self
            .tiers
            .reader()?
            .open(&self.tiers.node.cluster, self.replica.id(), manifest)
            .await?)
    }

    /// Kafka's responses have no room for the object's name, so operators get it.
    fn reported<T>(&self, outcome: Result<T>) -> Result<T, Refusal> {
        let partition = (self.replica.id(), &*self.tiers.image());
        self.tiers
            .problems
            .report(Activity::Read, Some(partition), &outcome);
        Ok(outcome?)
    }
}
