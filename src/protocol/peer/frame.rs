//! The frames of an open connection between nodes.
//!
//! ```text
//! [checksum, 0, id, kind, body]      request
//! [checksum, 1, id, body]            response
//! [checksum, 2, id, code, message]   error response
//! [checksum, 3, kind, body]          one-way message
//! [checksum, 4]                      keep-alive, when nothing else was sent for a while
//! [checksum, 5, code, message]       close, with the reason
//! ```
//!
//! The checksum, always a `uint 32`, is the CRC-32C of all bytes after it. Its initial value isn't 0 but
//! the session key of the direction plus the frame's number. So it detects not only changed frames, but
//! also missing and repeated ones, and those of another connection. Proxies and network cards can cause
//! all of these, and Raft messages have no other protection.
//!
//! A body is `bin`. Large parts of it aren't copied when it is sent, and a received body is a slice of
//! its frame.

use bytes::{BufMut, Bytes, BytesMut};

use super::fields::{Fields, malformed};
use super::refusal::{Refusal, RefusalCode};
use super::{Kind, PeerFrameError};
use crate::Pieces;
use crate::frame::{FRAME_LENGTH_BYTES, Segments, split_frame};
use klamm_model::cut_message;
use klamm_record::checksum::crc32c_append;

/// Parts of a body from this size on are separate buffers in a vectored write.
const OWN_PIECE_BYTES_MIN: usize = 4 * 1024;
/// Size of the array's marker and the checksum.
const CHECKSUM_END: usize = 6;
/// Size of the buffer that small frames share.
const SMALL_BYTES: usize = 16 * 1024;

const REQUEST: u8 = 0;
const ANSWER: u8 = 1;
const ERROR: u8 = 2;
const ONE_WAY: u8 = 3;
const KEEP_ALIVE: u8 = 4;
const CLOSE: u8 = 5;

/// A message between nodes. The body of a received one is a slice of its frame.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(missing_docs)] // The module describes the frames.
pub enum Message<B = Bytes> {
    Request {
        id: u64,
        kind: Kind,
        body: B,
    },
    Answer {
        /// The request's ID.
        id: u64,
        outcome: Result<B, CallError>,
    },
    OneWay {
        kind: Kind,
        body: B,
    },
    KeepAlive,
    Close(Refusal),
}

/// A message to send. Its body may be in several pieces.
pub type Outgoing = Message<Segments>;

/// The error response to a request.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{code}{}{message}", if message.is_empty() { "" } else { ": " })]
pub struct CallError {
    /// The reason, for programs.
    pub code: CallErrorCode,
    /// The reason in a single line. May be empty.
    pub message: String,
}

/// Why a request failed. The numbers are part of the protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[repr(u8)]
pub enum CallErrorCode {
    /// The request was executed, and failed.
    #[error("the request failed")]
    Failed = 0,
    /// The node doesn't serve this kind of request, at least not yet. The request had no effect.
    #[error("the node doesn't serve this kind of request")]
    NotServed = 1,
    /// Too many requests of this kind are in progress. The request had no effect.
    #[error("the node is processing too many requests of this kind")]
    Overloaded = 2,
    /// The body can't be read. The request had no effect.
    #[error("the node can't read the request")]
    Malformed = 3,
    /// The actor that served the request has ended. The request may have had an effect.
    #[error("the node lost the request")]
    Lost = 4,
}

impl CallErrorCode {
    fn from_number(number: u8) -> CallErrorCode {
        use CallErrorCode::*;
        let mut known = [NotServed, Overloaded, Malformed, Lost].into_iter();
        known.find(|code| *code as u8 == number).unwrap_or(Failed)
    }
}

impl CallError {
    /// An error with a message in a single line.
    pub fn new(code: CallErrorCode, message: impl Into<String>) -> CallError {
        CallError {
            code,
            message: message.into(),
        }
    }
}

impl Outgoing {
    /// The approximate memory that the message takes in a queue.
    pub fn bytes(&self) -> usize {
        const OVERHEAD_BYTES: usize = 32;
        OVERHEAD_BYTES
            + match self {
                Outgoing::Request { body, .. } | Outgoing::OneWay { body, .. } => body.len(),
                Outgoing::Answer { outcome, .. } => match outcome {
                    Ok(body) => body.len(),
                    Err(error) => error.message.len(),
                },
                Outgoing::KeepAlive | Outgoing::Close(_) => 0,
            }
    }
}

/// Encodes the frames of one direction. Small ones share a buffer.
#[derive(Debug)]
pub struct FrameWriter {
    checksums: Checksums,
    small: BytesMut,
    pieces: Pieces,
}

impl FrameWriter {
    /// `key` is the [session key](super::SessionKeys) of this direction.
    pub fn new(key: u32) -> FrameWriter {
        FrameWriter {
            checksums: Checksums(key),
            small: BytesMut::new(),
            pieces: Pieces::default(),
        }
    }

    /// Appends a message.
    pub fn put(&mut self, message: Outgoing) {
        match message {
            Outgoing::Request { id, kind, body } => self.frame(5, REQUEST, body, |head| {
                head.uint(id);
                head.uint(kind.0.into());
            }),
            Outgoing::Answer {
                id,
                outcome: Ok(body),
            } => self.frame(4, ANSWER, body, |head| head.uint(id)),
            Outgoing::Answer {
                id,
                outcome: Err(error),
            } => self.bare(5, ERROR, |head| {
                head.uint(id);
                head.uint(error.code as u64);
                head.str(cut_message(&error.message));
            }),
            Outgoing::OneWay { kind, body } => {
                self.frame(4, ONE_WAY, body, |head| head.uint(kind.0.into()));
            }
            Outgoing::KeepAlive => self.bare(2, KEEP_ALIVE, |_| {}),
            Outgoing::Close(refusal) => self.bare(4, CLOSE, |head| {
                head.uint(refusal.code as u64);
                head.str(cut_message(&refusal.message));
            }),
        }
    }

    /// The encoded frames, to be written to the socket.
    pub fn pieces(&mut self) -> &mut Pieces {
        self.pieces.push_bytes(self.small.split().freeze());
        &mut self.pieces
    }

    /// Appends a frame with a body.
    fn frame(&mut self, fields: u8, tag: u8, body: Segments, fill: impl FnOnce(&mut Head)) {
        let (start, seed) = self.begin(fields, tag, fill);
        Head(&mut self.small).bin_len(body.len());
        let head = start + FRAME_LENGTH_BYTES + CHECKSUM_END;
        let mut checksum = crc32c_append(seed, &self.small[head..]);
        for piece in body.pieces() {
            checksum = crc32c_append(checksum, piece);
        }
        self.close(start, checksum, body.len());
        for piece in body {
            if piece.len() < OWN_PIECE_BYTES_MIN {
                self.small.extend_from_slice(&piece);
            } else {
                self.pieces.push_bytes(self.small.split().freeze());
                self.pieces.push_bytes(piece);
            }
        }
    }

    /// Appends a frame without a body.
    fn bare(&mut self, fields: u8, tag: u8, fill: impl FnOnce(&mut Head)) {
        let (start, seed) = self.begin(fields, tag, fill);
        let head = start + FRAME_LENGTH_BYTES + CHECKSUM_END;
        let checksum = crc32c_append(seed, &self.small[head..]);
        self.close(start, checksum, 0);
    }

    /// Writes the fields before the body. Returns the frame's position and its checksum's initial value.
    fn begin(&mut self, fields: u8, tag: u8, fill: impl FnOnce(&mut Head)) -> (usize, u32) {
        if self.small.capacity() - self.small.len() < SMALL_BYTES / 4 {
            self.small.reserve(SMALL_BYTES);
        }
        let start = self.small.len();
        self.small.extend_from_slice(&[0; FRAME_LENGTH_BYTES]);
        let array = rmp::Marker::FixArray(fields).to_u8();
        let number = rmp::Marker::U32.to_u8();
        self.small.extend_from_slice(&[array, number, 0, 0, 0, 0]);
        let mut head = Head(&mut self.small);
        head.uint(tag.into());
        fill(&mut head);
        (start, self.checksums.next())
    }

    /// Fills in the checksum and the length, which includes a body that is still to be appended.
    fn close(&mut self, start: usize, checksum: u32, body_bytes: usize) {
        let length = self.small.len() - start - FRAME_LENGTH_BYTES + body_bytes;
        // The sender has already refused messages above the largest frame size.
        let length = u32::try_from(length).unwrap_or(u32::MAX);
        let checksum_at = start + FRAME_LENGTH_BYTES + CHECKSUM_END - 4;
        self.small[start..start + FRAME_LENGTH_BYTES].copy_from_slice(&length.to_be_bytes());
        self.small[checksum_at..checksum_at + 4].copy_from_slice(&checksum.to_be_bytes());
    }
}

/// Writes the small fields of a frame. Writing to memory can't fail.
struct Head<'a>(&'a mut BytesMut);

impl Head<'_> {
    fn uint(&mut self, value: u64) {
        let _ = rmp::encode::write_uint(&mut self.0.writer(), value);
    }

    fn str(&mut self, text: &str) {
        let _ = rmp::encode::write_str(&mut self.0.writer(), text);
    }

    fn bin_len(&mut self, len: usize) {
        let len = u32::try_from(len).unwrap_or(u32::MAX);
        let _ = rmp::encode::write_bin_len(&mut self.0.writer(), len);
    }
}

/// Decodes the frames of one direction.
#[derive(Debug)]
pub struct FrameReader {
    checksums: Checksums,
    bytes_max: usize,
}

impl FrameReader {
    /// `key` is the [session key](super::SessionKeys) of this direction, `bytes_max` the largest frame
    /// size.
    pub fn new(key: u32, bytes_max: usize) -> FrameReader {
        FrameReader {
            checksums: Checksums(key),
            bytes_max,
        }
    }

    /// Removes one message from the front of `buffer`. `None` if more bytes are needed.
    pub fn next(&mut self, buffer: &mut BytesMut) -> Result<Option<Message>, PeerFrameError> {
        let Some(frame) = split_frame(buffer, self.bytes_max)? else {
            return Ok(None);
        };
        let (mut fields, count) = Fields::of(&frame)?;
        let checksum = fields.fixed_u32("checksum")?;
        if crc32c_append(self.checksums.next(), fields.rest()) != checksum {
            return Err(PeerFrameError::Checksum);
        }
        let tag: u8 = fields.int("tag")?;
        let message = match (tag, count) {
            (REQUEST, 5) => Message::Request {
                id: fields.int::<i64>("id")? as u64,
                kind: Kind(fields.int("kind")?),
                body: frame.slice_ref(fields.bin("body")?),
            },
            (ANSWER, 4) => Message::Answer {
                id: fields.int::<i64>("id")? as u64,
                outcome: Ok(frame.slice_ref(fields.bin("body")?)),
            },
            (ERROR, 5) => Message::Answer {
                id: fields.int::<i64>("id")? as u64,
                outcome: Err(CallError {
                    code: CallErrorCode::from_number(fields.int("code")?),
                    message: fields.str("message")?.to_owned(),
                }),
            },
            (ONE_WAY, 4) => Message::OneWay {
                kind: Kind(fields.int("kind")?),
                body: frame.slice_ref(fields.bin("body")?),
            },
            (KEEP_ALIVE, 2) => Message::KeepAlive,
            (CLOSE, 4) => Message::Close(Refusal {
                code: RefusalCode::from_number(fields.int("code")?),
                message: fields.str("message")?.to_owned(),
            }),
            _ => return Err(malformed("unknown message type")),
        };
        fields.end()?;
        Ok(Some(message))
    }
}

/// The initial values of the checksums in one direction: the next frame's value.
#[derive(Debug)]
struct Checksums(u32);

impl Checksums {
    fn next(&mut self) -> u32 {
        let seed = self.0;
        self.0 = self.0.wrapping_add(1);
        seed
    }
}
