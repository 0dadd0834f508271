//! Tiered topics and backups, for the partitions that this node leads.

use super::series::{Labels, Series};
use klamm_actors::tier::Tiers;
use klamm_inspect::remote::by_topic;

pub fn series(tiers: &Tiers) -> Vec<Series> {
    let state = tiers.describe(|_| true);
    if !state.has_bucket && state.problems.is_empty() {
        return Vec::new();
    }
    let mut local = Series::gauge(
        "klamm_remote_local_bytes",
        "The size of the leaders' own logs",
    );
    let mut remote = Series::gauge(
        "klamm_remote_bytes",
        "The size of the records in the bucket",
    );
    let mut backlog = Series::gauge(
        "klamm_remote_backlog_bytes",
        "An estimate of what is yet to be uploaded",
    );
    let mut age = Series::gauge(
        "klamm_remote_backlog_age_seconds",
        "The bucket has everything that is older than this; +Inf before a first upload",
    );
    for topic in by_topic(&state.partitions) {
        let labels = Labels::new(&[("topic", &topic.name)]);
        local.add(&labels, topic.local_bytes);
        remote.add(&labels, topic.remote_bytes);
        backlog.add(&labels, topic.backlog_bytes);
        age.add(
            &labels,
            topic
                .backlog_age_ms
                .map_or("+Inf".into(), |ms| (ms / 1000).to_string()),
        );
    }
    let problems = state.problems.len()
        + state
            .partitions
            .iter()
            .map(|it| it.problems.len())
            .sum::<usize>();
    vec![
        local,
        remote,
        backlog,
        age,
        Series::single(
            "klamm_remote_problems",
            "Failures that `klamm backup status` lists for this node",
            problems,
        ),
        Series::single(
            "klamm_backup_metadata_timestamp_seconds",
            "When the metadata were last backed up; 0 if never",
            state.metadata_saved_at.0 / 1000,
        ),
        Series::single(
            "klamm_backup_point_delay_seconds",
            "How long the active controller has been waiting to complete the next restore point",
            tiers.point_delay().as_secs(),
        ),
    ]
}
