//! Transactions as partitions know them, and those that hang there: no coordinator will end them (KIP-664).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::{RETRY_TIMEOUT, TransactionDescription};
use crate::admin::{Admin, check_partition, only_result};
use crate::cluster::leader_in;
use crate::coordinator::Retries;
use crate::{ClientError, TopicPartition};
use klamm_model::{BrokerId, Collect, ErrorCode, Offset, ProducerIdentity, Timestamp};
use klamm_protocol::{describe_producers, write_txn_markers};

/// Between the two times that the coordinators are asked about a transaction. A broker that has just become a leader
/// may not have begun to coordinate at the first time.
const SECOND_LOOK_AFTER: Duration = Duration::from_millis(500);

/// A transaction that has records in a partition, and no marker yet.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct OpenTransaction {
    /// The partition's topic.
    pub topic: Arc<str>,
    /// The partition's number.
    pub partition: i32,
    /// Its producer, with the latest epoch that the partition knows.
    pub producer: ProducerIdentity,
    /// The offset of its first record. The last stable offset is at most this.
    pub first_offset: Offset,
    /// The timestamp of the producer's last batch.
    pub last_timestamp: Timestamp,
    /// The coordinator epoch of the producer's last marker in this partition; -1 if it has none.
    pub coordinator_epoch: i32,
}

impl OpenTransaction {
    /// Whether the coordinator's transaction will write a marker that ends this one.
    pub fn is_part_of(&self, transaction: &TransactionDescription) -> bool {
        transaction.producer.id == self.producer.id
            && transaction.is_open()
            && transaction.partitions.contains(&self.key())
    }

    fn key(&self) -> TopicPartition {
        (self.topic.clone(), self.partition)
    }

    /// Differs from that of every other transaction.
    fn start(&self) -> (TopicPartition, Offset) {
        (self.key(), self.first_offset)
    }
}

impl Admin {
    /// The open transactions of these partitions, ordered by partition and first offset. Sends one request to each leader.
    pub async fn open_transactions(
        &self,
        partitions: &BTreeSet<TopicPartition>,
    ) -> Result<Vec<OpenTransaction>, ClientError> {
        let mut retries = Retries::new(&self.client, RETRY_TIMEOUT);
        let mut since = None;
        loop {
            match self.ask_for_producers(partitions, since).await {
                Ok(open) => return Ok(open),
                Err(error) if is_missing(&error) => return Err(error),
                Err(error) => retries.pause_after(error).await?,
            }
            since = Some(Instant::now());
        }
    }

    /// Selects the transactions that no coordinator will end. They hold back their partitions' last stable offsets
    /// until they are [aborted](Admin::abort_in_partition).
    ///
    /// A coordinator tracks a partition from before a transaction's first batch until after its marker. So a
    /// transaction of any age hangs if no coordinator knows it, and it is open both before and after they are asked.
    pub async fn hanging_among(
        &self,
        open: Vec<OpenTransaction>,
    ) -> Result<Vec<OpenTransaction>, ClientError> {
        let suspects = self.denied_and_still_open(open).await?;
        if !suspects.is_empty() {
            sleep(SECOND_LOOK_AFTER).await;
        }
        self.denied_and_still_open(suspects).await
    }

    async fn denied_and_still_open(
        &self,
        mut open: Vec<OpenTransaction>,
    ) -> Result<Vec<OpenTransaction>, ClientError> {
        let producer_ids = open.iter().map(|it| it.producer.id).collect();
        let known = self.transactions_of(&producer_ids).await?;
        let known = known.iter().map(|it| (it.producer.id, it)).collect_map();
        open.retain(|it| {
            !known
                .get(&it.producer.id)
                .is_some_and(|known| it.is_part_of(known))
        });
        let denied = open.iter().map(OpenTransaction::start).collect_set();
        let partitions = open.iter().map(OpenTransaction::key).collect();
        let mut still_open = self.open_transactions(&partitions).await?;
        still_open.retain(|it| denied.contains(&it.start()));
        Ok(still_open)
    }

    /// Writes an abort marker into the transaction's partition, without its coordinator. This is for
    /// [hanging](Admin::hanging_among) transactions: any other transaction could still commit in its other partitions.
    pub async fn abort_in_partition(&self, open: &OpenTransaction) -> Result<(), ClientError> {
        let request = write_txn_markers::Request {
            markers: vec![write_txn_markers::WritableTxnMarker {
                producer_id: open.producer.id,
                producer_epoch: open.producer.epoch,
                transaction_result: false,
                topics: vec![write_txn_markers::WritableTxnMarkerTopic {
                    name: open.topic.to_string(),
                    partition_indexes: vec![open.partition],
                }],
                coordinator_epoch: open.coordinator_epoch.max(0),
                ..Default::default()
            }],
        };
        let leader = self.client.leader(&open.topic, open.partition).await?;
        let response = self.call_broker::<write_txn_markers::Api>(Some(leader), &request);
        let marker = only_result(response.await?.markers, "WriteTxnMarkers")?;
        let topic = only_result(marker.topics, "WriteTxnMarkers")?;
        let result = only_result(topic.partitions, "WriteTxnMarkers")?;
        check_partition(&open.topic, open.partition, result.error_code, None)
    }

    /// Asks the leaders according to metadata that is newer than `since`, or else any.
    async fn ask_for_producers(
        &self,
        partitions: &BTreeSet<TopicPartition>,
        since: Option<Instant>,
    ) -> Result<Vec<OpenTransaction>, ClientError> {
        let mut by_leader: BTreeMap<BrokerId, BTreeMap<&str, Vec<i32>>> = BTreeMap::new();
        for (topic, partition) in partitions {
            let metadata = match since {
                Some(since) => self.client.topic_since(topic, since).await?,
                None => self.client.topic(topic).await?,
            };
            let topics = by_leader
                .entry(leader_in(&metadata, *partition)?)
                .or_default();
            topics.entry(topic).or_default().push(*partition);
        }
        let mut open = Vec::new();
        for (leader, topics) in by_leader {
            let topics = topics.into_iter().map(|(name, partition_indexes)| {
                describe_producers::TopicRequest {
                    name: name.to_owned(),
                    partition_indexes,
                }
            });
            let request = describe_producers::Request {
                topics: topics.collect(),
            };
            let response = self.call_broker::<describe_producers::Api>(Some(leader), &request);
            open.extend(open_in(response.await?)?);
        }
        open.sort_by_key(OpenTransaction::start);
        Ok(open)
    }
}

/// Whether the topic or partition doesn't exist.
fn is_missing(error: &ClientError) -> bool {
    error.code() == Some(ErrorCode::UnknownTopicOrPartition)
}

fn open_in(response: describe_producers::Response) -> Result<Vec<OpenTransaction>, ClientError> {
    let mut open = Vec::new();
    for topic in response.topics {
        let name: Arc<str> = topic.name.into();
        for result in topic.partitions {
            let partition = result.partition_index;
            check_partition(&name, partition, result.error_code, result.error_message)?;
            let producers = result.active_producers.into_iter();
            let producers = producers.filter(|it| it.current_txn_start_offset >= Offset::ZERO);
            open.extend(producers.map(|it| OpenTransaction {
                topic: name.clone(),
                partition,
                producer: ProducerIdentity {
                    id: it.producer_id,
                    epoch: i16::try_from(it.producer_epoch).unwrap_or(i16::MAX),
                },
                first_offset: it.current_txn_start_offset,
                last_timestamp: it.last_timestamp,
                coordinator_epoch: it.coordinator_epoch,
            }));
        }
    }
    Ok(open)
}
