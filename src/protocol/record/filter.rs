//! Removes records from a batch, for compaction.
//!
//! The other records keep their offsets and timestamps, and the batch keeps its range of offsets, its
//! producer and its codec. A batch with tombstones gets a delete horizon (KIP-534): the time from which
//! they may be removed. It replaces the base timestamp, so the records' timestamps are relative to it.

use bytes::{BufMut, Bytes, BytesMut};

use super::compression::compress;
use super::{Attributes, Batch, BatchHeader, BatchRecords, Codec, ProducerStamp, RecordView};
use super::{RecordError, TimestampType};
use klamm_model::{LeaderEpoch, Offset, Timestamp};
use klamm_wire::varint;

/// Whether compaction keeps a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Retention {
    /// Keeps the last value of its key.
    Keep,
    /// Keeps a tombstone until the batch's delete horizon.
    KeepUntilHorizon,
    /// Removes a superseded record, or a tombstone after the horizon.
    Remove,
}

/// The rest of a batch after [`filter`].
#[derive(Clone, Debug)]
pub enum Filtered {
    /// The batch is unchanged.
    All,
    /// The bytes of a new batch, with fewer records or with a new delete horizon.
    Some(Bytes),
    /// All records are removed.
    Nothing,
}

/// A batch without records that replaces removed ones, so that the log has no gaps in its offsets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EmptyBatch {
    /// The first offset of the removed records.
    pub base_offset: Offset,
    /// The last offset of the removed records, at most 2³¹ - 1 after the first.
    pub last_offset: Offset,
    /// The epoch of the removed records.
    pub leader_epoch: LeaderEpoch,
    /// The producer whose sequence must be remembered, or [`ProducerStamp::NONE`].
    pub stamp: ProducerStamp,
}

/// What an [`EmptyBatch`] takes the place of. A *deletion* is a tombstone or a transaction's marker: a record that
/// changes the meaning of earlier ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Removed {
    /// Only records that were superseded or aborted.
    Records,
    /// Perhaps deletions too.
    Deletions,
}

impl Removed {
    /// What is removed with this batch. A deletion gets a delete horizon before it is removed.
    pub fn with(batch: &BatchHeader) -> Removed {
        match batch.attributes.has_delete_horizon() || batch.may_lack_deletions() {
            true => Removed::Deletions,
            false => Removed::Records,
        }
    }
}

impl BatchHeader {
    /// Whether the batch consists of this header alone, and has the right checksum.
    pub fn is_valid_empty_batch(&self) -> bool {
        if self.record_count != 0 || self.size() != BatchHeader::LEN {
            return false;
        }
        let mut bytes = [0; BatchHeader::LEN];
        self.encode(&mut bytes);
        self.check_crc(&bytes).is_ok()
    }

    /// Whether compaction may have removed a tombstone or a marker from this batch's offsets.
    pub fn may_lack_deletions(&self) -> bool {
        match self.record_count {
            0 => self.base_timestamp == Timestamp::NONE,
            count => self.attributes.has_delete_horizon() && count <= self.last_offset_delta,
        }
    }
}

impl EmptyBatch {
    /// The bytes of the batch, with its checksum, in place of any records.
    pub fn encode(&self) -> Bytes {
        self.encode_in_place_of(Removed::Deletions)
    }

    /// The bytes of the batch, with its checksum. Its base timestamp, which no record needs, says what was removed.
    pub fn encode_in_place_of(&self, removed: Removed) -> Bytes {
        let mut header = self.header();
        if removed == Removed::Records {
            header.base_timestamp = Timestamp(0);
        }
        let mut bytes = BytesMut::zeroed(BatchHeader::LEN);
        header.encode(&mut bytes);
        bytes.freeze()
    }

    /// The batch's header, without the checksum.
    pub fn header(&self) -> BatchHeader {
        let delta = self.last_offset - self.base_offset;
        BatchHeader {
            base_offset: self.base_offset,
            batch_length: (BatchHeader::LEN - BatchHeader::LENGTH_END) as i32,
            leader_epoch: self.leader_epoch,
            magic: 2,
            crc: 0,
            attributes: Attributes::default(),
            last_offset_delta: i32::try_from(delta).unwrap_or(i32::MAX),
            base_timestamp: Timestamp::NONE,
            max_timestamp: Timestamp::NONE,
            producer_id: self.stamp.producer_id,
            producer_epoch: self.stamp.producer_epoch,
            base_sequence: self.stamp.base_sequence,
            record_count: 0,
        }
    }
}

/// Removes records from `batch`. `records` are the decompressed records of the same batch. `delete_horizon` is used
/// only if the batch has none yet.
pub fn filter(
    batch: &Batch,
    records: &BatchRecords,
    delete_horizon: Timestamp,
    mut retention_of: impl FnMut(&RecordView<'_>) -> Retention,
) -> Result<Filtered, RecordError> {
    let mut retentions = Vec::with_capacity(batch.header().record_count.max(0) as usize);
    for record in records {
        retentions.push(retention_of(&record?));
    }
    let staying = retentions
        .iter()
        .filter(|retention| **retention != Retention::Remove)
        .count();
    if staying == 0 {
        return Ok(Filtered::Nothing);
    }
    let has_horizon = batch.header().attributes.has_delete_horizon();
    let needs_horizon = !has_horizon && retentions.contains(&Retention::KeepUntilHorizon);
    if staying == retentions.len() && !needs_horizon {
        return Ok(Filtered::All);
    }
    let mut header = *batch.header();
    if needs_horizon {
        header.attributes = header.attributes.with_delete_horizon();
        header.base_timestamp = delete_horizon;
    }
    let mut payload = BytesMut::with_capacity(records.size());
    let mut max_timestamp = Timestamp(i64::MIN);
    for (record, retention) in records.iter().zip(&retentions) {
        if *retention != Retention::Remove {
            let record = record?;
            max_timestamp = max_timestamp.max(record.timestamp);
            put_record(&mut payload, &header, &record);
        }
    }
    if header.attributes.timestamp_type() == TimestampType::CreateTime {
        header.max_timestamp = max_timestamp;
    }
    header.record_count = i32::try_from(staying).unwrap_or(i32::MAX);
    encode(header, &payload).map(Filtered::Some)
}

pub(super) fn put_record(payload: &mut BytesMut, header: &BatchHeader, record: &RecordView<'_>) {
    let timestamp = record.timestamp.0.saturating_sub(header.base_timestamp.0);
    let offset = record.offset - header.base_offset;
    let (key, value) = (Field::of(record.key), Field::of(record.value));
    let (headers, header_bytes) = (record.headers.len() as i64, record.headers.bytes());
    let len = 1
        + varint::len(timestamp)
        + varint::len(offset)
        + key.size()
        + value.size()
        + varint::len(headers)
        + header_bytes.len();
    payload.extend_from_slice(&varint::encode(len as i64));
    // The record's attributes, which are unused.
    payload.put_u8(0);
    payload.extend_from_slice(&varint::encode(timestamp));
    payload.extend_from_slice(&varint::encode(offset));
    key.put(payload);
    value.put(payload);
    payload.extend_from_slice(&varint::encode(headers));
    payload.extend_from_slice(header_bytes);
}

/// A record's key or value: the length, -1 for `None`, and the bytes.
struct Field<'a> {
    len: i64,
    bytes: &'a [u8],
}

impl<'a> Field<'a> {
    fn of(bytes: Option<&'a [u8]>) -> Field<'a> {
        Field {
            len: bytes.map_or(-1, |bytes| bytes.len() as i64),
            bytes: bytes.unwrap_or_default(),
        }
    }

    fn size(&self) -> usize {
        varint::len(self.len) + self.bytes.len()
    }

    fn put(&self, payload: &mut BytesMut) {
        payload.extend_from_slice(&varint::encode(self.len));
        payload.extend_from_slice(self.bytes);
    }
}

pub(super) fn encode(mut header: BatchHeader, payload: &[u8]) -> Result<Bytes, RecordError> {
    let mut bytes = vec![0; BatchHeader::LEN];
    match header.attributes.codec()? {
        Codec::None => bytes.extend_from_slice(payload),
        codec => compress(codec, payload, &mut bytes)?,
    }
    let size = bytes.len();
    header.batch_length =
        i32::try_from(size - BatchHeader::LENGTH_END).map_err(|_| RecordError::TooLarge {
            size,
            size_max: i32::MAX as usize,
        })?;
    header.encode(&mut bytes);
    Ok(bytes.into())
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;
    use crate::{BatchBuilder, Header};

    const RECORDS_BYTES_MAX: usize = 1 << 20;
    const HORIZON: Timestamp = Timestamp(1_700_000_999_999);

    type Record = (i64, i64, Option<Vec<u8>>, Option<Vec<u8>>, Vec<String>);

    fn batch(codec: Codec) -> Batch {
        let mut builder = BatchBuilder::with_capacity(0);
        for n in 0..10_u8 {
            let header = [n];
            let headers = [Header {
                key: "h",
                value: (n % 2 == 0).then_some(&header[..]),
            }];
            let value = (n % 3 != 0).then(|| vec![n; 50 * n as usize]);
            let at = Timestamp(1_700_000_000_000 + i64::from(n % 4) * 1_000);
            let headers = &headers[..(n % 3) as usize / 2];
            builder.append(at, Some(&[n]), value.as_deref(), headers);
        }
        let stamp = ProducerStamp {
            producer_id: 7,
            producer_epoch: 1,
            base_sequence: 90,
        };
        Batch::parse(builder.build(codec, stamp).unwrap()).unwrap()
    }

    fn records_of(batch: &Batch) -> Vec<Record> {
        let records = batch.records(RECORDS_BYTES_MAX).unwrap();
        let owned = |record: RecordView<'_>| {
            let headers = record.headers.iter().map(|h| format!("{h:?}")).collect();
            (
                record.offset.0,
                record.timestamp.0,
                record.key.map(<[u8]>::to_vec),
                record.value.map(<[u8]>::to_vec),
                headers,
            )
        };
        records.iter().map(|r| owned(r.unwrap())).collect()
    }

    fn filtered(batch: &Batch, retention_of: impl FnMut(&RecordView<'_>) -> Retention) -> Filtered {
        let records = batch.records(RECORDS_BYTES_MAX).unwrap();
        filter(batch, &records, HORIZON, retention_of).unwrap()
    }

    fn some(filtered: Filtered) -> Batch {
        match filtered {
            Filtered::Some(bytes) => Batch::parse(bytes).unwrap(),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn remaining_records_are_unchanged_with_each_codec() {
        for codec in Codec::ALL {
            let before = batch(codec);
            let after = some(filtered(&before, |record| match record.offset.0 % 3 {
                1 => Retention::Keep,
                _ => Retention::Remove,
            }));
            let mut expected = records_of(&before);
            expected.retain(|record| record.0 % 3 == 1);
            assert_eq!(records_of(&after), expected, "{codec:?}");
            let largest = expected.iter().map(|record| record.1).max();
            assert_eq!(Some(after.header().max_timestamp.0), largest);
            assert_eq!(after.header().record_count as usize, expected.len());
            // The offsets, the producer and the codec are unchanged.
            let same = |header: &BatchHeader| BatchHeader {
                batch_length: 0,
                crc: 0,
                max_timestamp: Timestamp::NONE,
                record_count: 0,
                ..*header
            };
            assert_eq!(same(after.header()), same(before.header()));
        }
    }

    #[test]
    fn remaining_tombstones_give_their_batch_a_horizon_and_keep_their_timestamps() {
        for codec in Codec::ALL {
            let before = batch(codec);
            let retention_of = |record: &RecordView<'_>| match record.value {
                Some(_) => Retention::Keep,
                None => Retention::KeepUntilHorizon,
            };
            let after = some(filtered(&before, retention_of));
            assert!(after.header().attributes.has_delete_horizon());
            assert_eq!(after.header().base_timestamp, HORIZON);
            assert_eq!(records_of(&after), records_of(&before), "{codec:?}");
            // The horizon is set only once.
            assert_matches!(filtered(&after, retention_of), Filtered::All);
        }
    }

    #[test]
    fn batches_that_stay_or_go_as_a_whole_are_reported_as_such() {
        let batch = batch(Codec::None);
        assert_matches!(filtered(&batch, |_| Retention::Keep), Filtered::All);
        let nothing = filtered(&batch, |_| Retention::Remove);
        assert_matches!(nothing, Filtered::Nothing);
    }

    #[test]
    fn an_empty_batch_covers_its_offsets() {
        let empty = EmptyBatch {
            base_offset: Offset(17),
            last_offset: Offset(400),
            leader_epoch: LeaderEpoch(3),
            stamp: ProducerStamp::NONE,
        };
        let batch = Batch::parse(empty.encode()).unwrap();
        let header = batch.header();
        assert_eq!(
            (header.base_offset, header.next_offset()),
            (Offset(17), Offset(401))
        );
        assert_eq!(header.leader_epoch, LeaderEpoch(3));
        assert_eq!(records_of(&batch), []);
    }
}
