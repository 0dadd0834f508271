//! DescribeUsage: the sizes and the current traffic of topics. It reads gauges, so it wakes no replica.

use crate::{ApiContext, Session};
use klamm_actors::partition::LocalTopic;
use klamm_engine::metadata::MetadataImage;
use klamm_model::{BrokerId, Operation, Resource};
use klamm_protocol::describe_usage::{PartitionUsage, Request, Response, TopicUsage};

pub async fn answer(context: &ApiContext, request: Request, session: &Session) -> Response {
    let (image, directory) = (
        context.cluster.image(),
        context.replicas.partitions.current(),
    );
    let topics = match &request.topic {
        Some(name) => Vec::from_iter(directory.topic_of(&image, name)),
        None => directory.topics().map(|(_, topic)| topic).collect(),
    };
    let is_visible = |it: &&LocalTopic| {
        image.topic(it.id).is_some()
            && session.allows(Operation::Describe, Resource::topic(it.name.as_str()))
    };
    let traffic = context.activity.traffic();
    let topics = topics.into_iter().filter(is_visible).map(|topic| {
        let partitions = led_partitions(&image, context.cluster.node, topic);
        let rates = traffic.current(topic.id);
        TopicUsage {
            name: topic.name.to_string(),
            leaders: partitions.len() as u64,
            size_bytes: partitions.iter().map(|it| it.size_bytes).sum(),
            offsets: (partitions
                .iter()
                .map(|it| (it.end - it.start).max(0) as u64))
            .fold(0, u64::saturating_add),
            records_in: rates.records_in,
            bytes_in: rates.bytes_in,
            bytes_out: rates.bytes_out,
            partitions: match request.topic {
                Some(_) => partitions,
                None => Vec::new(),
            },
        }
    });
    let mut response = Response {
        topics: topics.collect(),
        throttled_clients: Vec::new(),
        disk_percent: -1,
    };
    drop(traffic);
    if session.allows(Operation::Describe, Resource::CLUSTER) {
        response.throttled_clients = context.security.quotas.delayed_clients();
        response.disk_percent = context
            .replicas
            .log_dir
            .space()
            .map_or(-1, |it| it.used_percent().into());
    }
    response
}

/// Only those whose logs are open or asleep.
fn led_partitions(
    image: &MetadataImage,
    node: BrokerId,
    topic: &LocalTopic,
) -> Vec<PartitionUsage> {
    let led = topic.partitions.iter().filter(|(_, replica)| {
        replica.role().is_some()
            && image
                .partition(replica.id())
                .is_some_and(|it| it.leader == node)
    });
    let led = led.map(|(number, replica)| PartitionUsage {
        partition: *number,
        size_bytes: replica.gauges().size_bytes(),
        start: image
            .remote()
            .log(replica.id())
            .log_start(replica.gauges().log_start()),
        end: replica.gauges().high_watermark(),
    });
    led.collect()
}
