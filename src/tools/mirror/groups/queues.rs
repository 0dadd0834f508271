//! Copies the configs and the start offsets of share groups.
//!
//! A start offset can't be marked as a copy, so it is written only once, by the cut-over. Any that the target has counts as
//! its own.

use std::collections::BTreeMap;

use klamm_client::{ConfigScope, GroupOffsets, Queue, QueuePartition, TopicPartition};
use klamm_model::queue::{DEAD_LETTER_TOPIC_CONFIG, OFFSET_RESET_CONFIG};
use klamm_model::{Collect, ErrorCode, Offset, plural};
use klamm_protocol::describe_configs::SOURCE_DYNAMIC_GROUP_CONFIG;
use klamm_protocol::incremental_alter_configs::AlterConfigOp;
use klamm_protocol::list_groups::ListedGroup;

use super::{Committed, Ends, Group, Offsets};
use crate::cluster::{Bound, Cluster};
use crate::{Error, GroupReport, Member, Report};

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
    /// The number of finished offsets above the starts.
    repeated: usize,
    /// Its dead-letter topic at the source, if that exists and isn't mirrored.
    left_behind: Option<String>,
}

impl QueueCopy {
    /// How the group at the target will differ from that at the source.
    pub(super) fn notes(&self) -> impl Iterator<Item = String> + use<> {
        let (partitions, records) = (
            plural(self.unstarted, "partition"),
            plural(self.repeated, "finished record"),
        );
        let notes = [
            (self.unstarted > 0).then(|| format!("the source has no start offset in {partitions}")),
            (self.repeated > 0).then(|| format!("the target will deliver up to {records} again")),
            self.left_behind.as_ref().map(|it| {
                format!("its dead letters stay at the source unless you mirror {it} too")
            }),
        ];
        notes.into_iter().flatten()
    }
}

/// `None` unless the source's share group concerns the mirror topics. The bounds of the logs are the source's, from before this call.
pub(super) async fn observe(
    [source, target]: [&Cluster; 2],
    name: &str,
    at_target: Option<&ListedGroup>,
    [firsts, ends]: [&Ends; 2],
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
            ));
        }
    };
    // Kafka's start offset trails the last acknowledgements, so a drained queue would repeat their records.
    for drained in queue.partitions.iter_mut().filter(|it| it.lag == Some(0)) {
        drained.start = drained.start.map(|it| it.max(ends[&key(drained)]));
    }
    let (source_offsets, mut unstarted) = starts_and_unstarted(&queue, [firsts, ends]);
    // An equal start is set again, since a trial run may have finished records above it.
    let copied = source_offsets
        .iter()
        .filter(|(key, start)| !has_moved && own.get(*key).is_none_or(|it| it == *start));
    let (mut configs, own_configs) = (
        configs_of(source, name).await?,
        configs_of(target, name).await?,
    );
    let left_behind = unmirrored_dead_letters(source, &configs, ends).await;
    configs.retain(|name, _| !own_configs.contains_key(name));
    let reset = own_configs
        .get(OFFSET_RESET_CONFIG)
        .or(configs.get(OFFSET_RESET_CONFIG));
    let may_skip = reset.is_none_or(|it| it != "earliest");
    unstarted.retain(|it| may_skip && !own.contains_key(*it));

    let copy = QueueCopy {
        starts: copied
            .map(|(key, start)| ((key.0.to_string(), key.1), ends[key].min(*start)))
            .collect(),
        dead_letter_topic: configs.remove(DEAD_LETTER_TOPIC_CONFIG),
        configs,
        unstarted: unstarted.len(),
        repeated: finished_above_starts(source, &queue).await?,
        left_behind,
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

/// Where the group continues in the partitions of its topics, and the partitions in which that isn't known.
fn starts_and_unstarted<'a>(
    queue: &Queue,
    [firsts, ends]: [&'a Ends; 2],
) -> (BTreeMap<TopicPartition, Offset>, Vec<&'a TopicPartition>) {
    let (mut known, mut unstarted) = (starts(queue), Vec::new());
    let listed = queue.partitions.iter().map(key).collect_set();
    let topics = listed.iter().map(|it| &it.0).collect_set();
    for (partition, end) in ends.iter().filter(|(it, _)| topics.contains(&it.0)) {
        let first = firsts[partition];
        match known.contains_key(partition) {
            true => {}
            // It is empty, or was added after the last member left. So the group has had none of its records.
            false if first == *end || !listed.contains(partition) => {
                _ = known.insert(partition.clone(), first)
            }
            false => unstarted.push(partition),
        }
    }
    (known, unstarted)
}

/// At least the number of finished offsets above the starts. For that, the ends must be newer than the lags.
async fn finished_above_starts(source: &Cluster, queue: &Queue) -> Result<usize, Error> {
    let unfinished = queue.partitions.iter().filter(|it| it.lag != Some(0));
    let accounted = unfinished
        .filter_map(|it| Some((key(it), it.start? + it.lag?)))
        .collect_map();
    let ends = source
        .offsets(&Vec::from_iter(accounted.keys().cloned()), Bound::End)
        .await;
    let finished =
        |(partition, offset)| Ok(usize::try_from(ends.of(&partition)? - offset).unwrap_or(0));
    accounted.into_iter().map(finished).sum()
}

async fn unmirrored_dead_letters(
    source: &Cluster,
    configs: &Configs,
    ends: &Ends,
) -> Option<String> {
    let topic = configs
        .get(DEAD_LETTER_TOPIC_CONFIG)
        .filter(|it| !it.is_empty() && !ends.contains_key(&(it.as_str().into(), 0)))?;
    match source.client.admin().describe_topic(topic).await {
        Err(error) if error.is_unknown_topic() => None,
        _ => Some(topic.clone()),
    }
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
        .collect_map()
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
