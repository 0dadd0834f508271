//! Transactional batches and markers, as the leader appends them.

use super::super::producer_state::PRODUCERS_MAX;
use super::*;
use klamm_model::TransactionVersion::{self, V1, V2};
use klamm_model::{ErrorCode, Marker, Outcome, ProducerIdentity};

const PRODUCER: i64 = 7;

fn identity(epoch: i16) -> ProducerIdentity {
    let id = PRODUCER;
    ProducerIdentity { id, epoch }
}

/// Appends a transactional batch of one record, and returns its offset.
fn send(log: &mut Log, epoch: i16, sequence: i32) -> Result<i64, ErrorCode> {
    let stamp = ProducerStamp {
        producer_epoch: epoch,
        ..stamp(PRODUCER, sequence)
    };
    let mut builder = BatchBuilder::default();
    builder.append(NOW, None, Some(b"v"), &[]);
    let batch = Batch::parse(builder.build_transactional(Codec::None, stamp).unwrap());
    let appended = log.append(&[batch.unwrap()], EPOCH, NOW).unwrap().remove(0);
    appended.map(|at| at.base_offset.0).map_err(|e| e.code())
}

fn abort_marker(epoch: i16) -> Marker {
    Marker {
        producer: identity(epoch),
        outcome: Outcome::Abort,
        coordinator_epoch: 4,
    }
}

/// Appends an abort marker, and returns the offset after it.
fn abort(log: &mut Log, epoch: i16, version: TransactionVersion) -> Result<i64, ErrorCode> {
    let appended = log.append_marker(&abort_marker(epoch), version, EPOCH, NOW);
    let appended = appended.unwrap();
    appended.map(|at| at.next_offset.0).map_err(|e| e.code())
}

#[test]
fn a_marker_ends_a_transaction_once_in_any_topic() {
    for timestamp_type in [TimestampType::CreateTime, TimestampType::LogAppendTime] {
        let fs = FaultyFs::new(1);
        let config = LogConfig {
            timestamp_type,
            // Enough for the batches, but not for a marker.
            segment_bytes: 70,
            ..config()
        };
        let mut log = open(&fs, config.clone()).unwrap();
        assert_eq!(send(&mut log, 0, 0), Ok(0));
        assert!(log.has_open_transaction(identity(0)) && !log.has_open_transaction(identity(1)));
        assert_eq!(abort(&mut log, 1, V2), Ok(2));
        sync(&mut log);
        drop(log);
        let mut log = open(&fs.crash(), config).unwrap();
        assert_eq!(abort(&mut log, 1, V2), Ok(2));
        assert_eq!(log.producer_epoch(PRODUCER), Some(1));
        assert_eq!(log.coordinator_epoch(PRODUCER), Some(4));
        assert_eq!(send(&mut log, 0, 1), Err(ErrorCode::InvalidProducerEpoch));
        assert_eq!(send(&mut log, 1, 0), Ok(2));
        assert_eq!(abort(&mut log, 1, V2), Err(ErrorCode::InvalidProducerEpoch));
        for (high_watermark, stable) in [(1, 0), (2, 2), (3, 2)] {
            log.set_high_watermark(Offset(high_watermark));
            assert_eq!(log.last_stable_offset(), Offset(stable));
        }
    }
}

#[test]
fn a_plain_batch_is_refused_while_its_producer_has_a_transaction() {
    let mut log = open(&FaultyFs::new(1), config()).unwrap();
    send(&mut log, 0, 0).unwrap();
    let plain = [batch_at(NOW, 1, 1, stamp(PRODUCER, 1), Codec::None)];
    let refused = log.append(&plain, EPOCH, NOW).unwrap().remove(0);
    assert_eq!(refused.unwrap_err().code(), ErrorCode::InvalidTxnState);
    abort(&mut log, 0, V1).unwrap();
    // A duplicate opens no transaction.
    assert_eq!(send(&mut log, 0, 0), Ok(0));
    assert_eq!(append(&mut log, &plain), [Offset(2)]);
}

#[test]
fn batches_without_a_sequence_are_checked_by_their_epoch() {
    let mut log = open(&FaultyFs::new(1), config()).unwrap();
    assert_eq!(send(&mut log, 2, -1), Ok(0));
    assert_eq!(send(&mut log, 2, -1), Ok(1));
    assert!(log.has_open_transaction(identity(2)));
    assert_eq!(send(&mut log, 1, -1), Err(ErrorCode::InvalidProducerEpoch));
}

#[test]
fn after_a_marker_the_sequence_starts_at_0_only_if_the_epoch_is_new() {
    let out_of_order = Err(ErrorCode::OutOfOrderSequenceNumber);
    let fs = FaultyFs::new(1);
    let mut log = open(&fs, config()).unwrap();
    abort(&mut log, 3, V1).unwrap();
    log.close().unwrap();
    let mut log = open(&fs, config()).unwrap();
    assert!(!log.knows_producer(PRODUCER));
    assert_eq!(send(&mut log, 3, 40), Ok(1));
    abort(&mut log, 3, V1).unwrap();
    assert_eq!(send(&mut log, 3, 0), out_of_order);
    abort(&mut log, 4, V1).unwrap();
    assert_eq!(send(&mut log, 4, 41), out_of_order);

    let mut log = open(&FaultyFs::new(1), config()).unwrap();
    abort(&mut log, 3, V2).unwrap();
    assert_eq!(send(&mut log, 3, 1), out_of_order);
    assert_eq!(send(&mut log, 3, 0), Ok(1));
}

#[test]
fn a_marker_that_could_not_be_written_leaves_the_transaction_open() {
    let fs = FaultyFs::new(1);
    let mut log = open(&fs, config()).unwrap();
    send(&mut log, 0, 0).unwrap();
    let before = log.producers.clone();
    fs.fail_at(fs.operations() + 1);
    assert!(log.append_marker(&abort_marker(1), V2, EPOCH, NOW).is_err());
    assert_eq!(log.producers, before);
    assert_eq!(abort(&mut log, 1, V2), Ok(2));
}

#[test]
fn a_producer_with_an_open_transaction_is_never_forgotten() {
    let mut log = open(&FaultyFs::new(1), config()).unwrap();
    send(&mut log, 0, 0).unwrap();
    let mut header = *batch_at(NOW, 1, 1, stamp(0, 0), Codec::None).header();
    for id in 100..=100 + PRODUCERS_MAX as i64 {
        header.producer_id = id;
        log.producers.record(&header, Offset(id), NOW);
    }
    assert_eq!(log.producer_epoch(100), None);
    let much_later = Timestamp(NOW.0 * 2);
    log.producers.expire(much_later, 1);
    assert_eq!(log.active_producers().len(), 1);
    assert!(log.has_open_transaction(identity(0)));
    abort(&mut log, 1, V2).unwrap();
    log.producers.expire(much_later, 1);
    assert_eq!(log.active_producers(), []);
    assert_eq!(log.coordinator_epoch(PRODUCER), None);
}
