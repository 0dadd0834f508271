//! The codecs for a batch's records, in the framings that Kafka's clients use.
//!
//! - gzip: a gzip stream. Several members are read as one stream, as in Java.
//! - snappy: the framing of xerial's snappy-java: magic, version, then blocks, each with its length.
//!   A block without framing is read too, since some clients send it.
//! - lz4: the LZ4 frame format with independent blocks of 64 KiB, without checksums of the content
//!   (the batch has one).
//! - zstd: a zstd frame.
//!
//! Decompression fails as soon as the output exceeds the caller's limit, and a codec's own memory is
//! limited too. Each thread keeps its zstd contexts, since creating one costs more than compressing
//! 16 KiB with it. Large contexts are freed.

use std::cell::RefCell;
use std::io::{self, Read, Write};

use bytes::Bytes;
use zstd::zstd_safe::{DCtx, DParameter, ResetDirective};

use super::{Codec, RecordError};

const GZIP_LEVEL: i32 = 6;
/// Includes the compression method, of which there is only one.
const GZIP_MAGIC: &[u8] = &[0x1f, 0x8b, 8];
/// Level 1 compresses lines of text nearly as well as Kafka's default of 3, in half the time.
const ZSTD_LEVEL: i32 = 1;
/// That level finds no repetitions that are further apart.
const ZSTD_WINDOW_BYTES: usize = 512 << 10;
/// The maximum window of a zstd frame, as a power of 2. Levels 20 to 22 of the reference implementation need it, and
/// Kafka's clients read no larger one. The decoder reserves this memory, but uses only as much as the records fill.
const ZSTD_WINDOW_LOG_MAX: u32 = 27;
/// The maximum size of a zstd context that a thread keeps. It is enough for all levels up to 19.
const ZSTD_CONTEXT_BYTES_KEPT: usize = 16 << 20;
/// Kafka's default level. As in Kafka it selects the fast method, and all other levels select LZ4 HC.
const LZ4_LEVEL: i32 = 9;
/// The block size of snappy-java.
const XERIAL_BLOCK_BYTES: usize = 32 * 1024;
const XERIAL_MAGIC: &[u8] = &[0x82, b'S', b'N', b'A', b'P', b'P', b'Y', 0];
/// Magic, version and minimum compatible version. Concatenated streams have another header between two blocks.
const XERIAL_HEADER_BYTES: usize = 16;
/// The maximum expansion of a snappy element: 3 bytes encode a copy of 64 bytes.
const SNAPPY_EXPANSION_MAX: usize = 22;
const LZ4_BLOCK_BYTES: usize = 64 * 1024;
/// Magic, flags (version 1, independent blocks, no checksums), block size (64 KiB), and the header's checksum.
const LZ4_HEADER: &[u8] = &[0x04, 0x22, 0x4d, 0x18, 0x60, 0x40, 0x82];
/// The position of an LZ4 frame's flags, and the flag for independent blocks.
const LZ4_FLAGS_AT: usize = 4;
const LZ4_INDEPENDENT: u8 = 1 << 5;
/// The flag in a block's length for an uncompressed block.
const LZ4_STORED: u32 = 1 << 31;
/// The number of bytes that are decompressed at once.
const CHUNK_BYTES: usize = 64 * 1024;

thread_local! {
    /// The compressor and its level.
    static ZSTD_COMPRESSOR: RefCell<Option<(i32, zstd::bulk::Compressor<'static>)>> =
        const { RefCell::new(None) };
    static ZSTD_DECOMPRESSOR: RefCell<DCtx<'static>> = RefCell::new(DCtx::create());
}

/// A codec with its level.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Compression {
    /// The codec. `None` and snappy have no levels.
    pub codec: Codec,
    /// The codec's own number for a level. `None` selects the level of [`BatchBuilder`](crate::BatchBuilder).
    pub level: Option<i32>,
}

impl Compression {
    /// A record can't be split, so a large record gets the level with which Kafka's clients have fitted it into its topic.
    pub(super) fn for_one_record(codec: Codec, bytes: usize) -> Compression {
        let level = (codec == Codec::Zstd && bytes > ZSTD_WINDOW_BYTES)
            .then_some(zstd::DEFAULT_COMPRESSION_LEVEL);
        Compression { codec, level }
    }
}

impl From<Codec> for Compression {
    fn from(codec: Codec) -> Compression {
        Compression { codec, level: None }
    }
}

fn failed(error: impl std::fmt::Display) -> RecordError {
    RecordError::Compression(error.to_string())
}

fn too_much(bytes_max: usize) -> RecordError {
    RecordError::Expands { bytes_max }
}

/// Converts a decoder's error. [`SnappyReader`] uses `FileTooLarge` for blocks that exceed the limit.
fn unreadable(error: io::Error, bytes_max: usize) -> RecordError {
    match error.kind() {
        io::ErrorKind::FileTooLarge => too_much(bytes_max),
        _ => failed(error),
    }
}

/// Whether the blocks of an LZ4 frame depend on each other. Kafka's consumers can't read such frames.
pub(super) fn has_linked_blocks(frame: &[u8]) -> bool {
    let flags = frame.get(LZ4_FLAGS_AT);
    flags.is_some_and(|flags| flags & LZ4_INDEPENDENT == 0)
}

/// Appends the compressed `records` to `out`.
pub(super) fn compress(
    how: impl Into<Compression>,
    records: &[u8],
    out: &mut Vec<u8>,
) -> Result<(), RecordError> {
    let Compression { codec, level } = how.into();
    match codec {
        Codec::None => out.extend_from_slice(records),
        Codec::Gzip => {
            let level = level.filter(|level| (0..=9).contains(level));
            let level = flate2::Compression::new(level.unwrap_or(GZIP_LEVEL) as u32);
            let mut encoder = flate2::write::GzEncoder::new(out, level);
            encoder.write_all(records).map_err(failed)?;
            encoder.finish().map_err(failed)?;
        }
        Codec::Snappy => compress_xerial(records, out)?,
        Codec::Lz4 => compress_lz4(level.unwrap_or(LZ4_LEVEL), records, out)?,
        Codec::Zstd => compress_zstd(level.unwrap_or(ZSTD_LEVEL), records, out)?,
    }
    Ok(())
}

fn compress_zstd(level: i32, records: &[u8], out: &mut Vec<u8>) -> Result<(), RecordError> {
    ZSTD_COMPRESSOR.with(|slot| {
        let mut slot = slot.borrow_mut();
        let kept = slot.take().filter(|(its_level, _)| *its_level == level);
        let mut compressor = match kept {
            Some((_, compressor)) => compressor,
            None => zstd::bulk::Compressor::new(level).map_err(failed)?,
        };
        let from = out.len();
        out.resize(from + zstd::zstd_safe::compress_bound(records.len()), 0);
        let written = compressor.compress_to_buffer(records, &mut out[from..]);
        out.truncate(from + written.map_err(failed)?);
        if compressor.context_mut().sizeof() <= ZSTD_CONTEXT_BYTES_KEPT {
            *slot = Some((level, compressor));
        }
        Ok(())
    })
}

fn compress_xerial(records: &[u8], out: &mut Vec<u8>) -> Result<(), RecordError> {
    out.extend_from_slice(XERIAL_MAGIC);
    out.extend_from_slice(&1u32.to_be_bytes());
    out.extend_from_slice(&1u32.to_be_bytes());
    let mut encoder = snap::raw::Encoder::new();
    for block in records.chunks(XERIAL_BLOCK_BYTES) {
        let length_at = out.len();
        let from = length_at + 4;
        out.resize(from + snap::raw::max_compress_len(block.len()), 0);
        let written = encoder.compress(block, &mut out[from..]).map_err(failed)?;
        out.truncate(from + written);
        out[length_at..from].copy_from_slice(&(written as u32).to_be_bytes());
    }
    Ok(())
}

fn compress_lz4(level: i32, records: &[u8], out: &mut Vec<u8>) -> Result<(), RecordError> {
    out.extend_from_slice(LZ4_HEADER);
    let mut table = lz4_flex::block::CompressTable::small();
    for block in records.chunks(LZ4_BLOCK_BYTES) {
        let length_at = out.len();
        let from = length_at + 4;
        let bound = lz4_flex::block::get_maximum_output_size(block.len());
        out.resize(from + bound, 0);
        let room = &mut out[from..];
        let written = match level {
            LZ4_LEVEL => lz4_flex::block::compress_into_with_table(block, room, &mut table)
                .map_err(failed)?,
            level => {
                let mode = lz4::block::CompressionMode::HIGHCOMPRESSION(level);
                lz4::block::compress_to_buffer(block, Some(mode), false, room).map_err(failed)?
            }
        };
        let length = if written < block.len() {
            out.truncate(from + written);
            written as u32
        } else {
            out.truncate(from);
            out.extend_from_slice(block);
            block.len() as u32 | LZ4_STORED
        };
        out[length_at..from].copy_from_slice(&length.to_le_bytes());
    }
    // The end mark.
    out.extend_from_slice(&0u32.to_le_bytes());
    Ok(())
}

/// Decompresses all records. Fails if they have more than `records_bytes_max` bytes.
pub fn decompress(
    codec: Codec,
    payload: &Bytes,
    records_bytes_max: usize,
) -> Result<Bytes, RecordError> {
    if codec == Codec::None {
        return Ok(payload.clone());
    }
    let mut records = Vec::with_capacity((payload.len() * 4).min(records_bytes_max));
    with_reader(codec, payload, records_bytes_max, |reader| {
        let bytes_max = records_bytes_max as u64;
        reader
            .take(bytes_max + 1)
            .read_to_end(&mut records)
            .map_err(|error| unreadable(error, records_bytes_max))
    })?;
    if records.len() > records_bytes_max {
        return Err(too_much(records_bytes_max));
    }
    // The records may be kept for long, and the unused capacity with them.
    records.shrink_to_fit();
    Ok(records.into())
}

/// Calls `read` with the decompressed records as a stream: only the codec's window and a chunk are in memory.
/// `read` must check `records_bytes_max` itself, as [`Chunks`] does.
pub(super) fn with_reader<T>(
    codec: Codec,
    payload: &[u8],
    records_bytes_max: usize,
    read: impl FnOnce(&mut dyn Read) -> Result<T, RecordError>,
) -> Result<T, RecordError> {
    match codec {
        Codec::None => read(&mut &payload[..]),
        Codec::Gzip => read(&mut GzipReader::new(payload)),
        Codec::Snappy => read(&mut SnappyReader::new(payload, records_bytes_max)),
        Codec::Lz4 => read(&mut lz4_flex::frame::FrameDecoder::new(payload)),
        Codec::Zstd => ZSTD_DECOMPRESSOR.with(|context| {
            let mut context = context.borrow_mut();
            let reset = context.reset(ResetDirective::SessionOnly);
            let limit = DParameter::WindowLogMax(ZSTD_WINDOW_LOG_MAX);
            reset
                .and_then(|_| context.set_parameter(limit))
                .map_err(|code| failed(zstd::zstd_safe::get_error_name(code)))?;
            let mut decoder = zstd::stream::read::Decoder::with_context(payload, &mut context);
            let result = read(&mut decoder);
            drop(decoder);
            if context.sizeof() > ZSTD_CONTEXT_BYTES_KEPT {
                *context = DCtx::create();
            }
            result
        }),
    }
}

/// Reads all members of a gzip stream. Ignores bytes after the last member, as Java does.
struct GzipReader<'a> {
    member: flate2::bufread::GzDecoder<&'a [u8]>,
}

impl<'a> GzipReader<'a> {
    fn new(payload: &'a [u8]) -> Self {
        let member = flate2::bufread::GzDecoder::new(payload);
        GzipReader { member }
    }
}

impl Read for GzipReader<'_> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        loop {
            let read = self.member.read(out)?;
            let rest = *self.member.get_ref();
            if read > 0 || out.is_empty() || !rest.starts_with(GZIP_MAGIC) {
                return Ok(read);
            }
            self.member = flate2::bufread::GzDecoder::new(rest);
        }
    }
}

/// Reads a sequence of snappy blocks.
struct SnappyReader<'a> {
    rest: &'a [u8],
    framing: SnappyFraming,
    block: Vec<u8>,
    at: usize,
    block_bytes_max: usize,
}

enum SnappyFraming {
    Xerial,
    /// The whole payload is one block.
    Bare,
}

impl<'a> SnappyReader<'a> {
    fn new(payload: &'a [u8], block_bytes_max: usize) -> Self {
        let framed = payload.starts_with(XERIAL_MAGIC) && payload.len() >= XERIAL_HEADER_BYTES;
        let (framing, from) = match framed {
            true => (SnappyFraming::Xerial, XERIAL_HEADER_BYTES),
            false => (SnappyFraming::Bare, 0),
        };
        SnappyReader {
            rest: &payload[from..],
            framing,
            block: Vec::new(),
            at: 0,
            block_bytes_max,
        }
    }

    fn next_block(&mut self) -> io::Result<()> {
        let invalid = |what: String| io::Error::new(io::ErrorKind::InvalidData, what);
        let block = match self.framing {
            SnappyFraming::Bare => std::mem::take(&mut self.rest),
            SnappyFraming::Xerial => {
                if self.rest.starts_with(XERIAL_MAGIC) && self.rest.len() >= XERIAL_HEADER_BYTES {
                    self.rest = &self.rest[XERIAL_HEADER_BYTES..];
                    return Ok(());
                }
                let truncated = || invalid("a snappy block is incomplete".into());
                let (length, rest) = self.rest.split_first_chunk::<4>().ok_or_else(truncated)?;
                let length = u32::from_be_bytes(*length) as usize;
                let (block, rest) = rest.split_at_checked(length).ok_or_else(truncated)?;
                self.rest = rest;
                block
            }
        };
        // The decoder doesn't check the length that a block declares.
        let length = snap::raw::decompress_len(block)?;
        if length > block.len() * SNAPPY_EXPANSION_MAX + 64 {
            return Err(invalid(format!(
                "a snappy block claims to have {length} bytes"
            )));
        }
        if length > self.block_bytes_max {
            return Err(io::ErrorKind::FileTooLarge.into());
        }
        self.block.resize(length, 0);
        snap::raw::Decoder::new().decompress(block, &mut self.block)?;
        self.at = 0;
        Ok(())
    }
}

impl Read for SnappyReader<'_> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        while self.at == self.block.len() {
            if self.rest.is_empty() {
                return Ok(0);
            }
            self.next_block()?;
        }
        let read = (&self.block[self.at..]).read(out)?;
        self.at += read;
        Ok(read)
    }
}

/// Decompressed records in chunks, up to a limit.
pub(super) struct Chunks<'a> {
    reader: &'a mut dyn Read,
    chunk: Vec<u8>,
    at: usize,
    end: usize,
    /// The number of bytes before this chunk.
    before: usize,
    bytes_max: usize,
}

impl<'a> Chunks<'a> {
    pub(super) fn new(reader: &'a mut dyn Read, bytes_max: usize) -> Self {
        Chunks {
            reader,
            chunk: vec![0; CHUNK_BYTES],
            at: 0,
            end: 0,
            before: 0,
            bytes_max,
        }
    }

    /// The number of bytes that were taken.
    pub(super) fn taken(&self) -> usize {
        self.before + self.at
    }

    /// Returns the rest of the chunk, or the next one. It is empty at the end of the records.
    pub(super) fn fill(&mut self) -> Result<&[u8], RecordError> {
        if self.at == self.end {
            self.before += self.end;
            self.at = 0;
            self.end = 0;
            let read = self.reader.read(&mut self.chunk);
            self.end = read.map_err(|error| unreadable(error, self.bytes_max))?;
            if self.before + self.end > self.bytes_max {
                return Err(too_much(self.bytes_max));
            }
        }
        Ok(&self.chunk[self.at..self.end])
    }

    /// Takes bytes that [`Chunks::fill`] has returned.
    pub(super) fn take(&mut self, bytes: usize) {
        self.at = self.end.min(self.at + bytes);
    }
}

#[cfg(test)]
mod tests;
