//! Keeps the later batches of an idempotent producer from overtaking its first one.
//!
//! A partition accepts any sequence from a producer that it doesn't know (KIP-360). So if the first batch fails for the
//! moment, as before the leader has started, the second one would be appended, since it is already in flight. librdkafka
//! would then report both as delivered. Only the connection sees all of these batches, so it marks the later ones, and
//! the partition refuses them while it lacks the first.

use std::cell::RefCell;
use std::collections::HashMap;

use klamm_model::{Timestamp, TopicId, TopicName};
use klamm_record::{sequence_after, BatchHeader};

/// After this time no batch is in flight behind the first. The producer may have sent that to another broker since.
const IN_FLIGHT_MS_MAX: i64 = 60_000;
/// The most first batches that a connection remembers.
const UNDECIDED_MAX: usize = 10_000;

/// The first batches of a connection that are neither appended nor refused for good.
#[derive(Default)]
pub(crate) struct FirstBatches(RefCell<HashMap<Stream, Undecided>>);

/// The batches of one producer epoch for one partition.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(super) struct Stream {
    producer: (i64, i16),
    /// As requests name it, since this broker may not know the topic yet.
    topic: (String, TopicId),
    partition: i32,
}

struct Undecided {
    since: Timestamp,
    /// Of the batch that would follow those that the connection has seen.
    next_sequence: i32,
}

/// The place of a batch in its stream.
pub(super) enum Position {
    First(Stream),
    /// It continues a first batch that may be missing.
    AfterUndecided,
    Other,
}

impl FirstBatches {
    /// Notes the next batch of the connection.
    pub(super) fn note(
        &self,
        (name, id): (&str, TopicId),
        partition: i32,
        header: &BatchHeader,
        now: Timestamp,
    ) -> Position {
        let mut undecided = self.0.borrow_mut();
        let is_first = header.base_sequence == 0;
        if header.producer_id < 0
            || name.len() > TopicName::LEN_MAX
            || (undecided.is_empty() && !is_first)
        {
            return Position::Other;
        }
        let stream = Stream {
            producer: (header.producer_id, header.producer_epoch),
            topic: (name.to_owned(), id),
            partition,
        };
        let next_sequence = sequence_after(header.base_sequence, header.record_count.max(0));
        if is_first {
            if undecided.len() == UNDECIDED_MAX {
                undecided.clear();
            }
            undecided.insert(
                stream.clone(),
                Undecided {
                    since: now,
                    next_sequence,
                },
            );
            return Position::First(stream);
        }
        let is_continued = |first: &Undecided| {
            first.next_sequence == header.base_sequence && now - first.since < IN_FLIGHT_MS_MAX
        };
        let Some(first) = undecided.remove(&stream).filter(is_continued) else {
            return Position::Other;
        };
        undecided.insert(
            stream,
            Undecided {
                next_sequence,
                ..first
            },
        );
        Position::AfterUndecided
    }

    /// The producer won't send this stream's first batch again.
    pub(super) fn decided(&self, stream: &Stream) {
        self.0.borrow_mut().remove(stream);
    }
}
