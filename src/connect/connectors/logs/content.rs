//! [`Content`]: the bytes of an open file, decompressed if necessary. [`Mark`]: a position that recognises its file.

use std::io::{self, Read};
use std::sync::Arc;

use crc32c::crc32c;

use super::charset::Charset;
use super::disk::{OpenFile, Stat};
use super::names::Compression;

/// How many bytes each checksum of a [`Mark`] covers. Stored offsets depend on it.
pub const MARK_BYTES: usize = 1024;
/// How much is read at a time in search of the end.
const SKIP_BYTES: usize = 1 << 20;

/// A position, with checksums of the first and the last bytes before it. The default is the beginning of any file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Mark {
    pub position: u64,
    pub head: u32,
    pub tail: u32,
}

impl Mark {
    /// `head` is the beginning of the file, and `before` ends at the position. Both may be longer than necessary.
    pub fn new(position: u64, head: &[u8], before: &[u8]) -> Mark {
        let len = Mark::covered(position);
        Mark {
            position,
            head: crc32c(&head[..len.min(head.len())]),
            tail: crc32c(&before[before.len().saturating_sub(len)..]),
        }
    }

    /// How many bytes the checksums cover at this position.
    pub fn covered(position: u64) -> usize {
        position.min(MARK_BYTES as u64) as usize
    }

    /// Whether the marked file begins with these bytes.
    pub fn has_head(&self, head: &[u8]) -> bool {
        let covered = head.get(..Mark::covered(self.position));
        covered.is_some_and(|bytes| crc32c(bytes) == self.head)
    }
}

pub struct Content {
    file: Arc<dyn OpenFile>,
    decompressor: Option<Decompressor>,
}

impl Content {
    pub fn new(file: Arc<dyn OpenFile>, compression: Option<Compression>) -> io::Result<Content> {
        let decompressor = compression.map(|it| Decompressor::new(&file, it));
        Ok(Content {
            decompressor: decompressor.transpose()?,
            file,
        })
    }

    pub fn is_compressed(&self) -> bool {
        self.decompressor.is_some()
    }

    pub fn stat(&self) -> io::Result<Stat> {
        self.file.stat()
    }

    /// Returns fewer bytes only at the end. In a compressed file, going back means starting again.
    pub fn read(&mut self, start: u64, len: usize) -> io::Result<Vec<u8>> {
        if let Some(decompressor) = &mut self.decompressor {
            if start < decompressor.window_start {
                *decompressor = Decompressor::new(&self.file, decompressor.compression)?;
            }
            return decompressor.read(start, len);
        }
        let (mut bytes, mut filled) = (vec![0; len], 0);
        while filled < len {
            match self
                .file
                .read_at(&mut bytes[filled..], start + filled as u64)?
            {
                0 => break,
                count => filled += count,
            }
        }
        bytes.truncate(filled);
        Ok(bytes)
    }

    /// The first [`MARK_BYTES`].
    pub fn head(&mut self) -> io::Result<Vec<u8>> {
        match &self.decompressor {
            Some(decompressor) => Ok(decompressor.head.clone()),
            None => self.read(0, MARK_BYTES),
        }
    }

    /// `None` if the content ends before the position.
    pub fn mark_at(&mut self, position: u64) -> io::Result<Option<Mark>> {
        let len = Mark::covered(position);
        let before = self.read(position - len as u64, len)?;
        let head = self.head()?;
        Ok((before.len() == len).then(|| Mark::new(position, &head, &before)))
    }

    /// Whether this is the content in which the mark was made, or a continuation of it.
    pub fn contains(&mut self, mark: &Mark) -> io::Result<bool> {
        Ok(mark.has_head(&self.head()?) && self.mark_at(mark.position)? == Some(*mark))
    }

    /// Where the text of an uncompressed file of this size ends. The rest is NULs, which may yet be overwritten.
    pub fn text_end(&mut self, size: u64, charset: Charset) -> io::Result<u64> {
        let (mut end, mut step) = (size, 2);
        while end > 0 {
            let start = end.saturating_sub(step as u64) & !1;
            let bytes = self.read(start, (end - start) as usize)?;
            match charset.unpadded_len(&bytes) {
                _ if start + (bytes.len() as u64) < end => return Err(changed()),
                0 => (end, step) = (start, SKIP_BYTES.min(step * 16)),
                len if len == bytes.len() => break,
                _ => return Ok(start + charset.of_file(&self.head()?).unpadded_len(&bytes) as u64),
            }
        }
        Ok(end)
    }

    /// The mark at the end of the text. A compressed file has to be read whole for it, and its padding counts.
    pub fn end(&mut self, charset: Charset) -> io::Result<Mark> {
        let mut end = 0;
        if self.is_compressed() {
            loop {
                let start = end - Mark::covered(end) as u64;
                let len = self.read(start, SKIP_BYTES)?.len();
                end = start + len as u64;
                if len < SKIP_BYTES {
                    break;
                }
            }
        } else {
            end = self.text_end(self.stat()?.size, charset)?;
        }
        self.mark_at(end)?.ok_or_else(changed)
    }
}

/// The error for a file that was replaced or truncated during an operation, which is repeated after the next scan.
pub fn changed() -> io::Error {
    io::ErrorKind::NotFound.into()
}

struct Decompressor {
    compression: Compression,
    decoder: Box<dyn Read + Send>,
    head: Vec<u8>,
    /// The bytes from the start of the last read to the decoder's position.
    window: Vec<u8>,
    window_start: u64,
}

impl Decompressor {
    fn new(file: &Arc<dyn OpenFile>, compression: Compression) -> io::Result<Decompressor> {
        let input = Sequential {
            file: file.clone(),
            position: 0,
        };
        let mut decoder: Box<dyn Read + Send> = match compression {
            Compression::Gzip => Box::new(flate2::read::MultiGzDecoder::new(input)),
            Compression::Zstd => Box::new(zstd::Decoder::new(input)?),
            Compression::Unsupported => return Err(io::ErrorKind::Unsupported.into()),
        };
        let mut head = Vec::new();
        (&mut decoder)
            .take(MARK_BYTES as u64)
            .read_to_end(&mut head)?;
        Ok(Decompressor {
            compression,
            decoder,
            window: head.clone(),
            head,
            window_start: 0,
        })
    }

    fn read(&mut self, start: u64, len: usize) -> io::Result<Vec<u8>> {
        let passed = (start - self.window_start).min(self.window.len() as u64);
        self.window.drain(..passed as usize);
        self.window_start += passed;
        let mut gap = (&mut self.decoder).take(start - self.window_start);
        self.window_start += io::copy(&mut gap, &mut io::sink())?;
        let missing = len.saturating_sub(self.window.len());
        (&mut self.decoder)
            .take(missing as u64)
            .read_to_end(&mut self.window)?;
        Ok(self.window[..len.min(self.window.len())].to_vec())
    }
}

struct Sequential {
    file: Arc<dyn OpenFile>,
    position: u64,
}

impl Read for Sequential {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.file.read_at(buffer, self.position)?;
        self.position += count as u64;
        Ok(count)
    }
}
