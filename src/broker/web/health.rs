//! `/health/live` and `/health/ready`, for load balancers, containers and service managers.

use std::sync::atomic::Ordering;

use axum::extract::Request;
use axum::http::header::ALLOW;
use axum::http::{Method, StatusCode};
use axum::response::{IntoResponse, Response};
use serde_json::json;

use crate::error::json_response;
use crate::node::{NodeState, Phase};
use klamm_engine::metadata::{MetadataImage, Partition};
use klamm_model::{BrokerId, plural};

/// `None` if the request isn't a health check.
pub fn answer(node: &NodeState, request: &Request) -> Option<Response> {
    let (status, body) = match request.uri().path() {
        // The process answers. If it doesn't, a restart helps.
        "/health/live" => (StatusCode::OK, json!({ "status": "live" })),
        "/health" | "/health/ready" => match obstacle(node) {
            None => (StatusCode::OK, json!({ "status": "ready" })),
            Some(reason) => (
                StatusCode::SERVICE_UNAVAILABLE,
                json!({ "status": "not ready", "reason": reason }),
            ),
        },
        _ => return None,
    };
    Some(match *request.method() {
        Method::GET | Method::HEAD => json_response(status, &body),
        _ => (StatusCode::METHOD_NOT_ALLOWED, [(ALLOW, "GET,HEAD")]).into_response(),
    })
}

/// Why the broker isn't ready. A rolling update stops the next node when this one is, so after a start it also waits for
/// its replicas. A replica that falls behind later doesn't count, since clients can still use the broker.
fn obstacle(node: &NodeState) -> Option<String> {
    let Some(broker) = node.broker.get() else {
        return Some("the broker is starting".into());
    };
    let (phase, image) = (*node.phase.borrow(), broker.images.borrow().clone());
    if let Some((_, cause)) = image.slow_brokers().find(|(slow, _)| *slow == broker.id) {
        return Some(format!("this broker is slow: {cause}"));
    }
    Some(match phase {
        Phase::Starting => "the broker is starting: recovering its logs".into(),
        Phase::Stopping => "the broker is stopping".into(),
        _ if !broker.clients.is_open() => "this broker is slow, and refuses clients".into(),
        _ if !image.is_active(broker.id) => "the active controller has fenced this broker".into(),
        _ if !*broker.has_quorum.borrow() => {
            "this node can't reach a majority of the voters".into()
        }
        _ if node.has_caught_up.load(Ordering::Relaxed) => return None,
        Phase::Serving => match catching_up(&image, broker.id) {
            0 => {
                node.has_caught_up.store(true, Ordering::Relaxed);
                return None;
            }
            count => format!(
                "the broker is starting: waiting for {} to catch up",
                plural(count, "replica")
            ),
        },
    })
}

/// The number of the broker's replicas that their partitions are waiting for. A partition without a leader has nothing
/// to copy, and one that is being moved here still has its former replicas.
fn catching_up(image: &MetadataImage, broker: BrokerId) -> usize {
    let is_awaited = |partition: &Partition| {
        partition.leader != BrokerId::NONE
            && !partition.isr.contains(&broker)
            && !partition.adding_replicas.contains(&broker)
    };
    let partitions = image.partitions_on(broker);
    partitions.filter(|(_, _, it)| is_awaited(it)).count()
}
