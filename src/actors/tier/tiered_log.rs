//! [`TieredLog`]: answers clients from a replica and from the bucket.
//!
//! The replica is always asked first, which checks the leader epoch. A failure of the store is KAFKA_STORAGE_ERROR, which clients
//! retry. It is never OFFSET_OUT_OF_RANGE, after which they would skip records.

use std::time::Duration;

use futures_util::future::{FutureExt, LocalBoxFuture};
use tokio::time::{Instant, timeout, timeout_at};

use super::board::Activity;
use super::{Result, Tiers};
use crate::partition::{
    DeleteRecords, Deleted, EpochEnd, FindEpochEnd, FindOffset, PartitionHandle, Read, ReadFrom,
    ReadReply, TimestampedOffset,
};
use klamm_engine::metadata::remote::RemoteCommand;
use klamm_engine::tier::{Location, ObjectName, OffsetQuery, RemoteLog, Search};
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
        let (image, id) = (self.tiers.image(), self.replica.id());
        let (broker, local_start) = (self.tiers.node.controller.node, reply.log_start_offset);
        reply.log_start_offset = image.remote().log(id).log_start(local_start);
        if reply
            .found
            .as_ref()
            .is_err_and(|refusal| refusal.code != ErrorCode::OffsetOutOfRange)
        {
            return None;
        }
        match image.locate(id, offset, broker, local_start) {
            Location::Bucket(manifest) => return Some(manifest),
            Location::Replica => {}
            Location::Deleted => reply.found = Err(ErrorCode::OffsetOutOfRange.into()),
            Location::Unknown => reply.found = Err(ErrorCode::OffsetNotAvailable.into()),
        }
        None
    }

    /// Like [`PartitionHandle::find_offset`]. A search in the bucket ends at the deadline.
    pub async fn find_offset(
        &self,
        mut ask: FindOffset,
        deadline: Instant,
    ) -> Result<TimestampedOffset, Refusal> {
        let query = match ask.timestamp {
            EARLIEST_TIMESTAMP => OffsetQuery::Earliest,
            LATEST_TIERED_TIMESTAMP => OffsetQuery::LatestTiered,
            EARLIEST_PENDING_UPLOAD_TIMESTAMP => OffsetQuery::EarliestPendingUpload,
            MAX_TIMESTAMP => OffsetQuery::LargestTimestamp,
            time @ Timestamp(0..) => OffsetQuery::AtOrAfter(time),
            _ => OffsetQuery::Local,
        };
        if query == OffsetQuery::EarliestPendingUpload && self.is_tiered() {
            ask.timestamp = EARLIEST_TIMESTAMP;
        }
        let local = self.replica.find_offset(ask).await?;
        let local_start = self.replica.gauges().log_start();
        let (answer, search) = self.remote().find_offset(query, local, local_start);
        let Some(search) = search else {
            return Ok(answer);
        };
        let found = timeout_at(deadline, Box::pin(self.search(search, query))).await;
        let found = self.reported(found.map_err(|_| ErrorCode::RequestTimedOut)?)?;
        Ok(found.unwrap_or(answer))
    }

    async fn search(
        &self,
        search: Search,
        query: OffsetQuery,
    ) -> Result<Option<TimestampedOffset>> {
        let partition = self.open(search.manifest).await?;
        let time = match query {
            OffsetQuery::AtOrAfter(time) => time,
            _ => partition.max_timestamp(search.offsets.clone()).await?,
        };
        let found = partition.find_time(time, search.offsets).await?;
        Ok(found.filter(|record| record.timestamp >= search.least))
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

    /// Like [`PartitionHandle::delete_records`]. The records are backed up first, and a tiered log's start moves in the
    /// metadata before it does in the replica.
    pub async fn delete_records(
        &self,
        before: Offset,
        deadline: Instant,
    ) -> Result<Deleted, Refusal> {
        let partition = self.replica.id();
        let mut before = self
            .tiers
            .save_records(&self.replica, before, deadline)
            .await?;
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
        self.tiers.open(self.replica.id(), manifest).await
    }

    /// Kafka's responses have no room for the object's name, so operators get it.
    fn reported<T>(&self, outcome: Result<T>) -> Result<T, Refusal> {
        self.tiers
            .report(Activity::Read(self.replica.id()), &outcome);
        Ok(outcome?)
    }
}
