//! Reads a connector from the topics in which Java's workers keep their state.
//!
//! | Topic | Key | Value |
//! |---|---|---|
//! | configs | `connector-NAME` | `{"properties": {…}}` |
//! | configs | `target-state-NAME` | `{"state": "PAUSED", "state.v2": "STOPPED"}` |
//! | offsets | `["NAME", {partition}]` | `{offset}` |

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use klamm_client::{Client, ConsumerConfig, Resource, StartAt};
use klamm_model::MIRROR_SOURCE_CONFIG;
use klamm_protocol::list_offsets::LATEST_TIMESTAMP;
use serde_json::Value;

use super::client::{Config, Offsets, PartitionOffset};
use super::import::{Args, Exported};
use crate::error::CliError;

/// How long reading may make no progress. A dead worker's transaction is aborted after a minute.
const STALL_TIMEOUT: Duration = Duration::from_secs(75);

/// The latest value of each key.
type Table = BTreeMap<Vec<u8>, Value>;

pub async fn export(client: &Client, worker: &Config, args: &Args) -> Result<Exported, CliError> {
    let name = &args.name;
    let setting = |key| {
        let missing = || {
            CliError::failed(format!(
                "the workers' config has no {key}; for a standalone worker use --from"
            ))
        };
        value_of(worker, key).ok_or_else(missing)
    };
    let (config_topic, group) = (setting("config.storage.topic")?, setting("group.id")?);
    let (config_key, state_key) = (format!("connector-{name}"), format!("target-state-{name}"));
    let is_wanted = |key: &[u8]| key == config_key.as_bytes() || key == state_key.as_bytes();
    let mut stored = read(client, config_topic, is_wanted).await?;
    let mut config = stored.remove(config_key.as_bytes()).unwrap_or_default();
    let config: Config = serde_json::from_value(config["properties"].take())
        .map_err(|_| CliError::failed(format!("topic {config_topic} has no connector {name}")))?;

    let is_stopped = stored
        .get(state_key.as_bytes())
        .is_some_and(|it| it["state.v2"] == "STOPPED");
    let workers = client.admin().group_members(group).await?;
    if !is_stopped && workers.is_some_and(|it| !it.members.is_empty()) {
        return Err(CliError::failed(format!(
            "connector {name} still runs on the workers of group {group}; stop it there, or shut them down"
        )));
    }
    if !is_stopped && !args.workers_down && is_mirrored(client, config_topic).await? {
        return Err(CliError::failed(format!(
            "connector {name} may still run on the cluster from which topic {config_topic} was mirrored; stop it there, or shut down the workers and add --workers-down"
        )));
    }

    let is_sink = ["topics", "topics.regex"]
        .iter()
        .any(|key| value_of(&config, key).is_some());
    let topics = [
        Some(setting("offset.storage.topic")?),
        value_of(&config, "offsets.storage.topic"),
    ];
    let offsets = match is_sink {
        true => None,
        false => Some(source_offsets(client, topics.into_iter().flatten(), name).await?),
    };
    Ok(Exported {
        config,
        offsets,
        is_sink,
    })
}

/// Also after the cut-over, which doesn't move the workers.
async fn is_mirrored(client: &Client, topic: &str) -> Result<bool, CliError> {
    let configs = client
        .admin()
        .describe_configs(&Resource::Topic(topic.into()))
        .await?;
    let source = configs
        .into_iter()
        .find(|it| it.name == MIRROR_SOURCE_CONFIG);
    Ok(source
        .and_then(|it| it.value)
        .is_some_and(|it| !it.is_empty()))
}

fn value_of<'a>(config: &'a Config, key: &str) -> Option<&'a str> {
    config
        .get(key)?
        .as_deref()
        .map(str::trim)
        .filter(|value| !value.is_empty())
}

/// Reads a source's offsets from these topics. Later topics take precedence.
async fn source_offsets(
    client: &Client,
    topics: impl Iterator<Item = &str>,
    name: &str,
) -> Result<Offsets, CliError> {
    let partition_of = |key: &[u8]| {
        let (connector, partition): (String, Value) = serde_json::from_slice(key).ok()?;
        (connector == name).then_some(partition)
    };
    let mut stored = Table::new();
    for topic in topics {
        stored.extend(read(client, topic, |key| partition_of(key).is_some()).await?);
    }
    let offsets = stored.into_iter().filter_map(|(key, offset)| {
        Some(PartitionOffset {
            partition: partition_of(&key)?,
            offset,
        })
    });
    Ok(Offsets {
        offsets: offsets.collect(),
    })
}

/// Reads up to the high watermarks, since a committed record may lie behind an open transaction.
async fn read(
    client: &Client,
    topic: &str,
    is_wanted: impl Fn(&[u8]) -> bool,
) -> Result<Table, CliError> {
    let ends = client.admin().list_offsets(topic, LATEST_TIMESTAMP).await?;
    let mut consumer = client.consumer(ConsumerConfig::default());
    consumer.assign_topic(topic, StartAt::Beginning).await?;
    let (mut table, mut progressed_at) = (Table::new(), Instant::now());
    while ends
        .iter()
        .any(|&(partition, end)| consumer.position(topic, partition) < Some(end))
    {
        let batches = consumer.poll(Duration::from_millis(100)).await?;
        for record in batches.iter().flat_map(|batch| batch.records()) {
            progressed_at = Instant::now();
            let Some(key) = record.key.filter(|key| is_wanted(key)) else {
                continue;
            };
            let invalid = |error| {
                CliError::failed(format!(
                    "topic {topic} has invalid JSON at offset {}: {error}",
                    record.offset
                ))
            };
            match record
                .value
                .map(serde_json::from_slice)
                .transpose()
                .map_err(invalid)?
            {
                None | Some(Value::Null) => table.remove(key),
                Some(value) => table.insert(key.to_vec(), value),
            };
        }
        if progressed_at.elapsed() > STALL_TIMEOUT {
            return Err(CliError::failed(format!(
                "can't read topic {topic} to its end; `klamm txn list` shows whether a transaction is open"
            )));
        }
    }
    Ok(table)
}
