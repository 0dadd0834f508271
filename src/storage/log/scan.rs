//! Scans the batches of a segment's file.

use std::io;
use std::path::Path;

use super::LogError;
use super::segment::OffsetPosition;
use crate::fs::File;
use klamm_model::{Offset, plural};
use klamm_record::BatchHeader;

/// How much is read at once.
const CHUNK_BYTES: usize = 64 * 1024;

/// The limit for decompressing a batch of the log, which is that of Kafka's format. The leader
/// applied a stricter one before it appended the batch.
pub(super) const RECORDS_BYTES_MAX: usize = i32::MAX as usize;

/// The next result of a scan.
#[derive(Debug)]
pub(super) enum Step {
    Batch {
        position: u64,
        header: BatchHeader,
    },
    /// The file ends after the last batch.
    End,
    /// Only zeros follow. They were preallocated for later batches.
    Zeros,
    /// The data at `position` isn't the expected batch.
    Bad {
        position: u64,
        reason: String,
    },
}

/// How much of each batch is checked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Check {
    /// The header and its place. The records aren't read.
    Headers,
    Checksums,
}

/// Reads the batches of a file in order. Each must start where the previous one ends, with the next
/// offset.
pub(super) struct Scanner<'a> {
    file: &'a dyn File,
    check: Check,
    position: u64,
    /// The end of the file, or of the part to scan.
    end: u64,
    /// The next batch's base offset.
    expected: Offset,
    buffer: Vec<u8>,
    /// How many bytes of the buffer are valid.
    filled: usize,
    /// The position of the buffer's first byte in the file.
    buffer_at: u64,
}

impl OffsetPosition {
    /// Scans `file` from here, where a batch with this offset must be, up to the position `end`.
    pub fn scanner<'a>(&self, file: &'a dyn File, end: u64, check: Check) -> Scanner<'a> {
        Scanner {
            file,
            check,
            position: self.position,
            end,
            expected: self.offset,
            buffer: Vec::new(),
            filled: 0,
            buffer_at: self.position,
        }
    }
}

impl Scanner<'_> {
    /// The next batch's position.
    pub fn position(&self) -> u64 {
        self.position
    }

    /// The next batch's base offset.
    pub fn expected(&self) -> Offset {
        self.expected
    }

    /// The next batch's position and base offset.
    pub fn here(&self) -> OffsetPosition {
        OffsetPosition {
            offset: self.expected,
            position: self.position,
        }
    }

    pub fn next(&mut self) -> io::Result<Step> {
        let position = self.position;
        let left = self.end - position;
        let bad = |reason: String| Ok(Step::Bad { position, reason });
        if left == 0 {
            return Ok(Step::End);
        }
        let head = self.bytes(BatchHeader::LEN.min(usize::try_from(left).unwrap_or(usize::MAX)))?;
        if is_zeros(head) && self.only_zeros_follow()? {
            return Ok(Step::Zeros);
        }
        if left < BatchHeader::LEN as u64 {
            return bad(format!(
                "only {} left, too few for a batch",
                plural(left, "byte")
            ));
        }
        let header = match BatchHeader::decode(self.bytes(BatchHeader::LEN)?) {
            Ok(header) => header,
            Err(e) => return bad(e.to_string()),
        };
        if let Err(reason) = check_header(&header, self.expected, left) {
            return bad(reason);
        }
        if self.check == Check::Checksums {
            let bytes = self.bytes(header.size())?;
            if bytes.len() < header.size() {
                return bad("the file ends within the batch".into());
            }
            if let Err(e) = header.check_crc(bytes) {
                return bad(e.to_string());
            }
        }
        self.position += header.size() as u64;
        self.expected = header.next_offset();
        Ok(Step::Batch { position, header })
    }

    /// The next batch of the sealed segment in `path`, with its position. The segment must end exactly at `end`.
    pub fn next_sealed(
        &mut self,
        path: &Path,
        end: Offset,
    ) -> Result<Option<(u64, BatchHeader)>, LogError> {
        let reason = match self.next().map_err(LogError::storage("read", path))? {
            Step::Batch { position, header } => return Ok(Some((position, header))),
            Step::End if self.expected == end => return Ok(None),
            Step::End | Step::Zeros => ends_too_early(end),
            Step::Bad { reason, .. } => reason,
        };
        Err(LogError::corrupt(path.to_owned(), self.here(), reason))
    }

    /// Scans to the end, which must lead to one of the `later` offsets. Otherwise returns the
    /// position and the reason.
    pub fn scan_to_end(&mut self, later: &[Offset]) -> io::Result<Option<(u64, String)>> {
        loop {
            match self.next()? {
                Step::Batch { .. } => {}
                Step::End | Step::Zeros if later.contains(&self.expected) => return Ok(None),
                Step::End | Step::Zeros => {
                    let next = later.first().copied().unwrap_or(Offset::NONE);
                    return Ok(Some((self.position, ends_too_early(next))));
                }
                Step::Bad { position, reason } => return Ok(Some((position, reason))),
            }
        }
    }

    /// Scans until `point` is the next offset. Otherwise returns the position and the reason.
    pub fn scan_to(
        &mut self,
        point: Offset,
        mut each: impl FnMut(u64, &BatchHeader),
    ) -> io::Result<Option<(u64, String)>> {
        while self.expected < point {
            match self.next()? {
                Step::Batch { position, header } => each(position, &header),
                Step::End | Step::Zeros => {
                    let reason = "the segment ends below the recovery point".to_owned();
                    return Ok(Some((self.position, reason)));
                }
                Step::Bad { position, reason } => return Ok(Some((position, reason))),
            }
        }
        Ok(None)
    }

    /// Reads the whole batch that `next` returned last.
    pub fn batch(&mut self, position: u64, header: &BatchHeader) -> io::Result<Vec<u8>> {
        let from = position.checked_sub(self.buffer_at);
        let buffered = from.and_then(|from| self.buffer[..self.filled].get(from as usize..));
        if let Some(bytes) = buffered.and_then(|rest| rest.get(..header.size())) {
            return Ok(bytes.to_vec());
        }
        let mut bytes = vec![0; header.size()];
        let read = self.file.read_at(&mut bytes, position)?;
        bytes.truncate(read);
        Ok(bytes)
    }

    /// Whether only zeros follow up to the end.
    fn only_zeros_follow(&self) -> io::Result<bool> {
        let mut position = self.position;
        let mut chunk = vec![0; CHUNK_BYTES];
        while position < self.end {
            let len = (self.end - position).min(CHUNK_BYTES as u64) as usize;
            let read = self.file.read_at(&mut chunk[..len], position)?;
            if read < len || !is_zeros(&chunk[..read]) {
                return Ok(false);
            }
            position += read as u64;
        }
        Ok(true)
    }

    /// `len` bytes from the current position on, or fewer at the end of the file.
    fn bytes(&mut self, len: usize) -> io::Result<&[u8]> {
        let from = self.position - self.buffer_at;
        let have = (self.filled as u64).saturating_sub(from);
        if have < len as u64 {
            let want = (len.max(CHUNK_BYTES) as u64).min(self.end - self.position) as usize;
            if self.buffer.len() < want {
                self.buffer = vec![0; want];
            }
            let buffer = &mut self.buffer[..want];
            self.filled = self.file.read_at(buffer, self.position)?;
            self.buffer_at = self.position;
        }
        let from = (self.position - self.buffer_at) as usize;
        let to = (from + len).min(self.filled);
        Ok(&self.buffer[from.min(to)..to])
    }
}

fn is_zeros(bytes: &[u8]) -> bool {
    bytes.iter().all(|byte| *byte == 0)
}

/// The error for a segment whose batches end before `next`, where the next segment starts.
pub(super) fn ends_too_early(next: Offset) -> String {
    format!("the segment ends here, but should reach offset {next}")
}

/// Checks a header without its records: whether the batch belongs here, and fits in the `left`
/// bytes up to the end.
pub(super) fn check_header(
    header: &BatchHeader,
    expected: Offset,
    left: u64,
) -> Result<(), String> {
    if header.base_offset != expected {
        return Err(format!(
            "the batch's base offset is {}, but should be {expected}",
            header.base_offset
        ));
    }
    if header.size() as u64 > left {
        return Err(format!(
            "the batch's size is {} bytes, but only {left} are left",
            header.size()
        ));
    }
    let (base, last) = (header.base_offset.0, header.last_offset_delta);
    if last < 0 || base.checked_add(i64::from(last) + 1).is_none() {
        return Err(format!(
            "the batch's last offset delta is {last}, which is invalid"
        ));
    }
    Ok(())
}
