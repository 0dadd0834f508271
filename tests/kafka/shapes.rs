//! The libraries for Rust read every shape of log, and Fetch serves them as Kafka would. `tools.sh` does the same with
//! the other clients.

use klamm::model::Isolation::{self, ReadCommitted, ReadUncommitted};
use klamm::protocol::fetch;
use klamm_harness::Node;
use klamm_harness::batches::split;
use klamm_harness::requests::{fetch_request, only_partition};
use klamm_harness::shapes::{Shape, write_all, write_tiered};
use klamm_harness::wire::Wire;

use crate::library::{consumer_at, klamm, next, rskafka};
use crate::report::{Client, Row};

fn text(value: Option<Vec<u8>>) -> String {
    String::from_utf8(value.unwrap()).unwrap()
}

fn rdkafka_reads(broker: &Node, shape: &Shape, isolation: Isolation) {
    let level = match isolation {
        ReadCommitted => "read_committed",
        ReadUncommitted => "read_uncommitted",
    };
    let from = rdkafka::Offset::Beginning;
    let consumer = consumer_at(broker, shape.topic, 0, from, &[("isolation.level", level)]);
    for value in shape.values(isolation) {
        assert_eq!(text(next(&consumer).value), value, "{}", shape.topic);
    }
}

/// It can't decode a marker, and can only continue after the last record that it got.
async fn rskafka_reads(broker: &Node, shape: &Shape) {
    let partition = rskafka(broker, shape.topic, 0).await;
    let earliest = rskafka::client::partition::OffsetAt::Earliest;
    let mut from = partition.get_offset(earliest).await.unwrap();
    let (expected, mut read) = (shape.values(ReadUncommitted), Vec::new());
    while read.len() < expected.len() {
        let fetched = partition.fetch_records(from, 1..100_000, 1_000).await;
        let (records, _) = fetched.unwrap();
        assert!(!records.is_empty(), "{}: nothing at {from}", shape.topic);
        for record in records {
            from = record.offset + 1;
            read.push(text(record.record.value));
        }
    }
    assert_eq!(read, expected, "{}", shape.topic);
}

/// Wherever a fetch starts, and whichever limit it has.
fn each_response_has_records_and_no_empty_batch(wire: &mut Wire, shape: &Shape) {
    let last = wire.fetch(shape.topic, 0, i64::MAX);
    for from in last.log_start_offset.0..last.high_watermark.0 {
        let mut request = fetch_request(shape.topic, 0, from);
        if shape.topic.starts_with("tiered") {
            (request.min_bytes, request.max_wait_ms) = (1, 30_000);
        }
        match from % 3 {
            0 => request.max_bytes = 1,
            1 => request.topics[0].partitions[0].partition_max_bytes = 1,
            _ => request.max_bytes = 10_000,
        }
        let data = only_partition(wire.call::<fetch::Api>(&request));
        let batches = split(&data.records.0);
        let counts = Vec::from_iter(batches.iter().map(|it| it.header().record_count));
        let has_only_records = !counts.is_empty() && !counts.contains(&0);
        assert!(has_only_records, "{} from {from}: {counts:?}", shape.topic);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_shape_of_log_is_read() {
    let rows = [
        Row::new(Client::Rdkafka, "reads every shape of log"),
        Row::new(
            Client::Rskafka,
            "reads every shape of log that has no transactions",
        ),
    ];
    let broker = Node::start_with(&[
        ("KLAMM__LOG__CLEANER_BACKOFF_MS", "100"),
        ("KLAMM__LOG__RETENTION_CHECK_INTERVAL_MS", "200"),
        ("KLAMM__REMOTE__URL", "bucket"),
    ]);
    let mut wire = Wire::kafka(broker.kafka.parse().unwrap()).unwrap();
    let client = klamm(&broker).await;
    let (local, tiered) = tokio::join!(write_all(&client), write_tiered(&client));
    for shape in local.into_iter().chain(tiered) {
        each_response_has_records_and_no_empty_batch(&mut wire, &shape);
        rdkafka_reads(&broker, &shape, ReadCommitted);
        rdkafka_reads(&broker, &shape, ReadUncommitted);
        if !shape.topic.contains("transactions") {
            rskafka_reads(&broker, &shape).await;
        }
    }
    rows.into_iter().for_each(Row::works);
}
