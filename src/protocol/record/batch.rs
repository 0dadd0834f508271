//! The batch's header: 61 bytes, big-endian, the same for each codec.
//!
//! | at | field | |
//! |---|---|---|
//! | 0 | base offset | i64, stamped by the leader |
//! | 8 | batch length | i32, the bytes that follow this field |
//! | 12 | partition leader epoch | i32, stamped by the leader |
//! | 16 | magic | i8, 2 |
//! | 17 | CRC-32C | u32, of all that follows this field |
//! | 21 | attributes | i16 |
//! | 23 | last offset delta | i32 |
//! | 27 | base timestamp | i64 |
//! | 35 | max timestamp | i64 |
//! | 43 | producer id | i64 |
//! | 51 | producer epoch | i16 |
//! | 53 | base sequence | i32 |
//! | 57 | record count | i32 |
//! | 61 | records | compressed as one by the attributes' codec |

use std::ops::Range;

use bytes::{Buf, BufMut, Bytes};
use thiserror::Error;

use super::{RefusedRecords, checksum};
use klamm_model::{ErrorCode, LeaderEpoch, Offset, Timestamp, plural};

pub use klamm_model::TimestampType;

/// What is wrong with a batch, or with a record in it.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum RecordError {
    /// The bytes end within the header.
    #[error(
        "the batch is too short: it has {}, but its header alone takes {}", plural(.have, "byte"),
        BatchHeader::LEN
    )]
    TooShort {
        /// The number of bytes.
        have: usize,
    },
    /// The length field doesn't match the number of bytes.
    #[error("the batch's length field gives its size as {says}, but it is {have}")]
    Length {
        /// The size of the whole batch by its length field.
        says: i64,
        /// The number of bytes.
        have: usize,
    },
    /// The batch has an older format (0 or 1), or none.
    #[error("the batch has magic {0}, but only record batch format 2 is supported")]
    Magic(i8),
    /// The batch was changed since its producer built it.
    #[error(
        "the batch is corrupt: its stored CRC-32C is {says:#010x}, but the computed one is {is:#010x}"
    )]
    Checksum {
        /// The CRC-32C in the header.
        says: u32,
        /// The CRC-32C of the bytes.
        is: u32,
    },
    /// Kafka has no codec with this number.
    #[error("compression codec {0} is unknown")]
    UnknownCodec(i16),
    /// Fields of the batch contradict each other, or a record can't be decoded.
    #[error("{0}")]
    Invalid(String),
    /// The topic's configuration doesn't allow some of the records.
    #[error("{0}")]
    Refused(RefusedRecords),
    /// A transactional batch has come without a transactional id.
    #[error("the batch is transactional, but the request has no transactional id")]
    Transactional,
    /// The batch is larger than its topic or its length field allows.
    #[error("the batch has {size} bytes, but at most {size_max} are allowed")]
    TooLarge {
        /// The batch's size in bytes.
        size: usize,
        /// The limit in bytes.
        size_max: usize,
    },
    /// The codec failed, mostly because its input is damaged.
    #[error("the records can't be decompressed: {0}")]
    Compression(String),
    /// The decompressed records exceed the limit.
    #[error("the records exceed {bytes_max} bytes when decompressed")]
    Expands {
        /// The limit in bytes.
        bytes_max: usize,
    },
    /// Never returned. It remains for programs that name it.
    #[error("record {0} has no key, which a compacted topic requires")]
    Keyless(i32),
    /// Never returned. It remains for programs that name it.
    #[error("timestamp {0} is outside the range that the topic allows")]
    Timestamp(Timestamp),
}

impl RecordError {
    /// The code for the producer. CORRUPT_MESSAGE makes it resend the same bytes, so it is only for errors that the
    /// network can cause.
    pub fn code(&self) -> ErrorCode {
        match self {
            RecordError::Checksum { .. } => ErrorCode::CorruptMessage,
            // No batch is that short, so the length field was changed.
            RecordError::Length { says, .. } if *says < BatchHeader::LEN as i64 => {
                ErrorCode::CorruptMessage
            }
            // No batch, a part of one, or several.
            RecordError::TooShort { .. } | RecordError::Length { .. } => ErrorCode::InvalidRecord,
            RecordError::Magic(0 | 1) => ErrorCode::InvalidRecord,
            RecordError::Magic(_) => ErrorCode::CorruptMessage,
            RecordError::UnknownCodec(_) => ErrorCode::UnsupportedCompressionType,
            RecordError::Invalid(_) | RecordError::Compression(_) => ErrorCode::InvalidRecord,
            RecordError::Refused(records) => records.code(),
            RecordError::Keyless(_) => ErrorCode::InvalidRecord,
            RecordError::Timestamp(_) => ErrorCode::InvalidTimestamp,
            RecordError::Transactional => ErrorCode::InvalidTxnState,
            // The producer can split the batch.
            RecordError::TooLarge { .. } | RecordError::Expands { .. } => {
                ErrorCode::MessageTooLarge
            }
        }
    }
}

/// How the records of a batch are compressed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Codec {
    /// The records aren't compressed.
    #[default]
    None,
    /// The gzip format (RFC 1952).
    Gzip,
    /// Snappy blocks in the framing of the library snappy-java.
    Snappy,
    /// The LZ4 frame format.
    Lz4,
    /// The Zstandard format (KIP-110).
    Zstd,
}

impl Codec {
    /// Every codec, in the order of their numbers.
    pub const ALL: [Codec; 5] = [
        Codec::None,
        Codec::Gzip,
        Codec::Snappy,
        Codec::Lz4,
        Codec::Zstd,
    ];

    fn from_bits(bits: i16) -> Result<Codec, RecordError> {
        match bits {
            0 => Ok(Codec::None),
            1 => Ok(Codec::Gzip),
            2 => Ok(Codec::Snappy),
            3 => Ok(Codec::Lz4),
            4 => Ok(Codec::Zstd),
            other => Err(RecordError::UnknownCodec(other)),
        }
    }

    fn bits(self) -> i16 {
        match self {
            Codec::None => 0,
            Codec::Gzip => 1,
            Codec::Snappy => 2,
            Codec::Lz4 => 3,
            Codec::Zstd => 4,
        }
    }
}

/// The batch's attribute bits: codec (0–2), timestamp type (3), transactional (4), control (5),
/// delete horizon (6).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Attributes(pub i16);

impl Attributes {
    const CODEC: i16 = 0b111;
    const LOG_APPEND_TIME: i16 = 1 << 3;
    const TRANSACTIONAL: i16 = 1 << 4;
    const CONTROL: i16 = 1 << 5;
    const DELETE_HORIZON: i16 = 1 << 6;

    pub(super) fn transactional() -> Self {
        Attributes(Self::TRANSACTIONAL)
    }

    pub(super) fn control() -> Self {
        Attributes(Self::TRANSACTIONAL | Self::CONTROL)
    }

    /// Replaces bits 0 to 2.
    pub fn with_codec(self, codec: Codec) -> Self {
        Attributes(self.0 & !Self::CODEC | codec.bits())
    }

    /// Replaces bit 3.
    pub fn with_timestamp_type(self, timestamp_type: TimestampType) -> Self {
        match timestamp_type {
            TimestampType::CreateTime => Attributes(self.0 & !Self::LOG_APPEND_TIME),
            TimestampType::LogAppendTime => Attributes(self.0 | Self::LOG_APPEND_TIME),
        }
    }

    pub(super) fn with_delete_horizon(self) -> Self {
        Attributes(self.0 | Self::DELETE_HORIZON)
    }

    /// Only the codec and the timestamp type.
    pub(super) fn of_copy(self) -> Self {
        Attributes(self.0 & (Self::CODEC | Self::LOG_APPEND_TIME))
    }

    /// Fails if no codec has the number in bits 0 to 2.
    pub fn codec(self) -> Result<Codec, RecordError> {
        Codec::from_bits(self.0 & Self::CODEC)
    }

    /// Reads bit 3.
    pub fn timestamp_type(self) -> TimestampType {
        match self.0 & Self::LOG_APPEND_TIME {
            0 => TimestampType::CreateTime,
            _ => TimestampType::LogAppendTime,
        }
    }

    /// Whether the batch is part of a transaction (KIP-98).
    pub fn is_transactional(self) -> bool {
        self.0 & Self::TRANSACTIONAL != 0
    }

    /// Whether the batch is a marker of a broker, like the end of a transaction (KIP-98).
    pub fn is_control(self) -> bool {
        self.0 & Self::CONTROL != 0
    }

    /// Whether the base timestamp is the delete horizon: the time from which compaction may remove the batch's
    /// tombstones (KIP-534).
    pub fn has_delete_horizon(self) -> bool {
        self.0 & Self::DELETE_HORIZON != 0
    }
}

/// The decoded header of a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BatchHeader {
    /// The records' offsets are relative to it. The leader assigns it.
    pub base_offset: Offset,
    /// The number of bytes after this field: the whole batch has 12 more.
    pub batch_length: i32,
    /// The epoch of the leader that appended the batch (KIP-101).
    pub leader_epoch: LeaderEpoch,
    /// The version of the format, which is 2.
    pub magic: i8,
    /// The CRC-32C of all bytes from the attributes on.
    pub crc: u32,
    /// The codec, the timestamp type and flags.
    pub attributes: Attributes,
    /// The batch's last offset minus its base offset. Compaction doesn't change it.
    pub last_offset_delta: i32,
    /// The records' timestamps are relative to it. See also [`Attributes::has_delete_horizon`].
    pub base_timestamp: Timestamp,
    /// The largest timestamp of the records. With `LogAppendTime` all of them have it.
    pub max_timestamp: Timestamp,
    /// -1 if the producer isn't idempotent (KIP-98).
    pub producer_id: i64,
    /// Without meaning if the producer isn't idempotent.
    pub producer_epoch: i16,
    /// The sequence number of the first record, by which the leader recognizes resent batches.
    pub base_sequence: i32,
    /// The number of records. Compaction lowers it, down to 0.
    pub record_count: i32,
}

impl BatchHeader {
    /// The header's size in bytes.
    pub const LEN: usize = 61;
    /// The end of the length field: `batch_length` doesn't include the bytes before it.
    pub const LENGTH_END: usize = 12;
    /// The position of the checksum.
    pub const CRC_AT: usize = 17;
    /// The position from which the checksum covers all bytes.
    pub const CRC_FROM: usize = 21;

    /// Reads the header at the start of `bytes`, which may contain more than the batch.
    ///
    /// Checks only the fields that are needed to read the rest: the magic, and that the batch length
    /// includes a header. `Err(TooShort)` means that more bytes are needed.
    pub fn decode(bytes: &[u8]) -> Result<BatchHeader, RecordError> {
        if bytes.len() < Self::LEN {
            return Err(RecordError::TooShort { have: bytes.len() });
        }
        let mut at = bytes;
        let header = BatchHeader {
            base_offset: Offset(at.get_i64()),
            batch_length: at.get_i32(),
            leader_epoch: LeaderEpoch(at.get_i32()),
            magic: at.get_i8(),
            crc: at.get_u32(),
            attributes: Attributes(at.get_i16()),
            last_offset_delta: at.get_i32(),
            base_timestamp: Timestamp(at.get_i64()),
            max_timestamp: Timestamp(at.get_i64()),
            producer_id: at.get_i64(),
            producer_epoch: at.get_i16(),
            base_sequence: at.get_i32(),
            record_count: at.get_i32(),
        };
        if header.magic != 2 {
            return Err(RecordError::Magic(header.magic));
        }
        if (header.batch_length as i64) < (Self::LEN - Self::LENGTH_END) as i64 {
            return Err(RecordError::Length {
                says: header.batch_length as i64 + Self::LENGTH_END as i64,
                have: bytes.len(),
            });
        }
        Ok(header)
    }

    /// The header and the place of each whole batch at the start of these bytes.
    pub fn each_in(batches: &[u8]) -> impl Iterator<Item = (BatchHeader, Range<usize>)> + '_ {
        let mut end = 0;
        std::iter::from_fn(move || {
            let start = end;
            let header = BatchHeader::decode(batches.get(start..)?).ok()?;
            end += header.size();
            (end <= batches.len()).then_some((header, start..end))
        })
    }

    /// Overwrites the first [`Self::LEN`] bytes of `batch` with the header and the right checksum, which it returns.
    /// Panics if `batch` is shorter than a header.
    pub(super) fn encode(&self, batch: &mut [u8]) -> u32 {
        let mut at = &mut batch[..Self::LEN];
        at.put_i64(self.base_offset.0);
        at.put_i32(self.batch_length);
        at.put_i32(self.leader_epoch.0);
        at.put_i8(self.magic);
        at.put_u32(0);
        at.put_i16(self.attributes.0);
        at.put_i32(self.last_offset_delta);
        at.put_i64(self.base_timestamp.0);
        at.put_i64(self.max_timestamp.0);
        at.put_i64(self.producer_id);
        at.put_i16(self.producer_epoch);
        at.put_i32(self.base_sequence);
        at.put_i32(self.record_count);
        let crc = checksum::crc32c(&batch[Self::CRC_FROM..]);
        batch[Self::CRC_AT..Self::CRC_FROM].copy_from_slice(&crc.to_be_bytes());
        crc
    }

    /// The whole batch's size in bytes, header included.
    pub fn size(&self) -> usize {
        self.batch_length as usize + Self::LENGTH_END
    }

    /// The batch's last offset. Saturates, so that a header with impossible offsets can't overflow.
    pub fn last_offset(&self) -> Offset {
        let delta = i64::from(self.last_offset_delta);
        Offset(self.base_offset.0.saturating_add(delta))
    }

    /// The offset after the batch's last. Saturates too.
    pub fn next_offset(&self) -> Offset {
        Offset(self.last_offset().0.saturating_add(1))
    }

    /// Compares the checksum with the bytes of the whole batch.
    pub fn check_crc(&self, batch: &[u8]) -> Result<(), RecordError> {
        let is = checksum::crc32c(&batch[Self::CRC_FROM..]);
        if is == self.crc {
            Ok(())
        } else {
            Err(RecordError::Checksum { says: self.crc, is })
        }
    }
}

/// The bytes of exactly one batch, with a valid header and checksum.
#[derive(Clone, Debug)]
pub struct Batch {
    header: BatchHeader,
    bytes: Bytes,
    is_copy: bool,
}

impl Batch {
    /// Checks length, magic and checksum, but not the records.
    pub fn parse(bytes: Bytes) -> Result<Batch, RecordError> {
        let header = BatchHeader::decode(&bytes)?;
        if header.size() != bytes.len() {
            return Err(RecordError::Length {
                says: header.size() as i64,
                have: bytes.len(),
            });
        }
        header.check_crc(&bytes)?;
        Ok(Batch {
            header,
            bytes,
            is_copy: false,
        })
    }

    /// Splits consecutive batches, and checks each as [`Batch::parse`] does.
    pub fn parse_all(mut bytes: Bytes) -> Result<Vec<Batch>, RecordError> {
        let mut batches = Vec::new();
        while !bytes.is_empty() {
            let size = BatchHeader::decode(&bytes)?.size();
            batches.push(Batch::parse(bytes.split_to(size.min(bytes.len())))?);
        }
        Ok(batches)
    }

    pub(super) fn of_copy(header: BatchHeader, bytes: Bytes) -> Batch {
        Batch {
            header,
            bytes,
            is_copy: true,
        }
    }

    /// Whether it was accepted as a copy of another cluster's batch, whose timestamps the leader must keep.
    pub fn is_copy(&self) -> bool {
        self.is_copy
    }

    /// A batch that doesn't match its header, for tests that must detect it.
    #[cfg(feature = "chaos")]
    pub fn corrupt(bytes: Bytes, header: BatchHeader) -> Batch {
        Batch {
            header,
            bytes,
            is_copy: false,
        }
    }

    /// The decoded header.
    pub fn header(&self) -> &BatchHeader {
        &self.header
    }

    /// The whole batch, header included.
    pub fn bytes(&self) -> &Bytes {
        &self.bytes
    }

    /// The bytes after the header: the records, compressed with the header's codec.
    pub fn payload(&self) -> Bytes {
        self.bytes.slice(BatchHeader::LEN..)
    }
}
