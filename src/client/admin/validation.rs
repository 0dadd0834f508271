//! Asks whether the cluster would accept a change, without making the change.

use super::configs::alteration;
use super::topics::{creation, growth};
use super::{Admin, only_result};
use crate::{ClientError, ConfigChange, ConfigScope, NewTopic};
use klamm_model::ErrorCode;
use klamm_protocol::{create_partitions, create_topics};

impl Admin {
    /// The topics that [`Admin::create_topics`] couldn't create, each as its name and the reason. They are checked
    /// together, since new topics can collide with each other, and share the limit on partitions.
    pub async fn validate_topics(
        &self,
        topics: &[&NewTopic],
    ) -> Result<Vec<(String, String)>, ClientError> {
        let mut request = creation(topics);
        request.validate_only = true;
        let results = self
            .read::<create_topics::Api>(&request)
            .await?
            .topics
            .into_iter();
        let refused = results.filter_map(|result| {
            Some((
                result.name,
                reason(result.error_code, result.error_message)?,
            ))
        });
        Ok(refused.collect())
    }

    /// Why the cluster would refuse [`Admin::create_partitions`], or `None`.
    pub async fn validate_partitions(
        &self,
        topic: &str,
        count: i32,
    ) -> Result<Option<String>, ClientError> {
        let mut request = growth(topic, count);
        request.validate_only = true;
        let response = self.read::<create_partitions::Api>(&request).await?;
        let result = only_result(response.results, "CreatePartitions")?;
        Ok(reason(result.error_code, result.error_message))
    }

    /// Why the cluster would refuse [`Admin::alter_configs_of`], or `None`.
    pub async fn validate_configs(
        &self,
        scope: &ConfigScope,
        changes: &[ConfigChange],
    ) -> Result<Option<String>, ClientError> {
        let mut request = alteration(scope, changes);
        request.validate_only = true;
        let result = self.send_alteration(scope, &request).await?;
        Ok(reason(result.error_code, result.error_message))
    }
}

fn reason(code: ErrorCode, message: Option<String>) -> Option<String> {
    // A quota only delays the change.
    let is_refused = ![ErrorCode::None, ErrorCode::ThrottlingQuotaExceeded].contains(&code);
    is_refused.then(|| message.unwrap_or_else(|| code.to_string()))
}
