//! Checkpoints that are written together, or not at all because nothing has changed.

use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use super::*;
use crate::checkpoint::{CHECKPOINT_FILE, CheckpointJob, LoadedCheckpoint, write_together};
use crate::fs::Io;

const LOGS: usize = 3;

fn location_of(n: usize) -> LogLocation {
    LogLocation {
        dir: format!("{DIR}{n}").into(),
        marker: LogMarker::at(format!("{MARKER}{n}").into()),
    }
}

fn open_all(fs: &FaultyFs) -> Vec<Log> {
    make_parent(fs);
    let open = |n| {
        Log::open(
            Arc::new(fs.clone()),
            &location_of(n),
            config(),
            Shutdown::Unclean,
            NOW,
            Lease::none(),
        )
    };
    (0..LOGS).map(|n| open(n).unwrap()).collect()
}

/// New logs with a record each, their first syncs, and the checkpoints of those.
fn first_syncs(fs: &FaultyFs) -> (Vec<SyncJob>, Vec<CheckpointJob>) {
    let begin = |mut log: Log| {
        append(&mut log, &[batch(1, 100)]);
        let job = log.begin_sync().unwrap();
        let checkpoint = job.first_checkpoint().unwrap();
        (job, checkpoint)
    };
    open_all(fs).into_iter().map(begin).unzip()
}

fn stored_checkpoint(fs: &FaultyFs, dir: &Path) -> LoadedCheckpoint {
    LogCheckpoint::load(fs, dir).unwrap()
}

#[test]
fn new_logs_share_three_syncs_and_sync_only_their_records_separately() {
    let fs = FaultyFs::new(1);
    let (jobs, checkpoints) = first_syncs(&fs);
    let before = fs.syncs();
    write_together(&checkpoints).unwrap();
    assert!(checkpoints.iter().all(CheckpointJob::is_done));
    jobs.iter().for_each(|job| job.run().unwrap());
    assert_eq!(fs.syncs() - before, 3 + LOGS as u64);
}

#[test]
fn a_power_loss_or_an_error_at_any_step_loses_no_acknowledged_log() {
    for seed in 0..1_000 {
        let fs = FaultyFs::new(seed);
        let (jobs, checkpoints) = first_syncs(&fs);
        let step = fs.operations() + seed % 25;
        match seed % 4 {
            0 => fs.fail_at(step),
            _ => fs.lose_power_at(step),
        }
        let _ = write_together(&checkpoints);
        let acknowledged = Vec::from_iter(jobs.iter().map(|job| job.run().is_ok()));

        let fs = fs.crash();
        for (n, is_acknowledged) in acknowledged.iter().enumerate() {
            let LogLocation { dir, marker } = location_of(n);
            let has_marker = !marker.is_missing(&fs).unwrap();
            assert!(has_marker || !is_acknowledged, "seed {seed}");
            match stored_checkpoint(&fs, &dir) {
                LoadedCheckpoint::Found(_) => {}
                LoadedCheckpoint::Missing if !has_marker => {}
                other => panic!("seed {seed}: {other:?}"),
            }
        }
        for (log, is_acknowledged) in open_all(&fs).iter().zip(acknowledged) {
            assert!(
                log.end_offset() == Offset(1) || !is_acknowledged,
                "seed {seed}"
            );
        }
    }
}

#[test]
fn after_a_write_error_no_checkpoint_counts_as_written_and_no_file_remains() {
    let fs = FaultyFs::new(1);
    let (_, checkpoints) = first_syncs(&fs);
    fs.fail_syncs();
    write_together(&checkpoints).unwrap_err();
    assert!(!checkpoints.iter().any(CheckpointJob::is_done));
    assert_eq!(
        fs.list(&location_of(0).dir).unwrap(),
        ["00000000000000000000.log"]
    );
}

fn two_checkpoints(fs: &FaultyFs) -> [CheckpointJob; 2] {
    let mut log = open(fs, config()).unwrap();
    [(); 2].map(|()| {
        append(&mut log, &[batch(1, 100)]);
        sync(&mut log);
        log.checkpoint()
    })
}

#[test]
fn an_older_checkpoint_never_replaces_a_newer_one() {
    let fs = FaultyFs::new(1);
    let jobs = two_checkpoints(&fs);
    let newer = LoadedCheckpoint::Found(jobs[1].checkpoint.clone());
    for batch in [&jobs[..], &jobs[..1]] {
        write_together(batch).unwrap();
        assert_eq!(stored_checkpoint(&fs, DIR.as_ref()), newer);
    }
}

#[test]
fn closing_writes_the_same_checkpoint_again_only_if_it_is_damaged() {
    for is_damaged in [false, true] {
        let fs = FaultyFs::new(1);
        let mut log = open(&fs, config()).unwrap();
        append(&mut log, &[batch(1, 100)]);
        sync(&mut log);
        log.checkpoint().run().unwrap();
        let (expected, before) = (stored_checkpoint(&fs, DIR.as_ref()), fs.syncs());
        if is_damaged {
            fs.flip_bit(&Path::new(DIR).join(CHECKPOINT_FILE), 30, 1);
        }
        log.close().unwrap();
        assert_eq!(fs.syncs() > before, is_damaged);
        assert_eq!(stored_checkpoint(&fs.crash(), DIR.as_ref()), expected);
    }
}

#[test]
fn a_log_can_write_another_checkpoint_while_its_batch_is_synced() {
    for (batched, own, at_sync) in [(0, 1, 0), (0, 1, 1), (1, 0, 0), (1, 0, 1)] {
        let fs = FaultyFs::new(1);
        let jobs = two_checkpoints(&fs);
        let (own, syncs) = (jobs[own].clone(), AtomicUsize::new(0));
        fs.before_each_io(move |io| {
            if io == Io::Sync && syncs.fetch_add(1, Relaxed) == at_sync {
                own.run().unwrap();
            }
        });
        write_together(&jobs[batched..=batched]).unwrap();
        jobs[batched].run().unwrap();
        let newer = LoadedCheckpoint::Found(jobs[1].checkpoint.clone());
        assert_eq!(stored_checkpoint(&fs.crash(), DIR.as_ref()), newer);
    }
}
