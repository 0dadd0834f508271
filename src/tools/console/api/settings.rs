//! The broker settings of one node, and those for all nodes.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::topics::{assignments, config_changes};
use crate::call::{Call, Changed};
use crate::error::{ApiError, Result};
use klamm_client::ConfigScope;
use klamm_inspect::commands::{Command, DELETING_SETTINGS};
use klamm_model::{BrokerId, Operation, Resource, join};
use klamm_protocol::describe_configs::ConfigSource;

const SOURCES: [(ConfigSource, &str); 3] = [
    (ConfigSource::DynamicBrokerConfig, "node"),
    (ConfigSource::DynamicDefaultBrokerConfig, "cluster"),
    (ConfigSource::StaticBrokerConfig, "config file"),
];

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ListSettings {
    /// By default the values for all nodes. Where none is set, that is the value in the answering node's config file.
    node: Option<i32>,
}

#[derive(Serialize, JsonSchema)]
pub struct BrokerSetting {
    name: String,
    value: Option<String>,
    /// `node`, `cluster`, `config file` or `default`.
    source: &'static str,
    /// The nodes that have a value of their own.
    overridden_on: Vec<i32>,
    /// Whether a change may delete records, in all topics without a value of their own.
    may_delete_records: bool,
    documentation: Option<String>,
}

pub async fn list(call: &Call, ListSettings { node }: ListSettings) -> Result<Vec<BrokerSetting>> {
    call.require(Operation::DescribeConfigs, Resource::CLUSTER)?;
    let asked = node.map_or(call.node, BrokerId);
    if call.image.broker(asked).is_none() {
        return Err(ApiError::not_found(format!("There is no node {asked}")));
    }
    let scope = ConfigScope::Broker(asked);
    let mut configs = call.admin.describe_configs_of(&scope).await?;
    configs.retain(|it| !it.read_only);
    let settings = configs.into_iter().map(|config| {
        let mut layers = config.synonyms.into_iter();
        let layer = layers
            .find(|it| node.is_some() || it.source != ConfigSource::DynamicBrokerConfig as i8);
        let (source, value) = layer.map(|it| (it.source, it.value)).unzip();
        let source = SOURCES.iter().find(|it| Some(it.0 as i8) == source);
        BrokerSetting {
            value: value.flatten(),
            source: source.map_or("default", |it| it.1),
            overridden_on: overridden_on(call, &config.name),
            may_delete_records: DELETING_SETTINGS.contains(&&*config.name),
            name: config.name,
            documentation: config.documentation,
        }
    });
    Ok(settings.collect())
}

fn overridden_on(call: &Call, name: &str) -> Vec<i32> {
    let overrides = |node: &BrokerId| {
        let own = call.image.broker_configs(Some(*node));
        own.is_some_and(|it| it.contains_key(name))
    };
    let nodes = call.image.brokers().map(|it| it.id);
    nodes.filter(overrides).map(|it| it.0).collect()
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct AlterSettings {
    /// By default all nodes that have no value of their own.
    node: Option<i32>,
    /// The settings to change. Durations and sizes may have units.
    #[serde(default)]
    settings: BTreeMap<String, String>,
    /// Or the settings to revert.
    #[serde(default)]
    defaults: Vec<String>,
}

pub async fn alter(call: &Call, input: AlterSettings) -> Result<Changed> {
    let (command, done) = match (input.settings.is_empty(), input.defaults.is_empty()) {
        (false, true) => (Command::new("config set"), "Changed"),
        (true, false) => (Command::new("config reset"), "Reverted"),
        _ => return Err(ApiError::invalid("Give either settings or defaults")),
    };
    let operands = assignments(&input.settings).chain(input.defaults.clone());
    let mut command = operands
        .fold(command, Command::operand)
        .options("--broker", input.node);
    let changes = config_changes(input.settings, input.defaults)?;
    let names = Vec::from_iter(changes.iter().map(|it| it.0.as_str()));
    if names.iter().any(|it| DELETING_SETTINGS.contains(it)) {
        command = command.flag("--force");
    }
    let node = input.node.map(BrokerId);
    let scope = node.map_or(ConfigScope::AllBrokers, ConfigScope::Broker);
    let alter = async {
        call.admin.alter_configs_of(&scope, &changes).await?;
        Ok(vec![format!("{done} {} for {scope}.", join(&names, ", "))])
    };
    call.change(command, alter).await
}
