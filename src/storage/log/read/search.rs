//! Finds the batches to serve in a buffer.

use super::super::scan::{Check, ends_too_early};
use super::{OffsetPosition, SegmentRead};
use klamm_model::plural;
use klamm_record::BatchHeader;

/// The result of a search for batches in a buffer.
pub(super) enum BatchSearch {
    /// Whole batches in this range of the buffer. The next batch starts at `end`.
    Found {
        from: usize,
        to: usize,
        end: OffsetPosition,
    },
    /// No batch that may be served.
    Nothing,
    /// The batch at `at` isn't complete in the buffer: it needs this many bytes.
    NeedMore { at: OffsetPosition, bytes: usize },
    /// The first batch to serve, or an earlier one, is damaged.
    Bad { at: OffsetPosition, reason: String },
}

impl SegmentRead {
    /// Searches `bytes`, which start at the batch `start`, for batches to serve.
    pub(super) fn look(&self, bytes: &[u8], start: OffsetPosition, check: Check) -> BatchSearch {
        let mut next = start;
        let mut from = None;
        let mut at = 0;
        while next.position < self.segment.size && next.offset < self.bounds.upper {
            let left = self.segment.size - next.position;
            if left < BatchHeader::LEN as u64 && from.is_none() {
                let reason = format!("only {} left, too few for a batch", plural(left, "byte"));
                return BatchSearch::Bad { at: next, reason };
            }
            let Some(rest) = bytes.get(at..).filter(|r| r.len() >= BatchHeader::LEN) else {
                return found_or(from, at, next, BatchHeader::LEN);
            };
            let header = match self.segment.check_place(rest, next) {
                Ok(header) => header,
                Err(_) if from.is_some() => break,
                Err(reason) => return BatchSearch::Bad { at: next, reason },
            };
            let size = header.size();
            if header.last_offset() >= self.bounds.from {
                if !self.bounds.takes(&header, at - from.unwrap_or(at)) {
                    break;
                }
                if rest.len() < size {
                    return found_or(from, at, next, size);
                }
                match self.segment.check_content(&header, &rest[..size], check) {
                    Ok(()) => drop(from.get_or_insert(at)),
                    Err(_) if from.is_some() => break,
                    Err(reason) => return BatchSearch::Bad { at: next, reason },
                }
            }
            at += size;
            next = OffsetPosition {
                offset: header.next_offset(),
                position: next.position + size as u64,
            };
        }
        match from {
            Some(from) => BatchSearch::Found {
                from,
                to: at,
                end: next,
            },
            None if next.position == self.segment.size && next.offset < self.segment.end => {
                BatchSearch::Bad {
                    at: next,
                    reason: ends_too_early(self.segment.end),
                }
            }
            None => BatchSearch::Nothing,
        }
    }
}

/// The batches that were found before `next`, or a request for the `bytes` that the batch there
/// needs.
fn found_or(from: Option<usize>, at: usize, next: OffsetPosition, bytes: usize) -> BatchSearch {
    match from {
        Some(from) => BatchSearch::Found {
            from,
            to: at,
            end: next,
        },
        None => BatchSearch::NeedMore { at: next, bytes },
    }
}
