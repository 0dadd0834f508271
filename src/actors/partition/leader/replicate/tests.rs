//! Tests of `replicate`.

use std::path::Path;
use std::time::Instant;

use async_trait::async_trait;
use tokio::sync::Notify;
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};
use uuid::Uuid;

use super::super::tests::{NoChanges, WAIT_MAX, lead_over};
use super::*;
use crate::partition::{FindEpochEnd, PartitionHandle};
use crate::peer::PeerIdentity;
use crate::peer::PushError;
use crate::replication::DataLinks;
use klamm_engine::replica::{Ack, FollowerReplica, PushOutcome, PushedBatch};
use klamm_model::Timestamp;
use klamm_protocol::Segments;
use klamm_record::{Batch, BatchBuilder, Codec, ProducerStamp};
use klamm_storage::fs::{FaultyFs, Io, create_dir_durably};
use klamm_storage::lease::Lease;
use klamm_storage::log::{Cleanup, CompactionConfig, Log, LogConfig, Shutdown};
use klamm_storage::log_marker::LogLocation;

const NOW: Timestamp = Timestamp(1_700_000_000_000);

fn open(fs: &FaultyFs, name: &str) -> Log {
    create_dir_durably(fs, Path::new("/data")).unwrap();
    let compaction = CompactionConfig {
        dirty_millionths_min: 0,
        ..CompactionConfig::default()
    };
    let config = LogConfig {
        segment_bytes: 2_000,
        cleanup: Cleanup::Compact(compaction),
        ..LogConfig::default()
    };
    let home = LogLocation::unmarked(&Path::new("/data").join(name));
    let fs = Arc::new(fs.clone());
    Log::open(fs, &home, config, Shutdown::Unclean, NOW, Lease::none()).unwrap()
}

fn append(log: &mut Log, key: u8, epoch: i32) {
    let mut builder = BatchBuilder::with_capacity(500);
    builder.append(NOW, Some(&[key]), Some(&[key; 300]), &[]);
    let batch = builder.build(Codec::None, ProducerStamp::NONE).unwrap();
    let batch = Batch::parse(batch).unwrap();
    log.append(&[batch], LeaderEpoch(epoch), NOW).unwrap()[0]
        .as_ref()
        .unwrap();
}

fn batches(log: &Log, from: Offset) -> Vec<Batch> {
    let plan = log.plan_read(from, log.end_offset(), 1 << 20, FirstBatch::Always);
    let mut bytes = plan.unwrap().read().unwrap();
    let mut batches = Vec::new();
    while !bytes.is_empty() {
        let size = BatchHeader::decode(&bytes).unwrap().size();
        batches.push(Batch::parse(bytes.split_to(size)).unwrap());
    }
    batches
}

/// Compaction has replaced an epoch's first batches by an empty one, which begins before the follower's end.
#[test]
fn a_follower_truncates_its_log_where_compaction_has_merged_batches_across_its_end() {
    let fs = FaultyFs::new(1);
    let (mut leader, mut follower) = (open(&fs, "leader"), open(&fs, "follower"));
    for offset in 0..30 {
        let (key, epoch) = match offset {
            0..5 => (offset, 0),
            _ => (100, 1),
        };
        append(&mut leader, key, epoch);
        if offset < 8 {
            append(&mut follower, key, epoch);
        }
    }
    let job = leader.begin_sync().unwrap();
    job.run().unwrap();
    leader.complete_sync(job.covers());
    leader.set_high_watermark(leader.end_offset());
    let plan = leader.plan_compaction(NOW, 1 << 16).unwrap().unwrap();
    plan.run(|replacement| leader.replace(replacement)).unwrap();

    let records = batches(&leader, follower.end_offset());
    let begin = records[0].header().base_offset;
    assert_eq!((begin, follower.end_offset()), (Offset(5), Offset(8)));
    let mut push = Push {
        leader_epoch: LeaderEpoch(1),
        offset: follower.end_offset(),
        previous_epoch: LeaderEpoch(1),
        high_watermark: leader.high_watermark(),
        log_start: leader.start_offset(),
        log_end: leader.end_offset(),
    };
    begin_at(&mut push, begin, &LogEpochs(&leader));
    let pushed: Vec<PushedBatch> = records
        .iter()
        .map(|batch| PushedBatch {
            base_offset: batch.header().base_offset,
            next_offset: batch.header().next_offset(),
            leader_epoch: batch.header().leader_epoch,
            may_lack_deletions: batch.header().may_lack_deletions(),
        })
        .collect();
    let mut replica = FollowerReplica::new(LeaderEpoch(1), Offset(0));
    let taken = replica.take(&push, &pushed, &LogEpochs(&follower));
    let PushOutcome::Append {
        truncate_at: cut,
        first_new: from,
        ..
    } = taken
    else {
        panic!("{taken:?}");
    };
    if let Some(cut) = cut {
        follower.truncate_to(cut).unwrap();
    }
    follower.append_replicated(&records[from..], NOW).unwrap();
    assert_eq!(follower.epoch_of(Offset(4)), Some(LeaderEpoch(0)));
    assert_eq!(follower.epoch_of(Offset(5)), Some(LeaderEpoch(1)));
    let same = batches(&follower, Offset(5));
    assert_eq!(same[0].bytes(), records[0].bytes());
}

const FOLLOWER: BrokerId = BrokerId(2);

/// The follower replies that its log is empty.
fn acknowledge_nothing(leader: &PartitionHandle) {
    let from = PeerIdentity {
        node: FOLLOWER,
        incarnation: Incarnation(Uuid::from_u128(1)),
        version: 1,
    };
    let ack = Ack {
        leader_epoch: LeaderEpoch(0),
        written: Offset(0),
        synced: Offset(0),
        log_start: Offset(0),
        high_watermark: None,
    };
    leader.follower_replied(&from, FollowerReply::Ack(ack));
}

#[actix_rt::test]
async fn a_failed_read_for_a_follower_is_retried_with_each_recheck() {
    let fs = FaultyFs::new(1);
    let replicator = Replicator::default();
    let leader = lead_over(&fs, FOLLOWER, Arc::new(NoChanges), replicator);
    let (sender, mut reads) = unbounded_channel();
    fs.before_each_io(move |io| {
        if io == Io::Read {
            let _ = sender.send(());
        }
    });
    fs.fail_reads();
    let begun = Instant::now();
    acknowledge_nothing(&leader);
    // One read after the reply, perhaps one after the leader's sync, and then one with each recheck.
    for _ in 0..5 {
        let read = tokio::time::timeout(WAIT_MAX, reads.recv());
        read.await.unwrap().unwrap();
    }
    assert!(
        begun.elapsed() >= 2 * RECHECK_INTERVAL,
        "it is retried at once"
    );
}

/// Links that are always full, and report each attempt.
struct FullLinks {
    attempts: UnboundedSender<BrokerId>,
    room: Notify,
}

#[async_trait]
impl DataLinks for FullLinks {
    fn push(&self, to: BrokerId, _: PartitionId, _: Segments) -> Result<(), PushError> {
        let _ = self.attempts.send(to);
        Err(PushError::Full)
    }

    async fn room(&self, _: BrokerId, _: PartitionId) {
        self.room.notified().await;
    }
}

#[actix_rt::test]
async fn nothing_is_pushed_to_a_follower_whose_link_is_full_until_it_has_room() {
    let (sender, mut attempts) = unbounded_channel();
    let links = Arc::new(FullLinks {
        attempts: sender,
        room: Notify::new(),
    });
    let replicator = Replicator::over(links.clone());
    let fs = FaultyFs::new(1);
    let leader = lead_over(&fs, FOLLOWER, Arc::new(NoChanges), replicator);
    for _ in 0..3 {
        let attempt = tokio::time::timeout(WAIT_MAX, attempts.recv());
        assert_eq!(attempt.await.unwrap(), Some(FOLLOWER));
        for _ in 0..10 {
            acknowledge_nothing(&leader);
        }
        // Answered after the replies are handled.
        let ask = FindEpochEnd {
            current_leader_epoch: LeaderEpoch::NONE,
            leader_epoch: LeaderEpoch(0),
        };
        leader.find_epoch_end(ask).await.unwrap();
        assert!(attempts.try_recv().is_err(), "retried without room");
        links.room.notify_one();
    }
}
