//! One attempt to deliver a batch, and its outcome.

use std::sync::Arc;

use bytes::Bytes;
use tokio::time::{Instant, sleep};

use super::buffer::{Batch, Partition};
use super::record::{Appended, Receipt};
use super::{Acks, Shared};
use crate::ClientError;
use crate::cluster::{TOPIC_PROPAGATION, is_stale_metadata};
use crate::connection::{Call, Purpose};
use crate::denial::is_failed_login;
use klamm_model::{BrokerId, ErrorCode};
use klamm_protocol::{Records, produce};
use klamm_record::BatchHeader;

/// A batch that was sent at least once, or is about to be.
pub(super) struct SentBatch {
    pub bytes: Bytes,
    pub records: i32,
    pub receipt: Arc<Receipt>,
    pub opened_at: Instant,
    pub reserved: usize,
    pub call: Option<Call<produce::Api>>,
    /// The broker that got the last attempt, and when.
    pub sent_to: Option<(BrokerId, Instant)>,
    /// An earlier attempt may have appended the batch, although no answer confirmed it.
    pub in_doubt: bool,
    /// Set when the batch was appended. It is reported after the earlier batches.
    pub appended: Option<Appended>,
    /// Why the last attempt failed.
    pub failure: Option<Failure>,
}

impl SentBatch {
    pub(super) fn new(batch: &Batch) -> SentBatch {
        SentBatch {
            bytes: Bytes::new(),
            records: batch.builder.len() as i32,
            receipt: batch.receipt.clone(),
            opened_at: batch.opened_at,
            reserved: batch.reserved,
            call: None,
            sent_to: None,
            in_doubt: false,
            appended: None,
            failure: None,
        }
    }

    pub(super) fn record_outcome(&mut self, outcome: Result<Appended, Failure>) {
        self.call = None;
        match outcome {
            Ok(appended) => self.appended = Some(appended),
            Err(failure) => {
                self.in_doubt |= matches!(failure, Failure::Retry { .. });
                self.failure = Some(failure);
            }
        }
    }

    /// Whether the batch is the producer's first one in the partition.
    pub(super) fn begins_sequence(&self) -> bool {
        BatchHeader::decode(&self.bytes).is_ok_and(|header| header.base_sequence == 0)
    }
}

/// Why an attempt failed.
pub(super) enum Failure {
    /// A retry can help. Whether the batch was appended isn't known.
    Retry { error: String, metadata: Metadata },
    /// A retry can help. The broker refused the batch before the append.
    NotAppended { error: String, metadata: Metadata },
    /// The broker has not appended the batch, and never will.
    Refused(ErrorCode, String),
    /// The broker doesn't know the producer, and this isn't the producer's first batch. Either an earlier batch is
    /// still missing, or the broker has forgotten the producer (KIP-360).
    UnknownProducer(String),
    /// The partition accepts nothing more from this producer.
    Fatal(ErrorCode, String),
    /// The batch was not sent, and a retry can't help.
    NotSendable(ClientError),
}

impl Failure {
    /// The delivery timeout ended the wait for a leader and a connection.
    pub(super) fn not_sent() -> Failure {
        Failure::Retry {
            error: "the partition has no reachable leader, or its topic was deleted".into(),
            metadata: Metadata::Fresh,
        }
    }

    /// The leader didn't answer, and another broker leads now.
    pub(super) fn leader_replaced() -> Failure {
        Failure::Retry {
            error: "the previous leader did not answer, and another broker is now the leader"
                .into(),
            metadata: Metadata::Fresh,
        }
    }
}

impl From<ClientError> for Failure {
    fn from(error: ClientError) -> Failure {
        match error {
            error if error.code().is_some_and(is_failed_login) => Failure::NotSendable(error),
            ClientError::Refused { code, message, .. } if is_final(code) => {
                Failure::Refused(code, message)
            }
            error if error.code().is_some_and(ErrorCode::is_denial) => Failure::NotSendable(error),
            error @ (ClientError::UnsupportedApi { .. }
            | ClientError::ForeignCluster { .. }
            | ClientError::Invalid(_)) => Failure::NotSendable(error),
            error => Failure::Retry {
                error: error.to_string(),
                metadata: Metadata::Stale,
            },
        }
    }
}

/// Whether the known leader of the partition is reliable.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Metadata {
    Fresh,
    Stale,
}

/// Sends a batch to the partition's leader. Returns the leader, and the call if there will be a response. Gives up
/// when it takes too long and another broker leads the partition by then.
pub(super) async fn transmit(
    shared: &Shared,
    partition: &Partition,
    batch: &Bytes,
    transactional_id: Option<&str>,
) -> Result<(BrokerId, Option<Call<produce::Api>>), ClientError> {
    let leader = shared
        .client
        .leader(&partition.topic, partition.index)
        .await?;
    tokio::select! {
        // Usually the first future is ready at once, and no check is needed.
        biased;
        call = transmit_to(leader, shared, partition, batch, transactional_id) => call.map(|call| (leader, call)),
        error = shared.client.leader_replaced(&partition.topic, partition.index, leader, Instant::now()) => Err(error),
    }
}

async fn transmit_to(
    leader: BrokerId,
    shared: &Shared,
    partition: &Partition,
    batch: &Bytes,
    transactional_id: Option<&str>,
) -> Result<Option<Call<produce::Api>>, ClientError> {
    let config = &shared.config;
    let client = &shared.client;
    let connection = match transactional_id {
        Some(_) => {
            client
                .broker_without_backoff(leader, Purpose::Produce)
                .await?
        }
        None => client.broker(leader, Purpose::Produce).await?,
    };
    let request = produce::Request {
        transactional_id: transactional_id.map(str::to_owned),
        acks: config.acks.code(),
        timeout_ms: i32::try_from(config.replication_timeout.as_millis()).unwrap_or(i32::MAX),
        topic_data: vec![produce::TopicProduceData {
            name: partition.topic.to_string(),
            partition_data: vec![produce::PartitionProduceData {
                index: partition.index,
                records: Records(batch.clone()),
                ..Default::default()
            }],
            ..Default::default()
        }],
    };
    if config.acks == Acks::None {
        connection.send_one_way::<produce::Api>(&request).await?;
        return Ok(None);
    }
    let timeout = config.replication_timeout;
    let call = connection.begin::<produce::Api>(&request, timeout).await?;
    Ok(Some(call))
}

/// Refreshes the topic. If it no longer has this partition, returns how many it has. Repeats the request for a
/// while, since not every broker knows a new topic at once.
pub(super) async fn count_if_removed(
    shared: &Shared,
    partition: &Partition,
    since: Instant,
) -> Option<usize> {
    let known_to_all = Instant::now() + TOPIC_PROPAGATION;
    let mut since = since;
    loop {
        let sent_to = shared.client.topic_since(&partition.topic, since).await;
        let topic = sent_to.ok()?;
        let is_there = topic.partition(partition.index).is_some();
        if is_there || Instant::now() >= known_to_all {
            return (!is_there).then_some(topic.partitions.len());
        }
        since = Instant::now();
        sleep(shared.client.config().backoff(1)).await;
    }
}

/// The outcome for the only partition of a request.
pub(super) fn outcome(answer: Result<produce::Response, ClientError>) -> Result<Appended, Failure> {
    let response = answer?;
    let partitions = response
        .responses
        .into_iter()
        .flat_map(|topic| topic.partition_responses);
    let Some(partition) = partitions.into_iter().next() else {
        return Err(Failure::Retry {
            error: "the response lacks the partition".into(),
            metadata: Metadata::Fresh,
        });
    };
    let message = partition.error_message.unwrap_or_default();
    match partition.error_code {
        ErrorCode::None => Ok(Appended {
            base_offset: partition.base_offset,
            log_append_time: partition.log_append_time_ms,
        }),
        // The batch was appended, but the broker no longer knows its offset.
        ErrorCode::DuplicateSequenceNumber => Ok(Appended::UNKNOWN),
        code @ (ErrorCode::OutOfOrderSequenceNumber | ErrorCode::InvalidProducerEpoch) => {
            Err(Failure::Fatal(code, message))
        }
        ErrorCode::UnknownProducerId => Err(Failure::UnknownProducer(message)),
        code if is_final(code) => Err(Failure::Refused(code, message)),
        code => {
            let error = format!("{code}: {message}");
            let metadata = match is_stale_metadata(code) {
                true => Metadata::Stale,
                false => Metadata::Fresh,
            };
            Err(match is_before_append(code) {
                true => Failure::NotAppended { error, metadata },
                false => Failure::Retry { error, metadata },
            })
        }
    }
}

/// Whether brokers use this error only for batches that they haven't appended. NOT_LEADER_OR_FOLLOWER isn't such an
/// error: a leader that stops also uses it for batches that wait for their replicas.
fn is_before_append(code: ErrorCode) -> bool {
    matches!(
        code,
        ErrorCode::UnknownTopicOrPartition | ErrorCode::NotEnoughReplicas
    )
}

/// Whether this error means that the broker has not appended the batch and never will. An unspecific or unknown
/// error doesn't say so.
fn is_final(code: ErrorCode) -> bool {
    !code.is_retriable() && code != ErrorCode::UnknownServerError
}
