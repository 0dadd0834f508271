//! How sleeping replicas stay in sync: their nodes compare the summaries of their logs.
//!
//! A sleeping leader asks its followers in each new leader epoch, and while one on an active broker isn't in the ISR. An
//! equal log counts as an acknowledgement of everything, so that follower is proposed for the ISR. If a log differs, the
//! leader is woken and replicates as usual. A node has one round of questions and proposals in progress at a time.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::close::End;
use super::sleep::Reason;
use super::{Effect, Supervision};
use crate::metadata::Partition;
use crate::metadata::alter_partition::{IsrChange, IsrMember, IsrOutcome};
use crate::metadata::change::Decided;
use klamm_model::{BrokerId, Collect, Incarnation, LeaderEpoch, LogSummary, Offset, PartitionId};

/// The most partitions of one round.
const ROUND_LEN_MAX: usize = 4_000;
/// How soon proposals with an unknown outcome are repeated.
const REPEAT_DELAY: Duration = Duration::from_millis(200);

/// A sleeping leader asks whether a follower has the same log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Question {
    /// Whose logs are compared.
    pub partition: PartitionId,
    leader_epoch: LeaderEpoch,
    start: Offset,
    end: Offset,
    last_epoch: Option<LeaderEpoch>,
}

impl Question {
    /// Two logs that have a record with the same offset and epoch agree up to there. A follower may have deleted more
    /// than its leader, but not less.
    fn matches(&self, log: &LogSummary) -> bool {
        log.end == self.end
            && log.start >= self.start
            && (log.is_empty() || log.last_epoch == self.last_epoch)
    }
}

/// A follower's answer to a [`Question`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Answer {
    /// It knows the leader's epoch, and has the same records on disk.
    Same,
    /// Its log differs, or it is awake. The leader has to talk to it.
    Different,
    /// Its node has other metadata than the leader's.
    NotYet,
}

/// The reply of one node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Answers {
    /// The run of the broker that answers. `None` for a release whose replicas never sleep.
    pub incarnation: Option<Incarnation>,
    /// In the order of the questions.
    pub answers: Vec<Answer>,
}

#[derive(Default)]
pub(super) struct Comparisons {
    /// The sleeping leaders that may have a question, from the next tick on.
    later: BTreeSet<PartitionId>,
    due: BTreeSet<PartitionId>,
    round: Round,
}

#[derive(Default)]
enum Round {
    #[default]
    None,
    /// With the followers that were asked.
    Asking(Vec<(Question, Vec<BrokerId>)>),
    Proposing(Vec<IsrChange>),
}

impl Supervision {
    /// Answers the questions of another node.
    pub fn answer(&mut self, questions: &[Question]) -> Answers {
        Answers {
            incarnation: Some(self.incarnation),
            answers: questions.iter().map(|it| self.answer_one(it)).collect(),
        }
    }

    fn answer_one(&mut self, question: &Question) -> Answer {
        let (id, epoch) = (question.partition, question.leader_epoch);
        let is_known =
            |it: &Partition| it.leader_epoch == epoch && it.replicas.contains(&self.node);
        if self.end != End::NotYet || !self.image.partition(id).is_some_and(is_known) {
            return Answer::NotYet;
        }
        match self.sleepers.get_mut(&id) {
            Some(sleeper) if sleeper.summary.is_some_and(|log| question.matches(&log)) => {
                sleeper.acknowledges_in = Some(epoch);
                Answer::Same
            }
            _ => Answer::Different,
        }
    }

    /// The metadata of a sleeping replica have changed, or it has just fallen asleep.
    pub(super) fn compare_later(&mut self, id: PartitionId, partition: &Partition) {
        if partition.leader == self.node && partition.replicas.len() > 1 {
            self.comparisons.later.insert(id);
        }
    }

    /// Another broker has become active, and may join ISRs.
    pub(super) fn compare_all(&mut self) {
        let is_incomplete =
            |it: &Partition| it.leader == self.node && it.isr.len() < it.replicas.len();
        let ids = self
            .sleepers
            .keys()
            .filter(|id| self.image.partition(**id).is_some_and(is_incomplete));
        self.comparisons.later.extend(ids);
    }

    pub(super) fn begin_comparisons(&mut self) -> Option<Effect> {
        let comparisons = &mut self.comparisons;
        // Otherwise those that keep getting no answer would be asked before all others, again and again.
        if comparisons.due.is_empty() {
            comparisons.due = std::mem::take(&mut comparisons.later);
        }
        matches!(comparisons.round, Round::None).then(|| self.next_round())?
    }

    fn next_round(&mut self) -> Option<Effect> {
        self.comparisons.round = Round::None;
        let (mut asked, mut by_broker) = (Vec::new(), BTreeMap::<_, Vec<_>>::new());
        while asked.len() < ROUND_LEN_MAX && self.end == End::NotYet {
            let Some(id) = self.comparisons.due.pop_first() else {
                break;
            };
            if let Some((question, followers)) = self.question(id) {
                followers
                    .iter()
                    .for_each(|to| by_broker.entry(*to).or_default().push(question));
                asked.push((question, followers));
            }
        }
        if asked.is_empty() {
            return None;
        }
        self.comparisons.round = Round::Asking(asked);
        Some(Effect::Compare(by_broker))
    }

    /// What a sleeping leader has to ask now, and whom.
    fn question(&self, id: PartitionId) -> Option<(Question, Vec<BrokerId>)> {
        let (sleeper, partition) = (self.sleepers.get(&id)?, self.image.partition(id)?);
        let others = partition
            .replicas
            .iter()
            .copied()
            .filter(|it| *it != self.node);
        let needs_replicas = !partition.eligible_leaders.is_empty();
        let may_be_in_sync = |id: &BrokerId| match needs_replicas || partition.isr.contains(id) {
            true => self.image.is_active(*id),
            false => self.image.is_fit(*id),
        };
        let followers = Vec::from_iter(others.filter(may_be_in_sync));
        let is_compared = sleeper.compared_in == Some(partition.leader_epoch);
        let needs_asking = followers
            .iter()
            .any(|it| !is_compared || !partition.isr.contains(it));
        let log = sleeper.summary?;
        let question = Question {
            partition: id,
            leader_epoch: partition.leader_epoch,
            start: log.start,
            end: log.end,
            last_epoch: log.last_epoch,
        };
        (partition.leader == self.node && needs_asking && !sleeper.is_proposing)
            .then_some((question, followers))
    }

    /// The outcome of [`Effect::Compare`]. Brokers that didn't answer are missing.
    pub fn compared(&mut self, replies: BTreeMap<BrokerId, Answers>) -> Vec<Effect> {
        let Round::Asking(asked) = std::mem::take(&mut self.comparisons.round) else {
            return Vec::new();
        };
        // A broker that has restarted since may have another disk.
        let is_current = |broker, reply: &Answers| {
            reply
                .incarnation
                .is_none_or(|it| self.image.has_registered(broker, it))
        };
        let replies = replies
            .into_iter()
            .filter(|(broker, reply)| is_current(*broker, reply));
        let mut replies = replies
            .map(|(broker, it)| (broker, it.answers.into_iter()))
            .collect_map();
        let mut answer_of = |broker| {
            let answer = replies.get_mut(&broker).and_then(Iterator::next);
            (broker, answer.unwrap_or(Answer::NotYet))
        };
        let proposals = asked.into_iter().filter_map(|(question, followers)| {
            let answers = Vec::from_iter(followers.into_iter().map(&mut answer_of));
            self.conclude(question, &answers)
        });
        let proposals = proposals.collect();
        self.propose(proposals, Duration::ZERO)
    }

    /// Handles the answers about one partition. Returns a larger ISR, if there is one.
    fn conclude(
        &mut self,
        question: Question,
        answers: &[(BrokerId, Answer)],
    ) -> Option<IsrChange> {
        let id = question.partition;
        // The leader may have been awake meanwhile.
        let (current, followers) = self.question(id)?;
        let has_same_log = |broker: &BrokerId| answers.contains(&(*broker, Answer::Same));
        if current != question {
            self.comparisons.later.insert(id);
            return None;
        }
        if answers
            .iter()
            .any(|(_, answer)| *answer == Answer::Different)
        {
            self.wake_for(id, Reason::Maintenance);
            return None;
        }
        if !followers.iter().all(has_same_log) {
            self.comparisons.later.insert(id);
        }
        let partition = self.image.partition(id)?;
        let isr = (partition.replicas)
            .filtered(|it| *it == self.node || (has_same_log(it) && followers.contains(it)));
        if !partition.isr.iter().all(|it| isr.contains(it)) {
            return None;
        }
        let sleeper = self.sleepers.get_mut(&id)?;
        sleeper.compared_in = Some(partition.leader_epoch);
        if isr.len() == partition.isr.len() {
            return None;
        }
        let member = |broker: &BrokerId| {
            Some(IsrMember {
                broker: *broker,
                epoch: self.image.broker(*broker)?.epoch,
            })
        };
        let isr = isr.iter().map(member).collect::<Option<_>>()?;
        sleeper.is_proposing = true;
        Some(IsrChange {
            partition: id,
            leader_epoch: partition.leader_epoch,
            partition_epoch: partition.partition_epoch,
            isr,
        })
    }

    /// Continues with the next round if there is nothing to propose.
    fn propose(&mut self, proposals: Vec<IsrChange>, after: Duration) -> Vec<Effect> {
        let may_propose = self.end == End::NotYet && self.is_registered() && !proposals.is_empty();
        let effect = match self.image.broker(self.node).filter(|_| may_propose) {
            Some(broker) => {
                self.comparisons.round = Round::Proposing(proposals.clone());
                Some(Effect::ProposeIsrs {
                    broker_epoch: broker.epoch,
                    proposals,
                    after,
                })
            }
            None => self.next_round(),
        };
        self.and_next(Vec::from_iter(effect))
    }

    /// The outcome of [`Effect::ProposeIsrs`], for each proposal.
    pub fn proposed(&mut self, decided: impl IntoIterator<Item = Decided>) -> Vec<Effect> {
        let Round::Proposing(proposals) = std::mem::take(&mut self.comparisons.round) else {
            return Vec::new();
        };
        let mut unknown = Vec::new();
        for (proposal, decided) in proposals.into_iter().zip(decided) {
            let id = proposal.partition;
            if !self
                .image
                .partition(id)
                .is_some_and(|it| proposal.applies_to(it))
            {
                continue;
            }
            match IsrOutcome::of(&decided) {
                IsrOutcome::Superseded => {}
                IsrOutcome::Refused => {
                    self.end_proposal(id);
                    self.comparisons.later.insert(id);
                }
                IsrOutcome::Unknown => unknown.push(proposal),
            }
        }
        self.propose(unknown, REPEAT_DELAY)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use klamm_model::TopicId;

    #[test]
    fn a_log_is_the_same_only_with_the_same_end_and_epoch_and_no_earlier_start() {
        let question = Question {
            partition: PartitionId {
                topic_id: TopicId(uuid::Uuid::nil()),
                partition: 0,
            },
            leader_epoch: LeaderEpoch(4),
            start: Offset(5),
            end: Offset(9),
            last_epoch: Some(LeaderEpoch(3)),
        };
        let matches = |(start, end, epoch)| {
            question.matches(&LogSummary {
                start: Offset(start),
                end: Offset(end),
                last_epoch: Some(LeaderEpoch(epoch)),
                size_bytes: 100,
                ..LogSummary::EMPTY
            })
        };
        assert!([(5, 9, 3), (7, 9, 3)].into_iter().all(matches));
        assert!(
            ![(5, 8, 3), (5, 10, 3), (5, 9, 2), (4, 9, 3)]
                .into_iter()
                .any(matches)
        );
    }
}
