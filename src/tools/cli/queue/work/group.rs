//! Prepares a worker's share group. With Kafka's defaults, a group would skip the jobs that are waiting, and drop failing jobs.

use super::lock::Renewals;
use crate::error::CliError;
use crate::output::{counted, warn};
use klamm_client::{Admin, ClientError, ConfigScope};
use klamm_model::queue::{DEAD_LETTER_TOPIC_CONFIG, HOLD_CONFIG, RENEWALS_CONFIG, safe_configs};
use klamm_protocol::describe_configs::ConfigSource;
use klamm_protocol::incremental_alter_configs::AlterConfigOp;
use klamm_protocol::list_offsets::EARLIEST_TIMESTAMP;
use klamm_protocol::prepare_queue::Response;

/// The group's configs, as they were when the worker started.
pub struct Rules {
    pub renewals: Renewals,
    /// Brokers before 0.5.0 don't tell it.
    pub delivery_limit: Option<i16>,
}

/// Fails if a new group can't get safe configs.
pub async fn prepare(admin: &Admin, group: &str, topic: &str) -> Result<Rules, CliError> {
    let queue = admin.describe_queue(group).await?;
    if queue.is_none() && admin.group_members(group).await?.is_some() {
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
    if let Some(obstacle) = prepared.dead_letter_obstacle {
        warn(&format!(
            "records that fail will stay unfinished, since {obstacle}"
        ));
    }
    let mut partitions = queue.iter().flat_map(|queue| &queue.partitions);
    if !partitions.any(|partition| partition.topic == topic && partition.start.is_some()) {
        warn_of_deleted_records(admin, group, topic).await;
    }
    Ok(Rules {
        renewals: match prepared.allows_renewals {
            true => Renewals::Allowed,
            false => Renewals::Forbidden,
        },
        delivery_limit: Some(prepared.delivery_limit).filter(|limit| *limit > 0),
    })
}

/// A group neither holds nor counts records before it has read their topic.
async fn warn_of_deleted_records(admin: &Admin, group: &str, topic: &str) {
    let starts = admin.list_offsets(topic, EARLIEST_TIMESTAMP).await;
    let deleted = starts
        .iter()
        .flatten()
        .map(|(_, start)| start.0.max(0) as u64);
    if let count @ 1.. = deleted.sum() {
        let records = counted(count, "record");
        warn(&format!(
            "{topic} has deleted up to {records} before {group} began to read it"
        ));
    }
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
