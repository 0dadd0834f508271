//! Copies the configs and the start offsets of share groups.
//!
//! A start offset can't be marked as a copy, so it is written only once, by the cut-over. Any that the target has counts as
//! its own.

use std::collections::BTreeMap;

use klamm_client::{ConfigScope, GroupOffsets, Queue, QueuePartition, TopicPartition};
use klamm_model::queue::DEAD_LETTER_TOPIC_CONFIG;
use klamm_model::{ErrorCode, Offset};
use klamm_protocol::describe_configs::SOURCE_DYNAMIC_GROUP_CONFIG;
use klamm_protocol::incremental_alter_configs::AlterConfigOp;
use klamm_protocol::list_groups::ListedGroup;

use super::{Committed, Ends, Group, Offsets};
use crate::cluster::Cluster;
use crate::{Error, GroupReport, Member, Report};

const OFFSET_RESET: &str = "share.auto.offset.reset";

type Configs = BTreeMap<String, String>;

/// What the cut-over sets for a share group at the target.
#[derive(Clone, Debug)]
pub struct QueueCopy {
    starts: GroupOffsets,
    configs: Configs,
    /// It isn't among the configs, since the target refuses it while that topic is a mirror.
    dead_letter_topic: Option<String>,
    /// The number of partitions where the group could skip records, since neither cluster has a start offset. Kafka stores
    /// none before the first acknowledgement.
    pub(crate) unstarted: usize,
}

/// `None` unless the source's share group concerns the mirror topics. `ends` are the source's, read before this call.
pub(super) async fn observe(
    [source, target]: [&Cluster; 2],
    name: &str,
    at_target: Option<&ListedGroup>,
    ends: &Ends,
) -> Result<Option<Group>, Error> {
    let Some(mut queue) = describe(source, name, ends).await? else {
        return Ok(None);
    };
    // A member without an assignment may be about to read them.
    queue
        .members
        .retain(|it| it.owns.is_empty() || it.owns.iter().any(|it| ends.contains_key(it)));
    if queue.members.is_empty() && queue.partitions.is_empty() {
        return Ok(None);
    }
    let (has_moved, own) = match describe(target, name, ends).await? {
        Some(there) => (!there.members.is_empty(), starts(&there)),
        None if at_target.is_none() => Default::default(),
        None => {
            return Err(Error::Failed(
                "it is a share group, but the target has another kind of group of this name".into(),
            ))
        }
    };
    // Kafka's start offset trails the last acknowledgements, so a drained queue would repeat their records.
    for drained in queue.partitions.iter_mut().filter(|it| it.lag == Some(0)) {
        drained.start = drained.start.map(|it| it.max(ends[&key(drained)]));
    }
    // Otherwise `latest` would skip what is written between the cut-over and the first fetch.
    for empty in queue
        .partitions
        .iter_mut()
        .filter(|it| ends[&key(it)] == Offset::ZERO)
    {
        empty.start = Some(Offset::ZERO);
    }
    let source_offsets = starts(&queue);
    // An equal start is set again, since a trial run may have finished records above it.
    let copied = source_offsets
        .iter()
        .filter(|(key, start)| !has_moved && own.get(*key).is_none_or(|it| it == *start));
    let (mut configs, own_configs) = (
        configs_of(source, name).await?,
        configs_of(target, name).await?,
    );
    configs.retain(|name, _| !own_configs.contains_key(name));
    let reset = own_configs.get(OFFSET_RESET).or(configs.get(OFFSET_RESET));
    let may_skip = reset.is_none_or(|it| it != "earliest");
    let unstarted = queue
        .partitions
        .iter()
        .filter(|it| may_skip && it.start.is_none() && !own.contains_key(&key(it)));
    let copy = QueueCopy {
        starts: copied
            .map(|(key, start)| ((key.0.to_string(), key.1), ends[key].min(*start)))
            .collect(),
        dead_letter_topic: configs.remove(DEAD_LETTER_TOPIC_CONFIG),
        configs,
        unstarted: unstarted.count(),
    };
    Ok(Some(Group {
        is_at_source: true,
        wanted: as_committed(&source_offsets),
        at_target: as_committed(&own),
        report: GroupReport {
            name: name.to_owned(),
            is_active_at_source: !queue.members.is_empty(),
            members: Member::sorted(queue.members),
            has_moved,
            source_offsets,
            queue: Some(copy),
            ..GroupReport::default()
        },
    }))
}

/// With only the partitions of the mirror topics.
async fn describe(cluster: &Cluster, name: &str, ends: &Ends) -> Result<Option<Queue>, Error> {
    let described = cluster.client.admin().describe_queue(name).await;
    let mut queue = described.map_err(|error| cluster.failed(error))?;
    if let Some(queue) = &mut queue {
        queue.partitions.retain(|it| ends.contains_key(&key(it)));
    }
    Ok(queue)
}

fn key(partition: &QueuePartition) -> TopicPartition {
    (partition.topic.as_str().into(), partition.partition)
}

fn starts(queue: &Queue) -> BTreeMap<TopicPartition, Offset> {
    queue
        .partitions
        .iter()
        .filter_map(|it| Some((key(it), it.start?)))
        .collect()
}

fn as_committed(starts: &BTreeMap<TopicPartition, Offset>) -> Offsets {
    let committed = |offset| Committed {
        offset,
        metadata: String::new(),
        is_copy: false,
    };
    starts
        .iter()
        .map(|(key, it)| (key.clone(), committed(*it)))
        .collect()
}

/// Those that the group sets itself.
async fn configs_of(cluster: &Cluster, group: &str) -> Result<Configs, Error> {
    let scope = ConfigScope::Group(group.into());
    let all = cluster.client.admin().describe_configs_of(&scope).await;
    let all = all.map_err(|error| cluster.failed(error))?.into_iter();
    let own = all.filter(|it| it.config_source == SOURCE_DYNAMIC_GROUP_CONFIG);
    Ok(own.filter_map(|it| Some((it.name, it.value?))).collect())
}

/// Copies everything but the names of the dead-letter topics, which it returns by group.
pub async fn copy(
    target: &Cluster,
    report: &mut Report,
) -> Result<BTreeMap<String, String>, Error> {
    let queues = report
        .groups
        .iter()
        .filter_map(|it| Some((it.name.clone(), it.queue.clone()?)));
    let (admin, mut dead_letter_topics) = (target.client.admin(), BTreeMap::new());
    for (group, queue) in Vec::from_iter(queues) {
        // In this order, a longer session timeout comes before the heartbeat interval that needs it.
        for (name, value) in queue.configs.iter().rev() {
            set_config(target, &group, name, value, report).await?;
        }
        if !queue.starts.is_empty() {
            let set = admin.set_queue_offsets(&group, &queue.starts).await;
            set.map_err(|error| target.failed(error))?;
        }
        dead_letter_topics.extend(queue.dead_letter_topic.map(|topic| (group, topic)));
    }
    Ok(dead_letter_topics)
}

/// A config that isn't valid at the target becomes a note.
pub async fn set_config(
    target: &Cluster,
    group: &str,
    name: &str,
    value: &str,
    report: &mut Report,
) -> Result<(), Error> {
    let (admin, scope) = (target.client.admin(), ConfigScope::Group(group.into()));
    let change = (name.into(), AlterConfigOp::Set, Some(value.into()));
    match admin.alter_configs_of(&scope, &[change]).await {
        Err(error) if error.code() == Some(ErrorCode::InvalidConfig) => {
            report.note(scope, format_args!("{name}={value} isn't taken: {error}"));
            Ok(())
        }
        outcome => outcome.map_err(|error| target.failed(error)),
    }
}
