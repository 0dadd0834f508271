//! Histograms of waiting times, for `/metrics`.

use std::sync::LazyLock;
use std::time::Duration;

use prometheus::{Histogram, register_histogram};

/// In seconds, from an answer without a disk to the longest wait of a fetch.
pub const BUCKETS: [f64; 15] = [
    0.0001, 0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 5.0,
    30.0,
];

pub(crate) static MAILBOX_WAIT: LazyLock<Latency> = LazyLock::new(|| {
    Latency::register(
        "klamm_mailbox_wait_seconds",
        "Time that producers' batches wait in the mailbox of their partition's leader",
    )
});

pub(crate) static REPLICATION: LazyLock<Latency> = LazyLock::new(|| {
    Latency::register(
        "klamm_replication_seconds",
        "Time from the append of a batch with acks=all until all in-sync replicas have stored it",
    )
});

/// A histogram in the registry of the process.
pub(crate) struct Latency(Option<Histogram>);

impl Latency {
    fn register(name: &str, help: &str) -> Latency {
        let registered = register_histogram!(name, help, BUCKETS.to_vec());
        let report = |error: &_| log::error!("can't register the metric {name}: {error}");
        Latency(registered.inspect_err(report).ok())
    }

    pub fn observe(&self, time: Duration) {
        if let Some(histogram) = &self.0 {
            histogram.observe(time.as_secs_f64());
        }
    }
}
