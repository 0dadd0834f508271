//! DescribeIntegrity: what scrubbing, verification and readers have found in this broker's logs.

use crate::{Replicas, Session};
use klamm_protocol::describe_integrity::{Request, Response};

pub async fn answer(replicas: &Replicas, _: Request, _: &Session) -> Response {
    replicas.integrity.describe()
}
