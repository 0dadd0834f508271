//! Writes rejected and exhausted records to their group's dead-letter topic (KIP-1191). It never gives up, and until it succeeds
//! the records stay unfinished.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::mpsc;
use tokio::time::sleep;

use super::actor::Place;
use super::reading::{Chunk, decoding, undecodable};
use super::{Shares, WRITE_TIMEOUT};
use crate::partition::{AppendItem, AppendKey, AppendResult, AppendTicket};
use klamm_engine::metadata::change::Change;
use klamm_engine::metadata::{Topic, TopicConfig};
use klamm_engine::replica::Acks;
use klamm_engine::share::{Cause, DeadLetters};
use klamm_model::queue::{
    ADDRESSEE_HEADER, DEAD_LETTER_HEADER_PREFIX, DELAY_HEADER, DELIVER_AT_HEADER,
};
use klamm_model::{Backoff, ErrorCode, Offset, PartitionId, Refusal, Timestamp, TopicId, Uptime};
use klamm_protocol::Records;
use klamm_protocol::peer::Kind;
use klamm_record::{Batch, BatchBuilder, Codec, Header, ProducerStamp, RecordError, RecordView};
use klamm_remote::RECORDS_BYTES_MAX;

const RETRY_DELAY_MAX: Duration = Duration::from_secs(5);
const RETRIES: Backoff = Backoff::new(Duration::from_millis(20), RETRY_DELAY_MAX);
/// These headers of a record would say something false about its letter.
const DROPPED_HEADERS: [&str; 4] = [
    ADDRESSEE_HEADER,
    DELAY_HEADER,
    DELIVER_AT_HEADER,
    "__dlq.errors.record.omitted",
];

/// A record that has failed: its offset, its number of deliveries, and why it is given up.
type Failure = (Offset, u8, Cause);

/// Collects dead letters for one batch.
struct Letters {
    /// The group, the topic and the partition.
    origin: [String; 3],
    bytes_max: usize,
    builder: BatchBuilder,
}

impl Place {
    pub async fn write_dead_letters(&self, mut letters: Vec<DeadLetters>) {
        letters.sort_unstable_by_key(|it| it.offsets.start);
        let mut failures = VecDeque::from_iter(letters.iter().flat_map(|it| {
            (it.offsets.start.0..it.offsets.end.0)
                .map(|offset| (Offset(offset), it.deliveries, it.cause))
        }));
        let mut retries = RETRIES;
        while !failures.is_empty() {
            match self.write_some(failures.clone().into()).await {
                Ok(count) => drop(failures.drain(..count)),
                Err(refusal) => {
                    let delay = retries.next_delay();
                    if delay == RETRY_DELAY_MAX {
                        log::error!(
                            "share-partition {} can't write dead letters, and keeps their records: {refusal}",
                            self.status.name()
                        );
                    }
                    sleep(delay).await;
                }
            }
        }
    }

    /// Writes one batch, and returns the number of its letters.
    async fn write_some(&self, failures: Vec<Failure>) -> Result<usize, Refusal> {
        let (image, id) = (self.shares.image(), self.replica.id());
        let source = image.topic(id.topic_id).ok_or(ErrorCode::UnknownTopicId)?;
        let config = image.share_config(&self.group, &self.shares.resources.defaults);
        // A group that reads its own dead letters would write them again forever.
        let Some(name) = config
            .dead_letter_topic
            .filter(|it| it != source.name.as_str())
        else {
            return Ok(failures.len());
        };
        let defaults = self.shares.resources.defaults.as_of(&image, None);
        image.check_dead_letter_topic(&name, &defaults)?;
        let Some(topic) = image.topic_by_name(&name) else {
            self.create_topic(&name, source).await?;
            return Err(ErrorCode::LeaderNotAvailable.into());
        };
        let chunk = match config.copies_records {
            true => self.reread(failures[0].0, failures.len()).await?,
            false => None,
        };
        let end = match &chunk {
            Some(chunk) => chunk.end(),
            None if config.copies_records => self.log().start(),
            None => Offset(i64::MAX),
        };
        let letters = Letters {
            origin: [
                self.group.to_string(),
                source.name.to_string(),
                id.partition.to_string(),
            ],
            bytes_max: TopicConfig::of(topic, &defaults).max_message_bytes as usize,
            builder: BatchBuilder::default(),
        };
        let count = failures.partition_point(|it| it.0 < end);
        let (count, batch) = decoding(move || letters.build(chunk, &failures[..count])).await?;
        if batch.len() > self.shares.resources.batch_bytes_max {
            let message = format!(
                "a letter of {} bytes exceeds a listener's frame_bytes_max",
                batch.len()
            );
            return Err(Refusal::new(ErrorCode::MessageTooLarge, message));
        }
        let target = topic.partition_id(id.partition % topic.partitions.len() as i32);
        match image
            .partition(target)
            .ok_or(ErrorCode::UnknownTopicOrPartition)?
            .leader
        {
            leader if leader == self.shares.resources.node => {
                self.shares.append_here(target, Records(batch)).await
            }
            leader => {
                self.shares
                    .call(leader, Kind::DEAD_LETTERS, &(target, Records(batch)))
                    .await?
            }
        }?;
        Ok(count)
    }

    async fn create_topic(&self, name: &str, source: &Topic) -> Result<(), Refusal> {
        let new = self.shares.image().new_dead_letter_topic(
            name,
            TopicId::random(),
            source,
            &self.shares.resources.defaults,
        );
        let new = new.ok_or_else(|| {
            Refusal::new(
                ErrorCode::UnknownTopicOrPartition,
                format!("{name} doesn't exist"),
            )
        })?;
        self.shares
            .resources
            .controller
            .change_one(Change::CreateTopics(vec![new]))
            .await
            .map(drop)
    }
}

impl Letters {
    /// A batch for the first of these failures, and their number. A record that is gone gets a letter with only its origin.
    /// A single letter may exceed the topic's `max.message.bytes`, since its headers must not cost a job its payload.
    fn build(
        mut self,
        chunk: Option<Chunk>,
        failures: &[Failure],
    ) -> Result<(usize, Bytes), RecordError> {
        let place = |it: &Failure| Some(chunk.as_ref()?.find(it.0)?.1.clone());
        'full: for of_batch in failures.chunk_by(|a, b| place(a) == place(b)) {
            let batch = chunk
                .as_ref()
                .zip(place(&of_batch[0]))
                .map(|(chunk, range)| {
                    Batch::parse(chunk.bytes.slice(range))?.records(RECORDS_BYTES_MAX)
                })
                .transpose()?;
            let records = batch.iter().flatten().collect::<Result<Vec<_>, _>>()?;
            for failure in of_batch {
                let index = records
                    .binary_search_by_key(&failure.0, |it| it.offset)
                    .ok();
                if !self.add(*failure, index.map(|it| &records[it])) {
                    break 'full;
                }
            }
        }
        let codec = match self.builder.size() > self.bytes_max {
            true => Codec::Zstd,
            false => Codec::None,
        };
        Ok((
            self.builder.len(),
            self.builder.build(codec, ProducerStamp::NONE)?,
        ))
    }

    /// Returns `false` if the batch has other letters, and no room for this one.
    fn add(
        &mut self,
        (offset, deliveries, cause): Failure,
        record: Option<&RecordView<'_>>,
    ) -> bool {
        let [group, topic, partition] = self.origin.clone();
        let message = match cause {
            Cause::Rejected => "A member has rejected the record.",
            Cause::Exhausted => "The record has reached the delivery limit.",
        };
        let added = [
            ("topic", topic),
            ("partition", partition),
            ("offset", offset.to_string()),
            ("group", group),
            ("delivery.count", deliveries.to_string()),
            ("message", message.into()),
        ];
        let omitted = record.is_none().then(|| ("record.omitted", "true".into()));
        let added = Vec::from_iter(
            added
                .into_iter()
                .chain(omitted)
                .map(|(name, value)| (format!("{DEAD_LETTER_HEADER_PREFIX}{name}"), value)),
        );
        let own = record
            .iter()
            .flat_map(|it| it.headers.iter())
            .filter(|header| !DROPPED_HEADERS.contains(&header.key));
        let headers = Vec::from_iter(own.chain(added.iter().map(|(key, value)| Header {
            key,
            value: Some(value.as_bytes()),
        })));
        let (key, value) = record.map(|it| (it.key, it.value)).unwrap_or_default();
        let fits = self.builder.is_empty()
            || self.builder.size() + BatchBuilder::record_size_max(key, value, &headers)
                <= self.bytes_max;
        if fits {
            self.builder.append(Timestamp::now(), key, value, &headers);
        }
        fits
    }
}

impl Shares {
    /// Returns when the batch is committed.
    pub(super) async fn append_here(
        &self,
        partition: PartitionId,
        batch: Records,
    ) -> Result<(), Refusal> {
        let (replica, leader_epoch) = self.leader(partition)?;
        let (sender, mut results) = mpsc::unbounded_channel::<AppendResult>();
        replica.append(vec![AppendItem {
            batch: Batch::parse(batch.0).map_err(undecodable)?,
            acks: Acks::All,
            leader_epoch,
            expected_offset: Offset::NONE,
            needs_known_producer: false,
            verifier: None,
            deadline: Uptime::after(WRITE_TIMEOUT),
            ticket: AppendTicket::new(Arc::new(sender), AppendKey::default()),
        }]);
        let result = results.recv().await.ok_or(ErrorCode::NotLeaderOrFollower)?;
        result.map(drop).map_err(|it| it.refusal)
    }
}
