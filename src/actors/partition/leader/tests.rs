//! Tests of the leader, and helpers that start one for other tests.

mod barrier;
mod closing;
mod direct;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Mutex;
use std::time::Duration;

use async_trait::async_trait;
use futures_util::future::join_all;
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};
use uuid::Uuid;

use self::barrier::Barrier;
use super::isr::Metadata;
use super::*;
use crate::exit_guard::ExitGuard;
use crate::partition::{
    AppendItem, AppendKey, AppendReceipt, AppendReplies, AppendResult, Closing, CorruptionReporter,
    EpochEnd, FindEpochEnd, FindOffset, HandleFactory, LogKeeperSettings, LogLeases, LogWorkers,
    PartitionHandle, Tiering,
};
use crate::status::Registry;
use klamm_engine::metadata::change::{Change, Decided};
use klamm_engine::metadata::{
    BrokerDefaults, BrokerState, MetadataCommand, MetadataImage, Partition, TopicConfig,
};
use klamm_engine::replica::{Acks, CommitRule};
use klamm_model::{
    Incarnation, Isolation, LeaderEpoch, Now, Offset, PartitionId, SettledClock, Timestamp,
    TopicId, Uptime,
};
use klamm_protocol::list_offsets::{EARLIEST_TIMESTAMP, LATEST_TIMESTAMP, MAX_TIMESTAMP};
use klamm_record::{Batch, BatchBuilder, Codec, ProducerStamp};
use klamm_storage::cleaner::{Cleaner, CleanerSettings};
use klamm_storage::fs::{FaultyFs, Io, create_dir_durably};
use klamm_storage::lease::Lease;
use klamm_storage::log::{Log, LogConfig, Shutdown, SyncJob};
use klamm_storage::log_marker::LogLocation;
use klamm_storage::syncer::{AbortProcess, SyncDone, SyncPool, Syncer};

/// How long a test waits before it fails.
pub(super) const WAIT_MAX: Duration = Duration::from_secs(10);

/// Leaders that share an arbiter.
const LEADERS: i32 = 4;

/// More than any test sends at once, so that no leader refuses a message as overloaded.
const MAILBOX_CAPACITY: usize = 64;

pub(crate) const NODE: BrokerId = BrokerId(1);
const NOW: Timestamp = Timestamp(1);

fn batch() -> Batch {
    let mut builder = BatchBuilder::with_capacity(100);
    builder.append(NOW, None, Some(b"value"), &[]);
    let batch = builder.build(Codec::None, ProducerStamp::NONE).unwrap();
    Batch::parse(batch).unwrap()
}

/// Opens a log, which is empty unless the file system has it already.
pub(crate) fn empty_log(fs: &FaultyFs, number: i32) -> Log {
    let home = LogLocation::unmarked(&PathBuf::from(format!("/logs/{number}")));
    let file_system = Arc::new(fs.clone());
    let config = LogConfig::default();
    let lease = Lease::none();
    Log::open(file_system, &home, config, Shutdown::Clean, NOW, lease).unwrap()
}

/// A log with one record, which isn't synced.
pub(crate) fn dirty_log(fs: &FaultyFs, number: i32) -> Log {
    let mut log = empty_log(fs, number);
    let appended = log.append(&[batch()], LeaderEpoch(0), NOW).unwrap();
    assert!(appended[0].is_ok());
    log
}

/// The metadata after this incarnation of the broker has registered.
pub(super) fn registered(image: &MetadataImage, id: BrokerId, incarnation: u128) -> MetadataImage {
    let mut image = image.clone();
    image.replay(&MetadataCommand::RegisterBroker {
        id,
        incarnation: Incarnation(Uuid::from_u128(incarnation)),
        endpoints: Vec::new(),
        rack: None,
        state: BrokerState::Unfenced,
        metadata_version_max: None,
    });
    image
}

/// For leaders that have no follower which could join the ISR.
pub(super) struct NoChanges;

#[async_trait]
impl Metadata for NoChanges {
    fn image(&self) -> Arc<MetadataImage> {
        Arc::default()
    }

    async fn change(&self, change: Change) -> Decided {
        panic!("unexpected change: {change:?}")
    }
}

/// Starts a leader that commits synced records and writes no checkpoint during the test.
fn lead(log: Log, number: i32) -> PartitionHandle {
    let syncer = Arc::new(SyncPool::start(1, Arc::new(AbortProcess)).unwrap());
    lead_by(CommitRule::Synced, WAIT_MAX, syncer, log, number)
}

pub(crate) fn lead_by(
    commit_rule: CommitRule,
    checkpoint_interval: Duration,
    syncer: Arc<dyn Syncer>,
    log: Log,
    number: i32,
) -> PartitionHandle {
    let keep = LogKeeperSettings {
        commit_rule,
        checkpoint_interval,
        retention_interval: WAIT_MAX,
    };
    let (metadata, replicator) = (Arc::new(NoChanges), Replicator::default());
    lead_among(&[NODE], metadata, replicator, keep, syncer, log, number)
}

/// Starts the leader of two replicas. Its log has one record.
pub(super) fn lead_beside(other: BrokerId, metadata: Arc<dyn Metadata>) -> PartitionHandle {
    lead_over(&FaultyFs::new(1), other, metadata, Replicator::default())
}

/// The same with a given disk and given links.
pub(super) fn lead_over(
    fs: &FaultyFs,
    other: BrokerId,
    metadata: Arc<dyn Metadata>,
    replicator: Replicator,
) -> PartitionHandle {
    create_dir_durably(fs, "/logs".as_ref()).unwrap();
    let keep = LogKeeperSettings {
        commit_rule: CommitRule::Synced,
        checkpoint_interval: WAIT_MAX,
        retention_interval: WAIT_MAX,
    };
    let syncer = Arc::new(SyncPool::start(1, Arc::new(AbortProcess)).unwrap());
    let log = dirty_log(fs, 0);
    let replicas = [NODE, other];
    lead_among(&replicas, metadata, replicator, keep, syncer, log, 0)
}

/// Only the leader is in sync.
fn assignment(replicas: &[BrokerId], leader_epoch: LeaderEpoch) -> Assignment {
    let partition = Partition {
        replicas: replicas.into(),
        leader: NODE,
        leader_epoch,
        isr: [NODE].into(),
        eligible_leaders: Default::default(),
        partition_epoch: Default::default(),
        last_known_leader: BrokerId::NONE,
        outage: Default::default(),
        is_pinned: false,
        adding_replicas: Default::default(),
        removing_replicas: Default::default(),
    };
    let defaults = BrokerDefaults::new([] as [(&str, String); 0]).unwrap();
    Assignment {
        protection: Default::default(),
        partition,
        config: Arc::new(TopicConfig::resolve(&BTreeMap::new(), &defaults)),
    }
}

/// Starts the leader of several replicas. No other is in sync.
fn lead_among(
    replicas: &[BrokerId],
    metadata: Arc<dyn Metadata>,
    replicator: Replicator,
    keep: LogKeeperSettings,
    syncer: Arc<dyn Syncer>,
    log: Log,
    number: i32,
) -> PartitionHandle {
    let id = PartitionId {
        topic_id: TopicId::random(),
        partition: number,
    };
    let factory = HandleFactory {
        mailbox_capacity: MAILBOX_CAPACITY,
        registry: Registry::default(),
        leases: LogLeases::default(),
        partitions: Default::default(),
        alarm: Arc::new(|_| ()),
    };
    let handle = factory.handle(id, &"orders".parse().unwrap());
    let assignment = assignment(replicas, LeaderEpoch(0));
    let workers = LogWorkers {
        syncer,
        cleaner: Arc::new(
            Cleaner::start(CleanerSettings {
                backoff: WAIT_MAX,
                ..Default::default()
            })
            .unwrap(),
        ),
    };
    let replica = handle.replica_context(ExitGuard::new(|| ()), CorruptionReporter::new(|_| ()));
    let keeper = LogKeeper::new(
        log,
        Tiering::new(&replica, metadata.clone(), assignment.config.clone(), false),
        keep,
        SettledClock::new(Now::read()),
        workers,
        handle.status().clone(),
    );
    let leader = PartitionLeader::new(
        keeper,
        &assignment,
        replicator,
        IsrProposer::new(metadata, WAIT_MAX),
        ReplicaSelector::Leader,
        replica,
    );
    handle.lead(leader, &Arbiter::current());
    handle
}

fn leaders(fs: &FaultyFs) -> Vec<PartitionHandle> {
    create_dir_durably(fs, "/logs".as_ref()).unwrap();
    (0..LEADERS).map(|n| lead(dirty_log(fs, n), n)).collect()
}

fn synced(mut log: Log) -> Log {
    let sync = log.begin_sync().unwrap();
    sync.run().unwrap();
    log.complete_sync(sync.covers());
    log
}

#[actix_rt::test]
async fn the_logs_of_one_arbiter_are_closed_at_the_same_time() {
    let fs = FaultyFs::new(1);
    let leaders = leaders(&fs);
    Barrier::install(&fs, Io::Sync);
    let close = |leader: PartitionHandle| leader.close(Closing::Keep);
    for closed in join_all(leaders.into_iter().map(close)).await {
        closed.unwrap();
    }
}

#[actix_rt::test]
async fn a_lookup_by_timestamp_does_not_block_the_arbiter() {
    for timestamp in [MAX_TIMESTAMP, Timestamp(1)] {
        let fs = FaultyFs::new(1);
        create_dir_durably(&fs, "/logs".as_ref()).unwrap();
        let leaders = (0..LEADERS).map(|n| lead(synced(dirty_log(&fs, n)), n));
        let leaders: Vec<_> = leaders.collect();
        Barrier::install(&fs, Io::Read);
        let find = |leader: &PartitionHandle| {
            let leader = leader.clone();
            let ask = FindOffset {
                current_leader_epoch: LeaderEpoch::NONE,
                timestamp,
                isolation: Isolation::ReadUncommitted,
            };
            async move { leader.find_offset(ask).await }
        };
        for found in join_all(leaders.iter().map(find)).await {
            assert_eq!(found.unwrap().offset, Offset(0));
        }
    }
}

/// Forwards the results of appends.
struct Results(UnboundedSender<AppendResult>);

impl AppendReplies for Results {
    fn deliver(&self, results: Vec<(AppendKey, AppendResult)>) {
        for (_, result) in results {
            self.0.send(result).unwrap();
        }
    }
}

/// Appends a batch with acks=all, and waits until it is committed.
async fn append(leader: &PartitionHandle) -> AppendReceipt {
    try_append(leader).await.unwrap()
}

async fn try_append(leader: &PartitionHandle) -> AppendResult {
    append_with(leader, batch(), Acks::All, None).await
}

async fn append_with(
    leader: &PartitionHandle,
    batch: Batch,
    acks: Acks,
    verifier: Option<Arc<dyn TransactionVerifier>>,
) -> AppendResult {
    let (sender, mut results) = unbounded_channel();
    leader.append(vec![AppendItem {
        acks,
        verifier,
        ..item(batch, &sender)
    }]);
    results.recv().await.unwrap()
}

fn item(batch: Batch, results: &UnboundedSender<AppendResult>) -> AppendItem {
    AppendItem {
        batch,
        acks: Acks::All,
        leader_epoch: LeaderEpoch::NONE,
        expected_offset: Offset::NONE,
        needs_known_producer: false,
        verifier: None,
        deadline: Uptime::NEVER,
        ticket: AppendTicket::new(Arc::new(Results(results.clone())), AppendKey::default()),
    }
}

#[actix_rt::test]
async fn a_sync_that_fails_for_lack_of_file_descriptors_is_retried() {
    let fs = FaultyFs::new(1);
    create_dir_durably(&fs, "/logs".as_ref()).unwrap();
    let log = dirty_log(&fs, 0);
    fs.fail_opens(true);
    let leader = lead(log, 0);
    let refused = try_append(&leader).await.unwrap_err();
    assert_eq!(
        refused.refusal.code,
        ErrorCode::KafkaStorageError,
        "{refused:?}"
    );
    fs.fail_opens(false);
    assert_eq!(append(&leader).await.base_offset, Offset(2));
}

/// Forwards the jobs instead of carrying them out.
pub(crate) struct RecordingSyncer(pub UnboundedSender<SyncJob>);

impl Syncer for RecordingSyncer {
    fn submit(&self, job: SyncJob, _: SyncDone) {
        self.0.send(job).unwrap();
    }
}

#[actix_rt::test]
async fn with_the_written_commit_rule_only_checkpoints_sync() {
    let fs = FaultyFs::new(1);
    create_dir_durably(&fs, "/logs".as_ref()).unwrap();
    let (sender, mut syncs) = unbounded_channel();
    let syncer = Arc::new(RecordingSyncer(sender));
    let lead = |checkpoint_interval, number| {
        let log = dirty_log(&fs, number);
        let syncer = syncer.clone();
        lead_by(
            CommitRule::Written,
            checkpoint_interval,
            syncer,
            log,
            number,
        )
    };

    let leader = lead(WAIT_MAX, 0);
    for offset in 1..10 {
        assert_eq!(append(&leader).await.base_offset, Offset(offset));
    }
    assert!(syncs.try_recv().is_err(), "an append has caused a sync");

    let leader = lead(Duration::from_millis(1), 1);
    append(&leader).await;
    let sync = tokio::time::timeout(WAIT_MAX, syncs.recv()).await;
    assert!(sync.unwrap().is_some());
}

/// Carries out the jobs when the test releases them.
#[derive(Default)]
struct DelayedSyncer(Mutex<Vec<(SyncJob, SyncDone)>>);

impl DelayedSyncer {
    fn release(&self) {
        for (job, done) in self.0.lock().unwrap().drain(..) {
            job.run().unwrap();
            done(Ok(job.covers()));
        }
    }
}

impl Syncer for DelayedSyncer {
    fn submit(&self, job: SyncJob, done: SyncDone) {
        self.0.lock().unwrap().push((job, done));
    }
}

#[actix_rt::test]
async fn a_new_leader_answers_no_question_about_the_end_before_it_knows_the_high_watermark() {
    let fs = FaultyFs::new(1);
    create_dir_durably(&fs, "/logs".as_ref()).unwrap();
    let syncer = Arc::new(DelayedSyncer::default());
    let log = dirty_log(&fs, 0);
    let leader = lead_by(CommitRule::Synced, WAIT_MAX, syncer.clone(), log, 0);
    let find = async |timestamp| {
        let ask = FindOffset {
            current_leader_epoch: LeaderEpoch::NONE,
            timestamp,
            isolation: Isolation::ReadUncommitted,
        };
        let found = leader.find_offset(ask).await;
        found
            .map(|found| found.offset)
            .map_err(|refusal| refusal.code)
    };
    let of_the_end = [LATEST_TIMESTAMP, MAX_TIMESTAMP, NOW];
    for timestamp in of_the_end {
        let found = find(timestamp).await;
        assert_eq!(found, Err(ErrorCode::OffsetNotAvailable), "{timestamp}");
    }
    assert_eq!(find(EARLIEST_TIMESTAMP).await, Ok(Offset(0)));
    for before in [Offset::NONE, Offset(1)] {
        let refusal = leader.delete_records(DeleteRecords { before }).await.err();
        assert_eq!(
            refusal.map(|it| it.code),
            Some(ErrorCode::LeaderNotAvailable)
        );
    }

    syncer.release();
    let mut found = Vec::new();
    for timestamp in of_the_end {
        found.push(find(timestamp).await);
    }
    assert_eq!(found, [Ok(Offset(1)), Ok(Offset(0)), Ok(Offset(0))]);
}

#[actix_rt::test]
async fn an_emptied_log_still_has_the_end_of_earlier_epochs() {
    let fs = FaultyFs::new(1);
    create_dir_durably(&fs, "/logs".as_ref()).unwrap();
    let mut log = synced(dirty_log(&fs, 0));
    log.set_high_watermark(Offset(1));
    log.delete_records_before(Offset(1)).unwrap().run().unwrap();
    log.begin_close().unwrap().run().unwrap();
    drop(log);
    let leader = lead(empty_log(&fs, 0), 0);
    let assignment = assignment(&[NODE], LeaderEpoch(2));
    let log = LogConfig::default();
    leader.update(Update { assignment, log }).await;

    let ask = FindEpochEnd {
        current_leader_epoch: LeaderEpoch(2),
        leader_epoch: LeaderEpoch(0),
    };
    let expected = EpochEnd {
        leader_epoch: LeaderEpoch(0),
        end_offset: Offset(1),
    };
    assert_eq!(leader.find_epoch_end(ask).await.unwrap(), Some(expected));
}
