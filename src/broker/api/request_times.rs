//! How long clients wait for answers, as a histogram for each API.

use std::sync::{LazyLock, OnceLock};
use std::time::Instant;

use klamm_actors::latency::BUCKETS;
use klamm_protocol::ApiKey;
use prometheus::{Histogram, HistogramVec, register_histogram_vec};

static SECONDS: LazyLock<Option<HistogramVec>> = LazyLock::new(|| {
    register_histogram_vec!(
        "klamm_request_seconds",
        "Time from a request's arrival to its answer, \
         which includes waiting for records (Fetch) and for members (JoinGroup)",
        &["api"],
        BUCKETS.to_vec()
    )
    .inspect_err(|error| log::error!("can't measure requests: {error}"))
    .ok()
});

/// Histograms of Kafka's APIs by number, so that a request needn't look for its own.
static OF_KAFKA: [OnceLock<Histogram>; 128] = [const { OnceLock::new() }; 128];

/// A request to this API, which arrived at that time, is answered.
pub fn answered(api: ApiKey, arrived: Instant) {
    let Some(all) = SECONDS.as_ref() else {
        return;
    };
    let seconds = arrived.elapsed().as_secs_f64();
    let find = || all.with_label_values(&[api.name()]);
    match OF_KAFKA.get(api as i16 as usize) {
        Some(histogram) => histogram.get_or_init(find).observe(seconds),
        None => find().observe(seconds),
    }
}
