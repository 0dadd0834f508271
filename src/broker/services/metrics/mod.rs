//! `/metrics` in Prometheus' text format, with the names that dashboards for Apache Kafka read.
//!
//! | File | Names | Known from |
//! |---|---|---|
//! | `topics` | `kafka_topic_*`, `kafka_brokers` | danielqsj/kafka_exporter |
//! | `groups` | `kafka_consumergroup_*` | danielqsj/kafka_exporter |
//! | `broker` | `kafka_server_*`, `kafka_controller_*`, `kafka_cluster_*`, `kafka_log_*` | Kafka's JMX metrics, as Strimzi exports them |
//! | `changes`, `quorum`, `threads` | More of these, and `kafka_network_*` | the same |
//! | `clients` | `kafka_client_*` | KIP-714 |
//! | `node`, `audit`, `queues`, `remote` | `klamm_*` | Klamm |
//!
//! Exporters describe the whole cluster from outside. Here each node reports the partitions that it leads and the groups
//! that it coordinates, and the active controller those that have no leader. So a sum over all nodes counts each once.

mod audit;
mod broker;
mod changes;
mod clients;
mod groups;
mod integrity;
mod node;
mod queues;
mod quorum;
mod remote;
mod selection;
mod series;
mod threads;
mod topics;

use std::net::SocketAddr;
use std::sync::{Arc, RwLock};

use axum::Extension;
use axum::extract::State;
use axum::http::{StatusCode, header::CONTENT_TYPE};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use klamm_api::ApiContext;
use klamm_model::{Caller, Operation, Resource, lock, read_lock, write_lock};
use klamm_transport::ServerTls;
use klamm_web::HttpError;
use prometheus::{TEXT_FORMAT, TextEncoder};
use tokio::sync::Mutex;

use crate::blocking::BlockingJobs;
use crate::groups::{Groups, collect};
use crate::{NodeHandle, Setup};
use changes::Changes;
use queues::Queues;
use selection::Selection;
use threads::ThreadLoad;

pub use series::{Labels, Series};

/// Returns further metrics as of now.
type MetricSource = Box<dyn Fn() -> Vec<Series> + Send + Sync>;

/// What other crates add to `/metrics`. Clones share the list.
#[derive(Clone, Default)]
pub struct MetricSources(Arc<RwLock<Vec<MetricSource>>>);

impl MetricSources {
    /// Each scrape from now on calls the source.
    pub fn add(&self, source: MetricSource) {
        let mut sources = write_lock(&self.0);
        sources.push(source);
    }

    fn series(&self) -> Vec<Series> {
        let sources = read_lock(&self.0);
        sources.iter().flat_map(|source| source()).collect()
    }
}

/// Shared by all scrapes.
struct Metrics {
    node: NodeHandle,
    certificate: Option<Arc<ServerTls>>,
    /// The operation on the cluster that a scrape needs, if any.
    needs: Option<Operation>,
    detail: Detail,
    threads: ThreadLoad,
    changes: Arc<std::sync::Mutex<Changes>>,
    others: MetricSources,
    /// One scrape at a time, so that scrapes can't fill the coordinators' mailboxes.
    turn: Mutex<()>,
    writer: BlockingJobs,
}

/// The smallest things that have values of their own.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Detail {
    Topics,
    Partitions,
}

pub fn install(setup: &mut Setup<'_>) {
    let config = &setup.config.listeners.http;
    let metrics = Arc::new(Metrics {
        node: setup.node.clone(),
        certificate: setup.certificate.clone(),
        needs: needed_right(config.bind.address),
        detail: match config.partition_metrics {
            true => Detail::Partitions,
            false => Detail::Topics,
        },
        threads: ThreadLoad::new(setup.arbiters),
        changes: Changes::install(setup),
        others: setup.metrics.clone(),
        turn: Mutex::default(),
        writer: BlockingJobs::new(1),
    });
    setup
        .routes
        .mount("/metrics", get(answer).with_state(metrics));
}

impl Metrics {
    fn text(
        &self,
        context: &ApiContext,
        groups: &Groups,
        queues: &Queues,
        quorum: Vec<Series>,
    ) -> prometheus::Result<String> {
        let mut all = topics::of_cluster(&context.cluster);
        if self.detail == Detail::Partitions {
            let selection = Selection::of(&context.replicas.partitions.current());
            all.extend(topics::of_partitions(&context.replicas, &selection));
            all.extend(broker::of_partitions(&context.replicas, &selection));
        }
        all.extend(groups::series(groups, self.detail));
        all.extend(queues::lags(queues, &context.cluster.image(), self.detail));
        all.extend(queues::counters(context.coordinators.shares.counts()));
        all.extend(broker::traffic(&context.replicas));
        all.extend(broker::totals(&context.replicas));
        all.extend(integrity::series(context.replicas.integrity.totals()));
        all.extend(remote::series(&context.replicas.tiers));
        all.extend(lock(&self.changes).series());
        all.extend(quorum);
        all.extend(self.threads.series());
        all.extend(node::series(&context.registry));
        all.extend(node::services(&context.registry));
        all.extend(audit::series(&context.security.audit));
        all.extend(node::quotas(&context.security.quotas));
        all.extend(self.certificate.as_deref().and_then(node::certificate));
        all.extend(clients::series(&context.activity.client_metrics));
        all.extend(self.others.series());
        let mut text = String::new();
        for series in all {
            series.write_to(&mut text);
        }
        // The process, and the histograms that other parts of the broker have registered.
        TextEncoder::new().encode_utf8(&prometheus::gather(), &mut text)?;
        Ok(text)
    }
}

/// All metrics of this node as of now.
async fn answer(
    State(metrics): State<Arc<Metrics>>,
    Extension(caller): Extension<Caller>,
) -> Result<Response, HttpError> {
    let Ok(broker) = metrics.node.broker() else {
        return Ok((StatusCode::SERVICE_UNAVAILABLE, "the broker is starting\n").into_response());
    };
    if let Some(operation) = metrics.needs {
        broker.require(&caller, "/metrics", operation, Resource::CLUSTER)?;
    }
    let _turn = metrics.turn.lock().await;
    let quorum = quorum::series(&broker.context.cluster);
    let (groups, quorum) = tokio::join!(collect(broker), quorum);
    let queues = queues::collect(&broker.context.coordinators.shares, &groups).await;
    let (shared, context) = (metrics.clone(), broker.context.clone());
    let write = move || shared.text(&context, &groups, &queues, quorum);
    let error = match metrics.writer.run(write).await {
        Ok(Ok(text)) => return Ok(([(CONTENT_TYPE, TEXT_FORMAT)], text).into_response()),
        Ok(Err(error)) => error.to_string(),
        Err(panic) => panic.to_string(),
    };
    log::error!("can't write the metrics: {error}");
    Ok((StatusCode::INTERNAL_SERVER_ERROR, error).into_response())
}

/// The metrics name all topics and groups, so they need a right where other machines can reach the listener.
fn needed_right(bind: SocketAddr) -> Option<Operation> {
    (!bind.ip().to_canonical().is_loopback()).then_some(Operation::Describe)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_scrape_needs_a_right_unless_the_listener_is_on_loopback() {
        for (bind, right) in [
            ("0.0.0.0:1", Some(Operation::Describe)),
            ("[::]:1", Some(Operation::Describe)),
            ("127.0.0.1:1", None),
            ("[::1]:1", None),
        ] {
            assert_eq!(needed_right(bind.parse().unwrap()), right, "{bind}");
        }
    }
}
