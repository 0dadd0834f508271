//! Markers and aborted transactions.

use std::assert_matches;

use proptest::prelude::*;

use super::*;
use crate::aborted::AbortedTransactions;
use crate::fake_broker::{FakeLog, TOPIC};
use crate::tests::client;
use klamm_model::{Marker, Outcome, ProducerIdentity};
use klamm_protocol::fetch::{AbortedTransaction, PartitionData};

fn push(log: &mut FakeLog, bytes: &[u8]) {
    let mut bytes = bytes.to_vec();
    bytes[..8].copy_from_slice(&log.end.to_be_bytes());
    log.batches.push(Batch::parse(bytes.into()).unwrap());
    log.end += 1;
}

/// Appends a record in the producer's transaction.
fn write(log: &mut FakeLog, id: i64) {
    let mut builder = BatchBuilder::default();
    builder.append(Timestamp(1), None, Some(b"v"), &[]);
    let stamp = ProducerStamp::without_sequence(ProducerIdentity { id, epoch: 0 });
    push(
        log,
        &builder.build_transactional(Codec::None, stamp).unwrap(),
    );
}

/// Appends the marker of a transaction that began at `first`.
fn end(log: &mut FakeLog, id: i64, first: i64, outcome: Outcome) {
    if outcome == Outcome::Abort {
        let aborted = AbortedTransaction {
            producer_id: id,
            first_offset: Offset(first),
        };
        log.aborted.push((aborted, Offset(log.end)));
    }
    let marker = Marker {
        producer: ProducerIdentity { id, epoch: 0 },
        outcome,
        coordinator_epoch: 0,
    };
    push(log, Batch::of_marker(&marker, Timestamp(1)).bytes());
}

#[tokio::test]
async fn a_poll_returns_when_it_has_skipped_to_the_end() {
    let broker = FakeBroker::start(2).await;
    {
        let log = &mut broker.state().logs[0];
        write(log, 7);
        write(log, 7);
        end(log, 7, 0, Outcome::Abort);
    }
    let mut consumer = client(&broker).await.consumer(ConsumerConfig {
        partition_bytes_max: 1,
        max_wait: Duration::from_millis(10),
        ..ConsumerConfig::default()
    });
    consumer
        .assign_topic(TOPIC, StartAt::Offset(Offset(0)))
        .await
        .unwrap();
    assert!(poll(&mut consumer).await.unwrap().is_empty());
    assert_eq!(
        consumer.position(TOPIC, 0),
        Some(Offset(3)),
        "not before the end"
    );
}

#[tokio::test]
async fn a_batch_that_only_looks_like_a_marker_is_corrupt() {
    let broker = FakeBroker::start(1).await;
    put(&broker, 0, 1);
    // The low byte of the attributes.
    spoil(&broker, 0, |bytes| bytes[22] |= 0x30);
    let mut consumer = client(&broker).await.consumer(ConsumerConfig::default());
    consumer
        .assign_topic(TOPIC, StartAt::Beginning)
        .await
        .unwrap();
    let error = poll(&mut consumer).await.unwrap_err();
    assert_matches!(error, ClientError::Corrupt { .. }, "{error}");
}

proptest! {
    #![proptest_config(ProptestConfig {
        rng_seed: proptest::test_runner::RngSeed::Fixed(1),
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    /// Three producers write, commit and abort in any order. A fetch begins anywhere.
    #[test]
    fn exactly_markers_and_aborted_batches_are_skipped(
        steps in prop::collection::vec((0..3_usize, 0..4), 0..40),
        from in 0..20_i64,
    ) {
        let mut log = FakeLog::default();
        let (mut open, mut skipped) = ([vec![], vec![], vec![]], Vec::new());
        for (producer, step) in steps {
            if step < 2 || open[producer].is_empty() {
                open[producer].push(log.end);
                write(&mut log, producer as i64);
                continue;
            }
            let (offsets, outcome) = (std::mem::take(&mut open[producer]), Outcome::from_committed(step == 2));
            skipped.push(log.end);
            end(&mut log, producer as i64, offsets[0], outcome);
            skipped.extend(offsets.into_iter().filter(|_| outcome == Outcome::Abort));
        }
        skipped.retain(|offset| *offset >= from);
        skipped.sort();
        let data = PartitionData {
            aborted_transactions: Some(log.aborted_from(Offset(from))),
            ..Default::default()
        };
        let batches = log.batches.iter().skip(from as usize);
        let bytes: Vec<u8> = batches.flat_map(|batch| batch.bytes().to_vec()).collect();
        let scan = fetched::scan(&bytes.into(), Offset(from), AbortedTransactions::of(&data));
        prop_assert_eq!(scan.skipped.iter().map(|offset| offset.0).collect::<Vec<_>>(), skipped);
    }
}
