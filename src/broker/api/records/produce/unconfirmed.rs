//! Keeps the batch of an idempotent producer from overtaking one that has failed.
//!
//! A partition accepts any sequence from a producer that it doesn't know (KIP-360). So if one batch fails, as before the
//! leader has started, the next one would be appended, since it is already in flight. librdkafka would then report both
//! as delivered. Only the connection sees all of these batches. It marks each that continues a batch which isn't known to
//! be appended, and the partition refuses a marked batch of an unknown producer.
//!
//! That refusal is retriable, and can't repeat for ever: the first batch that is sent again continues no other.

use std::cell::RefCell;
use std::collections::HashMap;
use std::hash::BuildHasher;

use klamm_model::{TopicId, TopicName};
use klamm_record::{BatchHeader, sequence_after};

/// The most streams that a connection remembers. Only those whose last batch has failed stay for long.
const STREAMS_MAX: usize = 20_000;

/// The sequence that follows each stream's last batch, until that batch is appended.
///
/// A stream is a producer epoch with a partition. The key is its hash, so that no topic name is copied.
#[derive(Default)]
pub(crate) struct UnconfirmedBatches(RefCell<HashMap<u64, i32>>);

/// A batch of an idempotent producer.
#[derive(Clone, Copy)]
pub(super) struct Sequenced {
    stream: u64,
    next_sequence: i32,
    /// Whether it continues a batch that may not be appended.
    pub follows_unconfirmed: bool,
}

impl UnconfirmedBatches {
    /// Notes the next batch of the connection. The topic is as the request names it, since this broker may not know it
    /// yet.
    pub(super) fn note(
        &self,
        topic: (&str, TopicId),
        partition: i32,
        batch: &[u8],
    ) -> Option<Sequenced> {
        let header = BatchHeader::decode(batch).ok()?;
        if header.producer_id < 0 || topic.0.len() > TopicName::LEN_MAX {
            return None;
        }
        let mut streams = self.0.borrow_mut();
        if streams.len() == STREAMS_MAX {
            streams.clear();
        }
        let stream = (header.producer_id, header.producer_epoch, topic, partition);
        let stream = streams.hasher().hash_one(stream);
        let next_sequence = sequence_after(header.base_sequence, header.record_count);
        let expected = streams.insert(stream, next_sequence);
        Some(Sequenced {
            stream,
            next_sequence,
            follows_unconfirmed: expected == Some(header.base_sequence),
        })
    }

    /// The batch is appended.
    pub(super) fn confirm(&self, batch: Sequenced) {
        let mut streams = self.0.borrow_mut();
        if streams.get(&batch.stream) == Some(&batch.next_sequence) {
            streams.remove(&batch.stream);
        }
    }
}
