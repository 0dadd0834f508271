//! The transactions in a snapshot of the producers: three lists, each after its length as a u32.
//!
//! | list | fields |
//! |---|---|
//! | producers | id, epoch, first offset of the open transaction, offset and coordinator epoch of the last marker |
//! | transactions with an uncommitted marker | first offset, marker's offset |
//! | aborted transactions | producer id, first offset, marker's offset, offset below which all are decided |
//!
//! The third list has only the transactions that were aborted in one segment. It is followed by the
//! marker's offset of the one before them, which leads to the snapshot that has more. A missing
//! offset is -1.

use bytes::{Buf, BufMut};

use super::{
    AbortedTransaction, AbortedTransactions, Ended, LastMarker, PartitionTransactions,
    TransactionalProducer,
};
use klamm_model::Offset;

const PRODUCER_BYTES: usize = 8 + 2 + 8 + 8 + 4;
const ENDED_BYTES: usize = 8 + 8;
const ABORTED_BYTES: usize = 8 + 8 + 8 + 8;

/// The aborted transactions in one snapshot.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::log) struct AbortedPart {
    /// In the order of their markers.
    pub transactions: Vec<AbortedTransaction>,
    /// The marker's offset of the transaction that was aborted before them.
    pub previous: Option<Offset>,
}

impl PartitionTransactions {
    /// Encodes the state, with the aborted transactions whose markers aren't below `aborted_from`.
    pub(in crate::log) fn encode(&self, aborted_from: Offset, bytes: &mut Vec<u8>) {
        bytes.put_u32(self.producers.len() as u32);
        for (id, producer) in &self.producers {
            let marker = producer.last_marker;
            bytes.put_i64(*id);
            bytes.put_i16(producer.epoch);
            put_offset(bytes, producer.open_from);
            put_offset(bytes, marker.map(|marker| marker.offset));
            bytes.put_i32(marker.map_or(-1, |marker| marker.coordinator_epoch));
        }
        bytes.put_u32(self.ended.len() as u32);
        for ended in &self.ended {
            bytes.put_i64(ended.first_offset.0);
            bytes.put_i64(ended.marker_offset.0);
        }
        bytes.put_u32(self.aborted.since(aborted_from).count() as u32);
        for aborted in self.aborted.since(aborted_from) {
            bytes.put_i64(aborted.producer_id);
            bytes.put_i64(aborted.first_offset.0);
            bytes.put_i64(aborted.marker_offset.0);
            bytes.put_i64(aborted.decided_to.0);
        }
        put_offset(bytes, self.aborted.last_before(aborted_from));
    }

    /// Decodes a state, which lacks the aborted transactions until [`Self::restore_aborted`].
    /// `None` if the bytes end too early.
    pub(in crate::log) fn decode(at: &mut &[u8]) -> Option<(PartitionTransactions, AbortedPart)> {
        let mut state = PartitionTransactions::default();
        for _ in 0..get_len(at, PRODUCER_BYTES)? {
            let (id, epoch, open_from) = (at.get_i64(), at.get_i16(), get_offset(at));
            let (marker_offset, coordinator_epoch) = (get_offset(at), at.get_i32());
            let last_marker = marker_offset.map(|offset| LastMarker {
                offset,
                coordinator_epoch,
            });
            let producer = TransactionalProducer {
                epoch,
                open_from,
                last_marker,
            };
            state.producers.insert(id, producer);
            state.open.extend(open_from);
            state.unstable.extend(open_from);
        }
        for _ in 0..get_len(at, ENDED_BYTES)? {
            let ended = Ended {
                first_offset: Offset(at.get_i64()),
                marker_offset: Offset(at.get_i64()),
            };
            state.ended.push_back(ended);
            state.unstable.insert(ended.first_offset);
        }
        let transactions = (0..get_len(at, ABORTED_BYTES)?)
            .map(|_| AbortedTransaction {
                producer_id: at.get_i64(),
                first_offset: Offset(at.get_i64()),
                marker_offset: Offset(at.get_i64()),
                decided_to: Offset(at.get_i64()),
            })
            .collect();
        let previous = (at.remaining() >= 8).then(|| get_offset(at))?;
        let aborted = AbortedPart {
            transactions,
            previous,
        };
        Some((state, aborted))
    }

    /// Sets the aborted transactions from parts that continue each other, the newest first.
    pub(in crate::log) fn restore_aborted(&mut self, parts: Vec<AbortedPart>) {
        self.aborted = AbortedTransactions::after(parts.last().and_then(|part| part.previous));
        for aborted in parts.into_iter().rev().flat_map(|part| part.transactions) {
            self.aborted.push(aborted);
        }
    }
}

fn put_offset(bytes: &mut Vec<u8>, offset: Option<Offset>) {
    bytes.put_i64(offset.map_or(-1, |offset| offset.0));
}

fn get_offset(at: &mut &[u8]) -> Option<Offset> {
    Some(Offset(at.get_i64())).filter(|offset| offset.0 >= 0)
}

/// The length of a list, if that many items follow.
fn get_len(at: &mut &[u8], item_bytes: usize) -> Option<usize> {
    let len = (at.remaining() >= 4).then(|| at.get_u32() as usize)?;
    (at.remaining() / item_bytes >= len).then_some(len)
}
