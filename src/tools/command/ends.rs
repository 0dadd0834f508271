//! Where a program stops reading a topic that it doesn't follow.

use std::collections::BTreeMap;
use std::time::Duration;

use klamm_client::{Admin, ClientError, Isolation};
use klamm_model::{Offset, Timestamp};
use klamm_protocol::list_offsets::LATEST_TIMESTAMP;
use tokio::time::{Instant, sleep};

use crate::output::{named, warn};

const MARKERS_CHECK_INTERVAL: Duration = Duration::from_millis(20);

/// An offset for each partition.
pub type Offsets = BTreeMap<i32, Offset>;

/// An offset is negative if no record is as late as the time.
pub async fn offsets_at(
    admin: &Admin,
    topic: &str,
    partitions: &[i32],
    time: Timestamp,
) -> Result<Offsets, ClientError> {
    let queries = partitions.iter().map(|it| ((topic.into(), *it), time));
    let found = admin.find_offsets(queries.collect()).await.into_iter();
    found
        .map(|((_, partition), offset)| Ok((partition, offset?)))
        .collect()
}

/// Waits for the last stable offsets to reach the high watermarks, and warns of those that don't in time.
///
/// A commit is acknowledged before its markers are written, so a transaction that was just committed looks open for a moment.
pub async fn committed_ends(
    admin: &Admin,
    topic: &str,
    high_watermarks: &Offsets,
    timeout: Duration,
) -> Result<Offsets, ClientError> {
    let admin = admin.clone().with_isolation(Isolation::ReadCommitted);
    let deadline = Instant::now() + timeout;
    let mut held = Vec::from_iter(high_watermarks.keys().copied());
    let mut stable = Offsets::new();
    loop {
        stable.extend(offsets_at(&admin, topic, &held, LATEST_TIMESTAMP).await?);
        held.retain(|partition| stable.get(partition) < high_watermarks.get(partition));
        if held.is_empty() {
            return Ok(stable);
        }
        if Instant::now() >= deadline {
            break;
        }
        sleep(MARKERS_CHECK_INTERVAL).await;
    }
    let places = held
        .iter()
        .map(|it| format!("{it} (at offset {})", stable[it]));
    let places = named("partition", &Vec::from_iter(places));
    warn(&format!(
        "reading stops at an open transaction in {places} of topic {topic}; `klamm topic describe` shows its producer"
    ));
    Ok(stable)
}
