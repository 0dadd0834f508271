//! Records on their way from the producer to the followers' disks, and the followers' acknowledgements.

use klamm::engine::metadata::change::Change;
use klamm::engine::replica::{Acks, Commit, CommitRule, Epochs, Push, PushOutcome};
use klamm::engine::supervision::Role;
use klamm::model::{LeaderEpoch, Offset, Uptime};

use crate::links::Message;
use crate::log::{Log, Record, headers};
use crate::metadata::{PARTITION, id};
use crate::node::{Follower, Work};
use crate::rules::Broken;
use crate::truth::Checked;
use crate::world::World;

impl World {
    pub(crate) fn produce(&mut self, n: usize) -> Checked {
        self.wake(n, Role::Leader)?;
        let node = &mut self.nodes[n];
        let now = node.now(self.now);
        let Work::Leader(leader) = &mut node.work else {
            return Ok(());
        };
        if leader.admit(Acks::All).is_err() {
            return Ok(());
        }
        let base = node.log.end();
        let epoch = leader.epoch();
        let mut records = Vec::new();
        for _ in 0..1 + self.random.below(3) {
            self.next_value += 1;
            let earlier = self
                .is_compacted
                .then(|| base - 1 - self.random.below(12) as i64);
            let is_value = |at: &i64| node.log.get(*at).is_some_and(|it| it.deletes.is_none());
            records.push(Record {
                epoch,
                value: self.next_value,
                batch: base,
                deletes: earlier.filter(is_value),
                is_removed: false,
                is_damaged: false,
            });
        }
        node.log.append(&records);
        let end = Offset(node.log.end());
        let mut answered = leader.appended(end, now);
        for (at, record) in (base..).zip(&records) {
            let ticket = (record.value, at);
            if let Commit::Done(ticket) = leader.wait_for_commit(end, Uptime::NEVER, ticket) {
                answered.push(ticket);
            }
        }
        self.verify(n, answered)
    }

    /// Each replica compacts at its own times. A follower doesn't know what the others have.
    pub(crate) fn compact(&mut self, n: usize) {
        let node = &mut self.nodes[n];
        let replicated_to = match &node.work {
            Work::None => return,
            Work::Leader(leader) if self.broken != Broken::DeletionsGoEarly => {
                leader.replicated_to().0
            }
            _ => node.high_watermark,
        };
        let to = node.high_watermark.min(node.log.synced().0);
        node.log.compact(to, replicated_to);
    }

    pub(crate) fn sync(&mut self, n: usize) -> Checked {
        let node = &mut self.nodes[n];
        if let Work::None = node.work {
            return Ok(());
        }
        let Some(sync) = node.sync.take() else {
            node.sync = node.log.begin_sync();
            return Ok(());
        };
        if node.has_slow_disk && !self.random.one_in(10) {
            node.sync = Some(sync);
            return Ok(());
        }
        node.log.complete_sync(sync);
        let ends = node.log.ends();
        match &mut node.work {
            Work::Leader(leader) => {
                let answered = leader.synced(ends.synced);
                self.verify(n, answered)
            }
            Work::Follower(follower) => {
                let ack = follower.replica.synced(ends);
                if let (Some(leader), Some(ack)) = (follower.leader, ack) {
                    self.links.send(n, leader, Message::Ack(ack));
                }
                Ok(())
            }
            Work::None => Ok(()),
        }
    }

    pub(crate) fn push(&mut self, n: usize, to: usize) {
        let len = 1 + self.random.below(8);
        let node = &mut self.nodes[n];
        let now = node.now(self.now);
        let Work::Leader(leader) = &mut node.work else {
            return;
        };
        leader.tick(now);
        let Some(plan) = leader.next_push(id(to), &node.log, now) else {
            return;
        };
        let mut push = plan.push;
        let mut records = Vec::new();
        if plan.with_records {
            let (base, read) = node.log.batches(push.offset.0, len);
            push.offset = push.offset.min(Offset(base));
            records = read;
        }
        let end = Offset(push.offset.0 + records.len() as i64);
        leader.sent(id(to), end.max(plan.push.offset), records.len(), now);
        // A push that can't be sent is lost, and retried later.
        if self.nodes[to].is_alive && records.iter().all(|it| !it.is_damaged) {
            self.links.send(n, to, Message::Push(push, records));
        }
    }

    pub(crate) fn deliver(&mut self, from: usize, to: usize) -> Checked {
        let Some(message) = self.links.receive((from, to)) else {
            return Ok(());
        };
        if let Message::Push(..) = message {
            self.wake(to, Role::Follower)?;
        }
        let life = self.nodes[from].life;
        let node = &mut self.nodes[to];
        let now = node.now(self.now);
        match (message, &mut node.work) {
            (Message::Push(push, records), Work::Follower(_)) => {
                self.take(from, to, push, &records)
            }
            (Message::Ack(mut ack), Work::Leader(leader)) => {
                if self.broken == Broken::StaleAckTaken {
                    ack.leader_epoch = leader.epoch();
                }
                node.lives.insert(from, life);
                let answered = leader.acked(id(from), ack, now);
                self.verify(to, answered)
            }
            (Message::Mismatch(found), Work::Leader(leader)) => {
                leader.mismatched(id(from), &found, &node.log);
                Ok(())
            }
            _ => Ok(()),
        }
    }

    fn take(&mut self, from: usize, to: usize, push: Push, records: &[Record]) -> Checked {
        let node = &mut self.nodes[to];
        let Work::Follower(follower) = &mut node.work else {
            return Ok(());
        };
        if push.leader_epoch >= follower.replica.epoch() {
            follower.leader = Some(from);
        }
        let pushed_epoch = push.leader_epoch;
        let push = mistaken(push, self.broken, follower, &node.log);
        let mut batches = headers(push.offset.0, records);
        for batch in &mut batches {
            batch.may_lack_deletions &= self.broken != Broken::AnyLogContinues;
        }
        let answer = match follower.replica.take(&push, &batches, &node.log) {
            PushOutcome::Append {
                restart_at,
                truncate_at,
                first_new,
                log_start,
                ..
            } => {
                let replaced = truncate_at.and_then(|at| node.log.epoch_of(at));
                if batches
                    .get(first_new)
                    .is_some_and(|it| Some(it.leader_epoch) < replaced)
                {
                    node.replaced_log = Some(node.log.clone());
                }
                if let Some(at) = restart_at {
                    node.log.begin_anew(at.0);
                    node.checked = 0;
                }
                if let Some(at) = truncate_at {
                    node.log.truncate(at.0);
                    node.checked = node.checked.min(at.0);
                }
                let new = &batches[first_new..];
                if let Some(begin) = new.first().map(|batch| batch.base_offset) {
                    if begin.0 != node.log.end() {
                        let end = node.log.end();
                        return Err(format!("a batch at {begin} is appended to a log to {end}"));
                    }
                    node.log
                        .append(&records[(begin.0 - push.offset.0) as usize..]);
                }
                node.high_watermark = match self.broken {
                    Broken::HighWatermarkAboveEnd => push.high_watermark.0,
                    _ => follower.replica.high_watermark().0,
                };
                node.log.delete_below(log_start.0);
                if let Some(at) = node.log.undeleted() {
                    return Err(format!("{to} has the record at {at}, and not its deletion"));
                }
                let mut ends = node.log.ends();
                if self.broken == Broken::AckBeforeSync {
                    ends.synced = ends.end;
                }
                let waits = !new.is_empty()
                    && self.rule == CommitRule::Synced
                    && self.broken != Broken::AckBeforeSync;
                let ack = (!waits).then(|| follower.replica.ack(ends)).flatten();
                ack.map(|mut ack| {
                    ack.leader_epoch = pushed_epoch;
                    Message::Ack(ack)
                })
            }
            PushOutcome::Mismatched(mut found) => {
                found.leader_epoch = pushed_epoch;
                follower.has_answered = true;
                Some(Message::Mismatch(found))
            }
            PushOutcome::StaleEpoch | PushOutcome::UnknownEpoch => None,
            PushOutcome::LeaderLacksRecords => {
                let _ = self.metadata.decide(&Change::DeposeLeader {
                    partition: PARTITION,
                    follower: id(to),
                    seen: pushed_epoch,
                });
                return Err(format!("{to} has committed records that {from} lacks"));
            }
            PushOutcome::Malformed => return Err("a push is broken".into()),
        };
        if let Some(answer) = answer {
            self.links.send(to, from, answer);
        }
        self.verify(to, Vec::new())
    }
}

/// The push as a follower takes it that doesn't keep a rule.
fn mistaken(mut push: Push, broken: Broken, follower: &Follower, log: &Log) -> Push {
    let is_in_log = push.offset > log.start_offset() && push.offset <= log.end_offset();
    let fits = match broken {
        Broken::AnyPushFits => true,
        Broken::OneLookUp => follower.has_answered,
        Broken::StartFitsAnything => push.offset <= push.log_start,
        _ => false,
    };
    if fits && is_in_log {
        let before = log.epoch_of(push.offset + -1);
        push.previous_epoch = before.unwrap_or(LeaderEpoch::NONE);
    }
    if broken == Broken::StalePushTaken {
        push.leader_epoch = push.leader_epoch.max(follower.replica.epoch());
    }
    push
}
