//! Checks the lengths, offsets and timestamps of a batch's records, but not their content.

use super::RecordError;
use super::compression::Chunks;
use klamm_model::plural;
use klamm_wire::varint::{
    self, VARINT_BYTES_MAX, VARLONG_BYTES_MAX, VarintError, unzigzag, zigzag,
};

/// The properties for which a topic may refuse a record.
#[derive(Clone, Copy, Debug)]
pub(super) struct RecordInfo {
    /// The record's position in the batch, from 0.
    pub index: i32,
    pub timestamp_delta: i64,
    pub has_key: bool,
}

/// The properties of all records of a batch together.
#[derive(Clone, Copy, Debug)]
pub(super) struct Summary {
    pub timestamps: DeltaSpan,
    pub all_have_keys: bool,
    pub offsets: Offsets,
}

/// Whether the records' offsets are 0, 1, 2 and so on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Offsets {
    Consecutive,
    Other,
}

impl Summary {
    const EMPTY: Summary = Summary {
        timestamps: DeltaSpan::EMPTY,
        all_have_keys: true,
        offsets: Offsets::Consecutive,
    };
}

/// The smallest and largest timestamp delta of a batch's records.
#[derive(Clone, Copy, Debug)]
pub(super) struct DeltaSpan {
    pub min: i64,
    pub max: i64,
}

impl DeltaSpan {
    const EMPTY: DeltaSpan = DeltaSpan {
        min: i64::MAX,
        max: i64::MIN,
    };

    #[inline]
    fn include(&mut self, delta: i64) {
        self.min = self.min.min(delta);
        self.max = self.max.max(delta);
    }
}

/// Checks exactly `count` uncompressed records. `None` if anything is wrong. This is the hot path;
/// [`walk`] does the same checks, and returns an error that says what is wrong.
pub(super) fn walk_in_place(records: &[u8], count: i32) -> Option<Summary> {
    let (mut summary, mut cursor) = (Summary::EMPTY, Cursor { records, at: 0 });
    for index in 0..count {
        let length = cursor.length()?;
        let end = cursor.at + length;
        // The record's attributes, which are unused.
        cursor.at += 1;
        let timestamp_delta = unzigzag(cursor.zigzagged(VARLONG_BYTES_MAX)?);
        summary.timestamps.include(timestamp_delta);
        if cursor.zigzagged(VARINT_BYTES_MAX)? != zigzag(index.into()) {
            return None;
        }
        summary.all_have_keys &= cursor.skip_optional()? == Field::Bytes;
        cursor.skip_optional()?;
        for _header in 0..cursor.length()? {
            let key_length = cursor.length()?;
            cursor.at += key_length;
            cursor.skip_optional()?;
        }
        if cursor.at != end {
            return None;
        }
    }
    (cursor.at == records.len()).then_some(summary)
}

/// A position in uncompressed records. Skipping may take it past their end, and then the next read fails. This needs
/// fewer instructions than a slice that shrinks.
struct Cursor<'a> {
    records: &'a [u8],
    at: usize,
}

impl Cursor<'_> {
    /// Reads a varint of at most `bytes_max`, and leaves it in zigzag encoding.
    #[inline(always)]
    fn zigzagged(&mut self, bytes_max: usize) -> Option<u64> {
        let first = u64::from(*self.records.get(self.at)?);
        if first < 0x80 {
            self.at += 1;
            return Some(first);
        }
        let second = u64::from(*self.records.get(self.at + 1)?);
        if second < 0x80 {
            self.at += 2;
            return Some(first - 0x80 + (second << 7));
        }
        let end = self.records.len().min(self.at + bytes_max);
        let mut rest = &self.records[self.at..end];
        let value = varint::read_i64(&mut rest).ok()?;
        self.at = end - rest.len();
        Some(zigzag(value))
    }

    #[inline(always)]
    fn length(&mut self) -> Option<usize> {
        length_of(self.zigzagged(VARINT_BYTES_MAX)?)
    }

    /// Skips a length and as many bytes. The length -1 stands for `None`.
    #[inline(always)]
    fn skip_optional(&mut self) -> Option<Field> {
        let zigzagged = self.zigzagged(VARINT_BYTES_MAX)?;
        if zigzagged == zigzag(-1) {
            return Some(Field::None);
        }
        self.at += length_of(zigzagged)?;
        Some(Field::Bytes)
    }
}

/// `None` unless the number is from 0 to `i32::MAX`.
#[inline(always)]
fn length_of(zigzagged: u64) -> Option<usize> {
    let is_length = zigzagged & !zigzag(i32::MAX.into()) == 0;
    is_length.then_some((zigzagged >> 1) as usize)
}

/// Whether a key or value is there.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Field {
    None,
    Bytes,
}

/// The bytes of uncompressed or decompressed records.
pub(super) trait Source {
    fn varlong(&mut self) -> Result<i64, RecordError>;
    fn skip(&mut self, bytes: usize) -> Result<(), RecordError>;
    /// Increases by one with every byte. Only differences have a meaning.
    fn position(&self) -> usize;
    /// Fails if bytes follow the last record.
    fn end(&mut self) -> Result<(), RecordError>;

    /// Every number but the timestamp. Java's consumers fail on more than five bytes, even if those are only padding.
    #[inline]
    fn varint(&mut self) -> Result<i64, RecordError> {
        let start = self.position();
        let value = self.varlong()?;
        match self.position() - start {
            ..=VARINT_BYTES_MAX => Ok(value),
            _ => Err(VarintError::TooLong(VARINT_BYTES_MAX as u8).into()),
        }
    }
}

pub(super) struct InPlace<'a> {
    pub rest: &'a [u8],
}

impl Source for InPlace<'_> {
    #[inline]
    fn varlong(&mut self) -> Result<i64, RecordError> {
        Ok(varint::read_i64(&mut self.rest)?)
    }

    #[inline]
    fn skip(&mut self, bytes: usize) -> Result<(), RecordError> {
        self.rest = self.rest.get(bytes..).ok_or_else(truncated)?;
        Ok(())
    }

    #[inline]
    fn position(&self) -> usize {
        usize::MAX - self.rest.len()
    }

    fn end(&mut self) -> Result<(), RecordError> {
        match self.rest.len() {
            0 => Ok(()),
            more => invalid(format!(
                "{} after the last record",
                plural(more, "extra byte")
            )),
        }
    }
}

pub(super) struct Streamed<'a> {
    pub chunks: Chunks<'a>,
}

impl Source for Streamed<'_> {
    fn varlong(&mut self) -> Result<i64, RecordError> {
        varint::read_with(|| {
            let byte = *self.chunks.fill()?.first().ok_or_else(truncated)?;
            self.chunks.take(1);
            Ok(byte)
        })
    }

    fn skip(&mut self, mut bytes: usize) -> Result<(), RecordError> {
        while bytes > 0 {
            let there = self.chunks.fill()?.len();
            if there == 0 {
                return Err(truncated());
            }
            let taken = there.min(bytes);
            self.chunks.take(taken);
            bytes -= taken;
        }
        Ok(())
    }

    fn position(&self) -> usize {
        self.chunks.taken()
    }

    fn end(&mut self) -> Result<(), RecordError> {
        match self.chunks.fill()?.len() {
            0 => Ok(()),
            _ => invalid("extra bytes after the last record".into()),
        }
    }
}

/// Checks exactly `count` records, and calls `each` with every one.
#[inline]
pub(super) fn walk<S: Source>(
    source: &mut S,
    count: i32,
    mut each: impl FnMut(RecordInfo),
) -> Result<Summary, RecordError> {
    let mut summary = Summary::EMPTY;
    for index in 0..count {
        let length = length_at(source, "a record")?;
        let start = source.position();
        // The record's attributes, which are unused.
        source.skip(1)?;
        let timestamp_delta = source.varlong()?;
        summary.timestamps.include(timestamp_delta);
        let offset_delta = source.varint()?;
        if i32::try_from(offset_delta).is_err() {
            return Err(VarintError::Overflow(32).into());
        }
        if offset_delta != i64::from(index) {
            summary.offsets = Offsets::Other;
        }
        let has_key = skip_optional(source, "a key")? == Field::Bytes;
        summary.all_have_keys &= has_key;
        each(RecordInfo {
            index,
            timestamp_delta,
            has_key,
        });
        skip_optional(source, "a value")?;
        let headers = length_at(source, "a list of headers")?;
        for _ in 0..headers {
            let key = length_at(source, "a header's key")?;
            source.skip(key)?;
            skip_optional(source, "a header's value")?;
        }
        if source.position() - start != length {
            return invalid(format!(
                "the length field of record {index} is {length}, but its actual length is {}",
                source.position() - start
            ));
        }
    }
    source.end()?;
    Ok(summary)
}

impl From<VarintError> for RecordError {
    #[cold]
    fn from(error: VarintError) -> RecordError {
        match error {
            VarintError::Truncated => truncated(),
            _ => RecordError::Invalid("a varint has too many bytes".into()),
        }
    }
}

pub(super) fn truncated() -> RecordError {
    RecordError::Invalid("a record is incomplete".into())
}

fn invalid<T>(what: String) -> Result<T, RecordError> {
    Err(RecordError::Invalid(what))
}

#[inline]
fn length_at<S: Source>(source: &mut S, what: &str) -> Result<usize, RecordError> {
    let length = source.varint()?;
    match i32::try_from(length) {
        Ok(length) if length >= 0 => Ok(length as usize),
        _ => invalid(format!("{what} has length {length}")),
    }
}

/// Skips a length and as many bytes. The length -1 stands for `None`.
#[inline]
fn skip_optional<S: Source>(source: &mut S, what: &str) -> Result<Field, RecordError> {
    let length = source.varint()?;
    match i32::try_from(length) {
        Ok(-1) => Ok(Field::None),
        Ok(length) if length >= 0 => source.skip(length as usize).map(|()| Field::Bytes),
        _ => invalid(format!("{what} has length {length}")),
    }
}

/// Whether [`walk_in_place`] and [`walk`] accept these records.
#[cfg(test)]
pub(super) fn both_walks(records: &[u8], count: i32) -> (bool, bool) {
    let detailed = walk(&mut InPlace { rest: records }, count, |_| {});
    let is_valid = detailed.is_ok_and(|summary| summary.offsets == Offsets::Consecutive);
    (walk_in_place(records, count).is_some(), is_valid)
}
