//! The causes of a lag, each with the evidence that it needs. The first rule that applies decides.

use std::collections::BTreeMap;
use std::time::Duration;

use super::{Cause, Diagnosis, Evidence};
use crate::units::{age, thousands};
use klamm_client::{GroupMember, PartitionLag};
use klamm_model::plural;
use klamm_protocol::describe_group_history::LaggingPartition;

/// Clients commit every five seconds by default, so younger records may well have been processed.
const USUAL_DELAY: Duration = Duration::from_secs(10);
/// One deployment changes the members once or twice.
const REBALANCES_MIN: usize = 3;
const REBALANCES_SPAN_MS: u64 = 120_000;
/// A hot partition has this share of the lag, and gets this many times the mean traffic of the others.
const HOT_SHARE: f64 = 0.8;
const HOT_FACTOR: f64 = 2.0;
/// Rates that differ by less count as equal.
const RATE_TOLERANCE: f64 = 1.05;
const EVIDENCE_LINES_MAX: usize = 5;

impl Evidence<'_> {
    pub(super) fn diagnosis(&self) -> Diagnosis {
        let rules = [
            Self::deleted_topic,
            Self::offline_partition,
            Self::no_commits,
            Self::keeping_up,
            Self::no_members,
            Self::rebalancing,
            Self::open_transaction,
            Self::quota,
            Self::unassigned_partition,
            Self::stalled_member,
            Self::between_commits,
            Self::hot_partition,
            Self::by_rates,
        ];
        let found = rules.iter().find_map(|rule| rule(self));
        let mut found = found.unwrap_or_else(|| self.unknown());
        // Whatever the cause, missed records are worth knowing about.
        let missed = self
            .offset_out_of_range()
            .filter(|it| it.cause != found.cause);
        found
            .evidence
            .extend(missed.into_iter().flat_map(|it| it.evidence));
        found
    }

    fn offline_partition(&self) -> Option<Diagnosis> {
        let errors = self
            .partitions
            .iter()
            .filter_map(|it| it.end.as_ref().err());
        let errors = Vec::from_iter(errors.map(ToString::to_string));
        (!errors.is_empty()).then(|| Diagnosis {
            cause: Cause::OfflinePartition,
            summary: format!("{} can't be read.", plural(errors.len(), "partition")),
            evidence: first_lines(errors),
            remedy: Some(
                "Start the nodes that have their replicas; `klamm cluster status` names them.",
            ),
        })
    }

    fn keeping_up(&self) -> Option<Diagnosis> {
        let is_reading = !self.group.members.is_empty() || self.is_committing();
        if self.lagging().any(|it| !is_reading || self.is_late(it)) {
            return None;
        }
        let doubt = self
            .offset_out_of_range()
            .or_else(|| self.missing_commits());
        Some(doubt.unwrap_or_else(|| Diagnosis {
            cause: Cause::KeepingUp,
            summary: "The group is keeping up.".into(),
            evidence: Vec::new(),
            remedy: None,
        }))
    }

    /// Consumers that choose their own partitions commit without being members.
    fn no_members(&self) -> Option<Diagnosis> {
        (self.group.members.is_empty() && !self.is_committing()).then(|| Diagnosis {
            cause: Cause::NoMembers,
            summary: "The group has no members, so nothing reads its records.".into(),
            evidence: vec![self.total()],
            remedy: Some("Start its consumers, or delete the group if it is no longer needed."),
        })
    }

    fn rebalancing(&self) -> Option<Diagnosis> {
        let samples = self.recent(REBALANCES_SPAN_MS);
        let count = samples.iter().filter(|it| it.has_rebalanced).count();
        let summary = match &*self.group.state {
            _ if count >= REBALANCES_MIN => {
                "The group keeps rebalancing, which interrupts its members."
            }
            "PreparingRebalance" | "CompletingRebalance" => "The group is rebalancing.",
            _ => return None,
        };
        Some(Diagnosis {
            cause: Cause::Rebalancing,
            summary: summary.into(),
            evidence: vec![
                format!("Its state is {}.", self.group.state),
                format!(
                    "It was rebalancing or had new members in {count} of the last {}.",
                    plural(samples.len(), "sample")
                ),
            ],
            remedy: Some(
                "Look for members that crash, or that take longer than max.poll.interval.ms for one poll.",
            ),
        })
    }

    fn open_transaction(&self) -> Option<Diagnosis> {
        let held = self.late().filter_map(|it| {
            let (stable, id) = self.unstable.get(&(it.topic.clone(), it.partition))?;
            let id = id.as_deref().unwrap_or("an unknown producer");
            let line = format!(
                "{} waits at offset {stable} for the transaction of {id}.",
                name(it)
            );
            (it.committed?.0.saturating_add(1) >= *stable && it.committed?.0 <= *stable)
                .then_some(line)
        });
        let held = Vec::from_iter(held);
        (!held.is_empty()).then(|| Diagnosis {
            cause: Cause::OpenTransaction,
            summary: "An open transaction holds the group back.".into(),
            evidence: first_lines(held),
            remedy: Some("Let its producer end it, or abort it with `klamm txn abort ID`."),
        })
    }

    fn quota(&self) -> Option<Diagnosis> {
        let owners = self.late().filter_map(|it| self.owner(it));
        let mut clients = owners.map(|it| &it.client_id);
        let client = clients.find(|it| self.throttled_clients.contains(*it))?;
        Some(Diagnosis {
            cause: Cause::Quota,
            summary: "A quota limits how fast the group reads.".into(),
            evidence: vec![
                format!("Fetches with the client ID {client} have been delayed in the last 30 s."),
                self.total(),
            ],
            remedy: Some("Raise the limit on reading; `klamm quota list` shows it."),
        })
    }

    fn unassigned_partition(&self) -> Option<Diagnosis> {
        let orphans = self.late().filter(|it| it.member_id.is_none());
        let orphans = Vec::from_iter(orphans.map(describe));
        let is_settled = self.group.state == "Stable";
        (is_settled && !orphans.is_empty()).then(|| Diagnosis {
            cause: Cause::UnassignedPartition,
            summary: format!("No member reads {}.", plural(orphans.len(), "partition")),
            evidence: first_lines(orphans),
            remedy: Some("Check that the members still subscribe to these topics."),
        })
    }

    fn stalled_member(&self) -> Option<Diagnosis> {
        let mut stalled = BTreeMap::<&str, (&GroupMember, Vec<String>)>::new();
        let limit_ms = self.stall_ms();
        for partition in self.late() {
            let stalled_ms = self.sampled(partition).map_or(0, |it| it.stalled_ms);
            if let Some(owner) = self.owner(partition).filter(|_| stalled_ms >= limit_ms) {
                let (_, lines) = stalled
                    .entry(&owner.member_id)
                    .or_insert((owner, Vec::new()));
                let time = age(stalled_ms as i64);
                lines.push(format!(
                    "{} Its offset hasn't moved for {time}.",
                    describe(partition)
                ));
            }
        }
        let summary = match &Vec::from_iter(stalled.values())[..] {
            [] => return None,
            [(one, _)] => {
                let host = one.host.trim_start_matches('/');
                format!(
                    "The member {} on {host} is connected, but has stopped making progress.",
                    one.client_id
                )
            }
            several => format!(
                "{} members are connected, but have stopped making progress.",
                several.len()
            ),
        };
        Some(Diagnosis {
            cause: Cause::StalledMember,
            summary,
            evidence: first_lines(stalled.into_values().flat_map(|it| it.1).collect()),
            remedy: Some(
                "Check the consumer's log, and the record at the committed offset, which it may be unable to process.",
            ),
        })
    }

    fn hot_partition(&self) -> Option<Diagnosis> {
        let worst = self.late().max_by_key(|it| it.records())?;
        let (all, own) = (self.samples.last()?.produced, self.sampled(worst)?.produced);
        let others = (all - own).max(0.0)
            / self.partitions.len().checked_sub(1).filter(|it| *it > 0)? as f64;
        let share = worst.records()? as f64 / self.lag() as f64;
        (share >= HOT_SHARE && own > HOT_FACTOR * others).then(|| Diagnosis {
            cause: Cause::HotPartition,
            summary: format!(
                "{} gets far more records than the other partitions.",
                name(worst)
            ),
            evidence: vec![
                format!("It has {:.0} % of the lag.", 100.0 * share),
                format!(
                    "It gets {}, and the others {} on average.",
                    rate(own),
                    rate(others)
                ),
            ],
            remedy: Some(
                "Spread the records over more keys. More members don't help, \
                 since one member reads a partition.",
            ),
        })
    }

    fn by_rates(&self) -> Option<Diagnosis> {
        let (produced, consumed) = self.rates()?;
        let rates = format!(
            "Producers write {}, and the group reads {}.",
            rate(produced),
            rate(consumed)
        );
        let evidence = vec![rates, self.total()];
        if consumed > produced * RATE_TOLERANCE {
            let left = age((1000.0 * self.lag() as f64 / (consumed - produced)) as i64);
            return Some(Diagnosis {
                cause: Cause::CatchingUp,
                summary: format!("The group is catching up, and needs about {left} more."),
                evidence,
                remedy: None,
            });
        }
        (produced > consumed * RATE_TOLERANCE).then_some(Diagnosis {
            cause: Cause::SlowConsumers,
            summary: "The group reads more slowly than its topics are written.".into(),
            evidence,
            remedy: Some(match self.group.members.len() < self.partitions.len() {
                true => "Add members, or make them faster.",
                false => "Make the members faster, or add partitions and members.",
            }),
        })
    }

    fn unknown(&self) -> Diagnosis {
        let history = match self.rates() {
            Some((produced, _)) => format!(
                "It reads about as fast as its topics are written, at {}.",
                rate(produced)
            ),
            None => "Its coordinator has too little history of it so far.".into(),
        };
        Diagnosis {
            cause: Cause::Unknown,
            summary: "The cause is unknown.".into(),
            evidence: vec![self.total(), history],
            remedy: None,
        }
    }

    fn lagging(&self) -> impl Iterator<Item = &PartitionLag> {
        self.partitions.iter().filter(|it| it.records() > Some(0))
    }

    pub(super) fn late(&self) -> impl Iterator<Item = &PartitionLag> {
        self.lagging().filter(|it| self.is_late(it))
    }

    /// Whether records have waited there for longer than the usual delay of commits.
    fn is_late(&self, partition: &PartitionLag) -> bool {
        self.has_records(partition) != Some(false)
            && self.delay(partition).is_none_or(|it| it >= USUAL_DELAY)
    }

    /// How long the next record has waited. If its timestamp is in the future or missing, the samples have to tell.
    pub(super) fn delay(&self, partition: &PartitionLag) -> Option<Duration> {
        let by_timestamp = partition.behind.filter(|it| it.as_millis() > 0);
        let sample = self.sampled(partition).and(self.samples.last());
        let by_sample = sample.map(|it| Duration::from_millis(it.behind_ms));
        by_timestamp.or(by_sample).or(partition.behind)
    }

    fn lag(&self) -> u64 {
        let lags = self.lagging().filter_map(PartitionLag::records);
        lags.fold(0, |sum: u64, lag| sum.saturating_add(lag as u64))
    }

    pub(super) fn total(&self) -> String {
        let records = plural(thousands(self.lag()), "record");
        match self.lagging().filter_map(|it| self.delay(it)).max() {
            Some(oldest) => format!(
                "It is {records} behind, the oldest written {} ago.",
                age(oldest.as_millis() as i64)
            ),
            None => format!("It is {records} behind."),
        }
    }

    fn owner(&self, partition: &PartitionLag) -> Option<&GroupMember> {
        let id = partition.member_id.as_ref()?;
        self.group.members.iter().find(|it| it.member_id == *id)
    }

    pub(super) fn sampled(&self, of: &PartitionLag) -> Option<&LaggingPartition> {
        let key = (&*of.topic, of.partition);
        let found = (self.sampled).binary_search_by(|it| (&*it.topic, it.partition).cmp(&key));
        Some(&self.sampled[found.ok()?])
    }
}

pub(super) fn name(partition: &PartitionLag) -> String {
    format!("{}-{}", partition.topic, partition.partition)
}

fn describe(partition: &PartitionLag) -> String {
    let records = plural(thousands(partition.records().unwrap_or(0) as u64), "record");
    let offset = partition.committed.unwrap_or_default();
    format!(
        "{} is {records} behind, at offset {offset}.",
        name(partition)
    )
}

fn rate(per_second: f64) -> String {
    match per_second < 10.0 {
        true => format!("{per_second:.1} records/s"),
        false => format!("{} records/s", thousands(per_second.round() as u64)),
    }
}

pub(super) fn first_lines(mut lines: Vec<String>) -> Vec<String> {
    if lines.len() > EVIDENCE_LINES_MAX {
        let more = lines.len() - EVIDENCE_LINES_MAX;
        lines.truncate(EVIDENCE_LINES_MAX);
        lines.push(format!("And {more} more."));
    }
    lines
}
