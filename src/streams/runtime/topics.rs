//! Creates the topics that an application writes, and checks that all its topics fit together.

use std::sync::Arc;
use std::time::Duration;

use klamm_client::raw::Raw;
use klamm_client::{
    Admin, Client, ClientError, GroupOffsets, Isolation, NewTopic, Resource, TopicMetadata,
};
use klamm_model::{ErrorCode, Offset, TopicId};
use klamm_protocol::describe_configs::ConfigSource;
use klamm_protocol::incremental_alter_configs::AlterConfigOp;
use klamm_protocol::list_offsets::LATEST_TIMESTAMP;
use tokio::time::Instant;

use super::RETRY_BACKOFF;
use crate::task::{Layout, Plan, Stage};
use crate::{Config, Error, Result};

type Settings = &'static [(&'static str, &'static str)];

const UNLIMITED: &str = "9223372036854775807";
/// Small segments are compacted or deleted sooner.
const SEGMENT_BYTES: (&str, &str) = ("segment.bytes", "67108864");
const COMPACT: (&str, &str) = ("cleanup.policy", "compact");
const DELETE_RETENTION: &str = "delete.retention.ms";
/// Workers rely on how long tombstones are kept, so that must not follow a default that changes while they run.
const CHANGELOG: Settings = &[COMPACT, SEGMENT_BYTES, (DELETE_RETENTION, "86400000")];
/// The worker deletes their records once they are processed.
const REPARTITION: Settings = &[
    ("cleanup.policy", "delete"),
    ("retention.ms", "-1"),
    ("retention.bytes", "-1"),
    ("message.timestamp.type", "CreateTime"),
    ("message.timestamp.before.max.ms", UNLIMITED),
    ("message.timestamp.after.max.ms", UNLIMITED),
    SEGMENT_BYTES,
];
const WATCH_INTERVAL: Duration = Duration::from_secs(2);
/// Not every broker knows a new topic at once.
const LOOKUP_ATTEMPTS: usize = 50;
const LOOKUP_INTERVAL: Duration = Duration::from_millis(100);
/// A broker that is catching up may lack a topic. It counts as missing after this many answers, with this pause between them.
const ABSENCE_ANSWERS: usize = 7;
const ABSENCE_INTERVAL: Duration = Duration::from_millis(500);

#[derive(Clone)]
pub struct Topics {
    pub layout: Arc<Layout>,
    /// For each store.
    pub changelogs: Arc<[Changelog]>,
    /// For each source.
    ids: Arc<[TopicId]>,
}

#[derive(Clone, Copy)]
pub struct Changelog {
    pub id: TopicId,
    /// How long it keeps tombstones.
    pub delete_retention_ms: i64,
}

impl Topics {
    /// After a failure. A deleted changelog must not be created again, or aggregates would silently continue from nothing.
    pub async fn refreshed(&self, client: &Client) -> Result<Topics> {
        let missing = |all: &[TopicMetadata]| {
            self.known()
                .find(|(_, id, _)| all.iter().all(|it| it.id != *id))
        };
        let all = list_topics(&client.admin(), |all| missing(all).is_none()).await?;
        match missing(&all) {
            Some((name, ..)) => Err(Error::Invalid(format!(
                "the topic {name} has been deleted, or is no longer accessible"
            ))),
            None => prepare(client, self.layout.plan.clone(), self.layout.config.clone()).await,
        }
    }

    /// Waits until a topic is replaced or gets more partitions. The requests also reveal a leader that was deposed without noticing,
    /// whose partitions would seem idle.
    pub async fn until_changed(self, client: Client) -> Error {
        loop {
            tokio::time::sleep(WATCH_INTERVAL).await;
            let (since, names) = (Instant::now(), Vec::from_iter(self.known().map(|it| it.0)));
            Raw(&client).prefetch_topics(&names).await;
            for (name, id, partitions) in Vec::from_iter(self.known()) {
                let has_changed = has_changed(&client, since, name, id, partitions).await;
                if has_changed.unwrap_or_else(|error| is_unknown(&error)) {
                    return changed(name);
                }
            }
        }
    }

    /// Before a commit of these offsets. Once an input has more partitions, its records may have missed the state of their keys.
    pub async fn confirm_partitions(&self, client: &Client, offsets: &GroupOffsets) -> Result {
        let (layout, plan) = (&self.layout, &self.layout.plan);
        for (id, name) in layout.topics.iter().enumerate() {
            let has_state = plan.stores_of(plan.sources[id].stage).next().is_some();
            let matters =
                has_state && !plan.is_repartition(id) && offsets.keys().any(|it| it.0 == *name);
            if matters
                && has_changed(
                    client,
                    Instant::now(),
                    name,
                    self.ids[id],
                    layout.partitions[id],
                )
                .await?
            {
                return Err(changed(name));
            }
        }
        Ok(())
    }

    /// The name, id and number of partitions of each source and changelog.
    fn known(&self) -> impl Iterator<Item = (&str, TopicId, i32)> {
        let (layout, plan) = (&self.layout, &self.layout.plan);
        let sources = (0..plan.sources.len())
            .map(|id| (&*layout.topics[id], self.ids[id], layout.partitions[id]));
        sources.chain(plan.stores.iter().enumerate().map(|(id, store)| {
            let partitions = layout.tasks_of(plan.stage_of(&store.lineage));
            (&*layout.changelogs[id], self.changelogs[id].id, partitions)
        }))
    }
}

async fn has_changed(
    client: &Client,
    since: Instant,
    name: &str,
    id: TopicId,
    partitions: i32,
) -> Result<bool, ClientError> {
    let topic = Raw(client).topic_since(name, since).await?;
    Ok(topic.id != id || count(&topic) > partitions)
}

fn changed(name: &str) -> Error {
    Error::Unavailable(format!("the topic {name} has changed"))
}

/// For a start. It waits for as long as the cluster is unavailable.
pub async fn prepare_with_retries(
    client: &Client,
    plan: Arc<Plan>,
    config: Config,
) -> Result<Topics> {
    let mut backoff = RETRY_BACKOFF;
    loop {
        match prepare(client, plan.clone(), config.clone()).await {
            Err(error) if error.is_retriable() => {
                log::warn!("{} can't start yet: {error}", config.application)
            }
            outcome => return outcome,
        }
        tokio::time::sleep(backoff.next_delay()).await;
    }
}

async fn prepare(client: &Client, plan: Arc<Plan>, config: Config) -> Result<Topics> {
    let (admin, mut layout) = (client.admin(), Layout::new(plan.clone(), config));
    check_names(&layout)?;
    let mut ids = vec![TopicId::NONE; plan.sources.len()];
    let is_written = |topic: &String| plan.outputs.iter().any(|it| it.topic == *topic);
    let inputs = || (0..plan.sources.len()).filter(|id| !plan.is_repartition(*id));
    for id in inputs().filter(|id| !is_written(&layout.topics[*id])) {
        let topic = look_up_input(&admin, &layout.topics[id]).await?;
        (ids[id], layout.partitions[id]) = (topic.id, count(&topic));
    }
    let widest = layout.partitions.iter().copied().fold(1, i32::max);
    for output in &plan.outputs {
        let settings: Settings = if output.is_table { &[COMPACT] } else { &[] };
        let topic = ensure(&admin, &output.topic, widest, settings).await?;
        if let Some(id) = layout.source(&output.topic) {
            (ids[id], layout.partitions[id]) = (topic.id, count(&topic));
        }
    }
    for topic in layout.config.side_topics() {
        ensure(&admin, topic, 1, &[]).await?;
    }
    for stage in plan.stages() {
        prepare_stage(&admin, &mut layout, &mut ids, stage, widest).await?;
    }
    let mut changelogs = Vec::new();
    for (store, topic) in plan.stores.iter().zip(&layout.changelogs) {
        changelogs.push(
            prepare_changelog(
                &admin,
                topic,
                layout.tasks_of(plan.stage_of(&store.lineage)),
            )
            .await?,
        );
    }
    check_offsets_exist(&admin, &layout).await?;
    Ok(Topics {
        ids: ids.into(),
        layout: Arc::new(layout),
        changelogs: changelogs.into(),
    })
}

fn check_names(layout: &Layout) -> Result {
    let application = &layout.config.application;
    let is_allowed = |char: char| char.is_ascii_alphanumeric() || "._-".contains(char);
    if !application.chars().all(is_allowed) || application.trim_matches('.').is_empty() {
        return Err(Error::Invalid(format!(
            "the application's name {application:?} must consist of ASCII letters, digits, '.', '_' and '-'"
        )));
    }
    match (layout.config.side_topics()).find(|topic| layout.source(topic).is_some()) {
        Some(topic) => Err(Error::Invalid(format!(
            "{topic} can't be both an input and the topic for dead letters or late records"
        ))),
        None => Ok(()),
    }
}

/// Repartition topics get as many partitions as the stage's other topics.
async fn prepare_stage(
    admin: &Admin,
    layout: &mut Layout,
    ids: &mut [TopicId],
    stage: Stage,
    default: i32,
) -> Result {
    let plan = layout.plan.clone();
    let (internal, inputs): (Vec<_>, Vec<_>) = plan
        .sources_of(stage)
        .partition(|id| plan.is_repartition(*id));
    let mut partitions = inputs.iter().map(|id| layout.partitions[*id]).max();
    for id in internal {
        let topic = ensure(
            admin,
            &layout.topics[id],
            partitions.unwrap_or(default),
            REPARTITION,
        )
        .await?;
        (ids[id], layout.partitions[id]) = (topic.id, count(&topic));
        check_unchanged(&topic, *partitions.get_or_insert(count(&topic)))?;
    }
    let tasks = layout.tasks_of(stage);
    if inputs
        .iter()
        .any(|id| plan.sources[*id].is_joined && layout.partitions[*id] != tasks)
    {
        let counts: Vec<_> = inputs
            .iter()
            .map(|id| format!("{} has {}", layout.topics[*id], layout.partitions[*id]))
            .collect();
        return Err(Error::Invalid(format!(
            "joined topics need the same number of partitions, but {}: call repartition on the right side of the join",
            counts.join(" and ")
        )));
    }
    Ok(())
}

async fn prepare_changelog(admin: &Admin, name: &str, tasks: i32) -> Result<Changelog> {
    let topic = ensure(admin, name, tasks, CHANGELOG).await?;
    check_unchanged(&topic, tasks)?;
    let resource = Resource::Topic(name.into());
    let configs = until_known(|| admin.describe_configs(&resource)).await?;
    let setting = |name| configs.iter().find(|it| it.name == name)?.value.as_deref();
    if setting(COMPACT.0) != Some(COMPACT.1) {
        return Err(Error::Invalid(format!(
            "{name} needs cleanup.policy=compact, or retention would delete state"
        )));
    }
    let mut retention = setting(DELETE_RETENTION);
    let mut inherited = configs
        .iter()
        .filter(|it| it.config_source != ConfigSource::DynamicTopicConfig as i8);
    // An operator or an earlier release has created the topic.
    if inherited.any(|it| it.name == DELETE_RETENTION) {
        let pin = (
            DELETE_RETENTION.into(),
            AlterConfigOp::Set,
            retention.map(Into::into),
        );
        if let Err(error) = admin.alter_configs(&resource, &[pin]).await {
            log::warn!(
                "can't set {DELETE_RETENTION} of {name}, so its state is restored in full: {error}"
            );
            retention = None;
        }
    }
    Ok(Changelog {
        id: topic.id,
        delete_retention_ms: retention.and_then(|it| it.parse().ok()).unwrap_or(0),
    })
}

fn check_unchanged(topic: &TopicMetadata, expected: i32) -> Result {
    match count(topic) {
        found if found == expected => Ok(()),
        found => Err(Error::Invalid(format!(
            "{} has {found} partitions, but its input now has {expected}, so keys would miss their state: start over under another application name",
            topic.name
        ))),
    }
}

/// A task commits its first offsets before it writes anything. If they are gone, it would add all its input to its state again.
async fn check_offsets_exist(admin: &Admin, layout: &Layout) -> Result {
    let (admin, group) = (
        admin.clone().with_isolation(Isolation::ReadUncommitted),
        &layout.config.application,
    );
    for topic in &layout.changelogs {
        let ends = until_known(|| admin.list_offsets(topic, LATEST_TIMESTAMP)).await?;
        if ends.iter().any(|(_, end)| *end > Offset::ZERO) {
            // The first offsets may still wait for their transaction's marker.
            let has_none = admin.group_offsets_so_far(group).await?.is_empty()
                && admin.group_offsets(group).await?.is_empty();
            return match has_none {
                true => Err(Error::Invalid(format!(
                    "{topic} has state, but the offsets of group {group} have expired or were deleted: set them with \
                     `klamm group reset`, or delete the application's changelog and repartition topics to start over"
                ))),
                false => Ok(()),
            };
        }
    }
    Ok(())
}

async fn look_up_input(admin: &Admin, name: &str) -> Result<TopicMetadata> {
    match admin.describe_topic(name).await {
        Err(error) if is_unknown(&error) => {
            let is_input = |topic: &TopicMetadata| *topic.name == *name;
            let all = list_topics(admin, |all| all.iter().any(is_input)).await?;
            let newest = all.into_iter().find(is_input);
            newest.ok_or_else(|| Error::Invalid(format!("the input topic {name} doesn't exist")))
        }
        found => Ok(found?),
    }
}

/// All topics. It asks several times before it returns a list that isn't complete.
async fn list_topics(
    admin: &Admin,
    is_complete: impl Fn(&[TopicMetadata]) -> bool,
) -> Result<Vec<TopicMetadata>> {
    for _ in 1..ABSENCE_ANSWERS {
        let all = admin.newest_topics().await?;
        if is_complete(&all) {
            return Ok(all);
        }
        tokio::time::sleep(ABSENCE_INTERVAL).await;
    }
    Ok(admin.newest_topics().await?)
}

async fn ensure(
    admin: &Admin,
    name: &str,
    partitions: i32,
    settings: Settings,
) -> Result<TopicMetadata> {
    match admin.describe_topic(name).await {
        Err(error) if is_unknown(&error) => {}
        found => return Ok(found?),
    }
    let topic = NewTopic {
        name: name.into(),
        partitions: Some(partitions),
        configs: settings
            .iter()
            .map(|&(key, value)| (key.into(), value.into()))
            .collect(),
        ..NewTopic::default()
    };
    match admin.create_topic(&topic).await {
        Err(error) if error.code() != Some(ErrorCode::TopicAlreadyExists) => Err(error.into()),
        _ => until_known(|| admin.describe_topic(name)).await,
    }
}

async fn until_known<T, F: std::future::Future<Output = Result<T, ClientError>>>(
    ask: impl Fn() -> F,
) -> Result<T> {
    for _ in 1..LOOKUP_ATTEMPTS {
        match ask().await {
            Err(error) if is_unknown(&error) => {}
            answer => return Ok(answer?),
        }
        tokio::time::sleep(LOOKUP_INTERVAL).await;
    }
    Ok(ask().await?)
}

fn is_unknown(error: &ClientError) -> bool {
    error.code() == Some(ErrorCode::UnknownTopicOrPartition)
}

fn count(topic: &TopicMetadata) -> i32 {
    topic.partitions.len() as i32
}
