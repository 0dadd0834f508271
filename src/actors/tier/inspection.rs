//! An operator's passes over all partitions: one checks their objects, and two erase what was removed.
//!
//! The broker that is asked takes a page of partitions, and their leaders do the work.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{LocalBoxFuture, join_all};
use futures_util::{StreamExt, stream};
use serde::{Deserialize, Serialize};

use super::archiver::{Add, Erase};
use super::board::Activity;
use super::errands::{Answered, Errand};
use super::{Result, TierError, Tiers, invalid, storage_error};
use klamm_engine::metadata::remote::RemoteCommand;
use klamm_engine::tier::{Chore, ObjectName, PointId, RestorePoint, Sweep};
use klamm_model::{BrokerId, ErrorCode, Offset, PartitionId, Refusal, TopicId};
use klamm_protocol::peer::Kind;
use klamm_remote::BucketError;

const PARTITIONS_PER_PAGE: usize = 2_000;
const PARTITIONS_AT_ONCE: usize = 32;
/// A rewrite begins again if an upload commits first.
const REWRITE_ATTEMPTS: usize = 20;

/// What is done with each partition.
#[derive(Clone, Copy, PartialEq, Serialize, Deserialize)]
pub enum Pass {
    /// Lists the folder, and starts the repair of what the latest manifest or the latest point lacks.
    Check,
    /// Replaces the objects that still have removed records.
    Rewrite,
    /// Deletes all points but the latest, and then all garbage and deleted topics, without any delay.
    Delete,
}

/// The result of one page.
pub struct Inspected {
    /// Each names its partition or broker.
    pub problems: Vec<String>,
    /// Where the next page begins.
    pub next: Option<PartitionId>,
}

#[derive(Serialize, Deserialize)]
pub struct Inspect {
    pass: Pass,
    /// Of the sender's metadata.
    version: u64,
    /// Each with its manifest in the latest point.
    partitions: Vec<(PartitionId, Option<(PointId, ObjectName)>)>,
}

impl Errand for Inspect {
    const KIND: Kind = Kind::INSPECT_OBJECTS;
    const TIMEOUT: Duration = Duration::from_secs(3_600);
    type Answer = Vec<String>;

    fn carry_out(self, tiers: &Tiers) -> LocalBoxFuture<'_, Answered<Vec<String>>> {
        Box::pin(async move {
            tiers.catch_up(self.version).await?;
            tiers.check_registered()?;
            // In a foreign bucket, all objects would seem to be missing.
            (tiers.check_bucket().await).map_err(|error| error.to_string())?;
            let borrowed = &BTreeSet::from_iter(tiers.image().restore_sources());
            let inspections = stream::iter(self.partitions).map(|(id, in_point)| async move {
                let problem = match self.pass {
                    Pass::Check => tiers.check(id, in_point).await.err(),
                    Pass::Rewrite => tiers.rewrite(id).await.err().map(reason),
                    Pass::Delete => tiers.delete_now(id, borrowed).await.err().map(reason),
                };
                Some(format!("{}: {}", tiers.image().name_of(id)?, problem?))
            });
            let problems = inspections.buffered(PARTITIONS_AT_ONCE);
            Ok(problems.filter_map(std::future::ready).collect().await)
        })
    }
}

impl Tiers {
    /// Does a pass over the page that begins with this partition, or over the first page.
    pub async fn inspect(
        self: &Arc<Self>,
        pass: Pass,
        from: Option<PartitionId>,
    ) -> Result<Inspected, Refusal> {
        self.on_own_thread(async move |tiers| {
            tiers.check_registered().map_err(storage_error)?;
            tiers.check_bucket().await?;
            let (mut point, mut problems) = (None, Vec::new());
            match pass {
                Pass::Check if tiers.backs_up() => match tiers.check_metadata().await {
                    Err(error) if error.is_damage() => {
                        problems.push(format!(
                            "the metadata are being backed up again, since {error}"
                        ));
                    }
                    checked => point = checked?,
                },
                Pass::Delete if from.is_none() => problems = tiers.erase_history().await?,
                _ => {}
            }
            let mut inspected = tiers.inspect_page(pass, from, point).await?;
            inspected.problems.splice(..0, problems);
            Ok(inspected)
        })
        .await
    }

    async fn inspect_page(
        &self,
        pass: Pass,
        from: Option<PartitionId>,
        point: Option<RestorePoint>,
    ) -> Result<Inspected> {
        let image = self.node.controller.current_image().await?;
        let logs = image.remote().logs().filter(|(id, _)| Some(*id) >= from);
        let mut leaders = logs.filter_map(|(id, _)| Some((id, image.partition(id)?.leader)));
        let mut by_leader = BTreeMap::<BrokerId, Vec<_>>::new();
        for (id, leader) in leaders.by_ref().take(PARTITIONS_PER_PAGE) {
            let in_point = (point.as_ref())
                .and_then(|point| Some((point.id, point.extents.get(&id)?.manifest?)));
            // Any node can list a folder.
            let is_free = leader == BrokerId::NONE && pass != Pass::Rewrite;
            let broker = if is_free {
                self.node.controller.node
            } else {
                leader
            };
            by_leader.entry(broker).or_default().push((id, in_point));
        }
        let offline = by_leader.remove(&BrokerId::NONE).into_iter().flatten();
        let offline = offline.filter_map(|(id, _)| image.name_of(id));
        let mut problems = Vec::from_iter(offline.map(|name| format!("{name}: it has no leader")));
        let version = image.version();
        let errands = by_leader.into_iter().map(|(broker, partitions)| {
            let errand = Inspect {
                pass,
                version,
                partitions,
            };
            self.ask(broker, errand)
        });
        for answer in join_all(errands).await {
            problems.extend(answer.unwrap_or_else(|reason| vec![reason]));
        }
        let next = leaders.next().map(|(id, _)| id);
        Ok(Inspected { problems, next })
    }

    /// The error is the text that the partition's status has too.
    async fn check(
        &self,
        id: PartitionId,
        in_point: Option<(PointId, ObjectName)>,
    ) -> Answered<()> {
        let latest = self
            .image()
            .remote()
            .log(id)
            .manifest
            .as_ref()
            .map(|manifest| manifest.name);
        for name in BTreeSet::from_iter(latest.into_iter().chain(in_point.map(|(_, name)| name))) {
            self.probe(id, name).await.map_err(reason)?;
        }
        let sweep = Sweep {
            partition: id,
            horizon: None,
            deletes_after: None,
        };
        let (activity, mut checked) = (Activity::Chore(Chore::Scrub(id)), self.scrub(sweep).await);
        if let (Ok(Some(listing)), Some((point, manifest))) = (&checked, in_point) {
            let opened = self.open(id, manifest).await;
            let intact =
                opened.and_then(|partition| Ok(partition.check_listing(Offset::ZERO, listing)?));
            let latest = self
                .image()
                .remote()
                .points
                .and_then(|points| points.latest);
            // An earlier point may have expired meanwhile.
            if let (Err(error), true) = (intact, latest == Some(point)) {
                if error.is_damage() {
                    _ = self.commit(RemoteCommand::SuspectBackup).await;
                }
                checked = Err(error);
            }
        }
        self.report(activity, &checked);
        checked.map(drop).map_err(|error| {
            self.archiver.notify(Add(Chore::Scrub(id)));
            activity.describe(&error)
        })
    }

    /// A listing can't tell whether a manifest is whole, and the cache hides its damage. So this reads it, and leaves a note.
    async fn probe(&self, id: PartitionId, manifest: ObjectName) -> Result<()> {
        let archive = &self.reader()?.archive;
        match archive
            .partition(&self.node.cluster, id)
            .read_manifest(manifest)
            .await
        {
            Err(error @ BucketError::Unavailable(_)) => Err(error.into()),
            Err(error) => Ok(archive.note_damage(&error).await?),
            Ok(_) => Ok(()),
        }
    }

    async fn rewrite(&self, id: PartitionId) -> Result<()> {
        let mut attempts = 0..REWRITE_ATTEMPTS;
        loop {
            let rewritten = self.archiver.command(Erase(id)).await;
            match rewritten.map_err(|_| storage_error("the archiver is restarting"))? {
                Err(refusal)
                    if refusal.code == ErrorCode::InvalidUpdateVersion
                        && attempts.next().is_some() => {}
                outcome => return Ok(outcome?),
            }
        }
    }

    async fn delete_now(&self, id: PartitionId, borrowed: &BTreeSet<TopicId>) -> Result<()> {
        let image = self.image();
        let (log, horizon) = (image.remote().log(id), image.remote().horizon(id));
        if log.is_suspect || borrowed.contains(&id.topic_id) {
            return Err(storage_error("a repair or a restore still needs its objects").into());
        }
        let sweep = Sweep {
            partition: id,
            horizon,
            deletes_after: None,
        };
        self.collect_garbage(&sweep).await.map(drop)
    }

    /// Lets all points but the latest expire, and purges the topics that it lacks. Returns those that have to stay.
    async fn erase_history(&self) -> Result<Vec<String>> {
        // This node's metadata may lack the point that the operator has just taken.
        self.node.controller.current_image().await?;
        let latest = self.check_metadata().await?;
        let latest = latest.ok_or_else(|| invalid("there is no restore point to keep"))?;
        self.expire_points(latest.id).await?;
        let (image, mut problems) = (self.node.controller.current_image().await?, Vec::new());
        let deleted = image.remote().deleted.values();
        for deleted in deleted.filter(|deleted| deleted.version <= latest.id.version) {
            let (topic, name) = (deleted.topic.id, &deleted.topic.name);
            if image.restore_sources().any(|source| source == topic) {
                problems.push(format!(
                    "a restore still needs the objects of the deleted topic {name}"
                ));
                continue;
            }
            self.purge(topic).await?;
            self.commit(RemoteCommand::Forget { topic }).await?;
        }
        Ok(problems)
    }
}

fn reason(error: TierError) -> String {
    Refusal::from(error).message
}
