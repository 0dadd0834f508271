//! DescribeIntegrity: what scrubbing, verification and readers have found in this broker's logs. The active controller
//! adds the partitions for which it can't elect a leader, and the slow brokers.

use crate::{ApiContext, Session};
use klamm_engine::metadata::MetadataImage;
use klamm_model::{BrokerId, Operation, Resource};
use klamm_protocol::describe_integrity::{Finding, LEADERLESS, NO_BUCKET, Request, Response, SLOW};

const FINDINGS_MAX: usize = 1000;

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
    let image = context.cluster.controller.latest_image();
    response
        .findings
        .extend(without_bucket(&image, context.cluster.node));
    (response.findings)
        .retain(|it| session.allows(Operation::Describe, Resource::topic(&it.topic)));
    // The active controller has the latest verdicts. Without a controller, no node has later ones.
    let controller = context.cluster.controller.active_broker();
    if [context.cluster.node, BrokerId::NONE].contains(&controller) {
        let slow = image.slow_brokers().map(|(broker_id, cause)| Finding {
            topic: String::new(),
            partition: -1,
            broker_id,
            kind: SLOW.into(),
            text: cause.to_string(),
        });
        response.findings.extend(slow);
    }
    response
}

/// The broker's replicas of tiered topics, unless it has the bucket.
fn without_bucket(image: &MetadataImage, broker: BrokerId) -> Vec<Finding> {
    if image.remote().has_bucket(broker) {
        return Vec::new();
    }
    let tiered = image
        .partitions_on(broker)
        .filter(|(_, topic, _)| topic.is_tiered());
    let findings = tiered.map(|(id, topic, _)| Finding {
        topic: topic.name.to_string(),
        partition: id.partition,
        broker_id: broker,
        kind: NO_BUCKET.into(),
        text: "the broker lacks remote.url, or hasn't found the cluster's bucket there".into(),
    });
    findings.take(FINDINGS_MAX).collect()
}
