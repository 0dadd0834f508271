//! Lists, describes and changes topics.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use tokio::time::timeout;

use super::values::{Int64, Named, Page, Traffic, containing, ids};
use crate::call::{Call, Changed};
use crate::error::{ApiError, Result};
use klamm_client::{ConfigChange, NewTopic};
use klamm_engine::metadata::{Topic, TopicConfig};
use klamm_inspect::commands::Command;
use klamm_inspect::remote::RemoteStatus;
use klamm_inspect::units::setting_value;
use klamm_inspect::usage::Usage;
use klamm_model::{BrokerId, Offset, Operation, Resource, SQL_PREFIX, join, plural};
use klamm_protocol::describe_configs::ConfigSource;
use klamm_protocol::incremental_alter_configs::AlterConfigOp;

/// Shorter than the listener and the page wait, so that the user learns which partitions were emptied.
const EMPTY_TIMEOUT: Duration = Duration::from_secs(20);

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct ListTopics {
    /// Only topics whose names contain this text, in any letter case.
    search: String,
    /// Also the topics of Klamm itself.
    internal: bool,
    sort: TopicOrder,
    /// The number of topics to skip.
    offset: usize,
    /// At most 1,000; by default 100.
    limit: Option<usize>,
}

/// Names ascend, and numbers descend.
#[derive(Clone, Copy, Default, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
enum TopicOrder {
    #[default]
    Name,
    Partitions,
    Records,
    Size,
    Traffic,
}

#[derive(Serialize, JsonSchema)]
pub struct TopicSummary {
    name: String,
    is_internal: bool,
    partitions: usize,
    replication_factor: usize,
    leaderless: usize,
    under_replicated: usize,
    /// The number of its offsets, which is more than its records after compaction or transactions. Like the size, it is null
    /// unless all leaders have answered.
    records: Option<Int64>,
    /// The size of one replica, without the records that are only in the bucket.
    size_bytes: Option<u64>,
    is_tiered: bool,
    /// The size of a tiered topic in the bucket, which includes the uploaded records that are still local. It is null for other
    /// topics, and unless all leaders have answered.
    remote_bytes: Option<u64>,
    traffic: Traffic,
}

impl TopicSummary {
    fn new(call: &Call, topic: &Topic, usage: &Usage, remote: &RemoteSizes) -> TopicSummary {
        let (name, partitions) = (topic.name.as_str(), &topic.partitions);
        let stored = usage.stored(name, partitions.len());
        TopicSummary {
            name: name.to_owned(),
            is_internal: is_internal(call, name),
            partitions: partitions.len(),
            replication_factor: topic.replication_factor(),
            leaderless: partitions
                .iter()
                .filter(|it| it.leader == BrokerId::NONE)
                .count(),
            under_replicated: partitions
                .iter()
                .filter(|it| it.isr.len() < it.replicas.len())
                .count(),
            records: stored.map(|it| it.offsets.into()),
            size_bytes: stored.map(|it| it.size_bytes),
            is_tiered: topic.is_tiered(),
            remote_bytes: remote.of(topic),
            traffic: usage.rates(name).into(),
        }
    }
}

/// The number of reported partitions of each topic, and their size in the bucket.
#[derive(Default)]
struct RemoteSizes(BTreeMap<String, (usize, u64)>);

impl RemoteSizes {
    /// For one topic or all. The nodes are only asked if any is tiered.
    async fn gather(call: &Call, wanted: Option<&str>) -> RemoteSizes {
        let is_wanted = |topic: &Topic| wanted.is_none_or(|name| name == topic.name.as_str());
        let mut sizes = RemoteSizes::default();
        if call
            .topics()
            .any(|topic| topic.is_tiered() && is_wanted(topic))
            && let Ok(status) = RemoteStatus::gather(&call.admin, wanted).await
        {
            for partition in status.partitions {
                let (count, bytes) = sizes.0.entry(partition.topic).or_default();
                (*count, *bytes) = (*count + 1, *bytes + partition.remote_bytes);
            }
        }
        sizes
    }

    fn of(&self, topic: &Topic) -> Option<u64> {
        let (count, bytes) = *self.0.get(topic.name.as_str())?;
        (topic.is_tiered() && count == topic.partitions.len()).then_some(bytes)
    }
}

pub fn is_internal(call: &Call, topic: &str) -> bool {
    topic.starts_with('_')
        && (topic.starts_with(SQL_PREFIX) || call.image.internal_topic(topic).is_some())
}

pub async fn list(call: &Call, input: ListTopics) -> Result<Page<TopicSummary>> {
    let nodes = call.active_nodes();
    let (mut usage, remote) = tokio::join!(
        Usage::of(&call.admin, &nodes, None),
        RemoteSizes::gather(call, None)
    );
    let is_found = containing(&input.search);
    let is_wanted = |name: &str| is_found(name) && (input.internal || !is_internal(call, name));
    let mut topics = Vec::from_iter(call.topics().filter(|it| is_wanted(it.name.as_str())));
    topics.sort_by_cached_key(|topic| {
        let (name, partitions) = (topic.name.as_str(), topic.partitions.len());
        Reverse(match input.sort {
            TopicOrder::Name => 0,
            TopicOrder::Partitions => partitions as u64,
            TopicOrder::Records => usage.stored(name, partitions).unwrap_or_default().offsets,
            TopicOrder::Size => {
                let local = usage.stored(name, partitions).unwrap_or_default();
                local.size_bytes.max(remote.of(topic).unwrap_or(0))
            }
            TopicOrder::Traffic => usage.rates(name).bytes() as u64,
        })
    });
    let (page, missing) = (
        Page::of(topics, input.offset, input.limit),
        std::mem::take(&mut usage.missing),
    );
    Ok(page.map(missing, |topic| {
        TopicSummary::new(call, topic, &usage, &remote)
    }))
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct DescribeTopic {
    name: String,
    /// The number of partitions to skip.
    #[serde(default)]
    offset: usize,
    /// At most 1,000; by default 100.
    limit: Option<usize>,
}

#[derive(Serialize, JsonSchema)]
pub struct TopicDetails {
    summary: TopicSummary,
    partitions: Page<PartitionDetails>,
    /// Null for a caller who may not describe them.
    settings: Option<Vec<Setting>>,
    /// The operations that the caller may apply to it.
    rights: Vec<&'static str>,
}

/// The offsets and the size are null unless its leader has answered.
#[derive(Serialize, JsonSchema)]
struct PartitionDetails {
    partition: i32,
    leader: Option<i32>,
    replicas: Vec<i32>,
    in_sync: Vec<i32>,
    start: Option<Int64>,
    end: Option<Int64>,
    size_bytes: Option<u64>,
}

#[derive(Serialize, JsonSchema)]
struct Setting {
    name: String,
    value: Option<String>,
    /// Whether the topic has a value of its own.
    is_own: bool,
    documentation: Option<String>,
}

pub async fn describe(call: &Call, input: DescribeTopic) -> Result<TopicDetails> {
    let (name, topic) = (&*input.name, call.topic(&input.name)?);
    let nodes = call.active_nodes();
    let (mut usage, remote, settings) = tokio::join!(
        Usage::of(&call.admin, &nodes, Some(name)),
        RemoteSizes::gather(call, Some(name)),
        settings(call, name)
    );
    let missing = std::mem::take(&mut usage.missing);
    let partitions = Page::of(
        topic.partitions.numbered().collect(),
        input.offset,
        input.limit,
    );
    Ok(TopicDetails {
        summary: TopicSummary::new(call, topic, &usage, &remote),
        partitions: partitions.map(missing, |(number, partition)| {
            let log = usage
                .topics
                .get(name)
                .and_then(|it| it.partitions.get(&number));
            PartitionDetails {
                partition: number,
                leader: (partition.leader != BrokerId::NONE).then_some(partition.leader.0),
                replicas: ids(&partition.replicas),
                in_sync: ids(&partition.isr),
                start: log.map(|it| it.start.into()),
                end: log.map(|it| it.end.into()),
                size_bytes: log.map(|it| it.size_bytes),
            }
        }),
        settings: settings?,
        rights: call.rights(Resource::topic(name)),
    })
}

async fn settings(call: &Call, topic: &str) -> Result<Option<Vec<Setting>>> {
    if !call.may(Operation::DescribeConfigs, Resource::topic(topic)) {
        return Ok(None);
    }
    let configs = call
        .admin
        .describe_configs(&klamm_client::Resource::Topic(topic.to_owned()))
        .await?;
    let settings = configs.into_iter().map(|config| Setting {
        is_own: config.config_source == ConfigSource::DynamicTopicConfig as i8,
        name: config.name,
        value: config.value,
        documentation: config.documentation,
    });
    Ok(Some(settings.collect()))
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct CreateTopic {
    name: String,
    /// Like the replication factor, it defaults to the broker's setting.
    partitions: Option<i32>,
    replication_factor: Option<i16>,
    /// Durations and sizes may have units, such as `7d` or `64MiB`.
    #[serde(default)]
    settings: BTreeMap<String, String>,
}

pub async fn create(call: &Call, input: CreateTopic) -> Result<Changed> {
    let command = (Command::new("topic create").operand(&input.name))
        .options("--partitions", input.partitions)
        .options("--replication-factor", input.replication_factor)
        .options("--config", assignments(&input.settings));
    let topic = NewTopic {
        configs: without_units(input.settings)?,
        name: input.name,
        partitions: input.partitions,
        replication_factor: input.replication_factor,
        assignments: Vec::new(),
    };
    let create = async {
        call.admin.create_topic(&topic).await?;
        Ok(vec![format!("Created {}.", topic.name)])
    };
    call.change(command, create).await
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct AlterTopic {
    name: String,
    /// The new total; it can only grow.
    partitions: Option<i32>,
    /// The settings to change. Durations and sizes may have units.
    #[serde(default)]
    settings: BTreeMap<String, String>,
    /// The settings to reset to the broker's defaults.
    #[serde(default)]
    defaults: Vec<String>,
}

pub async fn alter(call: &Call, input: AlterTopic) -> Result<Changed> {
    let command = (Command::new("topic alter").operand(&input.name))
        .options("--partitions", input.partitions)
        .options("--config", assignments(&input.settings))
        .options("--default", &input.defaults);
    let changes = config_changes(input.settings, input.defaults)?;
    let alter = async {
        if !changes.is_empty() {
            (call
                .admin
                .alter_configs(&klamm_client::Resource::Topic(input.name.clone()), &changes))
            .await?;
        }
        if let Some(count) = input.partitions {
            call.admin.create_partitions(&input.name, count).await?;
        }
        Ok(vec![format!("Altered {}.", input.name)])
    };
    call.change(command, alter).await
}

pub async fn delete(call: &Call, Named { name }: Named) -> Result<Changed> {
    let delete = async {
        call.admin.delete_topic(&name).await?;
        Ok(vec![format!("Deleted {name}.")])
    };
    call.change(Command::new("topic delete").operand(&name), delete)
        .await
}

pub async fn empty(call: &Call, Named { name }: Named) -> Result<Changed> {
    call.require(Operation::Delete, Resource::topic(&name))?;
    let topic = call.topic(&name)?;
    let refuse = |reason| {
        Err(ApiError::conflict(format!(
            "{name} can't be emptied: {reason}"
        )))
    };
    if is_internal(call, &name) {
        return refuse("it is an internal topic, in which Klamm keeps its own state");
    }
    if !TopicConfig::of(topic, &call.defaults)
        .cleanup_policy
        .deletes()
    {
        return refuse("it is compacted, and its cleanup.policy doesn't include delete");
    }
    let command = Command::new("topic delete-records").operand(&name);
    let command = command.options("--before", ["end"]).flag("--execute");
    call.change(command, delete_records(call, topic)).await
}

/// Tries all partitions, even if some fail.
async fn delete_records(call: &Call, topic: &Topic) -> Result<Vec<String>> {
    let (name, total) = (topic.name.as_str(), topic.partitions.len());
    let failures = topic
        .partitions
        .numbered()
        .map(|(number, partition)| async move {
            if partition.leader == BrokerId::NONE {
                return Some((number, "it has no leader".to_owned()));
            }
            let deleted = call.admin.delete_records(name, number, Offset::NONE);
            match timeout(EMPTY_TIMEOUT, deleted).await {
                Ok(deleted) => deleted.err().map(|error| (number, error.to_string())),
                Err(_) => Some((number, "its leader didn't answer in time".to_owned())),
            }
        });
    let failures = Vec::from_iter(join_all(failures).await.into_iter().flatten());
    let Some((first, reason)) = failures.first() else {
        return Ok(vec![format!("Emptied {name}.")]);
    };
    Err(ApiError::unavailable(format!(
        "Emptied {} of {}. These may still have records: {}. Partition {first}: {reason}",
        total - failures.len(),
        plural(total, "partition"),
        join(failures.iter().map(|it| it.0), ", "),
    )))
}

pub fn config_changes(
    settings: BTreeMap<String, String>,
    defaults: Vec<String>,
) -> Result<Vec<ConfigChange>> {
    let set = (without_units(settings)?.into_iter())
        .map(|(name, it)| (name, AlterConfigOp::Set, Some(it)));
    let reset = (defaults.into_iter()).map(|name| (name, AlterConfigOp::Delete, None));
    Ok(set.chain(reset).collect())
}

pub fn assignments(settings: &BTreeMap<String, String>) -> impl Iterator<Item = String> + '_ {
    settings
        .iter()
        .map(|(name, value)| format!("{name}={value}"))
}

fn without_units(settings: BTreeMap<String, String>) -> Result<Vec<(String, String)>> {
    let convert = |(name, value): (String, String)| match setting_value(&name, &value) {
        Ok(value) => Ok((name, value)),
        Err(reason) => Err(ApiError::invalid(format!("{name}: {reason}"))),
    };
    settings.into_iter().map(convert).collect()
}
