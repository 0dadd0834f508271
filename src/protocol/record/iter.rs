//! Reads the records of a batch, as a consumer does.

use bytes::Bytes;

use super::builder::Header;
use super::compression::decompress;
use super::walk::truncated;
use super::{Batch, BatchHeader, RecordError, TimestampType};
use klamm_model::{Offset, Timestamp};
use klamm_wire::varint::{read_i32, read_i64};

/// One record, borrowed from its batch.
#[derive(Clone, Copy, Debug)]
pub struct RecordView<'a> {
    /// The record's offset in its partition, or in the batch until the leader assigns the base offset.
    pub offset: Offset,
    /// The producer's timestamp, or the leader's with `LogAppendTime`.
    pub timestamp: Timestamp,
    /// `None` and an empty key are different.
    pub key: Option<&'a [u8]>,
    /// `None` marks the key as deleted in a compacted topic.
    pub value: Option<&'a [u8]>,
    /// The headers in the producer's order.
    pub headers: Headers<'a>,
}

/// The headers of a record. They are already validated, and each iteration decodes them again.
#[derive(Clone, Copy, Debug, Default)]
pub struct Headers<'a> {
    bytes: &'a [u8],
    count: usize,
}

impl<'a> Headers<'a> {
    /// The number of headers.
    pub fn len(&self) -> usize {
        self.count
    }

    /// Whether the record has no headers.
    pub fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// The encoded headers, without their count.
    pub(super) fn bytes(&self) -> &'a [u8] {
        self.bytes
    }

    /// The headers in order. A name that isn't UTF-8 is replaced by U+FFFD; [`Self::raw`] returns its bytes.
    pub fn iter(&self) -> impl Iterator<Item = Header<'a>> + use<'a> {
        self.raw().map(|(name, value)| Header {
            key: std::str::from_utf8(name).unwrap_or("\u{FFFD}"),
            value,
        })
    }

    /// The names and values as the producer sent them. Brokers don't check names, so they may be any bytes.
    pub fn raw(&self) -> impl Iterator<Item = (&'a [u8], Option<&'a [u8]>)> + use<'a> {
        let mut rest = self.bytes;
        (0..self.count).map_while(move |_| read_header(&mut rest).ok())
    }
}

/// The decompressed records of a batch.
#[derive(Clone, Debug)]
pub struct BatchRecords {
    header: BatchHeader,
    pub(super) records: Bytes,
}

impl Batch {
    /// Decompresses the records. Fails if they have more than `records_bytes_max` bytes, unless they are uncompressed.
    pub fn records(&self, records_bytes_max: usize) -> Result<BatchRecords, RecordError> {
        let header = *self.header();
        let codec = header.attributes.codec()?;
        Ok(BatchRecords {
            header,
            records: decompress(codec, &self.payload(), records_bytes_max)?,
        })
    }
}

impl BatchRecords {
    /// The header of the batch, with the codec that it had.
    pub fn header(&self) -> &BatchHeader {
        &self.header
    }

    /// The size of the decompressed records in bytes.
    pub fn size(&self) -> usize {
        self.records.len()
    }

    /// The size of the largest record in bytes, without the field that holds that size.
    pub fn largest_size(&self) -> usize {
        let mut rest = &self.records[..];
        let sizes = std::iter::from_fn(|| Some(read_bytes(&mut rest).ok()??.len()));
        sizes.max().unwrap_or(0)
    }

    /// Checks all records, and counts those from this offset on.
    pub fn count_from(&self, from: Offset) -> Result<usize, RecordError> {
        let mut records = self.iter();
        records.try_fold(0, |count, record| {
            Ok(count + usize::from(record?.offset >= from))
        })
    }

    /// The records in order. An error ends the iteration.
    pub fn iter(&self) -> RecordIter<'_> {
        RecordIter {
            header: self.header,
            rest: &self.records,
            left: self.header.record_count,
        }
    }
}

impl<'a> IntoIterator for &'a BatchRecords {
    type Item = Result<RecordView<'a>, RecordError>;
    type IntoIter = RecordIter<'a>;

    fn into_iter(self) -> RecordIter<'a> {
        self.iter()
    }
}

/// Iterates over the records of a batch without allocating.
#[derive(Clone, Debug)]
pub struct RecordIter<'a> {
    header: BatchHeader,
    pub(super) rest: &'a [u8],
    pub(super) left: i32,
}

impl<'a> Iterator for RecordIter<'a> {
    type Item = Result<RecordView<'a>, RecordError>;

    #[inline(always)]
    fn next(&mut self) -> Option<Self::Item> {
        if self.left <= 0 {
            return None;
        }
        self.left -= 1;
        let record = read_record(&mut self.rest, &self.header);
        if record.is_err() {
            self.left = 0;
        }
        Some(record)
    }
}

/// Inlined with its parts, since returning a record through memory takes longer than decoding it.
#[inline(always)]
fn read_record<'a>(
    rest: &mut &'a [u8],
    header: &BatchHeader,
) -> Result<RecordView<'a>, RecordError> {
    let length = usize::try_from(read_i32(rest)?).map_err(|_| negative("a record"))?;
    let (mut record, after) = rest.split_at_checked(length).ok_or_else(truncated)?;
    *rest = after;
    let (_attributes, fields) = record.split_first().ok_or_else(truncated)?;
    record = fields;
    let timestamp_delta = read_i64(&mut record)?;
    let offset_delta = read_i32(&mut record)?;
    let key = read_bytes(&mut record)?;
    let value = read_bytes(&mut record)?;
    let headers = read_headers(&mut record)?;
    let timestamp = match header.attributes.timestamp_type() {
        TimestampType::CreateTime => header.base_timestamp.0.saturating_add(timestamp_delta),
        TimestampType::LogAppendTime => header.max_timestamp.0,
    };
    Ok(RecordView {
        offset: Offset(header.base_offset.0.saturating_add(offset_delta as i64)),
        timestamp: Timestamp(timestamp),
        key,
        value,
        headers,
    })
}

#[cold]
fn negative(what: &str) -> RecordError {
    RecordError::Invalid(format!("{what} has a negative length"))
}

/// Reads a length and as many bytes. The length -1 stands for `None`.
#[inline(always)]
fn read_bytes<'a>(rest: &mut &'a [u8]) -> Result<Option<&'a [u8]>, RecordError> {
    let length = read_i32(rest)?;
    if length == -1 {
        return Ok(None);
    }
    let length = usize::try_from(length).map_err(|_| negative("a key or value"))?;
    let (bytes, after) = rest.split_at_checked(length).ok_or_else(truncated)?;
    *rest = after;
    Ok(Some(bytes))
}

/// Checks the headers, which must fill the rest of the record.
#[inline(always)]
fn read_headers<'a>(rest: &mut &'a [u8]) -> Result<Headers<'a>, RecordError> {
    let count = usize::try_from(read_i32(rest)?).map_err(|_| negative("a list of headers"))?;
    let bytes = *rest;
    for _ in 0..count {
        read_header(rest)?;
    }
    match rest.is_empty() {
        true => Ok(Headers { bytes, count }),
        false => Err(RecordError::Invalid(
            "a record is longer than its fields".into(),
        )),
    }
}

/// Reads a header's name and value.
fn read_header<'a>(rest: &mut &'a [u8]) -> Result<(&'a [u8], Option<&'a [u8]>), RecordError> {
    let name = read_bytes(rest)?.ok_or_else(|| negative("a header's key"))?;
    Ok((name, read_bytes(rest)?))
}
