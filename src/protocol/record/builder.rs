//! Builds batches, as a producer does.

use bytes::{BufMut, Bytes, BytesMut};

use super::compression::{Compression, compress};
use super::{Attributes, BatchHeader, Codec, RecordError};
use klamm_model::{LeaderEpoch, Offset, ProducerIdentity, Timestamp};
use klamm_wire::varint;

/// A record's header (KIP-82).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Header<'a> {
    /// The header's name. A record may have several headers with the same name.
    pub key: &'a str,
    /// `None` and an empty value are different.
    pub value: Option<&'a [u8]>,
}

/// The identity of an idempotent producer, and the batch's place in its sequence (KIP-98).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProducerStamp {
    /// The id that InitProducerId has assigned.
    pub producer_id: i64,
    /// The epoch of the id. Brokers refuse batches of earlier epochs.
    pub producer_epoch: i16,
    /// The sequence number of the first record. Each later record has the next number.
    pub base_sequence: i32,
}

impl ProducerStamp {
    /// "Not idempotent", as Kafka writes it.
    pub const NONE: ProducerStamp = ProducerStamp {
        producer_id: -1,
        producer_epoch: -1,
        base_sequence: -1,
    };

    /// For a batch that a broker writes on behalf of a producer.
    pub fn without_sequence(producer: ProducerIdentity) -> ProducerStamp {
        ProducerStamp {
            producer_id: producer.id,
            producer_epoch: producer.epoch,
            base_sequence: -1,
        }
    }
}

/// The sequence number that is so many records after `first`. 0 follows the largest `i32`.
pub fn sequence_after(first: i32, records: i32) -> i32 {
    first.wrapping_add(records) & i32::MAX
}

/// The maximum size of a record without its key, value and headers.
const RECORD_HEAD_BYTES_MAX: usize = 2 * varint::VARLONG_BYTES_MAX + 3 * varint::VARINT_BYTES_MAX;

/// Collects records and builds a batch from them. Then it is empty and can be reused.
///
/// Each record is encoded at once, after the space for the header, so that an uncompressed batch is
/// finished without copying.
#[derive(Debug, Default)]
pub struct BatchBuilder {
    buffer: BytesMut,
    count: i32,
    base_timestamp: Timestamp,
    max_timestamp: Timestamp,
}

impl BatchBuilder {
    /// A builder with a buffer for a batch of this size. The buffer grows if needed.
    pub fn with_capacity(bytes: usize) -> Self {
        BatchBuilder {
            buffer: BytesMut::with_capacity(bytes),
            ..BatchBuilder::default()
        }
    }

    /// Adds a record, and returns its position in the batch.
    ///
    /// Key, value and headers together must be less than 2 GiB.
    #[inline]
    pub fn append(
        &mut self,
        timestamp: Timestamp,
        key: Option<&[u8]>,
        value: Option<&[u8]>,
        headers: &[Header<'_>],
    ) -> i32 {
        if self.count == 0 {
            self.buffer.put_bytes(0, BatchHeader::LEN);
            self.base_timestamp = timestamp;
            self.max_timestamp = timestamp;
        }
        self.max_timestamp = self.max_timestamp.max(timestamp);
        let offset_delta = self.count;
        let timestamp_delta = timestamp - self.base_timestamp;

        // Attributes, timestamp and offset, up to the key's bytes.
        let mut head = [0u8; RECORD_HEAD_BYTES_MAX];
        let mut head_len = 1;
        head_len += varint::write(&mut head[head_len..], timestamp_delta);
        head_len += varint::write(&mut head[head_len..], offset_delta as i64);
        head_len += varint::write(&mut head[head_len..], length_of(key));
        let key = key.unwrap_or_default();
        let value_length = length_of(value);
        let value = value.unwrap_or_default();
        let body =
            head_len + key.len() + varint::len(value_length) + value.len() + headers_len(headers);

        self.buffer.reserve(body + varint::VARINT_BYTES_MAX);
        self.buffer.extend_from_slice(&varint::encode(body as i64));
        self.buffer.extend_from_slice(&head[..head_len]);
        self.buffer.extend_from_slice(key);
        self.buffer.extend_from_slice(&varint::encode(value_length));
        self.buffer.extend_from_slice(value);
        self.buffer
            .extend_from_slice(&varint::encode(headers.len() as i64));
        for header in headers {
            self.buffer
                .extend_from_slice(&varint::encode(header.key.len() as i64));
            self.buffer.extend_from_slice(header.key.as_bytes());
            self.buffer
                .extend_from_slice(&varint::encode(length_of(header.value)));
            self.buffer
                .extend_from_slice(header.value.unwrap_or_default());
        }
        self.count += 1;
        offset_delta
    }

    /// The maximum size of a record in an uncompressed batch, in bytes.
    pub fn record_size_max(
        key: Option<&[u8]>,
        value: Option<&[u8]>,
        headers: &[Header<'_>],
    ) -> usize {
        RECORD_HEAD_BYTES_MAX
            + key.map_or(0, <[u8]>::len)
            + value.map_or(0, <[u8]>::len)
            + headers_len(headers)
    }

    /// The uncompressed size of the batch so far, header included; 0 without records.
    pub fn size(&self) -> usize {
        self.buffer.len()
    }

    /// The number of records so far.
    pub fn len(&self) -> usize {
        self.count as usize
    }

    /// Whether no records were added since the last batch.
    pub fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// Finishes the batch: compresses the records, and writes the header. The leader assigns the
    /// base offset, which is 0 until then, and the leader epoch.
    ///
    /// Fails without records, or if the batch is too large for its length field.
    pub fn build(&mut self, codec: Codec, stamp: ProducerStamp) -> Result<Bytes, RecordError> {
        self.build_with(Attributes::default(), codec, stamp)
    }

    pub(super) fn build_with(
        &mut self,
        attributes: Attributes,
        codec: Codec,
        stamp: ProducerStamp,
    ) -> Result<Bytes, RecordError> {
        if self.count == 0 {
            return Err(RecordError::Invalid(
                "a batch has at least one record".into(),
            ));
        }
        let mut batch = match codec {
            Codec::None => self.buffer.split(),
            codec => {
                let mut compressed = Vec::with_capacity(self.buffer.len());
                compressed.resize(BatchHeader::LEN, 0);
                let records = &self.buffer[BatchHeader::LEN..];
                let compression = match self.count {
                    1 => Compression::for_one_record(codec, records.len()),
                    _ => codec.into(),
                };
                compress(compression, records, &mut compressed)?;
                self.buffer.clear();
                BytesMut::from(Bytes::from(compressed))
            }
        };
        let batch_length = i32::try_from(batch.len() - BatchHeader::LENGTH_END).map_err(|_| {
            RecordError::TooLarge {
                size: batch.len(),
                size_max: i32::MAX as usize,
            }
        })?;
        let header = BatchHeader {
            base_offset: Offset(0),
            batch_length,
            leader_epoch: LeaderEpoch::NONE,
            magic: 2,
            crc: 0,
            attributes: attributes.with_codec(codec),
            last_offset_delta: self.count - 1,
            base_timestamp: self.base_timestamp,
            max_timestamp: self.max_timestamp,
            producer_id: stamp.producer_id,
            producer_epoch: stamp.producer_epoch,
            base_sequence: stamp.base_sequence,
            record_count: self.count,
        };
        header.encode(&mut batch);
        self.count = 0;
        Ok(batch.freeze())
    }
}

/// Copies a batch with another stamp and the right checksum.
pub fn restamp(batch: &[u8], stamp: ProducerStamp) -> Result<Bytes, RecordError> {
    let header = BatchHeader {
        producer_id: stamp.producer_id,
        producer_epoch: stamp.producer_epoch,
        base_sequence: stamp.base_sequence,
        ..BatchHeader::decode(batch)?
    };
    let mut copy = BytesMut::from(batch);
    header.encode(&mut copy);
    Ok(copy.freeze())
}

fn length_of(bytes: Option<&[u8]>) -> i64 {
    bytes.map_or(-1, |bytes| bytes.len() as i64)
}

/// The bytes of a record's headers, their count included.
fn headers_len(headers: &[Header<'_>]) -> usize {
    let each = headers.iter().map(|header| {
        varint::len(header.key.len() as i64)
            + header.key.len()
            + varint::len(length_of(header.value))
            + header.value.map_or(0, <[u8]>::len)
    });
    varint::len(headers.len() as i64) + each.sum::<usize>()
}
