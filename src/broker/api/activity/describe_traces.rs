//! DescribeTraces: the slowest and the latest of the sampled Produce requests.

use std::time::Instant;

use super::Activity;
use crate::Session;
use klamm_model::lock;
use klamm_protocol::describe_traces::{Request, Response};

pub async fn answer(activity: &Activity, _: Request, _: &Session) -> Response {
    lock(&activity.traces).describe(Instant::now())
}
