//! The active controller's work on restore points: it takes them, lists them, and lets them expire (ADR 0064).

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::future::try_join_all;

use super::cut::{CutStep, Progress, Step};
use super::{Result, TierError, Tiers};
use klamm_engine::metadata::MetadataImage;
use klamm_engine::metadata::remote::RemoteCommand;
use klamm_engine::tier::{
    Extents, KeptPoints, Obstacle, Phase, PointId, RestorePoint, is_backed_up,
};
use klamm_model::{Backoff, BrokerId, PartitionId, Timestamp, plural};
use klamm_remote::Backup;

/// For how long commits are held at most. A machine that is too busy for the first attempt gets a second.
const HOLDS_MS: [i64; 2] = [250, 2_000];
const POLLS: Backoff = Backoff::new(Duration::from_millis(10), Duration::from_millis(250));
/// Then a cut begins again, which lets compaction move on. It is the longest timeout of a transaction, by default.
pub const POINT_PATIENCE: Duration = Duration::from_secs(15 * 60);
const MANIFESTS_PER_COMMIT: usize = 1_000;

/// One attempt at a point.
struct Attempt<'a> {
    tiers: &'a Tiers,
    number: u64,
    leaders: BTreeSet<BrokerId>,
}

/// Why an attempt has failed.
struct Setback {
    error: TierError,
    /// Whether a longer hold may help.
    is_hold: bool,
}

impl From<TierError> for Setback {
    fn from(error: TierError) -> Setback {
        let is_hold = false;
        Setback { error, is_hold }
    }
}

fn delayed(image: &MetadataImage, id: PartitionId, reason: impl ToString) -> String {
    let name = image.name_of(id).map(|name| name.to_string());
    format!("{} {}", name.unwrap_or_default(), reason.to_string())
}

impl Tiers {
    /// Returns `None` if the point would repeat the previous one. Then it has made no request to the store.
    pub(super) async fn take_point(
        &self,
        previous: Option<Arc<RestorePoint>>,
    ) -> Result<Option<Arc<RestorePoint>>> {
        self.board.begin_point();
        let before = self.node.controller.current_image().await?;
        let mut holds = HOLDS_MS.into_iter().peekable();
        let point = loop {
            // Each has its own number, so that a late step of one can't disturb the next.
            let attempt = Attempt::of(self, &before)?;
            match attempt.cut(&before, holds.next().unwrap_or(0)).await {
                Ok(point) => break point,
                Err(Setback { error, is_hold }) => {
                    _ = attempt.take_step(Step::Abandon).await;
                    if !is_hold || holds.peek().is_none() {
                        return Err(error);
                    }
                }
            }
        };
        if previous.is_some_and(|previous| point.repeats(&previous)) {
            return Ok(None);
        }
        self.write_point(&point).await?;
        Ok(Some(Arc::new(point)))
    }

    async fn write_point(&self, point: &RestorePoint) -> Result<()> {
        let folder = self.reader()?.archive.points(&self.node.cluster);
        let backup = Backup {
            point: Some((point.id, point.extents.clone())),
            ..self.own_backup(point.image.clone())
        };
        self.claim_bucket().await?;
        folder.write_backup(point.id.name(), &backup).await?;
        // After a lost mount, it may have gone elsewhere.
        self.check_bucket().await?;
        // A history that the operator has given up may have left points with later versions.
        let listing = folder.list().await?;
        let version = self.node.controller.current_image().await?.version();
        if listing.names().any(|name| name.sequence > version) {
            let is_abandoned = |name| listing.names().any(|listed| listed == name);
            (folder.sweep(|name| name.sequence > version && is_abandoned(name))).await?;
        }
        Ok(self.commit(RemoteCommand::AddPoint(point.id)).await?)
    }

    pub(super) async fn list_points(&self) -> Result<KeptPoints> {
        let committed = self
            .image()
            .remote()
            .points
            .and_then(|points| points.latest);
        let mut ids = (self.reader()?.archive.point_ids(&self.node.cluster)).await?;
        ids.retain(|id| Some(*id) < committed);
        ids.extend(committed);
        let latest = match self.check_metadata().await {
            Err(error) if error.is_damage() => {
                log::error!("the backup of the metadata is written again, since {error}");
                None
            }
            checked => checked?,
        };
        let latest = latest.filter(|latest| Some(latest.id) == committed);
        Ok(KeptPoints {
            ids,
            latest: latest.map(Arc::new),
        })
    }

    /// Reads the last snapshot, and returns the latest point. If either is damaged, both are replaced.
    pub(super) async fn check_metadata(&self) -> Result<Option<RestorePoint>> {
        let (archive, cluster) = (&self.reader()?.archive, &self.node.cluster);
        let names = |image: Arc<MetadataImage>| {
            let remote = image.remote();
            let snapshot = remote.snapshot.map(|snapshot| snapshot.name);
            (snapshot, remote.points.and_then(|points| points.trusted()))
        };
        loop {
            let (snapshot, point) = names(self.image());
            let read = async {
                if let Some(name) = snapshot {
                    archive
                        .snapshots(cluster)
                        .read_backup(cluster, name)
                        .await?;
                }
                Ok::<_, TierError>(match point {
                    Some(id) => archive.point(cluster, id).await?.into_point(),
                    None => None,
                })
            };
            let read = read.await;
            if !read.as_ref().is_err_and(TierError::is_damage) {
                return read;
            }
            // Otherwise they may have been deleted as garbage.
            if names(self.image()) == (snapshot, point) {
                self.commit(match self.image().remote().points {
                    Some(_) => RemoteCommand::SuspectBackup,
                    None => RemoteCommand::ForgetSnapshot,
                })
                .await?;
                return read;
            }
        }
    }

    /// Deletes the points before this one. They go first, so that each point in the bucket has its objects.
    pub(super) async fn expire_points(&self, oldest: PointId) -> Result<()> {
        let (archive, cluster) = (&self.reader()?.archive, &self.node.cluster);
        let extents = match archive
            .point(cluster, oldest)
            .await
            .map_err(TierError::from)
        {
            // The objects then stay until the next point is the oldest.
            Err(error) if error.is_damage() => None,
            read => read?.point.map(|(_, extents)| extents),
        };
        let folder = archive.points(cluster);
        let (_, expired) = (folder.sort_out(|name| name.sequence < oldest.version)).await?;
        if !expired.is_empty() {
            self.claim_for_deletion(None).await?;
            folder.delete_garbage(expired).await?;
        }
        let image = self.image();
        let (remote, extents) = (image.remote(), extents.iter().flat_map(|all| all.iter()));
        let manifests = extents.filter_map(|(id, extent)| Some((*id, extent.manifest?)));
        let mut manifests =
            Vec::from_iter(manifests.filter(|(id, name)| remote.log(*id).kept_from < Some(*name)));
        while manifests.len() > MANIFESTS_PER_COMMIT {
            self.commit(RemoteCommand::KeepPoints {
                oldest: remote.points.map_or(0, |points| points.oldest),
                manifests: manifests.split_off(manifests.len() - MANIFESTS_PER_COMMIT),
            })
            .await?;
        }
        let oldest = oldest.version;
        Ok((self.commit(RemoteCommand::KeepPoints { oldest, manifests })).await?)
    }
}

/// A node's answers count only if nobody else has led its partitions meanwhile, and the point must not have a change
/// from after its time.
fn check_unchanged(before: &MetadataImage, after: &MetadataImage) -> Result<()> {
    let epoch =
        |image: &MetadataImage, id| image.partition(id).map(|partition| partition.leader_epoch);
    let mut ids = after.partition_ids();
    match ids.find(|id| epoch(before, *id) != epoch(after, *id)) {
        Some(id) => Err(TierError::Delayed(delayed(after, id, "has a new leader"))),
        None if before.restores_like(after) => Ok(()),
        None => Err(TierError::Delayed(
            "a topic or a setting has just changed".into(),
        )),
    }
}

impl Attempt<'_> {
    fn of<'a>(tiers: &'a Tiers, image: &MetadataImage) -> Result<Attempt<'a>> {
        let mut leaders = BTreeSet::new();
        for id in image.partition_ids() {
            match image.partition(id).map(|partition| partition.leader) {
                Some(BrokerId::NONE) | None => {
                    return Err(TierError::Delayed(delayed(image, id, "has no leader")));
                }
                Some(leader) => leaders.insert(leader),
            };
        }
        Ok(Attempt {
            tiers,
            number: fastrand::u64(..),
            leaders,
        })
    }

    async fn cut(&self, before: &MetadataImage, hold_ms: i64) -> Result<RestorePoint, Setback> {
        let version = before.version();
        self.take_step(Step::Prepare { version }).await?;
        let at = self.note_ends(hold_ms).await;
        let at = at.map_err(|error| Setback {
            error,
            is_hold: true,
        })?;
        let image = self.tiers.node.controller.current_image().await;
        let image = image.map_err(TierError::from)?;
        check_unchanged(before, &image)?;
        let version = image.version();
        Ok(RestorePoint {
            id: PointId { version, at },
            extents: Arc::new(self.await_uploads(&image).await?),
            image,
        })
    }

    /// Returns when all nodes have answered, also after an error.
    async fn take_step(&self, step: Step) -> Result<()> {
        let number = self.number;
        let answers = self.tiers.ask_all(&self.leaders, CutStep { number, step });
        let failure = answers.await.into_iter().find_map(Result::err);
        failure.map_or(Ok(()), |reason| Err(TierError::Delayed(reason)))
    }

    /// Returns the time of the cut.
    async fn note_ends(&self, ms: i64) -> Result<Timestamp> {
        let (at, began) = (Timestamp::now(), Instant::now());
        let noted = async {
            self.take_step(Step::Hold { ms }).await?;
            for phase in Phase::ALL {
                self.take_step(Step::Note(phase)).await?;
            }
            Ok(at)
        };
        let (noted, released) = (noted.await, self.take_step(Step::Release).await);
        log::debug!(
            "a restore point has held commits for {} µs",
            began.elapsed().as_micros()
        );
        noted.and_then(|at| released.map(|()| at))
    }

    async fn await_uploads(&self, image: &MetadataImage) -> Result<Extents> {
        let parts = self
            .leaders
            .iter()
            .map(|broker| self.collect(*broker, image));
        let mut all = Extents::from_iter(try_join_all(parts).await?.into_iter().flatten());
        all.retain(|id, _| image.partition(*id).is_some());
        let topics = image
            .topics()
            .filter(|topic| is_backed_up(topic.name.as_str()));
        match (topics.flat_map(|topic| topic.partition_ids())).find(|id| !all.contains_key(id)) {
            Some(id) => Err(TierError::Delayed(delayed(image, id, "isn't ready"))),
            None => Ok(all),
        }
    }

    async fn collect(&self, broker: BrokerId, image: &MetadataImage) -> Result<Extents> {
        let (began, controller) = (Instant::now(), &self.tiers.node.controller);
        let (number, mut polls, mut extents) = (self.number, POLLS, Extents::new());
        loop {
            let step = Step::Collect {
                skip: extents.len(),
            };
            let answer = self.tiers.ask(broker, CutStep { number, step }).await;
            let (id, obstacle, count) = match answer.map_err(TierError::Delayed)? {
                Progress::Pending(id, obstacle, count) => (id, obstacle, count),
                Progress::Uploaded(page) if !page.is_empty() => {
                    extents.extend(page);
                    continue;
                }
                Progress::Uploaded(_) | Progress::Done => return Ok(extents),
            };
            let reason = match obstacle {
                Obstacle::Uploading => format!(
                    "broker {broker} is uploading {}",
                    plural(count, "partition")
                ),
                _ => delayed(image, id, obstacle),
            };
            let is_deposed = controller.active_broker() != controller.node;
            if obstacle.is_final() || is_deposed || began.elapsed() > POINT_PATIENCE {
                return Err(TierError::Delayed(reason));
            }
            self.tiers
                .board
                .delay_point(reason, obstacle == Obstacle::Uploading);
            tokio::time::sleep(polls.next_delay()).await;
        }
    }
}
