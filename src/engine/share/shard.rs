//! The share coordinator: the state of the share groups in one partition of `__share_group_state`.
//!
//! Every decision is made on committed state. So a request waits while records for its partition are being written, and one for
//! a whole group waits for all of the group's.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use super::group_state::{Batches, GroupState};
use super::{Answer, Mark, Operation, Request, StateRecord};
use crate::coordinator::{Core, Effect, LoadedPartition};
use klamm_model::{ErrorCode, Now, PartitionId, Uptime};

/// How many requests of one group may wait for its writes.
const WAITING_MAX: usize = 10_000;

type Reply = Result<Answer, ErrorCode>;
type StateEffect<T> = Effect<T, Reply, StateRecord, Pending<T>>;

/// `T` identifies the caller to answer.
pub struct StateShard<T> {
    groups: BTreeMap<Arc<str>, Group<T>>,
    now: Mark,
}

struct Group<T> {
    state: GroupState,
    /// The number of the last request that has invalidated earlier marks.
    touched: u64,
    writing: BTreeSet<Scope>,
    waiting: VecDeque<(Operation, T)>,
}

/// What a request may change.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Scope {
    Nothing,
    Partition(PartitionId),
    Group,
}

/// A decision whose records are being written.
pub struct Pending<T> {
    group: Arc<str>,
    scope: Scope,
    batches: Batches,
    reply: Reply,
    to: T,
}

impl<T> Default for StateShard<T> {
    fn default() -> Self {
        StateShard {
            groups: BTreeMap::new(),
            now: Mark::default(),
        }
    }
}

impl<T> StateShard<T> {
    /// A group is in memory only while it has state or requests.
    fn with_group<R>(&mut self, id: &Arc<str>, work: impl FnOnce(&mut Group<T>) -> R) -> R {
        let group = self.groups.entry(id.clone()).or_insert_with(|| Group {
            state: GroupState::default(),
            touched: 0,
            writing: BTreeSet::new(),
            waiting: VecDeque::new(),
        });
        let result = work(group);
        if group.state.partitions().len() == 0 && group.writing.is_empty() {
            self.groups.remove(id);
        }
        result
    }

    fn topics(&self) -> Answer {
        let groups = self.groups.iter();
        let mut topics =
            Vec::from_iter(groups.flat_map(|(id, group)| {
                group.state.partitions().map(|it| (id.clone(), it.topic_id))
            }));
        topics.dedup();
        Answer::Topics(topics)
    }
}

impl<T> Group<T> {
    /// Whether the request may join those that wait. They are decided in order, so its mark can be checked already.
    fn admit(&mut self, now: Mark, operation: &Operation) -> bool {
        match operation {
            _ if self.waiting.len() >= WAITING_MAX => return false,
            Operation::Reset(mark, ..) | Operation::Delete(mark, _)
                if (mark.epoch, mark.loaded) != (now.epoch, now.loaded)
                    || mark.requests < self.touched =>
            {
                return false;
            }
            Operation::Initialize(_) | Operation::Reset(..) | Operation::Delete(..) => {
                self.touched = now.requests
            }
            _ => {}
        }
        true
    }

    fn scope(&self, operation: &Operation) -> Scope {
        match operation {
            Operation::List(_)
            | Operation::Describe(_)
            | Operation::Account(_)
            | Operation::Read(..)
            | Operation::History(..) => Scope::Nothing,
            Operation::Initialize(topics) if self.state.covers(topics) => Scope::Nothing,
            Operation::Claim { partition, .. } | Operation::Write(partition, ..) => {
                Scope::Partition(*partition)
            }
            _ => Scope::Group,
        }
    }

    /// Decides requests until one has to wait.
    fn work(&mut self, now: Now, id: &Arc<str>) -> Vec<StateEffect<T>> {
        let mut effects = Vec::new();
        while let Some((operation, to)) = self.waiting.pop_front() {
            let scope = self.scope(&operation);
            let must_wait = match scope {
                Scope::Group => !self.writing.is_empty(),
                _ => self.writing.contains(&scope) || self.writing.contains(&Scope::Group),
            };
            if must_wait {
                self.waiting.push_front((operation, to));
                break;
            }
            let (batches, reply) = match self.state.decide(now.wall, operation) {
                Ok((batches, answer)) => (batches, Ok(answer)),
                Err(code) => (Batches::new(), Err(code)),
            };
            effects.push(self.advance(Pending {
                group: id.clone(),
                scope,
                batches,
                reply,
                to,
            }));
        }
        effects
    }

    /// Writes a decision's next batch, or answers if there is none.
    fn advance(&mut self, mut pending: Pending<T>) -> StateEffect<T> {
        let Some(batch) = pending.batches.pop_front() else {
            self.writing.remove(&pending.scope);
            return Effect::Answer {
                to: pending.to,
                answer: pending.reply,
            };
        };
        self.writing.insert(pending.scope);
        let record = |(partition, part)| StateRecord {
            group: pending.group.clone(),
            partition,
            part,
        };
        Effect::Write {
            records: batch.into_iter().map(record).collect(),
            purpose: pending,
        }
    }
}

impl<T: Send + Unpin + 'static> Core for StateShard<T> {
    type Request = Request;
    type Answer = Reply;
    type Ticket = T;
    type Record = StateRecord;
    type Purpose = Pending<T>;

    fn replay(&mut self, record: &StateRecord) {
        self.with_group(&record.group, |it| {
            it.state.replay(record.partition, &record.part)
        });
    }

    fn set_partition(&mut self, partition: LoadedPartition) {
        self.now.epoch = partition.epoch;
    }

    fn loaded(&mut self, now: Now) -> Vec<StateEffect<T>> {
        self.now.loaded = now.wall;
        Vec::new()
    }

    fn handle(&mut self, now: Now, request: Request, to: T) -> Vec<StateEffect<T>> {
        self.now.requests += 1;
        let (mark, answer) = (self.now, |to, answer| vec![Effect::Answer { to, answer }]);
        match request.operation {
            Operation::Mark => answer(to, Ok(Answer::Mark(mark))),
            Operation::Topics => answer(to, Ok(self.topics())),
            operation => self.with_group(&request.group, |group| {
                if !group.admit(mark, &operation) {
                    return answer(to, Err(ErrorCode::CoordinatorNotAvailable));
                }
                group.waiting.push_back((operation, to));
                group.work(now, &request.group)
            }),
        }
    }

    fn written(
        &mut self,
        now: Now,
        mut pending: Pending<T>,
        written: Result<(), ErrorCode>,
    ) -> Vec<StateEffect<T>> {
        if written.is_err() {
            pending.batches.clear();
            pending.reply = Err(ErrorCode::CoordinatorNotAvailable);
        }
        let id = pending.group.clone();
        self.with_group(&id, |group| {
            let mut effects = vec![group.advance(pending)];
            effects.extend(group.work(now, &id));
            effects
        })
    }

    fn next_tick(&self) -> Option<Uptime> {
        None
    }

    fn tick(&mut self, _: Now) -> Vec<StateEffect<T>> {
        Vec::new()
    }

    fn gauges(&self) -> Vec<(&'static str, i64)> {
        let partitions = self
            .groups
            .values()
            .map(|it| it.state.partitions().len() as i64);
        vec![
            ("groups", self.groups.len() as i64),
            ("partitions", partitions.sum()),
        ]
    }
}
