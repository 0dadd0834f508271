//! The state of a run, and the events that its seed chooses.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::ops::Range;
use std::sync::Arc;

use klamm::engine::metadata::{MetadataCommand, MetadataImage, TopicConfig};
use klamm::engine::tier::{Settings, View};
use klamm::model::{Now, Offset, PartitionId, TopicId};
use klamm_harness::rng::Rng;
use uuid::Uuid;

use super::bucket::{Bucket, topics};
use super::node::{Job, KEY, Node, Step, Surroundings};
use super::{Broken, Invariant};
use crate::NODES;
use crate::metadata::{Metadata, PARTITION, id};

pub const ORIGINAL: usize = 0;
pub const COPY: usize = 1;
pub const GARBAGE_DELAY_MS: i64 = 100;
pub const DELETE_DELAY_MS: i64 = 300;
/// Each takes a millisecond.
const STEPS: usize = 4000;
/// Longer than the longest pause after failures.
const SETTLE_MS: i64 = 12_000;

pub struct World {
    pub rng: Rng,
    pub broken: Option<Broken>,
    /// `None` as long as a node of an earlier release prevents restore points.
    pub keep_points_ms: Option<i64>,
    pub now: i64,
    pub phase: Phase,
    /// The original, and perhaps its copy.
    pub clusters: Vec<Cluster>,
    pub copied_at: i64,
    pub is_copy_outdated: bool,
    pub bucket: Bucket,
    /// The requests whose senders have given up, each with its cluster.
    pub late: Vec<(usize, Step)>,
    pub events: BTreeSet<&'static str>,
    config: Arc<TopicConfig>,
    violation: Option<String>,
}

#[derive(PartialEq)]
pub enum Phase {
    Faults,
    Settling,
    Idle,
}

pub struct Cluster {
    pub metadata: Metadata,
    nodes: Vec<Node>,
    logs: BTreeMap<PartitionId, Range<Offset>>,
}

#[derive(Clone, Copy)]
pub struct Place {
    pub cluster: usize,
    node: usize,
}

/// Its weight, and what it does.
type Event = (usize, fn(&mut World, Place));

const EVENTS: [Event; 14] = [
    (2000, |world, place| {
        (0..4).for_each(|_| _ = world.work(place))
    }),
    (300, World::scan),
    (200, World::learn),
    (100, World::write),
    (20, World::expire),
    (10, World::elect),
    (10, World::land),
    (6, World::create_topic),
    (4, World::delete_topic),
    (4, |world, place| {
        world.node(place).controller = id(place.node)
    }),
    (4, World::request_backup),
    (3, World::restart),
    (2, World::copy_disks),
    (10, |world, _| {
        world.bucket.is_unmounted = world.rng.one_in(40)
    }),
];

impl World {
    pub fn new(seed: u64, broken: Option<Broken>) -> World {
        let metadata = Metadata::new(crate::Broken::Nothing);
        let mut world = World {
            rng: Rng::new(seed),
            broken,
            keep_points_ms: [None, Some(400), Some(0)][seed as usize % 3],
            now: 1,
            phase: Phase::Faults,
            clusters: Vec::new(),
            copied_at: i64::MAX,
            is_copy_outdated: false,
            bucket: Bucket::default(),
            late: Vec::new(),
            events: BTreeSet::new(),
            config: Arc::new(TopicConfig::resolve(&BTreeMap::new(), &metadata.defaults())),
            violation: None,
        };
        world.start_cluster(metadata, [(PARTITION, Offset::ZERO..Offset::ZERO)].into());
        world
    }

    /// Returns the notable things that have happened, or the first violation.
    pub fn run(mut self) -> Result<BTreeSet<&'static str>, String> {
        let choices = Vec::from_iter(
            EVENTS
                .iter()
                .flat_map(|(weight, happen)| std::iter::repeat_n(happen, *weight)),
        );
        for _ in 0..STEPS {
            let (cluster, node) = (self.rng.below(self.clusters.len()), self.rng.below(NODES));
            self.now += 1;
            self.rng.pick(&choices).unwrap()(&mut self, Place { cluster, node });
            self.violation.take().map_or(Ok(()), Err)?;
        }
        self.settle();
        self.violation.map_or(Ok(self.events), Err)
    }

    /// While a rule is broken, only its own invariant counts.
    pub fn require(&mut self, invariant: Invariant, holds: bool, subject: &impl Debug) {
        if !holds
            && self
                .broken
                .is_none_or(|broken| broken.invariant() == invariant)
        {
            (self.violation)
                .get_or_insert_with(|| format!("at {} ms, {invariant:?}: {subject:?}", self.now));
        }
    }

    pub fn node(&mut self, place: Place) -> &mut Node {
        &mut self.clusters[place.cluster].nodes[place.node]
    }

    pub fn job(&mut self, place: Place, number: u64) -> &mut Job {
        self.node(place).jobs.get_mut(&number).unwrap()
    }

    pub fn image(&self, place: Place) -> Arc<MetadataImage> {
        let cluster = &self.clusters[place.cluster];
        cluster
            .metadata
            .image(cluster.nodes[place.node].image)
            .clone()
    }

    fn look_around(&mut self, place: Place) -> (&mut Node, Surroundings<'_>) {
        let (image, now) = (self.image(place), Now::at(self.now));
        let Cluster { nodes, logs, .. } = &mut self.clusters[place.cluster];
        let node = &mut nodes[place.node];
        let around = Surroundings {
            view: View {
                image,
                controller: node.controller,
                now,
            },
            logs,
            config: &self.config,
            bucket: &self.bucket,
            takes_points: self.keep_points_ms.is_some(),
            broken: self.broken,
            rng: &mut self.rng,
        };
        (node, around)
    }

    pub fn proceed(&mut self, place: Place) {
        let (node, mut around) = self.look_around(place);
        node.proceed(&mut around);
    }

    fn scan(&mut self, place: Place) {
        let (node, mut around) = self.look_around(place);
        node.scan(&around);
        node.proceed(&mut around);
    }

    fn start_node(&mut self, node: usize, image: usize) -> Node {
        let settings = Settings {
            broker: id(node),
            key: Some(KEY),
            upload_interval_ms: 100,
            garbage_delay_ms: GARBAGE_DELAY_MS,
            delete_delay_ms: match self.broken {
                Some(Broken::NoDeleteDelay) => 0,
                _ => DELETE_DELAY_MS,
            },
            keep_points_ms: match self.broken {
                Some(Broken::NoKeepingTime | Broken::NoDeleteDelay) => 0,
                _ => self.keep_points_ms.unwrap_or(0),
            },
            scrub_interval_ms: 2000,
        };
        Node::start(settings, image, &mut self.rng, self.now)
    }

    fn start_cluster(&mut self, metadata: Metadata, logs: BTreeMap<PartitionId, Range<Offset>>) {
        let nodes = Vec::from_iter((0..NODES).map(|node| self.start_node(node, metadata.newest())));
        self.clusters.push(Cluster {
            metadata,
            nodes,
            logs,
        });
    }

    fn restart(&mut self, place: Place) {
        let image = self.clusters[place.cluster].metadata.newest();
        *self.node(place) = self.start_node(place.node, image);
    }

    /// It replaces any earlier copy.
    fn copy_disks(&mut self, _: Place) {
        self.remove_copy();
        let Cluster { metadata, logs, .. } = &self.clusters[ORIGINAL];
        self.start_cluster(metadata.clone(), logs.clone());
        (self.copied_at, self.is_copy_outdated) = (self.now, false);
    }

    fn remove_copy(&mut self) {
        self.clusters.truncate(COPY);
        self.late.retain(|(cluster, _)| *cluster == ORIGINAL);
    }

    fn learn(&mut self, place: Place) {
        self.node(place).image = self.clusters[place.cluster].metadata.newest();
        if self.rng.one_in(10) {
            self.node(place).controller = id(0);
        }
    }

    fn request_backup(&mut self, place: Place) {
        let now = Now::at(self.now).wall;
        self.node(place).core.request_backup(now);
    }

    fn land(&mut self, _: Place) {
        if !self.late.is_empty() {
            let (cluster, request) = self.late.swap_remove(self.rng.below(self.late.len()));
            _ = self.carry_out(request, cluster);
        }
    }

    fn any_partition(&mut self, place: Place) -> Option<PartitionId> {
        let image = self.clusters[place.cluster].metadata.latest();
        let logs = self.clusters[place.cluster].logs.keys().copied();
        self.rng.pick(&Vec::from_iter(
            logs.filter(|id| image.partition(*id).is_some()),
        ))
    }

    fn any_log(&mut self, place: Place) -> Option<&mut Range<Offset>> {
        let partition = self.any_partition(place)?;
        self.clusters[place.cluster].logs.get_mut(&partition)
    }

    fn write(&mut self, place: Place) {
        if let Some(log) = self.any_log(place) {
            log.end.0 += 1;
        }
    }

    fn expire(&mut self, place: Place) {
        if let Some(log) = self.any_log(place) {
            log.start.0 += (log.end - log.start) / 2;
        }
    }

    fn elect(&mut self, place: Place) {
        let Some(partition) = self.any_partition(place) else {
            return;
        };
        let metadata = &mut self.clusters[place.cluster].metadata;
        let leader_epoch = metadata
            .latest()
            .partition(partition)
            .unwrap()
            .leader_epoch
            .next();
        let leader = id(place.node);
        metadata.commit(&[MetadataCommand::ChangePartitionLeader {
            partition,
            leader,
            leader_epoch,
        }]);
    }

    fn create_topic(&mut self, place: Place) {
        let (topic_id, cluster) = (
            TopicId(Uuid::from_u128(self.now as u128)),
            &mut self.clusters[place.cluster],
        );
        cluster.metadata.commit(&[MetadataCommand::CreateTopic {
            name: format!("topic-{}", self.now).parse().unwrap(),
            id: topic_id,
            partitions: vec![(0..NODES).map(id).collect(); 2],
            configs: BTreeMap::new(),
        }]);
        let empty = |partition| {
            (
                PartitionId {
                    topic_id,
                    partition,
                },
                Offset::ZERO..Offset::ZERO,
            )
        };
        cluster.logs.extend([0, 1].map(empty));
    }

    fn delete_topic(&mut self, place: Place) {
        let Some(PartitionId { topic_id: id, .. }) = self.any_partition(place) else {
            return;
        };
        self.clusters[place.cluster]
            .metadata
            .commit(&[MetadataCommand::DeleteTopic { id }]);
        if place.cluster == ORIGINAL {
            self.bucket.deleted_at.insert(id, self.now);
        }
    }

    fn settle(&mut self) {
        self.remove_copy();
        (self.phase, self.bucket.is_unmounted) = (Phase::Settling, false);
        for (cluster, request) in std::mem::take(&mut self.late) {
            _ = self.carry_out(request, cluster);
        }
        self.run_for(SETTLE_MS);
        // The objects of an unfinished job become garbage only with the next commit.
        self.clusters[ORIGINAL]
            .logs
            .values_mut()
            .for_each(|log| log.end.0 += 1);
        self.run_for(SETTLE_MS / 2);
        self.phase = Phase::Idle;
        self.run_for(SETTLE_MS / 4);

        let Cluster { metadata, logs, .. } = &self.clusters[ORIGINAL];
        let image = metadata.latest().clone();
        let behind = logs.iter().find(|(id, log)| {
            image.partition(**id).is_some() && image.remote().log(**id).end() != log.end
        });
        let behind = behind.map(|(id, _)| *id);
        self.require(Invariant::BucketSettles, behind.is_none(), &behind);
        let (needed, stored) = (self.bucket.needed(&image), self.bucket.list(|_| true));
        let stored = BTreeSet::from_iter(stored);
        let differing = needed.symmetric_difference(&stored).next();
        self.require(Invariant::BucketSettles, differing.is_none(), &differing);
        let (saved, deleted) = (self.bucket.saved_topics(&image), &image.remote().deleted);
        self.require(Invariant::BucketSettles, saved == topics(&image), &saved);
        self.require(Invariant::BucketSettles, deleted.is_empty(), deleted);
    }

    /// Without faults, and with current metadata. Time goes from one deadline to the next.
    fn run_for(&mut self, ms: i64) {
        let end = self.now + ms;
        while self.now < end {
            for node in 0..NODES {
                let place = Place {
                    cluster: ORIGINAL,
                    node,
                };
                self.learn(place);
                self.node(place).controller = id(0);
                self.scan(place);
                while self.work(place) {}
            }
            let deadlines = self.clusters[ORIGINAL]
                .nodes
                .iter()
                .map(|node| node.core.deadline().0);
            self.now = deadlines.min().unwrap().max(self.now + 1);
        }
    }
}
