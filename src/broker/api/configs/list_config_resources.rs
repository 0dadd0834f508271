//! ListConfigResources: the topics, brokers and subscriptions to client metrics, and the groups that have configs of their own.

use crate::{Cluster, Session};
use klamm_engine::metadata::MetadataImage;
use klamm_model::ErrorCode;
use klamm_protocol::describe_configs::{RESOURCE_BROKER, RESOURCE_TOPIC};
use klamm_protocol::list_config_resources::{
    ConfigResource, RESOURCE_BROKER_LOGGER, RESOURCE_CLIENT_METRICS, RESOURCE_GROUP, Request,
    Response,
};

/// The types in Kafka's order.
const LISTED: [i8; 5] = [
    RESOURCE_GROUP,
    RESOURCE_CLIENT_METRICS,
    RESOURCE_BROKER_LOGGER,
    RESOURCE_BROKER,
    RESOURCE_TOPIC,
];

pub async fn answer(cluster: &Cluster, request: Request, _: &Session) -> Response {
    let requested = &request.resource_types;
    if requested
        .iter()
        .any(|requested| !LISTED.contains(requested))
    {
        return Response {
            error_code: ErrorCode::UnsupportedVersion,
            ..Default::default()
        };
    }
    let image = cluster.image();
    let is_requested = |listed: &i8| requested.is_empty() || requested.contains(listed);
    let listed = LISTED.into_iter().filter(is_requested);
    let resources = listed.flat_map(|resource_type| {
        let names = names(&image, resource_type).into_iter();
        names.map(move |resource_name| ConfigResource {
            resource_name,
            resource_type,
        })
    });
    Response {
        config_resources: resources.collect(),
        ..Default::default()
    }
}

fn names(image: &MetadataImage, resource_type: i8) -> Vec<String> {
    match resource_type {
        RESOURCE_TOPIC => image.topics().map(|topic| topic.name.to_string()).collect(),
        RESOURCE_BROKER | RESOURCE_BROKER_LOGGER => image
            .brokers()
            .map(|broker| broker.id.to_string())
            .collect(),
        RESOURCE_GROUP => image.configured_groups().cloned().collect(),
        RESOURCE_CLIENT_METRICS => image.metrics_subscriptions().cloned().collect(),
        _ => Vec::new(),
    }
}
