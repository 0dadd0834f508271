//! Three machines, six partitions with a producer each, and the active controller.

use std::collections::BTreeMap;

use klamm::engine::health::{Cause, Judge, Report, Reports, TICK_MS, Threshold, Waits};
use klamm::engine::metadata::alter_partition::{IsrChange, IsrMember};
use klamm::engine::metadata::change::Change;
use klamm::engine::metadata::elect_leaders::ElectionType;
use klamm::engine::metadata::{MetadataCommand, Partition};
use klamm::engine::replica::{Ack, CommitRule, LeaderReplica, LeaderStart, Membership};
use klamm::model::{
    BrokerId, Offset, PartitionEpoch, PartitionId, ReplicaSelector, TopicId, TopicPartition, Uptime,
};
use klamm_harness::rng::Rng;
use uuid::Uuid;

use super::machine::Machine;
use super::outlook::Outlook;
use crate::NODES;
use crate::metadata::{Metadata, id};
use crate::rules::Broken;

const TOPIC: &str = "events";
const TOPIC_ID: TopicId = TopicId(Uuid::from_u128(2));
const PARTITIONS: usize = 6;
const MIN_IN_SYNC: usize = 2;
pub const THRESHOLD: Threshold = Threshold(100);
pub const STEP_MS: i64 = 10;
const LAG_MAX_MS: i64 = 10_000;
/// The most uncommitted batches of a producer.
const BATCHES_IN_FLIGHT: usize = 32;

#[derive(Clone, Copy)]
pub enum Load {
    Light,
    /// More than any disk can store.
    Full,
}

/// A partition's leader. The ticket of a batch is the time when it was sent.
struct Leader {
    partition: PartitionId,
    node: BrokerId,
    replica: LeaderReplica<i64>,
    end: Offset,
    /// When the leader learns that a replica has stored the records up to an offset.
    due: Vec<(i64, BrokerId, Offset)>,
}

pub struct Cluster {
    pub random: Rng,
    pub machines: Vec<Machine>,
    pub load: Load,
    /// How often a node was declared slow.
    pub convictions: usize,
    now: i64,
    metadata: Metadata,
    judge: Judge,
    outlooks: Vec<Outlook>,
    leaders: Vec<Leader>,
    /// By leader and by replica.
    waits: BTreeMap<BrokerId, BTreeMap<BrokerId, Waits>>,
    latencies: Vec<i64>,
}

impl Cluster {
    pub fn new(seed: u64) -> Cluster {
        let mut random = Rng::new(seed);
        let mut metadata = Metadata::new(Broken::Nothing);
        let replicas = |first| {
            (first..first + NODES)
                .map(|node| id(node % NODES))
                .collect()
        };
        metadata.commit(&[MetadataCommand::CreateTopic {
            name: TOPIC.parse().unwrap(),
            id: TOPIC_ID,
            partitions: (0..PARTITIONS).map(replicas).collect(),
            configs: BTreeMap::new(),
        }]);
        let lead = |partition| Leader::new(partition_id(partition), &metadata, Offset::ZERO, 0);
        Cluster {
            machines: (0..NODES).map(|_| Machine::new(&mut random)).collect(),
            leaders: (0..PARTITIONS).map(lead).collect(),
            random,
            load: Load::Light,
            convictions: 0,
            now: 0,
            metadata,
            judge: Judge::new(THRESHOLD),
            outlooks: (0..NODES).map(|node| Outlook::new(id(node))).collect(),
            waits: BTreeMap::new(),
            latencies: Vec::new(),
        }
    }

    /// Returns the median time of a commit.
    pub fn run(&mut self, duration_ms: i64) -> i64 {
        for _ in 0..duration_ms / STEP_MS {
            self.now += STEP_MS;
            (self.machines.iter_mut()).for_each(|machine| machine.step(self.now, &mut self.random));
            for partition in 0..PARTITIONS {
                self.acknowledge(partition);
                self.produce(partition);
            }
            if self.now % TICK_MS == 0 {
                self.judge();
                (0..PARTITIONS).for_each(|partition| self.update_partition(partition));
            }
        }
        let mut latencies = std::mem::take(&mut self.latencies);
        latencies.sort_unstable();
        (latencies.get(latencies.len() / 2).copied()).unwrap_or(i64::MAX)
    }

    pub fn slow_nodes(&self) -> Vec<(usize, Cause)> {
        let slow = self.metadata.latest().slow_brokers();
        slow.map(|(node, cause)| (node.0 as usize, cause)).collect()
    }

    /// For how long a node has expected to lose its leaderships.
    pub fn forewarning_ms(&self, node: usize) -> i64 {
        (self.outlooks[node].expects_verdict_since).map_or(0, |since| Uptime(self.now) - since)
    }

    /// The numbers of partitions that a node leads, and in which it is in sync.
    pub fn duties_of(&self, node: usize) -> (usize, usize) {
        let partitions =
            || (0..PARTITIONS).map(|number| find(&self.metadata, partition_id(number)));
        let led = partitions().filter(|partition| partition.leader == id(node));
        let in_sync = partitions().filter(|partition| partition.isr.contains(&id(node)));
        (led.count(), in_sync.count())
    }

    fn produce(&mut self, partition: usize) {
        let (leader, now) = (&mut self.leaders[partition], self.now);
        if leader.replica.waiting_producers() >= BATCHES_IN_FLIGHT {
            return;
        }
        let bytes = match self.load {
            Load::Light => 1 << 10,
            Load::Full => 1 << 20,
        };
        leader.end = Offset(leader.end.0 + 1);
        leader.replica.appended(leader.end, Uptime(now));
        (leader.replica).wait_for_commit(leader.end, Uptime(i64::MAX), now);
        let is_slow = |node| self.metadata.latest().is_slow(node);
        leader.replica.begin_race(is_slow, Uptime(now));
        let sender = &self.machines[leader.node.0 as usize];
        let sending_ms = sender.link_ms() + sender.pause_ms();
        for (node, machine) in self.machines.iter_mut().enumerate() {
            let mut due = now + machine.store(bytes, now);
            if id(node) != leader.node {
                due += sending_ms + machine.link_ms();
                leader.replica.sent(id(node), leader.end, 1, Uptime(now));
            }
            leader.due.push((due, id(node), leader.end));
        }
        leader.time_race(&mut self.waits, now);
    }

    fn acknowledge(&mut self, partition: usize) {
        let (leader, now) = (&mut self.leaders[partition], self.now);
        for (_, node, end) in Vec::from_iter(leader.due.extract_if(.., |(due, ..)| *due <= now)) {
            let committed = leader.stored(node, end, now);
            (self.latencies).extend(committed.into_iter().map(|sent| now - sent));
            leader.time_race(&mut self.waits, now);
        }
    }

    fn judge(&mut self) {
        let reports = Reports::from_iter((0..NODES).map(|node| (id(node), self.report(node))));
        let (image, now) = (self.metadata.latest().clone(), Uptime(self.now));
        self.judge.tick(&reports, &image, now);
        for outlook in &mut self.outlooks {
            outlook.tick(&reports, &image, now);
        }
        if let Some(verdict) = self.judge.verdict(&image, now) {
            self.metadata.decide(&verdict).unwrap();
            self.convictions += self.slow_nodes().len();
        }
    }

    fn report(&mut self, node: usize) -> Report {
        let machine = &self.machines[node];
        let peers = (0..NODES).filter(|peer| *peer != node);
        let delay_ms = |machine: &Machine| machine.link_ms() + machine.pause_ms();
        let round_trip = |peer| (id(peer), delay_ms(machine) + delay_ms(&self.machines[peer]));
        Report {
            waits: self.waits.remove(&id(node)).unwrap_or_default(),
            round_trips_ms: peers.map(round_trip).collect(),
            probe_ms: self.judge.wants_probes().then(|| machine.sync_ms(self.now)),
            is_stuck: machine.sync_ms(self.now) > 2_000,
            pause_ms: machine.pause_ms(),
            written_bytes: machine.written_bytes,
            ..Report::default()
        }
    }

    /// Lets the preferred replica lead and the leader change its ISR, as far as the metadata allow that.
    fn update_partition(&mut self, number: usize) {
        let (leader, now) = (&mut self.leaders[number], self.now);
        let image = self.metadata.latest().clone();
        let may_join = |membership: &Membership, node| membership.admits(node, &image);
        if let Some(proposal) = (leader.replica).propose_isr(LAG_MAX_MS, Uptime(now), may_join) {
            let member = |broker| IsrMember {
                broker,
                epoch: image.broker(broker).unwrap().epoch,
            };
            _ = self.metadata.decide(&Change::AlterPartition {
                leader: leader.node,
                broker_epoch: member(leader.node).epoch,
                proposal: IsrChange {
                    partition: leader.partition,
                    leader_epoch: proposal.leader_epoch,
                    partition_epoch: PartitionEpoch(proposal.partition_epoch),
                    isr: proposal.isr.into_iter().map(member).collect(),
                },
            });
            leader.replica.isr_refused();
        }
        _ = self.metadata.decide(&Change::ElectLeaders {
            election: ElectionType::Preferred,
            partitions: vec![TopicPartition {
                topic: TOPIC.parse().unwrap(),
                partition: number as i32,
            }],
        });
        let partition = find(&self.metadata, leader.partition);
        match partition.leader_epoch == leader.replica.epoch() {
            true => drop(leader.replica.assign(membership(partition), Uptime(now))),
            false => *leader = Leader::new(leader.partition, &self.metadata, leader.end, now),
        }
    }
}

impl Leader {
    /// All replicas begin with the records up to `end`.
    fn new(id: PartitionId, metadata: &Metadata, end: Offset, now: i64) -> Leader {
        let partition = find(metadata, id);
        let start = LeaderStart {
            node: partition.leader,
            epoch: partition.leader_epoch,
            rule: CommitRule::Synced,
            selector: ReplicaSelector::Leader,
            log_end: end,
            synced: end,
            high_watermark: end,
        };
        let mut leader = Leader {
            partition: id,
            node: partition.leader,
            replica: LeaderReplica::new(start, membership(partition), Uptime(now)),
            end,
            due: Vec::new(),
        };
        for node in partition.replicas.iter() {
            leader.stored(*node, end, now);
        }
        leader
    }

    /// Returns the tickets of the batches that are committed by it.
    fn stored(&mut self, node: BrokerId, end: Offset, now: i64) -> Vec<i64> {
        if node == self.node {
            return self.replica.synced(end);
        }
        let ack = Ack {
            leader_epoch: self.replica.epoch(),
            written: end,
            synced: end,
            log_start: Offset::ZERO,
            high_watermark: None,
        };
        self.replica.acked(node, ack, Uptime(now))
    }

    fn time_race(&mut self, waits: &mut BTreeMap<BrokerId, BTreeMap<BrokerId, Waits>>, now: i64) {
        for (replica, wait) in self.replica.time_race(THRESHOLD, Uptime(now)) {
            *(waits.entry(self.node).or_default().entry(replica)).or_default() += wait;
        }
    }
}

fn partition_id(number: usize) -> PartitionId {
    PartitionId {
        topic_id: TOPIC_ID,
        partition: number as i32,
    }
}

fn find(metadata: &Metadata, id: PartitionId) -> &Partition {
    metadata.latest().partition(id).unwrap()
}

fn membership(partition: &Partition) -> Membership {
    Membership {
        replicas: partition.replicas.to_vec(),
        in_sync: partition.isr.to_vec(),
        partition_epoch: partition.partition_epoch.0,
        min_in_sync: MIN_IN_SYNC,
        has_eligible_leaders: !partition.eligible_leaders.is_empty(),
    }
}
