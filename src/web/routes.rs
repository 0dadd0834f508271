//! The paths, and what answers them.

use std::sync::Arc;

use actix::ArbiterHandle;
use axum::middleware::from_fn_with_state;
use axum::routing::{any, get};
use axum::Router;

use crate::authentication::{authenticate, Logins};
use crate::broker::Services;
use crate::health;
use crate::metrics::{self, Metrics};
use crate::origin::{check_origin, OwnOrigins};
use crate::registry::{self, RestApi};
use klamm_config::HttpListener;

/// All paths that aren't listed here are the registry's.
pub fn routes(
    services: Arc<Services>,
    config: &HttpListener,
    origins: OwnOrigins,
    arbiters: &[ArbiterHandle],
) -> Router {
    let metrics = Arc::new(Metrics::new(services.clone(), config, arbiters));
    let registry = Arc::new(RestApi::new(services.clone()));
    let logins = Arc::new(Logins::new(services.clone(), config));
    Router::new()
        .route("/metrics", get(metrics::answer).with_state(metrics))
        .fallback_service(any(registry::answer).with_state(registry))
        // For the paths above. Those below answer everybody.
        .layer(from_fn_with_state(logins, authenticate))
        .route("/health", get(health::ready))
        .route("/health/ready", get(health::ready))
        .route("/health/live", get(health::live))
        // For all paths.
        .layer(from_fn_with_state(Arc::new(origins), check_origin))
        .with_state(services)
}
