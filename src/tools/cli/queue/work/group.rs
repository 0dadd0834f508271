//! Prepares a worker's share group. With Kafka's defaults, a group would skip the jobs that are waiting, and drop failing jobs.

use super::lock::Renewals;
use crate::error::CliError;
use crate::output::warn;
use klamm_client::{Admin, ClientError, ConfigScope};
use klamm_model::queue::{DEAD_LETTER_TOPIC_CONFIG, HOLD_CONFIG, RENEWALS_CONFIG, safe_configs};
use klamm_protocol::describe_configs::ConfigSource;
use klamm_protocol::incremental_alter_configs::AlterConfigOp;
use klamm_protocol::prepare_queue::Response;

/// Fails if a new group can't get safe configs.
pub async fn prepare(admin: &Admin, group: &str, topic: &str) -> Result<Renewals, CliError> {
    if admin.describe_queue(group).await?.is_none() && admin.group_members(group).await?.is_some() {
        return Err(CliError::failed(format!(
            "{group} isn't a share group; choose another name with --group"
        )));
    }
    let prepared = match admin.prepare_queue(group, topic).await {
        Err(ClientError::UnsupportedApi { .. }) => prepare_as_administrator(admin, group).await,
        prepared => prepared,
    };
    let prepared = prepared.map_err(|error| {
        let purpose = "that keep it from skipping or dropping jobs";
        CliError::failed(format!("can't give {group} the configs {purpose}: {error}"))
    })?;
    if !prepared.has_dead_letter_topic {
        warn(&format!(
            "records that keep failing will be skipped, unless you run `klamm config set --group {group} {DEAD_LETTER_TOPIC_CONFIG}=dlq.NAME`"
        ));
    }
    Ok(match prepared.allows_renewals {
        true => Renewals::Allowed,
        false => Renewals::Forbidden,
    })
}

/// For brokers before 0.5.0, which have no holds.
async fn prepare_as_administrator(admin: &Admin, group: &str) -> Result<Response, ClientError> {
    let has_started = admin
        .queue_partitions(group)
        .await?
        .iter()
        .any(|partition| partition.start.is_some());
    let scope = ConfigScope::Group(group.into());
    let configs = match admin.describe_configs_of(&scope).await {
        // Somebody else has set the group up.
        Err(error) if has_started && error.code().is_some_and(|code| code.is_denial()) => {
            Vec::new()
        }
        configs => configs?,
    };
    let find = |name: &str| configs.iter().find(|config| config.name == name);
    let is_unset = |name: &str| {
        find(name).is_some_and(|config| config.config_source == ConfigSource::DefaultConfig as i8)
    };
    let missing = safe_configs(group)
        .into_iter()
        .filter(|(name, _)| !has_started && *name != HOLD_CONFIG && is_unset(name));
    let changes =
        Vec::from_iter(missing.map(|(name, value)| (name.into(), AlterConfigOp::Set, Some(value))));
    if !changes.is_empty() {
        admin.alter_configs_of(&scope, &changes).await?;
    }
    let has = |name, value| {
        find(name).is_some_and(|config| config.value.as_deref().unwrap_or_default() == value)
    };
    Ok(Response {
        has_dead_letter_topic: !has_started || !has(DEAD_LETTER_TOPIC_CONFIG, ""),
        allows_renewals: !has(RENEWALS_CONFIG, "false"),
        ..Default::default()
    })
}

/// Whether the group is known to have finished every partition of the topic.
pub async fn is_empty(admin: &Admin, group: &str, topic: &str) -> Result<bool, ClientError> {
    let progress = admin.queue_partitions(group).await?;
    let finished = progress
        .iter()
        .filter(|partition| partition.topic == topic && partition.lag == Some(0))
        .count();
    Ok(finished > 0 && finished == admin.describe_topic(topic).await?.partitions.len())
}
