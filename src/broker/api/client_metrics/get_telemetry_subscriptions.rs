//! GetTelemetrySubscriptions. The broker remembers nothing of it.

use uuid::Uuid;

use super::{CODECS, PUSH_BYTES_MAX, subscription};
use crate::{ApiContext, Session};
use klamm_protocol::get_telemetry_subscriptions::{Request, Response};

pub async fn answer(context: &ApiContext, request: Request, session: &Session) -> Response {
    let known = Some(request.client_instance_id).filter(|id| !id.is_nil());
    let client_instance_id = known.unwrap_or_else(Uuid::new_v4);
    let (requested, subscription_id) = subscription(context, session, client_instance_id);
    Response {
        client_instance_id,
        subscription_id,
        accepted_compression_types: CODECS.map(|codec| codec as i8).into(),
        push_interval_ms: requested.interval_ms,
        telemetry_max_bytes: PUSH_BYTES_MAX as i32,
        requested_metrics: requested.prefixes.into_iter().collect(),
        ..Default::default()
    }
}
