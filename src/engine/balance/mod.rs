//! The balancer: the active controller moves replicas and leaders by itself (ADR 0052).
//!
//! | File | Contents |
//! |---|---|
//! | `mod` | [`Balancer`]: what it remembers, and when it starts which move |
//! | `loads` | what the brokers report |
//! | `layout` | the cluster as the planner sees it, changed by each planned step |
//! | `planner` | the goals, by priority |
//! | `plan` | the moves with their reasons, and what prevents others |
//! | `cancellation` | which moves end because a disk fills up |
//!
//! A move is an ordinary reassignment. The balancer keeps nothing in the metadata, so the next controller starts afresh.

mod cancellation;
mod layout;
mod loads;
mod plan;
mod planner;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use crate::metadata::change::Change;
use crate::metadata::reassign::{Reassignment, ReplicationFactor};
use crate::metadata::{BrokerList, MetadataImage, Partition, TopicDelta};
use klamm_model::{BrokerId, Collect, PartitionId, Pinning, Uptime};

pub use cancellation::Cancellation;
use loads::Loads;
pub use loads::{Disk, LoadReport, PartitionLoad};
pub use plan::{BrokerLoad, Hindrance, Measure, Move, Obstacle, Plan, Reason, Standing};

/// The most large replicas that a broker sends or receives at a time.
const COPIES_PER_BROKER_MAX: usize = 4;
/// A smaller replica is copied in a moment, so those move in bulk.
const LARGE_BYTES: u64 = 1 << 20;
/// The most partitions that are being reassigned at a time, by anybody.
const MOVING_MAX: usize = 1_000;
/// After a reassignment a partition keeps its replicas for this long, unless a broker is dead.
const REPLICAS_REST_MS: i64 = 60 * 60 * 1000;
/// The same for its preferred leader, also after a mere change of the order.
const LEADER_REST_MS: i64 = 5 * 60 * 1000;

/// From the config of the active controller's node.
#[derive(Clone, Copy, Debug)]
pub struct BalanceSettings {
    /// Unless the metadata say otherwise.
    pub is_on_by_default: bool,
    /// How often the brokers report their loads.
    pub interval_ms: i64,
    /// The replicas of a broker that has been fenced for this long are rebuilt elsewhere.
    pub dead_after_ms: i64,
    /// Replicas leave a disk that is fuller than this.
    pub disk_percent_max: u64,
}

/// Until when a partition keeps its preferred leader, and its replicas.
#[derive(Clone, Copy)]
struct Rest {
    leader_until: Uptime,
    replicas_until: Uptime,
}

/// Moves in progress.
#[derive(Default)]
struct Workload {
    moves: usize,
    /// How many large replicas each broker sends or receives.
    copies: BTreeMap<BrokerId, usize>,
}

impl Workload {
    /// Whether another move may start, in which these brokers copy a large replica.
    fn has_room(&self, copying: &[BrokerId]) -> bool {
        let is_busy = |id| self.copies.get(id) >= Some(&COPIES_PER_BROKER_MAX);
        self.moves < MOVING_MAX && !copying.iter().any(is_busy)
    }

    fn add(&mut self, copying: &[BrokerId]) {
        self.moves += 1;
        for broker in copying {
            *self.copies.entry(*broker).or_default() += 1;
        }
    }
}

/// The balancer of one active controller.
pub struct Balancer {
    settings: BalanceSettings,
    image: MetadataImage,
    loads: Loads,
    /// Of the brokers that aren't active.
    down_since: BTreeMap<BrokerId, Uptime>,
    /// The partitions that are being reassigned.
    moving: BTreeSet<PartitionId>,
    /// The targets of the moves that this balancer began, except for repairs.
    optional_moves: BTreeMap<PartitionId, BrokerList>,
    /// The partitions that were reassigned lately.
    resting: BTreeMap<PartitionId, Rest>,
    /// What the last plan was still evening out.
    uneven: BTreeSet<Measure>,
    /// The moves of that plan that haven't begun.
    queue: Vec<Move>,
}

impl Balancer {
    /// It knows nothing until [`Balancer::observe`] is called.
    pub fn new(settings: BalanceSettings) -> Balancer {
        Balancer {
            settings,
            image: MetadataImage::default(),
            loads: Loads::default(),
            down_since: BTreeMap::new(),
            moving: BTreeSet::new(),
            optional_moves: BTreeMap::new(),
            resting: BTreeMap::new(),
            uneven: BTreeSet::new(),
            queue: Vec::new(),
        }
    }

    /// Takes over the metadata, if they are newer.
    pub fn observe(&mut self, image: &MetadataImage, now: Uptime) {
        if image.version() <= self.image.version() {
            return;
        }
        let earlier = std::mem::replace(&mut self.image, image.clone());
        for delta in image.topics_changed_since(&earlier) {
            self.observe_topic(delta, now);
        }
        let down = self
            .brokers()
            .into_iter()
            .filter(|id| !image.is_active(*id));
        let since = |id| (id, self.down_since.get(&id).copied().unwrap_or(now));
        self.down_since = down.map(since).collect_map();
    }

    fn observe_topic(&mut self, delta: TopicDelta<'_>, now: Uptime) {
        let Some(topic) = delta.after else {
            self.moving.retain(|id| id.topic_id != delta.id);
            return self.loads.forget(delta.id);
        };
        for (number, partition) in delta.changed_partitions() {
            let id = topic.partition_id(number);
            match partition.is_reassigning() {
                true => self.moving.insert(id),
                false => self.moving.remove(&id),
            };
            let before = delta.before.and_then(|it| it.partition(number));
            if let Some(before) = before.filter(|it| it.replicas != partition.replicas) {
                let leader_until = now + LEADER_REST_MS;
                let is_reordered = before.replicas.len() == partition.replicas.len()
                    && before
                        .replicas
                        .iter()
                        .all(|it| partition.replicas.contains(it));
                let replicas_until = match self.resting.get(&id) {
                    _ if !is_reordered => now + REPLICAS_REST_MS,
                    Some(rest) => rest.replicas_until.max(leader_until),
                    None => leader_until,
                };
                self.resting.insert(
                    id,
                    Rest {
                        leader_until,
                        replicas_until,
                    },
                );
            }
        }
    }

    /// All brokers that are registered or have replicas.
    fn brokers(&self) -> BTreeSet<BrokerId> {
        let registered = self.image.brokers().map(|broker| broker.id);
        registered
            .chain(self.image.brokers_with_replicas())
            .collect_set()
    }

    /// The brokers to ask for a report, and whether it must include their sleeping replicas.
    pub fn reporters(&self, now: Uptime) -> Vec<(BrokerId, bool)> {
        let active = self
            .image
            .brokers()
            .filter(|it| self.image.is_active(it.id));
        active
            .map(|it| (it.id, self.loads.needs_everything(it, now)))
            .collect()
    }

    /// Takes over one round of reports.
    pub fn reported(&mut self, reports: BTreeMap<BrokerId, LoadReport>, now: Uptime) {
        self.loads.add(reports, &self.image, now);
        self.resting.retain(|_, rest| now < rest.replicas_until);
        self.optional_moves.retain(|id, _| self.moving.contains(id));
    }

    /// Names the partitions in which share groups hold records. A new leader delivers those again, so others move first.
    pub fn set_locked(&mut self, partitions: BTreeSet<PartitionId>) {
        self.loads.locked = partitions;
    }

    /// The moves that would meet all goals, as far as that is possible. Moves in progress count as complete.
    pub fn plan(&self, now: Uptime) -> Plan {
        planner::plan(
            layout::Layout::of(self, now),
            self.settings,
            self.uneven.clone(),
        )
    }

    /// Whether it makes the moves that it plans.
    pub fn is_on(&self) -> bool {
        self.image.balances_itself(self.settings.is_on_by_default)
    }

    /// Makes a new plan the one that [`Balancer::due`] carries out, if the cluster balances itself.
    pub fn replan(&mut self, now: Uptime) {
        let plan = match self.is_on() {
            true => self.plan(now),
            false => Plan::default(),
        };
        self.uneven = plan.uneven;
        self.queue = plan.moves;
    }

    /// The partitions that have had traffic lately.
    pub fn busy(&self) -> impl Iterator<Item = PartitionId> + '_ {
        self.loads.traffic.keys().copied()
    }

    /// The number of partitions that are being reassigned, by anybody.
    pub fn moving(&self) -> usize {
        self.moving.len()
    }

    /// The moves to start now. Call [`Balancer::observe`] with their result before the next call.
    pub fn due(&mut self) -> Vec<Move> {
        let (image, mut queue) = (&self.image, std::mem::take(&mut self.queue));
        queue.retain(|it| self.is_on() && is_still_possible(it, image));
        let (mut all, mut repairs) = self.under_way();
        let has_turn = |next: &mut Move| {
            let leader = image.partition(next.partition).map(|it| it.leader);
            let added = next.to.iter().copied().filter(|id| !next.from.contains(id));
            let copying = added
                .chain(leader)
                .filter(|_| next.copied_bytes >= LARGE_BYTES);
            let copying = Vec::from_iter(copying);
            // Other moves may take hours, so repairs wait only for each other.
            let has_turn = match next.reason {
                Reason::Dead(_) => repairs.has_room(&copying),
                _ => all.has_room(&copying),
            };
            if has_turn {
                all.add(&copying);
                if let Reason::Dead(_) = next.reason {
                    repairs.add(&copying);
                }
            }
            has_turn
        };
        let due = Vec::from_iter(queue.extract_if(.., has_turn));
        let optional = due
            .iter()
            .filter(|it| !matches!(it.reason, Reason::Dead(_)));
        self.optional_moves
            .extend(optional.map(|it| (it.partition, it.to.clone())));
        self.queue = queue;
        due
    }

    /// The reassignments that make progress: all, and those that replace a broker that is down.
    fn under_way(&self) -> (Workload, Workload) {
        let (mut all, mut repairs) = <(Workload, Workload)>::default();
        let is_active = |id: &BrokerId| self.image.is_active(*id);
        let makes_progress =
            |it: &&Partition| is_active(&it.leader) && it.target_replicas().iter().all(is_active);
        for id in &self.moving {
            let Some(partition) = self.image.partition(*id).filter(makes_progress) else {
                continue;
            };
            let copying = partition.adding_replicas.iter().chain([&partition.leader]);
            let copying = copying.filter(|_| self.loads.size(*id) >= LARGE_BYTES);
            let copying = Vec::from_iter(copying.copied());
            all.add(&copying);
            if !partition.removing_replicas.iter().all(is_active) {
                repairs.add(&copying);
            }
        }
        (all, repairs)
    }

    /// The change that starts these moves.
    pub fn change_for(&self, moves: &[Move]) -> Change {
        let reassignment = |it: &Move| {
            Some(Reassignment {
                partition: self.image.name_of(it.partition)?,
                replicas: Some(it.to.to_vec()),
            })
        };
        Change::ReassignPartitions {
            pinning: Pinning::Keep,
            factor: ReplicationFactor::Stays,
            partitions: moves.iter().filter_map(reassignment).collect(),
        }
    }
}

/// Whether the metadata that a move was planned on still hold.
fn is_still_possible(planned: &Move, image: &MetadataImage) -> bool {
    let mut added = planned.to.iter().filter(|id| !planned.from.contains(id));
    let is_needed = match planned.reason {
        Reason::Dead(broker) => !image.is_active(broker),
        _ => true,
    };
    let may_move = |partition: &Partition| {
        partition.target_replicas() == planned.from
            && (!partition.is_pinned || matches!(planned.reason, Reason::Dead(_)))
    };
    is_needed
        && image.partition(planned.partition).is_some_and(may_move)
        && added.all(|id| image.is_fit(*id) && !image.is_cordoned(*id))
}
