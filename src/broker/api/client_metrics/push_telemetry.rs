//! PushTelemetry. A push replaces the client's previous one.

use std::time::{Duration, Instant};

use super::{CODECS, PUSH_BYTES_MAX, otlp, shown, subscription};
use crate::{ApiContext, Session};
use klamm_model::{ErrorCode, Timestamp, lock};
use klamm_protocol::describe_client_metrics::ClientReport;
use klamm_protocol::push_telemetry::{Request, Response};
use klamm_record::{Codec, decompress};

/// A report is kept for three intervals, and long enough to be scraped.
const KEPT_INTERVALS: u32 = 3;
const KEPT_MIN: Duration = Duration::from_secs(60);

/// When a connection may push again.
#[derive(Clone, Copy, Default)]
pub enum NextPush {
    #[default]
    AnyTime,
    IntervalAfter(Instant),
    Never,
}

impl NextPush {
    /// Clients vary their interval by half, and may send their last push at any time.
    fn advance(
        self,
        now: Instant,
        interval: Duration,
        is_last: bool,
    ) -> Result<NextPush, ErrorCode> {
        match self {
            NextPush::Never => Err(ErrorCode::InvalidRequest),
            _ if is_last => Ok(NextPush::Never),
            NextPush::IntervalAfter(previous) if now < previous + interval / 2 => {
                Err(ErrorCode::ThrottlingQuotaExceeded)
            }
            _ => Ok(NextPush::IntervalAfter(now)),
        }
    }
}

pub async fn answer(context: &ApiContext, request: Request, session: &Session) -> Response {
    let pushed = push(context, request, session).await;
    Response {
        error_code: pushed.err().unwrap_or(ErrorCode::None),
        ..Default::default()
    }
}

async fn push(context: &ApiContext, request: Request, session: &Session) -> Result<(), ErrorCode> {
    let (instance, payload) = (request.client_instance_id, request.metrics.0);
    if instance.is_nil() {
        return Err(ErrorCode::InvalidRequest);
    }
    let (requested, id) = subscription(context, session, instance);
    if id != request.subscription_id {
        return Err(ErrorCode::UnknownSubscriptionId);
    }
    let codec = CODECS
        .into_iter()
        .chain([Codec::None])
        .find(|it| *it as i8 == request.compression_type);
    let codec = codec.ok_or(ErrorCode::UnsupportedCompressionType)?;
    if payload.len() > PUSH_BYTES_MAX {
        return Err(ErrorCode::TelemetryTooLarge);
    }
    let interval = Duration::from_millis(requested.interval_ms as u64);
    session.next_push.set(session.next_push.get().advance(
        session.arrived,
        interval,
        request.terminating,
    )?);
    if requested.prefixes.is_empty() || payload.is_empty() {
        return Ok(());
    }

    let kept = match request.terminating {
        true => KEPT_MIN,
        false => KEPT_MIN.max(interval * KEPT_INTERVALS),
    };
    let decode = move || {
        let plain =
            decompress(codec, &payload, PUSH_BYTES_MAX).map_err(|error| match error.code() {
                ErrorCode::MessageTooLarge => ErrorCode::TelemetryTooLarge,
                _ => ErrorCode::InvalidRecord,
            })?;
        otlp::decode(&plain, &requested).map_err(|_| ErrorCode::InvalidRecord)
    };
    let values = context
        .replicas
        .checkers
        .run(decode)
        .await
        .ok_or(ErrorCode::UnknownServerError)??;
    let report = ClientReport {
        instance_id: shown(instance),
        principal: session.caller().principal.to_string(),
        client_id: session.client_id().to_string(),
        software: format!(
            "{} {}",
            session.client_software(),
            session.client_software_version()
        ),
        time: Timestamp::now(),
        dropped: 0,
        values,
    };
    lock(&context.activity.client_metrics.reports).replace(report, Instant::now(), kept);
    Ok(())
}
