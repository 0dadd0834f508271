//! The offsets at which `klamm consume` stops reading.

use std::time::Duration;

use klamm_client::{Admin, StartAt};
use klamm_command::ends::{Offsets, committed_ends, offsets_at};
use klamm_inspect::records;
use klamm_model::Offset;
use klamm_protocol::list_offsets::LATEST_TIMESTAMP;

use super::Args;
use crate::choices::Isolation;
use crate::error::CliError;
use crate::output::{named, warn};
use crate::suggest;

/// How long to wait for open transactions to end.
const MARKERS_TIMEOUT: Duration = Duration::from_millis(500);

/// The partitions to read, and how far each can be read now.
pub(super) async fn find(args: &Args, topic: &str, admin: &Admin) -> Result<Offsets, CliError> {
    let partitions = requested_partitions(admin, topic, &args.partitions).await?;
    let mut high_watermarks = offsets_at(admin, topic, &partitions, LATEST_TIMESTAMP).await?;
    check_start(args, topic, &mut high_watermarks)?;
    if let Some(until) = args.until {
        let ranges = high_watermarks.iter();
        let ranges =
            ranges.map(|(partition, end)| ((topic.into(), *partition), Offset::ZERO..*end));
        let ends = records::offsets_at(admin, &ranges.collect(), until).await?;
        high_watermarks = ends.into_iter().map(|(key, end)| (key.1, end)).collect();
    }
    if args.isolation == Isolation::Uncommitted {
        return Ok(high_watermarks);
    }
    if args.follow {
        let admin = admin.clone().with_isolation(args.isolation.into());
        return Ok(offsets_at(&admin, topic, &partitions, LATEST_TIMESTAMP).await?);
    }
    let mut ends = committed_ends(admin, topic, &high_watermarks, MARKERS_TIMEOUT).await?;
    if args.until.is_some() {
        (ends.iter_mut()).for_each(|(partition, end)| *end = high_watermarks[partition].min(*end));
    }
    Ok(ends)
}

/// These partitions of the topic, or all if there are none. Others aren't queried: they may be offline.
pub async fn requested_partitions(
    admin: &Admin,
    topic: &str,
    requested: &[i32],
) -> Result<Vec<i32>, CliError> {
    let described = suggest::topic(admin, admin.describe_topic(topic)).await?;
    let existing: Vec<i32> = described.partitions.iter().map(|p| p.index).collect();
    if let Some(missing) = requested.iter().find(|p| !existing.contains(p)) {
        return Err(CliError::failed(format!(
            "topic {topic} has no partition {missing}: it has {}, numbered from 0",
            existing.len()
        )));
    }
    Ok(match requested.is_empty() {
        true => existing,
        false => requested.to_vec(),
    })
}

/// Fails if no partition has reached the offset of --from: that is probably a mistake. Without
/// --follow the partitions that haven't reached it are left out, with a note to the user.
fn check_start(args: &Args, topic: &str, ends: &mut Offsets) -> Result<(), CliError> {
    let StartAt::Offset(from) = args.from else {
        return Ok(());
    };
    let last = ends.values().max().copied().unwrap_or(Offset::ZERO);
    if from > last {
        return Err(CliError::failed(format!(
            "topic {topic} ends at offset {last}, before the start offset {from}"
        )));
    }
    if args.follow {
        return Ok(());
    }
    let skipped: Vec<String> = ends
        .iter()
        .filter(|(_, end)| **end <= from)
        .map(|(partition, end)| format!("{partition} (ends at {end})"))
        .collect();
    ends.retain(|_, end| *end > from);
    if !skipped.is_empty() {
        let skipped = named("partition", &skipped);
        warn(&format!(
            "no records at or after offset {from} in {skipped}"
        ));
    }
    Ok(())
}
