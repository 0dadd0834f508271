//! AlterConfigs: replaces all configs of a topic, broker or group.

use super::config_resources::{Configs, ResourceChange, change, check_configs};
use crate::{ApiContext, Session, invalid, with_error};
use klamm_engine::metadata::alter_configs::{ConfigChange, NewTopicConfigs};
use klamm_engine::metadata::broker_configs::NewBrokerConfigs;
use klamm_engine::metadata::change::{Change, Decided, Intent};
use klamm_model::{BrokerId, Collect, Refusal};
use klamm_protocol::alter_configs::{
    AlterConfigsResource, AlterConfigsResourceResponse, Request, Response,
};
use klamm_protocol::list_config_resources::RESOURCE_BROKER_LOGGER;

pub async fn answer(context: &ApiContext, request: Request, session: &Session) -> Response {
    let intent = Intent::from_flag(request.validate_only);
    let changes = request.resources.iter().map(|resource| ResourceChange {
        resource_type: resource.resource_type,
        name: &resource.resource_name,
        configs: configs(resource),
    });
    let decided = change(context, session, intent, changes.collect()).await;
    let results = request.resources.iter().zip(decided);
    Response {
        responses: results
            .map(|(requested, decided)| result(requested, decided))
            .collect(),
        ..Default::default()
    }
}

impl Configs for Vec<(String, Option<String>)> {
    fn change_topics(topics: Vec<(String, Self)>) -> Change {
        let of_topic = |(topic, configs)| NewTopicConfigs { topic, configs };
        Change::ReplaceTopicConfigs(topics.into_iter().map(of_topic).collect())
    }

    fn change_brokers(brokers: Vec<(Option<BrokerId>, Self)>) -> Change {
        let of_broker = |(broker, configs)| NewBrokerConfigs { broker, configs };
        Change::ReplaceBrokerConfigs(brokers.into_iter().map(of_broker).collect())
    }

    fn into_changes(self, known: &[&str]) -> Vec<(String, ConfigChange)> {
        let mut values = known
            .iter()
            .map(|name| (name.to_string(), None))
            .collect_map();
        values.extend(self);
        let change = |value: Option<String>| value.map_or(ConfigChange::Delete, ConfigChange::Set);
        Vec::from_iter(
            values
                .into_iter()
                .map(|(name, value)| (name, change(value))),
        )
    }
}

/// The new configs of the resource.
fn configs(resource: &AlterConfigsResource) -> Result<Vec<(String, Option<String>)>, Refusal> {
    let configs = resource.configs.iter();
    check_configs(configs.clone().map(|it| (&*it.name, it.value.is_some())))?;
    if resource.resource_type == RESOURCE_BROKER_LOGGER {
        return Err(invalid(format!(
            "Unknown resource type {RESOURCE_BROKER_LOGGER}"
        )));
    }
    Ok(configs
        .map(|it| (it.name.clone(), it.value.clone()))
        .collect())
}

fn result(requested: &AlterConfigsResource, decided: Decided) -> AlterConfigsResourceResponse {
    let mut result = with_error!(decided.err(), AlterConfigsResourceResponse);
    result.resource_type = requested.resource_type;
    result.resource_name = requested.resource_name.clone();
    result
}
