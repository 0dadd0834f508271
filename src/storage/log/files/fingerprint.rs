//! Compares the batches of two replicas without sending them.

use bytes::{Buf, BufMut};

use super::fill::is_compacted;
use klamm_model::Offset;
use klamm_record::BatchHeader;

const FINGERPRINT_BYTES: usize = 25;

/// For each batch in ascending order: its first and next offset, leader epoch and checksum, and whether compaction has
/// changed it. Nodes exchange these bytes.
#[derive(Clone, Debug, Default)]
pub struct Fingerprints(pub Vec<u8>);

#[derive(Clone, Copy, PartialEq, Eq)]
struct Fingerprint {
    first: i64,
    next: i64,
    epoch: i32,
    crc: u32,
    is_compacted: bool,
}

impl Fingerprints {
    pub(super) fn push(&mut self, batch: &BatchHeader) {
        self.0.put_i64(batch.base_offset.0);
        self.0.put_i64(batch.next_offset().0);
        self.0.put_i32(batch.leader_epoch.0);
        self.0.put_u32(batch.crc);
        self.0.put_u8(is_compacted(batch).into());
    }

    fn iter(&self) -> impl Iterator<Item = Fingerprint> + '_ {
        let (entries, _) = self.0.as_chunks::<FINGERPRINT_BYTES>();
        (entries.iter().map(|entry| entry.as_slice())).map(|mut bytes| Fingerprint {
            first: bytes.get_i64(),
            next: bytes.get_i64(),
            epoch: bytes.get_i32(),
            crc: bytes.get_u32(),
            is_compacted: bytes.get_u8() != 0,
        })
    }

    /// The first offset that both have, but in different batches. Compacted batches are compared by their epochs only.
    pub fn first_difference(&self, other: &Fingerprints) -> Option<Offset> {
        let (mut ours, mut theirs) = (self.iter().peekable(), other.iter().peekable());
        loop {
            let (a, b) = (*ours.peek()?, *theirs.peek()?);
            let agree = a == b || ((a.is_compacted || b.is_compacted) && a.epoch == b.epoch);
            let shared = a.first.max(b.first)..a.next.min(b.next);
            if !agree && !shared.is_empty() {
                return Some(Offset(shared.start));
            }
            ours.next_if(|it| it.next == shared.end);
            theirs.next_if(|it| it.next == shared.end);
        }
    }
}
