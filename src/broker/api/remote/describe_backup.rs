//! DescribeBackup: the latest restore point, and what delays the next one.

use crate::{Replicas, Session};
use klamm_model::{Operation, Resource};
use klamm_protocol::describe_backup::{Request, Response};

pub async fn answer(replicas: &Replicas, request: Request, session: &Session) -> Response {
    let mut response = replicas.tiers.describe_backup(request.lists_topics);
    (response.topics)
        .retain(|topic| session.allows(Operation::Describe, Resource::topic(&topic.name)));
    response
}
