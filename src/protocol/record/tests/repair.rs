//! Batches that are stored otherwise than they were sent.

use super::*;
use klamm_model::ErrorCode;

/// As older versions of sarama send it.
#[test]
fn a_wrong_max_timestamp_is_corrected() {
    for codec in Codec::ALL {
        let sent = batch(codec);
        for wrong in [-1, 0, NOW.0 + 6, i64::MAX] {
            let mut bytes = sent.to_vec();
            bytes[35..43].copy_from_slice(&wrong.to_be_bytes());
            let corrected = validate(with_crc(bytes), &limits()).unwrap();
            assert_eq!(corrected.bytes(), &sent, "{codec:?}, {wrong}");
            assert_eq!(corrected.header().max_timestamp, Timestamp(NOW.0 + 5));
        }
    }
}

fn offsets_and_values(batch: &Batch) -> Vec<(i64, Option<Vec<u8>>)> {
    let records = batch.records(8 << 20).unwrap();
    let records = records.iter().map(Result::unwrap);
    let owned = |record: RecordView<'_>| (record.offset.0, record.value.map(<[u8]>::to_vec));
    records.map(owned).collect()
}

#[test]
fn records_with_wrong_offsets_are_renumbered() {
    // Both records have offset 1.
    let records = [0x0e, 0, 0, 2, 1, 2, b'v', 0, 0x0e, 0, 0, 2, 1, 2, b'w', 0];
    for codec in Codec::ALL {
        let mut payload = Vec::new();
        compression::compress(codec, &records, &mut payload).unwrap();
        let corrected = validate(with_records(&payload, 2, codec), &limits()).unwrap();
        assert_eq!(corrected.header().attributes.codec(), Ok(codec));
        let expected = [(0, Some(b"v".to_vec())), (1, Some(b"w".to_vec()))];
        assert_eq!(offsets_and_values(&corrected), expected, "{codec:?}");
    }
}

#[test]
fn lz4_that_kafkas_consumers_cant_read_is_recompressed() {
    use lz4_flex::frame::{BlockMode, FrameEncoder, FrameInfo};
    use std::io::Write;

    let sent = batch(Codec::None);
    let info = FrameInfo::new().block_mode(BlockMode::Linked);
    let mut encoder = FrameEncoder::with_frame_info(info, Vec::new());
    encoder.write_all(&sent[BatchHeader::LEN..]).unwrap();
    let linked = with_records(&encoder.finish().unwrap(), 3, Codec::Lz4);
    let corrected = validate(linked, &limits()).unwrap();
    assert!(!compression::has_linked_blocks(&corrected.payload()));
    let sent = Batch::parse(sent).unwrap();
    assert_eq!(offsets_and_values(&corrected), offsets_and_values(&sent));
}

#[test]
fn a_batch_is_recompressed_with_the_codec_of_its_topic() {
    for from in Codec::ALL {
        for to in Codec::ALL {
            let sent = validate(batch(from), &limits()).unwrap();
            let stored = compress_as(sent.clone(), to.into(), &limits()).unwrap();
            let header = stored.header();
            assert_eq!(header.attributes.codec(), Ok(to));
            assert_eq!(stored.bytes() == sent.bytes(), from == to);
            let (sequence, times) = (header.base_sequence, header.max_timestamp);
            let expected = (sent.header().base_sequence, sent.header().max_timestamp);
            assert_eq!((sequence, times), expected);
            assert_eq!(offsets_and_values(&stored), offsets_and_values(&sent));
        }
    }
    let small = Limits {
        batch_bytes_max: 300,
        ..limits()
    };
    let sent = validate(batch(Codec::Gzip), &small).unwrap();
    let error = compress_as(sent, Codec::None.into(), &small).unwrap_err();
    assert_eq!(error.code(), ErrorCode::MessageTooLarge);
}

/// As Kafka does.
#[test]
fn the_timestamp_type_of_the_topic_replaces_that_of_a_batch() {
    let append_time = changed(21, &(1i16 << 3).to_be_bytes());
    let corrected = validate(append_time.clone(), &limits()).unwrap();
    assert_eq!(corrected.bytes(), &batch(Codec::None));
    let any = Limits {
        timestamps: TimestampRule::Any,
        ..limits()
    };
    let error = validate(append_time, &any).unwrap_err();
    assert_eq!(error.code(), ErrorCode::InvalidTimestamp);
}
