//! Produce: acknowledged batches are in the log byte for byte, and refused ones are not.

use klamm::model::{ErrorCode, LeaderEpoch, Offset, Timestamp};
use klamm::protocol::produce as api;
use klamm::record::{BatchBuilder, BatchHeader, Codec, ProducerStamp};
use klamm_harness::batches::{batch, compressed, records, split, timed};
use klamm_harness::requests::{ACKS_ALL, produce_request};
use klamm_harness::rng::noise;
use klamm_harness::{ENCODINGS, Setup};

/// Base offset and leader epoch are stamped by the leader, the rest is the producer's.
fn as_stamped(sent: &[u8], base_offset: i64, leader_epoch: LeaderEpoch) -> Vec<u8> {
    let mut stamped = sent.to_vec();
    stamped[..8].copy_from_slice(&base_offset.to_be_bytes());
    stamped[12..16].copy_from_slice(&leader_epoch.0.to_be_bytes());
    stamped
}

#[test]
fn acknowledged_batches_are_read_back_byte_for_byte() {
    for encoding in ENCODINGS {
        let broker = Setup::new().start();
        let mut wire = broker.connect_as(encoding);
        wire.create_topic("orders", 2, &[]);
        let epoch = wire.topic("orders").partitions[1].leader_epoch;
        let mut expected = Vec::new();
        let mut next = 0;
        for (acks, values) in [
            (1, vec![b"a".to_vec(), b"b".to_vec()]),
            (ACKS_ALL, vec![noise(300_000)]),
            (ACKS_ALL, vec![Vec::new(); 100]),
        ] {
            let sent = batch(&values);
            let result = wire.produce("orders", 1, acks, sent.clone());
            assert_eq!(result.error_code, ErrorCode::None, "{result:?}");
            assert_eq!(result.base_offset, Offset(next));
            assert_eq!(result.log_append_time_ms, Timestamp::NONE);
            expected.extend(as_stamped(&sent, next, epoch));
            next += values.len() as i64;
        }
        let data = wire.fetch("orders", 1, 0);
        assert_eq!(data.high_watermark, Offset(next));
        assert_eq!(data.log_start_offset, Offset::ZERO);
        assert!(data.records.0[..] == expected, "other bytes than were sent");
        assert!(wire.fetch("orders", 0, 0).records.0.is_empty());
    }
}

#[test]
fn acks_0_is_not_answered_and_is_appended_in_order() {
    for encoding in ENCODINGS {
        let broker = Setup::new().start();
        let mut wire = broker.connect_as(encoding);
        wire.create_topic("orders", 1, &[]);
        for value in ["a", "b"] {
            let request = produce_request("orders", 0, 0, batch(&[value]));
            wire.send::<api::Api>(&request).unwrap();
        }
        // The next answer on this connection is this one's, and not one of those before it.
        let result = wire.produce("orders", 0, ACKS_ALL, batch(&["c"]));
        assert_eq!(result.base_offset, Offset(2));
        let values: Vec<_> = wire.read_all("orders", 0);
        assert_eq!(
            values,
            [(0, b"a".to_vec()), (1, b"b".to_vec()), (2, b"c".to_vec())]
        );
    }
}

#[test]
fn acks_0_that_goes_wrong_closes_the_connection() {
    for encoding in ENCODINGS {
        let broker = Setup::new().start();
        let mut wire = broker.connect_as(encoding);
        let request = produce_request("nowhere", 0, 0, batch(&["a"]));
        wire.send::<api::Api>(&request).unwrap();
        wire.expect_close("acks=0 to an unknown topic");
    }
}

#[test]
fn pipelined_batches_of_one_connection_keep_their_order() {
    for encoding in ENCODINGS {
        let broker = Setup::new().start();
        let mut wire = broker.connect_as(encoding);
        wire.create_topic("orders", 1, &[]);
        let sent: Vec<_> = (0..200)
            .map(|n| {
                let request = produce_request("orders", 0, ACKS_ALL, batch(&[n.to_string()]));
                wire.send::<api::Api>(&request).unwrap()
            })
            .collect();
        let mut answered = wire.correlation_ids(sent.len());
        answered.sort();
        assert_eq!(answered, sent);
        for (n, (offset, value)) in wire.read_all("orders", 0).into_iter().enumerate() {
            assert_eq!((offset, value), (n as i64, n.to_string().into_bytes()));
        }
    }
}

/// As Apache Kafka 4.3.1 does: a topic with one replica can be written to, whatever it asks for.
#[test]
fn no_more_replicas_must_be_in_sync_than_there_are() {
    for encoding in ENCODINGS {
        let broker = Setup::new().start();
        let mut wire = broker.connect_as(encoding);
        wire.create_topic("orders", 1, &[("min.insync.replicas", "2")]);
        let taken = wire.produce("orders", 0, ACKS_ALL, batch(&["a"]));
        assert_eq!(
            (taken.error_code, taken.base_offset),
            (ErrorCode::None, Offset(0))
        );
    }
}

#[test]
fn log_append_time_is_the_brokers_and_the_checksum_still_fits() {
    for encoding in ENCODINGS {
        let broker = Setup::new().start();
        let mut wire = broker.connect_as(encoding);
        wire.create_topic("orders", 1, &[("message.timestamp.type", "LogAppendTime")]);
        let before = Timestamp::now();
        let result = wire.produce("orders", 0, ACKS_ALL, timed(&[(1_000, "a"), (2_000, "b")]));
        let after = Timestamp::now();
        assert_eq!(result.error_code, ErrorCode::None);
        let appended = result.log_append_time_ms;
        assert!(before <= appended && appended <= after, "{appended}");
        let data = wire.fetch("orders", 0, 0);
        let read = split(&data.records.0);
        assert_eq!(read[0].header().max_timestamp, appended);
        assert_eq!(records(&data.records.0).len(), 2);
    }
}

#[test]
fn each_batch_of_a_request_has_its_own_result() {
    for encoding in ENCODINGS {
        let broker = Setup::new().start();
        let mut wire = broker.connect_as(encoding);
        wire.create_topic("orders", 1, &[]);
        let mut request = produce_request("orders", 0, ACKS_ALL, batch(&["a"]));
        let mut broken = batch(&["b"]).to_vec();
        broken[BatchHeader::LEN] ^= 1;
        let partitions = &mut request.topic_data[0].partition_data;
        for (index, records) in [(0, broken.into()), (7, batch(&["c"])), (0, batch(&["d"]))] {
            partitions.push(api_data(index, records));
        }
        let response = wire.call::<api::Api>(&request);
        let results = &response.responses[0].partition_responses;
        let codes: Vec<_> = results.iter().map(|r| (r.index, r.error_code)).collect();
        assert_eq!(
            codes,
            [
                (0, ErrorCode::None),
                (0, ErrorCode::CorruptMessage),
                (7, ErrorCode::UnknownTopicOrPartition),
                (0, ErrorCode::None),
            ]
        );
        let read = wire.read_all("orders", 0);
        assert_eq!(read, [(0, b"a".to_vec()), (1, b"d".to_vec())]);
    }
}

/// Of a large compressed batch they are found off the arbiter.
#[test]
fn the_records_that_a_topic_refuses_are_named() {
    for encoding in ENCODINGS {
        let broker = Setup::new().start();
        let mut wire = broker.connect_as(encoding);
        wire.create_topic("states", 1, &[("cleanup.policy", "compact")]);
        for (codec, value) in [(Codec::None, 1), (Codec::Zstd, 1), (Codec::Zstd, 300_000)] {
            let mut builder = BatchBuilder::default();
            let value = vec![b'x'; value];
            for key in [Some(&b"k"[..]), None, Some(b"l"), None] {
                builder.append(Timestamp::now(), key, Some(&value), &[]);
            }
            let batch = builder.build(codec, ProducerStamp::NONE).unwrap();
            let refused = wire.produce("states", 0, ACKS_ALL, batch);
            assert_eq!(refused.error_code, ErrorCode::InvalidRecord);
            let errors = refused.record_errors.iter();
            let named: Vec<_> = errors.map(|error| error.batch_index).collect();
            assert_eq!(named, [1, 3], "{codec:?}");
            let message = refused.error_message.unwrap();
            assert!(message.contains("record 1: it has no key"), "{message}");
        }
    }
}

#[test]
fn batches_are_compressed_as_their_topic_is_configured() {
    for encoding in ENCODINGS {
        let broker = Setup::new().start();
        let mut wire = broker.connect_as(encoding);
        for (name, codec) in [
            ("uncompressed", Codec::None),
            ("gzip", Codec::Gzip),
            ("snappy", Codec::Snappy),
            ("lz4", Codec::Lz4),
            ("zstd", Codec::Zstd),
        ] {
            wire.create_topic(name, 1, &[("compression.type", name)]);
            let mut sequence = 0;
            for sent_as in Codec::ALL {
                let mut builder = BatchBuilder::default();
                for value in [vec![b'x'; 200], vec![b'y'; 100_000]] {
                    builder.append(Timestamp::now(), None, Some(&value), &[]);
                }
                let stamp = ProducerStamp {
                    producer_id: 5,
                    producer_epoch: 0,
                    base_sequence: sequence,
                };
                let batch = builder.build(sent_as, stamp).unwrap();
                // A resent batch is recognized as a duplicate, although it was stored in another form.
                for _ in 0..2 {
                    let appended = wire.produce(name, 0, ACKS_ALL, batch.clone());
                    assert_eq!(appended.error_code, ErrorCode::None);
                    assert_eq!(appended.base_offset, Offset(i64::from(sequence)));
                }
                sequence += 2;
            }
            let data = wire.fetch(name, 0, 0);
            let stored = split(&data.records.0);
            let codecs = stored.iter().map(|b| b.header().attributes.codec());
            assert_eq!(codecs.collect::<Vec<_>>(), vec![Ok(codec); 5], "{name}");
            assert_eq!(wire.read_all(name, 0).len(), 10);
        }
    }
}

fn api_data(index: i32, records: bytes::Bytes) -> api::PartitionProduceData {
    api::PartitionProduceData {
        index,
        records: klamm::protocol::Records(records),
        ..Default::default()
    }
}

#[test]
fn acks_that_mean_nothing_are_refused() {
    for encoding in ENCODINGS {
        let broker = Setup::new().start();
        let mut wire = broker.connect_as(encoding);
        wire.create_topic("orders", 1, &[]);
        let refused = wire.produce("orders", 0, 2, batch(&["a"]));
        assert_eq!(refused.error_code, ErrorCode::InvalidRequiredAcks);
        assert!(wire.read_all("orders", 0).is_empty());
    }
}

#[test]
fn each_record_of_a_compressed_batch_can_be_limited() {
    let broker = Setup::new().start();
    let mut wire = broker.connect_kafka();
    wire.create_topic("orders", 1, &[("max.decompressed.message.bytes", "1000")]);
    for (sizes, codec, expected) in [
        ([900, 900], Codec::Zstd, ErrorCode::None),
        ([1, 1_000], Codec::Zstd, ErrorCode::InvalidRecord),
        ([1, 1_000], Codec::None, ErrorCode::None),
    ] {
        let sent = compressed(&sizes.map(|size| vec![0; size]), codec, ProducerStamp::NONE);
        assert_eq!(
            wire.produce("orders", 0, ACKS_ALL, sent).error_code,
            expected
        );
    }
}
