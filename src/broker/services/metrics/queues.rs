//! Share groups: the records that no member has accepted, in the partitions that this node leads.

use super::{Labels, Series};
use klamm_engine::share::Counts;

pub fn series(counts: Counts) -> [Series; 2] {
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
    ]
}
