//! `/health/live` and `/health/ready`, for load balancers, containers and service managers.

use axum::extract::State;
use axum::http::StatusCode;
use axum::Json;
use serde_json::{json, Value};

use std::sync::Arc;

use crate::broker::Services;
use klamm_model::BrokerId;

/// The process answers. Restarting it helps if this fails.
pub async fn live() -> Json<Value> {
    Json(json!({ "status": "live" }))
}

/// Clients can use this broker.
pub async fn ready(State(services): State<Arc<Services>>) -> (StatusCode, Json<Value>) {
    let obstacle = match services.broker.get().map(|broker| &broker.context) {
        None => Some("the broker is starting"),
        Some(context) if context.stopping.is_cancelled() => Some("the broker is stopping"),
        Some(context) if !context.images.borrow().is_active(context.node) => {
            Some("the active controller has fenced this broker")
        }
        Some(context) if context.controller.active_broker() == BrokerId::NONE => {
            Some("this node reaches no majority of the voters, or they are electing a leader")
        }
        Some(_) => None,
    };
    match obstacle {
        None => (StatusCode::OK, Json(json!({ "status": "ready" }))),
        Some(reason) => (
            StatusCode::SERVICE_UNAVAILABLE,
            Json(json!({ "status": "not ready", "reason": reason })),
        ),
    }
}
