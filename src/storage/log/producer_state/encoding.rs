//! The bytes of a snapshot: version, count, producers, transactions, CRC-32C of all before it.
//!
//! Version 1 has no transactions. It is written as long as there are none to remember, so that a
//! build without transactions can read it.

use std::collections::HashMap;

use bytes::{Buf, BufMut};

use super::super::transactions::{AbortedPart, PartitionTransactions};
use super::{BATCHES_KEPT_MAX, FirstSequence, KeptBatch, Producer, ProducerState};
use klamm_model::{Offset, Timestamp};
use klamm_record::checksum;

const WITHOUT_TRANSACTIONS: u16 = 1;
const WITH_TRANSACTIONS: u16 = 2;
const PRODUCER_BYTES: usize = 8 + 2 + 8 + 1;
const KEPT_BATCH_BYTES: usize = 4 + 4 + 8 + 8 + 8;
/// In place of the number of batches: there are none, and any sequence may follow. Only producers
/// of transactions are in this state.
const ANY_SEQUENCE: u8 = u8::MAX;

/// A decoded snapshot.
#[derive(Debug, PartialEq, Eq)]
pub(in crate::log) struct Snapshot {
    /// Without aborted transactions.
    pub state: ProducerState,
    pub aborted: AbortedPart,
}

impl ProducerState {
    /// Encodes a snapshot, with the aborted transactions whose markers aren't below `aborted_from`.
    pub fn encode(&self, aborted_from: Offset) -> Vec<u8> {
        let version = match self.transactions.is_empty() {
            true => WITHOUT_TRANSACTIONS,
            false => WITH_TRANSACTIONS,
        };
        let mut bytes = Vec::with_capacity(16 + self.producers.len() * 160);
        bytes.put_u16(version);
        bytes.put_u32(self.producers.len() as u32);
        for (id, producer) in &self.producers {
            bytes.put_i64(*id);
            producer.encode(&mut bytes);
        }
        if version == WITH_TRANSACTIONS {
            self.transactions.encode(aborted_from, &mut bytes);
        }
        let crc = checksum::crc32c(&bytes);
        bytes.put_u32(crc);
        bytes
    }
}

impl Snapshot {
    pub fn has_transactions(&self) -> bool {
        !self.state.transactions.is_empty() || self.aborted != AbortedPart::default()
    }

    /// `None` if the bytes are invalid.
    pub fn decode(bytes: &[u8]) -> Option<Snapshot> {
        let (body, crc) = bytes.split_at_checked(bytes.len().checked_sub(4)?)?;
        if checksum::crc32c(body) != u32::from_be_bytes(crc.try_into().ok()?) || body.len() < 6 {
            return None;
        }
        let mut at = body;
        let (version, count) = (at.get_u16(), at.get_u32());
        let mut producers = HashMap::new();
        for _ in 0..count {
            if at.remaining() < PRODUCER_BYTES {
                return None;
            }
            producers.insert(at.get_i64(), Producer::decode(&mut at)?);
        }
        let (transactions, aborted) = match version {
            WITHOUT_TRANSACTIONS => Default::default(),
            WITH_TRANSACTIONS => PartitionTransactions::decode(&mut at)?,
            _ => return None,
        };
        let state = ProducerState {
            producers,
            transactions,
        };
        at.is_empty().then_some(Snapshot { state, aborted })
    }
}

impl Producer {
    fn encode(&self, bytes: &mut Vec<u8>) {
        bytes.put_i16(self.epoch);
        bytes.put_i64(self.last_seen.0);
        bytes.put_u8(match self.first_sequence {
            FirstSequence::Zero => self.batches.len() as u8,
            FirstSequence::Any => ANY_SEQUENCE,
        });
        for batch in &self.batches {
            bytes.put_i32(batch.first_sequence);
            bytes.put_i32(batch.last_sequence);
            bytes.put_i64(batch.base_offset.0);
            bytes.put_i64(batch.next_offset.0);
            bytes.put_i64(batch.timestamp.0);
        }
    }

    fn decode(at: &mut &[u8]) -> Option<Producer> {
        let epoch = at.get_i16();
        let last_seen = Timestamp(at.get_i64());
        let (first_sequence, kept) = match at.get_u8() {
            ANY_SEQUENCE => (FirstSequence::Any, 0),
            kept => (FirstSequence::Zero, usize::from(kept)),
        };
        if kept > BATCHES_KEPT_MAX || at.remaining() < kept * KEPT_BATCH_BYTES {
            return None;
        }
        let batches = (0..kept)
            .map(|_| KeptBatch {
                first_sequence: at.get_i32(),
                last_sequence: at.get_i32(),
                base_offset: Offset(at.get_i64()),
                next_offset: Offset(at.get_i64()),
                timestamp: Timestamp(at.get_i64()),
            })
            .collect();
        Some(Producer {
            epoch,
            last_seen,
            first_sequence,
            batches,
        })
    }
}
