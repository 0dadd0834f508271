//! Requests about topics and configs.

use klamm::protocol as api;
use klamm::protocol::describe_configs::{RESOURCE_BROKER, RESOURCE_TOPIC};
use klamm::protocol::list_config_resources::RESOURCE_GROUP;
use klamm_harness::requests::create_request;

use super::super::world::{ALTERED, CREATED, DELETED, DELETED_BY_ID, GROUP, MISSING};
use super::*;

/// A config of a topic, and a value that it may have.
const RETENTION: (&str, &str) = ("retention.ms", "86400000");
/// The resources whose configs are changed.
const RESOURCES: [(i8, &str); 4] = [
    (RESOURCE_TOPIC, ALTERED),
    (RESOURCE_TOPIC, MISSING),
    (RESOURCE_GROUP, "p-configured"),
    (RESOURCE_BROKER, "1"),
];

pub fn metadata(asker: &mut Asker, world: &World) {
    use api::metadata::*;
    let request = |topics| {
        with!(Request, topics: topics, allow_auto_topic_creation: false,
        include_topic_authorized_operations: true)
    };
    for (_, label, topics) in both_ways(world, 12) {
        let topics = topics.map(|(name, topic_id)| MetadataRequestTopic {
            name: Some(name.to_owned()).filter(|name| !name.is_empty()),
            topic_id,
        });
        asker.ask::<Api>(label, request(Some(topics.into())));
    }
    asker.list::<Api>(request(None));
    // Kafka would answer before it has created a topic with a valid name.
    let topics = each(
        &["p-in valid"],
        |name| with!(MetadataRequestTopic, name: Some(name)),
    );
    asker.ask::<Api>(
        "that creates",
        with!(Request, topics: Some(topics), allow_auto_topic_creation: true),
    );
}

pub fn describe_topic_partitions(asker: &mut Asker, _: &World) {
    use api::describe_topic_partitions::*;
    asker.ask::<Api>(
        "",
        with!(Request, topics: each(&TOPICS, |name| TopicRequest { name })),
    );
    asker.list::<Api>(Request::default());
}

pub fn create_topics(asker: &mut Asker, _: &World) {
    let mut request = create_request(CREATED, 1, &[]);
    request
        .topics
        .extend([ORDERS, OTHER].map(|name| create_request(name, 1, &[]).topics.remove(0)));
    asker.ask::<api::create_topics::Api>("", request);
}

pub fn delete_topics(asker: &mut Asker, world: &World) {
    use api::delete_topics::*;
    let by_name = each(
        &[DELETED, MISSING],
        |name| with!(DeleteTopicState, name: Some(name)),
    );
    asker.ask::<Api>("", with!(Request, topics: by_name, timeout_ms: 10_000));
    let by_id = [world.ids[DELETED_BY_ID], UNKNOWN_ID].map(|topic_id| DeleteTopicState {
        name: None,
        topic_id,
    });
    asker.ask::<Api>(
        "by id",
        with!(Request, topics: by_id.into(), timeout_ms: 10_000),
    );
}

pub fn create_partitions(asker: &mut Asker, world: &World) {
    use api::create_partitions::*;
    let topics = each(&[ALTERED, MISSING], |name| {
        with!(CreatePartitionsTopic, name: name, count: world.round + 1,
        assignments: None)
    });
    asker.ask::<Api>("", with!(Request, topics: topics, timeout_ms: 10_000));
}

pub fn describe_configs(asker: &mut Asker, _: &World) {
    use api::describe_configs::*;
    let topics = TOPICS.map(|name| (RESOURCE_TOPIC, name)).into_iter();
    let resources = topics.chain([(RESOURCE_GROUP, GROUP), (RESOURCE_BROKER, "1")]);
    let resources = resources.map(|(kind, name)| {
        with!(DescribeConfigsResource, resource_type: kind,
        resource_name: name.into(), configuration_keys: None)
    });
    asker.ask::<Api>("", with!(Request, resources: resources.collect()));
}

pub fn alter_configs(asker: &mut Asker, _: &World) {
    use api::alter_configs::*;
    let config =
        || with!(AlterableConfig, name: RETENTION.0.into(), value: Some(RETENTION.1.into()));
    let resources = RESOURCES.map(|(kind, name)| {
        let configs = Vec::from_iter((kind == RESOURCE_TOPIC).then(config));
        let name = name.into();
        with!(AlterConfigsResource, resource_type: kind, resource_name: name, configs: configs)
    });
    asker.ask::<Api>("", with!(Request, resources: resources.into()));
}

pub fn incremental_alter_configs(asker: &mut Asker, _: &World) {
    use api::incremental_alter_configs::*;
    let config =
        || with!(AlterableConfig, name: RETENTION.0.into(), value: Some(RETENTION.1.into()));
    let resources = RESOURCES.map(|(kind, name)| {
        let configs = Vec::from_iter((kind == RESOURCE_TOPIC).then(config));
        let name = name.into();
        with!(AlterConfigsResource, resource_type: kind, resource_name: name, configs: configs)
    });
    asker.ask::<Api>("", with!(Request, resources: resources.into()));
}
