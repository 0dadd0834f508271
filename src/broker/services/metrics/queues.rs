//! Share groups: their lag, and the records that no member has accepted.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::{self, StreamExt};
use tokio::time::sleep;

use super::{Detail, Labels, Series};
use crate::groups::{GROUPS_AT_ONCE, Groups};
use klamm_actors::share::{Progress, Shares};
use klamm_engine::group::GroupProtocol;
use klamm_engine::metadata::MetadataImage;
use klamm_engine::share::Counts;
use klamm_model::{Offset, PartitionId};

/// For all groups together. It is longer than one group waits for a leader, which then hides only its own partitions.
const PROGRESS_WAIT: Duration = Duration::from_secs(3);

/// By group.
pub type Queues = BTreeMap<Arc<str>, BTreeMap<PartitionId, Progress>>;

/// The progress of the share groups among these, as far as it is known in time.
pub async fn collect(shares: &Shares, groups: &Groups) -> Queues {
    let mut asked = Vec::new();
    for it in &groups.all {
        if it.protocol == GroupProtocol::Share {
            asked.push(async move {
                let progress = shares.progress(&it.group).await;
                (it.group.clone(), progress.unwrap_or_default())
            });
        }
    }
    let answers = stream::iter(asked).buffer_unordered(GROUPS_AT_ONCE);
    answers.take_until(sleep(PROGRESS_WAIT)).collect().await
}

/// A partition counts once the group has a start in it. A sum is missing if one of its parts isn't known.
pub fn lags(queues: &Queues, image: &MetadataImage, detail: Detail) -> Vec<Series> {
    let mut lag = Series::gauge(
        "klamm_share_group_lag",
        "Offsets that the group hasn't finished, including locked and delayed records",
    );
    let mut lag_sum = Series::gauge(
        "klamm_share_group_lag_sum",
        "The sum over the topic's partitions",
    );
    let mut lost = Series::gauge(
        "klamm_share_lost_offsets",
        "Offsets that were deleted before the group had finished them, since its last reset",
    );
    for (group, partitions) in queues {
        let mut by_topic = BTreeMap::<&str, Vec<&Progress>>::new();
        for (id, progress) in partitions
            .iter()
            .filter(|(_, it)| it.stored.start != Offset::NONE)
        {
            let Some(topic) = image.topic(id.topic_id).map(|it| it.name.as_str()) else {
                continue;
            };
            by_topic.entry(topic).or_default().push(progress);
            if let Some(value) = progress.lag {
                let number = id.partition.to_string();
                lag.add(
                    &Labels::new(&[("group", group), ("partition", &number), ("topic", topic)]),
                    value,
                );
            }
        }
        for (topic, parts) in by_topic {
            let labels = Labels::new(&[("group", group), ("topic", topic)]);
            if let Some(sum) = parts.iter().map(|part| part.lag).sum::<Option<i64>>() {
                lag_sum.add(&labels, sum);
            }
            if let Some(sum) = parts
                .iter()
                .map(|part| Some(part.totals?.lost))
                .sum::<Option<i64>>()
            {
                lost.add(&labels, sum);
            }
        }
    }
    match detail {
        Detail::Partitions => vec![lag, lag_sum, lost],
        Detail::Topics => vec![lag_sum, lost],
    }
}

/// The failed and lost records in the partitions that this node leads.
pub fn counters(counts: Counts) -> [Series; 3] {
    let counter = |name, help, value: i64| {
        let mut series = Series::counter(name, help);
        series.add(&Labels::new(&[]), value);
        series
    };
    [
        counter(
            "klamm_share_records_failed_total",
            "Records that were rejected, or have reached the delivery limit",
            counts.failed,
        ),
        counter(
            "klamm_share_records_lost_total",
            "Offsets that were deleted before a share group had finished them",
            counts.lost,
        ),
        counter(
            "klamm_share_offsets_compacted_total",
            "Offsets that compaction had emptied when a share group reached them",
            counts.compacted,
        ),
    ]
}
