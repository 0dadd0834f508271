//! The offsets that a topic has now.

use std::time::Duration;

use anyhow::Result;
use klamm_client::{Admin, Client, Isolation, TopicMetadata};
use klamm_command::output::warn;
use klamm_model::Timestamp;
use klamm_protocol::list_offsets::{EARLIEST_TIMESTAMP, LATEST_TIMESTAMP};
use tokio::time::{sleep, Instant};

use super::Slice;

/// A commit is acknowledged before its markers are written, so a transaction that was just committed looks open for a moment.
const MARKERS_TIMEOUT: Duration = Duration::from_secs(2);
const MARKERS_CHECK_INTERVAL: Duration = Duration::from_millis(20);

/// The committed records of each partition.
pub async fn snapshot(client: &Client, topic: &TopicMetadata) -> Result<Vec<Slice>> {
    let (admin, deadline) = (client.admin(), Instant::now() + MARKERS_TIMEOUT);
    let partitions = Vec::from_iter(topic.partitions.iter().map(|it| it.index));
    let written = offsets_at(&admin, &topic.name, &partitions, LATEST_TIMESTAMP).await?;
    let admin = admin.with_isolation(Isolation::ReadCommitted);
    let ends = loop {
        let ends = offsets_at(&admin, &topic.name, &partitions, LATEST_TIMESTAMP).await?;
        match ends
            .iter()
            .zip(&written)
            .position(|(end, written)| end < written)
        {
            None => break ends,
            Some(index) if Instant::now() >= deadline => {
                warn(&format!(
                    "reading stops at an open transaction, at offset {} of {}-{}",
                    ends[index], topic.name, partitions[index]
                ));
                break ends;
            }
            Some(_) => sleep(MARKERS_CHECK_INTERVAL).await,
        }
    };
    let starts = offsets_at(&admin, &topic.name, &partitions, EARLIEST_TIMESTAMP).await?;
    let slices = partitions.into_iter().zip(starts).zip(ends);
    Ok(slices
        .map(|((partition, start), end)| Slice {
            partition,
            offsets: start..end,
        })
        .collect())
}

/// In the order of the partitions. An offset is negative if no record is as late as the time.
pub async fn offsets_at(
    admin: &Admin,
    topic: &str,
    partitions: &[i32],
    time: Timestamp,
) -> Result<Vec<i64>> {
    let keys = || {
        partitions
            .iter()
            .map(|partition| (topic.into(), *partition))
    };
    let found = admin
        .find_offsets(keys().map(|key| (key, time)).collect())
        .await;
    keys().map(|key| Ok(found[&key].clone()?.0)).collect()
}
