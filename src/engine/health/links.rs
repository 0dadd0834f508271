//! What a judge remembers of the links between the nodes.
//!
//! TCP repeats a lost packet after 200 ms or more. So a lossy link answers quickly most of the time and stalls now and
//! then, which no single tick tells from a healthy link. The stalls are therefore counted over many ticks.

use std::collections::BTreeMap;

use super::{FACTOR, Reports, TICK_MS, Threshold};
use crate::metadata::MetadataImage;
use klamm_model::BrokerId;

/// About how long a stall counts.
const MEMORY_MS: f64 = 20_000.0;
/// The stalls that make a link lossy, as both its ends see them. It takes about 3 % of lost packets.
pub(super) const LOSSY: f64 = 10.0;
/// So that a repaired link is forgiven within seconds.
const STALLS_MAX: f64 = 2.0 * LOSSY;

/// What one end has measured of a link.
#[derive(Clone, Copy, Debug, Default)]
struct Link {
    round_trip_ms: i64,
    stalls: f64,
}

/// By the node that measures, and by its peer.
#[derive(Debug, Default)]
pub(super) struct Links(BTreeMap<(BrokerId, BrokerId), Link>);

impl Links {
    pub fn observe(&mut self, reports: &Reports, image: &MetadataImage, threshold: Threshold) {
        for (node, report) in reports {
            for (peer, round_trip_ms) in &report.round_trips_ms {
                let link = self.0.entry((*node, *peer)).or_default();
                if threshold.is_reached_by(*round_trip_ms)
                    && !threshold.is_reached_by(link.round_trip_ms)
                {
                    link.stalls += 1.0;
                }
                link.round_trip_ms = *round_trip_ms;
            }
        }
        let has_paused = |node| {
            (reports.get(node)).is_some_and(|report| threshold.is_reached_by(2 * report.pause_ms))
        };
        for ((node, peer), link) in &mut self.0 {
            // A pause of either end explains a stall.
            link.stalls -= f64::from(has_paused(node) || has_paused(peer));
            link.stalls *= 1.0 - TICK_MS as f64 / MEMORY_MS;
            link.stalls = link.stalls.clamp(0.0, STALLS_MAX / 2.0);
        }
        (self.0).retain(|(node, peer), _| image.is_active(*node) && image.is_active(*peer));
    }

    /// Whether most links of a node have had at least `stalls`, and many more than any link between its peers.
    pub fn stall_only_at(&self, suspect: BrokerId, stalls: f64, image: &MetadataImage) -> bool {
        let stalls_between = |first, second| {
            let ends = [(first, second), (second, first)];
            let links = ends.iter().filter_map(|ends| self.0.get(ends));
            links.map(|link| link.stalls).sum::<f64>()
        };
        let others = self.between_peers(suspect, image);
        let others = others.map(|((node, peer), _)| stalls_between(*node, *peer));
        let Some(peers_stalls) = others.reduce(f64::max) else {
            return false;
        };
        let limit = stalls.max(FACTOR as f64 * peers_stalls);
        let peers = image.brokers().map(|broker| broker.id);
        let (stalling, smooth): (Vec<_>, Vec<_>) = peers
            .filter(|peer| *peer != suspect && image.is_fit(*peer))
            .partition(|peer| stalls_between(suspect, *peer) >= limit);
        stalling.len() > smooth.len()
    }

    /// Whether a node waits much longer for each of its peers than they last waited for each other. The node knows that
    /// at once, whereas the peers' reports reach it late and rarely.
    pub fn are_slow_only_at(
        &self,
        node: BrokerId,
        image: &MetadataImage,
        threshold: Threshold,
    ) -> bool {
        let own = (self.0.iter()).filter(|((from, to), _)| *from == node && image.is_fit(*to));
        let own_ms = own.map(|(_, link)| link.round_trip_ms).min();
        let others = self.between_peers(node, image);
        let peers_ms = others.map(|(_, link)| link.round_trip_ms).max();
        (own_ms.zip(peers_ms)).is_some_and(|(own, peers)| threshold.is_much_slower(own, peers))
    }

    fn between_peers<'a>(
        &'a self,
        node: BrokerId,
        image: &'a MetadataImage,
    ) -> impl Iterator<Item = (&'a (BrokerId, BrokerId), &'a Link)> {
        let is_peer = move |other: BrokerId| other != node && image.is_fit(other);
        (self.0.iter()).filter(move |((from, to), _)| is_peer(*from) && is_peer(*to))
    }
}
