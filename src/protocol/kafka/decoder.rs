//! Reads the fields of one frame, with checks of all lengths.

use std::fmt;

use bytes::Bytes;
use klamm_model::plural;
use klamm_wire::varint;
use thiserror::Error;

/// Maximum memory for a decoded message in addition to its frame: enough for a Produce request with
/// 60,000 partitions.
pub const DECODED_BYTES_MAX: usize = 8 * 1024 * 1024;
/// The same for a response: enough for the metadata of a million partitions.
const RESPONSE_DECODED_BYTES_MAX: usize = 512 * 1024 * 1024;
/// Maximum number of unknown tagged fields in one message.
pub const UNKNOWN_TAGGED_FIELDS_MAX: usize = 1_000;

/// The reason why a field is invalid, and its path, such as `topic_data[0].name`.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{path}{}{reason}", if path.is_empty() { "" } else { ": " })]
pub struct DecodeError {
    path: Box<str>,
    reason: Box<str>,
}

impl DecodeError {
    /// An error without a path yet.
    #[cold]
    pub fn new(reason: impl fmt::Display) -> DecodeError {
        DecodeError {
            path: "".into(),
            reason: reason.to_string().into(),
        }
    }

    /// Puts a field's name before the path.
    #[cold]
    #[inline(never)]
    pub fn inside(self, field: &str) -> DecodeError {
        let dot = match self.path.chars().next() {
            None | Some('[') => "",
            Some(_) => ".",
        };
        DecodeError {
            path: format!("{field}{dot}{}", self.path).into(),
            ..self
        }
    }

    /// Puts an array index before the path.
    #[cold]
    #[inline(never)]
    pub fn at(self, index: usize) -> DecodeError {
        self.inside(&format!("[{index}]"))
    }
}

/// Whether a struct has a field with a certain tag in this version.
pub enum Tag {
    /// The field was read.
    Known,
    /// The field has to be skipped.
    Unknown,
}

/// Reads the field with this tag, if its struct has one.
type ReadTag<'a> = &'a mut dyn FnMut(u32, &mut Decoder<'_>) -> Result<Tag, DecodeError>;

/// A cursor over one frame.
pub struct Decoder<'f> {
    frame: &'f Bytes,
    at: usize,
    end: usize,
    version: i16,
    flexible: bool,
    /// The memory that may still be allocated.
    budget: usize,
    unknown_tags_left: usize,
}

impl<'f> Decoder<'f> {
    /// A decoder at the start of `frame`.
    pub fn new(frame: &'f Bytes) -> Decoder<'f> {
        Decoder {
            frame,
            at: 0,
            end: frame.len(),
            version: 0,
            flexible: false,
            budget: DECODED_BYTES_MAX,
            unknown_tags_left: UNKNOWN_TAGGED_FIELDS_MAX,
        }
    }

    /// A decoder for a broker's response, which may describe a whole cluster.
    pub(super) fn of_response(frame: &'f Bytes) -> Decoder<'f> {
        Decoder {
            budget: RESPONSE_DECODED_BYTES_MAX,
            unknown_tags_left: usize::MAX,
            ..Decoder::new(frame)
        }
    }

    /// Sets the version of all fields from here on.
    pub fn set_version(&mut self, version: i16, flexible: bool) {
        self.version = version;
        self.flexible = flexible;
    }

    /// The current version.
    pub fn version(&self) -> i16 {
        self.version
    }

    /// Whether lengths are compact, and structs end with tagged fields (KIP-482).
    pub fn is_flexible(&self) -> bool {
        self.flexible
    }

    fn left(&self) -> usize {
        self.end - self.at
    }

    #[inline(always)]
    fn rest(&self) -> &'f [u8] {
        &self.frame[self.at..self.end]
    }

    /// Reads `count` bytes.
    pub fn take(&mut self, count: usize) -> Result<&'f [u8], DecodeError> {
        let taken = self
            .rest()
            .get(..count)
            .ok_or_else(|| self.too_short(count))?;
        self.at += count;
        Ok(taken)
    }

    #[cold]
    fn too_short(&self, count: usize) -> DecodeError {
        DecodeError::new(format_args!(
            "expected {}, but found only {}",
            plural(count, "more byte"),
            self.left()
        ))
    }

    /// Reads `N` bytes.
    pub fn take_array<const N: usize>(&mut self) -> Result<[u8; N], DecodeError> {
        let array = self.rest().first_chunk().ok_or_else(|| self.too_short(N))?;
        self.at += N;
        Ok(*array)
    }

    /// Reads `count` bytes as a slice that shares the frame's memory.
    pub fn take_slice(&mut self, count: usize) -> Result<Bytes, DecodeError> {
        let taken = self.take(count)?;
        Ok(self.frame.slice_ref(taken))
    }

    /// Reads an unsigned varint of at most 32 bits.
    #[inline]
    pub fn unsigned_varint(&mut self) -> Result<u32, DecodeError> {
        let [short @ ..0x80, ..] = *self.rest() else {
            return self.long_varint();
        };
        self.at += 1;
        Ok(short.into())
    }

    #[inline(never)]
    fn long_varint(&mut self) -> Result<u32, DecodeError> {
        let mut rest = self.rest();
        let value = varint::read_u32(&mut rest).map_err(DecodeError::new)?;
        self.at = self.end - rest.len();
        Ok(value)
    }

    /// Reads the length of a string; `None` for null. The limit of 32,767 bytes holds for compact lengths
    /// too.
    pub fn string_length(&mut self) -> Result<Option<usize>, DecodeError> {
        let length = match self.flexible {
            true => i64::from(self.unsigned_varint()?) - 1,
            false => i64::from(i16::from_be_bytes(self.take_array()?)),
        };
        if length > i64::from(i16::MAX) {
            let limit = i16::MAX;
            return Err(DecodeError::new(format_args!(
                "the string has {length} bytes, but at most {limit} are allowed"
            )));
        }
        self.length(length)
    }

    /// Reads the length of bytes or of an array; `None` for null.
    pub fn long_length(&mut self) -> Result<Option<usize>, DecodeError> {
        let length = match self.flexible {
            true => i64::from(self.unsigned_varint()?) - 1,
            false => i64::from(i32::from_be_bytes(self.take_array()?)),
        };
        self.length(length)
    }

    /// Checks a length against the remaining bytes: each element takes at least one.
    fn length(&self, length: i64) -> Result<Option<usize>, DecodeError> {
        match usize::try_from(length) {
            Ok(length) if length <= self.left() => Ok(Some(length)),
            _ if length == -1 => Ok(None),
            _ => Err(self.invalid_length(length)),
        }
    }

    #[cold]
    fn invalid_length(&self, length: i64) -> DecodeError {
        match length {
            ..0 => DecodeError::new(format_args!("the length is {length}")),
            _ => DecodeError::new(format_args!(
                "the length is {length}, but the message has only {} left",
                plural(self.left(), "byte")
            )),
        }
    }

    /// Subtracts memory that is about to be allocated from the message's limit.
    pub fn charge(&mut self, bytes: usize) -> Result<(), DecodeError> {
        self.budget = self.budget.checked_sub(bytes).ok_or_else(|| {
            DecodeError::new(format_args!(
                "the message takes more than {DECODED_BYTES_MAX} bytes when decoded"
            ))
        })?;
        Ok(())
    }

    /// Reads the tagged fields at the end of a struct. `read` is called with each tag, and either reads
    /// the field or returns [`Tag::Unknown`].
    pub fn tagged_fields(&mut self, read: ReadTag<'_>) -> Result<(), DecodeError> {
        if !self.flexible {
            return Ok(());
        }
        let count = self.unsigned_varint()?;
        let mut last = None;
        for _ in 0..count {
            let tag = self.unsigned_varint()?;
            if last.is_some_and(|last| tag <= last) {
                return Err(DecodeError::new(format_args!(
                    "tagged field {tag} comes after {}: tags must be in ascending order",
                    last.unwrap_or_default()
                )));
            }
            last = Some(tag);
            let size = self.unsigned_varint()? as usize;
            self.tagged_field(tag, size, read)?;
        }
        Ok(())
    }

    fn tagged_field(
        &mut self,
        tag: u32,
        size: usize,
        read: ReadTag<'_>,
    ) -> Result<(), DecodeError> {
        if size > self.left() {
            return Err(DecodeError::new(format_args!(
                "tagged field {tag} has size {size}, but the message has only {} left",
                plural(self.left(), "byte")
            )));
        }
        let (outer_end, field_end) = (self.end, self.at + size);
        self.end = field_end;
        match read(tag, self)? {
            Tag::Known if self.at != field_end => {
                let left = self.left();
                return Err(DecodeError::new(format_args!(
                    "tagged field {tag} has {}",
                    plural(left, "extra byte")
                )));
            }
            Tag::Known => {}
            Tag::Unknown => {
                self.unknown_tags_left =
                    self.unknown_tags_left.checked_sub(1).ok_or_else(|| {
                        DecodeError::new(format_args!(
                            "the message has more than {UNKNOWN_TAGGED_FIELDS_MAX} unknown tagged \
                             fields"
                        ))
                    })?;
                self.at = field_end;
            }
        }
        self.end = outer_end;
        Ok(())
    }

    /// Checks that no bytes are left.
    pub fn finish(self) -> Result<(), DecodeError> {
        match self.left() {
            0 => Ok(()),
            left => Err(DecodeError::new(format_args!(
                "{} after the message",
                plural(left, "extra byte")
            ))),
        }
    }
}
