//! Sleeping replicas: what the supervisor's actor does for them, with every message late or lost.

use std::collections::BTreeMap;

use klamm::engine::metadata::change::{Change, Decided};
use klamm::engine::replica::Epochs;
use klamm::engine::supervision::{Answer, Answers, Effect, Question, Role, SleepOutcome};
use klamm::model::{BrokerId, ErrorCode, LogSummary, Offset};

use crate::metadata::{PARTITION, id};
use crate::node::Work;
use crate::rules::Broken;
use crate::truth::Checked;
use crate::world::World;

#[derive(Default)]
pub struct Sleep {
    /// As in the replica table.
    pub summary: Option<LogSummary>,
    /// The role in which it slept last.
    role: Option<Role>,
    /// The count of restarts of a replica that was told to sleep.
    pub told: Option<u64>,
    round: Option<Round>,
    /// A proposal that the supervisor has forgotten ([`Broken::WakesWhileProposing`]).
    forgotten: Option<Change>,
}

/// The message of a comparison that is on its way.
enum Round {
    Questions(BTreeMap<BrokerId, Vec<Question>>),
    Answers(BTreeMap<BrokerId, Answers>),
    Proposal(Change),
    Decision(Decided),
}

impl Sleep {
    pub fn end_life(&mut self, keeps_log: bool) {
        *self = Sleep {
            summary: self.summary.filter(|_| keeps_log),
            ..Sleep::default()
        };
    }

    pub fn note(&mut self, effect: Effect) {
        match effect {
            Effect::Sleep { restarts, .. } => self.told = Some(restarts),
            Effect::ShowAsleep { asleep, .. } => self.role = Some(asleep.role),
            Effect::Compare(questions) => self.round = Some(Round::Questions(questions)),
            Effect::ProposeIsrs {
                broker_epoch,
                proposals,
                ..
            } => {
                let leader = proposals[0]
                    .isr
                    .iter()
                    .find(|it| it.epoch == broker_epoch)
                    .unwrap()
                    .broker;
                self.round = Some(Round::Proposal(Change::AlterPartitions {
                    leader,
                    broker_epoch,
                    proposals,
                }));
            }
            _ => {}
        }
    }

    pub fn proposed_isr(&self) -> Option<Vec<BrokerId>> {
        let Some(Round::Proposal(Change::AlterPartitions { proposals, .. })) = &self.round else {
            return None;
        };
        Some(proposals[0].isr.iter().map(|it| it.broker).collect())
    }
}

impl World {
    /// A message for a replica in this role has arrived.
    pub(crate) fn wake(&mut self, n: usize, role: Role) -> Checked {
        let node = &mut self.nodes[n];
        if !self.is_sleepy || node.sleep.role != Some(role) {
            return Ok(());
        }
        let forgets = |it: &mut Round| {
            self.broken == Broken::WakesWhileProposing && matches!(it, Round::Proposal(_))
        };
        if let Some(Round::Proposal(change)) = node.sleep.round.take_if(forgets) {
            node.sleep.forgotten = Some(change);
            node.supervisor
                .proposed([Err(ErrorCode::IneligibleReplica.into())]);
        }
        let effects = node.supervisor.wake(PARTITION);
        self.carry_out(n, effects)
    }

    pub(crate) fn step_of_sleep(&mut self, n: usize) -> Checked {
        let node = &mut self.nodes[n];
        if !node.is_alive {
            return Ok(());
        }
        let effects = match self.random.below(3) {
            0 => node.supervisor.tick(node.now(self.now), |_| false),
            1 => self.fall_asleep(n),
            _ => self.continue_round(n),
        };
        self.carry_out(n, effects)
    }

    fn carry_out(&mut self, n: usize, effects: Vec<Effect>) -> Checked {
        let node = &mut self.nodes[n];
        let answered = node.carry_out(effects, node.now(self.now));
        self.verify(n, answered)
    }

    fn fall_asleep(&mut self, n: usize) -> Vec<Effect> {
        let node = &mut self.nodes[n];
        let Some(restarts) = node.sleep.told.take().filter(|it| *it == node.restarts) else {
            return Vec::new();
        };
        let (image, log) = (self.metadata.image(node.known), &mut node.log);
        let idle_in = match &node.work {
            Work::Leader(leader) => leader
                .may_sleep(|membership, id| membership.admits(id, image))
                .then(|| leader.epoch()),
            Work::Follower(follower) => (log.unsynced() == 0).then(|| follower.replica.epoch()),
            Work::None => return Vec::new(),
        };
        let Some(epoch) =
            idle_in.filter(|_| node.high_watermark == log.end() && node.sync.is_none())
        else {
            return node
                .supervisor
                .fell_asleep(PARTITION, restarts, SleepOutcome::Busy);
        };
        log.sync_all();
        let summary = LogSummary {
            start: Offset(log.start()),
            end: Offset(log.end()),
            last_epoch: log.latest(),
            ..LogSummary::EMPTY
        };
        (node.work, node.sleep.summary) = (Work::None, Some(summary));
        node.supervisor
            .fell_asleep(PARTITION, restarts, SleepOutcome::Asleep { summary, epoch })
    }

    fn continue_round(&mut self, n: usize) -> Vec<Effect> {
        let is_lost = self.random.one_in(8);
        if let Some(change) = self.nodes[n].sleep.forgotten.take_if(|_| is_lost) {
            let _ = self.metadata.decide(&change);
        }
        let timed_out = || Err(ErrorCode::RequestTimedOut.into());
        let next = match self.nodes[n].sleep.round.take() {
            None => return Vec::new(),
            Some(Round::Questions(questions)) => {
                let answer = |(to, questions): (BrokerId, Vec<Question>)| {
                    Some((to, self.answer(to, &questions)?))
                };
                Round::Answers(questions.into_iter().filter_map(answer).collect())
            }
            Some(Round::Answers(answers)) => return self.nodes[n].supervisor.compared(answers),
            Some(Round::Proposal(_)) if is_lost || self.has_no_controller => {
                Round::Decision(timed_out())
            }
            // It takes longer than other messages.
            Some(Round::Proposal(change)) if !self.random.one_in(4) => Round::Proposal(change),
            Some(Round::Proposal(change)) => Round::Decision(self.metadata.decide(&change)),
            Some(Round::Decision(decided)) => {
                return self.nodes[n].supervisor.proposed([if is_lost {
                    timed_out()
                } else {
                    decided
                }]);
            }
        };
        self.nodes[n].sleep.round = Some(next);
        Vec::new()
    }

    fn answer(&mut self, follower: BrokerId, questions: &[Question]) -> Option<Answers> {
        let node = self
            .nodes
            .iter_mut()
            .find(|it| id(it.n) == follower && it.is_alive)?;
        let mut reply = node.supervisor.answer(questions);
        if self.broken == Broken::AnyLogIsSame && reply.answers == [Answer::Different] {
            reply.answers = vec![Answer::Same];
        }
        (!self.random.one_in(8)).then_some(reply)
    }
}
