//! The metrics that clients have sent to this node.

use std::collections::BTreeMap;

use super::{Labels, Series};
use klamm_api::client_metrics::{ClientMetrics, IDENTIFYING_LABELS};

const HELP: &str = "Reported by a client";

pub fn series(metrics: &ClientMetrics) -> Vec<Series> {
    let reports = metrics.reports();
    let mut by_name = BTreeMap::new();
    for report in &reports {
        let identity = IDENTIFYING_LABELS.into_iter().zip([
            &*report.client_id,
            &*report.instance_id,
            &*report.principal,
        ]);
        for value in &report.values {
            let new = || match value.name.ends_with("_total") {
                true => Series::counter(&value.name, HELP),
                false => Series::gauge(&value.name, HELP),
            };
            let own = value.labels.iter().map(|it| (&*it.name, &*it.value));
            let labels = Labels::new(&Vec::from_iter(identity.clone().chain(own)));
            by_name
                .entry(&value.name)
                .or_insert_with(new)
                .add(&labels, value.value);
        }
    }
    let mut dropped = Series::counter(
        "klamm_client_metrics_dropped_total",
        "Values of client metrics that exceeded the node's limits",
    );
    dropped.add(&Labels::NONE, metrics.dropped());
    by_name.into_values().chain([dropped]).collect()
}
