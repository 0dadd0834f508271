//! The restore of all topics and settings into a new cluster, in several requests.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use super::Restoration;
use super::creation::Order;
use crate::tier::{Result, invalid};
use klamm_engine::metadata::change::Change;
use klamm_engine::metadata::delete_topics::TopicRef;
use klamm_engine::metadata::internal_topics::{InternalTopic, is_audit_topic};
use klamm_engine::metadata::{MetadataImage, Topic, TopicConfig};
use klamm_model::{
    OFFSETS_TOPIC, Offset, Refusal, RetentionLimits, SHARE_STATE_TOPIC, TRANSACTIONS_TOPIC,
    Timestamp,
};
use klamm_protocol::restore_backup::Response;
use klamm_remote::Wanted;

/// A request ends with the topic that reaches this number, so that its client can show progress.
const PARTITIONS_PER_REQUEST: usize = 500;
const SETTINGS_PER_CHANGE: usize = 500;
/// For the leaders of the new cluster's own topics.
const REPORT_WAIT: Duration = Duration::from_secs(60);
/// The original's audit events get this topic, if the new cluster already has its own.
const RESTORED_AUDIT_TOPIC: &str = "restored_klamm_audit";

impl Restoration<'_> {
    pub async fn of_cluster(mut self, image: &MetadataImage) -> Result<Response> {
        let source = self.backup.image.clone();
        let missing = self.missing_topics(image, &source)?;
        self.check_earlier_run(image)?;
        let earlier_gaps = self.earlier_gaps(image)?;
        self.remove_namesakes(image, &missing).await?;
        // The groups' offsets come last and alone, since they are lowered to the ends of all other topics.
        let has_offsets =
            |order: &Order<'_>| [OFFSETS_TOPIC, SHARE_STATE_TOPIC].contains(&&*order.new.name);
        let (last, others): (Vec<_>, Vec<_>) = missing.into_iter().partition(has_offsets);
        let (mut next, last) = if others.is_empty() {
            (last, others)
        } else {
            (others, last)
        };
        let (all, mut partitions) = (next.len() + last.len(), 0);
        next.retain(|order| {
            let is_next = partitions < PARTITIONS_PER_REQUEST;
            partitions += order.wanted.len();
            is_next
        });
        let (count, is_first) = (
            next.len(),
            !source.topics().any(|topic| image.topic(topic.id).is_some()),
        );
        // Their damage is better found before anything is created.
        next.extend(last.into_iter().filter(|_| is_first));
        let mut plans = self.plan(next).await?;
        plans.truncate(count);
        // First, so that no topic is ever without its ACLs. Only once, or what was deleted since would come back.
        if is_first {
            for commands in image
                .settings_to_restore(&source)
                .chunks(SETTINGS_PER_CHANGE)
            {
                let change = Change::RestoreSettings(commands.into());
                self.tiers.node.controller.change_one(change).await?;
            }
        }
        let mut response = self.create(plans).await?;
        response.remaining_topics = (all - count) as u64;
        response.gaps.extend(earlier_gaps);
        Ok(response)
    }

    /// Repeating a partial restore must not seem to complete it.
    fn earlier_gaps(&self, image: &MetadataImage) -> Result<Vec<String>, Refusal> {
        let restored = image
            .topics()
            .filter(|topic| self.backup.image.topic(topic.id).is_some());
        let ids = restored.flat_map(|topic| topic.partition_ids());
        let loans = ids.filter_map(|id| image.remote().log(id).loan.as_ref());
        match Vec::from_iter(loans.flat_map(|loan| loan.gaps.clone())) {
            gaps if gaps.is_empty() || self.request.partial => Ok(gaps),
            gaps => Err(invalid(format!(
                "this cluster was restored with --partial, and {}; to fill the gaps, \
                 start again with empty disks",
                gaps[0]
            ))),
        }
    }

    /// Repeating a restore with `--keep-expired` must not seem to bring back what has expired since the first run.
    fn check_earlier_run(&mut self, image: &MetadataImage) -> Result<(), Refusal> {
        let defaults = self.tiers.node.defaults.as_of(image, None);
        let restored = image.topics().filter(|topic| {
            self.request.keep_expired
                && self.backup.image.topic(topic.id).is_some_and(|original| {
                    InternalTopic::of(original.name.as_str(), original.id).is_none()
                })
        });
        for topic in restored {
            let (name, retention) = (&topic.name, TopicConfig::of(topic, &defaults).retention());
            let has_expired = |id| {
                let log = image.remote().log(id);
                (log.manifest.as_ref().zip(log.loan.as_ref())).is_some_and(|(manifest, loan)| {
                    let is_old = |(time, _)| retention.is_exceeded(Timestamp::now() - time, 0);
                    manifest.start > loan.offsets.start || manifest.oldest.is_some_and(is_old)
                })
            };
            if retention != RetentionLimits::default() {
                let fact = format!("{name} was restored without --keep-expired");
                if topic.partition_ids().any(has_expired) {
                    return Err(invalid(format!(
                        "{fact}: delete it, and use `klamm topic restore`"
                    )));
                }
                self.notes
                    .push(format!("{fact}, and has its own retention"));
            }
        }
        Ok(())
    }

    /// Fails if the cluster has topics of its own.
    fn missing_topics<'a>(
        &self,
        image: &MetadataImage,
        source: &'a MetadataImage,
    ) -> Result<Vec<Order<'a>>, Refusal> {
        let skipped = &self.request.skipped_topics;
        if self.backup.cluster == self.tiers.node.cluster {
            return Err(invalid(
                "a cluster can't be restored into itself: use a new cluster, \
                 or `klamm topic restore`",
            ));
        }
        if source.topic_count() == 0 && source.access().users().next().is_none() {
            let cluster = &self.backup.cluster;
            return Err(invalid(format!(
                "that backup of cluster {cluster} has no topics"
            )));
        }
        if let Some(name) = skipped
            .iter()
            .find(|name| source.topic_by_name(name).is_none())
        {
            return Err(invalid(format!("the backup has no topic {name:?} to skip")));
        }
        let is_foreign = |topic: &&Arc<Topic>| {
            source.topic(topic.id).is_none() && image.internal_topic(topic.name.as_str()).is_none()
        };
        if let Some(own) = image.topics().find(is_foreign) {
            return Err(invalid(format!(
                "this cluster isn't empty: delete its topic {}, or start again with empty disks",
                own.name
            )));
        }
        let missing = source.topics().filter(|topic| {
            let name = topic.name.as_str();
            let is_left_out =
                name == TRANSACTIONS_TOPIC || skipped.iter().any(|other| other == name);
            !is_left_out && image.topic(topic.id).is_none()
        });
        let orders = missing.map(|original| {
            let name = original.name.as_str();
            let is_taken = is_audit_topic(name, original.id) && image.topic_by_name(name).is_some();
            let name = if is_taken { RESTORED_AUDIT_TOPIC } else { name };
            Order {
                original,
                new: image.topic_like(original, name.into(), original.id),
                wanted: vec![Wanted::Uploaded; original.partitions.len()],
            }
        });
        Ok(orders.collect())
    }

    /// Deletes the empty internal topics that a mere look at the new cluster has created.
    async fn remove_namesakes(&self, image: &MetadataImage, orders: &[Order<'_>]) -> Result<()> {
        for own in orders
            .iter()
            .filter_map(|order| image.topic_by_name(&order.new.name))
        {
            let period = Instant::now()..Instant::now() + REPORT_WAIT;
            let backlogs = self.tiers.save(&[own.id], None, period).await.backlogs;
            let is_empty =
                |id| (backlogs.get(&id)).is_some_and(|backlog| backlog.offsets.end == Offset::ZERO);
            if !own.partition_ids().all(is_empty) {
                return Err(invalid(format!(
                    "clients have already written to this cluster's own {}: stop them, \
                     and delete that topic",
                    own.name
                ))
                .into());
            }
            let change = Change::DeleteTopics(vec![TopicRef::Confirmed(own.id)]);
            self.tiers.node.controller.change_one(change).await?;
        }
        Ok(())
    }
}
