//! Rewrites batches that can't be stored as the producer sent them.

use super::compression::{compress, decompress};
use super::walk::truncated;
use super::{Batch, BatchHeader, Compression, Limits, RecordError};
use klamm_wire::varint;

/// Renumbers the records from 0, and compresses them again with the same codec. `header` replaces the batch's header.
pub(super) fn reencode(
    batch: &Batch,
    header: BatchHeader,
    limits: &Limits,
) -> Result<Batch, RecordError> {
    let codec = header.attributes.codec()?;
    let records = decompress(codec, &batch.payload(), limits.held_bytes_max)?;
    let mut renumbered = Vec::with_capacity(records.len() + records.len() / 16);
    let mut rest = &records[..];
    for index in 0..header.record_count {
        let length = usize::try_from(varint::read_i32(&mut rest)?).map_err(|_| truncated())?;
        let (record, after) = rest.split_at_checked(length).ok_or_else(truncated)?;
        rest = after;
        // The attributes and the timestamp precede the offset.
        let mut fields = record.get(1..).ok_or_else(truncated)?;
        varint::read_i64(&mut fields)?;
        let head = &record[..record.len() - fields.len()];
        varint::read_i32(&mut fields)?;
        let length = head.len() + varint::len(i64::from(index)) + fields.len();
        renumbered.extend_from_slice(&varint::encode(length as i64));
        renumbered.extend_from_slice(head);
        renumbered.extend_from_slice(&varint::encode(i64::from(index)));
        renumbered.extend_from_slice(fields);
    }
    let mut bytes = vec![0; BatchHeader::LEN];
    compress(codec, &renumbered, &mut bytes)?;
    check_size(&bytes, limits)?;
    finish(header, bytes)
}

/// Recompresses a batch, unless it already has the codec of `to`. Fails if the new batch exceeds the limits.
pub fn compress_as(batch: Batch, to: Compression, limits: &Limits) -> Result<Batch, RecordError> {
    let header = *batch.header();
    let codec = header.attributes.codec()?;
    if codec == to.codec {
        return Ok(batch);
    }
    let records = decompress(codec, &batch.payload(), limits.held_bytes_max)?;
    let mut bytes = vec![0; BatchHeader::LEN];
    compress(to, &records, &mut bytes)?;
    check_size(&bytes, limits)?;
    let attributes = header.attributes.with_codec(to.codec);
    let header = BatchHeader {
        attributes,
        ..header
    };
    finish(header, bytes)
}

fn check_size(bytes: &[u8], limits: &Limits) -> Result<(), RecordError> {
    match bytes.len() > limits.batch_bytes_max {
        true => Err(RecordError::TooLarge {
            size: bytes.len(),
            size_max: limits.batch_bytes_max,
        }),
        false => Ok(()),
    }
}

/// Replaces the header of a batch.
pub(super) fn with_header(batch: &Batch, header: BatchHeader) -> Result<Batch, RecordError> {
    finish(header, batch.bytes().to_vec())
}

/// Overwrites the first bytes of a batch with the header, with the right length and checksum.
fn finish(mut header: BatchHeader, mut bytes: Vec<u8>) -> Result<Batch, RecordError> {
    let size = bytes.len();
    let length = i32::try_from(size - BatchHeader::LENGTH_END);
    header.batch_length = length.map_err(|_| RecordError::TooLarge {
        size,
        size_max: i32::MAX as usize,
    })?;
    header.encode(&mut bytes);
    Batch::parse(bytes.into())
}
