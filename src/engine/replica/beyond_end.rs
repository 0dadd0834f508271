//! Reads beyond the end of a leader's log.
//!
//! Such an offset is out of range. A consumer that gets this error resets its position as its `auto.offset.reset` says:
//! to the beginning, or past records that it never saw. But a leader that was cut off may have a successor that it
//! doesn't know about, with a longer log, and the consumer may come from there. So the leader returns the error only if
//! the metadata have confirmed, after the consumer's read, that it still leads. Until then it answers that the offset
//! isn't available yet, and the consumer asks again. Kafka's leader returns the error at once. It relies on clients to
//! know the epoch in which their offset was committed (KIP-320), which not all of them use.
//!
//! One confirmation covers all reads that came before it was requested, at any offset.

use std::collections::BTreeMap;

use klamm_model::{Offset, Uptime};

/// How long after its first read an offset may be reported as out of range. A consumer that reads there later may come
/// from a leader that didn't exist at the time of the first read.
const REMEMBERED_MS: i64 = 5_000;
/// An unanswered question to the metadata is repeated after this time, regardless of which offsets are read.
const ASK_INTERVAL_MS: i64 = 200;
/// Limit for the remembered offsets. Beyond it, the oldest is forgotten, and its next read counts as the first.
const OFFSETS_MAX: usize = 1_000;

/// Tracks reads beyond the end of a leader's log.
#[derive(Debug, Default)]
pub struct ReadsBeyondEnd {
    reads: BTreeMap<Offset, FirstRead>,
    /// The number of the last question to the metadata.
    asked: u64,
    /// When that question was asked; `None` once it is answered.
    asked_at: Option<Uptime>,
    /// The number of the last question that was answered with yes.
    confirmed: u64,
}

/// When an offset was first read, and the number of the first question after that.
#[derive(Clone, Copy, Debug)]
struct FirstRead {
    at: Uptime,
    question: u64,
}

/// How to answer a read beyond the end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BeyondEndRead {
    /// The log ends below the offset, and the metadata have confirmed this leader: Kafka's OFFSET_OUT_OF_RANGE.
    OutOfRange,
    /// Not available yet. Ask the metadata whether this node still leads; the number identifies the question.
    Ask(u64),
    /// Not available yet.
    Wait,
}

impl ReadsBeyondEnd {
    /// Decides how to answer a read at an offset beyond the log's end.
    pub fn read(&mut self, offset: Offset, now: Uptime) -> BeyondEndRead {
        let is_within = |at: Uptime, ms: i64| now - at < ms;
        let next = FirstRead {
            at: now,
            question: self.asked + 1,
        };
        let known = self.reads.get(&offset).copied();
        let read = match known.filter(|read| is_within(read.at, REMEMBERED_MS)) {
            Some(read) => read,
            None => {
                self.make_room(now);
                self.reads.insert(offset, next);
                next
            }
        };
        if read.question <= self.confirmed {
            return BeyondEndRead::OutOfRange;
        }
        if self
            .asked_at
            .is_some_and(|at| is_within(at, ASK_INTERVAL_MS))
        {
            return BeyondEndRead::Wait;
        }
        self.asked = next.question;
        self.asked_at = Some(now);
        BeyondEndRead::Ask(self.asked)
    }

    /// The metadata have answered this question: this node is the leader.
    pub fn confirmed(&mut self, question: u64) {
        self.confirmed = self.confirmed.max(question);
        if question == self.asked {
            self.asked_at = None;
        }
    }

    fn make_room(&mut self, now: Uptime) {
        if self.reads.len() < OFFSETS_MAX {
            return;
        }
        let is_known = |read: &FirstRead| now - read.at < REMEMBERED_MS;
        self.reads.retain(|_, read| is_known(read));
        if self.reads.len() < OFFSETS_MAX {
            return;
        }
        let oldest = self.reads.iter().min_by_key(|(_, read)| read.at);
        if let Some(oldest) = oldest.map(|(offset, _)| *offset) {
            self.reads.remove(&oldest);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(ms: i64) -> Uptime {
        Uptime(1_000 + ms)
    }

    #[test]
    fn an_offset_is_out_of_range_when_it_was_confirmed_that_the_leader_leads() {
        let mut beyond = ReadsBeyondEnd::default();
        assert_eq!(beyond.read(Offset(7), at(0)), BeyondEndRead::Ask(1));
        assert_eq!(beyond.read(Offset(7), at(10)), BeyondEndRead::Wait);
        // There was no answer, so the question is repeated.
        assert_eq!(
            beyond.read(Offset(7), at(ASK_INTERVAL_MS)),
            BeyondEndRead::Ask(2)
        );
        beyond.confirmed(2);
        assert_eq!(beyond.read(Offset(7), at(250)), BeyondEndRead::OutOfRange);
        // A later reader may come from a leader that didn't exist at the time of the first read.
        assert_eq!(
            beyond.read(Offset(7), at(REMEMBERED_MS)),
            BeyondEndRead::Ask(3)
        );
    }

    #[test]
    fn a_confirmation_counts_only_for_reads_before_its_question() {
        let mut beyond = ReadsBeyondEnd::default();
        assert_eq!(beyond.read(Offset(7), at(0)), BeyondEndRead::Ask(1));
        assert_eq!(beyond.read(Offset(8), at(0)), BeyondEndRead::Wait);
        beyond.confirmed(1);
        assert_eq!(beyond.read(Offset(8), at(1)), BeyondEndRead::Ask(2));
        assert_eq!(beyond.read(Offset(7), at(1)), BeyondEndRead::OutOfRange);
    }

    /// All readers retry, as consumers do, and the metadata answer between two rounds.
    #[test]
    fn readers_at_different_offsets_do_not_delay_each_other() {
        let mut beyond = ReadsBeyondEnd::default();
        let mut round = |number: i64| {
            let found: Vec<BeyondEndRead> = (0..20)
                .map(|offset| beyond.read(Offset(offset), at(100 * number)))
                .collect();
            for found in &found {
                if let BeyondEndRead::Ask(question) = found {
                    beyond.confirmed(*question);
                }
            }
            found
        };
        round(0);
        round(1);
        assert_eq!(round(2), [BeyondEndRead::OutOfRange; 20]);
        assert_eq!(round(3), [BeyondEndRead::OutOfRange; 20]);
    }

    #[test]
    fn no_more_offsets_are_remembered_than_may_be() {
        let mut beyond = ReadsBeyondEnd::default();
        for offset in 0..3 * OFFSETS_MAX as i64 {
            beyond.read(Offset(offset), at(offset / 1_000));
        }
        assert_eq!(beyond.reads.len(), OFFSETS_MAX);
    }
}
