//! Writes an application's input, and reads its results.

use std::time::{Duration, Instant};

use klamm::client::{
    Client, Consumer, ConsumerConfig, FetchedBatch, Isolation, ProducerConfig, ProducerRecord,
    StartAt,
};
use klamm::protocol::list_offsets::LATEST_TIMESTAMP;
use klamm::record::RecordView;
use klamm_harness::WAIT_MAX;

pub const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// From `KEY=VALUE`, or only a key for a null value.
pub fn record<'a>(topic: &'a str, line: &'a str) -> ProducerRecord<'a> {
    let record = ProducerRecord::to(topic);
    match line.split_once('=') {
        Some((key, value)) => record.key(key.as_bytes()).value(value.as_bytes()),
        None => record.key(line.as_bytes()),
    }
}

/// Returns when all are acknowledged.
pub async fn write(client: &Client, records: impl IntoIterator<Item = ProducerRecord<'_>>) {
    let producer = client.producer(ProducerConfig::default());
    for record in records {
        drop(producer.send(record).await.unwrap());
    }
    producer.close().await;
    assert_eq!(producer.first_error(), None);
}

/// Reads committed records as `KEY=VALUE`, followed by their headers in the same form.
pub struct Reader {
    client: Client,
    consumer: Consumer,
    pub lines: Vec<String>,
}

impl Reader {
    pub async fn new(client: &Client, topic: &str) -> Reader {
        let mut consumer = client.consumer(ConsumerConfig::default());
        consumer
            .assign_topic(topic, StartAt::Beginning)
            .await
            .unwrap();
        Reader {
            client: client.clone(),
            consumer,
            lines: Vec::new(),
        }
    }

    pub async fn poll(&mut self) {
        match self.consumer.poll(POLL_INTERVAL).await {
            Ok(batches) => self
                .lines
                .extend(batches.iter().flat_map(FetchedBatch::records).map(line)),
            Err(error) => assert!(error.is_retriable(), "{error}"),
        }
    }

    /// Reads until it has at least this many lines.
    pub async fn await_lines(&mut self, count: usize) {
        let start = Instant::now();
        while self.lines.len() < count {
            let (found, last) = (self.lines.len(), self.lines.last());
            assert!(
                start.elapsed() < WAIT_MAX,
                "only {found} of {count} records have come, the last being {last:?}"
            );
            self.poll().await;
        }
    }

    /// Reads all that has been written, for which it waits until open transactions have ended.
    pub async fn finish(mut self) -> Vec<String> {
        let admin = self
            .client
            .admin()
            .with_isolation(Isolation::ReadUncommitted);
        let start = Instant::now();
        for (topic, partition) in self.consumer.assignment() {
            let end = admin
                .list_offset(&topic, partition, LATEST_TIMESTAMP)
                .await
                .unwrap();
            while self.consumer.position(&topic, partition) < Some(end) {
                assert!(start.elapsed() < WAIT_MAX, "a transaction stays open");
                self.poll().await;
            }
        }
        self.lines
    }
}

fn line(record: RecordView<'_>) -> String {
    let text =
        |bytes: Option<&[u8]>| String::from_utf8_lossy(bytes.unwrap_or_default()).into_owned();
    let mut line = format!("{}={}", text(record.key), text(record.value));
    for header in record.headers.iter() {
        line += &format!(" {}={}", header.key, text(header.value));
    }
    line
}

/// Compares many lines in any order, and shows only the first difference.
#[track_caller]
pub fn assert_same(mut found: Vec<String>, expected: impl IntoIterator<Item = String>) {
    let mut expected = Vec::from_iter(expected);
    found.sort();
    expected.sort();
    for index in 0..found.len().max(expected.len()) {
        assert_eq!(
            found.get(index),
            expected.get(index),
            "{} records, of {} expected",
            found.len(),
            expected.len()
        );
    }
}
