//! Carries out what the [`Balancer`] decides, while this node's controller is the active one.

mod describe;
mod reporter;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep, timeout_at};

use crate::controller::ControllerHandle;
use crate::peer::Handlers;
use klamm_engine::balance::{BalanceSettings, Balancer, Cancellation, LoadReport, Move};
use klamm_engine::metadata::MetadataImage;
use klamm_engine::metadata::change::{Change, Intent};
use klamm_engine::metadata::reassign::ReplicationFactor;
use klamm_model::{BrokerId, Collect, PartitionId, Pinning, SHARE_STATE_TOPIC, Uptime, plural};
use klamm_protocol::peer::Kind;
use klamm_raft::Leadership;

pub use reporter::LoadReporter;

/// How long a broker has for its report.
const REPORT_TIMEOUT: Duration = Duration::from_secs(5);
/// How soon the brokers are asked when one has become active.
const NEWCOMER_DELAY: Duration = Duration::from_secs(1);
/// The least time between two looks at the metadata.
const LOOK_INTERVAL: Duration = Duration::from_millis(100);
/// The most moves of one change that are logged one by one.
const LOGGED_MOVES_MAX: usize = 20;

/// The node's part in balancing. Clones share it.
#[derive(Clone)]
pub struct Balancing {
    node: BrokerId,
    settings: BalanceSettings,
    controller: ControllerHandle,
    reporter: Arc<LoadReporter>,
    /// Starts afresh whenever the controller becomes the active one.
    balancer: Arc<Mutex<Balancer>>,
}

impl Balancing {
    /// Nothing moves unless [`Balancing::run`] runs.
    pub fn new(
        node: BrokerId,
        settings: BalanceSettings,
        controller: ControllerHandle,
        reporter: LoadReporter,
    ) -> Balancing {
        Balancing {
            node,
            settings,
            controller,
            reporter: Arc::new(reporter),
            balancer: Arc::new(Mutex::new(Balancer::new(settings))),
        }
    }

    /// Answers the requests of other nodes from now on.
    pub fn serve(&self, handlers: &Handlers) {
        let reporter = self.reporter.clone();
        handlers.answer(Kind::REPORT_LOAD, move |has_everything| {
            let reporter = reporter.clone();
            async move { reporter.report(has_everything).await }
        });
        let reporter = self.reporter.clone();
        handlers.answer(Kind::REPORT_LOCKS, move |()| {
            let reporter = reporter.clone();
            async move { Ok(reporter.locked().await) }
        });
        let balancing = self.clone();
        handlers.answer(Kind::DESCRIBE_BALANCE, move |()| {
            let balancing = balancing.clone();
            async move { balancing.describe_here().await }
        });
    }

    /// The partitions that are known to be in use. A controller that has just become active knows only its own node's.
    pub fn busy_partitions(&self) -> BTreeSet<PartitionId> {
        let mut busy = self.reporter.awake();
        if let Ok(balancer) = self.balancer.try_lock() {
            busy.extend(balancer.busy());
        }
        busy
    }

    /// Returns when Raft has stopped.
    pub async fn run(&self) {
        let mut leadership = self.controller.raft().leadership();
        let leads = |now: &Leadership| matches!(now, Leadership::Leader { .. });
        while let Ok(term) = leadership.wait_for(leads).await.map(|now| *now) {
            *self.balancer.lock().await = Balancer::new(self.settings);
            tokio::select! {
                () = self.balance() => return,
                _ = leadership.wait_for(|now| *now != term) => {}
            }
        }
    }

    async fn balance(&self) {
        let mut images = self.controller.raft().image();
        let interval = Duration::from_millis(self.settings.interval_ms.unsigned_abs());
        let mut next_round = Instant::now() + interval;
        let mut earlier = Arc::<MetadataImage>::default();
        loop {
            let image = images.borrow_and_update().clone();
            self.balancer.lock().await.observe(&image, Uptime::now());
            if image.has_activated_since(&earlier) {
                next_round = next_round.min(Instant::now() + NEWCOMER_DELAY);
            }
            if Instant::now() >= next_round {
                self.plan(&image).await;
                self.cancel_moves().await;
                next_round = Instant::now() + interval;
            }
            earlier = image;
            self.start_moves().await;
            sleep(LOOK_INTERVAL).await;
            if let Ok(Err(_)) = timeout_at(next_round, images.changed()).await {
                return;
            }
        }
    }

    /// Collects the reports, and makes a new plan on another thread.
    async fn plan(&self, image: &MetadataImage) {
        let reporters = self.balancer.lock().await.reporters(Uptime::now());
        let reports = join_all(
            reporters
                .into_iter()
                .map(|(id, everything)| self.report_of(id, everything)),
        )
        .await;
        let reports = reports.into_iter().flatten().collect_map();
        let has_queues = image.topic_by_name(SHARE_STATE_TOPIC).is_some();
        let asked = Vec::from_iter(
            reports
                .keys()
                .filter(|_| has_queues)
                .map(|id| self.locked_on(*id)),
        );
        let locked = join_all(asked)
            .await
            .into_iter()
            .flatten()
            .flatten()
            .collect();
        let mut balancer = self.balancer.clone().lock_owned().await;
        let has_others = image.brokers().len() > 1;
        let planned = actix_rt::task::spawn_blocking(move || {
            balancer.reported(reports, Uptime::now());
            balancer.set_locked(locked);
            if has_others {
                balancer.replan(Uptime::now());
            }
        });
        if let Err(panic) = planned.await {
            log::error!("can't plan the balance of the cluster: {panic}");
        }
    }

    async fn report_of(
        &self,
        broker: BrokerId,
        has_everything: bool,
    ) -> Option<(BrokerId, LoadReport)> {
        let report = if broker == self.node {
            self.reporter.clone().report(has_everything).await
        } else {
            let peer = self.controller.peer(broker)?;
            let answer = peer
                .ask(Kind::REPORT_LOAD, &has_everything, REPORT_TIMEOUT)
                .await;
            answer.map_err(|error| error.to_string())
        };
        let report = report
            .inspect_err(|error| log::debug!("broker {broker} doesn't report its load: {error}"));
        Some((broker, report.ok()?))
    }

    /// It is a request of its own, since older nodes couldn't read a report with another field.
    async fn locked_on(&self, broker: BrokerId) -> Option<Vec<PartitionId>> {
        if broker == self.node {
            return Some(self.reporter.locked().await);
        }
        let peer = self.controller.peer(broker)?;
        peer.ask(Kind::REPORT_LOCKS, &(), REPORT_TIMEOUT).await.ok()
    }

    async fn cancel_moves(&self) {
        let mut balancer = self.balancer.lock().await;
        balancer.observe(&self.controller.latest_image(), Uptime::now());
        let cancellations = balancer.cancellations(Uptime::now());
        drop(balancer);
        if cancellations.is_empty() {
            return;
        }
        let change = Change::ReassignPartitions {
            pinning: Pinning::Keep,
            factor: ReplicationFactor::Stays,
            partitions: cancellations
                .iter()
                .map(Cancellation::reassignment)
                .collect(),
        };
        let decided = self.controller.change_locally(change, Intent::Apply).await;
        let decided = cancellations.iter().zip(decided.unwrap_or_default());
        for (it, _) in decided.filter(|(_, it)| it.is_ok()).take(LOGGED_MOVES_MAX) {
            log::warn!(
                "cancelled the move of partition {}, because the disk of broker {} is {} % full",
                it.partition,
                it.broker,
                it.disk_percent
            );
        }
    }

    /// Moves that are refused are in the next plan again, if they are still wanted.
    async fn start_moves(&self) {
        let mut balancer = self.balancer.lock().await;
        let image = self.controller.latest_image();
        balancer.observe(&image, Uptime::now());
        let moves = balancer.due();
        if moves.is_empty() {
            return;
        }
        let change = balancer.change_for(&moves);
        drop(balancer);
        let decided = self.controller.change_locally(change, Intent::Apply).await;
        let decided = decided.unwrap_or_default();
        if let Some(refusal) = decided.iter().find_map(|it| it.as_ref().err()) {
            log::info!("a partition can't move now: {refusal}");
        }
        let started = moves.iter().zip(decided).filter(|(_, it)| it.is_ok());
        log_moves(&Vec::from_iter(started.map(|(it, _)| it)), &image);
    }
}

fn log_moves(moves: &[&Move], image: &MetadataImage) {
    for it in moves.iter().take(LOGGED_MOVES_MAX) {
        if let Some(topic) = image.topic(it.partition.topic_id) {
            log::info!(
                "moving partition {}-{}, because {}",
                topic.name,
                it.partition.partition,
                it.reason
            );
        }
    }
    if let omitted @ 1.. = moves.len().saturating_sub(LOGGED_MOVES_MAX) {
        log::info!(
            "moving {} to balance the cluster",
            plural(omitted, "more partition")
        );
    }
}
