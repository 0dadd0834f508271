//! The restore of one topic, into a cluster that is in use.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use super::Restoration;
use super::creation::Order;
use crate::tier::{Result, SavedTopics, invalid};
use klamm_engine::metadata::internal_topics::InternalTopic;
use klamm_engine::metadata::remote::LastOffsets;
use klamm_engine::metadata::{MetadataImage, Topic};
use klamm_model::{ErrorCode, Refusal, TopicId};
use klamm_protocol::restore_backup::Response;
use klamm_remote::Wanted;

/// For the last upload of a topic that is in use.
const UPLOAD_WAIT: Duration = Duration::from_secs(300);

/// The topic with this name or id, or else the one that was deleted last.
pub fn find_topic<'a>(image: &'a MetadataImage, wanted: &str) -> Option<&'a Arc<Topic>> {
    let is_wanted = |topic: &Topic| topic.name.as_str() == wanted || topic.id.to_string() == wanted;
    let deleted = image.remote().deleted.values();
    let deleted =
        (deleted.filter(|deleted| is_wanted(&deleted.topic))).max_by_key(|deleted| deleted.version);
    let live = image.topics().find(|topic| is_wanted(topic));
    live.or(deleted.map(|deleted| &deleted.topic))
}

impl Restoration<'_> {
    pub async fn of_topic(mut self, image: &MetadataImage, name: &str) -> Result<Response> {
        let (cluster, source) = (self.backup.cluster.clone(), self.backup.image.clone());
        // A point remembers topics that were deleted before it, but doesn't have their records.
        let is_there =
            |topic: &&Arc<Topic>| self.backup.point.is_none() || source.topic(topic.id).is_some();
        let original = find_topic(&source, name).filter(is_there).ok_or_else(|| {
            let backup = self
                .backup
                .point
                .as_ref()
                .map_or("the backup", |_| "that restore point");
            invalid(format!(
                "{backup} of cluster {cluster} has no topic {name:?}"
            ))
        })?;
        let new_name = (self.request.new_name.as_deref()).unwrap_or(original.name.as_str());
        let internal = InternalTopic::of(original.name.as_str(), original.id);
        if internal.or(InternalTopic::named(new_name)).is_some() {
            return Err(
                invalid("an internal topic is restored only with its whole cluster").into(),
            );
        }
        if !original.is_tiered()
            && !source.remote().has_backups()
            && !source.remote().keeps_backup()
        {
            return Err(
                invalid(format!("{} is neither tiered nor backed up", original.name)).into(),
            );
        }
        // Clients may have created it again right after its deletion.
        let namesakes = source
            .remote()
            .deleted
            .values()
            .map(|deleted| &deleted.topic);
        let namesakes =
            namesakes.filter(|topic| topic.name.as_str() == name && topic.id != original.id);
        self.notes.extend(namesakes.map(|topic| {
            format!(
                "a deleted topic had the same name; to restore that one, name it by its id {}",
                topic.id
            )
        }));
        if let Some(existing) = image.topic_by_name(new_name) {
            let state = match image.remote().log(existing.partition_id(0)).loan {
                Some(_) => "was restored already, and the brokers finish that by themselves",
                None => "exists",
            };
            let reason = format!(
                "the topic {new_name} {state}, so the restored one needs another name: add --as"
            );
            self.notes.insert(0, reason);
            return Err(Refusal::new(ErrorCode::TopicAlreadyExists, self.notes.join("; ")).into());
        }
        let wanted = self.wanted_offsets(&source, original).await?;
        let new = image.topic_like(original, new_name.into(), TopicId::random());
        let plans = self
            .plan(vec![Order {
                original,
                new,
                wanted,
            }])
            .await?;
        self.create(plans).await
    }

    /// For each partition. A topic that is in use here is uploaded first.
    async fn wanted_offsets(
        &mut self,
        source: &MetadataImage,
        topic: &Topic,
    ) -> Result<Vec<Wanted>> {
        let for_all = |wanted| vec![wanted; topic.partitions.len()];
        if let Some(deleted) = source.remote().deleted.get(&topic.id) {
            return Ok(match &deleted.offsets {
                LastOffsets::Known(all) => all.iter().cloned().map(Wanted::Exactly).collect(),
                LastOffsets::Unknown => for_all(Wanted::Unknown),
                LastOffsets::Unrecorded => {
                    self.notes.push(format!(
                        "{} may lack its last records: \
                         the cluster didn't yet note them when it was deleted",
                        topic.name
                    ));
                    for_all(Wanted::Uploaded)
                }
            });
        }
        if self.backup.point.is_some() || self.backup.cluster != self.tiers.node.cluster {
            return Ok(for_all(Wanted::Uploaded));
        }
        let now = Instant::now();
        let SavedTopics { backlogs, late, .. } = self
            .tiers
            .save(&[topic.id], None, now..now + UPLOAD_WAIT)
            .await;
        if !late.is_empty() {
            return Err(
                invalid(format!("{} is still being uploaded: try again", topic.name)).into(),
            );
        }
        self.backup.image = self.tiers.node.controller.current_image().await?;
        let wanted = topic.partition_ids().map(|id| match backlogs.get(&id) {
            Some(backlog) => Wanted::Exactly(backlog.offsets.clone()),
            None => Wanted::Unknown,
        });
        Ok(wanted.collect())
    }
}
