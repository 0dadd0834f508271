//! The format against its specification, and batches that are built and read.

use super::*;
use klamm_model::Offset;

/// The expected bytes were written by hand from the specification (KIP-98).
#[test]
fn a_batch_has_the_bytes_of_the_specification() {
    #[rustfmt::skip]
    let specified: &[u8] = &[
        0, 0, 0, 0, 0, 0, 0, 0,                   // base offset
        0, 0, 0, 70,                              // length of what follows
        0xff, 0xff, 0xff, 0xff,                   // leader epoch -1
        2,                                        // magic
        0x25, 0xb6, 0x12, 0x19,                   // CRC-32C, computed bit by bit in Python
        0, 0,                                     // attributes
        0, 0, 0, 1,                               // last offset delta
        0, 0, 0, 0, 0, 0, 0x03, 0xe8,             // base timestamp 1000
        0, 0, 0, 0, 0, 0, 0x03, 0xe9,             // max timestamp 1001
        0, 0, 0, 0, 0, 0, 0, 5,                   // producer id
        0, 1,                                     // producer epoch
        0, 0, 0, 7,                               // base sequence
        0, 0, 0, 2,                               // records
        // 9 bytes: attributes, timestamp +0, offset +0, key, value, no headers.
        0x12, 0, 0, 0, 2, b'k', 4, b'v', b'w', 0,
        // 10 bytes: attributes, timestamp +1, offset +1, no key, no value, one header.
        0x14, 0, 2, 2, 1, 1, 2, 2, b'h', 2, b'x',
    ];

    let mut builder = BatchBuilder::default();
    builder.append(Timestamp(1000), Some(b"k"), Some(b"vw"), &[]);
    let header = Header {
        key: "h",
        value: Some(b"x"),
    };
    builder.append(Timestamp(1001), None, None, &[header]);
    let stamp = ProducerStamp {
        producer_id: 5,
        producer_epoch: 1,
        base_sequence: 7,
    };
    let built = builder.build(Codec::None, stamp).unwrap();
    assert_eq!(&built[..], specified);
}

#[test]
fn a_built_batch_is_valid_and_reads_back() {
    for codec in Codec::ALL {
        let batch = validate(batch(codec), &limits()).unwrap();
        assert_eq!(batch.header().max_timestamp, Timestamp(NOW.0 + 5));
        let records = batch.records(1 << 20).unwrap();
        let read: Vec<_> = records.iter().map(Result::unwrap).collect();
        assert_eq!(read.len(), 3, "{codec:?}");
        assert_eq!(read[0].key, Some(&b"key"[..]));
        assert_eq!(read[1].value.unwrap().len(), 300);
        assert_eq!(read[2].value, None);
        let times: Vec<_> = read.iter().map(|record| record.timestamp - NOW).collect();
        assert_eq!(times, [0, 5, -5]);
        let headers: Vec<_> = read[1].headers.iter().collect();
        assert_eq!(
            headers[0],
            Header {
                key: "trace",
                value: Some(b"1")
            }
        );
        assert_eq!(headers[1].value, None);
    }
}

#[test]
fn uncompressed_records_are_read_in_place() {
    let bytes = batch(Codec::None);
    let batch = Batch::parse(bytes.clone()).unwrap();
    let records = batch.records(0).unwrap();
    let value = records.iter().next().unwrap().unwrap().value.unwrap();
    assert!(bytes.as_ptr_range().contains(&value.as_ptr()));
}

#[test]
fn a_builder_is_empty_and_usable_after_each_batch() {
    let mut builder = BatchBuilder::with_capacity(1000);
    for round in 0..3 {
        assert_eq!(builder.append(NOW, None, Some(&[round]), &[]), 0);
        let built = builder.build(Codec::None, ProducerStamp::NONE).unwrap();
        assert!(builder.is_empty() && builder.size() == 0);
        let batch = validate(built, &limits()).unwrap();
        let records = batch.records(0).unwrap();
        assert_eq!(
            records.iter().next().unwrap().unwrap().value,
            Some(&[round][..])
        );
    }
    assert!(builder.build(Codec::None, ProducerStamp::NONE).is_err());
}

#[test]
fn offsets_beyond_the_largest_do_not_overflow() {
    let mut batch = batch(Codec::None).to_vec();
    batch[..8].copy_from_slice(&i64::MAX.to_be_bytes());
    let header = BatchHeader::decode(&batch).unwrap();
    assert_eq!(header.last_offset(), Offset(i64::MAX));
    assert_eq!(header.next_offset(), Offset(i64::MAX));
}
