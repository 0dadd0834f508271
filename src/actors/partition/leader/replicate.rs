//! Replication to the followers on other nodes: the leader pushes records, and handles the replies.
//!
//! After each change every follower gets what
//! [`LeaderReplica::next_push`](klamm_engine::replica::LeaderReplica::next_push) says: read out of the page cache and
//! handed to the [`Replicator`]. Uncached data is read on another thread. While a follower lacks something, the leader
//! also checks it every [`RECHECK_INTERVAL`].

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use actix::prelude::*;
use bytes::Bytes;

use super::PartitionLeader;
use crate::partition::log_epochs::LogEpochs;
use crate::partition::planned_read::PlannedRead;
use crate::replication::{
    FollowerReply, LeaderInbox, LinkEvent, PushMessage, Replicator, SendOutcome, Turn, TurnGranted,
};
use klamm_engine::metadata::TopicConfig;
use klamm_engine::replica::{Epochs, Pace, Push, PushPlan, ThrottledPush};
use klamm_engine::supervision::Assignment;
use klamm_engine::tier::Recovery;
use klamm_model::{BrokerId, Incarnation, LeaderEpoch, Offset, PartitionId, Uptime};
use klamm_protocol::Records;
use klamm_record::BatchHeader;
use klamm_storage::log::FirstBatch;

/// The most that one push carries, unless a single batch is larger.
const PUSH_BYTES_MAX: usize = 1024 * 1024;
/// How often a leader checks followers that lack something.
const RECHECK_INTERVAL: Duration = Duration::from_millis(100);

/// A leader's state for pushing records to its followers.
pub(super) struct Pushing {
    pub partition: PartitionId,
    pub replicator: Replicator,
    /// Followers for which records are being read on another thread.
    reading: HashSet<BrokerId>,
    /// Followers whose links are full.
    awaiting_room: HashSet<BrokerId>,
    /// Of followers that catch up.
    turns: HashMap<BrokerId, Turns>,
    node: BrokerId,
    /// The topic's, which names the throttled replicas.
    config: Arc<TopicConfig>,
    recheck_scheduled: bool,
}

impl Pushing {
    pub fn new(partition: PartitionId, replicator: Replicator, assignment: &Assignment) -> Pushing {
        Pushing {
            partition,
            replicator,
            reading: HashSet::new(),
            awaiting_room: HashSet::new(),
            turns: HashMap::new(),
            node: assignment.partition.leader,
            config: assignment.config.clone(),
            recheck_scheduled: false,
        }
    }

    /// The topic's config has changed. Followers that wait for a turn by the former one ask again.
    pub fn configure(&mut self, config: &Arc<TopicConfig>) {
        if self.config != *config {
            self.config = config.clone();
            self.turns.values_mut().for_each(Turns::ask_again);
        }
    }

    /// The throttles that apply to a follower that catches up, if any.
    fn throttled(&self, to: BrokerId) -> Option<ThrottledPush> {
        let (number, config) = (self.partition.partition, &self.config);
        let by_leader = config.leader_throttled.contains(number, self.node);
        let by_follower = config.follower_throttled.contains(number, to);
        (by_leader || by_follower).then_some(ThrottledPush {
            to,
            by_leader,
            by_follower,
        })
    }
}

/// The turns of pushes to one follower.
#[derive(Default)]
struct Turns {
    /// Of pushes that aren't acknowledged yet.
    used: Vec<Turn>,
    /// For the next push.
    next: Option<Turn>,
    /// Whether another one was requested.
    waits: bool,
}

impl Turns {
    /// Gives back those of pushes that are acknowledged or lost.
    fn give_back(&mut self, in_use: usize) {
        self.used.truncate(in_use);
    }

    fn ask_again(&mut self) {
        self.next = None;
        self.waits = false;
    }

    fn use_next(&mut self, bytes: usize) {
        if let Some(mut turn) = self.next.take() {
            turn.used(bytes);
            self.used.push(turn);
        }
    }
}

/// A follower has replied to a push.
#[derive(Message)]
#[rtype(result = "()")]
pub struct FollowerReplied {
    pub from: BrokerId,
    pub incarnation: Incarnation,
    pub reply: FollowerReply,
}

impl PartitionLeader {
    /// Follows each change of a replica's position. Pushes to each follower what it lacks, as far as its link allows.
    pub(super) fn push_all(&mut self, context: &mut Context<Self>) {
        if self.replica.is_racing() {
            let tally = &self.pushing.replicator.tally;
            tally.add(self.replica.time_race(tally.threshold(), Uptime::now()));
        }
        let followers: Vec<BrokerId> = self.replica.followers().collect();
        self.pushing.turns.retain(|id, _| followers.contains(id));
        for to in followers {
            self.push_to(to, context);
        }
        self.schedule_recheck(context);
    }

    fn push_to(&mut self, to: BrokerId, context: &mut Context<Self>) {
        if self.pushing.awaiting_room.contains(&to)
            || matches!(self.recovery, Some(Recovery::Reset(_)))
        {
            return self.give_back_turns(to);
        }
        while !self.pushing.reading.contains(&to) {
            let now = Uptime::now();
            let epochs = LogEpochs(&self.keeper.log);
            let Some(plan) = self.replica.next_push(to, &epochs, now) else {
                self.give_back_turns(to);
                return;
            };
            if plan.pace == Pace::CatchUp && plan.with_records && !self.has_turn(to, context) {
                return;
            }
            let records = match plan.with_records {
                true => self.read_for(to, &plan, context),
                false => Some(Bytes::new()),
            };
            let Some(records) = records else {
                return;
            };
            match self.send(to, plan, records, context) {
                SendOutcome::Sent => {}
                // Partitions on other links to that node may need the turns.
                SendOutcome::NotSent | SendOutcome::Full => return self.give_back_turns(to),
            }
        }
    }

    /// Nothing can be sent now, so only the turns of unacknowledged pushes are kept.
    fn give_back_turns(&mut self, to: BrokerId) {
        let in_use = self.replica.turns_in_use(to);
        if let Some(turns) = self.pushing.turns.get_mut(&to) {
            turns.give_back(in_use);
            turns.next = None;
        }
    }

    /// Whether one more push to a follower that catches up may be sent. If not, [`TurnGranted`] follows. Each push
    /// needs its own turn, so that other partitions with a backlog get theirs in between.
    fn has_turn(&mut self, to: BrokerId, context: &mut Context<Self>) -> bool {
        let in_use = self.replica.turns_in_use(to);
        let throttled = self.pushing.throttled(to);
        let turns = self.pushing.turns.entry(to).or_default();
        turns.give_back(in_use);
        if turns.next.is_none() && !turns.waits {
            let me = LeaderInbox::new(&context.address().recipient(), &self.status);
            turns.next = self.pushing.replicator.catch_up.turn(to, throttled, &me);
            turns.waits = turns.next.is_none();
        }
        turns.next.is_some()
    }

    /// The size of the next push to a follower, unless a single batch is larger.
    fn push_bytes_max(&self, to: BrokerId, pace: Pace) -> usize {
        let turns = self.pushing.turns.get(&to);
        match (pace, turns.and_then(|turns| turns.next.as_ref())) {
            (Pace::CatchUp, Some(turn)) => turn.bytes_max(),
            _ => PUSH_BYTES_MAX,
        }
    }

    /// Returns the records if they are cached. Else it reads them on another thread, and pushes them when that is done.
    fn read_for(
        &mut self,
        to: BrokerId,
        plan: &PushPlan,
        context: &mut Context<Self>,
    ) -> Option<Bytes> {
        let log = &self.keeper.log;
        let (from, upper) = (plan.push.offset, log.end_offset());
        let bytes_max = self.push_bytes_max(to, plan.pace);
        let read = log.plan_read(from, upper, bytes_max, FirstBatch::Always);
        let read = match read.and_then(|read| Ok((read.read_cached()?, read))) {
            Ok((Some(records), _)) => return Some(records),
            Ok((None, read)) => read,
            Err(error) => {
                self.refusal("read records for a follower", &error);
                self.give_back_turns(to);
                return None;
            }
        };
        self.pushing.reading.insert(to);
        let plan = *plan;
        let read =
            PlannedRead::new(read, &self.corruption).carry_out(bytes_max, FirstBatch::Always);
        context.spawn(read.into_actor(self).map(move |records, leader, context| {
            leader.pushing.reading.remove(&to);
            let Ok(records) = records else {
                // Not tried again at once, but with the next recheck.
                return leader.give_back_turns(to);
            };
            // The epoch or the follower's position may have changed meanwhile.
            let epochs = LogEpochs(&leader.keeper.log);
            let due = leader.replica.next_push(to, &epochs, Uptime::now());
            let is_same = |due: &PushPlan| due.push.offset == plan.push.offset && due.with_records;
            if let Some(due) = due.filter(is_same) {
                leader.send(to, due, records, context);
            }
            leader.push_to(to, context);
        }));
        None
    }

    fn send(
        &mut self,
        to: BrokerId,
        plan: PushPlan,
        records: Bytes,
        context: &mut Context<Self>,
    ) -> SendOutcome {
        let mut push = plan.push;
        let bytes = records.len();
        let end = match ends(&records) {
            Some((begin, end)) => {
                begin_at(&mut push, begin, &LogEpochs(&self.keeper.log));
                end
            }
            None => push.offset,
        };
        let may_reset = push.offset <= push.log_start && self.keeper.tiering.is_on();
        let seed = may_reset.then(|| self.keeper.log.seed(push.offset));
        let message = PushMessage {
            seed: seed.flatten().map(Bytes::from),
            partition: self.pushing.partition,
            push,
            records: Records(records),
        };
        let me = || LeaderInbox::new(&context.address().recipient(), &self.status);
        let outcome = self.pushing.replicator.push(to, &message, me);
        match outcome {
            SendOutcome::Sent => {
                self.replica.sent(to, end, bytes, Uptime::now());
                let turns = self.pushing.turns.get_mut(&to);
                if let Some(turns) = turns.filter(|_| plan.pace == Pace::CatchUp && bytes > 0) {
                    turns.use_next(bytes);
                }
            }
            SendOutcome::Full => drop(self.pushing.awaiting_room.insert(to)),
            SendOutcome::NotSent => {}
        }
        outcome
    }

    /// Needed while a follower lacks something or isn't in sync. It may have dropped a push because it didn't know this
    /// epoch yet, it may have lost records, or the controller may not have added it to the ISR yet.
    fn schedule_recheck(&mut self, context: &mut Context<Self>) {
        if self.pushing.recheck_scheduled || self.replica.is_at_rest() {
            return;
        }
        self.pushing.recheck_scheduled = true;
        self.keeper
            .timers
            .run_later(context, RECHECK_INTERVAL, |leader, context| {
                leader.pushing.recheck_scheduled = false;
                leader.replica.tick(Uptime::now());
                leader.propose_isr(context);
                leader.push_all(context);
            });
    }
}

/// Makes a push begin where its first batch does. That may be before the wanted offset: if the log starts within the
/// batch, or if compaction has merged several batches of which the follower has some.
fn begin_at(push: &mut Push, begin: Offset, epochs: &impl Epochs) {
    if begin < push.offset && begin > push.log_start {
        let epoch = epochs.epoch_of(begin + -1);
        push.previous_epoch = epoch.unwrap_or(LeaderEpoch::NONE);
    }
    push.offset = push.offset.min(begin);
}

/// The offset of the first record, and the one after the last.
fn ends(records: &Bytes) -> Option<(Offset, Offset)> {
    let mut at = 0;
    let mut ends: Option<(Offset, Offset)> = None;
    while let Ok(header) = BatchHeader::decode(records.get(at..)?) {
        let begin = ends.map_or(header.base_offset, |(begin, _)| begin);
        ends = Some((begin, header.next_offset()));
        at += header.size();
    }
    ends
}

impl Handler<FollowerReplied> for PartitionLeader {
    type Result = ();

    fn handle(&mut self, replied: FollowerReplied, context: &mut Self::Context) {
        self.status.message_handled();
        let FollowerReplied {
            from,
            incarnation,
            reply,
        } = replied;
        match reply {
            FollowerReply::Ack(ack) => {
                self.isr.incarnations.insert(from, incarnation);
                self.traces.replicated(from, ack.synced);
                let released = self.replica.acked(from, ack, Uptime::now());
                self.release(released);
                self.answer_deletions();
                self.propose_isr(context);
            }
            FollowerReply::Mismatch(found) => {
                let epochs = LogEpochs(&self.keeper.log);
                self.replica.mismatched(from, &found, &epochs);
            }
        }
        // The other followers may need the new high watermark.
        self.push_all(context);
    }
}

impl Handler<TurnGranted> for PartitionLeader {
    type Result = ();

    fn handle(&mut self, TurnGranted(turn): TurnGranted, context: &mut Self::Context) {
        self.status.message_handled();
        let to = turn.node();
        let turns = self.pushing.turns.entry(to).or_default();
        turns.waits = false;
        turns.next = Some(turn);
        self.push_to(to, context);
    }
}

impl Handler<LinkEvent> for PartitionLeader {
    type Result = ();

    fn handle(&mut self, event: LinkEvent, context: &mut Self::Context) {
        self.status.message_handled();
        let (LinkEvent::Up(node) | LinkEvent::Down(node) | LinkEvent::HasRoom(node)) = event;
        self.pushing.awaiting_room.remove(&node);
        if event != LinkEvent::HasRoom(node) {
            self.replica.link_lost(node, Uptime::now());
        }
        self.push_all(context);
    }
}

#[cfg(test)]
mod tests;
