//! DescribeIntegrity: what scrubbing, verification and readers have found in this broker's logs. The active controller
//! adds the partitions for which it can't elect a leader.

use crate::{ApiContext, Session};
use klamm_model::{BrokerId, Operation, Resource};
use klamm_protocol::describe_integrity::{Finding, LEADERLESS, Request, Response};

pub async fn answer(context: &ApiContext, _: Request, session: &Session) -> Response {
    let mut response = context.replicas.integrity.describe();
    let leaderless = context.cluster.controller.stalled_elections();
    response
        .findings
        .extend(leaderless.into_iter().map(|(name, text)| Finding {
            topic: name.topic.to_string(),
            partition: name.partition,
            broker_id: BrokerId::NONE,
            kind: LEADERLESS.into(),
            text,
        }));
    (response.findings)
        .retain(|it| session.allows(Operation::Describe, Resource::topic(&it.topic)));
    response
}
