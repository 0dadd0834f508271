//! Logs of every shape that a consumer can meet, each with the values that it should read.
//!
//! Values are lines of text, and each log ends with a plain record. The broker needs a short `log.cleaner_backoff_ms`.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use klamm_client::{
    Client, ConsumerConfig, DeliveryFuture, NewTopic, Producer, ProducerConfig, ProducerRecord,
    Resource, StartAt, Transaction,
};
use klamm_model::{Isolation, Offset, Timestamp};
use klamm_protocol::incremental_alter_configs::AlterConfigOp;
use klamm_protocol::list_offsets::EARLIEST_LOCAL_TIMESTAMP;
use klamm_record::Codec;

use crate::WAIT_MAX;
use crate::rng::Rng;

/// A record that is so much later than the others starts a new segment.
const SEGMENT_MS: i64 = 5_000;
const COMPACTED: [(&str, &str); 5] = [
    ("cleanup.policy", "compact"),
    ("delete.retention.ms", "0"),
    ("min.cleanable.dirty.ratio", "0"),
    ("segment.bytes", "1048576"),
    ("segment.ms", "5000"),
];
const TIERED: [(&str, &str); 3] = [
    ("remote.storage.enable", "true"),
    ("local.retention.bytes", "0"),
    ("cleanup.policy", "delete"),
];

/// A topic with one partition.
pub struct Shape {
    pub topic: &'static str,
    /// By offset.
    records: BTreeMap<Offset, Written>,
}

struct Written {
    key: String,
    value: Option<String>,
    is_aborted: bool,
}

impl Shape {
    /// What a consumer reads from the beginning.
    pub fn values(&self, isolation: Isolation) -> Vec<&str> {
        let is_read = |it: &&Written| isolation == Isolation::ReadUncommitted || !it.is_aborted;
        let records = self.records.values().filter(is_read);
        records.filter_map(|it| it.value.as_deref()).collect()
    }
}

/// Writes all shapes, and waits for their compaction.
pub async fn write_all(client: &Client) -> Vec<Shape> {
    vec![
        compacted_records(client).await,
        with_tombstones(client, "compacted-batches")
            .await
            .compact()
            .await,
        transactions(client, "transactions", &[])
            .await
            .finish()
            .await,
        (transactions(client, "compacted-transactions", &COMPACTED).await)
            .compact()
            .await,
        trim(
            client,
            several_producers(client, "trimmed", &[])
                .await
                .finish()
                .await,
        )
        .await,
        several_producers(client, "several-producers", &[])
            .await
            .finish()
            .await,
        (several_producers(client, "recompressed", &[("compression.type", "gzip")]).await)
            .finish()
            .await,
    ]
}

/// The same shapes, combined into three logs of which the broker keeps only the last record. It needs a
/// `remote.url` and a short `log.retention_check_interval_ms`.
pub async fn write_tiered(client: &Client) -> Vec<Shape> {
    let transactions = transactions(
        client,
        "tiered-transactions",
        &[("compression.type", "gzip")],
    )
    .await;
    let producers = several_producers(client, "tiered-trimmed", &[]).await;
    let mut compacted = with_tombstones(client, "tiered-after-compaction").await;
    compacted.await_compaction().await;
    vec![
        transactions.tier().await,
        trim(client, producers.tier().await).await,
        compacted.tier().await,
    ]
}

/// Several segments with one record in each batch, and random keys.
async fn compacted_records(client: &Client) -> Shape {
    let mut writer = Writer::create(client, "compacted-records", &COMPACTED).await;
    let producer = client.producer(ProducerConfig {
        batch_bytes: 1,
        ..ProducerConfig::default()
    });
    let mut random = Rng::new(1);
    for number in 0..1_500 {
        let value = format!("{number:02000}");
        writer.send(&producer, random.below(500), Some(value)).await;
    }
    writer.compact().await
}

/// Batches that lose some of their records or all, also as the last of their producers, and tombstones that expire.
async fn with_tombstones(client: &Client, topic: &'static str) -> Writer {
    let mut writer = several_producers(client, topic, &COMPACTED).await;
    for key in (0..40).step_by(3) {
        writer.send(&writer.plain.clone(), key, None).await;
    }
    writer
}

/// Idempotent producers with and without compression, of which the later ones write the same keys again.
async fn several_producers(
    client: &Client,
    topic: &'static str,
    configs: &[(&str, &str)],
) -> Writer {
    let mut writer = Writer::create(client, topic, configs).await;
    for (round, codec) in [Codec::None, Codec::Gzip].repeat(4).into_iter().enumerate() {
        let producer = client.producer(ProducerConfig {
            codec,
            ..ProducerConfig::default()
        });
        for key in 0..40 - round.saturating_sub(3) * 5 {
            let value = format!("key {key} of producer {round}");
            writer.send(&producer, key, Some(value)).await;
        }
        producer.flush().await;
    }
    writer
}

/// Transactions of two producers that overlap. Every third one is aborted.
async fn transactions(client: &Client, topic: &'static str, configs: &[(&str, &str)]) -> Writer {
    let mut writer = Writer::create(client, topic, configs).await;
    let producers = ["a", "b"].map(|name| {
        client.transactional_producer(ProducerConfig::default(), &*format!("{topic}-{name}"))
    });
    for round in 0..6 {
        let mut open = Vec::new();
        for (number, producer) in (2 * round..).zip(&producers) {
            let (transaction, aborts) = (producer.begin().await.unwrap(), number % 3 == 1);
            for key in number..number + 4 {
                let value = format!("key {key} of transaction {number}");
                writer.send_in(&transaction, key, value, aborts).await;
            }
            open.push((transaction, aborts));
        }
        for (transaction, aborts) in open {
            match aborts {
                true => transaction.abort().await.unwrap(),
                false => transaction.commit().await.unwrap(),
            }
        }
    }
    writer
}

/// Makes the log start within a batch.
async fn trim(client: &Client, mut shape: Shape) -> Shape {
    let start = Offset(55);
    (client.admin().delete_records(shape.topic, 0, start).await).unwrap();
    shape.records = shape.records.split_off(&start);
    shape
}

struct Writer {
    client: Client,
    plain: Producer,
    shape: Shape,
    sent: Vec<(DeliveryFuture, Written)>,
    /// How far the timestamps are ahead of the clock.
    ahead_ms: i64,
}

impl Writer {
    async fn create(client: &Client, topic: &'static str, configs: &[(&str, &str)]) -> Writer {
        let configs = configs
            .iter()
            .map(|(key, value)| (key.to_string(), value.to_string()));
        let new = NewTopic {
            name: topic.into(),
            partitions: Some(1),
            configs: configs.collect(),
            ..NewTopic::default()
        };
        client.admin().create_topic(&new).await.unwrap();
        Writer {
            client: client.clone(),
            plain: client.producer(ProducerConfig::default()),
            shape: Shape {
                topic,
                records: BTreeMap::new(),
            },
            sent: Vec::new(),
            ahead_ms: 0,
        }
    }

    fn record<'a>(&self, written: &'a Written) -> ProducerRecord<'a> {
        let time = Timestamp(Timestamp::now().0 + self.ahead_ms);
        let record = ProducerRecord::to(self.shape.topic).timestamp(time);
        ProducerRecord {
            value: written.value.as_deref().map(str::as_bytes),
            ..record.key(written.key.as_bytes())
        }
    }

    async fn send(&mut self, producer: &Producer, key: usize, value: Option<String>) {
        let written = Written {
            key: format!("key {key}"),
            value,
            is_aborted: false,
        };
        let delivery = producer.send(self.record(&written)).await.unwrap();
        self.sent.push((delivery, written));
    }

    /// Waits for the delivery, which an abort would cancel.
    async fn send_in(
        &mut self,
        transaction: &Transaction,
        key: usize,
        value: String,
        is_aborted: bool,
    ) {
        let written = Written {
            key: format!("key {key}"),
            value: Some(value),
            is_aborted,
        };
        let delivery = transaction.send(self.record(&written)).await.unwrap();
        self.sent.push((delivery, written));
        self.await_deliveries().await;
    }

    async fn await_deliveries(&mut self) {
        for (delivery, written) in self.sent.drain(..) {
            (self.shape.records).insert(delivery.await.unwrap().offset, written);
        }
    }

    /// Appends a record with a key of its own, after all others.
    async fn append_last(&mut self) {
        self.await_deliveries().await;
        let key = 1_000_000 + self.shape.records.len();
        self.send(&self.plain.clone(), key, Some(format!("last {key}")))
            .await;
        self.await_deliveries().await;
    }

    async fn finish(mut self) -> Shape {
        self.append_last().await;
        self.shape
    }

    async fn configure(&self, configs: &[(&str, &str)]) {
        let changes = configs
            .iter()
            .map(|(key, value)| (key.to_string(), AlterConfigOp::Set, Some(value.to_string())));
        let (admin, topic) = (
            self.client.admin(),
            Resource::Topic(self.shape.topic.into()),
        );
        admin
            .alter_configs(&topic, &Vec::from_iter(changes))
            .await
            .unwrap();
    }

    /// Waits until the records are only in the bucket, and appends a local one.
    async fn tier(mut self) -> Shape {
        self.append_last().await;
        self.configure(&TIERED).await;
        let (admin, topic, begun) = (self.client.admin(), self.shape.topic, Instant::now());
        loop {
            let start = admin
                .list_offset(topic, 0, EARLIEST_LOCAL_TIMESTAMP)
                .await
                .unwrap();
            if self.shape.records.keys().last() < Some(&start) {
                self.configure(&[("local.retention.bytes", "-2")]).await;
                return self.finish().await;
            }
            assert!(begun.elapsed() < WAIT_MAX, "{topic} is local from {start}");
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }

    async fn compact(mut self) -> Shape {
        self.await_compaction().await;
        self.shape
    }

    /// Starts new segments until only the last value of each key is left.
    async fn await_compaction(&mut self) {
        self.await_deliveries().await;
        let records = &mut self.shape.records;
        records.retain(|_, it| !it.is_aborted);
        let last: BTreeMap<_, _> = records
            .iter()
            .map(|(at, it)| (it.key.clone(), *at))
            .collect();
        records.retain(|at, it| last[&it.key] == *at && it.value.is_some());
        let begun = Instant::now();
        loop {
            self.ahead_ms += SEGMENT_MS + 1;
            self.append_last().await;
            let offsets = self.read_offsets().await;
            if offsets.iter().eq(self.shape.records.keys()) {
                return;
            }
            assert!(
                begun.elapsed() < WAIT_MAX,
                "{}: {offsets:?}",
                self.shape.topic
            );
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
    }

    async fn read_offsets(&self) -> Vec<Offset> {
        let config = ConsumerConfig::default();
        let mut consumer =
            (self.client).consumer_with_isolation(config, Isolation::ReadUncommitted);
        (consumer
            .assign(self.shape.topic, 0, StartAt::Beginning)
            .await)
            .unwrap();
        let mut offsets = Vec::new();
        while offsets.last() != self.shape.records.keys().last() {
            let batches = consumer.poll(WAIT_MAX).await.unwrap();
            offsets.extend(
                batches
                    .iter()
                    .flat_map(|it| it.records())
                    .map(|it| it.offset),
            );
        }
        offsets
    }
}
