//! Builds record batches, valid and corrupt ones, and reads those that a broker returns.

use bytes::{Bytes, BytesMut};
use klamm_model::Timestamp;
use klamm_record::{Batch, BatchBuilder, BatchHeader, Codec, ProducerStamp};

/// More than any batch of the tests has.
const RECORDS_BYTES_MAX: usize = 64 * 1024 * 1024;

/// A batch of these values, with the current time.
pub fn batch<V: AsRef<[u8]>>(values: &[V]) -> Bytes {
    stamped(values, ProducerStamp::NONE)
}

/// A batch of an idempotent producer.
pub fn stamped<V: AsRef<[u8]>>(values: &[V], stamp: ProducerStamp) -> Bytes {
    compressed(values, Codec::None, stamp)
}

pub fn compressed<V: AsRef<[u8]>>(values: &[V], codec: Codec, stamp: ProducerStamp) -> Bytes {
    let now = Timestamp::now();
    let mut builder = BatchBuilder::default();
    for value in values {
        builder.append(now, None, Some(value.as_ref()), &[]);
    }
    builder.build(codec, stamp).unwrap()
}

/// A batch of one record in its producer's transaction. The value is its key too.
pub fn transactional(value: &str, stamp: ProducerStamp) -> Bytes {
    let mut builder = BatchBuilder::default();
    let value = Some(value.as_bytes());
    builder.append(Timestamp::now(), value, value, &[]);
    builder.build_transactional(Codec::None, stamp).unwrap()
}

/// A batch whose records have these times.
pub fn timed(records: &[(i64, &str)]) -> Bytes {
    let mut builder = BatchBuilder::default();
    for (timestamp, value) in records {
        builder.append(Timestamp(*timestamp), None, Some(value.as_bytes()), &[]);
    }
    builder.build(Codec::None, ProducerStamp::NONE).unwrap()
}

/// A compressed batch of one record of `bytes` zeros.
pub fn zeros(bytes: usize, codec: Codec) -> Bytes {
    let mut builder = BatchBuilder::default();
    builder.append(Timestamp::now(), None, Some(&vec![0; bytes]), &[]);
    builder.build(codec, ProducerStamp::NONE).unwrap()
}

/// Positions of the fields that tests corrupt.
pub const BATCH_LENGTH_AT: usize = 8;
pub const ATTRIBUTES_AT: usize = 21;
pub const LAST_OFFSET_DELTA_AT: usize = 23;
pub const RECORD_COUNT_AT: usize = 57;

/// The batch with other bytes at a position, and a valid checksum.
pub fn with_bytes_at(batch: &Bytes, at: usize, bytes: &[u8]) -> Bytes {
    let mut changed = BytesMut::from(&batch[..]);
    changed[at..at + bytes.len()].copy_from_slice(bytes);
    let crc = crc32c::crc32c(&changed[BatchHeader::CRC_FROM..]);
    changed[BatchHeader::CRC_AT..BatchHeader::CRC_FROM].copy_from_slice(&crc.to_be_bytes());
    changed.freeze()
}

/// The batches that a fetch has returned, each with a valid checksum.
pub fn split(records: &Bytes) -> Vec<Batch> {
    let mut rest = records.clone();
    let mut batches = Vec::new();
    while !rest.is_empty() {
        let size = BatchHeader::decode(&rest).unwrap().size();
        batches.push(Batch::parse(rest.split_to(size)).unwrap());
    }
    batches
}

/// Offset and value of each record.
pub fn records(bytes: &Bytes) -> Vec<(i64, Vec<u8>)> {
    let mut all = Vec::new();
    for batch in split(bytes) {
        let records = batch.records(RECORDS_BYTES_MAX).unwrap();
        for record in &records {
            let record = record.unwrap();
            all.push((record.offset.0, record.value.unwrap().to_vec()));
        }
    }
    all
}
