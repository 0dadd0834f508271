//! Starts and ends coordinators: one for each partition of the topic that this node leads, and for each leader epoch.
//! One that has failed is replaced, after a growing delay if it keeps failing.

use std::collections::{BTreeMap, btree_map};
use std::sync::Arc;
use std::time::Duration;

use actix::{Actor, ArbiterHandle};
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep_until};
use tokio_util::sync::CancellationToken;

use super::actor::{Close, CoordinatedPartition, Coordinator, CoordinatorGauges};
use super::handle::{Coordinators, Entry};
use super::{HostedCore, Participants};
use crate::exit_guard::ExitGuard;
use crate::handle::Handle;
use crate::partition::{PartitionHandle, Partitions};
use crate::service::{OnFailure, Services};
use crate::status::{ActorStatus, Kind, Registration, Registry};
use klamm_engine::metadata::{MetadataImage, TopicConfig};
use klamm_engine::supervision::Role;
use klamm_model::{Backoff, BrokerId, Collect, LeaderEpoch, PartitionId};

const RESTART_BACKOFF: Backoff = Backoff::new(Duration::from_millis(10), Duration::from_secs(2));

/// The settings shared by all coordinators of one kind.
pub struct CoordinatorSettings<C> {
    /// This broker.
    pub node: BrokerId,
    /// For their status.
    pub kind: Kind,
    /// The internal topic that holds their records.
    pub topic: &'static str,
    /// Creates a core without any state.
    pub new_core: Box<dyn Fn() -> C + Send>,
    /// In messages, of each coordinator.
    pub mailbox_capacity: usize,
    /// The replicas of this node.
    pub partitions: Partitions,
    /// For transactions.
    pub participants: Arc<dyn Participants>,
    /// The metadata.
    pub images: watch::Receiver<Arc<MetadataImage>>,
    /// The threads that they run on.
    pub arbiters: Vec<ArbiterHandle>,
    /// Lists them.
    pub registry: Registry,
    /// When cancelled, all end.
    pub stopping: CancellationToken,
}

/// The coordinator of one partition in one leader epoch.
struct Slot<C: HostedCore> {
    id: PartitionId,
    epoch: LeaderEpoch,
    /// Number of the latest actor, among all of this node.
    actor: u64,
    state: SlotState,
    failures: u32,
    handle: Handle<Coordinator<C>>,
    gauges: Arc<CoordinatorGauges>,
    _registration: Registration,
}

#[derive(Clone, Copy, PartialEq)]
enum SlotState {
    /// An actor may start from then on.
    Waiting(Instant),
    Running,
}

/// Starts and ends this node's coordinators of one kind.
pub struct CoordinatorHost<C: HostedCore> {
    settings: CoordinatorSettings<C>,
    coordinators: Coordinators<C>,
    slots: BTreeMap<i32, Slot<C>>,
    started: u64,
    exits: mpsc::UnboundedSender<(i32, u64)>,
    exited: mpsc::UnboundedReceiver<(i32, u64)>,
}

async fn wait_for(time: Option<Instant>) {
    match time {
        Some(time) => sleep_until(time).await,
        None => std::future::pending().await,
    }
}

impl<C: HostedCore> CoordinatorHost<C> {
    /// Callers will find the coordinators in `coordinators`.
    pub fn new(settings: CoordinatorSettings<C>, coordinators: Coordinators<C>) -> Self {
        let (exits, exited) = mpsc::unbounded_channel();
        CoordinatorHost {
            settings,
            coordinators,
            slots: BTreeMap::new(),
            started: 0,
            exits,
            exited,
        }
    }

    /// Runs the host as a service.
    pub(crate) fn start(mut self, services: &Services) {
        let name = format!("{}s", self.settings.kind);
        services.start(&name, OnFailure::Restart, async move || self.run().await);
    }

    /// Runs until the node stops. If this fails, the coordinators keep running, and the next call takes them over: a
    /// second coordinator in the same leader epoch wouldn't be fenced.
    pub async fn run(&mut self) {
        let mut images = self.settings.images.clone();
        let mut partitions = self.settings.partitions.changes();
        let stopping = self.settings.stopping.clone();
        loop {
            let image = images.borrow_and_update().clone();
            partitions.borrow_and_update();
            let now = Instant::now();
            self.reconcile(&image, now);
            let retry = self.next_retry(now);
            tokio::select! {
                changed = images.changed() => if changed.is_err() { break },
                changed = partitions.changed() => if changed.is_err() { break },
                Some((partition, actor)) = self.exited.recv() => self.exited(partition, actor),
                () = wait_for(retry) => {}
                () = stopping.cancelled() => break,
            }
        }
        self.reconcile(&MetadataImage::default(), Instant::now());
    }

    /// Starts and ends coordinators until they agree with the metadata.
    fn reconcile(&mut self, image: &MetadataImage, now: Instant) {
        let mut wanted: BTreeMap<i32, (PartitionId, LeaderEpoch)> = BTreeMap::new();
        if let Some(topic) = image.topic_by_name(self.settings.topic) {
            for (number, partition) in (0..).zip(&topic.partitions) {
                if partition.leader == self.settings.node {
                    let id = PartitionId {
                        topic_id: topic.id,
                        partition: number,
                    };
                    wanted.insert(number, (id, partition.leader_epoch));
                }
            }
        }
        let is_over =
            |number: &i32, slot: &Slot<C>| wanted.get(number) != Some(&(slot.id, slot.epoch));
        let over = self
            .slots
            .iter()
            .filter(|(number, slot)| is_over(number, slot));
        let over: Vec<i32> = over.map(|(number, _)| *number).collect();
        let mut has_changed = !over.is_empty();
        for number in over {
            if let Some(slot) = self.slots.remove(&number) {
                slot.handle.notify(Close);
                slot.handle.disconnect();
            }
        }
        for (number, (id, epoch)) in wanted {
            if let btree_map::Entry::Vacant(entry) = self.slots.entry(number) {
                entry.insert(self.settings.new_slot(id, epoch));
                has_changed = true;
            }
        }
        let started = self.started;
        self.start_actors(now);
        if has_changed || self.started != started {
            self.publish();
        }
    }

    fn publish(&self) {
        let entries = self.slots.iter().map(|(number, slot)| {
            let entry = Entry {
                partition: slot.id,
                leader: self.settings.node,
                epoch: slot.epoch,
                mailbox: Box::new(slot.handle.clone()),
                gauges: slot.gauges.clone(),
                turn: self.coordinators.turn(*number).unwrap_or_default(),
            };
            (*number, entry)
        });
        self.coordinators.publish(entries.collect_map());
    }

    /// Starts an actor in each slot that has none, where the partition's leader is running.
    fn start_actors(&mut self, now: Instant) {
        for (number, slot) in &mut self.slots {
            let is_due = matches!(slot.state, SlotState::Waiting(at) if at <= now);
            let found = is_due.then(|| self.settings.leader(slot.id)).flatten();
            let Some((handle, config)) = found else {
                continue;
            };
            self.started += 1;
            slot.actor = self.started;
            slot.state = SlotState::Running;
            let (exits, exit) = (self.exits.clone(), (*number, slot.actor));
            let exit_guard = ExitGuard::new(move || {
                // An error means that the node stops.
                let _ = exits.send(exit);
            })
            .of(slot.handle.status());
            let partition = CoordinatedPartition {
                handle,
                epoch: slot.epoch,
                batch_bytes_max: usize::try_from(config.max_message_bytes).unwrap_or(0),
                partitions: self.settings.partitions.clone(),
                topic: self.settings.topic,
                participants: self.settings.participants.clone(),
            };
            let coordinator = Coordinator::new(
                partition,
                (self.settings.new_core)(),
                self.coordinators.clone(),
                slot.handle.status().clone(),
                slot.gauges.clone(),
                exit_guard,
            );
            let arbiters = &self.settings.arbiters;
            let arbiter = &arbiters[usize::try_from(*number).unwrap_or(0) % arbiters.len()];
            let capacity = slot.handle.mailbox_capacity();
            let address = Coordinator::start_in_arbiter(arbiter, move |context| {
                context.set_mailbox_capacity(capacity);
                coordinator
            });
            slot.handle.connect(address);
        }
    }

    /// An actor has ended. Another one follows, unless the slot is gone too.
    fn exited(&mut self, partition: i32, actor: u64) {
        let slot = self.slots.get_mut(&partition);
        let is_latest =
            |slot: &&mut Slot<C>| slot.actor == actor && slot.state == SlotState::Running;
        let Some(slot) = slot.filter(is_latest) else {
            return;
        };
        slot.handle.disconnect();
        slot.handle.status().restarting();
        let delay = RESTART_BACKOFF.delay(slot.failures);
        slot.failures += 1;
        slot.state = SlotState::Waiting(Instant::now() + delay);
    }

    /// When the next restart delay is over. Slots whose delay was over at `now` wait for their partition's leader,
    /// whose start is a change of [`Partitions`].
    fn next_retry(&self, now: Instant) -> Option<Instant> {
        let waiting = self.slots.values().filter_map(|slot| match slot.state {
            SlotState::Waiting(at) => Some(at),
            SlotState::Running => None,
        });
        waiting.filter(|at| *at > now).min()
    }
}

impl<C: HostedCore> CoordinatorSettings<C> {
    fn new_slot(&self, id: PartitionId, epoch: LeaderEpoch) -> Slot<C> {
        let gauges = Arc::new(CoordinatorGauges::default());
        let name = format!("{}-{}", self.topic, id.partition);
        let status = ActorStatus::new(self.kind, name, gauges.clone());
        Slot {
            id,
            epoch,
            actor: 0,
            state: SlotState::Waiting(Instant::now()),
            failures: 0,
            _registration: self.registry.register(status.clone()),
            handle: Handle::new(status, self.mailbox_capacity),
            gauges,
        }
    }

    /// The partition's leader, if it is running on this node.
    fn leader(&self, id: PartitionId) -> Option<(PartitionHandle, Arc<TopicConfig>)> {
        let directory = self.partitions.current();
        let local = directory.topic(self.topic)?;
        let partition = local.partitions.get(&id.partition)?;
        let leads = partition.id() == id && partition.role() == Some(Role::Leader);
        leads.then(|| (partition.clone(), local.config.clone()))
    }
}
