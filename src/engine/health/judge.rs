//! The verdicts: which node is slow, and which has recovered.

use std::collections::BTreeMap;

use super::evidence::Evidence;
use super::links::{LOSSY, Links};
use super::record::Record;
use super::{Cause, Report, Reports, Threshold};
use crate::metadata::MetadataImage;
use crate::metadata::change::Change;
use klamm_model::{BrokerId, Uptime};

/// A slow node that has been well for this long returns early, if it is needed in place of a slower one.
const EARLY_RETURN_MS: i64 = 2_000;
/// Raft's own timeouts allow for shorter delays.
const COMMON_DELAY_MS_MIN: i64 = 100;
/// A change of the metadata takes up to this many syncs, one after the other.
const SYNCS_PER_CHANGE: i64 = 8;
const SLACK_MS_MAX: i64 = 30_000;
/// How long the slack lasts after the delay that called for it.
const SLACK_KEPT_MS: i64 = 10_000;

/// Weighs the reports of all nodes.
#[derive(Debug)]
pub struct Judge {
    threshold: Threshold,
    records: BTreeMap<BrokerId, Record>,
    links: Links,
    wants_probes: bool,
    slack_ms: i64,
    slack_until: Uptime,
}

impl Judge {
    /// A judge that suspects nobody yet.
    pub fn new(threshold: Threshold) -> Judge {
        Judge {
            threshold,
            records: BTreeMap::new(),
            links: Links::default(),
            wants_probes: false,
            slack_ms: 0,
            slack_until: Uptime(0),
        }
    }

    /// Takes the reports that have arrived since the previous tick.
    pub fn tick(&mut self, reports: &Reports, image: &MetadataImage, now: Uptime) {
        self.links.observe(reports, image, self.threshold);
        let evidence = Evidence {
            reports,
            links: &self.links,
            image,
            threshold: self.threshold,
        };
        let longest_wait_ms = evidence.longest_wait_ms();
        let is_calm = !self.threshold.is_reached_by(2 * longest_wait_ms);
        self.records.retain(|node, record| {
            (image.broker(*node)).is_some_and(|broker| broker.epoch == record.epoch)
        });
        for broker in image.brokers() {
            let record = self.records.entry(broker.id);
            let record = record.or_insert_with(|| Record::new(broker.epoch, now));
            record.weigh(broker, &evidence, is_calm, now);
        }
        self.wants_probes = self.threshold.is_reached_by(longest_wait_ms)
            || reports.values().any(|report| report.is_stuck)
            || (self.records.iter()).any(|(node, record)| {
                image.is_active(*node) && (record.is_suspected() || image.is_slow(*node))
            });
        let slack_ms = Judge::needed_slack_ms(&evidence);
        if slack_ms >= self.slack_ms || now >= self.slack_until {
            (self.slack_ms, self.slack_until) = (slack_ms, now + SLACK_KEPT_MS);
        }
    }

    fn needed_slack_ms(evidence: &Evidence<'_>) -> i64 {
        let common = |delay_ms: fn(&Report) -> i64| {
            Some(evidence.common_delay_ms(delay_ms)).filter(|ms| *ms >= COMMON_DELAY_MS_MIN)
        };
        let sync_ms = common(|report| report.probe_ms.unwrap_or(0)).unwrap_or(0);
        let pause_ms = common(|report| report.pause_ms).unwrap_or(0);
        SLACK_MS_MAX.min(SYNCS_PER_CHANGE * (sync_ms + pause_ms))
    }

    /// Whether the nodes' disks should be compared.
    pub fn wants_probes(&self) -> bool {
        self.wants_probes
    }

    /// How much longer than usual the metadata quorum should wait for its members, because most nodes are slow. Another
    /// controller wouldn't be any quicker.
    pub fn slack_ms(&self) -> i64 {
        self.slack_ms
    }

    /// The next change that the active controller should make, if any. At most half of the active nodes are slow at a time.
    pub fn verdict(&self, image: &MetadataImage, now: Uptime) -> Option<Change> {
        let active = self.records.iter();
        let active = active.filter(|(node, _)| image.is_active(**node));
        let (slow, trusted): (Vec<_>, Vec<_>) = active.partition(|(node, _)| image.is_slow(**node));
        let is_enabled = self.threshold != Threshold::OFF && image.knows_slowness();
        let convicted = trusted.iter().filter(|(_, record)| record.is_convicted());
        let convicted = convicted
            .max_by_key(|(_, record)| record.urgency())
            .filter(|_| is_enabled);
        let has_room = slow.len() + 1 < trusted.len();
        let may_return = |record: &Record| {
            let is_needed = convicted.is_some() && record.well_for_ms(now) >= EARLY_RETURN_MS;
            !is_enabled || is_needed || record.has_passed_probation(now)
        };
        let ((node, record), slowness) = match convicted {
            Some(convicted) if has_room => (convicted, Some(convicted.1.cause)),
            _ => (slow.iter().find(|(_, record)| may_return(record))?, None),
        };
        Some(Change::SetSlowness {
            broker: **node,
            epoch: record.epoch,
            slowness,
        })
    }

    /// Whether this judge's own node may lose its leaderships at any moment. The controller's judge may be ahead of this
    /// one, since the node's bad links delay its peers' reports.
    pub fn may_soon_depose(&self, node: BrokerId, image: &MetadataImage) -> bool {
        image.is_slow(node)
            || self.records.get(&node).is_some_and(Record::is_accused)
            || self.links.are_slow_only_at(node, image, self.threshold)
            || self.links.stall_only_at(node, LOSSY / 2.0, image)
    }

    /// Why a node is slow, by the metadata or by a verdict that is due.
    pub fn slowness_of(&self, node: BrokerId, image: &MetadataImage, now: Uptime) -> Option<Cause> {
        match self.verdict(image, now) {
            Some(Change::SetSlowness {
                broker, slowness, ..
            }) if broker == node => slowness,
            _ => image.broker(node)?.slowness,
        }
    }
}
