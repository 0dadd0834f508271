//! The service that measures this node, exchanges reports with the others, and carries out what
//! [`klamm_engine::health`] decides.
//!
//! It runs on the thread of the control links, which never waits for the disk.

mod disk;
mod exchange;
mod tally;

use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep_until};

use crate::client_sockets::ClientSockets;
use crate::controller::ControllerHandle;
use crate::peer::{Handlers, Peers};
use klamm_engine::health::{Cause, Conduct, Judge, Presence, Report, TICK_MS};
use klamm_engine::metadata::MetadataImage;
use klamm_engine::metadata::change::Intent;
use klamm_model::{BrokerId, Uptime, millis};
use klamm_storage::fs::written_bytes;

pub use disk::DiskSensor;
pub use tally::WaitTally;

use exchange::Exchange;

const TICK: Duration = Duration::from_millis(TICK_MS.unsigned_abs());
/// How often the active controller takes new partitions away from slow nodes.
const REPEAT_INTERVAL: Duration = Duration::from_secs(1);

/// Its state outlives a restart of the service, which therefore neither ends nor prolongs the node's withdrawal.
pub struct HealthMonitor {
    controller: ControllerHandle,
    peers: Peers,
    clients: Arc<ClientSockets>,
    tally: WaitTally,
    disk: DiskSensor,
    exchange: Exchange,
    judge: Judge,
    conduct: Conduct,
    /// As last logged.
    slow_nodes: Vec<(BrokerId, Cause)>,
    /// The changes that this node's controller is making, and when they began.
    changing: Option<(JoinHandle<()>, Instant)>,
}

impl HealthMonitor {
    /// Starts to accept the reports of other nodes.
    pub fn new(
        controller: ControllerHandle,
        (peers, handlers): (Peers, &Handlers),
        clients: Arc<ClientSockets>,
        tally: WaitTally,
        disk: DiskSensor,
    ) -> HealthMonitor {
        HealthMonitor {
            exchange: Exchange::new(peers.clone(), handlers),
            judge: Judge::new(tally.threshold()),
            conduct: Conduct::new(controller.node),
            slow_nodes: Vec::new(),
            changing: None,
            controller,
            peers,
            clients,
            tally,
            disk,
        }
    }

    /// Never returns.
    pub async fn run(&mut self) {
        loop {
            let due = Instant::now() + TICK;
            sleep_until(due).await;
            if !self.peers.all().is_empty() {
                self.tick(due.elapsed());
            }
        }
    }

    fn tick(&mut self, pause: Duration) {
        let (image, now) = (self.controller.latest_image(), Uptime::now());
        let report = self.measure(pause, &image);
        self.exchange.send(&report);
        let mut reports = self.exchange.take_received();
        reports.insert(self.controller.node, report);
        self.judge.tick(&reports, &image, now);
        if self.judge.wants_probes() {
            self.disk.probe();
        }
        let former_presence = self.conduct.presence();
        if self.conduct.decide(&reports, &image) != former_presence {
            self.set_presence(self.conduct.presence());
        }
        let slack = Duration::from_millis(self.judge.slack_ms().unsigned_abs());
        self.controller.raft().set_slack(slack);
        self.log_verdicts(&image);
        let node = self.controller.node;
        (self.tally).set_verdict_near(self.judge.may_soon_depose(node, &image));
        let is_slow = self.judge.slowness_of(node, &image, now).is_some();
        let successors = Vec::from_iter(
            reports
                .into_keys()
                .filter(|other| is_slow && *other != node),
        );
        let is_handing_over = self.controller.raft().set_successors(&successors);
        if self.controller.active_broker() == node && !is_handing_over {
            self.act_as_controller(&image, now);
        }
    }

    fn measure(&mut self, pause: Duration, image: &MetadataImage) -> Report {
        let (signs, probe) = self.disk.read();
        Report {
            waits: self.tally.take(),
            round_trips_ms: self.exchange.round_trips_ms(),
            probe_ms: probe.map(millis),
            is_stuck: self.conduct.observe_disk(signs),
            pause_ms: millis(pause),
            written_bytes: written_bytes(),
            metadata_version: image.version(),
            slow_nodes: image.slow_brokers().map(|(node, _)| node).collect(),
        }
    }

    /// It logs last, since the log may be on the disk that hangs.
    fn set_presence(&self, presence: Presence) {
        self.clients.set_open(presence == Presence::Serving);
        self.peers.set_isolated(presence == Presence::Withdrawn);
        match presence {
            Presence::Serving => log::info!("this node accepts clients again"),
            Presence::TurningClientsAway => log::warn!(
                "this node is slow, so it closes its clients' connections and sends them to other nodes"
            ),
            Presence::Withdrawn => log::error!(
                "the disk hasn't responded for 10 s, so this node leaves the cluster until it does"
            ),
        }
    }

    fn log_verdicts(&mut self, image: &MetadataImage) {
        let known = std::mem::replace(&mut self.slow_nodes, image.slow_brokers().collect());
        for (node, cause) in self.slow_nodes.iter().filter(|slow| !known.contains(slow)) {
            log::warn!("node {node} is slow: {cause}");
        }
    }

    fn act_as_controller(&mut self, image: &MetadataImage, now: Uptime) {
        let controller = self.controller.clone();
        let verdict = self.judge.verdict(image, now);
        let may_change = self.changing.as_ref().is_none_or(|(task, began)| {
            task.is_finished() && (verdict.is_some() || began.elapsed() >= REPEAT_INTERVAL)
        });
        let changes = match verdict {
            Some(verdict) => vec![verdict],
            None => image.repeated_verdicts().collect(),
        };
        if may_change && !changes.is_empty() {
            let task = actix_rt::spawn(async move {
                for change in changes {
                    // A verdict that fails is still due at the next tick.
                    _ = controller.change_locally(change, Intent::Apply).await;
                }
            });
            self.changing = Some((task, Instant::now()));
        }
    }
}
