//! Converts the message formats 0 and 1, which the logs of Kafka before 0.11 have, and later ones may still have.
//!
//! An entry is an offset (i64), a length (i32) and a message: CRC-32, magic (i8), attributes (i8), from format 1 on a
//! timestamp (i64), then key and value, each with a length (i32). The value of a compressed message is a list of entries,
//! and its offset is that of the last one. In format 1 the inner offsets are relative (KIP-31).

use bytes::{Buf, Bytes};

use super::compression::decompress;
use super::copy::of_records;
use super::walk::truncated;
use super::{Attributes, Batch, BatchHeader, Codec, EmptyBatch, Headers, ProducerStamp};
use super::{RecordError, RecordView, TimestampType};
use klamm_model::{LeaderEpoch, Offset, Timestamp};

/// The position of the magic, which is the same in all formats.
const MAGIC_AT: usize = 16;
/// The bits of the codec and of the timestamp type, which are the same in all formats.
const ATTRIBUTES: u8 = 0b1111;
/// The position of the header's checksum in an LZ4 frame as Kafka writes it.
const LZ4_CHECKSUM_AT: usize = 6;

struct Message<'a> {
    magic: u8,
    attributes: Attributes,
    record: RecordView<'a>,
}

impl Batch {
    /// Like [`Batch::parse`], but converts an entry in the format 0 or 1. Records of format 0 have the timestamp -1.
    pub fn parse_any_format(bytes: Bytes, records_bytes_max: usize) -> Result<Batch, RecordError> {
        if !matches!(bytes.get(MAGIC_AT), Some(0 | 1)) {
            return Batch::parse(bytes);
        }
        let outer = read_entry(&mut &bytes[..])?;
        if outer.attributes.codec()? == Codec::None {
            return convert(&outer, &[outer.record]);
        }
        let entries = decompress_value(&outer, records_bytes_max)?;
        let (mut rest, mut records) = (&entries[..], Vec::new());
        while !rest.is_empty() {
            records.push(read_entry(&mut rest)?.record);
        }
        // Some producers left the outer offset at 0, and brokers of 0.10.0 didn't correct it.
        if outer.magic == 1 && outer.record.offset != Offset::ZERO {
            let last = records.last().ok_or_else(truncated)?.offset;
            let base = outer.record.offset.0.saturating_sub(last.0);
            (records.iter_mut()).for_each(|it| it.offset.0 = it.offset.0.saturating_add(base));
        }
        convert(&outer, &records)
    }
}

fn convert(outer: &Message<'_>, records: &[RecordView<'_>]) -> Result<Batch, RecordError> {
    let (first, last) = records.first().zip(records.last()).ok_or_else(truncated)?;
    let is_ordered = records.is_sorted_by(|a, b| a.offset < b.offset);
    if !is_ordered || first.offset < Offset::ZERO || last.offset - first.offset > i32::MAX.into() {
        let reason = "the offsets in a compressed message are out of order";
        return Err(RecordError::Invalid(reason.into()));
    }
    let range = EmptyBatch {
        base_offset: first.offset,
        last_offset: last.offset,
        leader_epoch: LeaderEpoch::NONE,
        stamp: ProducerStamp::NONE,
    };
    let attributes = match outer.magic {
        0 => (outer.attributes).with_timestamp_type(TimestampType::CreateTime),
        _ => outer.attributes,
    };
    let header = BatchHeader {
        attributes,
        base_timestamp: first.timestamp,
        max_timestamp: outer.record.timestamp,
        ..range.header()
    };
    of_records(header, records)?.ok_or_else(truncated)
}

fn decompress_value(outer: &Message<'_>, bytes_max: usize) -> Result<Bytes, RecordError> {
    let (codec, value) = (outer.attributes.codec()?, outer.record.value);
    let value = value.ok_or_else(truncated)?;
    let as_it_is = decompress(codec, &Bytes::copy_from_slice(value), bytes_max);
    if as_it_is.is_ok() || codec != Codec::Lz4 || outer.magic != 0 {
        return as_it_is;
    }
    // In format 0 the checksum of an LZ4 frame's header is wrong (KIP-57). It is one byte, and the decoder accepts only
    // the right one. The message's own checksum covers the frame.
    let corrected = (0..=u8::MAX).find_map(|checksum| {
        let mut frame = value.to_vec();
        *frame.get_mut(LZ4_CHECKSUM_AT)? = checksum;
        decompress(codec, &frame.into(), bytes_max).ok()
    });
    corrected.map_or(as_it_is, Ok)
}

fn read_entry<'a>(rest: &mut &'a [u8]) -> Result<Message<'a>, RecordError> {
    let offset = Offset(rest.try_get_i64().map_err(|_| truncated())?);
    let mut message = read_bytes(rest)?.ok_or_else(truncated)?;
    let says = message.try_get_u32().map_err(|_| truncated())?;
    let mut crc = flate2::Crc::new();
    crc.update(message);
    if crc.sum() != says {
        let is = crc.sum();
        return Err(RecordError::Checksum { says, is });
    }
    let [magic, attributes] = (message.try_get_u16().map_err(|_| truncated())?).to_be_bytes();
    let timestamp = match magic {
        0 => Timestamp::NONE,
        _ => Timestamp(message.try_get_i64().map_err(|_| truncated())?),
    };
    let record = RecordView {
        offset,
        timestamp,
        key: read_bytes(&mut message)?,
        value: read_bytes(&mut message)?,
        headers: Headers::default(),
    };
    Ok(Message {
        magic,
        attributes: Attributes((attributes & ATTRIBUTES).into()),
        record,
    })
}

/// A length and as many bytes. A negative length stands for `None`.
fn read_bytes<'a>(rest: &mut &'a [u8]) -> Result<Option<&'a [u8]>, RecordError> {
    match usize::try_from(rest.try_get_i32().map_err(|_| truncated())?) {
        Ok(length) => rest.split_off(..length).map(Some).ok_or_else(truncated),
        Err(_) => Ok(None),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What Kafka's Java client has written: see the top of the file.
    const CASES: &str = include_str!("tests/legacy.txt");

    #[test]
    fn the_messages_that_java_writes_become_the_records_that_it_reads() {
        let cases = Vec::from_iter(CASES.lines().filter(|line| !line.starts_with('#')));
        assert_eq!(cases.len(), 12);
        for case in cases {
            let [name, hex, expected] = case.splitn(3, ' ').collect::<Vec<_>>()[..] else {
                panic!("{case}");
            };
            let byte = |at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap();
            let mut bytes = Vec::from_iter((0..hex.len()).step_by(2).map(byte));
            let batch = Batch::parse_any_format(bytes.clone().into(), 1 << 20).expect(name);
            let text = |it: Option<&[u8]>| String::from_utf8(it.unwrap_or(b"null").into()).unwrap();
            let records = batch.records(1 << 20).unwrap();
            let records = records.iter().map(Result::unwrap).map(|it| {
                let (key, value) = (text(it.key), text(it.value));
                format!("{}:{}:{key}:{value}", it.offset, it.timestamp.0)
            });
            assert_eq!(Vec::from_iter(records).join(" "), expected, "{name}");

            *bytes.last_mut().unwrap() ^= 1;
            assert!(Batch::parse_any_format(bytes.into(), 1 << 20).is_err());
        }
    }
}
