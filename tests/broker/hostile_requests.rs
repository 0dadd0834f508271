//! Well-formed requests with impossible content. Each gets its own error, and nothing of it is stored.

use bytes::Bytes;
use klamm::model::{ErrorCode, LeaderEpoch, Offset, Timestamp, TopicId};
use klamm::protocol::describe_configs::{DescribeConfigsResource, RESOURCE_BROKER};
use klamm::protocol::list_offsets::{ListOffsetsPartition, ListOffsetsTopic};
use klamm::protocol::{Records, describe_configs, fetch, list_offsets, metadata, produce};
use klamm::record::{BatchHeader, Codec};
use klamm_harness::batches::{
    ATTRIBUTES_AT, BATCH_LENGTH_AT, LAST_OFFSET_DELTA_AT, RECORD_COUNT_AT, batch, split, timed,
    with_bytes_at, zeros,
};
use klamm_harness::requests::{ACKS_ALL, fetch_request, only_partition, produce_request};
use klamm_harness::rng::noise;
use klamm_harness::{ENCODINGS, Setup};

use crate::hostile_frames::{ALLOCATED_BYTES_MAX, Bystander};

const CONTROL: i16 = 1 << 5;
const TRANSACTIONAL: i16 = 1 << 4;
const UNKNOWN_CODEC: i16 = 7;

/// Why a batch is refused, the batch, and the error code.
type Invalid = (&'static str, Bytes, ErrorCode);

/// A good batch with one thing wrong.
fn invalid_batches() -> Vec<Invalid> {
    let good = batch(&["a", "b"]);
    [
        invalid_framing(&good),
        invalid_records(&good),
        invalid_attributes(&good),
        beyond_limits(),
    ]
    .concat()
}

/// The checksum or the length doesn't match the bytes.
fn invalid_framing(good: &Bytes) -> Vec<Invalid> {
    let unsealed = |at: usize| {
        let mut bytes = good.to_vec();
        bytes[at] ^= 0xff;
        Bytes::from(bytes)
    };
    let number = |at, number: i32| with_bytes_at(good, at, &number.to_be_bytes());
    let cut = good.slice(..good.len() - 1);
    let two = [&good[..], &good[..]].concat();
    vec![
        (
            "bad CRC",
            unsealed(good.len() - 1),
            ErrorCode::CorruptMessage,
        ),
        (
            "bad CRC field",
            unsealed(BatchHeader::CRC_AT),
            ErrorCode::CorruptMessage,
        ),
        (
            "length too large",
            number(BATCH_LENGTH_AT, i32::MAX),
            ErrorCode::InvalidRecord,
        ),
        (
            "length too small",
            number(BATCH_LENGTH_AT, 60),
            ErrorCode::InvalidRecord,
        ),
        (
            "negative length",
            number(BATCH_LENGTH_AT, -1),
            ErrorCode::CorruptMessage,
        ),
        ("cut", cut, ErrorCode::InvalidRecord),
        ("two batches", two.into(), ErrorCode::InvalidRecord),
        ("nothing", Bytes::new(), ErrorCode::InvalidRecord),
    ]
}

/// The records are unreadable, or not as many as the header says.
fn invalid_records(good: &Bytes) -> Vec<Invalid> {
    let number = |at, number: i32| with_bytes_at(good, at, &number.to_be_bytes());
    let overlong = with_bytes_at(good, BatchHeader::LEN, &[0xff; 11]);
    vec![
        (
            "too many records",
            number(RECORD_COUNT_AT, i32::MAX),
            ErrorCode::InvalidRecord,
        ),
        (
            "no records",
            number(RECORD_COUNT_AT, 0),
            ErrorCode::InvalidRecord,
        ),
        (
            "negative count",
            number(RECORD_COUNT_AT, -1),
            ErrorCode::InvalidRecord,
        ),
        (
            "last offset delta",
            number(LAST_OFFSET_DELTA_AT, 1_000),
            ErrorCode::InvalidRecord,
        ),
        (
            "negative delta",
            number(LAST_OFFSET_DELTA_AT, -1),
            ErrorCode::InvalidRecord,
        ),
        ("an overlong varint", overlong, ErrorCode::InvalidRecord),
    ]
}

fn invalid_attributes(good: &Bytes) -> Vec<Invalid> {
    let flagged = |bits: i16| with_bytes_at(good, ATTRIBUTES_AT, &bits.to_be_bytes());
    vec![
        (
            "a control batch",
            flagged(CONTROL),
            ErrorCode::InvalidRecord,
        ),
        (
            "transactional without a producer",
            flagged(TRANSACTIONAL),
            ErrorCode::InvalidRecord,
        ),
        (
            "unknown codec",
            flagged(UNKNOWN_CODEC),
            ErrorCode::UnsupportedCompressionType,
        ),
        (
            "not compressed as it says",
            flagged(4),
            ErrorCode::InvalidRecord,
        ),
    ]
}

/// Well-formed batches whose timestamp or size the broker doesn't accept.
fn beyond_limits() -> Vec<Invalid> {
    let late = Timestamp::now().0 + 365 * 24 * 3_600_000;
    vec![
        (
            "the future",
            timed(&[(late, "a")]),
            ErrorCode::InvalidTimestamp,
        ),
        (
            "the last time",
            timed(&[(i64::MAX, "a")]),
            ErrorCode::InvalidTimestamp,
        ),
        (
            "the first time",
            timed(&[(i64::MIN, "a")]),
            ErrorCode::InvalidTimestamp,
        ),
        (
            "too large",
            batch(&[noise(1_100_000)]),
            ErrorCode::MessageTooLarge,
        ),
    ]
}

#[test]
fn invalid_batches_are_refused_and_nothing_of_them_is_appended() {
    for encoding in ENCODINGS {
        let broker = Setup::new().start();
        let mut bystander = Bystander::of(&broker);
        let mut wire = broker.connect_as(encoding);
        wire.create_topic("orders", 1, &[]);
        for (what, records, code) in invalid_batches() {
            let refused = wire.produce("orders", 0, ACKS_ALL, records);
            assert_eq!(refused.error_code, code, "{what}: {refused:?}");
            assert_eq!(refused.base_offset, Offset::NONE, "{what}");
            bystander.is_served_after(what);
        }
        assert_eq!(wire.append("orders", &["good"]), 0);
    }
}

#[test]
fn a_zip_bomb_is_refused_at_its_limit() {
    for encoding in ENCODINGS {
        let setup = Setup::new().with("log.message_max_bytes", 64 * 1024);
        let broker = setup.start();
        let mut bystander = Bystander::of(&broker);
        let mut wire = broker.connect_as(encoding);
        wire.create_topic("orders", 1, &[]);
        for codec in [Codec::Gzip, Codec::Zstd] {
            let bomb = zeros(48 * 1024 * 1024, codec);
            assert!(
                bomb.len() < 64 * 1024,
                "{codec:?} makes {} of it",
                bomb.len()
            );
            let refused = wire.produce("orders", 0, ACKS_ALL, bomb);
            assert_eq!(refused.error_code, ErrorCode::MessageTooLarge, "{codec:?}");
            bystander.is_served_after("a zip bomb");
        }
    }
}

#[test]
fn invalid_topic_names_are_refused() {
    for encoding in ENCODINGS {
        let broker = Setup::new().start();
        let mut wire = broker.connect_as(encoding);
        let long = "a".repeat(250);
        for name in ["../x", "..", ".", "", "a\0b", "a/b", "größe", &long] {
            let refused = wire.try_create_topic(name, 1, &[]);
            assert_eq!(
                refused.error_code,
                ErrorCode::InvalidTopicException,
                "{name:?}"
            );
        }
        wire.create_topic(&"a".repeat(249), 1, &[]);
    }
}

#[test]
fn invalid_numbers_of_partitions_are_refused() {
    for encoding in ENCODINGS {
        let broker = Setup::new().start();
        let mut bystander = Bystander::of(&broker);
        let mut wire = broker.connect_as(encoding);
        for partitions in [1_000_000, i32::MAX, 10_001, 0, -2] {
            let code = wire.try_create_topic("orders", partitions, &[]).error_code;
            assert!(
                [ErrorCode::PolicyViolation, ErrorCode::InvalidPartitions].contains(&code),
                "{partitions}: {code}"
            );
            bystander.is_served_after("a million partitions");
        }
        assert_eq!(
            wire.topic("orders").error_code,
            ErrorCode::UnknownTopicOrPartition
        );
    }
}

#[test]
fn a_fetch_of_two_billion_bytes_gets_what_a_frame_holds() {
    for encoding in ENCODINGS {
        let frame_bytes_max = 128 * 1024;
        let setup = Setup::new()
            .with("log.message_max_bytes", 64 * 1024)
            .with("listeners.native.frame_bytes_max", frame_bytes_max)
            .with("listeners.native.in_flight_bytes_max", frame_bytes_max)
            .with("listeners.kafka.frame_bytes_max", frame_bytes_max)
            .with("listeners.kafka.in_flight_bytes_max", frame_bytes_max);
        let broker = setup.start();
        let mut wire = broker.connect_as(encoding);
        wire.create_topic("orders", 1, &[]);
        for _ in 0..40 {
            wire.append("orders", &[noise(10_000)]);
        }
        let mut request = fetch_request("orders", 0, 0);
        request.max_bytes = i32::MAX;
        request.topics[0].partitions[0].partition_max_bytes = i32::MAX;
        let data = only_partition(wire.call::<fetch::Api>(&request));
        let read = data.records.0.len();
        assert!(
            read > frame_bytes_max / 2 && read <= frame_bytes_max,
            "{read}"
        );
        // The same partition a thousand times over shares it.
        let asked = request.topics[0].partitions[0].clone();
        request.topics[0].partitions = vec![asked; 1_000];
        let response = wire.call::<fetch::Api>(&request);
        let partitions = &response.responses[0].partitions;
        let read: usize = partitions.iter().map(|p| p.records.0.len()).sum();
        assert_eq!(partitions.len(), 1_000);
        assert!(read <= frame_bytes_max, "{read}");
        assert!(!split(&partitions[0].records.0).is_empty());
    }
}

#[test]
fn numbers_below_zero_are_no_sizes() {
    for encoding in ENCODINGS {
        let broker = Setup::new().start();
        let mut wire = broker.connect_as(encoding);
        wire.create_topic("orders", 1, &[]);
        wire.append("orders", &["a"]);
        let request = fetch::Request {
            max_wait_ms: i32::MIN,
            min_bytes: i32::MIN,
            max_bytes: i32::MIN,
            ..fetch_request("orders", 0, 0)
        };
        let data = only_partition(wire.call::<fetch::Api>(&request));
        assert_eq!(data.error_code, ErrorCode::None);
        for partition in [-1, 1, i32::MIN, i32::MAX] {
            let code = wire.fetch("orders", partition, 0).error_code;
            assert_eq!(code, ErrorCode::UnknownTopicOrPartition, "{partition}");
            let code = wire
                .produce("orders", partition, 1, batch(&["a"]))
                .error_code;
            assert_eq!(code, ErrorCode::UnknownTopicOrPartition, "{partition}");
        }
        for timestamp in [-7, i64::MIN] {
            let code = wire.offset_at("orders", Timestamp(timestamp)).error_code;
            assert_eq!(code, ErrorCode::UnsupportedVersion, "{timestamp}");
        }
    }
}

/// A few bytes of a request can ask for a long answer. Repeated many times in one request, they must
/// not get that answer each time.
#[test]
fn a_request_that_repeats_itself_is_not_answered_a_thousandfold() {
    for encoding in ENCODINGS {
        let broker = Setup::new().start();
        let mut bystander = Bystander::of(&broker);
        let mut wire = broker.connect_as(encoding);
        wire.create_topic("orders", 1_000, &[]);

        let topic = metadata::MetadataRequestTopic {
            topic_id: TopicId::NONE,
            name: Some("orders".into()),
        };
        wire.call::<metadata::Api>(&metadata::Request {
            topics: Some(vec![topic; 10_000]),
            allow_auto_topic_creation: false,
            ..Default::default()
        });
        bystander.is_served_after("one topic 10,000 times");

        let broker_configs = DescribeConfigsResource {
            resource_type: RESOURCE_BROKER,
            resource_name: "1".into(),
            configuration_keys: None,
        };
        wire.call::<describe_configs::Api>(&describe_configs::Request {
            resources: vec![broker_configs; 50_000],
            include_synonyms: true,
            include_documentation: true,
        });
        bystander.is_served_after("one resource 50,000 times");
    }
}

#[test]
fn a_long_name_is_not_repeated_for_each_partition() {
    let broker = Setup::new().start();
    let mut bystander = Bystander::of(&broker);
    let mut wire = broker.connect();
    let name = "a".repeat(1_000_000);
    let mut request = produce_request(&name, 0, 1, Bytes::new());
    let partition = produce::PartitionProduceData {
        index: 0,
        records: Records(Bytes::new()),
        ..Default::default()
    };
    request.topic_data[0].partition_data = vec![partition; 2_000];
    let response = wire.call::<produce::Api>(&request);
    let result = &response.responses[0].partition_responses[1_999];
    assert!(
        [
            ErrorCode::UnknownTopicOrPartition,
            ErrorCode::InvalidTopicException
        ]
        .contains(&result.error_code),
        "{result:?}"
    );
    bystander.is_served_after("a name of a megabyte for 2,000 partitions");

    let asked = ListOffsetsPartition {
        partition_index: 0,
        current_leader_epoch: LeaderEpoch::NONE,
        timestamp: Timestamp(-1),
    };
    wire.call::<list_offsets::Api>(&list_offsets::Request {
        topics: vec![ListOffsetsTopic {
            name: name.clone(),
            partitions: vec![asked; 40_000],
        }],
        ..Default::default()
    });
    bystander.is_served_after("the same for ListOffsets");

    // In a session and outside of one; it is told at once.
    for session_epoch in [-1, 0] {
        let mut request = fetch_request(&name, 0, 0);
        request.max_wait_ms = 60_000;
        request.min_bytes = 1;
        request.session_epoch = session_epoch;
        let asked = request.topics[0].partitions[0].clone();
        request.topics[0].partitions = vec![asked; 500];
        let partitions = request.topics[0].partitions.iter_mut().zip(0..);
        partitions.for_each(|(asked, index)| asked.partition = index);
        let response = wire.call::<fetch::Api>(&request);
        let partitions = &response.responses[0].partitions;
        assert_eq!(partitions.len(), 500);
        let code = partitions[499].error_code;
        assert_eq!(code, ErrorCode::InvalidTopicException);
        bystander.is_served_after("the same for Fetch");
    }
    let most = broker.peak_allocated_bytes();
    assert!(most < ALLOCATED_BYTES_MAX, "{most} bytes");
}
