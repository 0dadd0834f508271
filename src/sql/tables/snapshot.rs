//! The offsets that a topic has now.

use std::time::Duration;

use anyhow::Result;
use klamm_client::{Client, TopicMetadata};
use klamm_command::ends::{committed_ends, offsets_at};
use klamm_protocol::list_offsets::{EARLIEST_TIMESTAMP, LATEST_TIMESTAMP};

use super::Slice;

/// How long to wait for open transactions to end.
const MARKERS_TIMEOUT: Duration = Duration::from_secs(2);

/// The committed records of each partition.
pub async fn snapshot(client: &Client, topic: &TopicMetadata) -> Result<Vec<Slice>> {
    let (admin, name) = (client.admin(), &topic.name);
    let partitions = Vec::from_iter(topic.partitions.iter().map(|it| it.index));
    let written = offsets_at(&admin, name, &partitions, LATEST_TIMESTAMP).await?;
    let ends = committed_ends(&admin, name, &written, MARKERS_TIMEOUT).await?;
    let starts = offsets_at(&admin, name, &partitions, EARLIEST_TIMESTAMP).await?;
    let slice = |partition| Slice {
        partition,
        offsets: starts[&partition].0..ends[&partition].0,
    };
    Ok(partitions.into_iter().map(slice).collect())
}
