//! [`Appender`]: writes to a partition only if nobody else has written since.

use std::time::Duration;

use bytes::Bytes;
use tokio::time::{Instant, sleep};

use super::ProducerRecord;
use super::identity::Identity;
use crate::cluster::{is_stale_metadata, leader_in};
use crate::connection::Purpose;
use crate::{Client, ClientError};
use klamm_model::{BrokerId, ErrorCode, Offset, Timestamp};
use klamm_protocol::{Records, produce};
use klamm_record::{BatchBuilder, Codec, sequence_after};

/// The first version of Produce with an expected offset.
const VERSION_MIN: i16 = 1;
const ACKS_ALL: i16 = -1;

/// Appends records to one partition if they get an expected offset, and refuses them otherwise. So a program can read a
/// partition to its end, decide, and write the decision only if nothing was appended in the meantime: the optimistic
/// lock of event sourcing.
///
/// ```no_run
/// # use klamm_client::{Client, ClientError, ProducerRecord};
/// # use klamm_model::{ErrorCode, Offset};
/// # async fn run(client: Client, end: Offset) -> Result<(), ClientError> {
/// let mut account = client.appender("account-7", 0);
/// let withdrawal = [ProducerRecord::to("account-7").value(b"-20")];
/// match account.append(end, &withdrawal).await {
///     Ok(next) => println!("the next record will be at {next}"),
///     Err(error) if error.code() == Some(ErrorCode::UnexpectedOffset) => {
///         println!("somebody else was faster: read on, and decide again");
///     }
///     Err(error) => return Err(error),
/// }
/// # Ok(())
/// # }
/// ```
#[derive(Debug)]
pub struct Appender {
    client: Client,
    topic: String,
    partition: i32,
    /// The identity and the next sequence number. `None` before the first append, and when the outcome of the last one
    /// isn't known.
    sequence: Option<(Identity, i32)>,
}

impl Appender {
    pub(crate) fn new(client: Client, topic: &str, partition: i32) -> Appender {
        Appender {
            client,
            topic: topic.to_owned(),
            partition,
            sequence: None,
        }
    }

    /// Appends the records, all or none, if the first one gets the offset `expected`. Returns the offset after the last
    /// one, when all in-sync replicas have them.
    ///
    /// Fails with [`ErrorCode::UnexpectedOffset`] if the partition's next offset isn't `expected`. After a retriable
    /// error the records may be there: read the partition to find out.
    pub async fn append(
        &mut self,
        expected: Offset,
        records: &[ProducerRecord<'_>],
    ) -> Result<Offset, ClientError> {
        let count = i32::try_from(records.len()).unwrap_or(i32::MAX);
        let (identity, sequence) = match self.sequence.take() {
            Some(known) => known,
            None => (Identity::request(&self.client).await?, 0),
        };
        let batch = self.encode(records, identity, sequence)?;
        let outcome = self.deliver(expected, &batch).await;
        match &outcome {
            Ok(()) => self.sequence = Some((identity, sequence_after(sequence, count))),
            Err(error) if error.code() == Some(ErrorCode::UnexpectedOffset) => {
                self.sequence = Some((identity, sequence));
            }
            Err(_) => {}
        }
        outcome.map(|()| Offset(expected.0 + i64::from(count)))
    }

    fn encode(
        &self,
        records: &[ProducerRecord<'_>],
        identity: Identity,
        sequence: i32,
    ) -> Result<Bytes, ClientError> {
        let mut batch = BatchBuilder::default();
        for record in records {
            if record.topic != self.topic || record.partition.is_some_and(|p| p != self.partition) {
                let (topic, partition) = (&self.topic, self.partition);
                return Err(ClientError::Invalid(format!(
                    "a record for {} can't be appended to {topic}-{partition}",
                    record.topic
                )));
            }
            let timestamp = record.timestamp.unwrap_or_else(Timestamp::now);
            batch.append(timestamp, record.key, record.value, record.headers);
        }
        let built = batch.build(Codec::None, identity.stamp(sequence));
        built.map_err(|error| ClientError::Invalid(error.to_string()))
    }

    /// Sends the same batch until its outcome is known. The broker recognises it if it was appended already.
    async fn deliver(&self, expected: Offset, batch: &Bytes) -> Result<(), ClientError> {
        let deadline = Instant::now() + self.client.config().request_timeout;
        for attempt in 1.. {
            let began = Instant::now();
            let error = match self.send(expected, batch).await {
                Ok(()) => return Ok(()),
                Err(error) => error,
            };
            let pause = self.client.config().backoff(attempt);
            if !error.is_retriable() || Instant::now() + pause >= deadline {
                return Err(error);
            }
            sleep(pause).await;
            if error.code().is_none_or(is_stale_metadata) {
                // If it fails, the next attempt does too.
                let _ = self.client.topic_since(&self.topic, began).await;
            }
        }
        unreachable!("there are more numbers than attempts")
    }

    async fn send(&self, expected: Offset, batch: &Bytes) -> Result<(), ClientError> {
        let topic = self.client.topic(&self.topic).await?;
        let leader = leader_in(&topic, self.partition)?;
        tokio::select! {
            biased;
            sent = self.send_to(leader, expected, batch) => sent,
            error = self.client.leader_replaced(&self.topic, self.partition, leader, Instant::now()) => Err(error),
        }
    }

    async fn send_to(
        &self,
        leader: BrokerId,
        expected: Offset,
        batch: &Bytes,
    ) -> Result<(), ClientError> {
        let connection = self.client.broker(leader, Purpose::Produce).await?;
        connection.require::<produce::Api>(VERSION_MIN)?;
        let timeout = self.client.config().request_timeout;
        let request = produce::Request {
            acks: ACKS_ALL,
            timeout_ms: i32::try_from(timeout.as_millis()).unwrap_or(i32::MAX),
            topic_data: vec![produce::TopicProduceData {
                name: self.topic.clone(),
                partition_data: vec![produce::PartitionProduceData {
                    index: self.partition,
                    records: Records(batch.clone()),
                    expected_offset: expected,
                }],
                ..Default::default()
            }],
            ..Default::default()
        };
        let response = connection
            .call::<produce::Api>(&request, Duration::ZERO)
            .await?;
        let results = response.responses.into_iter();
        let result = results.flat_map(|topic| topic.partition_responses).next();
        let result = result.unwrap_or_default();
        match result.error_code {
            // A duplicate of a batch that could be only at the expected offset.
            ErrorCode::None | ErrorCode::DuplicateSequenceNumber => Ok(()),
            code => Err(ClientError::Partition {
                topic: self.topic.clone(),
                partition: self.partition,
                code,
                message: result.error_message.unwrap_or_default(),
            }),
        }
    }
}
