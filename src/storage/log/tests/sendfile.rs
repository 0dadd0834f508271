//! Sending from real files. These tests need Linux 6.5, and a temporary directory on ext4 or XFS.

use std::io::{IoSlice, Read};
use std::os::fd::AsFd;
use std::os::unix::net::UnixStream;
use std::sync::{Mutex, MutexGuard};

use tempfile::TempDir;

use super::*;
use klamm_model::{DirectIo, lock};
use klamm_platform::platform;

/// A truncation in one test would stop the sends of the others.
static TURN: Mutex<()> = Mutex::new(());

fn real_log() -> (Log, TempDir, MutexGuard<'static, ()>) {
    let dir = tempfile::tempdir().unwrap();
    let mut log = open_real(dir.path());
    log.set_config(LogConfig::default());
    let sizes = [1, 700, 40_000, 3, 2_000, 140_000].into_iter().cycle();
    append(
        &mut log,
        &Vec::from_iter(sizes.take(90).map(|bytes| batch(2, bytes))),
    );
    sync(&mut log);
    (log, dir, lock(&TURN))
}

fn plan(log: &Log, from: i64, bytes_max: usize) -> ReadPlan {
    log.plan_read(
        Offset(from),
        log.end_offset(),
        bytes_max,
        FirstBatch::Always,
    )
    .unwrap()
}

fn verify(plan: &ReadPlan) -> Option<VerifiedBatches> {
    let mut verification = plan
        .verification()
        .expect("this system can send from files");
    if !verification.reuse() {
        verification.run_cached();
    }
    verification.finish()
}

fn assert_covers(verified: &VerifiedBatches, read: &[u8]) {
    let chunks = read.chunks(ChunkChecksum::BYTES);
    assert_eq!(
        (verified.bytes, verified.checksums.len()),
        (read.len(), chunks.len())
    );
    for (checksum, chunk) in verified.checksums.iter().zip(chunks) {
        assert!(checksum.matches(chunk) && !checksum.matches(&chunk[1..]));
    }
}

/// Fills a socket, and returns its other end.
fn send_some(batches: &mut VerifiedBatches) -> UnixStream {
    let (sender, receiver) = UnixStream::pair().unwrap();
    sender.set_nonblocking(true).unwrap();
    // On a busy machine the kernel sometimes miscounts the cached pages, and then nothing is sent.
    for _ in 0..10 {
        if batches.range.send(sender.as_fd()).unwrap() > 0 {
            break;
        }
    }
    receiver
}

fn received(mut socket: UnixStream) -> Vec<u8> {
    let mut bytes = Vec::new();
    socket.read_to_end(&mut bytes).unwrap();
    bytes
}

#[test]
#[ignore = "needs Linux 6.5 with ext4 or XFS"]
fn a_verification_covers_exactly_what_a_read_returns() {
    let (log, _dir, _turn) = real_log();
    for from in (0..180).step_by(7) {
        for bytes_max in [400_000, 1 << 20] {
            log.active.file.evict(0..log.active.size);
            let plan = plan(&log, from, bytes_max);
            let (verified, read) = (verify(&plan).unwrap(), plan.read().unwrap());
            assert_covers(&verified, &read);
            assert_eq!(verified.offsets.start, Offset(from - from % 2));
        }
    }
}

#[test]
#[ignore = "needs Linux 6.5 with ext4 or XFS"]
fn a_damaged_batch_is_never_verified() {
    let (log, _dir, _turn) = real_log();
    let (file, intact) = (&log.active.file, plan(&log, 0, 400_000).read().unwrap());
    for position in (0..200).chain([131_071, 131_072, intact.len() - 1]) {
        let write = |byte| {
            file.write_vectored_at(&[IoSlice::new(&[byte])], position as u64)
                .unwrap()
        };
        write(intact[position] ^ 1);
        assert!(verify(&plan(&log, 0, 400_000)).is_none(), "{position}");
        write(intact[position]);
    }
}

#[test]
#[ignore = "needs Linux 6.5 with ext4 or XFS"]
fn after_a_truncation_a_socket_keeps_what_it_has_and_gets_no_more() {
    let (mut log, _dir, _turn) = real_log();
    let plan = plan(&log, 0, 1 << 20);
    let (expected, mut verified) = (plan.read().unwrap(), verify(&plan).unwrap());
    let socket = send_some(&mut verified);
    log.truncate_to(Offset(2)).unwrap();
    append(&mut log, &[batch(9, 200_000)]);
    let bytes = received(socket);
    assert!(bytes.len() > 4_096 && expected.starts_with(&bytes));
    assert_eq!(received(send_some(&mut verified)).len(), 0);
}

#[test]
#[ignore = "needs Linux 6.5 with ext4 or XFS"]
fn a_socket_keeps_what_it_has_of_a_removed_segment() {
    let (log, dir, _turn) = real_log();
    let sockets = Vec::from_iter((10..180).step_by(12).map(|from| {
        let plan = plan(&log, from, 1 << 20);
        (plan.read().unwrap(), send_some(&mut verify(&plan).unwrap()))
    }));
    drop(log);
    RealFs.remove_dir_all(dir.path()).unwrap();
    for (expected, socket) in sockets {
        let bytes = received(socket);
        assert!(bytes.len() > 4_096 && expected.starts_with(&bytes));
    }
}

#[test]
#[ignore = "needs Linux 6.5 with ext4 or XFS"]
fn pages_that_were_evicted_after_their_verification_are_not_sent() {
    let (log, _dir, _turn) = real_log();
    let mut verified = verify(&plan(&log, 0, 1 << 20)).unwrap();
    log.active.file.evict(0..log.active.size);
    assert_eq!(received(send_some(&mut verified)).len(), 0);
}

/// A log that was written long ago. A consumer's first two reads have just been verified; the second began at the offset.
fn replayed_log() -> (Log, i64, TempDir, MutexGuard<'static, ()>) {
    let (log, dir, turn) = real_log();
    log.active.file.set_modified(Timestamp(1_000)).unwrap();
    let second = verify(&plan(&log, 0, 400_000)).unwrap().offsets.end.0;
    verify(&plan(&log, second, 400_000)).unwrap();
    (log, second, dir, turn)
}

fn is_reused(plan: &ReadPlan) -> bool {
    plan.verification().unwrap().reuse()
}

#[test]
#[ignore = "needs Linux 6.5 with ext4 or XFS"]
fn the_next_reader_of_the_same_batches_reuses_their_verification() {
    let (log, second, _dir, _turn) = replayed_log();
    let plan = plan(&log, second, 400_000);
    // On a busy machine it may have expired.
    let reused = (0..10).find_map(|_| {
        verify(&plan).unwrap();
        let mut verification = plan.verification().unwrap();
        verification.reuse().then(|| verification.finish().unwrap())
    });
    assert_covers(&reused.unwrap(), &plan.read().unwrap());
    assert!(!is_reused(&plan.limited(300_000, FirstBatch::Always)));
}

#[test]
#[ignore = "needs Linux 6.5 with ext4 or XFS"]
fn a_batch_that_is_damaged_after_its_verification_is_verified_again() {
    let (log, _, _dir, _turn) = replayed_log();
    let file = &log.active.file;
    file.write_vectored_at(&[IoSlice::new(b"damage")], 200_000)
        .unwrap();
    // As if the next reader came a while after the write.
    file.set_modified(Timestamp(2_000)).unwrap();
    assert!(verify(&plan(&log, 0, 400_000)).is_none());
}

#[test]
#[ignore = "needs Linux 6.5 with ext4 or XFS"]
fn pages_that_were_evicted_are_verified_again_whichever_read_has_brought_them_back() {
    let (log, second, _dir, _turn) = replayed_log();
    log.active.file.evict(0..log.active.size);
    assert!(!is_reused(&plan(&log, second, 400_000)));
    let another_descriptor = RealFs.open_read_only(&log.active.path).unwrap();
    another_descriptor
        .read_at(&mut vec![0; 1 << 20], 0)
        .unwrap();
    assert!(!is_reused(&plan(&log, second, 400_000)));
}

/// A log of 50 MB that may drop behind its readers. None of it is cached.
fn cold_log() -> (Log, TempDir, MutexGuard<'static, ()>) {
    let (mut log, dir, turn) = real_log();
    append(&mut log, &vec![batch(1, 500_000); 90]);
    sync(&mut log);
    log.set_config(LogConfig {
        direct_io: DirectIo::Auto,
        ..LogConfig::default()
    });
    log.active.file.evict(0..log.active.size);
    (log, dir, turn)
}

/// Reads a log as a consumer does, and returns whether its first 4 MiB are mostly cached afterwards.
fn stays_cached_after_a_read(log: &Log) -> bool {
    let mut from = Offset(0);
    while from < log.end_offset() {
        let plan = plan(log, from.0, 1 << 20);
        if let Some(evict) = plan.drop_behind() {
            evict();
        }
        from = verify(&plan).unwrap().offsets.end;
    }
    let file = log.active.file.sendable_below(0).unwrap();
    platform().cached_bytes(file, 0..4 << 20).unwrap() > 2 << 20
}

#[test]
#[ignore = "needs Linux 6.5 with ext4 or XFS"]
fn records_from_the_disk_stay_cached_once_a_second_consumer_wants_them() {
    let (log, _dir, _turn) = cold_log();
    assert!(!stays_cached_after_a_read(&log));
    assert!(stays_cached_after_a_read(&log));
}

#[test]
#[ignore = "needs Linux 6.5 with ext4 or XFS"]
fn a_consumer_of_cached_records_drops_none() {
    let (log, _dir, _turn) = cold_log();
    plan(&log, 0, 64 << 20).read().unwrap();
    assert!(stays_cached_after_a_read(&log));
}

#[test]
#[ignore = "needs Linux 6.5 with ext4 or XFS"]
fn verified_pages_are_not_dropped_before_they_are_sent() {
    let (log, _dir, _turn) = cold_log();
    let _unsent = verify(&plan(&log, 0, 1 << 20)).unwrap();
    assert!(stays_cached_after_a_read(&log));
}
