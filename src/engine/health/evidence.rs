//! What the reports of one tick say about each node.

use super::links::{LOSSY, Links};
use super::{Cause, Report, Reports, Threshold, Waits};
use crate::metadata::MetadataImage;
use klamm_model::BrokerId;

/// The reports of one tick.
pub(super) struct Evidence<'a> {
    pub reports: &'a Reports,
    pub links: &'a Links,
    pub image: &'a MetadataImage,
    pub threshold: Threshold,
}

impl Evidence<'_> {
    /// The nodes whose word counts, and with which the others are compared.
    fn witnesses(&self) -> impl Iterator<Item = (BrokerId, &Report)> {
        let reports = self.reports.iter().map(|(node, report)| (*node, report));
        reports.filter(|(node, _)| self.image.is_fit(*node))
    }

    fn witnesses_of(&self, suspect: BrokerId) -> impl Iterator<Item = &Report> {
        let others = self.witnesses().filter(move |(node, _)| *node != suspect);
        others.map(|(_, report)| report)
    }

    /// Whether a node holds up the records of some leader, and isn't mostly slow together with other replicas. `None` if no
    /// records have waited for it.
    pub fn is_late(&self, suspect: BrokerId) -> Option<bool> {
        let has_known_cause = self.cause(suspect) != Cause::Unknown;
        let late = |waits: &Waits| waits.late + if has_known_cause { waits.unmatched } else { 0 };
        let (mut all, mut is_accused) = (Waits::default(), false);
        for (_, report) in self.witnesses() {
            if let Some(waits) = report.waits.get(&suspect) {
                is_accused |= 2 * late(waits) > waits.total;
                all += *waits;
            }
        }
        // The peers may have stored the timed records just before their own disks hung.
        let mut probes_ms = self
            .witnesses_of(suspect)
            .filter_map(|report| report.probe_ms);
        let is_not_alone =
            !self.has_slow_disk(suspect) && probes_ms.any(|ms| self.threshold.is_reached_by(ms));
        (all.total > 0).then_some(is_accused && late(&all) > all.shared && !is_not_alone)
    }

    /// Whether records have waited long for any other node.
    pub fn is_another_late(&self, suspect: BrokerId) -> bool {
        let mut waits = self.witnesses().flat_map(|(_, report)| &report.waits);
        waits.any(|(node, waits)| {
            *node != suspect
                && self.image.is_fit(*node)
                && self.threshold.is_reached_by(waits.longest_ms)
        })
    }

    /// Whether a node fails in a way that needs no records to show. A slow probe alone may only mean a busy disk, but it keeps
    /// a slow node from returning.
    pub fn has_bad_vitals(&self, suspect: BrokerId) -> bool {
        let is_stuck = (self.reports.get(&suspect)).is_some_and(|report| report.is_stuck);
        let accusers = self
            .witnesses_of(suspect)
            .filter(|report| self.answers_late(suspect, report));
        2 * accusers.count() > self.witnesses_of(suspect).count()
            || self.loses_packets(suspect)
            || (self.has_slow_disk(suspect) && (is_stuck || self.image.is_slow(suspect)))
    }

    /// The most likely reason why a node is slow.
    pub fn cause(&self, suspect: BrokerId) -> Cause {
        // Half as long a pause is enough, since a record waits for several of them.
        let is_starved = self.stands_out(suspect, |report| 2 * report.pause_ms);
        let mut witnesses = self.witnesses_of(suspect);
        if is_starved {
            Cause::Cpu
        } else if self.loses_packets(suspect) {
            Cause::Network
        } else if witnesses.any(|report| self.answers_late(suspect, report)) {
            // A node that hasn't reported may be paused as well.
            match self.reports.contains_key(&suspect) {
                true => Cause::Network,
                false => Cause::Unknown,
            }
        } else if self.has_slow_disk(suspect) {
            Cause::Disk
        } else {
            Cause::Unknown
        }
    }

    fn loses_packets(&self, suspect: BrokerId) -> bool {
        self.links.stall_only_at(suspect, LOSSY, self.image)
    }

    fn has_slow_disk(&self, suspect: BrokerId) -> bool {
        self.stands_out(suspect, |report| report.probe_ms.unwrap_or(0))
    }

    /// Whether a node's own figure is much higher than that of all others.
    fn stands_out(&self, suspect: BrokerId, delay_ms: impl Fn(&Report) -> i64) -> bool {
        let peers_ms = self.witnesses_of(suspect).map(&delay_ms).max();
        let own_ms = self.reports.get(&suspect).map(&delay_ms);
        (own_ms.zip(peers_ms)).is_some_and(|(own, peers)| self.threshold.is_much_slower(own, peers))
    }

    /// Whether a witness waits much longer for this node than for any other.
    fn answers_late(&self, suspect: BrokerId, witness: &Report) -> bool {
        let round_trips = witness.round_trips_ms.iter();
        let others = round_trips.filter(|(node, _)| **node != suspect && self.image.is_fit(**node));
        let peers_ms = others.map(|(_, round_trip_ms)| *round_trip_ms).max();
        let own_ms = witness.round_trips_ms.get(&suspect).copied();
        (own_ms.zip(peers_ms)).is_some_and(|(own, peers)| self.threshold.is_much_slower(own, peers))
    }

    /// The longest time that any replica has taken in the partitions of any leader.
    pub fn longest_wait_ms(&self) -> i64 {
        let waits = self
            .reports
            .values()
            .flat_map(|report| report.waits.values());
        waits.map(|waits| waits.longest_ms).max().unwrap_or(0)
    }

    /// The delay that a majority of the nodes reaches.
    pub fn common_delay_ms(&self, delay_ms: impl Fn(&Report) -> i64) -> i64 {
        let mut delays = Vec::from_iter(self.reports.values().map(delay_ms));
        delays.sort_unstable_by(|first, second| second.cmp(first));
        let active = (self.image.brokers()).filter(|broker| self.image.is_active(broker.id));
        delays.get(active.count() / 2).copied().unwrap_or(0)
    }
}
