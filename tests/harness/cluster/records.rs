//! Reads what is in a cluster's partitions.

use std::time::Instant;

use klamm_client::{Client, ConsumerConfig, StartAt};
use klamm_model::{BrokerId, Offset};
use klamm_protocol::list_offsets::LATEST_TIMESTAMP;

use super::Cluster;
use crate::WAIT_MAX;

impl Cluster {
    /// All records of the first partition, each with its offset.
    pub async fn read_all(&self, client: &Client, topic: &str) -> Vec<(i64, Vec<u8>)> {
        self.read_partition(client, topic, 0).await
    }

    pub async fn read_partition(
        &self,
        client: &Client,
        topic: &str,
        partition: i32,
    ) -> Vec<(i64, Vec<u8>)> {
        let admin = client.admin();
        // The client may still know a former leader.
        admin.list_topics().await.unwrap();
        let end = admin.list_offset(topic, partition, LATEST_TIMESTAMP).await;
        let end = end.unwrap();
        let mut consumer = client.consumer(ConsumerConfig::default());
        let assigned = consumer.assign(topic, partition, StartAt::Beginning);
        assigned.await.unwrap();
        let mut read = Vec::new();
        // An hour's records may take minutes to come from a bucket.
        let mut last_progress = Instant::now();
        while consumer.position(topic, partition) < Some(end) {
            let count = read.len();
            assert!(
                last_progress.elapsed() < WAIT_MAX,
                "{count} of {end} were read"
            );
            for batch in &consumer.poll(WAIT_MAX).await.unwrap() {
                for record in batch.records() {
                    read.push((record.offset.0, record.value.unwrap().to_vec()));
                    last_progress = Instant::now();
                }
            }
        }
        read
    }

    /// The number of records that one poll returns from a node.
    pub async fn poll_count(&self, node: BrokerId, topic: &str) -> usize {
        let client = self.client_of(node).await;
        let mut consumer = client.consumer(ConsumerConfig::default());
        let assigned = consumer.assign(topic, 0, StartAt::Offset(Offset(0)));
        assigned.await.unwrap();
        let batches = consumer.poll(WAIT_MAX).await.unwrap();
        batches.iter().map(|batch| batch.records().count()).sum()
    }
}
