//! A node's own judge, which gets the other nodes' reports only as fast as its links carry them.

use std::collections::BTreeMap;

use klamm::engine::health::{Judge, Report, Reports};
use klamm::engine::metadata::MetadataImage;
use klamm::model::{BrokerId, Uptime};

use super::cluster::THRESHOLD;

/// A peer sends its next report when the previous one has been answered.
struct Call {
    report: Option<Report>,
    arrives: Uptime,
    answered: Uptime,
}

pub struct Outlook {
    pub expects_verdict_since: Option<Uptime>,
    node: BrokerId,
    judge: Judge,
    calls: BTreeMap<BrokerId, Call>,
}

impl Outlook {
    pub fn new(node: BrokerId) -> Outlook {
        Outlook {
            expects_verdict_since: None,
            node,
            judge: Judge::new(THRESHOLD),
            calls: BTreeMap::new(),
        }
    }

    /// `measured` is what all nodes have measured during this tick.
    pub fn tick(&mut self, measured: &Reports, image: &MetadataImage, now: Uptime) {
        let mut received = Reports::from([(self.node, measured[&self.node].clone())]);
        for (peer, call) in self
            .calls
            .iter_mut()
            .filter(|(_, call)| call.arrives <= now)
        {
            received.extend(call.report.take().map(|report| (*peer, report)));
        }
        self.calls.retain(|_, call| call.answered > now);
        for (peer, report) in measured.iter().filter(|(peer, _)| **peer != self.node) {
            let round_trip_ms = report.round_trips_ms[&self.node];
            self.calls.entry(*peer).or_insert_with(|| Call {
                report: Some(report.clone()),
                arrives: now + round_trip_ms / 2,
                answered: now + round_trip_ms,
            });
        }
        self.judge.tick(&received, image, now);
        let expects_verdict = self.judge.may_soon_depose(self.node, image);
        self.expects_verdict_since =
            expects_verdict.then(|| self.expects_verdict_since.unwrap_or(now));
    }
}
