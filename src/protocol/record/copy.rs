//! Copies of another cluster's batches, which keep their offsets and timestamps (ADR 0043).
//!
//! A copy belongs to no producer and no transaction, since their ids mean something else in each cluster. It has no
//! delete horizon either: a follower would take it for a sign that its own leader has removed tombstones.

use bytes::{Bytes, BytesMut};

use super::filter::{encode, put_record};
use super::{Batch, BatchHeader, EmptyBatch, ProducerStamp, RecordError, RecordView};
use super::{Removed, TimestampType};
use klamm_model::{LeaderEpoch, Offset};

impl BatchHeader {
    /// This header without what a copy leaves out. The records' timestamps stay relative to the same base.
    fn of_copy(self) -> BatchHeader {
        let none = ProducerStamp::NONE;
        BatchHeader {
            attributes: self.attributes.of_copy(),
            producer_id: none.producer_id,
            producer_epoch: none.producer_epoch,
            base_sequence: none.base_sequence,
            ..self
        }
    }
}

impl Batch {
    /// A copy of this batch. Its records aren't decompressed.
    pub fn copy(&self) -> Batch {
        let mut header = self.header().of_copy();
        if header == *self.header() {
            return Batch::of_copy(header, self.bytes().clone());
        }
        let mut bytes = BytesMut::from(&self.bytes()[..]);
        header.crc = header.encode(&mut bytes);
        Batch::of_copy(header, bytes.freeze())
    }

    /// A copy that begins at `first`, which is one of this batch's offsets. `None` if no record is left.
    pub fn copy_from(
        &self,
        first: Offset,
        records_bytes_max: usize,
    ) -> Result<Option<Batch>, RecordError> {
        let records = self.records(records_bytes_max)?;
        let mut records = records.iter().collect::<Result<Vec<_>, _>>()?;
        records.retain(|record| record.offset >= first);
        let header = BatchHeader {
            base_offset: first,
            last_offset_delta: (self.header().last_offset() - first) as i32,
            ..self.header().of_copy()
        };
        of_records(header, &records)
    }

    /// A copy in which `replace` may give each record another value.
    pub fn copy_with_values(
        &self,
        records_bytes_max: usize,
        replace: impl Fn(&RecordView<'_>) -> Option<Vec<u8>>,
    ) -> Result<Batch, RecordError> {
        let records = self.records(records_bytes_max)?;
        let mut records = records.iter().collect::<Result<Vec<_>, _>>()?;
        let values = Vec::from_iter(records.iter().map(replace));
        for (record, value) in records.iter_mut().zip(&values) {
            record.value = value.as_deref().or(record.value);
        }
        Ok(of_records(*self.header(), &records)?
            .as_ref()
            .unwrap_or(self)
            .copy())
    }

    /// Empty batches for the offsets from `from` to before `to`, which have no records at the source.
    pub fn gap(from: Offset, to: Offset) -> impl Iterator<Item = Batch> {
        const OFFSETS_MAX: i64 = i32::MAX as i64;
        let bases = (from.0..to.0).step_by(OFFSETS_MAX as usize);
        bases.map(move |base| {
            let empty = EmptyBatch {
                base_offset: Offset(base),
                last_offset: Offset(base.saturating_add(OFFSETS_MAX).min(to.0) - 1),
                leader_epoch: LeaderEpoch::NONE,
                stamp: ProducerStamp::NONE,
            };
            let bytes = empty.encode_in_place_of(Removed::Records);
            Batch::parse(bytes).expect("an empty batch is valid")
        })
    }
}

/// A batch of these records, with the header's range of offsets and its codec. `None` without records.
pub(super) fn of_records(
    mut header: BatchHeader,
    records: &[RecordView<'_>],
) -> Result<Option<Batch>, RecordError> {
    let Some(latest) = records.iter().map(|record| record.timestamp).max() else {
        return Ok(None);
    };
    if header.attributes.timestamp_type() == TimestampType::CreateTime {
        header.max_timestamp = latest;
    }
    header.record_count = i32::try_from(records.len()).unwrap_or(i32::MAX);
    let mut payload = BytesMut::new();
    for record in records {
        put_record(&mut payload, &header, record);
    }
    Batch::parse(encode(header, &payload)?).map(Some)
}

/// The leader's check that `bytes` is exactly one copy, which belongs at `offset`. Its records aren't read: the source
/// has accepted them.
pub fn validate_copy(bytes: Bytes, offset: Offset, size_max: usize) -> Result<Batch, RecordError> {
    if bytes.len() > size_max {
        let size = bytes.len();
        return Err(RecordError::TooLarge { size, size_max });
    }
    let batch = Batch::parse(bytes)?;
    let header = *batch.header();
    header.attributes.codec()?;
    let offsets = i64::from(header.last_offset_delta) + 1;
    let fault = if header != header.of_copy() {
        "has a producer, a transaction or a delete horizon"
    } else if header.base_offset != offset || offset < Offset::ZERO {
        "doesn't begin at the expected offset"
    } else if offsets < 1 || !(0..=offsets).contains(&header.record_count.into()) {
        "has a record count that doesn't fit its offsets"
    } else if header.record_count == 0 && !is_gap(&header) {
        "has no records, but isn't a gap"
    } else {
        return Ok(Batch::of_copy(header, batch.bytes().clone()));
    };
    Err(RecordError::Invalid(format!("the copied batch {fault}")))
}

fn is_gap(header: &BatchHeader) -> bool {
    header.is_valid_empty_batch() && !header.may_lack_deletions()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{BatchBuilder, Codec, Filtered, Retention, filter};
    use klamm_model::Timestamp;

    const ANY_SIZE: usize = 1 << 20;

    /// Offsets 0 to 3 of a transaction, compacted: 1 is removed, and the tombstone at 3 has a horizon.
    fn compacted() -> Batch {
        let mut builder = BatchBuilder::default();
        for (time, value) in [
            (10, Some(&b"a"[..])),
            (40, None),
            (30, Some(b"c")),
            (20, None),
        ] {
            builder.append(Timestamp(time), Some(b"key"), value, &[]);
        }
        let stamp = ProducerStamp {
            producer_id: 7,
            producer_epoch: 1,
            base_sequence: 5,
        };
        let batch = Batch::parse(builder.build_transactional(Codec::Zstd, stamp).unwrap()).unwrap();
        let records = batch.records(ANY_SIZE).unwrap();
        let retention = |record: &RecordView<'_>| match record.offset.0 {
            1 => Retention::Remove,
            3 => Retention::KeepUntilHorizon,
            _ => Retention::Keep,
        };
        match filter(&batch, &records, Timestamp(9_000), retention).unwrap() {
            Filtered::Some(bytes) => Batch::parse(bytes).unwrap(),
            other => panic!("{other:?}"),
        }
    }

    fn times(batch: &Batch) -> Vec<(i64, i64)> {
        let records = batch.records(ANY_SIZE).unwrap();
        let records = records.iter().map(Result::unwrap);
        records.map(|it| (it.offset.0, it.timestamp.0)).collect()
    }

    fn validated(batch: &Batch) -> Result<Batch, RecordError> {
        validate_copy(batch.bytes().clone(), batch.header().base_offset, ANY_SIZE)
    }

    #[test]
    fn a_copy_has_the_same_payload_and_nothing_that_is_local_to_a_cluster() {
        let (original, copy) = (compacted(), compacted().copy());
        assert!(original.header().may_lack_deletions());
        assert!(validated(&original).is_err());
        assert_eq!(validated(&copy).unwrap().header(), copy.header());
        assert!(!copy.header().may_lack_deletions());
        assert_eq!(copy.payload(), original.payload());
        assert_eq!(times(&copy), [(0, 10), (2, 30), (3, 20)]);
        assert!(validate_copy(copy.bytes().clone(), Offset(1), ANY_SIZE).is_err());
    }

    #[test]
    fn a_copy_may_begin_within_a_batch() {
        let rest = compacted().copy_from(Offset(1), ANY_SIZE).unwrap().unwrap();
        let header = *validated(&rest).unwrap().header();
        assert_eq!((header.base_offset.0, header.next_offset().0), (1, 4));
        assert_eq!(times(&rest), [(2, 30), (3, 20)]);
    }

    #[test]
    fn a_gap_of_billions_is_several_batches_that_continue_each_other() {
        let mut next = Offset(5);
        for batch in Batch::gap(next, Offset(5_000_000_000)) {
            assert_eq!(validated(&batch).unwrap().header().base_offset, next);
            next = batch.header().next_offset();
        }
        assert_eq!(next, Offset(5_000_000_000));
        assert_eq!(Batch::gap(next, next).count(), 0);
    }
}
