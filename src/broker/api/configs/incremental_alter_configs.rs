//! IncrementalAlterConfigs: changes some configs of a topic, broker or group, or log levels (KIP-339).

use super::config_resources::{Configs, ResourceChange, change, check_configs};
use crate::{ApiContext, Session, invalid, with_error};
use klamm_engine::metadata::alter_configs::{ConfigChange, TopicConfigChanges};
use klamm_engine::metadata::broker_configs::BrokerConfigChanges;
use klamm_engine::metadata::change::{Change, Decided, Intent};
use klamm_model::{BrokerId, Refusal};
use klamm_protocol::incremental_alter_configs::{
    AlterConfigOp, AlterConfigsResource, AlterConfigsResourceResponse, AlterableConfig, Request,
    Response,
};

const DELETE: i8 = AlterConfigOp::Delete as i8;

pub async fn answer(context: &ApiContext, request: Request, session: &Session) -> Response {
    let intent = Intent::from_flag(request.validate_only);
    let changes = request.resources.iter().map(|resource| ResourceChange {
        resource_type: resource.resource_type,
        name: &resource.resource_name,
        configs: config_changes(resource),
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

impl Configs for Vec<(String, ConfigChange)> {
    fn change_topics(topics: Vec<(String, Self)>) -> Change {
        let of_topic = |(topic, changes)| TopicConfigChanges { topic, changes };
        Change::AlterTopicConfigs(topics.into_iter().map(of_topic).collect())
    }

    fn change_brokers(brokers: Vec<(Option<BrokerId>, Self)>) -> Change {
        let of_broker = |(broker, changes)| BrokerConfigChanges { broker, changes };
        Change::AlterBrokerConfigs(brokers.into_iter().map(of_broker).collect())
    }

    fn into_changes(self, _: &[&str]) -> Vec<(String, ConfigChange)> {
        self
    }
}

fn config_changes(resource: &AlterConfigsResource) -> Result<Vec<(String, ConfigChange)>, Refusal> {
    let configs = resource.configs.iter();
    let needed = configs.map(|config| {
        let has_value = config.value.is_some() || config.config_operation == DELETE;
        (&*config.name, has_value)
    });
    check_configs(needed)?;
    resource.configs.iter().map(config_change).collect()
}

fn config_change(config: &AlterableConfig) -> Result<(String, ConfigChange), Refusal> {
    let op = AlterConfigOp::from_code(config.config_operation).ok_or_else(|| {
        invalid(format!(
            "Unknown operations type {}",
            config.config_operation
        ))
    })?;
    let value = config.value.clone().unwrap_or_default();
    let change = match op {
        AlterConfigOp::Set => ConfigChange::Set(value),
        AlterConfigOp::Delete => ConfigChange::Delete,
        AlterConfigOp::Append => ConfigChange::Append(value),
        AlterConfigOp::Subtract => ConfigChange::Subtract(value),
    };
    Ok((config.name.clone(), change))
}

fn result(requested: &AlterConfigsResource, decided: Decided) -> AlterConfigsResourceResponse {
    let mut result = with_error!(decided.err(), AlterConfigsResourceResponse);
    result.resource_type = requested.resource_type;
    result.resource_name = requested.resource_name.clone();
    result
}
