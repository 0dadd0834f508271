//! The nodes and the controller, half a second at a time.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use klamm_engine::balance::{BalanceSettings, Balancer, Disk, LoadReport, PartitionLoad};
use klamm_engine::metadata::alter_partition::{IsrChange, IsrMember};
use klamm_engine::metadata::change::{Change, Decided};
use klamm_engine::metadata::{MetadataCommand, MetadataImage};
use klamm_engine::supervision::Effect;
use klamm_model::{BrokerId, PartitionId, Uptime};

use crate::controller::{Controller, broker_id};
use crate::node::Node;

const STEP_MS: i64 = 500;
/// A node copies 100 MiB a second.
const COPIED_PER_STEP: u64 = 50 << 20;
pub const BALANCE: BalanceSettings = BalanceSettings {
    is_on_by_default: true,
    interval_ms: 10_000,
    dead_after_ms: 900_000,
    disk_percent_max: 80,
};

/// What has happened since they were last taken.
#[derive(Clone, Copy, Debug, Default)]
pub struct Counts {
    pub proposals: usize,
    /// The bytes appended to the metadata log, which every node receives.
    pub metadata_bytes: usize,
    /// Requests of one node to compare logs with another.
    pub comparisons: usize,
    pub opened_logs: usize,
    pub moves: usize,
    pub longest_plan: Duration,
    /// The time spent in the controller, including the balancer.
    pub controller_time: Duration,
}

impl Counts {
    fn log(&mut self, commands: &[MetadataCommand]) {
        self.proposals += 1;
        self.metadata_bytes += rmp_serde::to_vec_named(commands).map_or(0, |it| it.len());
    }
}

pub struct Cluster {
    pub now: Uptime,
    pub controller: Controller,
    pub balancer: Balancer,
    pub nodes: Vec<Node>,
    /// The bytes per second of the partitions that have any.
    pub traffic: BTreeMap<PartitionId, u64>,
    /// The metadata that the nodes have.
    published: Arc<MetadataImage>,
    /// How much a follower has of a log that it is copying.
    copied: BTreeMap<(PartitionId, BrokerId), u64>,
    counts: Counts,
}

/// A tenth of all partitions is large.
pub fn size_of(id: PartitionId) -> u64 {
    let hash = (id.topic_id.0.as_u128() as u64 * 1_000 + id.partition as u64)
        .wrapping_mul(0x9e37_79b9_7f4a_7c15)
        >> 32;
    match hash % 10 {
        0 => (50 + hash / 10 % 400) << 20,
        _ => 100 << 10,
    }
}

impl Cluster {
    /// All logs are written, and asleep.
    pub fn start(nodes: usize, partitions: usize) -> Cluster {
        let mut cluster = Cluster {
            now: Uptime(0),
            controller: Controller::new(),
            balancer: Balancer::new(BALANCE),
            nodes: Vec::new(),
            traffic: BTreeMap::new(),
            published: Arc::default(),
            copied: BTreeMap::new(),
            counts: Counts::default(),
        };
        (0..nodes).for_each(|node| cluster.start_node(node));
        let Cluster {
            controller,
            counts,
            nodes,
            ..
        } = &mut cluster;
        controller.step(Uptime(0), &mut |it| counts.log(it));
        controller.create_topics(partitions, &mut |it| counts.log(it));
        for topic in controller.image.topics() {
            for (number, partition) in topic.partitions.numbered() {
                for replica in &partition.replicas {
                    nodes[replica.0 as usize]
                        .logs
                        .insert(topic.partition_id(number));
                }
            }
        }
        cluster
    }

    pub fn image(&self) -> &MetadataImage {
        &self.controller.image
    }

    /// Starts a node that is down, or the next new one.
    pub fn start_node(&mut self, number: usize) {
        self.nodes
            .resize_with(self.nodes.len().max(number + 1), Node::new);
        self.nodes[number].start(number);
        self.controller.register(number, self.nodes[number].run);
    }

    pub fn kill(&mut self, number: usize) {
        self.nodes[number].kill();
        self.controller.lose(number, self.now);
    }

    pub fn take_counts(&mut self) -> Counts {
        self.counts.opened_logs = self
            .nodes
            .iter_mut()
            .map(|it| std::mem::take(&mut it.opened))
            .sum();
        std::mem::take(&mut self.counts)
    }

    pub fn step(&mut self) {
        self.now = self.now + STEP_MS;
        let reports = (self.now.0 % BALANCE.interval_ms == 0).then(|| self.reports());
        let began = Instant::now();
        self.controller
            .step(self.now, &mut |it| self.counts.log(it));
        self.balance(reports);
        self.counts.controller_time += began.elapsed();

        let image = self.controller.image.clone();
        let is_news = !Arc::ptr_eq(
            &image,
            &std::mem::replace(&mut self.published, image.clone()),
        );
        for node in &mut self.nodes {
            if is_news {
                node.reconcile(&image);
            }
            if self.now.0 % 1_000 == 0 {
                node.with(&image, |it| it.tick(self.now, |_| false));
            }
        }
        for number in 0..self.nodes.len() {
            while let Some(effect) = self.nodes[number].outbox.pop() {
                self.send(number, effect, &image);
            }
            self.replicate(number, &image);
        }
    }

    fn decide(&mut self, change: &Change) -> Vec<Decided> {
        let began = Instant::now();
        let decided = self
            .controller
            .decide(change, &mut |it| self.counts.log(it));
        self.counts.controller_time += began.elapsed();
        decided
    }

    fn balance(&mut self, reports: Option<BTreeMap<BrokerId, LoadReport>>) {
        self.balancer.observe(&self.controller.image, self.now);
        if let Some(reports) = reports {
            let began = Instant::now();
            self.balancer.reported(reports, self.now);
            self.balancer.replan(self.now);
            self.counts.longest_plan = self.counts.longest_plan.max(began.elapsed());
        }
        let moves = self.balancer.due();
        if !moves.is_empty() {
            self.counts.moves += moves.len();
            let change = self.balancer.change_for(&moves);
            self.controller
                .decide(&change, &mut |it| self.counts.log(it));
        }
    }

    fn reports(&self) -> BTreeMap<BrokerId, LoadReport> {
        let image = self.image();
        let load = |partition| PartitionLoad {
            partition,
            size_bytes: Some(size_of(partition)),
            traffic_bytes: self
                .traffic
                .get(&partition)
                .map_or(0, |it| it * BALANCE.interval_ms as u64 / 1_000),
        };
        let leader_of = |id| image.partition(id).expect("no topic is deleted").leader;
        let report = |(broker, has_everything): (BrokerId, bool)| {
            let node = &self.nodes[broker.0 as usize];
            let all = node.logs.iter().copied().take_while(|_| has_everything);
            let led = all.filter(|id| leader_of(*id) == broker && !self.traffic.contains_key(id));
            let report = LoadReport {
                disk: Disk {
                    total_bytes: 1 << 40,
                    used_bytes: 0,
                },
                elapsed_ms: BALANCE.interval_ms,
                has_everything,
                partitions: led.map(load).collect(),
            };
            node.supervision.is_some().then_some((broker, report))
        };
        let mut reports = BTreeMap::from_iter(
            self.balancer
                .reporters(self.now)
                .into_iter()
                .filter_map(report),
        );
        for id in self.traffic.keys() {
            if let Some(report) = reports.get_mut(&leader_of(*id)) {
                report.partitions.push(load(*id));
            }
        }
        reports
    }

    fn send(&mut self, from: usize, effect: Effect, image: &MetadataImage) {
        match effect {
            Effect::Compare(questions) => {
                self.counts.comparisons += questions.len();
                let answers = questions.into_iter().filter_map(|(to, questions)| {
                    Some((
                        to,
                        self.nodes[to.0 as usize]
                            .supervision
                            .as_mut()?
                            .answer(&questions),
                    ))
                });
                let answers = answers.collect();
                self.nodes[from].with(image, |it| it.compared(answers));
            }
            Effect::ProposeIsrs {
                broker_epoch,
                proposals,
                ..
            } => {
                let decided = self.decide(&Change::AlterPartitions {
                    leader: broker_id(from),
                    broker_epoch,
                    proposals,
                });
                self.nodes[from].with(image, |it| it.proposed(decided));
            }
            other => unreachable!("{other:?}"),
        }
    }

    /// A node's leaders that are awake copy their logs, and then propose their followers for the ISR.
    fn replicate(&mut self, number: usize, image: &MetadataImage) {
        let (leader, mut budget, mut proposals) = (broker_id(number), COPIED_PER_STEP, Vec::new());
        for id in Vec::from_iter(self.nodes[number].awake.keys().copied()) {
            let Some(partition) = image.partition(id).filter(|it| it.leader == leader) else {
                continue;
            };
            let mut has_all = |it: &BrokerId| {
                partition.isr.contains(it) || self.copy(id, *it, &mut budget, image)
            };
            let isr = Vec::from_iter(
                partition
                    .replicas
                    .iter()
                    .filter(|it| image.is_active(**it) && has_all(it)),
            );
            if isr.len() > partition.isr.len() {
                let member = |it: &BrokerId| {
                    Some(IsrMember {
                        broker: *it,
                        epoch: image.broker(*it)?.epoch,
                    })
                };
                proposals.push(IsrChange {
                    partition: id,
                    leader_epoch: partition.leader_epoch,
                    partition_epoch: partition.partition_epoch,
                    isr: isr.into_iter().filter_map(member).collect(),
                });
            }
        }
        if let Some(broker) = image.broker(leader).filter(|_| !proposals.is_empty()) {
            self.decide(&Change::AlterPartitions {
                leader,
                broker_epoch: broker.epoch,
                proposals,
            });
        }
    }

    /// Returns whether the follower has the whole log now.
    fn copy(
        &mut self,
        id: PartitionId,
        to: BrokerId,
        budget: &mut u64,
        image: &MetadataImage,
    ) -> bool {
        let follower = &mut self.nodes[to.0 as usize];
        follower.with(image, |it| it.wake(id));
        if !follower.logs.contains(&id) {
            let copied = self.copied.entry((id, to)).or_default();
            let bytes = (size_of(id) - *copied).min(*budget);
            (*copied, *budget) = (*copied + bytes, *budget - bytes);
            if *copied < size_of(id) {
                return false;
            }
            self.copied.remove(&(id, to));
            follower.logs.insert(id);
        }
        true
    }

    /// Panics if a replica is in sync without having its log. Returns the number of partitions that lack one in sync.
    pub fn check(&self) -> usize {
        let mut under_replicated = 0;
        for topic in self.image().topics() {
            for (number, partition) in topic.partitions.numbered() {
                let id = topic.partition_id(number);
                let has_log = |it: &BrokerId| self.nodes[it.0 as usize].logs.contains(&id);
                assert!(partition.isr.iter().all(has_log), "{id}: {partition:?}");
                under_replicated += usize::from(partition.isr.len() < partition.replicas.len());
            }
        }
        under_replicated
    }

    /// The most other nodes that one node shares partitions with, and so needs data links to.
    pub fn partners_max(&self) -> usize {
        let partners = |node: &Node| {
            let partitions = node
                .logs
                .iter()
                .filter_map(|id| self.image().partition(*id));
            BTreeSet::from_iter(partitions.flat_map(|it| &it.replicas))
                .len()
                .saturating_sub(1)
        };
        self.nodes.iter().map(partners).max().unwrap_or(0)
    }
}
