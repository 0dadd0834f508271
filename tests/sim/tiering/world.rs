//! The state of a run, and the events that its seed chooses.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use klamm::engine::metadata::remote::RemoteCommand;
use klamm::engine::metadata::{MetadataCommand, TopicConfig};
use klamm::engine::replica::Epochs;
use klamm::engine::tier::{KeyId, RemoteLog};
use klamm::model::{LeaderEpoch, Offset, Timestamp};
use klamm::storage::fs::FaultyFs;
use klamm_harness::env_number;
use klamm_harness::rng::Rng;

use super::checks::Truth;
use super::jobs::{Request, UPLOAD_INTERVAL_MS};
use super::replica::Replica;
use super::rules::Broken;
use super::store::Store;
use crate::NODES;
use crate::metadata::{Metadata, PARTITION, id};

/// Each takes a millisecond.
const STEPS: usize = 1500;
/// The jobs within which the bucket must be up to date after the faults.
const FINAL_JOBS: usize = 40;

pub struct World {
    pub rng: Rng,
    pub broken: Option<Broken>,
    pub now: Timestamp,
    pub backs_up: bool,
    pub elects_uncleanly: bool,
    pub metadata: Metadata,
    /// The topic's configs without tiering, and with it.
    configs: [Arc<TopicConfig>; 2],
    pub replicas: [Replica; NODES],
    /// The in-sync followers, each with the offset up to which it has the leader's log.
    pub in_sync: BTreeMap<usize, Offset>,
    pub store: Store,
    /// What is left of each node's job.
    pub jobs: [VecDeque<Request>; NODES],
    /// The requests whose senders have given up.
    pub late: Vec<Request>,
    /// The pointer in the last backup of the metadata.
    pub saved: RemoteLog,
    /// The furthest deletion by a node that took itself for the leader of an untiered topic.
    pub deleted_locally_to: Offset,
    pub truth: Truth,
    pub events: Vec<&'static str>,
    pub violation: Option<String>,
}

/// What one image says of the partition.
pub struct View {
    pub leader: usize,
    pub epoch: LeaderEpoch,
    pub remote: RemoteLog,
    pub config: Arc<TopicConfig>,
}

/// Its name, its weight, and what it does on a node.
type Event = (&'static str, usize, fn(&mut World, usize));

const EVENTS: [Event; 14] = [
    ("produce", 280, World::produce),
    ("push", 110, World::push),
    ("work", 600, World::work),
    ("learn", 80, World::learn),
    ("retain", 70, World::apply_retention),
    ("collect", 20, World::collect_garbage),
    ("land", 8, |world, _| world.land()),
    ("fall behind", 10, World::fall_behind),
    ("elect", 14, World::elect),
    ("restart", 8, World::restart),
    ("delete records", 5, World::delete_records),
    ("switch tiering", 10, |world, _| world.switch_tiering()),
    ("save metadata", 5, |world, _| {
        world.saved = world.latest().remote
    }),
    ("read", 20, World::check_contents),
];

impl World {
    pub fn new(seed: u64, broken: Option<Broken>) -> World {
        let (mut rng, mut metadata) = (Rng::new(seed), Metadata::new(crate::Broken::Nothing));
        let backs_up = rng.one_in(2);
        for broker in (0..NODES).map(id) {
            let (marker, key) = (1, backs_up.then_some(KeyId(1)));
            metadata.commit(&[MetadataCommand::Remote(RemoteCommand::Register {
                broker,
                marker,
                key,
            })]);
        }
        let limits = [
            ("retention.ms", ["-1", "-1", "250"]),
            ("retention.bytes", ["-1", "-1", "1500"]),
            ("local.retention.ms", ["-2", "10", "60"]),
            ("local.retention.bytes", ["0", "100", "600"]),
        ];
        let limits =
            limits.map(|(name, values)| (name.to_owned(), values[rng.below(3)].to_owned()));
        let configs = [false, true].map(|is_on| {
            let set = limits.iter().cloned().chain([tiering(is_on)]).collect();
            Arc::new(TopicConfig::resolve(&set, &metadata.defaults()))
        });
        let now = Timestamp(1);
        let open = |node| Replica::open(node, FaultyFs::new(rng.number()), metadata.newest(), now);
        World {
            replicas: std::array::from_fn(open),
            elects_uncleanly: rng.one_in(3),
            rng,
            broken,
            now,
            backs_up,
            metadata,
            configs,
            in_sync: BTreeMap::new(),
            store: Store::default(),
            jobs: Default::default(),
            late: Vec::new(),
            saved: RemoteLog::NONE,
            deleted_locally_to: Offset::ZERO,
            truth: Truth::default(),
            events: Vec::new(),
            violation: None,
        }
    }

    /// Returns the notable things that have happened, or the first violation.
    pub fn run(mut self) -> Result<Vec<&'static str>, String> {
        let is_traced = env_number("KLAMM_TRACE", 0) == 1;
        let choices = Vec::from_iter(EVENTS.iter().flat_map(|it| std::iter::repeat_n(it, it.1)));
        for _ in 0..STEPS {
            let ((name, _, happen), node) =
                (self.rng.pick(&choices).unwrap(), self.rng.below(NODES));
            self.pass_time(1);
            happen(&mut self, node);
            if is_traced {
                println!("{} {name} on {node}: {}", self.now.0, self.describe());
            }
            self.check_bounds();
            self.violation.take().map_or(Ok(()), Err)?;
        }
        self.settle();
        self.violation.map_or(Ok(self.events), Err)
    }

    pub fn describe(&self) -> String {
        let View {
            leader,
            epoch,
            remote,
            config,
        } = self.latest();
        let logs = self
            .replicas
            .each_ref()
            .map(|it| (it.image, it.start_offset().0..it.end_offset().0));
        let manifest = remote.manifest.map(|it| (it.purpose, it.start.0..it.end.0));
        format!(
            "leader {leader} in epoch {epoch} with {:?}, images and logs {logs:?}, tiered: {}, commit {} {manifest:?}, deleted to {}",
            self.in_sync.keys(),
            config.tier.is_some(),
            remote.sequence,
            remote.deleted_to
        )
    }

    pub fn is(&self, broken: Broken) -> bool {
        self.broken == Some(broken)
    }

    pub fn latest(&self) -> View {
        self.view_in(self.metadata.newest())
    }

    pub fn view(&self, node: usize) -> View {
        self.view_in(self.replicas[node].image)
    }

    /// The view of a node that believes that it leads, unless it still has to catch up with the bucket.
    pub fn serving(&self, node: usize) -> Option<View> {
        Some(self.view(node)).filter(|it| it.leader == node && self.recovery(node).is_none())
    }

    fn view_in(&self, image: usize) -> View {
        let image = self.metadata.image(image);
        let (topic, partition) = (
            image.topic(PARTITION.topic_id).unwrap(),
            image.partition(PARTITION).unwrap(),
        );
        View {
            leader: partition.leader.0 as usize,
            epoch: partition.leader_epoch,
            remote: image.remote().log(PARTITION).clone(),
            config: self.configs[usize::from(topic.is_tiered())].clone(),
        }
    }

    fn pass_time(&mut self, ms: i64) {
        self.now.0 += ms;
        self.replicas
            .iter()
            .for_each(|it| it.disk.set_time(self.now));
    }

    fn learn(&mut self, node: usize) {
        let image = &mut self.replicas[node].image;
        *image = self.metadata.newest().min(*image + 1 + self.rng.below(4));
    }

    /// It is on for most of the time.
    fn switch_tiering(&mut self) {
        let is_on = !self.rng.one_in(4);
        if !is_on {
            self.truth.release(self.latest().remote.tiered_end());
        }
        self.metadata.commit(&[MetadataCommand::SetTopicConfigs {
            id: PARTITION.topic_id,
            set: [tiering(is_on)].into(),
            removed: BTreeSet::new(),
        }]);
    }

    /// Ends the faults and the transactions, and lets the leader work.
    fn settle(&mut self) {
        while !self.late.is_empty() {
            self.land();
        }
        (0..NODES).for_each(|node| self.finish_job(node));
        let View { leader, epoch, .. } = self.latest();
        self.in_sync.clear();
        for round in 0..FINAL_JOBS {
            self.pass_time(if round % 20 == 10 {
                UPLOAD_INTERVAL_MS
            } else {
                0
            });
            self.replicas[leader].image = self.metadata.newest();
            // The objects of an unfinished job become garbage only with the next commit.
            if round == FINAL_JOBS / 2 {
                self.produce(leader);
            }
            for it in self.replicas[leader].log.active_producers() {
                if it.open_from.is_some() && self.serving(leader).is_some() {
                    self.replicas[leader].end_transaction(it.producer, epoch, self.now);
                }
            }
            self.advance_high_watermark();
            self.apply_retention(leader);
            self.close_gap(leader);
            self.begin_job(leader);
            self.finish_job(leader);
        }
        self.collect_garbage(leader);
        self.finish_job(leader);
        self.check_bounds();
        self.check_contents(leader);
        self.check_settled();
    }
}

fn tiering(is_on: bool) -> (String, String) {
    ("remote.storage.enable".into(), is_on.to_string())
}
