//! DescribeCluster: the cluster's id, controller and brokers.

use std::sync::Arc;

use crate::access::authorized_operations;
use crate::{Cluster, Session, with_error};
use klamm_engine::metadata::Broker;
use klamm_model::{ErrorCode, Refusal, Uptime};
use klamm_protocol::describe_cluster::{DescribeClusterBroker, Request, Response};

/// `endpoint_type` of brokers.
const BROKERS: i8 = 1;
/// `endpoint_type` of controllers.
const CONTROLLERS: i8 = 2;

pub async fn answer(cluster: &Cluster, request: Request, session: &Session) -> Response {
    if request.endpoint_type != BROKERS {
        return refuse(cluster, request.endpoint_type);
    }
    let image = cluster.image();
    let is_requested =
        |broker: &&Arc<Broker>| request.include_fenced_brokers || !broker.is_fenced();
    let brokers = image.brokers().filter(is_requested);
    let brokers = brokers.filter_map(|broker| {
        let endpoint = broker.endpoint(session.listener.name)?;
        let described = DescribeClusterBroker {
            broker_id: broker.id,
            host: endpoint.host.clone(),
            port: endpoint.port.into(),
            rack: broker.rack.clone(),
            is_fenced: broker.is_fenced(),
            ..Default::default()
        };
        Some(match broker.id == cluster.node {
            true => with_process(described, cluster),
            false => described,
        })
    });
    Response {
        error_code: ErrorCode::None,
        cluster_id: cluster.id_for(session).to_owned(),
        controller_id: cluster.controller.active_broker(),
        brokers: brokers.collect(),
        cluster_authorized_operations: authorized_operations::of_cluster(
            session,
            request.include_cluster_authorized_operations,
        ),
        ..Default::default()
    }
}

/// Adds details of this broker's process. Those of other brokers aren't known here.
fn with_process(broker: DescribeClusterBroker, cluster: &Cluster) -> DescribeClusterBroker {
    DescribeClusterBroker {
        process_id: std::process::id(),
        uptime_ms: Uptime::now() - cluster.started,
        software_version: env!("CARGO_PKG_VERSION").to_owned(),
        ..broker
    }
}

/// Controllers have no listeners of their own (KIP-919), so only brokers can be described.
fn refuse(cluster: &Cluster, endpoint_type: i8) -> Response {
    let refusal = match endpoint_type {
        CONTROLLERS => Refusal::new(
            ErrorCode::MismatchedEndpointType,
            "this listener belongs to a broker, not to a controller",
        ),
        other => Refusal::new(
            ErrorCode::UnsupportedEndpointType,
            format!("endpoint type {other} is unknown"),
        ),
    };
    with_error!(refusal, Response, cluster_id: cluster.id.0.clone())
}
