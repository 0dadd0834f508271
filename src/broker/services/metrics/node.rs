//! The actors, the services, the quotas, and the certificate.

use std::collections::BTreeMap;
use std::time::UNIX_EPOCH;

use super::series::{Labels, Series};
use klamm_actors::service::FAILED_AT_GAUGE;
use klamm_actors::status::{Kind, Registry, State};
use klamm_model::QuotaKind;
use klamm_security::quotas::QuotaBuckets;
use klamm_transport::ServerTls;

pub fn certificate(tls: &ServerTls) -> Option<Series> {
    Some(Series::single(
        "klamm_certificate_expiry_timestamp_seconds",
        "When the listeners' certificate expires",
        tls.expiry()?.duration_since(UNIX_EPOCH).ok()?.as_secs(),
    ))
}

pub fn quotas(buckets: &QuotaBuckets) -> [Series; 3] {
    let mut paused = Series::counter(
        "klamm_quota_throttled_seconds_total",
        "Time for which connections were throttled for exceeding a quota",
    );
    let mut refusals = Series::counter(
        "klamm_quota_refusals_total",
        "Topics and connections that were refused, and Fetch responses left empty, because of a quota",
    );
    for kind in QuotaKind::ALL {
        let throttled = buckets.throttled(kind);
        let labels = Labels::new(&[("quota", kind.name())]);
        paused.add(&labels, throttled.paused.as_secs_f64());
        refusals.add(&labels, throttled.refusals);
    }
    let capped = Series::total(
        "klamm_quota_capped_pauses_total",
        "Pauses that were too short to enforce a producer_byte_rate",
        buckets.capped_pauses(),
    );
    [paused, refusals, capped]
}

pub fn services(registry: &Registry) -> [Series; 3] {
    let mut up = Series::gauge("klamm_service_up", "Whether the service is running");
    let mut restarts = Series::counter("klamm_service_restarts_total", "Restarts after a failure");
    let mut failed = Series::gauge(
        "klamm_service_last_failure_timestamp_seconds",
        "When the service last failed",
    );
    let actors = registry.unsorted();
    for service in actors.iter().filter(|it| it.kind() == Kind::Service) {
        let labels = Labels::new(&[("service", service.name())]);
        up.add_flag(&labels, service.state() == State::Running);
        restarts.add(&labels, service.restarts());
        if let [(FAILED_AT_GAUGE, time_ms)] = service.gauges()[..] {
            failed.add(&labels, time_ms / 1000);
        }
    }
    [up, restarts, failed]
}

pub fn series(registry: &Registry) -> Vec<Series> {
    #[derive(Default)]
    struct Sums {
        actors: usize,
        waiting: u64,
        handled: u64,
        restarts: u64,
    }
    let mut kinds = BTreeMap::<&str, Sums>::new();
    for actor in registry.unsorted() {
        let sums = kinds.entry(actor.kind().name()).or_default();
        sums.actors += 1;
        sums.waiting += actor.mailbox_depth();
        sums.handled += actor.messages_handled();
        sums.restarts += actor.restarts();
    }
    let connections = Series::single(
        "kafka_server_socket_server_metrics_connection_count",
        "Clients' connections, without those for HTTP",
        (kinds.get(Kind::Connection.name())).map_or(0, |sums| sums.actors),
    );
    let mut actors = Series::gauge("klamm_actors", "Actors");
    let mut waiting = Series::gauge("klamm_mailbox_messages", "Messages waiting in mailboxes");
    let mut handled = Series::gauge(
        "klamm_actor_messages",
        "Messages handled by the current actors",
    );
    let mut restarts = Series::gauge("klamm_actor_restarts", "Restarts of the current actors");
    for (kind, sums) in kinds {
        let labels = Labels::new(&[("kind", kind)]);
        actors.add(&labels, sums.actors);
        waiting.add(&labels, sums.waiting);
        handled.add(&labels, sums.handled);
        restarts.add(&labels, sums.restarts);
    }
    vec![connections, actors, waiting, handled, restarts]
}
