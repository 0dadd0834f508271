//! Charges a connection's requests to its client's quotas ([`Throttle`]), and reports the pause in the responses. The
//! `reader` does the pausing. Nothing is charged or measured while the cluster has no quotas.

use std::future::{Future, poll_fn};
use std::pin::Pin;
use std::time::{Duration, Instant};

use super::Connection;
use crate::reader::FrameLimit;
use klamm_protocol::{Request, Response};
use klamm_security::quotas::Throttle;

impl Connection {
    /// Finds the quotas of a request that has arrived, and charges its size.
    #[cold]
    pub(super) fn charge_request(&self, request: &Request, frame_bytes: usize) {
        // Before a login it isn't known whose quotas apply.
        let may_precede_login = match request {
            Request::ApiVersions(_) => self.controls.frame_limit.get() != FrameLimit::Full,
            Request::SaslHandshake(_) | Request::SaslAuthenticate(_) => true,
            _ => false,
        };
        if !may_precede_login {
            self.session.find_quotas();
        }
        if matches!(request, Request::Produce(_)) {
            self.throttle.charge_produce(frame_bytes);
        }
    }

    /// Sets the response's `throttle_time_ms` to the rest of the pause.
    #[cold]
    pub(super) fn report_pause(&self, response: &mut Response) {
        if let Some((field, pause)) = response.throttle_time_ms().zip(self.throttle.pause()) {
            *field = i32::try_from(pause.as_micros().div_ceil(1_000)).unwrap_or(i32::MAX);
        }
    }
}

/// Charges the time in which the future runs, and not that in which it waits. It borrows the future, since a task would
/// otherwise have room for it twice.
pub(super) async fn timed<F: Future>(
    throttle: Option<&Throttle>,
    mut future: Pin<&mut F>,
) -> F::Output {
    let Some(throttle) = throttle else {
        return future.await;
    };
    let mut time = UnchargedTime(throttle, Duration::ZERO);
    poll_fn(|task| {
        let start = Instant::now();
        let polled = future.as_mut().poll(task);
        time.1 += start.elapsed();
        polled
    })
    .await
}

/// Is charged when it is dropped, so that a request counts even if its client disconnects.
struct UnchargedTime<'a>(&'a Throttle, Duration);

impl Drop for UnchargedTime<'_> {
    fn drop(&mut self) {
        self.0.charge_time(self.1);
    }
}
