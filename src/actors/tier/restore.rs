//! Creates topics from a backup. Each new partition gets a manifest that borrows the original's objects, and its leader does the
//! rest: it copies those of a tiered topic, and downloads the others.
//!
//! A topic appears with all its pointers in one change, and a cluster's topics keep their ids. So a restore that is repeated
//! continues where it was.

use std::sync::Arc;

use futures_util::{StreamExt, TryStreamExt, stream};
use tokio::sync::{Semaphore, oneshot};

use super::{Result, Tiers};
use klamm_engine::metadata::change::{Change, Intent};
use klamm_engine::metadata::create_topics::NewTopic;
use klamm_engine::metadata::internal_topics::{InternalTopic, is_audit_topic};
use klamm_engine::metadata::restore::RestoredTopic;
use klamm_engine::metadata::{MetadataImage, Topic, TopicConfig};
use klamm_engine::tier::{ManifestSummary, ObjectKind, Purpose};
use klamm_model::{
    ErrorCode, OFFSETS_TOPIC, PartitionId, Refusal, RetentionLimits, SHARE_STATE_TOPIC,
    TRANSACTIONS_TOPIC, Timestamp, TopicId, plural,
};
use klamm_protocol::restore::{Request, Response};
use klamm_remote::{Backup, new_name};

/// A request ends with the topic that reaches this number, so that its client can show progress.
const PARTITIONS_PER_REQUEST: usize = 500;
const PARTITIONS_AT_ONCE: usize = 32;
const SETTINGS_PER_CHANGE: usize = 500;
/// The original's audit events get this topic, if the new cluster already has its own.
const RESTORED_AUDIT_TOPIC: &str = "restored_klamm_audit";

struct Restoration<'a> {
    tiers: &'a Tiers,
    backup: Backup,
    keeps_expired: bool,
    until: Option<Timestamp>,
    turns: Semaphore,
}

fn invalid(message: impl Into<String>) -> Refusal {
    Refusal::new(ErrorCode::InvalidRequest, message.into())
}

impl Tiers {
    /// Restores one topic, or the next part of a cluster. A slow store takes no threads from the caller's runtime.
    pub async fn restore(self: &Arc<Self>, request: Request) -> Result<Response, Refusal> {
        let (tiers, (sender, response)) = (self.clone(), oneshot::channel());
        let run = async move || _ = sender.send(Box::pin(tiers.restore_here(&request)).await);
        match &self.thread {
            Some(thread) => _ = thread.spawn_fn(|| drop(actix_rt::spawn(run()))),
            None => run().await,
        }
        response.await.map_err(|_| ErrorCode::BrokerNotAvailable)?
    }

    async fn restore_here(&self, request: &Request) -> Result<Response, Refusal> {
        let image = self.node.controller.current_image().await?;
        if let Some(broker) = image.brokers().find(|it| !image.remote().has_bucket(it.id)) {
            return Err(invalid(format!(
                "broker {} has no remote.url, or hasn't reached the bucket",
                broker.id
            )));
        }
        let restoration = Restoration {
            tiers: self,
            backup: self.find_backup(request, &image).await?,
            until: Some(request.until).filter(|it| *it != Timestamp::NONE),
            keeps_expired: request.keep_expired,
            turns: Semaphore::new(PARTITIONS_AT_ONCE),
        };
        Ok(match &request.topic {
            Some(name) => {
                restoration
                    .of_topic(&image, name, request.new_name.as_deref())
                    .await?
            }
            None => {
                restoration
                    .of_cluster(&image, &request.skipped_topics)
                    .await?
            }
        })
    }

    async fn find_backup(&self, request: &Request, image: &Arc<MetadataImage>) -> Result<Backup> {
        let (archive, own) = (&self.reader()?.archive, &self.node.cluster);
        let is_own = match &request.cluster_id {
            Some(id) => *id == own.0,
            None => request
                .topic
                .as_ref()
                .is_some_and(|it| find_topic(image, it).is_some()),
        };
        if is_own {
            return Ok(self.own_backup(image.clone()));
        }
        let mut others = archive.clusters().await?;
        others.retain(|it| it != own);
        let mut fitting = others
            .iter()
            .filter(|it| request.cluster_id.as_ref().is_none_or(|id| *id == it.0));
        if let (Some(cluster), None) = (fitting.next(), fitting.next()) {
            return Ok(archive.backup(cluster.clone()).await?);
        }
        let mut choices = Vec::new();
        for cluster in others {
            choices.push(match archive.backup(cluster.clone()).await {
                Ok(backup) => format!("{cluster} ({})", outline(&backup.image)),
                Err(_) => format!("{cluster} (unreadable)"),
            });
        }
        let unknown = String::from_iter(
            request
                .topic
                .iter()
                .map(|it| format!("this cluster has no backup of {it:?}, and ")),
        );
        Err(match choices.is_empty() {
            true => invalid(format!(
                "{unknown}the bucket has no backup of another cluster"
            )),
            false => invalid(format!(
                "{unknown}the original cluster must be named: the bucket has {}",
                choices.join(", ")
            )),
        }
        .into())
    }
}

/// Helps an operator to tell clusters apart.
fn outline(image: &MetadataImage) -> String {
    let topics = plural(image.topic_count(), "topic");
    let uploads = image.remote().logs().flat_map(|(_, it)| &it.manifest);
    let latest = uploads
        .map(|it| it.complete_at.0 / 1000)
        .max()
        .filter(|it| *it > 0);
    match latest.and_then(|it| jiff::Timestamp::from_second(it).ok()) {
        Some(time) => format!("{topics}, written until {time} or later"),
        None => topics,
    }
}

/// The topic with this name or id, or else the one that was deleted last.
fn find_topic<'a>(image: &'a MetadataImage, wanted: &str) -> Option<&'a Arc<Topic>> {
    let is_wanted = |it: &Topic| it.name.as_str() == wanted || it.id.to_string() == wanted;
    let deleted = image
        .remote()
        .deleted
        .values()
        .filter(|it| is_wanted(&it.topic))
        .max_by_key(|it| it.version);
    image
        .topics()
        .find(|it| is_wanted(it))
        .or(deleted.map(|it| &it.topic))
}

impl Restoration<'_> {
    async fn of_topic(
        &self,
        image: &MetadataImage,
        name: &str,
        new_name: Option<&str>,
    ) -> Result<Response> {
        let Backup {
            cluster,
            image: original,
            ..
        } = &self.backup;
        let topic = find_topic(original, name).ok_or_else(|| {
            invalid(format!(
                "the backup of cluster {cluster} has no topic {name:?}"
            ))
        })?;
        let new_name = new_name.unwrap_or(topic.name.as_str());
        if InternalTopic::of(topic.name.as_str(), topic.id)
            .or(InternalTopic::named(new_name))
            .is_some()
        {
            return Err(
                invalid("an internal topic is restored only with its whole cluster").into(),
            );
        }
        let remote = original.remote();
        if !topic.is_tiered() && !remote.has_backups() {
            return Err(invalid(format!("{} is neither tiered nor backed up", topic.name)).into());
        }
        // Clients may have created it again right after its deletion.
        let namesakes = remote
            .deleted
            .values()
            .filter(|it| it.topic.name.as_str() == name && it.topic.id != topic.id);
        let hints = namesakes.map(|it| {
            format!(
                "a deleted topic had the same name; to restore that one, name it by its id {}",
                it.topic.id
            )
        });
        if image.topic_by_name(new_name).is_some() {
            let reasons = Vec::from_iter(
                [format!(
                    "the topic {new_name} exists, so the restored one needs another name"
                )]
                .into_iter()
                .chain(hints),
            );
            return Err(Refusal::new(ErrorCode::TopicAlreadyExists, reasons.join("; ")).into());
        }
        let mut response = self
            .create(vec![(
                topic,
                image.topic_like(topic, new_name.into(), TopicId::random()),
            )])
            .await?;
        response.warnings.extend(hints);
        Ok(response)
    }

    async fn of_cluster(&self, image: &MetadataImage, skipped: &[String]) -> Result<Response> {
        let mut missing = self.missing_topics(image, skipped)?;
        self.check_earlier_run(image)?;
        // First, so that no topic is ever without its ACLs. Only once, or what was deleted since would come back.
        if !self
            .backup
            .image
            .topics()
            .any(|it| image.topic(it.id).is_some())
        {
            for commands in image
                .settings_to_restore(&self.backup.image)
                .chunks(SETTINGS_PER_CHANGE)
            {
                self.tiers
                    .node
                    .controller
                    .change_one(Change::RestoreSettings(commands.into()))
                    .await?;
            }
        }
        // The groups' offsets come last and alone, since they are lowered to the ends of all other topics.
        let has_offsets =
            |it: &Topic| [OFFSETS_TOPIC, SHARE_STATE_TOPIC].contains(&it.name.as_str());
        let is_last_part = missing.iter().all(|(it, _)| has_offsets(it));
        let (all, mut partitions) = (missing.len(), 0);
        missing.retain(|(it, _)| {
            let is_next = partitions < PARTITIONS_PER_REQUEST && (is_last_part || !has_offsets(it));
            partitions += if is_next { it.partitions.len() } else { 0 };
            is_next
        });
        let remaining_topics = (all - missing.len()) as u64;
        Ok(Response {
            remaining_topics,
            ..self.create(missing).await?
        })
    }

    /// Repeating a restore with `--keep-expired` must not seem to bring back what has expired since the first run.
    fn check_earlier_run(&self, image: &MetadataImage) -> Result<(), Refusal> {
        let defaults = self.tiers.node.defaults.as_of(image, None);
        let expires = |topic: &&Arc<Topic>| {
            let is_internal = self
                .backup
                .image
                .topic(topic.id)
                .is_none_or(|it| InternalTopic::of(it.name.as_str(), it.id).is_some());
            !is_internal
                && TopicConfig::of(topic, &defaults).retention() != RetentionLimits::default()
        };
        match image.topics().filter(|_| self.keeps_expired).find(expires) {
            Some(topic) => Err(invalid(format!(
                "{} was restored without --keep-expired: delete it, and use `klamm topic restore`",
                topic.name
            ))),
            None => Ok(()),
        }
    }

    /// Fails if the cluster has topics of its own.
    fn missing_topics(
        &self,
        image: &MetadataImage,
        skipped: &[String],
    ) -> Result<Vec<(&Arc<Topic>, NewTopic)>, Refusal> {
        let original = &self.backup.image;
        if self.backup.cluster == self.tiers.node.cluster {
            return Err(invalid("a cluster can't be restored into itself"));
        }
        if let Some(name) = skipped
            .iter()
            .find(|it| original.topic_by_name(it).is_none())
        {
            return Err(invalid(format!("the backup has no topic {name:?} to skip")));
        }
        let is_foreign = |it: &&Arc<Topic>| {
            original.topic(it.id).is_none() && image.internal_topic(it.name.as_str()).is_none()
        };
        if let Some(own) = image.topics().find(is_foreign) {
            return Err(invalid(format!(
                "this cluster isn't empty: it has the topic {}",
                own.name
            )));
        }
        let mut missing = Vec::new();
        for topic in original.topics().filter(|it| image.topic(it.id).is_none()) {
            let name = match topic.name.as_str() {
                name if name == TRANSACTIONS_TOPIC || skipped.iter().any(|it| it == name) => {
                    continue;
                }
                name if image.topic_by_name(name).is_none() => name,
                name if is_audit_topic(name, topic.id) => RESTORED_AUDIT_TOPIC,
                name => {
                    return Err(invalid(format!(
                        "clients have already made this cluster create {name}: stop them, and delete that topic"
                    )));
                }
            };
            missing.push((topic, image.topic_like(topic, name.into(), topic.id)));
        }
        Ok(missing)
    }

    async fn create(&self, topics: Vec<(&Arc<Topic>, NewTopic)>) -> Result<Response> {
        let mut response = Response {
            cluster_id: self.backup.cluster.0.clone(),
            topics: topics.iter().map(|it| it.1.name.clone()).collect(),
            newest_timestamp: Timestamp::NONE,
            ..Response::default()
        };
        let created = stream::iter(topics).map(|(original, new)| async move {
            let explain = |refusal: Refusal| {
                Refusal::new(
                    refusal.code,
                    format!("can't restore {}: {}", original.name, refusal.message),
                )
            };
            self.create_topic(original, new)
                .await
                .map(|it| (original, it))
                .map_err(|it| explain(it.into()))
        });
        // The others finish after a failure, so that they leave no manifests without a topic.
        let results: Vec<_> = created.buffer_unordered(PARTITIONS_AT_ONCE).collect().await;
        for result in results {
            let (original, restored) = result?;
            response.warnings.extend(self.warnings(original, &restored));
            if InternalTopic::named(&restored.topic.name).is_none() {
                let newest = restored
                    .manifests
                    .iter()
                    .flatten()
                    .filter_map(|it| it.newest);
                response.newest_timestamp = newest.fold(response.newest_timestamp, Ord::max);
            }
        }
        Ok(response)
    }

    fn warnings(
        &self,
        original: &Topic,
        RestoredTopic {
            topic: new,
            manifests,
        }: &RestoredTopic,
    ) -> Vec<String> {
        let (image, name, mut warnings) = (self.tiers.image(), &new.name, Vec::new());
        let Some(created) = image
            .topic(new.id)
            .filter(|_| InternalTopic::named(name).is_none())
        else {
            return warnings;
        };
        let config = TopicConfig::of(created, &self.tiers.node.defaults.as_of(&image, None));
        if let empty @ 1.. = manifests.iter().filter(|it| it.is_none()).count() {
            warnings.push(format!(
                "{name} has {} with nothing in the bucket: never written, or not uploaded in time",
                plural(empty, "partition")
            ));
        }
        let mut oldest = manifests.iter().flatten().filter_map(|it| it.oldest);
        if config.cleanup_policy.deletes()
            && oldest.any(|(time, _)| {
                config
                    .retention_ms
                    .is_some_and(|ms| Timestamp::now() - time > ms)
            })
        {
            warnings.push(format!(
                "{name} has records beyond its retention.ms, which will be deleted: to keep \
                 them, delete it and run `klamm topic restore {} --cluster {} --keep-expired`",
                original.id, self.backup.cluster
            ));
        }
        if self.cut_of(original).is_some() && config.cleanup_policy.compacts() {
            warnings.push(format!(
                "{name} is compacted: a key that has changed since that time may be missing"
            ));
        }
        if original
            .partition(0)
            .is_some_and(|it| it.target_replicas().len() > new.replication_factor as usize)
        {
            warnings.push(format!(
                "{name} has fewer replicas than before, since this cluster has fewer brokers"
            ));
        }
        warnings
    }

    /// The state in internal topics isn't cut, since compaction may have removed what it was.
    fn cut_of(&self, topic: &Topic) -> Option<Timestamp> {
        self.until
            .filter(|_| InternalTopic::of(topic.name.as_str(), topic.id).is_none())
    }

    async fn create_topic(&self, original: &Topic, mut topic: NewTopic) -> Result<RestoredTopic> {
        if InternalTopic::of(original.name.as_str(), original.id).is_none() {
            let defaults = self.tiers.node.defaults.as_of(&self.tiers.image(), None);
            topic.keep_inherited(&self.backup.topic_defaults, &defaults);
            if self.keeps_expired {
                topic.keep_forever();
            }
        }
        let (controller, topic_id) = (&self.tiers.node.controller, topic.id);
        let mut restored = RestoredTopic {
            topic,
            manifests: Vec::new(),
        };
        for decided in controller
            .change(Change::RestoreTopic(restored.clone()), Intent::ValidateOnly)
            .await?
        {
            decided?;
        }
        let manifests = stream::iter(0..restored.topic.partitions).map(|partition| {
            self.borrow(
                original,
                PartitionId {
                    topic_id,
                    partition,
                },
            )
        });
        restored.manifests = manifests.buffered(PARTITIONS_AT_ONCE).try_collect().await?;
        controller
            .change_one(Change::RestoreTopic(restored.clone()))
            .await?;
        Ok(restored)
    }

    /// Writes a new partition's first manifest.
    async fn borrow(&self, topic: &Topic, new: PartitionId) -> Result<Option<ManifestSummary>> {
        let (_turn, reader, id) = (
            self.turns.acquire().await,
            self.tiers.reader()?,
            topic.partition_id(new.partition),
        );
        let Some(original) = self.backup.partition(reader, id).await? else {
            return Ok(None);
        };
        let mut manifest = self
            .backup
            .restored(id, &original, self.cut_of(topic))
            .await?;
        manifest.purpose = if topic.is_tiered() {
            Purpose::Tier
        } else {
            Purpose::Backup
        };
        let last_epoch = topic
            .partition(new.partition)
            .iter()
            .fold(original.name.epoch, |epoch, it| epoch.max(it.leader_epoch));
        let name = new_name(
            original.name.sequence + 1,
            last_epoch.next(),
            ObjectKind::Manifest,
        );
        reader
            .archive
            .partition(&self.tiers.node.cluster, new)
            .write_manifest(name, &mut manifest)
            .await?;
        Ok(Some(manifest.summary(name)))
    }
}
