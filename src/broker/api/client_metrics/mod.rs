//! Client metrics (KIP-714): a client asks which of its metrics are subscribed to, and sends those to one broker. That
//! keeps the latest values in memory, for `/metrics` and the console.

pub(crate) mod describe_client_metrics;
pub(crate) mod get_telemetry_subscriptions;
mod otlp;
pub(crate) mod push_telemetry;
mod reports;

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::sync::{Arc, Mutex};
use std::time::Instant;

use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine};
use uuid::Uuid;

use crate::{ApiContext, Session};
use klamm_engine::metadata::client_metrics::{RequestedMetrics, Subscriptions};
use klamm_model::lock;
use klamm_protocol::describe_client_metrics::ClientReport;
use klamm_record::Codec;
use reports::Reports;

/// The labels that the broker adds to each value. A client can't set them.
pub const IDENTIFYING_LABELS: [&str; 3] = ["client_id", "client_instance_id", "principal"];
/// Kafka's default of `telemetry.max.bytes`.
const PUSH_BYTES_MAX: usize = 1 << 20;
/// By preference. The others need native code in Java, whose absence older clients don't survive.
const CODECS: [Codec; 4] = [Codec::Gzip, Codec::Lz4, Codec::Zstd, Codec::Snappy];

/// The metrics of the clients that report to this broker.
#[derive(Default)]
pub struct ClientMetrics {
    subscriptions: Mutex<Subscriptions>,
    reports: Mutex<Reports>,
}

impl ClientMetrics {
    /// The last report of each client that is still reporting.
    pub fn reports(&self) -> Vec<Arc<ClientReport>> {
        lock(&self.reports).current(Instant::now())
    }

    /// How many values have exceeded the limits since the broker started.
    pub fn dropped(&self) -> u64 {
        lock(&self.reports).dropped
    }
}

/// What a client shall send, with its id. That is a hash, so any broker can check it without knowing the client.
fn subscription(
    context: &ApiContext,
    session: &Session,
    instance: Uuid,
) -> (RequestedMetrics, i32) {
    let requested = lock(&context.activity.client_metrics.subscriptions).requested_of(
        &context.cluster.image(),
        [
            &shown(instance),
            &session.client_id(),
            &session.client_software(),
            &session.client_software_version(),
            &session.caller().address.to_string(),
        ],
    );
    if requested.prefixes.is_empty() {
        // With another id, librdkafka would log a line at each start.
        return (requested, 0);
    }
    let id = BuildHasherDefault::<DefaultHasher>::new().hash_one((instance, &requested));
    (requested, id as i32)
}

/// An instance id as Java's clients log it.
fn shown(instance: Uuid) -> String {
    BASE64_URL_SAFE_NO_PAD.encode(instance)
}
