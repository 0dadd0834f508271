//! The output of both encodings. Small fields share a buffer; large payloads aren't copied.

use bytes::{Buf, Bytes};

use super::codec::EncodeError;
use super::frame::{FRAME_LENGTH_BYTES, Segments};
use super::records::{OWN_PIECE_BYTES_MIN, take_payload};

/// Initial capacity: enough for most messages without a payload.
const HEAD_BYTES: usize = 256;

/// Collects small writes in one buffer, and payloads with their positions in it.
pub(super) struct Sink {
    small: Vec<u8>,
    /// Each with its position in `small`.
    payloads: Vec<(usize, Bytes)>,
    payload_bytes: usize,
    /// The first error.
    failure: Option<EncodeError>,
}

impl Sink {
    /// For a whole frame, to be ended with [`Self::finish`]. Reserves space for the length.
    pub fn of_frame() -> Sink {
        let mut sink = Sink::of_part();
        sink.small.reserve_exact(HEAD_BYTES);
        sink.put(&[0; FRAME_LENGTH_BYTES]);
        sink
    }

    /// For a part of a message, without a length.
    pub fn of_part() -> Sink {
        Sink {
            small: Vec::new(),
            payloads: Vec::new(),
            payload_bytes: 0,
            failure: None,
        }
    }

    /// Number of bytes so far, with the reserved length.
    pub fn len(&self) -> usize {
        self.small.len() + self.payload_bytes
    }

    pub fn put(&mut self, bytes: &[u8]) {
        self.small.extend_from_slice(bytes);
    }

    pub fn put_byte(&mut self, byte: u8) {
        self.small.push(byte);
    }

    /// Appends a payload. Only a small one is copied.
    pub fn put_payload(&mut self, payload: &Bytes) {
        if payload.len() < OWN_PIECE_BYTES_MIN {
            return self.put(payload);
        }
        self.payload_bytes += payload.len();
        self.payloads.push((self.small.len(), payload.clone()));
    }

    /// Appends the contents of another sink.
    pub fn append(&mut self, other: Sink) {
        let before = self.small.len();
        self.small.extend_from_slice(&other.small);
        let payloads = other.payloads.into_iter();
        self.payloads
            .extend(payloads.map(|(at, payload)| (before + at, payload)));
        self.payload_bytes += other.payload_bytes;
        self.failure = self.failure.take().or(other.failure);
    }

    /// Records an error, which [`Self::finish`] returns. Only the first one counts.
    pub fn fail(&mut self, reason: String) {
        self.failure.get_or_insert(EncodeError(reason));
    }

    /// The frame with its length.
    pub fn finish(mut self) -> Result<Segments, EncodeError> {
        if let Some(failure) = self.failure {
            return Err(failure);
        }
        let length = self.len() - FRAME_LENGTH_BYTES;
        let length = u32::try_from(length)
            .map_err(|_| EncodeError(format!("{length} bytes don't fit in a frame")))?;
        self.small[..FRAME_LENGTH_BYTES].copy_from_slice(&length.to_be_bytes());
        Ok(self.split())
    }

    /// The contents, without a length.
    pub fn into_segments(self) -> Result<Segments, EncodeError> {
        match self.failure {
            Some(failure) => Err(failure),
            None => Ok(self.split()),
        }
    }

    /// Splits the small buffer at the payloads' positions.
    fn split(self) -> Segments {
        let mut small = Bytes::from(self.small);
        let mut segments = Segments::default();
        let mut from = 0;
        for (to, payload) in self.payloads {
            segments.push(small.slice(from..to));
            segments.push(payload);
            from = to;
        }
        small.advance(from);
        segments.push(small);
        segments
    }
}

/// For serde's output. A payload that [`Records`](super::Records) has announced isn't copied.
impl std::io::Write for Sink {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        match take_payload(bytes) {
            Some(payload) => self.put_payload(&payload),
            None => self.put(bytes),
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}
