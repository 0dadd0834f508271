//! Frames separate the messages in a stream of bytes.
//!
//! A frame is a big-endian `u32` length, followed by that many bytes. Nothing is allocated here for an
//! incomplete frame: the caller decides how much memory to reserve because of a length. The broker
//! reserves up to 2 MiB.

use bytes::{Buf, Bytes, BytesMut};
use thiserror::Error;

/// Largest frame that is accepted by default.
pub const FRAME_BYTES_MAX: usize = 100 * 1024 * 1024;
/// Largest response that a client accepts. It has room for a batch of the largest request and its
/// surrounding fields.
pub const ANSWER_BYTES_MAX: usize = FRAME_BYTES_MAX + 1024 * 1024;
/// Largest frame until the client has sent ApiVersions, so that an unknown peer can't occupy much memory.
pub const FRAME_BYTES_MAX_INITIAL: usize = 512 * 1024;

// For programs written against 0.1.0.
#[doc(hidden)]
pub use FRAME_BYTES_MAX_INITIAL as FRAME_BYTES_MAX_UNGREETED;
/// Size of the length before each frame.
pub const FRAME_LENGTH_BYTES: usize = 4;

/// An invalid frame. The connection has to be closed, since the next frame's start is unknown.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum FrameError {
    /// The length is 0.
    #[error("a frame has length 0")]
    Empty,
    /// The length exceeds the limit.
    #[error("a frame has {length} bytes, but at most {bytes_max} are allowed")]
    #[allow(missing_docs)]
    TooLarge { length: usize, bytes_max: usize },
    /// The bytes look like this other protocol.
    #[error("the bytes look like {0}, which this port doesn't support")]
    Foreign(&'static str),
}

/// Removes one complete frame from the front of `buffer`, and returns it without its length. `None` if
/// more bytes are needed. The frame shares the buffer's memory.
pub fn split_frame(buffer: &mut BytesMut, bytes_max: usize) -> Result<Option<Bytes>, FrameError> {
    let Some(prefix) = buffer.first_chunk::<FRAME_LENGTH_BYTES>() else {
        return Ok(None);
    };
    let length = u32::from_be_bytes(*prefix) as usize;
    if length == 0 {
        return Err(FrameError::Empty);
    }
    if let Some(protocol) = foreign_protocol(prefix) {
        return Err(FrameError::Foreign(protocol));
    }
    if length > bytes_max {
        return Err(FrameError::TooLarge { length, bytes_max });
    }
    if buffer.len() - FRAME_LENGTH_BYTES < length {
        return Ok(None);
    }
    buffer.advance(FRAME_LENGTH_BYTES);
    Ok(Some(buffer.split_to(length).freeze()))
}

/// Recognizes protocols that are often sent to the wrong port. Read as a length, each of these
/// beginnings exceeds [`ANSWER_BYTES_MAX`].
fn foreign_protocol(prefix: &[u8; FRAME_LENGTH_BYTES]) -> Option<&'static str> {
    match prefix {
        b"GET " | b"POST" | b"PUT " | b"HEAD" | b"OPTI" | b"DELE" | b"PATC" | b"CONN" | b"PRI " => {
            Some("HTTP")
        }
        [0x16, 0x03, 0..=4, _] => Some("TLS"),
        b"SSH-" => Some("SSH"),
        _ => None,
    }
}

/// An encoded frame with its length, as a list of buffers for a vectored write. Large payloads are
/// separate buffers, so they needn't be copied.
#[derive(Debug, Clone, Default)]
pub struct Segments {
    pieces: Vec<Bytes>,
    len: usize,
}

impl Segments {
    pub(super) fn push(&mut self, piece: Bytes) {
        if !piece.is_empty() {
            self.len += piece.len();
            self.pieces.push(piece);
        }
    }

    /// Total number of bytes.
    pub fn len(&self) -> usize {
        self.len
    }

    /// Whether there are no bytes.
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// The buffers. None is empty.
    pub fn pieces(&self) -> &[Bytes] {
        &self.pieces
    }

    /// Copies everything into one buffer, for tests and tools.
    pub fn to_bytes(&self) -> Bytes {
        let mut all = BytesMut::with_capacity(self.len);
        for piece in &self.pieces {
            all.extend_from_slice(piece);
        }
        all.freeze()
    }
}

impl From<Bytes> for Segments {
    fn from(bytes: Bytes) -> Segments {
        let mut segments = Segments::default();
        segments.push(bytes);
        segments
    }
}

impl IntoIterator for Segments {
    type Item = Bytes;
    type IntoIter = std::vec::IntoIter<Bytes>;

    fn into_iter(self) -> Self::IntoIter {
        self.pieces.into_iter()
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    fn buffer(bytes: &[u8]) -> BytesMut {
        BytesMut::from(bytes)
    }

    #[test]
    fn complete_frames_are_split_off() {
        let mut stream = buffer(b"\0\0\0\x02ab\0\0\0\x01c\0\0\0\x05de");
        let mut frames = Vec::new();
        while let Some(frame) = split_frame(&mut stream, 10).unwrap() {
            frames.push(frame);
        }
        assert_eq!(frames, [&b"ab"[..], b"c"]);
        assert_eq!(&stream[..], b"\0\0\0\x05de", "the incomplete one stays");
    }

    #[test]
    fn a_length_alone_allocates_nothing() {
        let mut stream = buffer(b"\x06\0\0\0abc");
        let before = stream.capacity();
        assert_eq!(split_frame(&mut stream, FRAME_BYTES_MAX + 1), Ok(None));
        assert_eq!(stream.capacity(), before);
    }

    #[test]
    fn invalid_lengths_are_refused_at_once() {
        let refused = |bytes: &[u8]| split_frame(&mut buffer(bytes), FRAME_BYTES_MAX).unwrap_err();
        assert_eq!(refused(b"\0\0\0\0"), FrameError::Empty);
        for length in [-1i32, i32::MAX, i32::MIN, FRAME_BYTES_MAX as i32 + 1] {
            let error = refused(&length.to_be_bytes());
            assert_matches!(error, FrameError::TooLarge { .. }, "{error}");
        }
    }

    #[test]
    fn other_protocols_are_recognised_by_name() {
        for (bytes, name) in [
            (&b"GET / HTTP/1.1\r\n"[..], "HTTP"),
            (b"POST /topics", "HTTP"),
            (b"\x16\x03\x01\x02\x00\x01", "TLS"),
            (b"SSH-2.0-OpenSSH", "SSH"),
        ] {
            let error = split_frame(&mut buffer(bytes), FRAME_BYTES_MAX).unwrap_err();
            assert!(error.to_string().contains(name), "{error}");
        }
    }
}
