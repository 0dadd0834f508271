//! The settings of topics, brokers and groups, and log levels.

use std::fmt;

use super::{Admin, check_code, check_topic, only_result};
use crate::ClientError;
use klamm_model::{BrokerId, ErrorCode};
use klamm_protocol::describe_configs::{RESOURCE_BROKER, RESOURCE_TOPIC};
use klamm_protocol::incremental_alter_configs::AlterConfigOp;
use klamm_protocol::list_config_resources::{
    RESOURCE_BROKER_LOGGER, RESOURCE_CLIENT_METRICS, RESOURCE_GROUP,
};
use klamm_protocol::{describe_configs, incremental_alter_configs};

/// A topic or broker, as the owner of settings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Resource {
    /// A topic, by its name.
    Topic(String),
    /// A broker, by its id.
    Broker(BrokerId),
}

/// Anything that has settings.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ConfigScope {
    /// A topic, by its name.
    Topic(String),
    /// A broker, by its id.
    Broker(BrokerId),
    /// All brokers that don't have a value of their own. Only the settings that are set are described.
    AllBrokers,
    /// A group, by its id. It needn't exist.
    Group(String),
    /// A broker's log levels, by their loggers. They last until it restarts.
    Loggers(BrokerId),
    /// A subscription to client metrics (KIP-714), by its name. It exists while it has settings.
    ClientMetrics(String),
}

impl From<&Resource> for ConfigScope {
    fn from(resource: &Resource) -> ConfigScope {
        match resource {
            Resource::Topic(name) => ConfigScope::Topic(name.clone()),
            Resource::Broker(id) => ConfigScope::Broker(*id),
        }
    }
}

impl fmt::Display for ConfigScope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ConfigScope::Topic(name) => write!(f, "topic {name}"),
            ConfigScope::Broker(id) | ConfigScope::Loggers(id) => write!(f, "broker {id}"),
            ConfigScope::AllBrokers => write!(f, "all brokers"),
            ConfigScope::Group(id) => write!(f, "group {id}"),
            ConfigScope::ClientMetrics(name) => write!(f, "subscription {name}"),
        }
    }
}

impl ConfigScope {
    fn to_wire(&self) -> (i8, String) {
        match self {
            ConfigScope::Topic(name) => (RESOURCE_TOPIC, name.clone()),
            ConfigScope::Broker(id) => (RESOURCE_BROKER, id.to_string()),
            ConfigScope::AllBrokers => (RESOURCE_BROKER, String::new()),
            ConfigScope::Group(id) => (RESOURCE_GROUP, id.clone()),
            ConfigScope::ClientMetrics(name) => (RESOURCE_CLIENT_METRICS, name.clone()),
            ConfigScope::Loggers(id) => (RESOURCE_BROKER_LOGGER, id.to_string()),
        }
    }

    fn check(&self, code: ErrorCode, message: Option<String>) -> Result<(), ClientError> {
        match self {
            ConfigScope::Topic(name) => check_topic(name, code, message),
            _ => check_code(self, "configs", code, message),
        }
    }
}

/// A setting's name, the operation, and its value, which is `None` for [`AlterConfigOp::Delete`].
pub type ConfigChange = (String, AlterConfigOp, Option<String>);

pub(super) fn alteration(
    scope: &ConfigScope,
    changes: &[ConfigChange],
) -> incremental_alter_configs::Request {
    let (resource_type, resource_name) = scope.to_wire();
    let configs =
        changes.iter().map(
            |(name, operation, value)| incremental_alter_configs::AlterableConfig {
                name: name.clone(),
                config_operation: *operation as i8,
                value: value.clone(),
            },
        );
    incremental_alter_configs::Request {
        resources: vec![incremental_alter_configs::AlterConfigsResource {
            resource_type,
            resource_name,
            configs: configs.collect(),
        }],
        validate_only: false,
    }
}

impl Admin {
    /// All settings of a topic or broker, each with its source.
    pub async fn describe_configs(
        &self,
        resource: &Resource,
    ) -> Result<Vec<describe_configs::DescribeConfigsResourceResult>, ClientError> {
        self.describe_configs_of(&resource.into()).await
    }

    /// Like [`Admin::describe_configs`], for anything that has settings.
    pub async fn describe_configs_of(
        &self,
        scope: &ConfigScope,
    ) -> Result<Vec<describe_configs::DescribeConfigsResourceResult>, ClientError> {
        let (resource_type, resource_name) = scope.to_wire();
        let request = describe_configs::Request {
            resources: vec![describe_configs::DescribeConfigsResource {
                resource_type,
                resource_name,
                configuration_keys: None,
            }],
            include_synonyms: matches!(scope, ConfigScope::Broker(_)),
            include_documentation: true,
        };
        let broker = match scope {
            ConfigScope::Broker(id) | ConfigScope::Loggers(id) => Some(*id),
            _ => None,
        };
        let response = self.call_broker::<describe_configs::Api>(broker, &request);
        let result = only_result(response.await?.results, "DescribeConfigs")?;
        scope.check(result.error_code, result.error_message)?;
        Ok(result.configs)
    }

    /// Changes these settings, and leaves the others as they are.
    pub async fn alter_configs(
        &self,
        resource: &Resource,
        changes: &[ConfigChange],
    ) -> Result<(), ClientError> {
        self.alter_configs_of(&resource.into(), changes).await
    }

    /// Changes these settings for all brokers that don't have a value of their own.
    pub async fn alter_configs_of_all_brokers(
        &self,
        changes: &[ConfigChange],
    ) -> Result<(), ClientError> {
        self.alter_configs_of(&ConfigScope::AllBrokers, changes)
            .await
    }

    /// Like [`Admin::alter_configs`], for anything that has settings.
    pub async fn alter_configs_of(
        &self,
        scope: &ConfigScope,
        changes: &[ConfigChange],
    ) -> Result<(), ClientError> {
        let result = self
            .send_alteration(scope, &alteration(scope, changes))
            .await?;
        scope.check(result.error_code, result.error_message)
    }

    pub(super) async fn send_alteration(
        &self,
        scope: &ConfigScope,
        request: &incremental_alter_configs::Request,
    ) -> Result<incremental_alter_configs::AlterConfigsResourceResponse, ClientError> {
        let response = match scope {
            ConfigScope::Loggers(id) => {
                self.call_broker::<incremental_alter_configs::Api>(Some(*id), request)
                    .await
            }
            _ => self.change::<incremental_alter_configs::Api>(request).await,
        };
        only_result(response?.responses, "IncrementalAlterConfigs")
    }
}
