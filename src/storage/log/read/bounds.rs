//! What a reader asks for.

use klamm_model::Offset;
use klamm_record::BatchHeader;

/// Whether the first batch is returned even if it exceeds the limit. Otherwise a reader with a
/// small buffer would never get past a large batch (KIP-74).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FirstBatch {
    /// Always, whatever its size.
    Always,
    /// Only if it fits.
    IfFits,
}

/// Reads with equal bounds may have the same result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ReadBounds {
    pub from: Offset,
    pub upper: Offset,
    pub max_bytes: usize,
    pub first: FirstBatch,
}

impl ReadBounds {
    /// Whether the read includes this batch, after others of `bytes` together.
    pub fn takes(&self, header: &BatchHeader, bytes: usize) -> bool {
        let always = bytes == 0 && self.first == FirstBatch::Always;
        header.next_offset() <= self.upper && (always || bytes + header.size() <= self.max_bytes)
    }
}
