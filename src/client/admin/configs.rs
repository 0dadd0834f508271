//! The settings of topics and brokers.

use super::{check_code, check_topic, only_result, Admin};
use crate::ClientError;
use klamm_model::{BrokerId, ErrorCode};
use klamm_protocol::describe_configs::{RESOURCE_BROKER, RESOURCE_TOPIC};
use klamm_protocol::incremental_alter_configs::AlterConfigOp;
use klamm_protocol::{describe_configs, incremental_alter_configs};

/// A topic or broker, as the owner of settings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Resource {
    /// A topic, by its name.
    Topic(String),
    /// A broker, by its id.
    Broker(BrokerId),
}

impl Resource {
    fn to_wire(&self) -> (i8, String) {
        match self {
            Resource::Topic(name) => (RESOURCE_TOPIC, name.clone()),
            Resource::Broker(id) => (RESOURCE_BROKER, id.to_string()),
        }
    }

    fn check(&self, code: ErrorCode, message: Option<String>) -> Result<(), ClientError> {
        match self {
            Resource::Topic(name) => check_topic(name, code, message),
            Resource::Broker(id) => check_code(format!("broker {id}"), "configs", code, message),
        }
    }
}

/// A setting's name, the operation, and its value, which is `None` for [`AlterConfigOp::Delete`].
pub type ConfigChange = (String, AlterConfigOp, Option<String>);

impl Admin {
    /// All settings of a topic or broker, each with its source.
    pub async fn describe_configs(
        &self,
        resource: &Resource,
    ) -> Result<Vec<describe_configs::DescribeConfigsResourceResult>, ClientError> {
        let (resource_type, resource_name) = resource.to_wire();
        let request = describe_configs::Request {
            resources: vec![describe_configs::DescribeConfigsResource {
                resource_type,
                resource_name,
                configuration_keys: None,
            }],
            include_synonyms: false,
            include_documentation: true,
        };
        let broker = match resource {
            Resource::Broker(id) => Some(*id),
            Resource::Topic(_) => None,
        };
        let response = self.call_broker::<describe_configs::Api>(broker, &request);
        let result = only_result(response.await?.results, "DescribeConfigs")?;
        resource.check(result.error_code, result.error_message)?;
        Ok(result.configs)
    }

    /// Changes these settings, and leaves the others as they are.
    pub async fn alter_configs(
        &self,
        resource: &Resource,
        changes: &[ConfigChange],
    ) -> Result<(), ClientError> {
        let (code, message) = self.alter(resource.to_wire(), changes).await?;
        resource.check(code, message)
    }

    /// Changes these settings for all brokers that don't have a value of their own.
    pub async fn alter_configs_of_all_brokers(
        &self,
        changes: &[ConfigChange],
    ) -> Result<(), ClientError> {
        let (code, message) = self
            .alter((RESOURCE_BROKER, String::new()), changes)
            .await?;
        check_code("all brokers", "configs", code, message)
    }

    async fn alter(
        &self,
        (resource_type, resource_name): (i8, String),
        changes: &[ConfigChange],
    ) -> Result<(ErrorCode, Option<String>), ClientError> {
        let configs = changes.iter().map(|(name, operation, value)| {
            incremental_alter_configs::AlterableConfig {
                name: name.clone(),
                config_operation: *operation as i8,
                value: value.clone(),
            }
        });
        let request = incremental_alter_configs::Request {
            resources: vec![incremental_alter_configs::AlterConfigsResource {
                resource_type,
                resource_name,
                configs: configs.collect(),
            }],
            validate_only: false,
        };
        let response = self.change::<incremental_alter_configs::Api>(&request);
        let result = only_result(response.await?.responses, "IncrementalAlterConfigs")?;
        Ok((result.error_code, result.error_message))
    }
}
