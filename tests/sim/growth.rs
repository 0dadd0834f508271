//! The same world with five nodes, of which two join later. The real balancer moves the partition away from dead nodes and
//! full disks, and the real controller turns one voter into three and replaces those that lose their disks. An operator
//! cancels moves, and adds and removes voters.
//!
//! Besides the invariants of the records: each change of the voters adds or removes one, and leaves a majority that can
//! commit it. At the end every voter has its copy of the metadata. Elections aren't modelled: the chaos tests of
//! `klamm-raft` change the voters of the real Raft.

use std::collections::{BTreeMap, BTreeSet};

use klamm::engine::balance::{BalanceSettings, Balancer, Disk, LoadReport, PartitionLoad};
use klamm::engine::controller::Growth;
use klamm::engine::metadata::change::Change;
use klamm::engine::metadata::internal_topics::InternalTopicSettings;
use klamm::engine::metadata::reassign::{Reassignment, ReplicationFactor};
use klamm::engine::metadata::voters::{MetadataReplica, QuorumStatus, VoterKey};
use klamm::engine::metadata::{METADATA_VERSION, MetadataCommand};
use klamm::engine::supervision::Cleanup;
use klamm::model::{BrokerId, ClusterId, DirectoryId, TopicPartition, Uptime};
use klamm_harness::env_number;
use klamm_harness::planted::assert_found;
use uuid::Uuid;

use crate::metadata::{PARTITION, id};
use crate::node::{End, Node};
use crate::rules::Broken;
use crate::truth::Checked;
use crate::world::World;
use crate::{NODES, SEEDS, STEPS};

const NEWCOMERS: usize = 2;
const BALANCE: BalanceSettings = BalanceSettings {
    is_on_by_default: true,
    interval_ms: 1_000,
    dead_after_ms: 200,
    disk_percent_max: 80,
};
const GROWTH: Growth = Growth {
    voters: 3,
    is_requested: true,
    internal_topics: InternalTopicSettings {
        nodes: 1,
        offsets_partitions: 1,
        offsets_replication_factor: 3,
        transactions_partitions: 1,
        transactions_replication_factor: 3,
        transactions_min_in_sync: 2,
        audit_replication_factor: 3,
        audit_retention_ms: 1,
        audit_batch_bytes_max: 1,
    },
};

pub struct Growing {
    balancer: Balancer,
    moves: usize,
    voter_changes: usize,
}

fn directory(node: &Node) -> DirectoryId {
    DirectoryId(Uuid::from_u64_pair(1 + node.n as u64, node.disks_lost))
}

impl World {
    fn growing(seed: u64, broken: Broken) -> World {
        let mut world = World::new(seed, broken);
        world.bad_disks.clear();
        world.metadata.commit(&[MetadataCommand::BootstrapCluster {
            cluster_id: ClusterId("simulated".into()),
            metadata_version: METADATA_VERSION,
        }]);
        for n in NODES..NODES + NEWCOMERS {
            let mut newcomer = Node::new(n, broken, world.rule, world.metadata.defaults());
            newcomer.end(End::LosesDisk, 0);
            world.nodes.push(newcomer);
        }
        world.growing = Some(Growing {
            balancer: Balancer::new(BALANCE),
            moves: 0,
            voter_changes: 0,
        });
        world
    }

    fn state(&mut self) -> &mut Growing {
        self.growing.as_mut().unwrap()
    }

    pub(crate) fn step_of_growth(&mut self, n: usize) -> Checked {
        if self.has_no_controller || !self.has_majority() {
            return Ok(());
        }
        let voter = VoterKey {
            id: id(n),
            directory: None,
        };
        match self.random.below(16) {
            // As a new controller does, it forgets which partitions rest.
            0..=3 => self.state().balancer = Balancer::new(BALANCE),
            4 => self.cancel_move(),
            5 => return self.change_voters(&Change::AddVoter(voter)),
            6 => return self.change_voters(&Change::RemoveVoter(voter)),
            7..=10 => return self.grow(),
            _ => self.balance(n),
        }
        Ok(())
    }

    /// The disk of this node is full.
    fn balance(&mut self, full: usize) {
        let report = |node: &Node| LoadReport {
            disk: Disk {
                total_bytes: 1 << 30,
                used_bytes: if node.n == full { 1 << 30 } else { 0 },
            },
            elapsed_ms: BALANCE.interval_ms,
            has_everything: true,
            partitions: vec![PartitionLoad {
                partition: PARTITION,
                size_bytes: Some(1 << 20),
                traffic_bytes: 0,
            }],
        };
        let alive = self.nodes.iter().filter(|node| node.is_alive);
        let reports = BTreeMap::from_iter(alive.map(|node| (id(node.n), report(node))));
        let (image, now) = (self.metadata.latest().clone(), Uptime(self.now));
        let balancer = &mut self.state().balancer;
        balancer.observe(&image, now);
        balancer.reported(reports, now);
        balancer.replan(now);
        let moves = balancer.due();
        let change = balancer.change_for(&moves);
        self.state().moves += usize::from(self.metadata.decide(&change).is_ok());
        if self.broken == Broken::DeletedWhileMoving {
            for leaving in self.metadata.partition().removing_replicas.iter() {
                self.nodes[leaving.0 as usize].close(Cleanup::DeleteData);
            }
        }
    }

    fn cancel_move(&mut self) {
        let partition = TopicPartition {
            topic: "orders".parse().unwrap(),
            partition: 0,
        };
        let _ = self.metadata.decide(&Change::ReassignPartitions {
            pinning: Default::default(),
            factor: ReplicationFactor::Stays,
            partitions: vec![Reassignment {
                partition,
                replicas: None,
            }],
        });
    }

    /// Makes the changes of the voters that the controller makes by itself.
    pub(crate) fn grow(&mut self) -> Checked {
        let due = self.growing.as_ref().map(|_| self.growth_due());
        due.iter()
            .flatten()
            .try_for_each(|it| self.change_voters(it))
    }

    fn growth_due(&self) -> Vec<Change> {
        GROWTH.due(self.metadata.latest(), &self.quorum())
    }

    fn change_voters(&mut self, change: &Change) -> Checked {
        let copies = |world: &World| BTreeSet::from_iter(world.voters());
        let before = copies(self);
        self.metadata.settings.quorum = self.quorum();
        if self.metadata.decide(change).is_err() {
            return Ok(());
        }
        self.state().voter_changes += 1;
        let after = copies(self);
        match before.symmetric_difference(&after).count() == 1 && self.has_majority() {
            true => Ok(()),
            false => Err(format!("the voters go from {before:?} to {after:?}")),
        }
    }

    /// The first node has founded the cluster.
    fn voters(&self) -> Vec<(BrokerId, DirectoryId)> {
        match self.metadata.latest().voters() {
            Some(voters) => voters.iter().map(|(id, it)| (*id, it.directory)).collect(),
            None => vec![(id(0), directory(&self.nodes[0]))],
        }
    }

    /// The nodes that still have the copy with which they vote.
    fn intact_voters(&self) -> impl Iterator<Item = &Node> {
        let voters = self.voters();
        let votes = move |node: &&Node| voters.contains(&(id(node.n), directory(node)));
        self.nodes.iter().filter(votes)
    }

    fn has_majority(&self) -> bool {
        2 * self.intact_voters().filter(|it| it.is_alive).count() > self.voters().len()
    }

    /// Whether a majority of the voters keeps its copies without this node's.
    pub(crate) fn may_lose_vote(&self, n: usize) -> bool {
        let others = self.intact_voters().filter(|it| it.n != n);
        self.growing.is_none() || 2 * others.count() > self.voters().len()
    }

    fn quorum(&self) -> QuorumStatus {
        let status = |(id, copy): (BrokerId, DirectoryId)| {
            let node = &self.nodes[id.0 as usize];
            let is_current = node.is_alive && node.known + 2 >= self.metadata.newest();
            MetadataReplica {
                id,
                directory: copy,
                is_caught_up: is_current && copy == directory(node),
            }
        };
        let voters = self.voters();
        let alive = self.nodes.iter().filter(|node| node.is_alive);
        let copies = alive.map(|node| (id(node.n), directory(node)));
        QuorumStatus {
            observers: copies
                .filter(|it| !voters.contains(it))
                .map(status)
                .collect(),
            voters: voters.into_iter().map(status).collect(),
        }
    }

    pub(crate) fn has_grown(&self) -> bool {
        let is_complete = || {
            self.intact_voters().count() == self.voters().len()
                && self.growth_due().is_empty()
                && !self.metadata.partition().is_reassigning()
        };
        self.growing.is_none() || is_complete()
    }
}

#[test]
fn records_are_kept_while_nodes_join_and_replicas_and_votes_move() {
    let (first, seeds) = (
        env_number("KLAMM_SEED", 1),
        env_number("KLAMM_SEEDS", SEEDS),
    );
    let mut totals = [0; 3];
    for seed in first..first + seeds {
        let mut world = World::growing(seed, Broken::Nothing);
        world
            .run(STEPS)
            .unwrap_or_else(|error| panic!("seed {seed}, {error}"));
        let counts = [
            world.acknowledged(),
            world.state().moves,
            world.state().voter_changes,
        ];
        (totals.iter_mut().zip(counts)).for_each(|(total, count)| *total += count as u64);
    }
    let [records, moves, changes] = totals;
    println!(
        "{seeds} seeds, {records} records acknowledged, {moves} moves, {changes} changes of the voters"
    );
    assert!(seeds < 100 || totals.iter().all(|total| *total > seeds));
}

#[test]
fn a_replica_that_is_deleted_while_it_moves_is_found() {
    assert_found(&[(Broken::DeletedWhileMoving, 0)], |seed, broken| {
        World::growing(seed, broken.unwrap_or(Broken::Nothing)).run(STEPS)
    });
}
