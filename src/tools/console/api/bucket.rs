//! Tiered topics and the backup. The nodes report each partition, so this isn't a part of the often polled `/cluster`.

use std::collections::HashSet;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::call::Call;
use crate::error::Result;
use klamm_inspect::remote::{RemoteStatus, RemoteTopic};
use klamm_model::{TRANSACTIONS_TOPIC, Timestamp};

const PROBLEMS_MAX: usize = 5;

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct DescribeBucket {
    /// By default, all topics that the caller may describe.
    topic: Option<String>,
}

/// The sums over the partitions that are tiered or backed up.
#[derive(Serialize, JsonSchema)]
pub struct Bucket {
    /// Whether any node has a bucket.
    is_configured: bool,
    /// Whether backups are on.
    backs_up: bool,
    partitions: usize,
    /// Those that the sums lack, because no leader has reported them.
    unreported_partitions: usize,
    /// Those that still need the objects from which they were restored.
    restoring_partitions: usize,
    /// On the leaders' disks.
    local_bytes: u64,
    remote_bytes: u64,
    /// An estimate of what is yet to be uploaded.
    backlog_bytes: u64,
    /// The bucket has all older records. It is 0 without a backlog, and null if a partition is unreported or awaits its
    /// first upload.
    behind_seconds: Option<f64>,
    /// The age of the last backup of topics and settings, if there is one.
    metadata_age_seconds: Option<f64>,
    /// The first five. Nodes report theirs only to a caller who may describe the cluster.
    problems: Vec<String>,
    problem_count: usize,
}

pub async fn describe(call: &Call, input: DescribeBucket) -> Result<Bucket> {
    let wanted = input.topic.as_deref();
    if let Some(name) = wanted {
        call.topic(name)?;
    }
    let status = RemoteStatus::gather(&call.admin, wanted).await?;
    let expected = expected_partitions(call, wanted, &status);
    let reported = status.partitions.iter();
    let reported =
        Vec::from_iter(reported.filter(|it| expected.contains(&(&*it.topic, it.partition))));
    let (total, unreported_partitions) = (
        RemoteTopic::of("", &reported),
        expected.len() - reported.len(),
    );
    let restoring = status.partitions.iter();
    let restoring = restoring.filter(|it| it.borrowed_offsets > 0);
    let behind_ms = total.backlog_age_ms.filter(|_| unreported_partitions == 0);
    let seconds = |ms: i64| ms.max(0) as f64 / 1000.0;
    Ok(Bucket {
        is_configured: status.has_bucket,
        backs_up: status.backs_up,
        partitions: expected.len(),
        unreported_partitions,
        restoring_partitions: restoring.count(),
        local_bytes: total.local_bytes,
        remote_bytes: total.remote_bytes,
        backlog_bytes: total.backlog_bytes,
        behind_seconds: behind_ms.map(seconds),
        metadata_age_seconds: (status.metadata_saved_at).map(|at| seconds(Timestamp::now() - at)),
        problems: status.problems.iter().take(PROBLEMS_MAX).cloned().collect(),
        problem_count: status.problems.len(),
    })
}

/// The partitions that belong in the bucket.
fn expected_partitions<'a>(
    call: &'a Call,
    wanted: Option<&str>,
    status: &RemoteStatus,
) -> HashSet<(&'a str, i32)> {
    let mut expected = HashSet::new();
    for topic in call.topics() {
        let name = topic.name.as_str();
        let is_uploaded = topic.is_tiered() || (status.backs_up && name != TRANSACTIONS_TOPIC);
        if is_uploaded && wanted.is_none_or(|it| it == name) {
            expected.extend(
                topic
                    .partitions
                    .numbered()
                    .map(|(number, _)| (name, number)),
            );
        }
    }
    expected
}
