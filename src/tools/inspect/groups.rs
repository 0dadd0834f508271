//! All groups with their lags, in a few requests to each broker.

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap};

use futures_util::future::join;
use futures_util::stream::{self, StreamExt};
use tokio::time::timeout;

use crate::brokers::{ANSWER_TIMEOUT, Missing, ask};
use klamm_client::{Admin, ClientError, GroupOffsets, Isolation, QueuePartition, TopicPartition};
use klamm_model::{BrokerId, Collect, Offset};
use klamm_protocol::list_groups::ListedGroup;
use klamm_protocol::list_offsets::LATEST_TIMESTAMP;

/// Up to this many groups, looking all of them up is quick enough for a live view.
const LOOKUPS_MAX: usize = 500;
/// The groups in one OffsetFetch request.
const GROUPS_PER_REQUEST: usize = 1000;
/// How many partitions are read to see whether they end with a marker, and how many of them at once.
const MARKER_CHECKS_MAX: usize = 1000;
const MARKER_CHECKS_AT_ONCE: usize = 16;
/// Each share group takes its own request.
const QUEUES_AT_ONCE: usize = 16;

pub struct Group {
    pub listed: ListedGroup,
    pub coordinator: BrokerId,
    /// Those in which it has offsets, sorted.
    pub topics: Vec<String>,
    /// The offsets after its committed ones, or a share group's unfinished ones. `None` if it has no offsets, or if the end
    /// of a partition isn't known.
    pub lag: Option<u64>,
    is_looked_up: bool,
}

/// The groups of these brokers, sorted by name and without their topics and lags.
pub async fn list(admin: &Admin, brokers: &[BrokerId]) -> (Vec<Group>, Missing) {
    let answers = ask(brokers, |broker| admin.groups_of(broker)).await;
    let mut groups = Vec::new();
    for (coordinator, listed) in answers.given {
        groups.extend(listed.into_iter().map(|listed| Group {
            listed,
            coordinator,
            topics: Vec::new(),
            lag: None,
            is_looked_up: false,
        }));
    }
    groups.sort_unstable_by(|a, b| a.listed.group_id.cmp(&b.listed.group_id));
    (groups, answers.missing)
}

/// The largest first. A group whose lag an offline partition hides comes before all, since it can't read there.
pub fn sort_by_lag(groups: &mut [Group]) {
    groups.sort_by_key(|it| Reverse((it.lag.is_none() && !it.topics.is_empty(), it.lag)));
}

/// Adds topics and lags that are good enough to choose which groups to show. With many groups they come from the coordinators'
/// last samples, so the chosen ones still need [`add_lags`].
pub async fn estimate_lags(admin: &Admin, groups: &mut [Group]) -> Missing {
    if groups.len() <= LOOKUPS_MAX {
        return add_lags(admin, groups).await;
    }
    let coordinators = groups.iter().map(|it| it.coordinator).collect_set();
    let answers = ask(&Vec::from_iter(coordinators), |broker| {
        admin.list_lags(broker)
    })
    .await;
    // A group's former coordinator may still have a sample of it.
    let samples = answers
        .given
        .iter()
        .flat_map(|(broker, groups)| groups.iter().map(|it| ((*broker, &*it.group_id), it)));
    let samples: HashMap<_, _> = samples.collect();
    let mut unsampled = Vec::new();
    for group in groups {
        match samples.get(&(group.coordinator, &group.listed.group_id)) {
            Some(sample) => (group.topics, group.lag) = (sample.topics.clone(), Some(sample.lag)),
            None => unsampled.push(group),
        }
    }
    look_up(admin, unsampled).await
}

/// Adds the current topics and lags, as far as they can be found out. Returns the coordinators that didn't answer.
pub async fn add_lags(admin: &Admin, groups: &mut [Group]) -> Missing {
    let remaining = Vec::from_iter(groups.iter_mut().filter(|it| !it.is_looked_up));
    look_up(admin, remaining).await
}

async fn look_up(admin: &Admin, groups: Vec<&mut Group>) -> Missing {
    let (queues, others) = groups
        .into_iter()
        .partition(|it| it.listed.group_type == "share");
    join(
        look_up_committed(admin, others),
        look_up_queues(admin, queues),
    )
    .await
    .0
}

async fn look_up_queues(admin: &Admin, groups: Vec<&mut Group>) {
    let each = Vec::from_iter(groups.into_iter().map(|it| look_up_queue(admin, it)));
    _ = timeout(
        ANSWER_TIMEOUT,
        stream::iter(each).buffer_unordered(QUEUES_AT_ONCE).count(),
    )
    .await;
}

async fn look_up_queue(admin: &Admin, group: &mut Group) {
    group.is_looked_up = true;
    let mut partitions = admin
        .queue_partitions(&group.listed.group_id)
        .await
        .unwrap_or_default();
    partitions.retain(|it| it.start.is_some());
    group.lag = unfinished(&partitions).map(i64::unsigned_abs);
    group.topics = partitions.into_iter().map(|it| it.topic).collect();
    group.topics.dedup();
}

/// A share group's lag in the partitions that it has started. `None` if there are none, or if that of one isn't known.
pub fn unfinished(partitions: &[QueuePartition]) -> Option<i64> {
    total(partitions, |partition| partition.lag)
}

/// The same for another of their counts.
pub fn total(
    partitions: &[QueuePartition],
    count: fn(&QueuePartition) -> Option<i64>,
) -> Option<i64> {
    let started = partitions
        .iter()
        .filter(|partition| partition.start.is_some());
    started.map(count).reduce(|a, b| Some(a? + b?))?
}

async fn look_up_committed(admin: &Admin, groups: Vec<&mut Group>) -> Missing {
    let (mut committed, missing) = committed_offsets(admin, &groups).await;
    let places = committed.values().flat_map(GroupOffsets::keys);
    let wanted = places.collect_set().into_iter();
    let wanted =
        wanted.map(|(topic, partition)| ((topic.as_str().into(), *partition), LATEST_TIMESTAMP));
    let ends = admin
        .find_online_offsets(wanted.collect())
        .await
        .into_iter();
    let ends = ends.filter_map(|(key, end)| Some(((key.0.to_string(), key.1), end.ok()?)));
    let ends = GroupOffsets::from_iter(ends);
    let markers = last_markers(admin, &committed, &ends).await;
    for group in groups {
        let offsets = committed.remove(&group.listed.group_id).unwrap_or_default();
        let lag = |(place, offset): (_, &Offset)| match markers.get(place) == Some(offset) {
            true => Some(0),
            false => Some((*ends.get(place)? - *offset).max(0) as u64),
        };
        group.lag = (offsets.iter().map(lag).sum::<Option<u64>>()).filter(|_| !offsets.is_empty());
        group.topics = offsets.into_keys().map(|(topic, _)| topic).collect();
        group.topics.dedup();
        group.is_looked_up = true;
    }
    missing
}

async fn committed_offsets(
    admin: &Admin,
    groups: &[&mut Group],
) -> (BTreeMap<String, GroupOffsets>, Missing) {
    let coordinators = groups.iter().map(|it| it.coordinator).collect_set();
    let of_broker = async |broker| {
        let own = groups.iter().filter(|it| it.coordinator == broker);
        let names = Vec::from_iter(own.map(|it| &*it.listed.group_id));
        let mut offsets = BTreeMap::new();
        for names in names.chunks(GROUPS_PER_REQUEST) {
            offsets.extend(admin.offsets_of_groups(broker, names).await?);
        }
        Ok::<_, ClientError>(offsets)
    };
    let answers = ask(&Vec::from_iter(coordinators), of_broker).await;
    (
        answers.given.into_values().flatten().collect_map(),
        answers.missing,
    )
}

/// Many clients commit the offset after their last record. If a transaction's marker follows, they would seem to lag by one
/// forever. Returns the offsets of such markers.
async fn last_markers(
    admin: &Admin,
    committed: &BTreeMap<String, GroupOffsets>,
    ends: &GroupOffsets,
) -> GroupOffsets {
    let all = committed.values().flatten();
    let one_behind =
        all.filter(|(place, offset)| ends.get(place).map(|end| *end - **offset) == Some(1));
    let one_behind = one_behind
        .map(|(place, offset)| (place.clone(), *offset))
        .collect_map();
    let checks = one_behind.into_iter().take(MARKER_CHECKS_MAX);
    let checks = checks.map(|(place, offset): ((String, i32), Offset)| async move {
        let partition: TopicPartition = (place.0.as_str().into(), place.1);
        is_marker(admin, &partition, offset)
            .await?
            .then_some((place, offset))
    });
    let checked = stream::iter(Vec::from_iter(checks)).buffer_unordered(MARKER_CHECKS_AT_ONCE);
    checked
        .collect::<Vec<_>>()
        .await
        .into_iter()
        .flatten()
        .collect_map()
}

/// Whether a transaction's marker is at this offset. `None` if the partition can't be read.
pub async fn is_marker(admin: &Admin, partition: &TopicPartition, offset: Offset) -> Option<bool> {
    let admin = admin.clone().with_isolation(Isolation::ReadUncommitted);
    let excerpt = admin.excerpt(partition, offset, 1).await.ok()?;
    Some(excerpt.batches.is_empty() && excerpt.next > offset)
}
