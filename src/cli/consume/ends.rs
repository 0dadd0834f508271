//! The offsets at which `klamm consume` stops reading.

use std::time::Duration;

use klamm_client::{Admin, StartAt};
use klamm_command::ends::{committed_ends, offsets_at, Offsets};
use klamm_model::Offset;
use klamm_protocol::list_offsets::LATEST_TIMESTAMP;

use super::Args;
use crate::choices::Isolation;
use crate::error::CliError;
use crate::output::{named, warn};

/// How long to wait for open transactions to end.
const MARKERS_TIMEOUT: Duration = Duration::from_millis(500);

/// The partitions to read, and how far each can be read now.
pub(super) async fn find(args: &Args, topic: &str, admin: &Admin) -> Result<Offsets, CliError> {
    let partitions = requested_partitions(args, topic, admin).await?;
    let mut high_watermarks = offsets_at(admin, topic, &partitions, LATEST_TIMESTAMP).await?;
    check_start(args, topic, &mut high_watermarks)?;
    if args.isolation == Isolation::Uncommitted {
        Ok(high_watermarks)
    } else if args.follow {
        let admin = admin.clone().with_isolation(args.isolation.into());
        Ok(offsets_at(&admin, topic, &partitions, LATEST_TIMESTAMP).await?)
    } else {
        Ok(committed_ends(admin, topic, &high_watermarks, MARKERS_TIMEOUT).await?)
    }
}

/// Other partitions aren't queried: they may be offline.
async fn requested_partitions(
    args: &Args,
    topic: &str,
    admin: &Admin,
) -> Result<Vec<i32>, CliError> {
    let described = admin.describe_topic(topic).await?;
    let existing: Vec<i32> = described.partitions.iter().map(|p| p.index).collect();
    if let Some(missing) = args.partitions.iter().find(|p| !existing.contains(p)) {
        return Err(CliError::failed(format!(
            "topic {topic} has no partition {missing}: it has {}, numbered from 0",
            existing.len()
        )));
    }
    Ok(match args.partitions.is_empty() {
        true => existing,
        false => args.partitions.clone(),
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
