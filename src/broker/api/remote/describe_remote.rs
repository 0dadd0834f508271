//! DescribeRemote: what the partitions that this broker leads have in the bucket.

use crate::{Replicas, Session};
use klamm_model::{Operation, Resource};
use klamm_protocol::describe_remote::{Request, Response};

pub async fn answer(replicas: &Replicas, request: Request, session: &Session) -> Response {
    let is_wanted = |name: &str| {
        request.topic.as_ref().is_none_or(|it| it == name)
            && session.allows(Operation::Describe, Resource::topic(name))
    };
    let mut response = replicas.tiers.describe(is_wanted);
    if !session.allows(Operation::Describe, Resource::CLUSTER) {
        response.problems.clear();
        response
            .partitions
            .iter_mut()
            .for_each(|it| it.problems.clear());
    }
    response
}
