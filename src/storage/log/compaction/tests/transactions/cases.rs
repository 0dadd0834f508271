//! Single rules.

use super::*;
use crate::checkpoint::CHECKPOINT_FILE;
use crate::fs::read_all;
use Outcome::{Abort, Commit};

fn keys_in(replica: &Replica) -> Vec<u64> {
    let batches = replica.batches().into_iter();
    let batches = batches.filter(|batch| !batch.header().attributes.is_control());
    let mut keys = Vec::new();
    for batch in batches {
        for record in &batch.records(1 << 20).unwrap() {
            let key = record.unwrap().key.unwrap();
            keys.push(u64::from_be_bytes(key.try_into().unwrap()));
        }
    }
    keys
}

#[test]
fn aborted_records_go_and_only_committed_ones_supersede() {
    let mut leader = Leader::new(1);
    leader.send(None, &[1, 2, 3]);
    leader.send(Some(1), &[1]);
    leader.send(Some(2), &[2]);
    leader.end(1, Abort);
    leader.end(2, Commit);
    leader.seal();
    leader.send(Some(3), &[3]);
    leader.compact_after(0);
    assert_eq!(keys_in(&leader.replica), [1, 3, 2, 3, KEYS]);
    assert!(leader.replica.log.aborted_transactions().is_empty());
    leader.check_all(&leader.replica);
}

#[test]
fn a_transaction_supersedes_nothing_before_its_marker_is_committed_and_on_disk() {
    let halves: [fn(&mut Log); 2] = [sync, |log| log.set_high_watermark(Offset(3))];
    for half in halves {
        let mut leader = Leader::new(1);
        leader.send(None, &[1]);
        leader.send(Some(1), &[1]);
        leader.seal();
        leader.end(1, Commit);
        half(&mut leader.replica.log);
        leader.replica.compact_after(0);
        assert_eq!(keys_in(&leader.replica), [1, 1]);
        leader.replica.commit();
        leader.replica.compact_after(0);
        assert_eq!(keys_in(&leader.replica), [1]);
    }
}

/// Forty transactions of one producer. Only the first and the last one leave a record.
fn with_old_markers() -> Leader {
    let mut leader = Leader::new(1);
    for n in 0..40 {
        leader.send(Some(2), &[u64::from(n > 0)]);
        leader.end(2, if n % 3 == 1 { Abort } else { Commit });
    }
    leader.end(2, Abort);
    leader
}

#[test]
fn markers_go_after_their_batches_and_the_retention_time() {
    let mut leader = with_old_markers();
    for (periods, markers) in [(0, 41), (0, 41), (1, 3), (2, 3)] {
        leader.compact_after(periods);
        assert_eq!(leader.replica.markers(), markers, "after {periods}");
        leader.check_all(&leader.replica);
    }
    let mut follower = Replica::new(2);
    follower.catch_up(&leader.replica.log);
    assert_eq!(follower.log.producer_epoch(2), Some(41));
    leader.check_all(&follower);
    // The last marker goes with its producer.
    (leader.replica.log.producers).expire(Timestamp(NOW.0 + 1), 1);
    leader.compact_after(3);
    assert_eq!(leader.replica.markers(), 2);
}

#[test]
fn markers_stay_for_a_replica_that_is_behind_and_without_a_checkpoint() {
    let later = Timestamp(NOW.0 + 2 * RETENTION_MS);
    let mut leader = with_old_markers();
    let compact = |leader: &mut Leader, now, change: fn(&mut Compaction)| {
        leader.send(None, &[KEYS]);
        leader.seal();
        let log = &mut leader.replica.log;
        let mut compaction = log.plan_compaction(now, MAP_BYTES).unwrap().unwrap();
        change(&mut compaction);
        let compacted = compaction.run(|replacement| log.replace(replacement));
        log.complete_compaction(&compacted.unwrap());
        leader.replica.markers()
    };
    assert_eq!(compact(&mut leader, NOW, |_| ()), 41);
    assert_eq!(compact(&mut leader, later, |_| ()), 41);
    leader.replica.log.checkpoint().run().unwrap();
    let for_an_empty_replica = |it: &mut Compaction| it.keep_deletions_from(Offset::ZERO);
    assert_eq!(compact(&mut leader, later, for_an_empty_replica), 41);
    assert_eq!(compact(&mut leader, later, |_| ()), 3);
}

#[test]
fn a_follower_keeps_its_marker_where_the_leader_has_an_empty_batch() {
    let mut leader = Leader::new(1);
    leader.send(Some(1), &[1]);
    leader.send(None, &[2]);
    leader.end(1, Abort);
    leader.end(1, Abort);
    leader.send(None, &[KEYS]);
    leader.seal();
    let mut follower = Replica::new(2);
    follower.catch_up(&leader.replica.log);
    (leader.replica.log.producers).expire(Timestamp(NOW.0 + 1), 1);
    (0..3).for_each(|periods| leader.compact_after(periods));
    assert_eq!(leader.replica.markers(), 0);
    follower.catch_up(&leader.replica.log);
    assert_eq!(follower.markers(), 2);
    leader.check_all(&follower);
}

#[test]
fn an_old_snapshot_does_not_bring_back_a_transaction_whose_marker_is_gone() {
    for loses_checkpoint in [false, true] {
        let mut leader = Leader::new(1);
        leader.send(Some(2), &[1]);
        leader.send(None, &[2]);
        leader.seal();
        let old = leader.replica.snapshots().remove(0);
        let bytes = read_all(&leader.replica.fs, &old).unwrap();
        leader.end(2, Abort);
        leader.send(Some(2), &[3]);
        leader.end(2, Commit);
        (0..3).for_each(|periods| leader.compact_after(periods));
        assert_eq!(leader.replica.markers(), 1);
        let fs = leader.replica.fs.clone();
        (leader.replica.snapshots().iter()).for_each(|path| drop(fs.remove(path).unwrap()));
        crate::fs::replace_unsynced(&fs, &old, &bytes).unwrap();
        if loses_checkpoint {
            fs.remove(&Path::new(DIR).join(CHECKPOINT_FILE)).unwrap();
        }
        leader.replica = Replica::on(fs.restart());
        leader.replica.commit();
        // Otherwise the commit marker would end it.
        leader.replica.log.truncate_to(Offset(4)).unwrap();
        leader.entries.truncate(4);
        assert_eq!(leader.replica.log.last_stable_offset(), Offset(3));
    }
}

#[test]
fn an_aborted_transaction_whose_marker_is_gone_hides_nothing_after_a_restart() {
    let mut leader = Leader::new(1);
    for outcome in [Abort, Commit] {
        leader.send(Some(2), &[1]);
        leader.end(2, outcome);
    }
    leader.seal();
    // No segments are merged, so the snapshot with the aborted transaction stays.
    leader.replica.log.config.segment_bytes = 100;
    (0..3).for_each(|periods| leader.compact_after(periods));
    assert_eq!(leader.replica.markers(), 1);
    leader.replica = Replica::on(leader.replica.fs.restart());
    leader.check_all(&leader.replica);
}

#[test]
fn a_lost_snapshot_costs_one_replay_and_no_aborted_transaction() {
    let mut leader = Leader::new(1);
    for key in 0..30 {
        leader.send(Some(1), &[key]);
        leader.end(1, Abort);
        leader.replica.commit();
    }
    leader.seal();
    leader.replica.log.checkpoint().run().unwrap();
    let aborted = leader.replica.log.aborted_transactions().clone();
    let snapshots = leader.replica.snapshots();
    let size_of = |path| read_all(&leader.replica.fs, path).unwrap().len();
    assert!(size_of(&snapshots[snapshots.len() - 2]) < size_of(&snapshots[3]) + 64);
    for lost in &snapshots {
        leader.replica.fs.remove(lost).unwrap();
        leader.replica = Replica::on(leader.replica.fs.restart());
        assert_eq!(*leader.replica.log.aborted_transactions(), aborted);
        assert_eq!(leader.replica.snapshots(), snapshots);
    }
}

#[test]
fn aborted_transactions_return_with_records_whose_deletion_was_lost() {
    let mut leader = Leader::new(1);
    leader.send(Some(1), &[1]);
    leader.end(1, Abort);
    leader.replica.commit();
    drop(leader.replica.log.delete_records_before(Offset(2)).unwrap());
    assert!(leader.replica.log.aborted_transactions().is_empty());
    leader.seal();
    leader.replica = Replica::on(leader.replica.fs.restart());
    leader.replica.commit();
    assert_eq!(leader.replica.log.start_offset(), Offset(0));
    assert_eq!(leader.replica.read_committed(Offset(0), 1 << 20), []);
}
