//! The cluster as the planner sees it: brokers and partitions by index, with the planned steps applied.

use std::collections::BTreeMap;

use smallvec::SmallVec;

use super::{Balancer, BrokerLoad, Disk, Measure, Move, Reason, Rest, Standing};
use crate::metadata::{BrokerList, Partition};
use klamm_model::{BrokerId, PartitionId, Uptime};

/// A report counts for this many intervals.
const REPORT_LIFETIME: i64 = 3;

pub(super) struct Node {
    pub id: BrokerId,
    /// A broker without a rack has one of its own.
    pub rack: usize,
    pub standing: Standing,
    /// After the moves. `None` without a recent report.
    pub disk: Option<Disk>,
    /// As reported. `disk` counts what has arrived of a moving replica twice.
    pub reported_percent: u64,
    amounts: [u64; 4],
    /// The partitions that it has or had a replica of.
    pub parts: Vec<usize>,
}

impl Node {
    pub fn of(&self, measure: Measure) -> u64 {
        self.amounts[measure as usize]
    }

    pub fn is_up(&self) -> bool {
        matches!(self.standing, Standing::Active | Standing::Cordoned)
    }

    pub fn load(&self) -> BrokerLoad {
        BrokerLoad {
            id: self.id,
            standing: self.standing,
            disk_percent: self.disk.map(|disk| disk.percent_with(0)),
            amounts: self.amounts,
        }
    }

    /// Whether it may get a replica of this size.
    pub fn has_room(&self, bytes: u64, percent_max: u64) -> bool {
        self.standing == Standing::Active
            && self
                .disk
                .is_some_and(|it| it.percent_with(bytes) < percent_max)
    }

    /// No larger replica fits.
    pub fn room(&self, percent_max: u64) -> u64 {
        match self.disk.filter(|_| self.has_room(0, percent_max)) {
            Some(Disk { total_bytes: 0, .. }) => u64::MAX,
            Some(disk) => {
                (disk.total_bytes.div_ceil(100) * percent_max).saturating_sub(disk.used_bytes)
            }
            None => 0,
        }
    }

    fn change_disk(&mut self, change: impl Fn(u64) -> u64) {
        if let Some(disk) = &mut self.disk {
            disk.used_bytes = change(disk.used_bytes);
        }
    }
}

/// What may be changed of a partition. Each includes the earlier ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Freedom {
    /// It has no leader.
    Nothing,
    /// Only replicas on dead brokers: it is pinned or moving, lacks a replica in the ISR, or has just moved.
    Repair,
    Leader,
    Replicas,
}

pub(super) struct Part {
    id: PartitionId,
    /// Nodes, with the preferred leader first.
    pub replicas: SmallVec<[usize; 3]>,
    pub size: u64,
    pub traffic: u64,
    pub has_locks: bool,
    pub freedom: Freedom,
}

impl Part {
    /// What a replica adds to its broker.
    pub fn weight(&self, measure: Measure, leads: bool) -> u64 {
        match measure {
            Measure::Traffic => self.traffic * u64::from(leads),
            Measure::Bytes => self.size,
            Measure::Replicas => 1,
            Measure::Leaders => u64::from(leads),
        }
    }
}

/// Moves a replica to another node. If that has one already, the two only exchange their places in the list.
#[derive(Clone, Copy)]
pub(super) struct Step {
    pub part: usize,
    pub from: usize,
    pub to: usize,
}

pub(super) struct Layout {
    pub nodes: Vec<Node>,
    pub parts: Vec<Part>,
    pub moves: Vec<Move>,
    /// The index in `moves` of each part that has one.
    moved: BTreeMap<usize, usize>,
}

impl Layout {
    pub fn of(balancer: &Balancer, now: Uptime) -> Layout {
        let Balancer { image, loads, .. } = balancer;
        let mut layout = Layout {
            nodes: nodes(balancer, now),
            parts: Vec::with_capacity(image.partition_count()),
            moves: Vec::new(),
            moved: BTreeMap::new(),
        };
        let ids = Vec::from_iter(layout.nodes.iter().map(|node| node.id));
        let index_of = |id: &BrokerId| ids.binary_search(id).ok();
        let (mut size_of, mut traffic_of) = (in_order(&loads.sizes), in_order(&loads.traffic));
        let mut rest_of = in_order(&balancer.resting);
        for topic in image.topics_by_id() {
            for (number, partition) in topic.partitions.numbered() {
                let id = topic.partition_id(number);
                let part = Part {
                    id,
                    replicas: partition
                        .target_replicas()
                        .iter()
                        .filter_map(index_of)
                        .collect(),
                    size: size_of(id).unwrap_or(0),
                    traffic: traffic_of(id).unwrap_or(0),
                    has_locks: loads.locked.contains(&id),
                    freedom: freedom(partition, rest_of(id), now),
                };
                for node in partition.adding_replicas.iter().filter_map(index_of) {
                    layout.nodes[node].change_disk(|used| used + part.size);
                }
                for node in partition.removing_replicas.iter().filter_map(index_of) {
                    layout.nodes[node].change_disk(|used| used.saturating_sub(part.size));
                }
                layout.add(part);
            }
        }
        layout
    }

    fn add(&mut self, part: Part) {
        for (position, node) in part.replicas.iter().enumerate() {
            let node = &mut self.nodes[*node];
            node.parts.push(self.parts.len());
            for measure in Measure::ALL {
                node.amounts[measure as usize] += part.weight(measure, position == 0);
            }
        }
        self.parts.push(part);
    }

    pub fn copies(&self, step: Step) -> bool {
        !self.parts[step.part].replicas.contains(&step.to)
    }

    /// How much a step takes from one node and gives to the other.
    pub fn shift(&self, step: Step, measure: Measure) -> u64 {
        let part = &self.parts[step.part];
        let stays = if self.copies(step) {
            0
        } else {
            part.weight(measure, false)
        };
        part.weight(measure, part.replicas[0] == step.from) - stays
    }

    /// How many of a part's replicas, other than the one on `from`, are in the rack of `node`.
    pub fn in_rack(&self, part: usize, from: usize, node: usize) -> usize {
        let is_beside =
            |other: &&usize| **other != from && self.nodes[**other].rack == self.nodes[node].rack;
        self.parts[part].replicas.iter().filter(is_beside).count()
    }

    pub fn apply(&mut self, step: Step, reason: Reason) {
        let Step { part, from, to } = step;
        let (before, copied_bytes) = (self.brokers_of(part), self.shift(step, Measure::Bytes));
        for measure in Measure::ALL {
            let amount = self.shift(step, measure);
            self.nodes[from].amounts[measure as usize] -= amount;
            self.nodes[to].amounts[measure as usize] += amount;
        }
        if self.copies(step) {
            self.nodes[from].change_disk(|used| used.saturating_sub(copied_bytes));
            self.nodes[to].change_disk(|used| used + copied_bytes);
            self.nodes[to].parts.push(part);
            self.parts[part].freedom = self.parts[part].freedom.min(Freedom::Leader);
        }
        for node in self.parts[part]
            .replicas
            .iter_mut()
            .filter(|it| [from, to].contains(it))
        {
            *node = if *node == from { to } else { from };
        }
        let index = *self.moved.entry(part).or_insert(self.moves.len());
        if index == self.moves.len() {
            let (partition, to) = (self.parts[part].id, before.clone());
            self.moves.push(Move {
                partition,
                from: before,
                to,
                copied_bytes: 0,
                reason,
            });
        }
        self.moves[index].to = self.brokers_of(part);
        self.moves[index].copied_bytes += copied_bytes;
    }

    fn brokers_of(&self, part: usize) -> BrokerList {
        self.parts[part]
            .replicas
            .iter()
            .map(|node| self.nodes[*node].id)
            .collect()
    }
}

/// By ascending id.
fn nodes(balancer: &Balancer, now: Uptime) -> Vec<Node> {
    let Balancer {
        image, settings, ..
    } = balancer;
    let mut racks = BTreeMap::new();
    let node = |(index, id): (usize, BrokerId)| {
        let broker = image.broker(id);
        let rack = broker.and_then(|it| it.rack.as_deref());
        let reported_since = now + -REPORT_LIFETIME * settings.interval_ms;
        let disk = broker.and_then(|it| balancer.loads.disk(it, reported_since));
        Node {
            id,
            rack: rack.map_or(index, |name| *racks.entry(name).or_insert(index)),
            standing: match balancer.down_since.get(&id) {
                Some(since) if now - *since >= settings.dead_after_ms => Standing::Dead,
                Some(_) => Standing::Down,
                None if image.is_slow(id) => Standing::Slow,
                None if image.is_cordoned(id) => Standing::Cordoned,
                None => Standing::Active,
            },
            disk,
            reported_percent: disk.map_or(0, |it| it.percent_with(0)),
            amounts: [0; 4],
            parts: Vec::new(),
        }
    };
    balancer
        .brokers()
        .into_iter()
        .enumerate()
        .map(node)
        .collect()
}

fn freedom(partition: &Partition, rest: Option<Rest>, now: Uptime) -> Freedom {
    let is_settled = !partition.is_reassigning() && partition.isr.len() == partition.replicas.len();
    match rest {
        _ if partition.leader == BrokerId::NONE => Freedom::Nothing,
        _ if !is_settled || partition.is_pinned => Freedom::Repair,
        Some(rest) if now < rest.leader_until => Freedom::Repair,
        Some(rest) if now < rest.replicas_until => Freedom::Leader,
        _ => Freedom::Replicas,
    }
}

/// Looks up ascending ids in one pass over the map.
fn in_order<V: Copy>(map: &BTreeMap<PartitionId, V>) -> impl FnMut(PartitionId) -> Option<V> + '_ {
    let mut entries = map.iter().peekable();
    move |id| {
        while entries.next_if(|(key, _)| **key < id).is_some() {}
        entries
            .next_if(|(key, _)| **key == id)
            .map(|(_, value)| *value)
    }
}
