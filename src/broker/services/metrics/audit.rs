//! The events of the audit.

use super::series::{Labels, Series};
use klamm_security::audit::Audit;

/// Empty if the audit is off.
pub fn series(audit: &Audit) -> Vec<Series> {
    let Some(counts) = audit.counts() else {
        return Vec::new();
    };
    let mut written = Series::counter("klamm_audit_records_total", "Audit records written");
    written.add(&Labels::NONE, counts.written);
    let mut lost = Series::counter(
        "klamm_audit_lost_events_total",
        "Audit events dropped at a limit",
    );
    lost.add(&Labels::NONE, counts.lost);
    let help = "Audit records that aren't written yet";
    let waiting = Series::single("klamm_audit_waiting_records", help, counts.waiting);
    vec![written, lost, waiting]
}
