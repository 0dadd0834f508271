//! Batches that are refused, and with which error.

use std::assert_matches;

use super::*;
use klamm_model::ErrorCode;

#[test]
fn no_more_is_decompressed_than_the_budget_allows() {
    let checked =
        |batch: &Bytes, budget: &mut usize| validate_within(batch.clone(), &limits(), budget);
    for codec in Codec::ALL.into_iter().filter(|codec| *codec != Codec::None) {
        let good = batch(codec);
        let mut budget = 1000;
        for _ in 0..2 {
            let valid = checked(&good, &mut budget);
            assert_matches!(valid, Ok(Checked::Valid(_)), "{codec:?}");
        }
        assert!((1..400).contains(&budget), "{codec:?}: {budget}");
        let Ok(Checked::Unread(unread)) = checked(&good, &mut budget) else {
            panic!("{codec:?}: the budget had {budget} bytes left");
        };
        assert_eq!(budget, 0, "{codec:?}");
        assert!(unread.check().is_ok(), "{codec:?}");

        let invalid = with_records(b"invalid", 1, codec);
        let Ok(Checked::Unread(unread)) = checked(&invalid, &mut 1000) else {
            panic!("{codec:?}");
        };
        assert_eq!(unread.check().unwrap_err(), refused(invalid), "{codec:?}");
    }
    let uncompressed = checked(&batch(Codec::None), &mut 0);
    assert_matches!(uncompressed, Ok(Checked::Valid(_)));
    let wrong_count = changed(57, &2i32.to_be_bytes());
    assert!(
        checked(&wrong_count, &mut 1000).is_err(),
        "the header is checked at once"
    );
}

/// A client resends the same bytes after CORRUPT_MESSAGE, so only errors that the network can cause have this code.
#[test]
fn only_damage_in_transit_is_reported_as_corruption() {
    let mut bad = batch(Codec::None).to_vec();
    bad[70] ^= 1;
    assert_eq!(refused(bad.into()).code(), ErrorCode::CorruptMessage);
    for bytes in [changed(8, &(-1i32).to_be_bytes()), changed(16, &[3])] {
        assert_eq!(refused(bytes).code(), ErrorCode::CorruptMessage);
    }

    let good = batch(Codec::None);
    for bytes in [
        good.slice(..good.len() - 1),
        good.slice(..60),
        [&good[..], b"x"].concat().into(),
        [&good[..], &good[..]].concat().into(),
        changed(8, &i32::MAX.to_be_bytes()),
        Bytes::new(),
    ] {
        assert_eq!(refused(bytes).code(), ErrorCode::InvalidRecord);
    }
}

#[test]
fn wrong_counts_are_invalid() {
    for count in [0, -1, 1, 2, 4, i32::MAX, i32::MIN] {
        let mut bad = batch(Codec::None).to_vec();
        bad[57..61].copy_from_slice(&count.to_be_bytes());
        assert_eq!(
            refused(with_crc(bad.clone())).code(),
            ErrorCode::InvalidRecord
        );
        // Also with a last offset delta that matches the wrong count.
        bad[23..27].copy_from_slice(&count.wrapping_sub(1).to_be_bytes());
        assert_eq!(
            refused(with_crc(bad)).code(),
            ErrorCode::InvalidRecord,
            "{count}"
        );
    }
    for delta in [1i32, 3, -1, i32::MAX] {
        let error = refused(changed(23, &delta.to_be_bytes()));
        assert_eq!(error.code(), ErrorCode::InvalidRecord);
    }
}

#[test]
fn malformed_records_are_invalid() {
    let good = [0x0e, 0, 0, 0, 1, 2, b'v', 0];
    assert!(validate(with_records(&good, 1, Codec::None), &limits()).is_ok());
    for (records, what) in [
        (&[0x0c, 0, 0, 0, 1, 2, b'v', 0][..], "length too small"),
        (&[0x10, 0, 0, 0, 1, 2, b'v', 0], "length too large"),
        (&[0x0d, 0, 0, 0, 1, 2, b'v', 0], "length negative"),
        (&[0x0e, 0, 0, 0, 3, 2, b'v', 0], "key length -2"),
        (&[0x0e, 0, 0, 0, 1, 2, b'v', 2], "a header that isn't there"),
        (&[0x0e, 0, 0, 0, 1, 2, b'v', 1], "headers -1"),
        (&[0x0e, 0, 0, 0, 1, 2, b'v', 0, 0], "an additional byte"),
        (
            &[0x0e, 0, 0, 0, 1, 0xfe, 0xff, 0xff, 0xff, 0x0f],
            "value of 2 GiB",
        ),
        (
            &[
                0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x01,
            ],
            "overlong",
        ),
        (&[0x0e, 0], "incomplete"),
        (&[], "nothing"),
    ] {
        for codec in Codec::ALL {
            let mut payload = Vec::new();
            compression::compress(codec, records, &mut payload).unwrap();
            let error = refused(with_records(&payload, 1, codec));
            assert_eq!(
                error.code(),
                ErrorCode::InvalidRecord,
                "{what}, {codec:?}: {error}"
            );
        }
    }
}

#[test]
fn attributes_that_only_brokers_write_are_refused() {
    let attributes = |bits: i16| refused(changed(21, &bits.to_be_bytes())).code();
    assert_eq!(attributes(1 << 5), ErrorCode::InvalidRecord, "control");
    assert_eq!(
        attributes(1 << 4),
        ErrorCode::InvalidRecord,
        "transactional without a producer"
    );
    assert_eq!(
        attributes(1 << 6),
        ErrorCode::InvalidRecord,
        "delete horizon"
    );
    assert_eq!(attributes(5), ErrorCode::UnsupportedCompressionType);
    let magic = refused(changed(16, &[1])).code();
    assert_eq!(magic, ErrorCode::InvalidRecord);
    // An idempotent producer without a sequence, and one without an epoch.
    for (at, bytes) in [(43, &[0; 10][..]), (43, &[0; 8])] {
        assert_eq!(refused(changed(at, bytes)).code(), ErrorCode::InvalidRecord);
    }
}

/// As kafkajs, aiokafka and sarama send it.
#[test]
fn a_producer_without_an_id_may_send_any_sequence() {
    for sequence in [0i32, 1, -1] {
        let batch = validate(changed(53, &sequence.to_be_bytes()), &limits()).unwrap();
        assert_eq!(batch.header().producer_id, -1);
    }
}

#[test]
fn each_refused_record_is_reported() {
    let compacted = Limits {
        keys: KeyRule::Required,
        ..limits()
    };
    for codec in Codec::ALL {
        let Err(RecordError::Refused(refused)) = validate(batch(codec), &compacted) else {
            panic!("{codec:?}: a record has no key");
        };
        let reported: Vec<_> = refused
            .first()
            .iter()
            .map(|r| (r.index, r.fault.clone()))
            .collect();
        assert_eq!(reported, [(1, RecordFault::NoKey)], "{codec:?}");
        assert_eq!(refused.code(), ErrorCode::InvalidRecord);

        let mut builder = BatchBuilder::default();
        // -1 means no timestamp, which is allowed. 5 is too early.
        for timestamp in [NOW, Timestamp::NONE, Timestamp(5), NOW] {
            builder.append(timestamp, None, None, &[]);
        }
        let bytes = builder.build(codec, ProducerStamp::NONE).unwrap();
        let Err(RecordError::Refused(refused)) = validate(bytes, &limits()) else {
            panic!("{codec:?}: a record is too old");
        };
        let reported: Vec<i32> = refused.first().iter().map(|r| r.index).collect();
        assert_eq!(reported, [2], "{codec:?}");
        assert_eq!(refused.code(), ErrorCode::InvalidTimestamp);
    }
}

#[test]
fn a_batch_that_is_too_large_before_or_after_decompression_is_refused() {
    let mut builder = BatchBuilder::default();
    builder.append(NOW, None, Some(&vec![0; 20 << 20]), &[]);
    let error = refused(builder.build(Codec::None, ProducerStamp::NONE).unwrap());
    assert_eq!(error.code(), ErrorCode::MessageTooLarge);
    for codec in &Codec::ALL[1..] {
        builder.append(NOW, None, Some(&vec![0; 20 << 20]), &[]);
        let bomb = builder.build(*codec, ProducerStamp::NONE).unwrap();
        assert!(bomb.len() < 1 << 20, "{codec:?}");
        assert_eq!(
            refused(bomb).code(),
            ErrorCode::MessageTooLarge,
            "{codec:?}"
        );
    }
}

/// A record with a key, a value and a header. One of its eight numbers is padded to `size` bytes.
fn record_with_padding(padded: usize, size: usize) -> Vec<u8> {
    let number = |place: usize, value: u8| {
        let mut bytes = vec![0x80; if place == padded { size } else { 1 }];
        bytes[0] |= 2 * value;
        *bytes.last_mut().unwrap() &= 0x7f;
        bytes
    };
    let text = |place| [number(place, 1), b"x".into()].concat();
    let (attributes, timestamp, offset) = (vec![0], number(1, 0), number(2, 0));
    let header = [number(5, 1), text(6), text(7)].concat();
    let body = [attributes, timestamp, offset, text(3), text(4), header].concat();
    [number(0, body.len() as u8), body].concat()
}

#[test]
fn a_padded_number_is_accepted_only_if_javas_consumers_can_read_it() {
    for (padded, size_max) in [5, 10, 5, 5, 5, 5, 5, 5].into_iter().enumerate() {
        for size in 1..=11 {
            let is_valid = size <= size_max;
            let accepted = walk::both_walks(&record_with_padding(padded, size), 1);
            assert_eq!(
                accepted,
                (is_valid, is_valid),
                "number {padded} in {size} bytes"
            );
        }
    }
}
