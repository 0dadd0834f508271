//! Scrubbing and repairs.

use super::series::Series;
use klamm_actors::integrity::Totals;

pub fn series(totals: Totals) -> [Series; 6] {
    [
        Series::single(
            "klamm_damaged_logs",
            "Logs on this broker with damage that isn't repaired yet",
            totals.damaged_logs,
        ),
        Series::single(
            "klamm_diverged_partitions",
            "Partitions whose replicas differed when this broker last verified them",
            totals.diverged_partitions,
        ),
        Series::total(
            "klamm_repaired_ranges_total",
            "Damaged ranges that were copied from other replicas",
            totals.repaired_ranges,
        ),
        Series::total(
            "klamm_replaced_logs_total",
            "Damaged logs that were moved to the quarantine and copied again",
            totals.replaced_logs,
        ),
        Series::total(
            "klamm_scrubbed_bytes_total",
            "Bytes of batches that the scrubber has checked",
            totals.scrubbed_bytes,
        ),
        Series::single(
            "klamm_scrub_completed_timestamp_seconds",
            "When the scrubber last finished all logs; 0 if it hasn't since the start",
            totals.scrubbed_at.map_or(0, |it| it.0 / 1000),
        ),
    ]
}
