//! Tests of the runtime with consumer groups as the core and a real partition leader.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use actix::{Arbiter, System};
use tokio::sync::mpsc::unbounded_channel;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use super::{CoordinatorHost, CoordinatorSettings};
use crate::group_coordinator::{GroupCoordinators, GroupCore, forget_deleted_topics};
use crate::partition::TransactionVerifier;
use crate::partition::leader::tests::{NODE, RecordingSyncer, dirty_log, empty_log, lead_by};
use crate::partition::{Directory, LocalTopic, PartitionHandle, Partitions, Update};
use crate::status::{Kind, Registry};
use klamm_engine::coordinator::{Markers, Transaction};
use klamm_engine::group::{
    Answer, CommitAnswer, CommitRequest, ConsumerSettings, FetchRequest, GroupSettings, NewOffset,
    Request,
};
use klamm_engine::metadata::{BrokerDefaults, MetadataCommand, MetadataImage, TopicConfig};
use klamm_engine::replica::CommitRule;
use klamm_engine::supervision::Assignment;
use klamm_model::{BrokerId, ErrorCode, Incarnation, LeaderEpoch, OFFSETS_TOPIC, Offset, TopicId};
use klamm_storage::fs::{FaultyFs, create_dir_durably};
use klamm_storage::log::{Log, LogConfig};
use klamm_storage::syncer::{AbortProcess, SyncPool, Syncer};

/// How long a test waits before it fails.
const WAIT_MAX: Duration = Duration::from_secs(10);

/// A node that leads the only partition of `__consumer_offsets`.
struct TestNode {
    leader: PartitionHandle,
    image: MetadataImage,
    images: watch::Sender<Arc<MetadataImage>>,
    groups: GroupCoordinators,
    host: JoinHandle<()>,
}

fn settings() -> GroupSettings {
    GroupSettings {
        min_session_timeout_ms: 6_000,
        max_session_timeout_ms: 60_000,
        max_size: 10,
        initial_rebalance_delay_ms: 0,
        offset_metadata_max_bytes: 100,
        offsets_retention_ms: 1_000_000,
        offsets_retention_check_interval_ms: 1_000_000,
        consumer: ConsumerSettings::default(),
    }
}

fn config() -> Arc<TopicConfig> {
    let defaults = BrokerDefaults::new([] as [(&str, String); 0]).unwrap();
    Arc::new(TopicConfig::resolve(&BTreeMap::new(), &defaults))
}

struct NoTransactions;

#[async_trait::async_trait]
impl super::Participants for NoTransactions {
    fn verifier(&self, transaction: &Transaction) -> Arc<dyn TransactionVerifier> {
        panic!("unexpected: {transaction:?}")
    }

    async fn write_markers(&self, markers: Markers) {
        panic!("unexpected: {markers:?}")
    }
}

fn file_system() -> FaultyFs {
    let fs = FaultyFs::new(1);
    create_dir_durably(&fs, Path::new("/logs/0")).unwrap();
    fs
}

fn pool() -> Arc<dyn Syncer> {
    Arc::new(SyncPool::start(1, Arc::new(AbortProcess)).unwrap())
}

impl TestNode {
    /// On the current arbiter.
    fn start(log: Log, syncer: Arc<dyn Syncer>) -> TestNode {
        let leader = lead_by(CommitRule::Synced, WAIT_MAX, syncer, log, 0);
        let mut image = MetadataImage::default();
        image.replay(&MetadataCommand::RegisterBroker {
            id: NODE,
            incarnation: Incarnation::random(),
            endpoints: Vec::new(),
            rack: None,
            state: Default::default(),
            metadata_version_max: None,
        });
        let id = leader.id().topic_id;
        image.replay(&MetadataCommand::CreateTopic {
            name: OFFSETS_TOPIC.parse().unwrap(),
            id,
            partitions: vec![vec![NODE]],
            configs: BTreeMap::new(),
        });
        let (images, seen) = watch::channel(Arc::new(image.clone()));
        let partitions = Partitions::default();
        let local = LocalTopic {
            name: OFFSETS_TOPIC.parse().unwrap(),
            id,
            config: config(),
            partitions: [(0, leader.clone())].into_iter().collect(),
        };
        let mut directory = Directory::default();
        directory.insert(local);
        partitions.publish(directory);
        let groups = GroupCoordinators::new(seen.clone());
        let settings = CoordinatorSettings {
            node: NODE,
            kind: Kind::GroupCoordinator,
            topic: OFFSETS_TOPIC,
            new_core: Box::new(|| GroupCore::new(settings())),
            mailbox_capacity: 256,
            partitions,
            participants: Arc::new(NoTransactions),
            images: seen,
            arbiters: vec![Arbiter::current()],
            registry: Registry::default(),
            stopping: CancellationToken::new(),
        };
        let mut host = CoordinatorHost::new(settings, groups.coordinators());
        let host = actix_rt::spawn(async move { host.run().await });
        TestNode {
            leader,
            image,
            images,
            groups,
            host,
        }
    }

    /// Asks until a coordinator has loaded.
    async fn ask(&self, request: Request) -> Answer {
        let asking = async {
            loop {
                match self.groups.ask("g", request.clone()).await {
                    Ok(answer) => return answer,
                    Err(ErrorCode::NotCoordinator | ErrorCode::CoordinatorLoadInProgress) => {
                        tokio::task::yield_now().await;
                    }
                    Err(code) => panic!("{code}"),
                }
            }
        };
        tokio::time::timeout(WAIT_MAX, asking).await.unwrap()
    }

    async fn committed(&self) -> i64 {
        let fetch = FetchRequest {
            group: "g".into(),
            member: None,
            epoch: -1,
            partitions: Some(vec![("t".into(), vec![0])]),
            stability: Default::default(),
            image: Default::default(),
        };
        match self.ask(Request::Fetch(fetch)).await {
            Answer::Fetch(answer) => answer.0[0].1[0].offset.0,
            other => panic!("{other:?}"),
        }
    }

    /// Tells the partition's leader of a new epoch, but not the coordinators.
    async fn lead_in(&mut self, epoch: i32) {
        self.image.replay(&MetadataCommand::ChangePartitionLeader {
            partition: self.leader.id(),
            leader: NODE,
            leader_epoch: LeaderEpoch(epoch),
        });
        let topic = self.image.topic_by_name(OFFSETS_TOPIC).unwrap();
        let assignment = Assignment {
            protection: Default::default(),
            partition: topic.partitions[0].clone(),
            config: config(),
        };
        let log = LogConfig::default();
        self.leader.update(Update { assignment, log }).await;
    }

    fn publish(&self) {
        self.images.send_replace(Arc::new(self.image.clone()));
    }
}

fn commit(offset: i64) -> Request {
    commit_to(TopicId::NONE, offset)
}

fn commit_to(topic_id: TopicId, offset: i64) -> Request {
    Request::Commit(CommitRequest {
        group: "g".into(),
        generation: -1,
        offsets: vec![NewOffset {
            topic: "t".into(),
            topic_id,
            partition: 0,
            offset: Offset(offset),
            leader_epoch: LeaderEpoch::NONE,
            metadata: "".into(),
        }],
        ..CommitRequest::default()
    })
}

fn accepted() -> Answer {
    Answer::Commit(CommitAnswer(vec![ErrorCode::None]))
}

#[test]
fn a_commit_is_neither_answered_nor_visible_before_it_is_in_the_committed_log() {
    System::new().block_on(async {
        let (sender, mut syncs) = unbounded_channel();
        let log = empty_log(&file_system(), 0);
        let node = TestNode::start(log, Arc::new(RecordingSyncer(sender)));
        assert_eq!(node.committed().await, -1);
        let groups = node.groups.clone();
        let answer = actix_rt::spawn(async move { groups.ask("g", commit(5)).await });
        // The record is in the log, but this syncer never syncs it.
        syncs.recv().await.unwrap();
        assert_eq!(node.committed().await, -1);
        assert!(!answer.is_finished());
    });
}

#[test]
fn a_coordinator_starts_only_when_all_records_of_its_log_are_committed() {
    System::new().block_on(async {
        let (sender, mut syncs) = unbounded_channel();
        let log = dirty_log(&file_system(), 0);
        let node = TestNode::start(log, Arc::new(RecordingSyncer(sender)));
        syncs.recv().await.unwrap();
        for _ in 0..100 {
            tokio::task::yield_now().await;
        }
        let answer = node.groups.ask("g", Request::List).await;
        assert_eq!(answer, Err(ErrorCode::CoordinatorLoadInProgress));

        let log = dirty_log(&file_system(), 0);
        let node = TestNode::start(log, pool());
        assert_eq!(node.ask(Request::List).await, Answer::Listed(Vec::new()));
    });
}

/// The topic was deleted and created again while there was no coordinator.
#[test]
fn a_new_coordinator_removes_the_offsets_of_deleted_topics() {
    System::new().block_on(async {
        let mut node = TestNode::start(empty_log(&file_system(), 0), pool());
        let topic = |id| MetadataCommand::CreateTopic {
            name: "t".parse().unwrap(),
            id,
            partitions: vec![vec![NODE]],
            configs: BTreeMap::new(),
        };
        let (former, later) = (TopicId::random(), TopicId::random());
        node.image.replay(&topic(later));
        node.publish();
        assert_eq!(node.ask(commit_to(former, 5)).await, accepted());
        assert_eq!(node.committed().await, 5);

        let stopping = CancellationToken::new();
        let forgetting = forget_deleted_topics(node.groups.clone(), stopping.clone());
        let forgetting = actix_rt::spawn(forgetting);
        node.lead_in(1).await;
        node.publish();
        let forgotten = async {
            while node.committed().await != -1 {
                tokio::task::yield_now().await;
            }
        };
        tokio::time::timeout(WAIT_MAX, forgotten).await.unwrap();

        // Offsets of the present topic stay.
        assert_eq!(node.ask(commit_to(later, 3)).await, accepted());
        let mut loads = node.groups.coordinators().loads();
        loads.borrow_and_update();
        node.lead_in(2).await;
        node.publish();
        loads.changed().await.unwrap();
        assert_eq!(node.committed().await, 3);
        stopping.cancel();
        forgetting.await.unwrap();
    });
}

#[test]
fn requests_wait_in_order_for_the_next_coordinator() {
    System::new().block_on(async {
        let mut node = TestNode::start(empty_log(&file_system(), 0), pool());
        assert_eq!(node.ask(commit(0)).await, accepted());
        // This ends the coordinator. No other can load until the metadata have the new epoch.
        node.lead_in(1).await;
        assert!(node.groups.ask("g", commit(0)).await.is_err());
        let groups = node.groups.clone();
        let commits = (1..=50).map(|offset| {
            let groups = groups.clone();
            actix_rt::spawn(async move { groups.ask("g", commit(offset)).await })
        });
        let commits = Vec::from_iter(commits);
        tokio::task::yield_now().await;
        node.publish();
        for answer in commits {
            assert_eq!(answer.await.unwrap(), Ok(accepted()));
        }
        assert_eq!(node.committed().await, 50);
    });
}

#[test]
fn a_coordinator_of_a_former_epoch_writes_nothing_and_the_next_has_all_committed_offsets() {
    System::new().block_on(async {
        let mut node = TestNode::start(empty_log(&file_system(), 0), pool());
        assert_eq!(node.ask(commit(5)).await, accepted());

        // The partition has a new epoch, of which the coordinator doesn't know yet.
        node.lead_in(1).await;
        let answer = node.groups.ask("g", commit(3)).await;
        assert_eq!(answer, Err(ErrorCode::CoordinatorLoadInProgress));
        node.publish();
        assert_eq!(node.committed().await, 5);
        assert_eq!(node.ask(commit(6)).await, accepted());

        // The node doesn't lead the partition any more.
        node.image = MetadataImage::default();
        node.publish();
        let gone = async {
            while !node.groups.coordinators().partitions().is_empty() {
                tokio::task::yield_now().await;
            }
        };
        tokio::time::timeout(WAIT_MAX, gone).await.unwrap();
    });
}

#[test]
fn a_replaced_coordinator_answers_nothing_while_its_host_is_down() {
    System::new().block_on(async {
        let mut node = TestNode::start(empty_log(&file_system(), 0), pool());
        assert_eq!(node.ask(commit(5)).await, accepted());
        node.host.abort();

        node.lead_in(1).await;
        node.publish();
        let answer = node.groups.ask("g", Request::List).await;
        assert_eq!(answer, Err(ErrorCode::CoordinatorLoadInProgress));

        // Another broker leads the partition.
        node.image = MetadataImage::default();
        node.image.replay(&MetadataCommand::CreateTopic {
            name: OFFSETS_TOPIC.parse().unwrap(),
            id: node.leader.id().topic_id,
            partitions: vec![vec![BrokerId(2)]],
            configs: BTreeMap::new(),
        });
        node.publish();
        let answer = node.groups.ask("g", Request::List).await;
        assert_eq!(answer, Err(ErrorCode::NotCoordinator));
    });
}
