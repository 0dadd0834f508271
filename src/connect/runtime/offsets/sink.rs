//! The offsets of a sink: those of its group, and those that it may store in the other system.

use std::collections::HashMap;
use std::time::Duration;

use serde_json::Value;
use tokio::time::{Instant, sleep};

use klamm_client::{Admin, GroupOffsets};
use klamm_connect::{Error, Properties, Result, TaskContext, TopicPartition};
use klamm_model::{Offset, Operation, Resource};

use super::Entry;
use crate::config::{ConnectorConfig, SinkConfig};
use crate::task::{Host, Owner, Rights, client_error, task_of_member};
use crate::thread::Job;

const TOPIC: &str = "kafka_topic";
const PARTITION: &str = "kafka_partition";
const OFFSET: &str = "kafka_offset";
/// How long a change waits for the group to become empty.
const EMPTY_TIMEOUT: Duration = Duration::from_secs(15);
const CHECK_INTERVAL: Duration = Duration::from_millis(50);

/// `None` removes an offset.
type Changes = HashMap<(String, i32), Option<Offset>>;

pub async fn read(host: &Host, sink: &SinkConfig, owner: &Owner) -> Result<Vec<Entry>> {
    // As for OffsetFetch.
    let rights = Rights::new(host, owner);
    rights
        .require(Operation::Describe, Resource::group(&sink.group))
        .map_err(Error::data)?;
    let offsets = host.broker.client.admin().group_offsets(&sink.group).await;
    let offsets = offsets.map_err(client_error)?.into_iter();
    let visible = offsets.filter(|((topic, _), _)| rights.may_describe(topic));
    let entries = visible.map(|((topic, partition), offset)| Entry {
        partition: Properties::from([
            (TOPIC.into(), topic.into()),
            (PARTITION.into(), partition.into()),
        ]),
        offset: Some(Properties::from([(OFFSET.into(), offset.0.into())])),
    });
    Ok(entries.collect())
}

pub async fn alter(
    host: &Host,
    config: &ConnectorConfig,
    sink: &SinkConfig,
    owner: &Owner,
    entries: &[Entry],
) -> Result<()> {
    let changes: Changes = entries.iter().map(parse).collect::<Result<_>>()?;
    check_group(host, sink, owner).await?;
    check_topics(host, owner, &changes)?;
    let image = host.image();
    let partitions = changes.keys().map(|(name, partition)| {
        let topic = image
            .topic_by_name(name)
            .filter(|topic| topic.partition(*partition).is_some());
        let topic = topic
            .ok_or_else(|| Error::data(format!("partition {name}-{partition} doesn't exist")))?;
        Ok(TopicPartition {
            topic: name.as_str().into(),
            partition: *partition,
            topic_id: topic.id.0.as_u128(),
        })
    });
    let partitions = partitions.collect::<Result<Vec<_>>>()?;
    let admin = host.broker.client.admin();
    empty_group(&admin, config, sink).await?;
    change_group(&admin, &sink.group, changes).await?;
    forget(host, config, sink, Some(partitions)).await
}

pub async fn reset(
    host: &Host,
    config: &ConnectorConfig,
    sink: &SinkConfig,
    owner: &Owner,
) -> Result<()> {
    let admin = host.broker.client.admin();
    check_group(host, sink, owner).await?;
    empty_group(&admin, config, sink).await?;
    let committed = admin
        .group_offsets(&sink.group)
        .await
        .map_err(client_error)?;
    let changes: Changes = committed
        .into_keys()
        .map(|partition| (partition, None))
        .collect();
    check_topics(host, owner, &changes)?;
    change_group(&admin, &sink.group, changes).await?;
    forget(host, config, sink, None).await
}

/// Removing members and changing offsets both need Read on the group.
async fn check_group(host: &Host, sink: &SinkConfig, owner: &Owner) -> Result<()> {
    let rights = Rights::new(host, owner);
    rights.check_user().await?;
    rights
        .require(Operation::Read, Resource::group(&sink.group))
        .map_err(Error::data)
}

fn check_topics(host: &Host, owner: &Owner, changes: &Changes) -> Result<()> {
    let rights = Rights::new(host, owner);
    let require =
        |(topic, _): &(String, i32)| rights.require(Operation::Read, Resource::topic(topic));
    changes.keys().try_for_each(require).map_err(Error::data)
}

/// Stopped tasks remain members until their sessions end. Even without members, a group accepts no offsets until the delay
/// of its first rebalance is over.
async fn empty_group(admin: &Admin, config: &ConnectorConfig, sink: &SinkConfig) -> Result<()> {
    let deadline = Instant::now() + EMPTY_TIMEOUT;
    while remove_tasks(admin, config, sink).await? {
        if Instant::now() > deadline {
            return Err(Error::retriable(format!(
                "group {} is still rebalancing. Try again",
                sink.group
            )));
        }
        sleep(CHECK_INTERVAL).await;
    }
    Ok(())
}

/// Returns whether the group was still active.
async fn remove_tasks(admin: &Admin, config: &ConnectorConfig, sink: &SinkConfig) -> Result<bool> {
    let group = admin
        .group_members(&sink.group)
        .await
        .map_err(client_error)?;
    let Some(group) = group.filter(|group| !matches!(&*group.state, "Empty" | "Dead")) else {
        return Ok(false);
    };
    for member in group.members {
        let Some(instance) = member
            .instance_id
            .filter(|id| task_of_member(&config.name, id).is_some())
        else {
            return Err(Error::data(format!(
                "group {} has a member that isn't one of the connector's tasks: {}",
                sink.group, member.client_id
            )));
        };
        admin
            .remove_static_member(&sink.group, &instance)
            .await
            .map_err(client_error)?;
    }
    Ok(true)
}

async fn change_group(admin: &Admin, group: &str, changes: Changes) -> Result<()> {
    let (mut set, mut removed) = (GroupOffsets::new(), HashMap::<String, Vec<i32>>::new());
    for ((topic, partition), offset) in changes {
        match offset {
            Some(offset) => drop(set.insert((topic, partition), offset)),
            None => removed.entry(topic).or_default().push(partition),
        }
    }
    if !set.is_empty() {
        admin
            .set_group_offsets(group, &set)
            .await
            .map_err(client_error)?;
    }
    for (topic, partitions) in removed {
        admin
            .delete_group_offsets(group, &topic, &partitions)
            .await
            .map_err(client_error)?;
    }
    Ok(())
}

/// Removes the offsets that the sink stores in the other system. They override the group's, so this is the last step: if it
/// fails, the sink continues where it was.
async fn forget(
    host: &Host,
    config: &ConnectorConfig,
    sink: &SinkConfig,
    partitions: Option<Vec<TopicPartition>>,
) -> Result<()> {
    let context = TaskContext::new(&config.name, host.sandbox.clone());
    let (factory, settings) = (sink.factory, config.settings.clone());
    let forget = async move || {
        factory
            .forget_offsets(&settings, partitions.as_deref(), context)
            .await
    };
    Job::start("connect-offsets", Box::new(|| Box::pin(forget())))?
        .outcome()
        .await?
}

fn parse(entry: &Entry) -> Result<((String, i32), Option<Offset>)> {
    let topic = entry.partition.get(TOPIC).and_then(Value::as_str);
    let topic = topic
        .ok_or_else(|| Error::data(format!("a partition needs {TOPIC}, the name of a topic")))?;
    let offset = entry
        .offset
        .as_ref()
        .map(|offset| number(offset, OFFSET).map(Offset));
    Ok((
        (topic.to_owned(), number(&entry.partition, PARTITION)?),
        offset.transpose()?,
    ))
}

/// As in Kafka Connect, it may be written as a string.
fn number<T: TryFrom<u64>>(properties: &Properties, name: &str) -> Result<T> {
    let number = properties
        .get(name)
        .and_then(|value| value.as_u64().or_else(|| value.as_str()?.parse().ok()));
    let number = number.and_then(|number| number.try_into().ok());
    number.ok_or_else(|| {
        Error::data(format!(
            "{name} is required, and must be an integer that isn't negative"
        ))
    })
}
