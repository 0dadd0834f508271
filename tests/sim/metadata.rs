//! The metadata: the real decisions of the controller, in a single log that all nodes share.
//!
//! Raft is a list of images here. Each node has one of them, which is seldom the latest.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use klamm::engine::health::Cause;
use klamm::engine::metadata::alter_partition::IsrMember;
use klamm::engine::metadata::change::{Change, ChangeSettings, Decided};
use klamm::engine::metadata::create_topics::NewTopicDefaults;
use klamm::engine::metadata::register_broker::{BrokerRegistration, PreviousRun};
use klamm::engine::metadata::{
    BrokerDefaults, BrokerState, Endpoint, METADATA_VERSION, MetadataCommand, MetadataImage,
    MetadataLimits, Partition,
};
use klamm::model::{BrokerId, ErrorCode, Incarnation, PartitionId, Refusal, TopicId};
use uuid::Uuid;

use crate::NODES;
use crate::rules::Broken;

pub const PARTITION: PartitionId = PartitionId {
    topic_id: TopicId(Uuid::from_u128(1)),
    partition: 0,
};

pub fn id(node: usize) -> BrokerId {
    BrokerId(node as i32)
}

pub fn incarnation(life: u64) -> Incarnation {
    Incarnation(Uuid::from_u128(u128::from(life)))
}

#[derive(Clone)]
pub struct Metadata {
    images: Vec<Arc<MetadataImage>>,
    pub settings: ChangeSettings,
    broken: Broken,
}

impl Metadata {
    /// A topic with one partition, which all nodes have.
    pub fn new(broken: Broken) -> Metadata {
        let unclean = (broken == Broken::UncleanElection).to_string();
        let defaults = [
            ("min.insync.replicas", "2".to_string()),
            ("unclean.leader.election.enable", unclean),
        ];
        let defaults = BrokerDefaults::new(defaults).unwrap();
        let mut metadata = Metadata {
            images: vec![Arc::default()],
            settings: ChangeSettings {
                new_topics: NewTopicDefaults {
                    partitions: 1,
                    replication_factor: NODES as i16,
                },
                defaults,
                limits: MetadataLimits::default(),
                quorum: Default::default(),
                unreachable: Vec::new(),
            },
            broken,
        };
        for node in 0..NODES {
            metadata.register(node, &[node as u64], PreviousRun::Unknown, BTreeSet::new());
            metadata.set_there(node, true);
        }
        metadata.commit(&[MetadataCommand::CreateTopic {
            name: "orders".parse().unwrap(),
            id: PARTITION.topic_id,
            partitions: vec![(0..NODES).map(id).collect()],
            configs: BTreeMap::new(),
        }]);
        metadata
    }

    pub fn defaults(&self) -> BrokerDefaults {
        self.settings.defaults.clone()
    }

    pub fn newest(&self) -> usize {
        self.images.len() - 1
    }

    pub fn image(&self, number: usize) -> &Arc<MetadataImage> {
        &self.images[number]
    }

    pub fn latest(&self) -> &Arc<MetadataImage> {
        &self.images[self.newest()]
    }

    pub fn partition(&self) -> &Partition {
        self.latest().partition(PARTITION).unwrap()
    }

    pub fn commit(&mut self, commands: &[MetadataCommand]) {
        if commands.is_empty() {
            return;
        }
        let mut image = MetadataImage::clone(self.latest());
        commands.iter().for_each(|command| image.replay(command));
        self.images.push(Arc::new(image));
    }

    pub fn decide(&mut self, change: &Change) -> Decided {
        let change = match (self.broken, change.clone()) {
            (
                Broken::ProposalOfAnyLife,
                Change::AlterPartition {
                    leader,
                    broker_epoch,
                    mut proposal,
                },
            ) => {
                let image = self.latest();
                proposal.isr = (proposal.isr.iter())
                    .filter_map(|member| image.broker(member.broker))
                    .map(|broker| IsrMember {
                        broker: broker.id,
                        epoch: broker.epoch,
                    })
                    .collect();
                Change::AlterPartition {
                    leader,
                    broker_epoch,
                    proposal,
                }
            }
            (_, change) => change,
        };
        let mut decided = change.decide(self.latest(), &self.settings);
        let decided = decided.pop().unwrap_or_else(|| {
            let code = ErrorCode::InvalidRequest;
            Err(Refusal::from(code))
        });
        if let Ok(commands) = &decided {
            self.commit(commands);
        }
        decided
    }

    /// `runs` are the lives that the node's disk remembers, ending with this one.
    pub fn register(
        &mut self,
        node: usize,
        runs: &[u64],
        past: PreviousRun,
        lost: BTreeSet<PartitionId>,
    ) {
        let registration = BrokerRegistration {
            cluster_id: None,
            id: id(node),
            incarnation: incarnation(*runs.last().unwrap()),
            endpoints: vec![Endpoint {
                listener: "native".into(),
                host: "localhost".into(),
                port: 7070,
            }],
            rack: None,
            past,
            lost,
            runs: match self.broken {
                Broken::EarlierDiskCounts => Vec::new(),
                _ => runs.iter().copied().map(incarnation).collect(),
            },
            metadata_version_max: Some(METADATA_VERSION),
        };
        let registered = self.decide(&Change::RegisterBroker(registration));
        registered.expect("it may register");
    }

    /// The controller has found that a broker is there, or isn't.
    pub fn set_there(&mut self, node: usize, is_there: bool) {
        let Some(known) = self.latest().broker(id(node)) else {
            return;
        };
        let (broker, epoch) = (known.id, known.epoch);
        let change = match (known.state, is_there) {
            (BrokerState::Fenced, true) => Change::UnfenceBroker { broker, epoch },
            (BrokerState::Unfenced | BrokerState::ShuttingDown, false) => {
                Change::FenceBroker { broker, epoch }
            }
            _ => return,
        };
        self.decide(&change).expect("its epoch is the present one");
    }

    /// The controller has found that a broker is slow, or has recovered.
    pub fn set_slow(&mut self, node: usize, is_slow: bool) {
        if let Some(known) = self.latest().broker(id(node)) {
            let verdict = Change::SetSlowness {
                broker: known.id,
                epoch: known.epoch,
                slowness: is_slow.then_some(Cause::Disk),
            };
            self.decide(&verdict).expect("its epoch is the present one");
        }
    }

    /// Whether the life of a broker is the one that is registered.
    pub fn knows(&self, node: usize, life: u64) -> bool {
        let known = self.latest().broker(id(node));
        known.is_some_and(|broker| broker.incarnation == incarnation(life))
    }
}
