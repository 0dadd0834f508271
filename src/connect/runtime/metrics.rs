//! The metrics of connectors, by the names of Strimzi's dashboard for Kafka Connect. Each connector and task is reported
//! by one node, so a sum over all nodes counts it once.

use std::collections::BTreeMap;

use crate::Worker;
use crate::state::Status;
use klamm_model::Timestamp;
use klamm_services::{Labels, Series};

/// The gauges of tasks that Kafka Connect has in its group `task-error-metrics`.
const ERROR_GAUGE_PREFIX: &str = "total_";

/// The metrics of this node. There are none before the first connector.
pub fn series(worker: &Worker) -> Vec<Series> {
    match worker.store.has_topic() {
        true => statuses(worker).into_iter().chain(gauges(worker)).collect(),
        false => Vec::new(),
    }
}

fn statuses(worker: &Worker) -> [Series; 6] {
    let (state, cluster) = (worker.store.known(), worker.membership());
    let mut connectors = Series::gauge(
        "kafka_connect_connector_status",
        "1 for the state of the connector",
    );
    let mut tasks = Series::gauge(
        "kafka_connect_connector_task_status",
        "1 for the state of the task",
    );
    let mut degraded = Series::gauge(
        "klamm_connector_task_degraded",
        "1 if the task runs, but has a warning",
    );
    let mut failed = Series::gauge(
        "kafka_connect_worker_connector_failed_task_count",
        "Tasks of the connector that have failed",
    );
    let (mut connector_count, mut task_count) = (0, 0);
    let is_mine = |status: &Status| state.reporter(status, &cluster) == cluster.me;
    let label = |status: &Status| format!("{:?}", status.state).to_lowercase();
    for name in state.connectors.keys() {
        if let Some(status) = state.connector_status(name, &cluster).filter(is_mine) {
            connectors.add(
                &Labels::new(&[("connector", name), ("status", &label(&status))]),
                1,
            );
            connector_count += usize::from(status.node == cluster.me);
        }
        let all = state.task_statuses(name, &cluster).into_iter().enumerate();
        let mut failed_count = 0;
        for (number, status) in all.filter(|(_, status)| is_mine(status)) {
            let (number, label) = (number.to_string(), label(&status));
            tasks.add(
                &Labels::new(&[("connector", name), ("status", &label), ("task", &number)]),
                1,
            );
            let is_degraded = status.is_degraded(Timestamp::now());
            degraded.add(
                &Labels::new(&[("connector", name), ("task", &number)]),
                i64::from(is_degraded),
            );
            task_count += usize::from(status.node == cluster.me);
            failed_count += usize::from(label == "failed");
        }
        failed.add(&Labels::new(&[("connector", name)]), failed_count);
    }
    [
        connectors,
        tasks,
        degraded,
        failed,
        Series::single(
            "kafka_connect_worker_connector_count",
            "Connectors on this node",
            connector_count,
        ),
        Series::single(
            "kafka_connect_worker_task_count",
            "Tasks on this node",
            task_count,
        ),
    ]
}

fn gauges(worker: &Worker) -> impl Iterator<Item = Series> {
    let mut all = BTreeMap::new();
    for (id, gauges) in worker.tasks.gauges() {
        let labels = Labels::new(&[
            ("connector", &id.connector),
            ("task", &id.number.to_string()),
        ]);
        for (name, value) in gauges {
            all.entry(name)
                .or_insert_with(|| gauge(name))
                .add(&labels, value);
        }
    }
    all.into_values()
}

fn gauge(name: &str) -> Series {
    match name.starts_with(ERROR_GAUGE_PREFIX) {
        true => Series::gauge(
            &format!("kafka_connect_task_error_{name}"),
            "Since the task has started",
        ),
        false => Series::gauge(
            &format!("klamm_connector_task_{name}"),
            "A gauge of the task",
        ),
    }
}
