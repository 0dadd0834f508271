//! Finds out what each selected topic is at the target, and creates the mirrors that are missing.

use std::collections::BTreeMap;
use std::sync::Arc;

use klamm_client::{ClientError, NewTopic, Resource, TopicMetadata, TopicPartition};
use klamm_model::{Collect, ErrorCode, Offset, TopicId};
use klamm_model::{MIRROR_SOURCE_CONFIG, SCHEMAS_TOPIC};
use klamm_protocol::incremental_alter_configs::AlterConfigOp;
use klamm_protocol::list_offsets::LATEST_TIMESTAMP;
use tokio::time::Instant;

use crate::Error;
use crate::cluster::{Cluster, concurrently};
use crate::configs::{CLEANUP_POLICY, Configs};

/// A topic in one cluster.
#[derive(Clone, Debug)]
pub struct Topic {
    pub metadata: TopicMetadata,
    pub configs: Configs,
}

impl Topic {
    pub fn replicas(&self) -> usize {
        let partitions = self.metadata.partitions.iter();
        partitions.map(|it| it.replicas.len()).min().unwrap_or(1)
    }

    pub fn partitions(&self) -> impl Iterator<Item = TopicPartition> + '_ {
        let partitions = self.metadata.partitions.iter();
        partitions.map(|partition| (self.metadata.name.clone(), partition.index))
    }

    fn partition_count(&self) -> usize {
        self.metadata.partitions.len()
    }
}

/// A topic and its read-only copy.
#[derive(Debug)]
pub struct Mirrored {
    pub source: Topic,
    pub target: Topic,
    /// The target's `klamm.mirror.source`.
    pub mirror_source: Arc<str>,
}

impl Mirrored {
    pub fn name(&self) -> &Arc<str> {
        &self.source.metadata.name
    }

    /// The partitions that both sides have.
    pub fn partitions(&self) -> impl Iterator<Item = TopicPartition> + '_ {
        self.target.partitions()
    }

    pub fn lacks_partitions(&self) -> bool {
        self.target.partition_count() < self.source.partition_count()
    }
}

/// What a topic of the source is at the target.
#[derive(Debug)]
pub enum Standing {
    /// The target has no topic of its name.
    Missing(Topic),
    /// An ordinary topic has its name. It can become the mirror if it is empty.
    Unmarked(Topic),
    Mirrored(Mirrored),
    /// It is cut over. The topic is the source's, if that still shows it.
    CutOver(Option<Topic>),
    /// It can't be mirrored, for this reason.
    Failed(String),
}

/// The value of `klamm.mirror.source`. Kafka has topic ids since 2.8.
fn mirror_source(cluster_id: &str, topic: TopicId) -> String {
    match topic {
        TopicId::NONE => cluster_id.to_owned(),
        id => format!("{cluster_id}/{id}"),
    }
}

/// `None` for a topic of the target that has nothing to do with this source.
fn standing(cluster_id: &str, source: Option<Topic>, target: Option<Topic>) -> Option<Standing> {
    let Some(target) = target else {
        return source.map(Standing::Missing);
    };
    let marked = target.configs.get(MIRROR_SOURCE_CONFIG).unwrap_or_default();
    let is_of_cluster = (marked.strip_prefix(cluster_id))
        .is_some_and(|rest| !marked.is_empty() && (rest.is_empty() || rest.starts_with('/')));
    if is_of_cluster && target.configs.is_cut_over() {
        return Some(Standing::CutOver(source));
    }
    let diverged = |reason: &str| Standing::Failed(Error::Diverged(reason.into()).to_string());
    let Some(source) = source else {
        let reason = "the source has deleted it, or hides it. Delete its mirror at the target, or exclude it";
        return is_of_cluster.then(|| Standing::Failed(reason.into()));
    };
    let id = source.metadata.id;
    let has_ids = id != TopicId::NONE && marked != cluster_id;
    Some(if !marked.is_empty() && !is_of_cluster {
        Standing::Failed(format!(
            "at the target it is a copy from another cluster, {marked}"
        ))
    } else if is_of_cluster && has_ids && marked != mirror_source(cluster_id, id) {
        diverged("the source has deleted it and created it again")
    } else if target.partition_count() > source.partition_count() {
        diverged("it has more partitions at the target than at the source")
    } else if marked.is_empty() {
        Standing::Unmarked(source)
    } else {
        Standing::Mirrored(Mirrored {
            mirror_source: marked.into(),
            source,
            target,
        })
    })
}

/// The selected topics of both clusters, as one round has found them.
pub struct Survey {
    pub began: Instant,
    pub topics: BTreeMap<Arc<str>, Standing>,
    /// Whether the source has `_schemas`, selected or not.
    pub has_schemas_topic: bool,
    source_cluster_id: String,
}

impl Survey {
    pub async fn take(
        [source, target]: [&Cluster; 2],
        is_selected: &dyn Fn(&str) -> bool,
    ) -> Result<Survey, Error> {
        let began = Instant::now();
        // The target is read first, so that nothing there is newer than what is known of the source.
        let mut at_target = Listing::of(target, is_selected).await?;
        let mut at_source = Listing::of(source, is_selected).await?;
        if at_source.cluster_id == at_target.cluster_id {
            return Err(Error::Failed(
                "source and target are the same cluster".into(),
            ));
        }
        let names = at_source.topics.keys().chain(at_target.topics.keys());
        let mut topics = BTreeMap::new();
        for name in names.cloned().collect_set() {
            let [source, target] =
                [&mut at_source, &mut at_target].map(|it| it.topics.remove(&name));
            let standing = match (source.transpose(), target.transpose()) {
                (Ok(source), Ok(target)) => standing(&at_source.cluster_id, source, target),
                (Ok(None), Err(_)) => None,
                (Err(error), _) | (_, Err(error)) => Some(Standing::Failed(error.to_string())),
            };
            topics.extend(standing.map(|standing| (name, standing)));
        }
        Ok(Survey {
            began,
            topics,
            has_schemas_topic: at_source.has_schemas_topic,
            source_cluster_id: at_source.cluster_id,
        })
    }

    pub fn mirror(&self, name: &str) -> Option<&Mirrored> {
        match self.topics.get(name)? {
            Standing::Mirrored(topic) => Some(topic),
            _ => None,
        }
    }

    pub fn mirrored(&self) -> impl Iterator<Item = &Mirrored> {
        self.topics.keys().filter_map(|name| self.mirror(name))
    }

    /// Creates the missing topics and partitions. Returns the outcome for each topic that needed a change.
    pub async fn prepare_target(
        &self,
        target: &Cluster,
        replication_factor: Option<i16>,
    ) -> Vec<(Arc<str>, Result<(), Error>)> {
        let each = self.topics.iter().map(|(name, standing)| async move {
            let prepared = match standing {
                Standing::Missing(source) => self.create(target, source, replication_factor).await,
                Standing::Unmarked(source) => self.adopt(target, source).await,
                Standing::Mirrored(topic) if topic.lacks_partitions() => {
                    add_partitions(target, &topic.source).await
                }
                _ => return None,
            };
            Some((name.clone(), prepared))
        });
        concurrently(each).await.into_iter().flatten().collect()
    }

    /// Creates the mirror with only its marker and cleanup policy. The other configs follow later, since the target may
    /// refuse some.
    async fn create(
        &self,
        target: &Cluster,
        source: &Topic,
        replication_factor: Option<i16>,
    ) -> Result<(), Error> {
        let (admin, name) = (target.client.admin(), source.metadata.name.to_string());
        let replication_factor = match replication_factor {
            None if name != SCHEMAS_TOPIC => {
                let cluster = admin.describe_cluster().await;
                let brokers = cluster.map_err(|error| target.failed(error))?.brokers;
                i16::try_from(source.replicas().min(brokers.len())).ok()
            }
            given => given,
        };
        let marker = mirror_source(&self.source_cluster_id, source.metadata.id);
        let mut configs = vec![(MIRROR_SOURCE_CONFIG.to_owned(), marker)];
        let policy = source.configs.get(CLEANUP_POLICY);
        configs.extend(policy.map(|it| (CLEANUP_POLICY.to_owned(), it.to_owned())));
        let topic = NewTopic {
            name,
            partitions: i32::try_from(source.partition_count()).ok(),
            replication_factor,
            configs,
            assignments: Vec::new(),
        };
        unless(
            ErrorCode::TopicAlreadyExists,
            target,
            admin.create_topic(&topic).await,
        )
    }

    /// Marks the topics as failed that can't be adopted, without changing the target.
    pub async fn check_unmarked(&mut self, target: &Cluster) {
        let each = self.topics.iter_mut().map(|(name, standing)| async move {
            if let Standing::Unmarked(_) = standing
                && let Err(error) = require_empty(target, name).await
            {
                *standing = Standing::Failed(error.to_string());
            }
        });
        concurrently(each).await;
    }

    /// Turns an empty topic into the mirror. If a client writes to it meanwhile, the comparison finds that.
    async fn adopt(&self, target: &Cluster, source: &Topic) -> Result<(), Error> {
        let name = &source.metadata.name;
        let partitions = require_empty(target, name).await?;
        let marker = mirror_source(&self.source_cluster_id, source.metadata.id);
        set_config(target, name, MIRROR_SOURCE_CONFIG, marker).await?;
        match partitions < source.partition_count() {
            true => add_partitions(target, source).await,
            false => Ok(()),
        }
    }
}

/// Returns the topic's number of partitions.
async fn require_empty(target: &Cluster, topic: &str) -> Result<usize, Error> {
    let admin = target.client.admin();
    let ends = admin.list_offsets(topic, LATEST_TIMESTAMP).await;
    let ends = ends.map_err(|error| target.failed(error))?;
    if ends.iter().any(|(_, end)| *end > Offset::ZERO) {
        let reason =
            "the target has a topic of this name that isn't empty. Delete it there, or exclude it";
        return Err(Error::Failed(reason.into()));
    }
    Ok(ends.len())
}

async fn add_partitions(target: &Cluster, source: &Topic) -> Result<(), Error> {
    let (admin, count) = (target.client.admin(), source.partition_count() as i32);
    let added = admin.create_partitions(&source.metadata.name, count).await;
    unless(ErrorCode::InvalidPartitions, target, added)
}

/// Ignores the error that a change gets if another mirror has just made it.
fn unless(done: ErrorCode, target: &Cluster, result: Result<(), ClientError>) -> Result<(), Error> {
    match result {
        Err(error) if error.code() != Some(done) => Err(target.failed(error)),
        _ => Ok(()),
    }
}

pub async fn set_config(
    target: &Cluster,
    topic: &str,
    name: &str,
    value: String,
) -> Result<(), Error> {
    let (admin, topic) = (target.client.admin(), Resource::Topic(topic.to_owned()));
    let change = [(name.to_owned(), AlterConfigOp::Set, Some(value))];
    let altered = admin.alter_configs(&topic, &change).await;
    altered.map_err(|error| target.failed(error))
}

/// The selected topics of one cluster.
struct Listing {
    cluster_id: String,
    topics: BTreeMap<Arc<str>, Result<Topic, Error>>,
    has_schemas_topic: bool,
}

impl Listing {
    async fn of(cluster: &Cluster, is_selected: &dyn Fn(&str) -> bool) -> Result<Listing, Error> {
        let listed = cluster.raw().metadata(None).await;
        let (response, mut all) = listed.map_err(|error| cluster.failed(error))?;
        let has_schemas_topic = all.iter().any(|topic| &*topic.name == SCHEMAS_TOPIC);
        all.retain(|topic| !topic.is_internal && is_selected(&topic.name));
        let names = Vec::from_iter(all.iter().map(|topic| topic.name.clone()));
        let mut configs = Configs::describe(cluster, None, &names).await?;
        let mut topics = BTreeMap::new();
        for metadata in all {
            let missing = || {
                Err(Error::Failed(
                    "the response to DescribeConfigs lacks it".into(),
                ))
            };
            let configs = configs.remove(&*metadata.name).unwrap_or_else(missing);
            let name = metadata.name.clone();
            topics.insert(name, configs.map(|configs| Topic { metadata, configs }));
        }
        for topic in response.topics {
            let refused = cluster.check("Metadata", topic.error_code).err();
            let name = topic.name.filter(|name| is_selected(name));
            topics.extend(
                name.zip(refused)
                    .map(|(name, error)| (name.into(), Err(error))),
            );
        }
        Ok(Listing {
            cluster_id: response.cluster_id,
            topics,
            has_schemas_topic,
        })
    }
}

#[cfg(test)]
mod tests {
    use klamm_model::MIRROR_CUT_OVER_CONFIG;

    use super::*;

    fn topic(id: TopicId, configs: &[(&str, &str)]) -> Option<Topic> {
        let metadata = TopicMetadata {
            name: "orders".into(),
            id,
            is_internal: false,
            partitions: Vec::new(),
        };
        let configs = Configs::of(configs);
        Some(Topic { metadata, configs })
    }

    #[test]
    fn the_targets_config_says_whose_copy_it_is() {
        let (id, other) = (TopicId::random(), TopicId::random());
        let own = mirror_source("abc", id);
        for (source_id, marked, cut_over, expected) in [
            (Some(id), &*own, "false", "Mirrored"),
            (Some(id), &own, "true", "CutOver"),
            (Some(id), &own, "True", "CutOver"),
            (Some(id), "", "false", "Unmarked"),
            (Some(other), &own, "false", "created it again"),
            (Some(id), "abcd", "false", "another cluster"),
            (Some(id), "abcd", "true", "another cluster"),
            // The source has got its topic ids by an upgrade, or a broker of an earlier version has answered.
            (Some(id), "abc", "false", "Mirrored"),
            (Some(TopicId::NONE), &own, "false", "Mirrored"),
            (None, &own, "false", "the source has deleted it, or"),
            (None, &own, "true", "CutOver"),
            (None, "", "false", "None"),
        ] {
            let configs = [
                (MIRROR_SOURCE_CONFIG, marked),
                (MIRROR_CUT_OVER_CONFIG, cut_over),
            ];
            let source = source_id.and_then(|id| topic(id, &[]));
            let found = format!("{:?}", standing("abc", source, topic(other, &configs)));
            assert!(found.contains(expected), "{marked}, {cut_over}: {found}");
        }
    }
}
