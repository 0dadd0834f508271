//! The application's progress in each partition, for commits.

use std::collections::{BTreeMap, BTreeSet};

use super::{Key, Needs, PartitionRequest, Phase, State, out_of_range};
use crate::ClientError;
use crate::consumer::OffsetReset;
use klamm_model::{Collect, Offset};

/// The progress in one partition.
#[derive(Debug)]
pub(super) struct Progress {
    /// The position at the start of the last poll. All records before it are processed. [`Offset::NONE`] until the
    /// start offset is known.
    done: Offset,
    /// The last committed offset, from this consumer or the partition's previous owner.
    committed: Option<Offset>,
    /// Where this consumer began to read. [`Offset::NONE`] until it is known.
    start: Offset,
    /// Whether `poll` has returned records since the partition's offset was last committed or sent to a transaction.
    awaits_commit: bool,
    /// Whether `poll` has returned records since `start`.
    has_returned_records: bool,
}

/// Which records count as processed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::consumer) enum UpTo {
    /// All that `poll` has returned.
    Position,
    /// Those that `poll` had returned before the last call.
    LastPoll,
}

impl Progress {
    pub fn at(start: Offset) -> Progress {
        Progress {
            done: start,
            committed: None,
            start,
            awaits_commit: false,
            has_returned_records: false,
        }
    }

    /// Notes that `poll` returns records.
    pub fn records_returned(&mut self) {
        self.awaits_commit = true;
        self.has_returned_records = true;
    }

    /// Sets the start offset, if it wasn't known.
    pub fn begin(&mut self, start: Offset) {
        if self.done == Offset::NONE {
            self.done = start;
            self.start = start;
        }
    }
}

impl State {
    /// Moves a partition's position. Records that `poll` has returned still await their commit, and a rewind still
    /// goes back to the first of them.
    pub fn seek(&mut self, key: Key, to: Offset) {
        let mut progress = Progress::at(to);
        let before = self.partitions.get(&key).map(|it| &it.progress);
        if let Some(before) = before.filter(|it| it.has_returned_records) {
            progress.start = before.start;
            progress.awaits_commit = before.awaits_commit;
            progress.has_returned_records = true;
        }
        self.start_at(key.clone(), to);
        if let Some(assigned) = self.partitions.get_mut(&key) {
            assigned.progress = progress;
        }
    }

    /// Reads a partition from its committed offset on.
    pub fn start_at_committed(&mut self, key: Key, from: Offset) {
        self.start_at(key.clone(), from);
        self.committed(&key, from);
    }

    /// Reads a partition from where [`ConsumerConfig::offset_reset`](crate::ConsumerConfig::offset_reset) says,
    /// once a broker has told the offset.
    pub fn start_at_reset(&mut self, key: Key) {
        self.start_at(key.clone(), Offset::NONE);
        if let Some(assigned) = self.partitions.get_mut(&key) {
            assigned.needs = Needs::Offset;
        }
    }

    /// Assigns a partition without reading it before a seek, and reports this error.
    pub fn start_halted(&mut self, key: Key, why: ClientError) {
        self.start_at(key.clone(), Offset::NONE);
        if let Some(assigned) = self.partitions.get_mut(&key) {
            assigned.phase = Phase::Halted;
            assigned.error = Some(why);
        }
        self.make_ready(&key);
    }

    /// Restarts a partition whose topic was recreated, so that its old offsets are meaningless.
    pub fn start_over(&mut self, request: &PartitionRequest, policy: OffsetReset) {
        let key = request.key.clone();
        match policy {
            OffsetReset::Earliest | OffsetReset::Latest => self.start_at_reset(key),
            OffsetReset::Error => {
                let gone = out_of_range(request);
                self.start_halted(key, gone);
            }
        }
    }

    /// All assigned partitions.
    pub fn assigned(&self) -> BTreeSet<Key> {
        self.partitions.keys().cloned().collect_set()
    }

    /// Counts all records that were returned so far as processed.
    pub fn complete_poll(&mut self) {
        for key in std::mem::take(&mut self.handed_out) {
            if let Some(assigned) = self.partitions.get_mut(&key) {
                assigned.progress.done = assigned.position();
            }
        }
    }

    /// The offsets to commit, where they differ from the committed ones.
    pub fn uncommitted(&self, up_to: UpTo) -> BTreeMap<Key, Offset> {
        let all = self.partitions.iter().map(|(key, assigned)| {
            let offset = match up_to {
                UpTo::Position => assigned.position(),
                UpTo::LastPoll => assigned.progress.done,
            };
            (key, offset, assigned.progress.committed)
        });
        all.filter(|(_, offset, committed)| *offset >= Offset::ZERO && *committed != Some(*offset))
            .map(|(key, offset, _)| (key.clone(), offset))
            .collect_map()
    }

    /// Records a successful commit.
    pub fn committed(&mut self, key: &Key, offset: Offset) {
        if let Some(assigned) = self.partitions.get_mut(key) {
            assigned.progress.committed = Some(offset);
        }
    }

    /// Records that the coordinator has this offset, which may replace the committed one.
    pub fn offset_sent(&mut self, key: &Key, offset: Offset) {
        if let Some(assigned) = self.partitions.get_mut(key) {
            assigned.progress.awaits_commit &= offset < assigned.position();
            assigned.progress.committed = None;
        }
    }

    /// Stops reading a partition that goes to another member.
    pub fn give_up(&mut self, key: &Key) {
        let assigned = self.partitions.get(key);
        self.has_lost_records |= assigned.is_some_and(|it| it.progress.awaits_commit);
        self.remove(key);
    }

    /// Whether another member gets records again that `poll` has returned since the last rewind.
    pub fn has_lost_records(&self) -> bool {
        self.has_lost_records
    }

    /// Forgets the records that were lost in an earlier membership.
    pub fn forget_lost_records(&mut self) {
        self.has_lost_records = false;
    }

    /// Reads each partition again from its committed offset on, or else from where this consumer began.
    pub fn rewind(&mut self, committed: &BTreeMap<Key, Offset>) {
        self.has_lost_records = false;
        let starts = self.partitions.iter();
        let starts = starts.map(|(key, assigned)| (key.clone(), assigned.progress.start));
        for (key, start) in starts.collect::<Vec<_>>() {
            match committed.get(&key) {
                Some(offset) => self.start_at_committed(key, *offset),
                None if start != Offset::NONE => self.start_at(key, start),
                None => {}
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::time::Instant;

    fn key() -> Key {
        ("t".into(), 0)
    }

    fn only(state: &State, up_to: UpTo) -> Option<i64> {
        let uncommitted = state.uncommitted(up_to);
        uncommitted.get(&key()).map(|offset| offset.0)
    }

    #[test]
    fn records_count_as_processed_when_the_next_poll_begins() {
        let mut state = State::default();
        state.start_at_committed(key(), Offset(5));
        assert_eq!(only(&state, UpTo::Position), None, "the group knows it");
        // As after a poll.
        state.partitions.get_mut(&key()).unwrap().fetch_from = Offset(8);
        state.handed_out.push(key());
        assert_eq!(only(&state, UpTo::Position), Some(8));
        assert_eq!(
            only(&state, UpTo::LastPoll),
            None,
            "it may be at work on it"
        );
        state.complete_poll();
        assert_eq!(only(&state, UpTo::LastPoll), Some(8));
        state.committed(&key(), Offset(8));
        assert_eq!(only(&state, UpTo::Position), None);
    }

    fn return_records(state: &mut State, up_to: i64) {
        let assigned = state.partitions.get_mut(&key()).unwrap();
        assigned.fetch_from = Offset(up_to);
        assigned.progress.records_returned();
    }

    #[test]
    fn a_seek_moves_the_target_of_a_rewind_only_before_the_first_record() {
        let mut state = State::default();
        state.start_at(key(), Offset(0));
        state.seek(key(), Offset(10));
        return_records(&mut state, 100);
        state.seek(key(), Offset(60));
        state.offset_sent(&key(), Offset(60));
        state.seek(key(), Offset(50));
        state.rewind(&BTreeMap::new());
        assert_eq!(state.position(&key()), Some(Offset(10)));
    }

    #[test]
    fn records_polled_before_a_seek_are_lost_with_their_partition() {
        let mut state = State::default();
        state.start_at(key(), Offset(0));
        return_records(&mut state, 100);
        state.seek(key(), Offset(50));
        state.give_up(&key());
        assert!(state.has_lost_records());
        state.rewind(&BTreeMap::new());
        assert!(!state.has_lost_records());
    }

    #[test]
    fn the_start_offset_is_committed_once_it_is_known() {
        let mut state = State::default();
        state.start_at_reset(key());
        assert_eq!(only(&state, UpTo::Position), None);
        assert_eq!(state.position(&key()), None);
        let request = state.due(Instant::now()).pop().unwrap();
        assert_eq!(request.needs, Needs::Offset);
        state.begin(&request);
        state.reset(&request, Offset(100), Instant::now());
        assert_eq!(only(&state, UpTo::LastPoll), Some(100));
        assert_eq!(state.position(&key()), Some(Offset(100)));
    }
}
