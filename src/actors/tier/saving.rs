//! Uploads records before they are deleted, so that they can be restored. [`Backlog`] decides how long that may take.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{LocalBoxFuture, join_all};
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};

use super::archiver::Add;
use super::errands::{Answered, Errand};
use super::{Result, Tiers, storage_error};
use crate::partition::PartitionHandle;
use crate::status::State;
use klamm_engine::metadata::VERSION_OF_RESTORE_POINTS;
use klamm_engine::metadata::internal_topics::InternalTopic;
use klamm_engine::metadata::remote::RemoteCommand;
use klamm_engine::tier::{Backlog, Chore, SAVE_GRACE_MS, Uploads};
use klamm_model::{Backoff, BrokerId, Offset, PartitionId, Refusal, TopicId};
use klamm_protocol::peer::Kind;

const POLLS: Backoff = Backoff::new(Duration::from_millis(5), Duration::from_millis(100));
/// A request waits at least this long, whatever its own timeout is.
const WAIT_MIN: Duration = Duration::from_secs(10);
/// For how long a topic refuses writes after its last upload, in which time it has to be deleted.
const REFUSAL_MS: i64 = 5_000;

pub type Backlogs = BTreeMap<PartitionId, Backlog>;

/// Asks for the uploads of these topics' stable records, and reports the backlogs of the partitions that the node leads.
#[derive(Clone, Serialize, Deserialize)]
pub struct Save {
    topics: Vec<TopicId>,
    /// For how long their leaders refuse writes from now on, if that is to change.
    refusal_ms: Option<i64>,
}

/// Topics that are uploaded as far as possible.
pub struct SavedTopics {
    /// Those whose uploads have taken too long.
    pub late: BTreeSet<TopicId>,
    topics: Vec<TopicId>,
    pub(super) backlogs: Backlogs,
    /// When the leaders were last asked.
    asked_at: Instant,
}

impl Errand for Save {
    const KIND: Kind = Kind::SAVE_TOPICS;
    const TIMEOUT: Duration = Duration::from_secs(2);
    type Answer = Vec<(PartitionId, Backlog)>;

    fn carry_out(self, tiers: &Tiers) -> LocalBoxFuture<'_, Answered<Self::Answer>> {
        let (image, directory) = (tiers.image(), tiers.node.partitions.current());
        let topics = self.topics.iter().filter_map(|id| image.topic(*id));
        let topics = topics.filter_map(|topic| directory.topic_of(&image, topic.name.as_str()));
        let led = Vec::from_iter(topics.flat_map(|topic| tiers.led(&image, topic)).cloned());
        Box::pin(async move {
            let report = async |replica: &PartitionHandle| {
                if let Some(ms) = self.refusal_ms {
                    replica.gauges().demands.refuse_writes_for(ms);
                    // Its answer follows any append that it has already admitted.
                    if replica.status().state() != State::Sleeping {
                        replica.log_end().await.ok()?;
                    }
                }
                Some((replica.id(), tiers.save_partition(replica).await?))
            };
            let reports = join_all(led.iter().map(&report)).await;
            Ok(reports.into_iter().flatten().collect())
        })
    }
}

/// Not REQUEST_TIMED_OUT, by which librdkafka understands that the deletion is under way.
pub fn still_uploading() -> Refusal {
    storage_error(
        "the records are still being uploaded to the bucket, so they weren't deleted: try again",
    )
}

impl Tiers {
    /// Starts the upload of a leader's stable records.
    async fn save_partition(&self, replica: &PartitionHandle) -> Option<Backlog> {
        let (image, id) = (self.image(), replica.id());
        let name = image.topic(id.topic_id)?.name.as_str();
        let tier = self
            .node
            .partitions
            .current()
            .topic_of(&image, name)?
            .config
            .tier;
        let remote = image.remote().log(id);
        let local = replica.gauges().local_log(remote.end());
        let is_on = self.reader.is_some() && tier.map_or(self.backs_up(), |tier| tier.is_copied);
        let uploads = match self.board.failing_for(id) {
            _ if !is_on => Uploads::Off,
            Some(time) => Uploads::FailingFor(time.as_millis() as i64),
            None => Uploads::Working,
        };
        if uploads != Uploads::Off && remote.end() < local.end {
            replica.gauges().demands.want_uploaded(local.stable_end);
            self.archiver.notify(Add(Chore::Transfer(id)));
            if local.stable_end < local.end {
                // It also makes the leader sync.
                _ = replica.log_end().await;
            }
        }
        let manifest_start = remote.manifest.as_ref().map(|manifest| manifest.start);
        let start = remote
            .log_start(local.start)
            .max(manifest_start.unwrap_or_default());
        let restored_end = (image.remote().log_to_reach(id, self.node.controller.node)).end();
        Some(Backlog {
            epoch: image.partition(id)?.leader_epoch,
            offsets: start..local.end.max(restored_end).max(start),
            stable_end: local.stable_end,
            saved_end: remote.saved_end(),
            uploads,
        })
    }

    /// Starts the upload of a leader's records below this offset, or of all for -1, if the backup lacks any. Returns their end.
    pub fn begin_saving(&self, replica: &PartitionHandle, before: Offset) -> Option<Offset> {
        let (image, id, gauges) = (self.image(), replica.id(), replica.gauges());
        let is_leader = image.partition(id)?.leader == self.node.controller.node;
        let remote = image.remote().log(id);
        let local = gauges.local_log(remote.end());
        let goal = if before == Offset::NONE {
            local.end
        } else {
            before
        };
        let is_lacking = remote.saved_end().max(local.start) < goal && goal <= local.end;
        (self.backs_up() && is_leader && is_lacking).then(|| {
            gauges.demands.want_uploaded(local.stable_end);
            self.archiver.notify(Add(Chore::Transfer(id)));
            goal
        })
    }

    /// The same, and waits for it. Returns the offset to delete by, which spares the records that have arrived meanwhile.
    pub(super) async fn save_records(
        &self,
        replica: &PartitionHandle,
        before: Offset,
        deadline: Instant,
    ) -> Result<Offset, Refusal> {
        let (began, mut polls) = (Instant::now(), POLLS);
        let Some(goal) = self.begin_saving(replica, before) else {
            return Ok(before);
        };
        while let Some(backlog) = self.save_partition(replica).await {
            if !backlog.is_worth_waiting(goal, began.elapsed().as_millis() as i64) {
                break;
            }
            if Instant::now() > deadline.max(began + WAIT_MIN) {
                return Err(still_uploading());
            }
            sleep(polls.next_delay()).await;
        }
        let is_pinned = before == Offset::NONE && goal <= replica.gauges().high_watermark();
        Ok(if is_pinned { goal } else { before })
    }

    /// Uploads these topics for the last time. [`Self::finish_deletion`] must follow. `None` if no bucket keeps any of them.
    pub async fn prepare_deletion(
        self: &Arc<Self>,
        mut topics: Vec<TopicId>,
        deadline: Instant,
    ) -> Result<Option<SavedTopics>, Refusal> {
        let image = self.image();
        topics.retain(|id| {
            image.topic(*id).is_some_and(|topic| {
                (topic.is_tiered() || image.remote().has_backups())
                    && InternalTopic::of(topic.name.as_str(), topic.id).is_none()
            })
        });
        if topics.is_empty() || self.reader.is_none() || !image.takes_points() {
            return Ok(None);
        }
        let deadline = deadline.max(Instant::now() + WAIT_MIN);
        self.on_own_thread(async move |tiers| {
            // Most records are uploaded while the topics are still in use.
            let (began, refusal) = (Instant::now(), Some(REFUSAL_MS));
            let late = tiers.save(&topics, None, began..deadline).await.late;
            topics.retain(|id| !late.contains(id));
            let deadline = deadline.max(Instant::now() + Duration::from_millis(REFUSAL_MS as u64));
            let mut saved = tiers.save(&topics, refusal, began..deadline).await;
            saved.late.extend(late);
            Ok(Some(saved))
        })
        .await
    }

    /// Notes the last offsets of the topics that are deleted now, and lets the others accept writes again.
    pub async fn finish_deletion(self: &Arc<Self>, saved: SavedTopics) {
        let is_in_time = saved.asked_at.elapsed() < Duration::from_millis(REFUSAL_MS as u64);
        let finished = self.on_own_thread(async move |tiers| {
            let (image, mut survivors) = (tiers.image(), saved.topics.clone());
            survivors.retain(|id| image.topic(*id).is_some());
            tiers.report_backlogs(&survivors, Some(0)).await;
            let is_recorded = is_in_time && image.metadata_version() >= VERSION_OF_RESTORE_POINTS;
            let deleted = saved.topics.iter().filter(|_| is_recorded);
            for deleted in deleted.filter_map(|id| image.remote().deleted.get(id)) {
                let offsets = deleted
                    .topic
                    .partitions
                    .numbered()
                    .map(|(number, partition)| {
                        let backlog = saved.backlogs.get(&deleted.topic.partition_id(number))?;
                        (backlog.epoch == partition.leader_epoch).then(|| backlog.offsets.clone())
                    });
                if let Some(offsets) = offsets.collect() {
                    let topic = deleted.topic.id;
                    (tiers.commit(RemoteCommand::NoteOffsets { topic, offsets })).await?;
                }
            }
            Ok(())
        });
        if let Err(refusal) = finished.await {
            log::warn!("a deleted topic can only be restored with --partial: {refusal}");
        }
    }

    /// Waits for the uploads of what the leaders have now.
    pub(super) async fn save(
        &self,
        topics: &[TopicId],
        refusal_ms: Option<i64>,
        period: Range<Instant>,
    ) -> SavedTopics {
        let (mut goals, mut polls) = (Backlogs::new(), POLLS);
        loop {
            let asked_at = Instant::now();
            let backlogs = self.report_backlogs(topics, refusal_ms).await;
            for (id, backlog) in &backlogs {
                if refusal_ms.is_some() || !goals.contains_key(id) {
                    goals.insert(*id, backlog.clone());
                }
            }
            let (image, waited_ms) = (self.image(), period.start.elapsed().as_millis() as i64);
            let is_awaited = |id| match backlogs.get(&id) {
                Some(backlog) => backlog.is_worth_waiting(goals[&id].offsets.end, waited_ms),
                None => waited_ms < SAVE_GRACE_MS,
            };
            let existing = topics.iter().filter_map(|id| image.topic(*id));
            let awaited = existing.filter(|topic| topic.partition_ids().any(is_awaited));
            let late = BTreeSet::from_iter(awaited.map(|topic| topic.id));
            if late.is_empty() || asked_at > period.end {
                goals.retain(|id, _| backlogs.contains_key(id));
                return SavedTopics {
                    late,
                    topics: topics.to_vec(),
                    backlogs: goals,
                    asked_at,
                };
            }
            sleep(polls.next_delay()).await;
        }
    }

    /// Leaves out the partitions whose leaders don't answer.
    async fn report_backlogs(&self, topics: &[TopicId], refusal_ms: Option<i64>) -> Backlogs {
        let image = self.image();
        let existing = topics.iter().filter_map(|id| image.topic(*id));
        let partitions = existing.flat_map(|topic| topic.partitions.numbered());
        let mut leaders = BTreeSet::from_iter(partitions.map(|(_, partition)| partition.leader));
        leaders.remove(&BrokerId::NONE);
        let topics = topics.to_vec();
        let answers = self.ask_all(&leaders, Save { topics, refusal_ms }).await;
        let reports = answers.into_iter().flatten().flatten();
        let epoch = |id| image.partition(id).map(|partition| partition.leader_epoch);
        Backlogs::from_iter(reports.filter(|(id, backlog)| epoch(*id) == Some(backlog.epoch)))
    }
}
