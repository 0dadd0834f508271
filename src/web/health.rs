//! `/health/live` and `/health/ready`, for load balancers, containers and service managers.

use axum::extract::State;
use axum::http::StatusCode;
use axum::Json;
use serde_json::{json, Value};

use std::sync::Arc;

use crate::broker::{Phase, Services};
use klamm_model::BrokerId;

/// The process answers. Restarting it helps if this fails.
pub async fn live() -> Json<Value> {
    Json(json!({ "status": "live" }))
}

/// Clients can use this broker.
pub async fn ready(State(services): State<Arc<Services>>) -> (StatusCode, Json<Value>) {
    match obstacle(&services) {
        None => (StatusCode::OK, Json(json!({ "status": "ready" }))),
        Some(reason) => (
            StatusCode::SERVICE_UNAVAILABLE,
            Json(json!({ "status": "not ready", "reason": reason })),
        ),
    }
}

/// Why clients can't use this broker.
fn obstacle(services: &Services) -> Option<&'static str> {
    let Some(context) = services.broker.get().map(|broker| &broker.context) else {
        return Some("the broker is starting");
    };
    match *services.phase.borrow() {
        Phase::Starting => Some("the broker is starting: it opens and recovers its logs"),
        Phase::Stopping => Some("the broker is stopping"),
        Phase::Serving if !context.images.borrow().is_active(context.node) => {
            Some("the active controller has fenced this broker")
        }
        Phase::Serving if context.controller.active_broker() == BrokerId::NONE => {
            Some("this node reaches no majority of the voters, or they are electing a leader")
        }
        Phase::Serving => None,
    }
}
