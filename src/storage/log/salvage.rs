//! Finds the valid batches in a segment that may be damaged anywhere. No length in it is trusted with memory.

use std::io::{self, IoSlice};
use std::ops::Range;

use super::scan::check_header;
use super::segment::OffsetPosition;
use crate::fs::{File, is_unreadable};
use klamm_record::BatchHeader;
use klamm_record::checksum::crc32c_append;

/// How much is read at once.
const WINDOW_BYTES: u64 = 256 << 10;
/// The unit in which a disk fails to read.
const BLOCK_BYTES: usize = 4 << 10;
const MAGIC_AT: usize = 16;
pub(super) const HEADER_BYTES: u64 = BatchHeader::LEN as u64;

/// Where bytes come from, and what becomes of a block that the disk can't read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reads {
    /// Through the page cache. Such a block is an error.
    Strict,
    /// Through the page cache. Such a block reads as garbage.
    Any,
    /// Past the page cache. Such a block reads as garbage.
    Disk,
}

/// Reads a segment's file at any position, through a buffer.
pub(super) struct Salvager<'a> {
    file: &'a dyn File,
    pub len: u64,
    /// The end of the last block that the disk has failed to read, or 0.
    pub unreadable_to: u64,
    reads: Reads,
    window: Vec<u8>,
    window_at: u64,
}

impl<'a> Salvager<'a> {
    pub fn new(file: &'a dyn File, reads: Reads) -> io::Result<Salvager<'a>> {
        Ok(Salvager {
            file,
            len: file.len()?,
            unreadable_to: 0,
            reads,
            window: Vec::new(),
            window_at: 0,
        })
    }

    /// The bytes from `position` on: at least a header's, unless the file ends before.
    fn at(&mut self, position: u64) -> io::Result<&[u8]> {
        let position = position.min(self.len);
        let needed = (position + HEADER_BYTES).min(self.len);
        if position < self.window_at || needed > self.window_at + self.window.len() as u64 {
            self.load(position - position % BLOCK_BYTES as u64)?;
        }
        Ok(&self.window[(position - self.window_at) as usize..])
    }

    /// If the file has shrunk meanwhile, the rest reads as zeros.
    fn load(&mut self, from: u64) -> io::Result<()> {
        self.window = vec![0; (self.len - from).min(WINDOW_BYTES) as usize];
        self.window_at = from;
        let read = |buffer: &mut [u8], position| match self.reads {
            Reads::Strict | Reads::Any => self.file.read_at(buffer, position),
            Reads::Disk => self.file.read_at_uncached(buffer, position),
        };
        let Err(error) = read(&mut self.window, from) else {
            return Ok(());
        };
        if self.reads == Reads::Strict || !is_unreadable(&error) {
            return Err(error);
        }
        let positions = (from..).step_by(BLOCK_BYTES);
        for (block, position) in self.window.chunks_mut(BLOCK_BYTES).zip(positions) {
            if read(block, position).is_err() {
                block.fill(0xa5);
                self.unreadable_to = self.unreadable_to.max(position + block.len() as u64);
            }
        }
        Ok(())
    }

    fn for_chunks(
        &mut self,
        range: Range<u64>,
        mut each: impl FnMut(u64, &[u8]),
    ) -> io::Result<()> {
        let (mut position, end) = (range.start, range.end.min(self.len));
        while position < end {
            let bytes = self.at(position)?;
            let bytes = &bytes[..bytes.len().min((end - position) as usize)];
            each(position, bytes);
            position += bytes.len() as u64;
        }
        Ok(())
    }

    /// As much of the range as the file has.
    pub fn read(&mut self, range: Range<u64>) -> io::Result<Vec<u8>> {
        let mut all = Vec::new();
        self.for_chunks(range, |_, bytes| all.extend_from_slice(bytes))?;
        Ok(all)
    }

    /// The position after the last byte of the range that isn't zero, or else the range's start.
    pub fn end_of_data(&mut self, range: Range<u64>) -> io::Result<u64> {
        let mut end = range.start;
        self.for_chunks(range, |position, bytes| {
            if let Some(last) = bytes.iter().rposition(|byte| *byte != 0) {
                end = position + last as u64 + 1;
            }
        })?;
        Ok(end)
    }

    pub fn has_only_zeros_from(&mut self, position: u64) -> io::Result<bool> {
        for from in (position..self.len).step_by(BLOCK_BYTES) {
            if self.end_of_data(from..from + BLOCK_BYTES as u64)? > from {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// The checksum that a batch in this range should have.
    pub fn checksum(&mut self, batch: Range<u64>) -> io::Result<u32> {
        let mut crc = 0;
        let covered = batch.start + BatchHeader::CRC_FROM as u64..batch.end;
        self.for_chunks(covered, |_, bytes| crc = crc32c_append(crc, bytes))?;
        Ok(crc)
    }

    /// The header at a position, if it can be decoded.
    pub fn header(&mut self, position: u64) -> io::Result<Option<BatchHeader>> {
        Ok(BatchHeader::decode(self.at(position)?).ok())
    }

    /// Whether the batch at `at` is valid with this header.
    pub fn is_valid(&mut self, at: OffsetPosition, header: &BatchHeader) -> io::Result<bool> {
        let left = self.len.saturating_sub(at.position);
        Ok(check_header(header, at.offset, left).is_ok()
            && self.checksum(at.position..at.position + header.size() as u64)? == header.crc)
    }

    /// The header of the batch at `at`, if that is valid.
    pub fn batch(&mut self, at: OffsetPosition) -> io::Result<Option<BatchHeader>> {
        match self.header(at.position)? {
            Some(header) if self.is_valid(at, &header)? => Ok(Some(header)),
            _ => Ok(None),
        }
    }

    /// The first valid batch after the invalid one at `bad`.
    pub fn next_valid(&mut self, bad: OffsetPosition) -> io::Result<Option<OffsetPosition>> {
        let claimed = self.header(bad.position)?;
        let claimed = claimed.filter(|header| header.base_offset == bad.offset);
        let offsets = bad.offset.0 + 1..=bad.offset.0.saturating_add(i32::MAX.into());
        let mut from = bad.position + HEADER_BYTES;
        while let Some((position, header)) = self.next_header(from)? {
            from = position + 1;
            let offset = header.base_offset;
            let at = OffsetPosition { offset, position };
            if !offsets.contains(&offset.0) || !self.is_valid(at, &header)? {
                continue;
            }
            // A record's value may be a batch. One within the invalid batch counts only if that has a wrong length.
            match claimed.filter(|outer| position < bad.position + outer.size() as u64) {
                Some(outer)
                    if outer.next_offset() != offset
                        || self.checksum(bad.position..position)? != outer.crc => {}
                _ => return Ok(Some(at)),
            }
        }
        Ok(None)
    }

    /// The first bytes from `from` on that look like a header.
    fn next_header(&mut self, mut from: u64) -> io::Result<Option<(u64, BatchHeader)>> {
        while from + HEADER_BYTES <= self.len {
            for bytes in self.at(from)?.windows(BatchHeader::LEN) {
                if let Some(Ok(header)) = (bytes[MAGIC_AT] == 2).then(|| BatchHeader::decode(bytes))
                {
                    return Ok(Some((from, header)));
                }
                from += 1;
            }
        }
        Ok(None)
    }
}

/// Copies a range to the start of another file, without a sync. Blocks that the disk can't read become garbage.
pub(crate) fn copy_readable(from: &dyn File, range: Range<u64>, to: &dyn File) -> io::Result<()> {
    let mut from = Salvager::new(from, Reads::Any)?;
    for start in range.clone().step_by(WINDOW_BYTES as usize) {
        let bytes = from.read(start..range.end.min(start + WINDOW_BYTES))?;
        to.write_vectored_at(&[IoSlice::new(&bytes)], start - range.start)?;
    }
    Ok(())
}

/// A whole file, and the position of the last block that the disk can't read. Such blocks become garbage.
pub(crate) fn read_readable(file: &dyn File) -> io::Result<(Vec<u8>, Option<usize>)> {
    let mut salvager = Salvager::new(file, Reads::Any)?;
    let content = salvager.read(0..salvager.len)?;
    let last_unreadable = (salvager.unreadable_to as usize).checked_sub(1);
    Ok((content, last_unreadable.map(|at| at - at % BLOCK_BYTES)))
}
