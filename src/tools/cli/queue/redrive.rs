//! `klamm queue redrive`: writes a share group's dead letters to their topics again.

use std::collections::BTreeSet;
use std::ops::Range;

use crate::connection::Bootstrap;
use crate::error::CliError;
use crate::output::{counted, print, warn};
use klamm_client::raw::Raw;
use klamm_client::{Client, DeliveryFuture, Producer, ProducerConfig, ProducerRecord};
use klamm_inspect::dead_letters::{DeadLetters, READ_BYTES, origin, redrive_group};
use klamm_model::queue::{DEAD_LETTER_HEADER_PREFIX, DEAD_LETTER_TOPIC_CONFIG};
use klamm_model::{KEEP_OFFSET, Offset};
use klamm_protocol::offset_commit::{self, OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use klamm_record::RecordView;

/// Write a share group's dead letters to their topics again, so that it retries them
///
/// All readers of those topics see the new records. The dead letters stay, but the next redrive skips
/// them. Some may be written twice if it is interrupted, or if two run at once.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// The group's ID
    group: String,
    /// Skip dead letters of partitions that the group no longer reads, instead of stopping there
    #[arg(long)]
    skip_unknown: bool,
    #[command(flatten)]
    bootstrap: Bootstrap,
}

struct Redrive {
    client: Client,
    producer: Producer,
    group: String,
    /// Anybody who may write dead letters can name a topic in them, so only the group's own are believed.
    sources: BTreeSet<(String, i32)>,
    skip_unknown: bool,
    written: u64,
}

pub async fn run(
    Args {
        group,
        skip_unknown,
        bootstrap,
    }: Args,
) -> Result<(), CliError> {
    let client = bootstrap.connect().await?;
    let Some(queue) = client.admin().describe_queue(&group).await? else {
        return Err(CliError::failed(format!("there is no share group {group}")));
    };
    let Some(dead) = DeadLetters::of(&client.admin(), &group).await? else {
        return Err(CliError::failed(format!(
            "{group} has no {DEAD_LETTER_TOPIC_CONFIG}"
        )));
    };
    let mut config = ProducerConfig::default();
    // The topics have accepted these records before.
    config.record_bytes_max = config.buffer_bytes;
    let mut redrive = Redrive {
        producer: client.producer(config),
        client,
        group,
        sources: queue
            .partitions
            .into_iter()
            .map(|it| (it.topic, it.partition))
            .collect(),
        skip_unknown,
        written: 0,
    };
    for (partition, offsets) in dead.partitions {
        redrive.partition(&dead.topic, partition, offsets).await?;
    }
    print(&format!(
        "redrove {}",
        counted(redrive.written, "dead letter")
    ))
}

impl Redrive {
    async fn partition(
        &mut self,
        topic: &str,
        partition: i32,
        mut offsets: Range<Offset>,
    ) -> Result<(), CliError> {
        // Without the right to remember its progress, it shouldn't begin.
        self.commit(topic, partition, offsets.start).await?;
        while !offsets.is_empty() {
            let excerpt = self
                .client
                .admin()
                .excerpt(&(topic.into(), partition), offsets.start, READ_BYTES)
                .await?;
            let (mut deliveries, mut failure) = (Vec::new(), None);
            'excerpt: for batch in &excerpt.batches {
                for record in &excerpt.records(batch)? {
                    let record = record.map_err(|it| excerpt.corrupt(batch.header(), it))?;
                    let offset = record.offset;
                    if !offsets.contains(&offset) {
                        continue;
                    }
                    match self.send(record).await {
                        Ok(delivery) => deliveries.extend(delivery),
                        Err(error) => {
                            (offsets.end, failure) = (offset, Some(error));
                            break 'excerpt;
                        }
                    }
                }
            }
            for delivery in deliveries {
                delivery
                    .await
                    .map_err(|it| CliError::failed(it.to_string()))?;
                self.written += 1;
            }
            offsets.start = excerpt.next.min(offsets.end);
            self.commit(topic, partition, offsets.start).await?;
            failure.map_or(Ok(()), Err)?;
        }
        Ok(())
    }

    async fn send(&self, letter: RecordView<'_>) -> Result<Option<DeliveryFuture>, CliError> {
        let field = |name| origin(&letter, name);
        if field("group") != Some(&self.group) {
            return Ok(None);
        }
        let source = || {
            self.sources
                .get(&(field("topic")?.into(), field("partition")?.parse().ok()?))
        };
        let name = || {
            let [topic, partition, offset] =
                ["topic", "partition", "offset"].map(|it| field(it).unwrap_or("?").escape_debug());
            format!("the dead letter of offset {offset} of {topic}-{partition}")
        };
        let skip = |reason| {
            warn(&format!("skipped {}: {reason}", name()));
            Ok(None)
        };
        let (topic, partition) = match source() {
            _ if field("record.omitted").is_some() => return skip("it lacks its record"),
            Some(source) => source,
            None if self.skip_unknown => return skip("the group doesn't read that partition"),
            None => {
                let advice = "If the topic was deleted, create it and start a worker";
                let cause = format!("stopped at {}, which the group doesn't read", name());
                return Err(CliError::failed(format!(
                    "{cause}. {advice}; or use --skip-unknown"
                )));
            }
        };
        let own = letter.headers.iter();
        let own = Vec::from_iter(own.filter(|it| !it.key.starts_with(DEAD_LETTER_HEADER_PREFIX)));
        let record = ProducerRecord {
            partition: Some(*partition),
            key: letter.key,
            value: letter.value,
            headers: &own,
            ..ProducerRecord::to(topic)
        };
        self.producer
            .send(record)
            .await
            .map(Some)
            .map_err(|it| CliError::failed(it.to_string()))
    }

    /// The offset never expires, or old dead letters would be redriven once more.
    async fn commit(
        &self,
        topic: &str,
        partition_index: i32,
        committed_offset: Offset,
    ) -> Result<(), CliError> {
        let partitions = vec![OffsetCommitRequestPartition {
            partition_index,
            committed_offset,
            committed_metadata: Some(KEEP_OFFSET.into()),
            ..Default::default()
        }];
        let request = offset_commit::Request {
            group_id: redrive_group(&self.group),
            generation_id_or_member_epoch: -1,
            topics: vec![OffsetCommitRequestTopic {
                name: topic.into(),
                partitions,
                ..Default::default()
            }],
            ..Default::default()
        };
        let code =
            |it: &offset_commit::Response| Some(it.topics.first()?.partitions.first()?.error_code);
        let response = Raw(&self.client)
            .call_coordinator::<offset_commit::Api>(&request.group_id, &request, code)
            .await?;
        match code(&response).filter(|it| !it.is_ok()) {
            Some(code) => Err(CliError::failed(format!(
                "can't commit to group {}: {code}",
                request.group_id
            ))),
            None => Ok(()),
        }
    }
}
