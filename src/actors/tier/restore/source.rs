//! Chooses what to restore from: a cluster in the bucket, and one of its restore points or its latest uploads.

use std::sync::Arc;

use super::given;
use super::topic::find_topic;
use crate::tier::{Result, TierError, Tiers, invalid};
use klamm_engine::metadata::MetadataImage;
use klamm_engine::tier::{ClusterRestore, PointId};
use klamm_model::{ClusterId, Refusal, Timestamp, plural};
use klamm_protocol::restore_backup::Request;
use klamm_remote::{Archive, Backup, exact_time};

const INCONSISTENT: &str = "this is no restore point, so it isn't consistent: \
    each partition ends at its own last upload, transactions may be split, \
    and offsets may be ahead of or behind the records";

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
            Some(time) => Some(archive.point_at(&cluster, time).await?.map_err(invalid)?),
            None => None,
        };
        let begun = begun_restore(image).filter(|_| request.topic.is_none());
        if let Some(begun) = begun {
            let implied = begun.point.filter(|_| !wants_latest);
            if *begun != asked_for(request, &cluster, chosen.or(implied)) {
                return Err(invalid(format!(
                    "this cluster was restored with {}; for anything else, \
                     start again with empty disks, \
                     or use `klamm topic restore --cluster {cluster}`",
                    options_of(begun)
                ))
                .into());
            }
        }
        let backup = match chosen.or(begun.and_then(|begun| begun.point)) {
            Some(id) => archive.point(&cluster, id).await?,
            None if cluster == self.node.cluster => self.own_backup(image.clone()),
            None if !wants_latest && begun.is_none() => {
                return latest_point(archive, &cluster).await;
            }
            None => archive.snapshot(&cluster).await?,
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
        let named = |others: &[ClusterId]| {
            Vec::from_iter(others.iter().map(ClusterId::to_string)).join(", ")
        };
        match (&request.cluster_id, &others[..]) {
            (Some(id), _) if others.iter().any(|other| other.0 == *id) => {
                return Ok(ClusterId(id.clone()));
            }
            (Some(id), [_, ..]) => {
                let message = format!(
                    "the bucket has no backup of cluster {id}, only of {}",
                    named(&others)
                );
                return Err(invalid(message).into());
            }
            (None, [only]) => return Ok(only.clone()),
            // An earlier point may have a topic that the cluster has forgotten.
            (None, []) if request.topic.is_some() && given(request.at).is_some() => {
                return Ok(own.clone());
            }
            _ => {}
        }
        let mut choices = Vec::new();
        for cluster in others {
            match archive.snapshot(&cluster).await {
                // An earlier attempt may have left it.
                Ok(backup)
                    if backup.image.topic_count() + backup.image.remote().deleted.len() == 0 => {}
                Ok(backup) => choices.push((outline(&backup.image), cluster)),
                Err(_) => choices.push(("unreadable".into(), cluster)),
            }
        }
        let topic = request
            .topic
            .iter()
            .filter(|_| request.cluster_id.is_none());
        let unknown = String::from_iter(
            topic.map(|name| format!("this cluster has no backup of {name:?}, and ")),
        );
        let shown = choices
            .iter()
            .map(|(outline, cluster)| format!("{cluster} ({outline})"));
        Err(invalid(match &choices[..] {
            [(_, only)] => return Ok(only.clone()),
            [] => format!(
                "{unknown}the bucket has no backup of another cluster: \
                 is remote.url the original's?"
            ),
            _ => format!(
                "{unknown}the original cluster must be named with --cluster: the bucket has {}",
                Vec::from_iter(shown).join(", ")
            ),
        })
        .into())
    }
}

/// What a cluster's restore has asked for, if it has created any topic.
fn begun_restore(image: &MetadataImage) -> Option<&ClusterRestore> {
    image.topics().find_map(|topic| {
        let loan = image.remote().log(topic.partition_id(0)).loan.as_ref()?;
        loan.restore.as_ref()
    })
}

pub fn asked_for(request: &Request, cluster: &ClusterId, point: Option<PointId>) -> ClusterRestore {
    ClusterRestore {
        cluster: cluster.clone(),
        point,
        until: given(request.until),
        includes_removed: request.include_removed,
    }
}

fn options_of(restore: &ClusterRestore) -> String {
    let options = [
        Some(format!("--cluster {}", restore.cluster)),
        Some((restore.point).map_or("--latest".into(), |id| {
            format!("--at {}", exact_time(id.at))
        })),
        restore
            .until
            .map(|time| format!("--until {}", exact_time(time))),
        restore.includes_removed.then(|| "--include-removed".into()),
    ];
    Vec::from_iter(options.into_iter().flatten()).join(" ")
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
            "the latest restore point is lost, since {error}: \
             choose an earlier one with --at, or the latest uploads with --latest"
        ))
        .into(),
        error => error,
    })?;
    let Some(point) = point else {
        let snapshot = snapshot?;
        return match snapshot.image.remote().points {
            None => Ok((snapshot, vec![INCONSISTENT.into()])),
            Some(_) => Err(invalid(format!(
                "cluster {cluster} has never completed a restore point, \
                 so it can only be restored with --latest, which may split transactions"
            ))
            .into()),
        };
    };
    let later = snapshot
        .iter()
        .filter(|snapshot| snapshot.image.version() > point.image.version());
    let later = later.flat_map(|snapshot| snapshot.image.topics());
    let notes = later
        .filter(|topic| point.image.topic(topic.id).is_none())
        .map(|topic| {
            let name = &topic.name;
            format!(
                "{name} was created after the restore point; to add it, \
                 run `klamm topic restore {name} --cluster {cluster}`"
            )
        });
    let notes = notes.collect();
    Ok((point, notes))
}

/// Helps an operator to tell clusters apart.
fn outline(image: &MetadataImage) -> String {
    let topics = plural(image.topic_count(), "topic");
    let uploads = image.remote().logs().flat_map(|(_, log)| &log.manifest);
    match uploads.map(|manifest| manifest.complete_at).max() {
        Some(time @ Timestamp(1..)) => {
            format!("{topics}, written until {} or later", exact_time(time))
        }
        _ => topics,
    }
}
