//! Restores a core from its partition's records.

use std::sync::Arc;

use bytes::Bytes;
use tokio::sync::Notify;

use super::HostedCore;
use crate::partition::PartitionHandle;
use crate::partition::{FindEpochEnd, FindOffset, FirstBatch, Read, ReadFrom, Reader};
use klamm_engine::coordinator::Record;
use klamm_model::{ErrorCode, Isolation, LeaderEpoch, Offset, Refusal};
use klamm_protocol::list_offsets::EARLIEST_TIMESTAMP;
use klamm_record::{Batch, BatchHeader, RecordError};

/// The size of one read.
const READ_BYTES: usize = 1024 * 1024;
/// The most that one batch may decompress to. Coordinators don't compress theirs.
const BATCH_RECORDS_BYTES_MAX: usize = 64 * 1024 * 1024;

/// Replays all records that the log held when the epoch began, and waits until they are committed. Some of them were
/// acknowledged by the former leader, and this one may not know yet that they are committed. Returns the core
/// and the offset after these records.
pub(super) async fn load<C: HostedCore>(
    partition: PartitionHandle,
    epoch: LeaderEpoch,
    mut core: C,
) -> Result<(C, Offset), Refusal> {
    let end = partition.find_epoch_end(FindEpochEnd {
        current_leader_epoch: epoch,
        leader_epoch: epoch,
    });
    let end = end.await?.map_or(Offset::ZERO, |end| end.end_offset);
    let start = partition.find_offset(FindOffset {
        current_leader_epoch: epoch,
        timestamp: EARLIEST_TIMESTAMP,
        isolation: Isolation::ReadUncommitted,
    });
    let mut next = start.await?.offset;
    while next < end {
        let more = Arc::new(Notify::new());
        let reply = partition.read(Read {
            current_leader_epoch: epoch,
            offset: next,
            bytes_max: READ_BYTES,
            first: FirstBatch::Always,
            isolation: Isolation::ReadUncommitted,
            rack: None,
            reader: Some(Reader::new(&more)),
        });
        let ReadFrom::Here(plan) = reply.await?.found? else {
            // Doesn't happen: only readers that name a rack are sent to another replica.
            return Err(ErrorCode::NotLeaderOrFollower.into());
        };
        let bytes = plan.carry_out(READ_BYTES, FirstBatch::Always).await?;
        if bytes.is_empty() {
            more.notified().await;
            continue;
        }
        next = replay(&mut core, bytes, partition.status().name())?;
        // Lets the other actors of this arbiter run.
        tokio::task::yield_now().await;
    }
    Ok((core, end))
}

/// Replays whole batches, and returns the next offset.
fn replay<C: HostedCore>(core: &mut C, mut bytes: Bytes, name: &str) -> Result<Offset, Refusal> {
    let mut next = Offset::ZERO;
    while !bytes.is_empty() {
        let size = BatchHeader::decode(&bytes).map_err(|e| corrupt(&e))?.size();
        if size > bytes.len() {
            return Err(corrupt(&RecordError::Length {
                says: size as i64,
                have: bytes.len(),
            }));
        }
        let batch = Batch::parse(bytes.split_to(size)).map_err(|e| corrupt(&e))?;
        next = batch.header().next_offset();
        if let Some(marker) = batch.marker().map_err(|e| corrupt(&e))? {
            core.replay_marker(marker.producer.id, marker.outcome);
        } else if !batch.header().attributes.is_control() {
            replay_batch(core, &batch, name)?;
        }
    }
    Ok(next)
}

fn replay_batch<C: HostedCore>(core: &mut C, batch: &Batch, name: &str) -> Result<(), Refusal> {
    let records = batch.records(BATCH_RECORDS_BYTES_MAX);
    for record in &records.map_err(|e| corrupt(&e))? {
        let record = record.map_err(|e| corrupt(&e))?;
        let offset = record.offset;
        let Some(key) = record.key else {
            log::warn!("partition {name}: ignoring the record at offset {offset}: it has no key");
            continue;
        };
        match C::Record::decode(key, record.value) {
            Ok(Some(known)) if batch.header().attributes.is_transactional() => {
                core.replay_pending(batch.header().producer_id, &known);
            }
            Ok(Some(known)) => core.replay(&known),
            Ok(None) => {
                log::warn!(
                    "partition {name}: ignoring the record at offset {offset}: unknown type"
                );
            }
            Err(reason) => {
                let message = format!("can't decode the record at offset {offset}: {reason}");
                return Err(Refusal::new(ErrorCode::CorruptMessage, message));
            }
        }
    }
    Ok(())
}

fn corrupt(error: &RecordError) -> Refusal {
    Refusal::new(ErrorCode::CorruptMessage, error.to_string())
}
