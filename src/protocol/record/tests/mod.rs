//! Record batches: the format, and every error that a batch can have.

use bytes::Bytes;

use super::*;
use klamm_model::Timestamp;

mod format;
mod properties;
mod repair;
mod timestamps;
mod validation;

const NOW: Timestamp = Timestamp(1_700_000_000_000);

fn limits() -> Limits {
    Limits {
        batch_bytes_max: 1 << 20,
        records_bytes_max: 8 << 20,
        held_bytes_max: 8 << 20,
        timestamps: TimestampRule::around(NOW, 3_600_000, 3_600_000),
        keys: KeyRule::Optional,
    }
}

/// A valid batch of three records.
fn batch(codec: Codec) -> Bytes {
    let mut builder = BatchBuilder::default();
    builder.append(NOW, Some(b"key"), Some(b"value"), &[]);
    let headers = [
        Header {
            key: "trace",
            value: Some(b"1"),
        },
        Header {
            key: "empty",
            value: None,
        },
    ];
    builder.append(Timestamp(NOW.0 + 5), None, Some(&[b'v'; 300]), &headers);
    builder.append(Timestamp(NOW.0 - 5), Some(b""), None, &[]);
    builder.build(codec, ProducerStamp::NONE).unwrap()
}

/// Changes bytes of a valid batch, and corrects the checksum.
fn changed(at: usize, bytes: &[u8]) -> Bytes {
    let mut batch = batch(Codec::None).to_vec();
    batch[at..at + bytes.len()].copy_from_slice(bytes);
    with_crc(batch)
}

fn with_crc(mut batch: Vec<u8>) -> Bytes {
    let crc = crc32c::crc32c(&batch[BatchHeader::CRC_FROM..]);
    batch[BatchHeader::CRC_AT..BatchHeader::CRC_FROM].copy_from_slice(&crc.to_be_bytes());
    batch.into()
}

/// A batch with these bytes as its records.
fn with_records(records: &[u8], count: i32, codec: Codec) -> Bytes {
    let mut batch = batch(codec)[..BatchHeader::LEN].to_vec();
    batch.extend_from_slice(records);
    let length = (batch.len() - BatchHeader::LENGTH_END) as i32;
    batch[8..12].copy_from_slice(&length.to_be_bytes());
    batch[23..27].copy_from_slice(&(count - 1).to_be_bytes());
    batch[35..43].copy_from_slice(&NOW.0.to_be_bytes());
    batch[57..61].copy_from_slice(&count.to_be_bytes());
    with_crc(batch)
}

fn refused(batch: Bytes) -> RecordError {
    validate(batch, &limits()).expect_err("the batch is bad")
}
