//! A share coordinator's decisions about one group.

use std::collections::{BTreeMap, VecDeque};

use super::stored::{Part, Snapshot, Stored, next_batch};
use super::{Answer, Fence, Operation, Span};
use klamm_model::{Collect, ErrorCode, LeaderEpoch, Offset, PartitionId, Timestamp, TopicId};

/// The most spans or partitions in an answer, which has to fit into a message between nodes.
const ITEMS_PER_ANSWER: usize = 5_000;
/// Even with the longest group id, this many small records stay below a megabyte.
const RECORDS_PER_BATCH: usize = 512;

/// Batches to write, each when the one before is committed.
pub(super) type Batches = VecDeque<Vec<(PartitionId, Part)>>;
/// The new states of partitions. `None` deletes one.
type States = BTreeMap<PartitionId, Option<Snapshot>>;
type Decision = Result<(Batches, Answer), ErrorCode>;

#[derive(Default)]
pub(super) struct GroupState(BTreeMap<PartitionId, Stored>);

impl GroupState {
    pub fn replay(&mut self, partition: PartitionId, part: &Part) {
        let stored = self.0.entry(partition).or_default();
        stored.replay(part);
        if stored.is_vacant() {
            self.0.remove(&partition);
        }
    }

    pub fn partitions(&self) -> impl ExactSizeIterator<Item = PartitionId> + '_ {
        self.0.keys().copied()
    }

    /// Whether all partitions of these topics have state.
    pub fn covers(&self, topics: &[(TopicId, i32)]) -> bool {
        topics
            .iter()
            .flat_map(partitions_of)
            .all(|id| self.0.contains_key(&id))
    }

    pub fn decide(&self, now: Timestamp, operation: Operation) -> Decision {
        let answer = |answer| Ok((Batches::new(), answer));
        let done = |states| Ok((self.replace(states), Answer::Done));
        match operation {
            Operation::Initialize(topics) => done(self.initial(now, &topics)),
            Operation::Reset(_, topics, starts) => {
                let mut states = self.initial(now, &topics);
                states.extend(
                    starts
                        .into_iter()
                        .map(|(id, start)| (id, Some(self.reset(now, id, start)))),
                );
                done(states)
            }
            Operation::Delete(_, topics) => done(self.deleted(topics.as_deref())),
            Operation::Forget(topic) => done(self.deleted(Some(&[topic]))),
            Operation::List(from) => {
                let wanted = self.partitions().filter(|id| Some(*id) >= from);
                answer(self.describe(wanted.take(ITEMS_PER_ANSWER).map(|id| (id, Offset::ZERO))))
            }
            Operation::Describe(wanted) => answer(self.describe(wanted.into_iter())),
            Operation::Account(wanted) => {
                let found = wanted.into_iter().filter_map(|(id, log_start)| {
                    let state = self.get(id)?;
                    Some((state.summary(id, log_start), state.totals(log_start)))
                });
                answer(Answer::Accounted(found.collect()))
            }
            Operation::History(id, fence) => {
                answer(Answer::History(self.fenced(id, fence)?.history))
            }
            Operation::Read(id, fence, from) => {
                let spans = self.fenced(id, fence)?.spans;
                let next = spans.from(from).take(ITEMS_PER_ANSWER).cloned().collect();
                answer(Answer::Spans(next))
            }
            Operation::Claim {
                partition,
                seen,
                leader_epoch,
                history,
                start,
                valid_to,
            } => {
                let mut state = self.fenced(partition, seen)?;
                if leader_epoch < state.leader_epoch {
                    return Err(ErrorCode::FencedLeaderEpoch);
                }
                if state.start == Offset::NONE {
                    state.start = start;
                }
                state.written = now;
                state.cut(valid_to);
                state.hand_over(leader_epoch);
                state.history = history;
                let answer = Answer::Stored(state.fence, state.start);
                Ok((self.replace([(partition, Some(state))].into()), answer))
            }
            Operation::Write(id, fence, sequence, changes) => {
                self.write(now, id, fence, sequence, &changes)
            }
            Operation::Mark | Operation::Topics => unreachable!("they are about no group"),
        }
    }

    fn get(&self, id: PartitionId) -> Option<Snapshot> {
        self.0.get(&id)?.get()
    }

    fn fenced(&self, id: PartitionId, fence: Fence) -> Result<Snapshot, ErrorCode> {
        self.get(id)
            .filter(|it| it.fence == fence)
            .ok_or(ErrorCode::FencedStateEpoch)
    }

    fn describe(&self, wanted: impl Iterator<Item = (PartitionId, Offset)>) -> Answer {
        let found = wanted.filter_map(|(id, from)| Some(self.get(id)?.summary(id, from)));
        Answer::Described(found.collect())
    }

    /// Partitions that were added to one of the group's topics start at 0, or their first records would be skipped.
    fn initial(&self, now: Timestamp, topics: &[(TopicId, i32)]) -> States {
        let mut states = States::new();
        for topic in topics {
            let has_started = partitions_of(topic)
                .filter_map(|id| self.get(id))
                .any(|it| it.start != Offset::NONE);
            let start = if has_started {
                Offset::ZERO
            } else {
                Offset::NONE
            };
            let missing = partitions_of(topic).filter(|id| self.get(*id).is_none());
            states.extend(missing.map(|id| (id, Some(Snapshot::new(now, start)))));
        }
        states
    }

    fn reset(&self, now: Timestamp, id: PartitionId, start: Offset) -> Snapshot {
        let mut state = Snapshot::new(now, start);
        state.fence = self.get(id).map_or(state.fence, |it| it.fence);
        state.hand_over(LeaderEpoch::NONE);
        state
    }

    fn deleted(&self, topics: Option<&[TopicId]>) -> States {
        let is_named = |id: &PartitionId| topics.is_none_or(|it| it.contains(&id.topic_id));
        self.partitions()
            .filter(is_named)
            .map(|id| (id, None))
            .collect_map()
    }

    /// If the batches are interrupted, they have only removed pages, whose records are then delivered again.
    fn replace(&self, states: States) -> Batches {
        let records = Vec::from_iter(states.into_iter().flat_map(|(id, state)| {
            let parts = self.0.get(&id).cloned().unwrap_or_default().set(state);
            parts.into_iter().map(move |part| (id, part))
        }));
        // From the end, so that a snapshot shares its batch with the pages whose spans it takes over.
        records
            .rchunks(RECORDS_PER_BATCH)
            .rev()
            .map(Vec::from)
            .collect()
    }

    /// Each batch leaves a valid state, and only the last has the new sequence number.
    fn write(
        &self,
        now: Timestamp,
        id: PartitionId,
        fence: Fence,
        sequence: i32,
        mut changes: &[Span],
    ) -> Decision {
        let mut state = self.fenced(id, fence)?;
        let (mut stored, mut batches) = (self.0[&id].clone(), Batches::new());
        match sequence.wrapping_sub(state.sequence) {
            ..=0 => return Ok((batches, Answer::Stored(fence, state.start))),
            1 => state.written = now,
            // The topic has lost an earlier write.
            _ => return Err(ErrorCode::FencedStateEpoch),
        }
        while state.sequence != sequence {
            state.apply(next_batch(&mut changes));
            if changes.is_empty() {
                state.sequence = sequence;
            }
            let parts = stored.set(Some(state.clone())).into_iter();
            batches.push_back(parts.map(|part| (id, part)).collect());
        }
        Ok((batches, Answer::Stored(fence, state.start)))
    }
}

fn partitions_of(&(topic_id, count): &(TopicId, i32)) -> impl Iterator<Item = PartitionId> + use<> {
    (0..count).map(move |partition| PartitionId {
        topic_id,
        partition,
    })
}
