//! DescribeConfigs: the configs of topics, of this broker, of groups, of client metrics and of loggers. The settings of
//! the config file have Kafka's names here.

use std::collections::HashSet;

use super::config_resources::{ALL_BROKERS, require};
use super::described_config::{describe_entry, describe_static};
use super::loggers;
use crate::{Replicas, Session, invalid, with_error};
use klamm_engine::metadata::broker_configs::StaticConfig;
use klamm_engine::metadata::{ConfigKind, TopicConfig};
use klamm_model::{ErrorCode, Operation, Refusal, TopicName};
use klamm_protocol::describe_configs::{
    DescribeConfigsResource, DescribeConfigsResourceResult, DescribeConfigsResult, RESOURCE_BROKER,
    RESOURCE_TOPIC, Request, Response,
};
use klamm_protocol::list_config_resources::{
    RESOURCE_BROKER_LOGGER, RESOURCE_CLIENT_METRICS, RESOURCE_GROUP,
};

pub async fn answer(replicas: &Replicas, mut request: Request, session: &Session) -> Response {
    // Repeated resources are described once, as in Kafka: the response is a thousand times larger than the request.
    let mut seen = HashSet::new();
    let resources = &mut request.resources;
    resources.retain(|requested| {
        seen.insert((requested.resource_type, requested.resource_name.clone()))
    });
    let mut results = Vec::with_capacity(request.resources.len());
    for resource in &request.resources {
        let mut result = match describe(replicas, session, resource) {
            Ok(configs) => with_error!(None, DescribeConfigsResult, configs: configs),
            Err(refusal) => with_error!(refusal, DescribeConfigsResult),
        };
        result.resource_type = resource.resource_type;
        result.resource_name = resource.resource_name.clone();
        for config in &mut result.configs {
            if !request.include_synonyms {
                config.synonyms.clear();
            }
            if !request.include_documentation {
                config.documentation = None;
            }
        }
        results.push(result);
    }
    Response {
        results,
        ..Default::default()
    }
}

fn describe(
    replicas: &Replicas,
    session: &Session,
    resource: &DescribeConfigsResource,
) -> Result<Vec<DescribeConfigsResourceResult>, Refusal> {
    let (kind, name) = (resource.resource_type, &*resource.resource_name);
    require(session, Operation::DescribeConfigs, kind, name)?;
    // Without keys, all configs are described, as in Kafka.
    let keys = resource.configuration_keys.as_deref().unwrap_or_default();
    let requested = |name: &str| keys.is_empty() || keys.iter().any(|key| key == name);
    let mut configs = match kind {
        RESOURCE_TOPIC => topic_configs(replicas, name)?,
        RESOURCE_BROKER => broker_configs(replicas, name)?,
        RESOURCE_GROUP => group_configs(replicas, name)?,
        RESOURCE_BROKER_LOGGER => loggers::describe(replicas.cluster.node, name)?,
        RESOURCE_CLIENT_METRICS => subscription_configs(replicas, name)?,
        other => return Err(invalid(format!("Unsupported resource type: {other}"))),
    };
    configs.retain(|config| requested(&config.name));
    Ok(configs)
}

fn topic_configs(
    replicas: &Replicas,
    topic: &str,
) -> Result<Vec<DescribeConfigsResourceResult>, Refusal> {
    let image = replicas.cluster.image();
    if let Err(reason) = topic.parse::<TopicName>() {
        return Err(Refusal::new(ErrorCode::InvalidTopicException, reason));
    }
    let topic = image
        .topic_by_name(topic)
        .ok_or(ErrorCode::UnknownTopicOrPartition)?;
    let defaults = replicas.defaults();
    let defaults = defaults.for_topic(&topic.name, topic.id);
    let entries = TopicConfig::describe(&topic.configs, &defaults);
    Ok(entries.map(|entry| describe_entry(&entry)).collect())
}

fn subscription_configs(
    replicas: &Replicas,
    name: &str,
) -> Result<Vec<DescribeConfigsResourceResult>, Refusal> {
    if name.is_empty() {
        return Err(invalid(
            "Client metrics subscription name must not be empty",
        ));
    }
    let entries = replicas.cluster.image().describe_metrics_subscription(name);
    Ok(entries.iter().map(describe_entry).collect())
}

fn group_configs(
    replicas: &Replicas,
    group: &str,
) -> Result<Vec<DescribeConfigsResourceResult>, Refusal> {
    if group.is_empty() {
        return Err(invalid("Group name must not be empty"));
    }
    let image = replicas.cluster.image();
    let entries = image.describe_group_configs(group, &replicas.defaults());
    Ok(entries.iter().map(describe_entry).collect())
}

/// The defaults of topics under the broker's names, and the broker's own configs. Without a broker's name, the configs
/// that are set for all brokers.
fn broker_configs(
    replicas: &Replicas,
    broker: &str,
) -> Result<Vec<DescribeConfigsResourceResult>, Refusal> {
    let image = replicas.cluster.image();
    if broker == ALL_BROKERS {
        let entries = image.describe_configs_of_all_brokers();
        return Ok(entries.iter().map(describe_entry).collect());
    }
    let not_a_number = |_| invalid(format!("Broker id must be an integer, but it is: {broker}"));
    let id: i32 = broker.parse().map_err(not_a_number)?;
    if id != replicas.cluster.node.0 {
        return Err(invalid(format!(
            "Unexpected broker id, expected {} or empty string, but received {id}",
            replicas.cluster.node
        )));
    }
    let defaults = replicas.defaults();
    let dynamic = defaults.describe().map(|entry| describe_entry(&entry));
    let known_here = [
        advertised_listeners(replicas),
        log_dirs(replicas),
        process_roles(replicas),
    ];
    let fixed = replicas.settings.static_configs.iter().chain(&known_here);
    Ok(dynamic.chain(fixed.map(describe_static)).collect())
}

/// The addresses for Kafka's clients.
fn advertised_listeners(replicas: &Replicas) -> StaticConfig {
    let image = replicas.cluster.image();
    let broker = image.broker(replicas.cluster.node);
    let listeners = replicas.settings.kafka_listeners.iter();
    let addresses = Vec::from_iter(listeners.filter_map(|(listener, name)| {
        Some(format!(
            "{name}://{}",
            broker?.endpoint(listener)?.address()
        ))
    }));
    StaticConfig {
        name: "advertised.listeners",
        kind: ConfigKind::List,
        value: (!addresses.is_empty()).then(|| addresses.join(",")),
        default: None,
        doc: "The addresses to which Kafka's clients connect.",
    }
}

fn process_roles(replicas: &Replicas) -> StaticConfig {
    let cluster = &replicas.cluster;
    let is_voter = match cluster.image().voters() {
        Some(voters) => voters.contains_key(&cluster.node),
        None => replicas.settings.is_founder,
    };
    let both = "broker,controller";
    StaticConfig {
        name: "process.roles",
        kind: ConfigKind::List,
        value: Some(if is_voter { both } else { "broker" }.to_owned()),
        default: Some(both.to_owned()),
        doc: "Whether this node also votes on the metadata.",
    }
}

fn log_dirs(replicas: &Replicas) -> StaticConfig {
    StaticConfig {
        name: "log.dirs",
        kind: ConfigKind::List,
        value: Some(replicas.log_dir.path().display().to_string()),
        default: None,
        doc: "The directory of the logs and the metadata.",
    }
}
