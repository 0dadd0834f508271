//! The file of the replica table: a header, followed by records of a fixed size. A later record of a partition replaces
//! the earlier ones.

use std::collections::HashMap;

use bytes::{Buf, BufMut};
use uuid::Uuid;

use klamm_model::{LeaderEpoch, LogSummary, Offset, PartitionId, Timestamp, TopicId};
use klamm_record::checksum::crc32c;

const MAGIC: &[u8] = b"klamm-replica-table 2\n";
/// Release 0.3.0 writes the same records, but no seal.
const UNSEALED_MAGIC: &[u8] = b"klamm-replica-table 1\n";
pub(super) const RECORD_BYTES: usize = 77;

/// `broker_epoch` identifies the run that writes the file.
pub(super) fn header(broker_epoch: i64) -> Vec<u8> {
    [MAGIC, &broker_epoch.to_be_bytes()].concat()
}

pub(super) fn unsealed_header(broker_epoch: i64) -> Vec<u8> {
    [UNSEALED_MAGIC, &broker_epoch.to_be_bytes()].concat()
}

/// Appends a record. One without a summary says that the log may change from now on.
pub(super) fn encode(out: &mut Vec<u8>, id: PartitionId, summary: Option<&LogSummary>) {
    let start = out.len();
    out.put_u128(id.topic_id.0.as_u128());
    out.put_i32(id.partition);
    out.put_u8(summary.is_some().into());
    let summary = summary.unwrap_or(&LogSummary::EMPTY);
    out.put_i64(summary.start.0);
    out.put_i64(summary.end.0);
    for epoch in [summary.first_epoch, summary.last_epoch] {
        out.put_i32(epoch.unwrap_or(LeaderEpoch::NONE).0);
    }
    out.put_u64(summary.size_bytes);
    out.put_u64(summary.first_segment_bytes);
    out.put_i64(summary.first_segment_time.0);
    out.put_u32(summary.dirty_millionths);
    out.put_u32(crc32c(&out[start..]));
}

/// The summaries that hold after these records. `None` if any record is damaged, since it may have revoked a summary.
/// The `doubtful` ones after them can only revoke.
pub(super) fn decode(records: &[u8], doubtful: &[u8]) -> Option<HashMap<PartitionId, LogSummary>> {
    let mut summaries = HashMap::with_capacity(records.len() / RECORD_BYTES);
    for record in records.chunks(RECORD_BYTES) {
        match decode_record(record)? {
            (id, Some(summary)) => summaries.insert(id, summary),
            (id, None) => summaries.remove(&id),
        };
    }
    for record in doubtful.chunks(RECORD_BYTES) {
        summaries.remove(&decode_record(record)?.0);
    }
    Some(summaries)
}

fn decode_record(record: &[u8]) -> Option<(PartitionId, Option<LogSummary>)> {
    let (mut body, crc) = record.split_last_chunk()?;
    if record.len() != RECORD_BYTES || crc32c(body) != u32::from_be_bytes(*crc) {
        return None;
    }
    let id = PartitionId {
        topic_id: TopicId(Uuid::from_u128(body.get_u128())),
        partition: body.get_i32(),
    };
    let has_summary = body.get_u8() == 1;
    let epoch = |number| Some(LeaderEpoch(number)).filter(|it| *it != LeaderEpoch::NONE);
    let summary = LogSummary {
        start: Offset(body.get_i64()),
        end: Offset(body.get_i64()),
        first_epoch: epoch(body.get_i32()),
        last_epoch: epoch(body.get_i32()),
        size_bytes: body.get_u64(),
        first_segment_bytes: body.get_u64(),
        first_segment_time: Timestamp(body.get_i64()),
        dirty_millionths: body.get_u32(),
    };
    Some((id, has_summary.then_some(summary)))
}
