//! Records of all codecs in several segments, a log that is trimmed, one that is compacted, and an idempotent producer.

use std::ops::Range;

use bytes::Bytes;
use klamm::model::{ErrorCode, Offset, Timestamp};
use klamm::protocol::init_producer_id;
use klamm::protocol::list_offsets::{EARLIEST_TIMESTAMP, LATEST_TIMESTAMP};
use klamm::record::{BatchBuilder, Codec, Header, ProducerStamp};
use klamm_harness::requests::ACKS_ALL;
use klamm_harness::{batches, eventually};

use crate::Subject;
use crate::fixture::Release;
use crate::server::Server;

pub const SUBJECT: Subject = Subject {
    since: Release(0, 1, 0),
    write,
    check,
    resume,
};

pub const EVENTS: &str = "events";
/// The offsets that [`EVENTS`] has. Its start is within a batch.
pub const KEPT: Range<i64> = 25..200;
pub const BATCH_RECORDS: i64 = 20;
const BATCH_BYTES_MAX: usize = 1 << 20;
const CODECS: [Codec; 5] = [
    Codec::None,
    Codec::Gzip,
    Codec::Snappy,
    Codec::Lz4,
    Codec::Zstd,
];

const COMPACTED: &str = "prices";
const UPDATES: [(&str, Option<&str>); 6] = [
    ("tea", Some("1")),
    ("cake", Some("2")),
    ("milk", Some("3")),
    ("tea", Some("4")),
    ("cake", None),
    ("soup", Some("5")),
];
/// Compaction removes the updates before this offset.
const FIRST_CURRENT: i64 = 2;

const IDEMPOTENT: &str = "deduplicated";

#[derive(Debug, PartialEq)]
struct Record {
    offset: i64,
    timestamp: Timestamp,
    key: Option<String>,
    value: Option<String>,
    headers: Vec<(String, Option<String>)>,
}

/// 2020-01-01T00:00:00Z, and a second for each offset.
fn time_of(offset: i64) -> Timestamp {
    Timestamp((1_577_836_800 + offset) * 1000)
}

fn event(offset: i64) -> Record {
    let headers = [("trace", Some(format!("t{offset}"))), ("empty", None)];
    Record {
        offset,
        timestamp: time_of(offset),
        key: (offset % 3 > 0).then(|| format!("key {offset}")),
        value: (offset % 7 > 0).then(|| format!("{offset:-<200}")),
        headers: Vec::from(headers.map(|(name, value)| (name.into(), value))),
    }
}

fn update(offset: i64) -> Record {
    let (key, value) = UPDATES[offset as usize];
    Record {
        offset,
        timestamp: time_of(offset),
        key: Some(key.into()),
        value: value.map(String::from),
        headers: Vec::new(),
    }
}

fn encode(records: impl IntoIterator<Item = Record>, codec: Codec) -> Bytes {
    fn bytes(text: &Option<String>) -> Option<&[u8]> {
        text.as_deref().map(str::as_bytes)
    }
    let mut builder = BatchBuilder::default();
    for record in records {
        let headers = Vec::from_iter(record.headers.iter().map(|(key, value)| Header {
            key,
            value: bytes(value),
        }));
        let (key, value) = (bytes(&record.key), bytes(&record.value));
        builder.append(record.timestamp, key, value, &headers);
    }
    builder.build(codec, ProducerStamp::NONE).unwrap()
}

/// Appends a batch to the first partition, and returns its offset.
#[track_caller]
pub fn append(server: &Server, topic: &str, batch: Bytes) -> i64 {
    let result = server.wire().produce(topic, 0, ACKS_ALL, batch);
    assert_eq!(result.error_code, ErrorCode::None, "{topic}: {result:?}");
    result.base_offset.0
}

/// All records of the first partition, from the start that the broker reports.
fn read(server: &Server, topic: &str) -> Vec<Record> {
    let text = |bytes: &[u8]| String::from_utf8(bytes.to_vec()).unwrap();
    let (start, end) = server.with_client(async |client| {
        let offset = async |time| client.admin().list_offsets(topic, time).await.unwrap()[0].1;
        (
            offset(EARLIEST_TIMESTAMP).await,
            offset(LATEST_TIMESTAMP).await,
        )
    });
    let (mut wire, mut from, mut all) = (server.wire(), start, Vec::new());
    eventually("the log is read to its end", || {
        let data = wire.fetch(topic, 0, from.0);
        let code = data.error_code;
        assert!(code.is_ok() || code.is_retriable(), "{topic}: {code:?}");
        for batch in batches::split(&data.records.0) {
            for record in &batch.records(BATCH_BYTES_MAX).unwrap() {
                let record = record.unwrap();
                let headers = record.headers.raw();
                let headers = headers.map(|(name, value)| (text(name), value.map(text)));
                all.push(Record {
                    offset: record.offset.0,
                    timestamp: record.timestamp,
                    key: record.key.map(text),
                    value: record.value.map(text),
                    headers: headers.collect(),
                });
            }
            from = batch.header().next_offset();
        }
        from >= end
    });
    all.retain(|record| record.offset >= start.0);
    all
}

/// Writes the events with these offsets, in whole batches that take turns with the codecs.
pub fn write_events(server: &Server, topic: &str, offsets: Range<i64>) {
    let firsts = offsets.step_by(BATCH_RECORDS as usize);
    for (first, codec) in firsts.zip(CODECS.into_iter().cycle()) {
        let batch = encode((first..first + BATCH_RECORDS).map(event), codec);
        assert_eq!(append(server, topic, batch), first);
    }
}

/// The topic has exactly these events, and finds them by their times.
pub fn check_events(server: &Server, topic: &str, offsets: Range<i64>) {
    let expected = Vec::from_iter(offsets.clone().map(event));
    assert_eq!(read(server, topic), expected, "{topic}");
    let mut wire = server.wire();
    for offset in offsets.step_by(17) {
        let found = wire.offset_at(topic, time_of(offset));
        assert_eq!(found.offset, Offset(offset), "{topic}: {found:?}");
    }
}

fn current_prices() -> Vec<Record> {
    (FIRST_CURRENT..UPDATES.len() as i64).map(update).collect()
}

fn payment(producer_id: i64, sequence: i32) -> Bytes {
    let stamp = ProducerStamp {
        producer_id,
        producer_epoch: 0,
        base_sequence: sequence,
    };
    batches::stamped(&[format!("payment {sequence}")], stamp)
}

fn new_producer_id(server: &Server) -> i64 {
    let request = init_producer_id::Request::default();
    let answer = server.wire().call::<init_producer_id::Api>(&request);
    assert_eq!(answer.error_code, ErrorCode::None);
    answer.producer_id
}

fn write(server: &Server) {
    server.create_topic(EVENTS, 1, &[("segment.ms", "60000")]);
    write_events(server, EVENTS, 0..KEPT.end);
    server.with_client(async |client| {
        let admin = client.admin();
        let start = Offset(KEPT.start);
        admin.delete_records(EVENTS, 0, start).await.unwrap();
    });

    let compaction = [
        ("cleanup.policy", "compact"),
        ("min.cleanable.dirty.ratio", "0"),
        ("segment.ms", "100"),
    ];
    server.create_topic(COMPACTED, 1, &compaction);
    for record in (0..UPDATES.len() as i64).map(update) {
        append(server, COMPACTED, encode([record], Codec::Lz4));
    }
    eventually("the log is compacted", || {
        read(server, COMPACTED) == current_prices()
    });

    server.create_topic(IDEMPOTENT, 1, &[]);
    let producer_id = new_producer_id(server);
    for sequence in 0..3 {
        append(server, IDEMPOTENT, payment(producer_id, sequence));
    }
}

fn check(server: &Server) {
    check_events(server, EVENTS, KEPT);
    assert_eq!(read(server, COMPACTED), current_prices());
    let payments = server.raw().read_stable(IDEMPOTENT, 0);
    assert_eq!(payments.values(), ["payment 0", "payment 1", "payment 2"]);
}

fn resume(server: &Server) {
    let end = KEPT.end + BATCH_RECORDS;
    write_events(server, EVENTS, KEPT.end..end);
    check_events(server, EVENTS, KEPT.start..end);

    // A repeated batch gets its first offset again, and no new producer gets the same id.
    let stored = server.wire().fetch(IDEMPOTENT, 0, 0).records.0;
    let producer_id = batches::split(&stored)[0].header().producer_id;
    for sequence in [2, 3] {
        let offset = append(server, IDEMPOTENT, payment(producer_id, sequence));
        assert_eq!(offset, i64::from(sequence));
    }
    assert!(new_producer_id(server) > producer_id);
}
