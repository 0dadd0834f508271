//! Chooses what to restore from: a cluster in the bucket, and one of its restore points or its latest uploads.

use std::sync::Arc;

use super::given;
use super::topic::find_topic;
use crate::tier::{Result, TierError, Tiers, invalid};
use klamm_engine::metadata::MetadataImage;
use klamm_engine::tier::PointId;
use klamm_model::{ClusterId, Refusal, Timestamp, plural};
use klamm_protocol::restore_backup::Request;
use klamm_remote::{Archive, Backup};

const INCONSISTENT: &str = "this is no restore point, so it isn't consistent: each partition ends at its own last upload, transactions may be split, \
    and offsets may be ahead of or behind the records";

/// As `klamm backup list` shows it.
fn shown(time: Timestamp) -> String {
    jiff::Timestamp::from_millisecond(time.0).map_or(time.to_string(), |time| format!("{time:.3}"))
}

impl Tiers {
    /// The restore points of one cluster, or of all in the bucket.
    pub async fn restore_points(
        self: &Arc<Self>,
        cluster: Option<ClusterId>,
    ) -> Result<Vec<(ClusterId, Vec<PointId>)>, Refusal> {
        self.on_own_thread(async move |tiers| {
            let archive = &tiers.reader()?.archive;
            let mut clusters = archive.clusters().await?;
            clusters.retain(|listed| cluster.as_ref().is_none_or(|wanted| listed == wanted));
            if let (Some(wanted), true) = (cluster, clusters.is_empty()) {
                return Err(
                    invalid(format!("the bucket has no backup of cluster {wanted}")).into(),
                );
            }
            let mut all = Vec::new();
            for cluster in clusters {
                let ids = archive.point_ids(&cluster).await?;
                all.push((cluster, ids));
            }
            Ok(all)
        })
        .await
    }

    /// Also returns what the operator should know about the choice.
    pub(super) async fn find_backup(
        &self,
        request: &Request,
        image: &Arc<MetadataImage>,
    ) -> Result<(Backup, Vec<String>)> {
        let (archive, cluster) = (
            &self.reader()?.archive,
            self.find_cluster(request, image).await?,
        );
        let wants_latest =
            request.latest || request.topic.is_some() || given(request.until).is_some();
        let chosen = match given(request.at) {
            Some(_) if request.latest => {
                return Err(invalid("the latest uploads are no restore point").into());
            }
            Some(time) => Some(archive.point_at(&cluster, time).await?),
            None => None,
        };
        let (point, is_chosen) = (chosen.as_ref().and_then(Backup::point_id), chosen.is_some());
        let backup = match (
            begun_restore(image).filter(|_| request.topic.is_none()),
            chosen,
        ) {
            (Some(begun), _) if begun != point && (is_chosen || wants_latest) => {
                let other = begun.map(|id| format!("--at {}", shown(id.at)));
                return Err(invalid(format!(
                    "this cluster's restore has begun with {}, and can only continue so",
                    other.as_deref().unwrap_or("--latest")
                ))
                .into());
            }
            (_, Some(chosen)) => chosen,
            (Some(Some(begun)), None) => archive.point(&cluster, begun).await?,
            _ if cluster == self.node.cluster => self.own_backup(image.clone()),
            (None, None) if !wants_latest => return latest_point(archive, &cluster).await,
            (_, None) => archive.snapshot(&cluster).await?,
        };
        let is_inconsistent = backup.point.is_none() && request.topic.is_none();
        Ok((
            backup,
            Vec::from_iter(is_inconsistent.then(|| INCONSISTENT.into())),
        ))
    }

    async fn find_cluster(&self, request: &Request, image: &MetadataImage) -> Result<ClusterId> {
        let (archive, own) = (&self.reader()?.archive, &self.node.cluster);
        let is_own = match &request.cluster_id {
            Some(id) => *id == own.0,
            None => (request.topic.as_ref()).is_some_and(|name| find_topic(image, name).is_some()),
        };
        if is_own {
            return Ok(own.clone());
        }
        let mut others = archive.clusters().await?;
        others.retain(|other| other != own);
        let is_fitting =
            |other: &&ClusterId| request.cluster_id.as_ref().is_none_or(|id| *id == other.0);
        let mut fitting = others.iter().filter(is_fitting);
        if let (Some(cluster), None) = (fitting.next(), fitting.next()) {
            return Ok(cluster.clone());
        }
        let mut choices = Vec::new();
        for cluster in others {
            choices.push(match archive.snapshot(&cluster).await {
                Ok(backup) => format!("{cluster} ({})", outline(&backup.image)),
                Err(_) => format!("{cluster} (unreadable)"),
            });
        }
        let topic = request.topic.iter();
        let unknown = String::from_iter(
            topic.map(|name| format!("this cluster has no backup of {name:?}, and ")),
        );
        Err(invalid(match choices.is_empty() {
            true => format!("{unknown}the bucket has no backup of another cluster"),
            false => format!(
                "{unknown}the original cluster must be named: the bucket has {}",
                choices.join(", ")
            ),
        })
        .into())
    }
}

/// What a cluster's restore has taken for the topics that it has created so far, if there are any.
fn begun_restore(image: &MetadataImage) -> Option<Option<PointId>> {
    image.topics().find_map(|topic| {
        let loan = image.remote().log(topic.partition_id(0)).loan.as_ref()?;
        (loan.topic == topic.id).then_some(loan.point)
    })
}

/// The default for a cluster. Only a backup from before restore points is restored from its latest uploads unasked.
async fn latest_point(archive: &Archive, cluster: &ClusterId) -> Result<(Backup, Vec<String>)> {
    let snapshot = match archive.snapshot(cluster).await.map_err(TierError::from) {
        Err(error) if !error.is_damage() => return Err(error),
        read => read,
    };
    let point = archive.latest_point(cluster, snapshot.as_ref().ok()).await;
    let point = point.map_err(|error| match TierError::from(error) {
        error if error.is_damage() && snapshot.is_ok() => invalid(format!(
            "the latest restore point is lost, since {error}: choose an earlier one with --at, or the latest uploads with --latest"
        ))
        .into(),
        error => error,
    })?;
    let Some(point) = point else {
        let snapshot = snapshot?;
        return match snapshot.image.remote().points {
            None => Ok((snapshot, vec![INCONSISTENT.into()])),
            Some(_) => Err(invalid(format!(
                "cluster {cluster} has never completed a restore point, so it can only be restored with --latest, which may split transactions"
            ))
            .into()),
        };
    };
    let later = snapshot
        .iter()
        .filter(|snapshot| snapshot.image.version() > point.image.version());
    let later = later.flat_map(|snapshot| snapshot.image.topics());
    let notes = later.filter(|topic| point.image.topic(topic.id).is_none()).map(|topic| {
        let name = &topic.name;
        format!("{name} was created after the restore point; to add it, run `klamm topic restore {name} --cluster {cluster}`")
    });
    let notes = notes.collect();
    Ok((point, notes))
}

/// Helps an operator to tell clusters apart.
fn outline(image: &MetadataImage) -> String {
    let topics = plural(image.topic_count(), "topic");
    let uploads = image.remote().logs().flat_map(|(_, log)| &log.manifest);
    match uploads.map(|manifest| manifest.complete_at).max() {
        Some(time @ Timestamp(1..)) => format!("{topics}, written until {} or later", shown(time)),
        _ => topics,
    }
}
