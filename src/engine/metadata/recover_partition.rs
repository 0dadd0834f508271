//! Elects a leader for a partition whose ISR is empty, by comparing the replicas' logs (ADR 0054).
//!
//! The eligible leaders once had every committed record. But a disk may be damaged or restored while its node is down, so
//! one replica's word is no proof.
//!
//! | the partition has | who must answer |
//! |---|---|
//! | an eligible leader whose broker has stayed up | that one |
//! | other eligible leaders | two of them with readable logs, or all |
//! | only a last known leader | all replicas on registered brokers |
//!
//! The other replicas get some time to answer too. Then the most complete log wins, and those that equal it are in sync. If
//! it may lack committed records, the partition stays offline until an unclean election accepts that.

use serde::{Deserialize, Serialize};

use super::change::Decided;
use super::elect_leaders::{ElectionType, partition_to_elect_for};
use super::election::{Election, difference, settle};
use super::narration::list;
use super::sweep::{Sweep, of_topic};
use super::{BrokerDefaults, BrokerList, MetadataImage, Partition, Refusal};
use crate::replica::LogTail;
use klamm_model::{
    BrokerId, ErrorCode, Incarnation, LeaderEpoch, Offset, PartitionId, TopicPartition,
};

/// How long an election waits for replicas that it doesn't need: for a broker to start, or a log to be repaired.
pub const WAIT_FOR_OTHERS_MS: i64 = 3_000;
/// How long it waits for such a replica if its broker is running, and may be opening many logs.
const WAIT_FOR_RUNNING_MS: i64 = 30_000;
/// Among this many eligible leaders, one has all committed records even if a disk is bad.
const ANSWERS_NEEDED: usize = 2;

/// What a replica of a partition without a leader says about its log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogReport {
    /// The broker that answers.
    pub broker: BrokerId,
    /// Its run. A later one may have another disk.
    pub incarnation: Incarnation,
    /// The epoch that the replica knows. Its log doesn't grow in an epoch without a leader.
    pub leader_epoch: LeaderEpoch,
    /// Whether it was in sync during this run, and has been an eligible leader since.
    pub has_stayed_up: bool,
    /// `None` if the log is damaged or missing.
    pub log: Option<LogTail>,
    /// Where the last valid batch of a damaged log ends. Zero for other logs.
    pub damaged_end: Offset,
}

/// The reports about one partition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Survey {
    /// The partition without a leader.
    pub partition: TopicPartition,
    /// At most one for each broker.
    pub reports: Vec<LogReport>,
    /// How long the missing replicas have had to answer.
    pub waited_ms: i64,
}

impl Survey {
    /// Whether the partition needs a leader, and a running replica hasn't answered.
    pub fn lacks_running_replica(&self, image: &MetadataImage) -> bool {
        let found = partition_to_elect_for(image, ElectionType::Unclean, &self.partition);
        found.is_ok_and(|(_, now)| Logs::of(image, now, self).check_running_answered().is_err())
    }

    /// Refused if the partition needs no leader.
    pub fn candidates(&self, image: &MetadataImage) -> Result<Candidates, Refusal> {
        let (_, now) = partition_to_elect_for(image, ElectionType::Unclean, &self.partition)?;
        let logs = Logs::of(image, now, self);
        Ok(Candidates {
            logs: logs
                .candidates()
                .map(|(id, log)| (id, log.clone()))
                .collect(),
            default: logs.default_winner().map(|(id, _)| id),
            absent: now.replicas.filtered(|id| logs.candidate(*id).is_none()),
        })
    }
}

/// Whether an election may lose committed records.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LossOfRecords {
    /// Only with `unclean.leader.election.enable`.
    AsConfigured,
    /// An operator has asked for an unclean election.
    Accepted,
    /// An operator has asked for the election of this replica.
    AcceptedFor(BrokerId),
}

/// The replicas of a partition without a leader, for an operator who has to choose.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Candidates {
    /// The readable logs of running replicas.
    pub logs: Vec<(BrokerId, LogTail)>,
    /// The winner of an unclean election.
    pub default: Option<BrokerId>,
    /// The other replicas.
    pub absent: BrokerList,
}

/// Why no replica can be elected without the risk of losing records.
#[derive(Debug, thiserror::Error)]
enum Obstacle {
    #[error("It is waiting to compare the logs of these brokers: {}.", list(.0))]
    Unanswered(BrokerList),
    #[error("No replica is known to have all committed records.")]
    NoCompleteLog,
    #[error("The replicas have committed different records at the same offsets.")]
    Contradiction,
    #[error("The logs end with different records, and either may have been committed.")]
    Ambiguity,
    #[error("The log of broker {0} is the longest, and has to be repaired first.")]
    LongestIsDamaged(BrokerId),
    #[error("Broker {0} has no running replica whose log can be read.")]
    NoCandidate(BrokerId),
}

/// A replica whose log is readable.
type Candidate<'a> = (BrokerId, &'a LogTail);

/// Decides one election. Refused with ELIGIBLE_LEADERS_NOT_AVAILABLE and the reason if no replica can be elected yet.
pub fn recover_partition(
    image: &MetadataImage,
    survey: &Survey,
    loss: LossOfRecords,
    defaults: &BrokerDefaults,
) -> Decided {
    let (topic, now) = partition_to_elect_for(image, ElectionType::Unclean, &survey.partition)?;
    let sweep = Sweep::new(image, defaults);
    let terms = sweep.terms(topic, None);
    let logs = Logs::of(image, now, survey);
    let waited = match loss {
        LossOfRecords::AsConfigured => logs.check_waited(survey.waited_ms),
        LossOfRecords::Accepted | LossOfRecords::AcceptedFor(_) => logs.check_running_answered(),
    };
    waited.map_err(|obstacle| logs.refusal(&obstacle))?;
    let winner = match loss {
        LossOfRecords::AcceptedFor(id) => {
            Some((logs.candidate(id)).ok_or_else(|| logs.refusal(&Obstacle::NoCandidate(id)))?)
        }
        _ => logs.default_winner(),
    };
    let may_lose = loss != LossOfRecords::AsConfigured || terms.election == Election::Unclean;
    let mut elected = match (logs.complete(), winner) {
        (Ok(complete), Some(winner)) if winner == complete => logs.led_by(winner),
        (_, Some(winner)) if may_lose => {
            let mut elected = logs.led_by(winner);
            elected.eligible_leaders = BrokerList::default();
            elected.outage.unclean_in = now.leader_epoch.next();
            elected
        }
        (complete, _) => {
            return Err(logs.refusal(&complete.err().unwrap_or(Obstacle::NoCompleteLog)));
        }
    };
    elected.outage.recovered_in = now.leader_epoch.next();
    let change = settle(survey.partition.partition, now, elected, &terms);
    Ok(Vec::from_iter(of_topic(topic, Vec::from_iter(change))))
}

/// The reports that still hold, in the order of the replicas.
struct Logs<'a> {
    image: &'a MetadataImage,
    partition: &'a Partition,
    reports: Vec<&'a LogReport>,
}

impl<'a> Logs<'a> {
    fn of(image: &'a MetadataImage, partition: &'a Partition, survey: &'a Survey) -> Logs<'a> {
        let report_of = |id: &BrokerId| survey.reports.iter().find(|it| it.broker == *id);
        let holds = |report: &&LogReport| {
            report.leader_epoch == partition.leader_epoch
                && image.has_registered(report.broker, report.incarnation)
                && image.is_active(report.broker)
        };
        let reports = partition.replicas.iter().filter_map(report_of);
        Logs {
            image,
            partition,
            reports: reports.filter(holds).collect(),
        }
    }

    fn candidates(&self) -> impl Iterator<Item = Candidate<'a>> + Clone + '_ {
        let reports = self.reports.iter().copied();
        reports.filter_map(|it| Some((it.broker, it.log.as_ref()?)))
    }

    fn candidate(&self, id: BrokerId) -> Option<Candidate<'a>> {
        self.candidates().find(|(broker, _)| *broker == id)
    }

    /// The complete log, or else the one with the latest last record.
    fn default_winner(&self) -> Option<Candidate<'a>> {
        self.complete().ok().or_else(|| longest(self.candidates()))
    }

    fn has_answered(&self, id: BrokerId) -> bool {
        self.reports.iter().any(|it| it.broker == id)
    }

    /// An unregistered broker is gone for good.
    fn unanswered(&self, among: &BrokerList) -> BrokerList {
        among.filtered(|id| !self.has_answered(*id) && self.image.broker(*id).is_some())
    }

    fn is_eligible(&self, id: BrokerId) -> bool {
        self.partition.eligible_leaders.contains(&id)
    }

    fn has_one_stayed_up(&self) -> bool {
        let mut reports = self.reports.iter();
        reports.any(|it| it.has_stayed_up && it.log.is_some() && self.is_eligible(it.broker))
    }

    /// Whether one of the readable logs is complete, even if a disk has lost records unnoticed.
    fn has_enough_logs(&self) -> bool {
        let eligible = self.candidates().filter(|(id, _)| self.is_eligible(*id));
        eligible.count() >= ANSWERS_NEEDED || self.has_one_stayed_up()
    }

    /// Fails while a running broker hasn't answered, which may have the longest log.
    fn check_running_answered(&self) -> Result<(), Obstacle> {
        let silent = self
            .unanswered(&self.partition.replicas)
            .filtered(|id| self.image.is_active(*id));
        match silent.is_empty() {
            true => Ok(()),
            false => Err(Obstacle::Unanswered(silent)),
        }
    }

    /// Fails while the replicas that aren't needed still have time to answer.
    fn check_waited(&self, waited_ms: i64) -> Result<(), Obstacle> {
        let replicas = &self.partition.replicas;
        let unanswered = self.unanswered(replicas);
        let has_few_logs = !self.has_enough_logs();
        let is_damaged = |id| (self.reports.iter()).any(|it| it.broker == id && it.log.is_none());
        let time_ms = |id: BrokerId| match unanswered.contains(&id) {
            true if self.image.is_active(id) => WAIT_FOR_RUNNING_MS,
            true => WAIT_FOR_OTHERS_MS,
            false if has_few_logs && is_damaged(id) => WAIT_FOR_OTHERS_MS,
            false => 0,
        };
        let awaited = replicas.filtered(|id| waited_ms < time_ms(*id));
        match awaited.is_empty() || self.has_one_stayed_up() {
            true => Ok(()),
            false => Err(Obstacle::Unanswered(awaited)),
        }
    }

    /// Fails unless the replicas in the table at the top have answered.
    fn check_answered(&self) -> Result<(), Obstacle> {
        let eligible = &self.partition.eligible_leaders;
        let unanswered = self.unanswered(match eligible.is_empty() {
            true => &self.partition.replicas,
            false => eligible,
        });
        match unanswered.is_empty() || self.has_enough_logs() {
            true => Ok(()),
            false => Err(Obstacle::Unanswered(unanswered)),
        }
    }

    /// Whether a log has all the records that any replica knows to be committed.
    fn has_committed(&self, log: &LogTail) -> bool {
        self.candidates().all(|(_, other)| {
            let epoch = other.epoch_before(other.high_watermark);
            !self.partition.outage.keeps(epoch) || log.covers(other, other.high_watermark)
        })
    }

    /// The longest log, if it has all committed records.
    fn complete(&self) -> Result<Candidate<'a>, Obstacle> {
        self.check_answered()?;
        let viable = self.candidates().filter(|(_, log)| self.has_committed(log));
        if viable.clone().next().is_none() && self.candidates().next().is_some() {
            return Err(Obstacle::Contradiction);
        }
        let trusted = match self.partition.eligible_leaders.is_empty() {
            true => (self.candidates()).find(|(id, _)| *id == self.partition.last_known_leader),
            false => Some(self.best_eligible(viable.clone())?),
        };
        let (leader, trusted) = trusted.ok_or(Obstacle::NoCompleteLog)?;
        // A replica that was out of sync may end with a later epoch that was never committed, or with records that an
        // unclean election gave up. So it wins only by continuing the trusted log.
        let continues = |(id, log): &Candidate<'_>| {
            let is_current = self.partition.outage.keeps(log.epoch_before(log.end));
            *id == leader || (is_current && log.continues(trusted))
        };
        let winner = longest(viable.filter(continues)).ok_or(Obstacle::NoCompleteLog)?;
        let mut eligible = self.reports.iter().filter(|it| self.is_eligible(it.broker));
        match eligible.find(|it| it.damaged_end > winner.1.end) {
            Some(longer) if !self.has_enough_logs() => {
                Err(Obstacle::LongestIsDamaged(longer.broker))
            }
            _ => Ok(winner),
        }
    }

    /// The eligible leader whose log is complete even if one of their disks is bad.
    ///
    /// The latest last record alone proves that only if no later leader could commit. Such a leader may have replaced it
    /// with older records, and a restored disk may have brought it back.
    fn best_eligible(
        &self,
        viable: impl Iterator<Item = Candidate<'a>> + Clone,
    ) -> Result<Candidate<'a>, Obstacle> {
        let eligible = viable.filter(|(id, _)| self.is_eligible(*id));
        let best = longest(eligible.clone()).ok_or(Obstacle::NoCompleteLog)?;
        let last_epoch = best.1.epoch_before(best.1.end);
        let is_final = last_epoch >= Some(self.partition.outage.commits_ended_in);
        if is_final || eligible.clone().count() == 1 {
            return Ok(best);
        }
        longest(eligible.filter(|it| self.is_confirmed(*it))).ok_or(Obstacle::Ambiguity)
    }

    /// Whether its broker has stayed up, or the log has all records of a second eligible leader.
    fn is_confirmed(&self, (id, log): Candidate<'_>) -> bool {
        let mut eligible = self.reports.iter().filter(|it| self.is_eligible(it.broker));
        eligible.any(|report| match report.broker == id {
            true => report.has_stayed_up,
            false => report.log.iter().any(|other| log.continues(other)),
        })
    }

    /// The partition with this leader. Replicas that have turned out to lack records aren't eligible any more.
    fn led_by(&self, (leader, best): Candidate<'_>) -> Partition {
        let identity = |log: &LogTail| (log.start, log.end, log.epoch_before(log.end));
        let equal = (self.candidates()).filter(|(_, log)| identity(log) == identity(best));
        let stays_eligible = |id: &BrokerId| {
            let mut candidates = self.candidates();
            !self.has_answered(*id) || candidates.any(|it| it.0 == *id && self.has_committed(it.1))
        };
        Partition {
            leader,
            isr: equal.map(|(id, _)| id).collect(),
            eligible_leaders: self.partition.eligible_leaders.filtered(stays_eligible),
            ..self.partition.clone()
        }
    }

    fn refusal(&self, obstacle: &Obstacle) -> Refusal {
        let logs = self.reports.iter().map(|report| match &report.log {
            Some(log) => format!("broker {} ends at offset {}", report.broker, log.end),
            None => format!("broker {} is damaged or missing", report.broker),
        });
        let mut message = format!("{obstacle} Logs: {}.", list(logs));
        if let (Some((winner, _)), 2..) = (self.default_winner(), self.candidates().count()) {
            message += &format!(" An unclean election would choose broker {winner}.");
        }
        Refusal::new(ErrorCode::EligibleLeadersNotAvailable, message)
    }
}

/// The log with the latest last record. Of equal ones, that with the latest start, so that deleted records stay
/// deleted, and then the first.
fn longest<'a>(logs: impl Iterator<Item = Candidate<'a>>) -> Option<Candidate<'a>> {
    logs.reduce(|best, next| {
        let (a, b) = (best.1, next.1);
        let epochs = a.epoch_before(a.end).zip(b.epoch_before(b.end));
        let (epoch_a, epoch_b) = epochs.unwrap_or_default();
        match (epoch_b, b.end, b.start) > (epoch_a, a.end, a.start) {
            true => next,
            false => best,
        }
    })
}

/// Takes a partition offline, because `follower` has committed records that the leader of the epoch `seen` lacks. If the
/// follower has missed nothing, it is the only eligible leader. Otherwise no replica has everything.
pub fn depose_leader(
    image: &MetadataImage,
    id: PartitionId,
    follower: BrokerId,
    seen: LeaderEpoch,
) -> Decided {
    let topic = image.topic(id.topic_id).ok_or(ErrorCode::UnknownTopicId)?;
    let now = topic.partition(id.partition);
    let now = now.filter(|it| it.leader_epoch == seen && it.replicas.contains(&follower));
    let now = now.ok_or(ErrorCode::FencedLeaderEpoch)?;
    let counted = now.isr.iter().chain(&now.eligible_leaders).copied();
    let next = Partition {
        leader: BrokerId::NONE,
        isr: BrokerList::default(),
        eligible_leaders: counted.filter(|it| *it == follower).collect(),
        ..now.clone()
    };
    let change = difference(id.partition, now, &next);
    Ok(Vec::from_iter(of_topic(topic, Vec::from_iter(change))))
}
