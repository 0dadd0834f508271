//! A leader's writes to its share coordinator. Besides storing changes, each write proves that the leader wasn't fenced when the
//! write began, so fetches and acknowledgements wait for writes.

use std::collections::VecDeque;
use std::mem::take;

use super::{Fence, Lease, Operation, SharePartition, Span};
use klamm_model::{Offset, PartitionId, Uptime};

/// An operation has to fit into a message between nodes.
const CHANGES_PER_OPERATION: usize = 5_000;

/// Has at most one write in flight. `C` identifies a member that waits for a confirmation.
pub struct Writer<C> {
    partition: PartitionId,
    fence: Fence,
    /// That of the last operation that appended a record.
    sequence: i32,
    state: State,
    /// The number of finished writes.
    pub(super) finished: u64,
    pub(super) last_began: Uptime,
    pub(super) lease: Lease,
    /// Each with the number of the write that it waits for.
    confirmations: VecDeque<(u64, C)>,
}

enum State {
    Idle,
    CheckingFence,
    /// These changes are left for further operations of the write.
    Committing(Vec<Span>),
    /// An operation is committed, and the next hasn't been sent.
    BetweenOperations(Vec<Span>),
}

/// What a write must prove. A later variant includes the earlier.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Proof {
    /// The fence still holds. This appends nothing, so a deposed coordinator may answer it.
    Fence,
    /// A record can be appended, which renews the lease.
    Commit,
}

impl<C> Writer<C> {
    /// For the leader whose claim has just returned this fence.
    pub fn new(now: Uptime, partition: PartitionId, fence: Fence, lease: Lease) -> Writer<C> {
        Writer {
            partition,
            fence,
            sequence: 0,
            state: State::Idle,
            finished: 0,
            last_began: now,
            lease,
            confirmations: VecDeque::new(),
        }
    }

    /// The number of the first write that begins from now on.
    pub(super) fn next_number(&self) -> u64 {
        self.finished
            + if matches!(self.state, State::Idle) {
                1
            } else {
                2
            }
    }

    pub(super) fn is_at_rest(&self) -> bool {
        matches!(self.state, State::Idle) && self.confirmations.is_empty()
    }

    /// Waits for a write even if nothing has changed: this may be a retry of an acknowledgement that isn't stored yet.
    pub(super) fn confirm_later(&mut self, member: C) {
        self.confirmations.push_back((self.next_number(), member));
    }

    /// When the next member may be told that its acknowledgement is stored. `None` while that takes a write.
    pub(super) fn next_confirmation(&self) -> Option<Uptime> {
        let (write, _) = self.confirmations.front()?;
        (*write <= self.finished).then_some(self.lease.predecessors_end)
    }

    pub(super) fn take_confirmation(&mut self, now: Uptime) -> Option<C> {
        self.next_confirmation().filter(|time| *time <= now)?;
        self.confirmations.pop_front().map(|(_, member)| member)
    }

    /// The operation to send, if one is due. `needed` returns what the waiting fetches need.
    pub(super) fn next_operation(
        &mut self,
        now: Uptime,
        records: &mut SharePartition,
        needed: impl FnOnce() -> Option<Proof>,
    ) -> Option<Operation> {
        match &mut self.state {
            State::Idle => {}
            State::BetweenOperations(rest) => {
                let rest = take(rest);
                return Some(self.commit(rest));
            }
            State::CheckingFence | State::Committing(_) => return None,
        }
        let is_awaited = self
            .confirmations
            .back()
            .is_some_and(|(write, _)| *write > self.finished);
        let proof = match records.has_changes() {
            true => Proof::Commit,
            false => needed().or(is_awaited.then_some(Proof::Fence))?,
        };
        self.last_began = now;
        self.state = State::CheckingFence;
        Some(match proof {
            Proof::Fence => Operation::Write(self.partition, self.fence, self.sequence, Vec::new()),
            Proof::Commit => self.commit(records.begin_write()),
        })
    }

    /// The coordinator has answered the operation with this start offset.
    pub(super) fn answered(&mut self, records: &mut SharePartition, start: Offset) {
        match std::mem::replace(&mut self.state, State::Idle) {
            State::Committing(rest) if !rest.is_empty() => {
                return self.state = State::BetweenOperations(rest);
            }
            State::Committing(_) => self.lease.renew(self.last_began),
            _ => {}
        }
        self.finished += 1;
        records.written(start);
    }

    fn commit(&mut self, mut changes: Vec<Span>) -> Operation {
        self.state = State::Committing(changes.split_off(changes.len().min(CHANGES_PER_OPERATION)));
        self.sequence = self.sequence.wrapping_add(1);
        Operation::Write(self.partition, self.fence, self.sequence, changes)
    }
}
