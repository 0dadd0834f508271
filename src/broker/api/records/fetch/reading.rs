//! Carries out the planned reads of a fetch. Those that can't take each other's room run at the same time.

use std::collections::VecDeque;

use bytes::Bytes;
use futures_util::future::join_all;

use super::empty_batches::without_empty_batches;
use super::planning::PlanResult;
use super::refused;
use crate::response_memory::{EvictedRecords, RecordSource, ResponseHold};
use klamm_actors::partition::{
    AbortedTransactions, Batches, Delivery, FirstBatch, PlannedRead, ReadFrom, ReadReply,
    ReadSource,
};
use klamm_actors::thread_pool::ThreadPool;
use klamm_engine::fetch_session::{PartitionResult, WantedPartition};
use klamm_model::{ErrorCode, Isolation, Refusal};
use klamm_protocol::Records;
use klamm_protocol::fetch::{AbortedTransaction, PartitionData};

/// Each read that waits for the disk needs a thread.
const CONCURRENT_READS_MAX: usize = 16;

/// The limit for the remaining partitions. The first partition with records returns at least one batch of any size, so
/// that every consumer makes progress.
#[derive(Clone, Copy)]
pub(super) struct RemainingLimit {
    pub bytes_left: usize,
    first: FirstBatch,
}

impl RemainingLimit {
    pub fn new(bytes_left: usize, first: FirstBatch) -> RemainingLimit {
        RemainingLimit { bytes_left, first }
    }

    /// How many of the next reads return the same whether they run together or in turn.
    fn independent(&self, reads: &VecDeque<PendingRead>) -> usize {
        match self.first {
            FirstBatch::Always => reads.len().min(1),
            FirstBatch::IfFits if self.bytes_left == 0 => 0,
            FirstBatch::IfFits => {
                let mut bytes = 0;
                let fitting = reads.iter().take(CONCURRENT_READS_MAX).take_while(|read| {
                    bytes += read.plan.bytes_max();
                    bytes <= self.bytes_left
                });
                fitting.count().max(1).min(reads.len())
            }
        }
    }

    fn charge(&mut self, bytes: usize) {
        if bytes > 0 {
            *self = RemainingLimit::new(self.bytes_left.saturating_sub(bytes), FirstBatch::IfFits);
        }
    }
}

/// The partitions that may have news for the client, in the order of the request.
pub(super) struct Reading<'a> {
    isolation: Isolation,
    partitions: Vec<(&'a WantedPartition, PartitionData)>,
    pending: VecDeque<PendingRead>,
}

struct PendingRead {
    index: usize,
    plan: Box<PlannedRead>,
    aborted: Option<AbortedTransactions>,
}

struct FinishedRead {
    index: usize,
    batches: Result<Batches, Refusal>,
    source: ReadSource,
    buffer_bytes: usize,
    aborted: Option<AbortedTransactions>,
}

impl PendingRead {
    async fn carry_out(
        self,
        limit: RemainingLimit,
        delivery: Delivery,
        readers: &ThreadPool,
    ) -> FinishedRead {
        FinishedRead {
            index: self.index,
            aborted: self.aborted,
            source: self.plan.source(),
            buffer_bytes: self.plan.bytes_max().min(limit.bytes_left),
            batches: self
                .plan
                .deliver(limit.bytes_left, limit.first, delivery, readers)
                .await,
        }
    }
}

impl<'a> Reading<'a> {
    pub fn new(isolation: Isolation) -> Reading<'a> {
        Reading {
            isolation,
            partitions: Vec::new(),
            pending: VecDeque::new(),
        }
    }

    pub fn add(&mut self, wanted: &'a WantedPartition, reply: PlanResult) {
        let partition = wanted.key.partition;
        let reply = match reply {
            Ok(reply) if is_unchanged(wanted, &reply) => return,
            Ok(reply) => reply,
            Err(refusal) => {
                return self
                    .partitions
                    .push((wanted, refused(partition, refusal.code)));
            }
        };
        let mut data = PartitionData {
            high_watermark: reply.high_watermark,
            last_stable_offset: reply.last_stable_offset,
            aborted_transactions: (self.isolation == Isolation::ReadCommitted).then(Vec::new),
            log_start_offset: reply.log_start_offset,
            ..refused(partition, ErrorCode::None)
        };
        match reply.found {
            Ok(ReadFrom::Here(plan)) if !plan.is_empty() => self.pending.push_back(PendingRead {
                index: self.partitions.len(),
                plan,
                aborted: reply.aborted,
            }),
            Ok(ReadFrom::Here(_) | ReadFrom::Nowhere | ReadFrom::Bucket(None)) => {}
            Ok(ReadFrom::Bucket(Some(code))) => data.error_code = code,
            Ok(ReadFrom::Replica(replica)) => data.preferred_read_replica = replica,
            Err(refusal) => data.error_code = refusal.code,
        }
        self.partitions.push((wanted, data));
    }

    pub async fn run(
        mut self,
        mut limit: RemainingLimit,
        delivery: Delivery,
        readers: &ThreadPool,
        hold: &mut ResponseHold,
    ) -> Vec<(&'a WantedPartition, PartitionData)> {
        while let count @ 1.. = limit.independent(&self.pending) {
            let reads = self
                .pending
                .drain(..count)
                .map(|read| read.carry_out(limit, delivery, readers));
            for read in join_all(reads).await {
                let (_, data) = &mut self.partitions[read.index];
                read.fill_in(data, self.isolation, hold);
                limit.charge(data.records.0.len());
            }
        }
        self.partitions
    }
}

/// Whether the client already knows all that the reply says. That holds for most partitions of a session.
fn is_unchanged(wanted: &WantedPartition, reply: &ReadReply) -> bool {
    let result = PartitionResult {
        error_code: ErrorCode::None,
        high_watermark: reply.high_watermark,
        last_stable_offset: reply.last_stable_offset,
        log_start_offset: reply.log_start_offset,
        has_records: false,
        has_preferred_replica: false,
    };
    matches!(reply.found, Ok(ReadFrom::Nowhere)) && !wanted.is_news(result)
}

impl FinishedRead {
    fn fill_in(self, data: &mut PartitionData, isolation: Isolation, hold: &mut ResponseHold) {
        let aborted = match self.batches {
            Err(refusal) => {
                data.error_code = refusal.code;
                None
            }
            Ok(Batches::InFile(batches)) => {
                let offsets = batches.offsets.clone();
                let records = EvictedRecords::verified(self.source, batches);
                data.records = Records(hold.placeholders.add(records));
                self.aborted
                    .map(|it| it.overlapping(offsets.start, offsets.end))
            }
            Ok(Batches::InMemory(batches)) => {
                let end = match isolation {
                    Isolation::ReadUncommitted => data.high_watermark,
                    Isolation::ReadCommitted => data.last_stable_offset,
                };
                let (mut records, ranges) = without_empty_batches(batches, end);
                if records.len() < self.buffer_bytes / 4 {
                    // Only the records count for the limits, so they must not hold a much larger buffer.
                    records = Bytes::copy_from_slice(&records);
                }
                if hold.lease.is_some() && !records.is_empty() {
                    hold.sources.add(
                        &records,
                        RecordSource {
                            read: self.source,
                            ranges,
                        },
                    );
                }
                data.records = Records(records);
                self.aborted.map(|it| it.in_batches(&data.records.0))
            }
        };
        if let Some(aborted) = aborted {
            let aborted = aborted.into_iter().map(|aborted| AbortedTransaction {
                producer_id: aborted.producer_id,
                first_offset: aborted.first_offset,
            });
            data.aborted_transactions = Some(aborted.collect());
        }
    }
}
