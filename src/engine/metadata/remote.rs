//! What the metadata know of the bucket: which brokers reach it, each partition's pointer, and the deleted topics.
//!
//! The pointers are kept beside the topics, so that an upload raises no partition epoch, and counts as no change of its topic.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use imbl::OrdMap;
use serde::{Deserialize, Serialize};

use super::change::Decided;
use super::sweep::Sweep;
use super::tier_configs::is_tiered;
use super::{
    BrokerDefaults, MetadataCommand, MetadataImage, Partition, Refusal, Topic,
    VERSION_OF_RESTORE_POINTS, VERSION_OF_TIERING,
};
use crate::tier::{
    Claim, Horizon, KeyId, Loan, ManifestSummary, ObjectName, PointId, Purpose, RemoteLog,
};
use klamm_model::{BrokerId, ErrorCode, LeaderEpoch, Offset, PartitionId, Timestamp, TopicId};

/// How many of a broker's runs have their last claim remembered. Replay depends on it.
const CLAIMED_RUNS_MAX: usize = 100;

/// The bucket's part of the image.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RemoteState {
    /// The number of an object by which brokers recognise the cluster's bucket, wherever it is moved.
    pub marker: Option<u64>,
    /// The brokers that have found it, each with its backup key.
    pub brokers: BTreeMap<BrokerId, Option<KeyId>>,
    /// The topics whose objects aren't purged yet.
    pub deleted: OrdMap<TopicId, DeletedTopic>,
    /// The last backup of the metadata.
    pub snapshot: Option<Snapshot>,
    /// The last of each run, with the latest run last.
    claims: OrdMap<BrokerId, Vec<Claim>>,
    logs: OrdMap<PartitionId, Arc<RemoteLog>>,
    /// `None` unless the cluster takes restore points.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub points: Option<PointState>,
}

/// The bucket lists the restore points. The metadata know only where they begin and end.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PointState {
    /// Points with an earlier version have expired.
    pub oldest: u64,
    /// The last one that was committed.
    pub latest: Option<PointId>,
    /// Points with an earlier version may lack objects, or have another key.
    pub trusted_from: u64,
}

impl PointState {
    /// The latest point, unless it has to be replaced.
    pub fn trusted(self) -> Option<PointId> {
        self.latest.filter(|id| id.version >= self.trusted_from)
    }
}

/// A deleted topic that may still have objects.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeletedTopic {
    /// As it was last.
    pub topic: Arc<Topic>,
    /// The version of the image that has deleted it.
    pub version: u64,
    /// When the active controller noticed the deletion.
    pub since: Option<Timestamp>,
    /// What its partitions had.
    #[serde(default, skip_serializing_if = "LastOffsets::is_unrecorded")]
    pub offsets: LastOffsets,
}

/// By these a restore of a deleted topic tells whether the bucket has all its records.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum LastOffsets {
    /// The cluster had an earlier metadata version.
    #[default]
    Unrecorded,
    /// A leader didn't report them.
    Unknown,
    /// For each partition.
    Known(Vec<Range<Offset>>),
}

impl LastOffsets {
    fn is_unrecorded(&self) -> bool {
        *self == LastOffsets::Unrecorded
    }
}

/// A backup of the metadata.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Snapshot {
    /// Its object.
    pub name: ObjectName,
    /// When it was taken.
    pub at: Timestamp,
    /// The key with which it is encrypted.
    pub key: KeyId,
}

/// A change of the [`RemoteState`]. The controller and each node's replay check it alike.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "the variants describe their fields")]
pub enum RemoteCommand {
    /// The broker has found or written this marker. Another than the cluster's replaces the bucket, if nobody needs that.
    Register {
        broker: BrokerId,
        marker: u64,
        key: Option<KeyId>,
    },
    /// The broker has no bucket, or another than the cluster.
    Unregister { broker: BrokerId },
    /// The leader of this epoch has written the next manifest, or gives up a backup.
    Commit {
        partition: PartitionId,
        epoch: LeaderEpoch,
        sequence: u64,
        manifest: Option<Box<ManifestSummary>>,
    },
    /// The leader of this epoch deletes a tiered partition's records below an offset.
    DeleteRecords {
        partition: PartitionId,
        epoch: LeaderEpoch,
        before: Offset,
    },
    /// A new partition begins with the records of another, in a later leader epoch than theirs.
    Restore {
        partition: PartitionId,
        manifest: Option<Box<ManifestSummary>>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        loan: Option<Arc<Loan>>,
    },
    /// The metadata are backed up.
    Snapshot(Snapshot),
    /// Backups are off, and their snapshots and points are deleted.
    ForgetSnapshot,
    /// The broker is about to write this claim.
    Claim(Claim),
    /// The bucket may not be as a pointer says: that of one partition, or all, and then the snapshot too.
    Suspect { partition: Option<PartitionId> },
    /// Starts the delay after which a deleted topic is purged.
    DateDeletion { topic: TopicId, at: Timestamp },
    /// A deleted topic has no objects any more.
    Forget { topic: TopicId },
    /// The leaders of a deleted topic had these offsets, and have refused writes since.
    NoteOffsets {
        topic: TopicId,
        offsets: Vec<Range<Offset>>,
    },
    /// The points before this version are deleted, and the oldest one left has these manifests. The first such command turns
    /// points on.
    KeepPoints {
        oldest: u64,
        manifests: Vec<(PartitionId, ObjectName)>,
    },
    /// A restore point is in the bucket.
    AddPoint(PointId),
    /// The last snapshot or the latest point can't be read, so both are to be replaced.
    SuspectBackup,
}

impl RemoteState {
    pub(super) fn is_unused(&self) -> bool {
        *self == RemoteState::default()
    }

    /// The pointer of a partition, also of a deleted one.
    pub fn log(&self, id: PartitionId) -> &RemoteLog {
        self.logs.get(&id).map_or(&RemoteLog::NONE, |it| it)
    }

    /// The pointer that a broker's log must reach before it serves as leader. One without backups ignores an old backup.
    pub fn log_to_reach(&self, id: PartitionId, leader: BrokerId) -> &RemoteLog {
        let log = self.log(id);
        match log.is_copy() && !matches!(self.brokers.get(&leader), Some(Some(_))) {
            true => &RemoteLog::NONE,
            false => log,
        }
    }

    /// Tells what is garbage in a partition's folder. `None` if nothing is.
    pub fn horizon(&self, id: PartitionId) -> Option<Horizon> {
        let log = self.log(id);
        let latest = log.horizon()?;
        match self.points {
            None => Some(latest),
            Some(_) => log.kept_from.map(|name| Horizon {
                sequence: name.sequence,
                manifest: Some(name),
            }),
        }
    }

    /// Whether the bucket has a snapshot or restore points.
    pub fn keeps_backup(&self) -> bool {
        self.snapshot.is_some() || self.points.is_some()
    }

    /// All pointers.
    pub fn logs(&self) -> impl Iterator<Item = (PartitionId, &RemoteLog)> {
        self.logs.iter().map(|(id, log)| (*id, &**log))
    }

    /// Whether the broker has found the cluster's bucket.
    pub fn has_bucket(&self, broker: BrokerId) -> bool {
        self.brokers.contains_key(&broker)
    }

    /// Whether the topic is tiered, and the broker hasn't found the bucket.
    pub(super) fn lacks_bucket_for(&self, topic: &Topic, broker: BrokerId) -> bool {
        topic.is_tiered() && !self.has_bucket(broker)
    }

    /// Whether any broker has a backup key.
    pub fn has_backups(&self) -> bool {
        self.brokers.values().any(Option::is_some)
    }

    /// Whether this cluster has made the claim.
    pub fn has_made(&self, claim: Claim) -> bool {
        self.claims
            .get(&claim.broker)
            .into_iter()
            .flatten()
            .any(|it| it.run == claim.run && it.number >= claim.number)
    }

    /// Whether this cluster has made any claim of the same run. A copy that knows the run was taken from its maker.
    pub fn knows_run_of(&self, claim: Claim) -> bool {
        self.has_made(Claim { number: 0, ..claim })
    }

    fn add_claim(&mut self, claim: Claim) {
        if !self.has_made(claim) {
            let runs = self.claims.entry(claim.broker).or_default();
            runs.retain(|it| it.run != claim.run);
            runs.push(claim);
            runs.drain(..runs.len().saturating_sub(CLAIMED_RUNS_MAX));
        }
    }

    /// `version` is that of the image that is being replayed.
    fn distrust_points(&mut self, version: u64) {
        if let Some(points) = &mut self.points {
            points.trusted_from = version;
        }
    }

    fn log_mut(&mut self, id: PartitionId) -> &mut RemoteLog {
        Arc::make_mut(self.logs.entry(id).or_default())
    }
}

impl Topic {
    /// Whether `remote.storage.enable` is set.
    pub fn is_tiered(&self) -> bool {
        is_tiered(&self.configs)
    }
}

impl RemoteCommand {
    pub(super) fn decide(&self, image: &MetadataImage, defaults: &BrokerDefaults) -> Decided {
        self.check(image)?;
        // Replay doesn't check this, since 0.4.0 has accepted such commits.
        if let RemoteCommand::Commit {
            partition,
            sequence,
            ..
        } = self
        {
            let log = image.remote().log(*partition);
            if log.is_suspect && *sequence < log.next_sequence() {
                return Err(Refusal::new(
                    ErrorCode::InvalidUpdateVersion,
                    "the manifest has become suspect",
                ));
            }
        }
        let mut commands = vec![MetadataCommand::Remote(self.clone())];
        if self.may_move_leaders() {
            let mut next = image.clone();
            next.replay_remote(self);
            let is_misled = |partition: &Partition| {
                partition.leader != BrokerId::NONE && !next.remote.has_bucket(partition.leader)
            };
            commands.extend(Sweep::new(&next, defaults).run_in(
                Topic::is_tiered,
                is_misled,
                |_| {},
            ));
        }
        Ok(commands)
    }

    /// The first metadata version that has it.
    pub(super) fn needs(&self) -> u16 {
        match self {
            RemoteCommand::Restore { loan: Some(_), .. }
            | RemoteCommand::NoteOffsets { .. }
            | RemoteCommand::KeepPoints { .. }
            | RemoteCommand::AddPoint(_)
            | RemoteCommand::SuspectBackup => VERSION_OF_RESTORE_POINTS,
            _ => VERSION_OF_TIERING,
        }
    }

    /// Tiered partitions are led by brokers that have the bucket, if possible.
    pub(super) fn may_move_leaders(&self) -> bool {
        matches!(
            self,
            RemoteCommand::Register { .. } | RemoteCommand::Unregister { .. }
        )
    }

    fn check(&self, image: &MetadataImage) -> Result<(), Refusal> {
        let require = |holds: bool, reason| {
            holds
                .then_some(())
                .ok_or_else(|| Refusal::new(ErrorCode::InvalidUpdateVersion, reason))
        };
        let remote = image.remote();
        match self {
            RemoteCommand::Register { broker, marker, .. } => require(
                remote.marker == Some(*marker) || image.may_replace_bucket(*broker),
                "the cluster uses another bucket",
            ),
            RemoteCommand::Commit {
                partition,
                epoch,
                sequence,
                manifest,
            } => {
                let (topic, log) = (
                    led_topic(image, *partition, *epoch)?,
                    remote.log(*partition),
                );
                require(*sequence > log.sequence, "the manifest has changed")?;
                let fits = match manifest.as_ref().filter(|it| it.purpose == Purpose::Tier) {
                    Some(new) => {
                        topic.is_tiered()
                            && log
                                .tier()
                                .is_none_or(|old| new.start >= old.start && new.end >= old.end)
                    }
                    None => log.tier().is_none(),
                };
                require(fits, "the topic's tiering has changed")
            }
            RemoteCommand::DeleteRecords {
                partition, epoch, ..
            } => require(
                led_topic(image, *partition, *epoch)?.is_tiered(),
                "the topic isn't tiered",
            ),
            RemoteCommand::Restore { partition, .. } => require(
                image.partition(*partition).is_some() && *remote.log(*partition) == RemoteLog::NONE,
                "the partition isn't new",
            ),
            RemoteCommand::Snapshot(new) => require(
                remote
                    .snapshot
                    .is_none_or(|old| old.name.sequence < new.name.sequence),
                "there is a later snapshot",
            ),
            RemoteCommand::AddPoint(new) => require(
                (remote.points).is_some_and(|points| points.latest < Some(*new)),
                "there is a later restore point",
            ),
            RemoteCommand::KeepPoints { oldest, .. } => require(
                (remote.points).map_or(*oldest == 0, |points| points.oldest <= *oldest),
                "that restore point has expired",
            ),
            RemoteCommand::Unregister { .. }
            | RemoteCommand::NoteOffsets { .. }
            | RemoteCommand::SuspectBackup
            | RemoteCommand::ForgetSnapshot
            | RemoteCommand::Claim(_)
            | RemoteCommand::Suspect { .. }
            | RemoteCommand::DateDeletion { .. }
            | RemoteCommand::Forget { .. } => Ok(()),
        }
    }
}

/// The partition's topic, if this is its current leader epoch.
fn led_topic(
    image: &MetadataImage,
    id: PartitionId,
    epoch: LeaderEpoch,
) -> Result<&Topic, Refusal> {
    let is_led = |it: &&Arc<Topic>| {
        it.partition(id.partition)
            .is_some_and(|it| it.leader_epoch == epoch)
    };
    let topic = image.topic(id.topic_id).filter(is_led);
    Ok(topic.ok_or_else(|| {
        Refusal::new(
            ErrorCode::NotLeaderOrFollower,
            "the partition's leader has changed",
        )
    })?)
}

impl MetadataImage {
    /// What the cluster has in its bucket.
    pub fn remote(&self) -> &RemoteState {
        &self.remote
    }

    /// Whether no other broker uses the bucket, and nothing is in it.
    pub fn may_replace_bucket(&self, broker: BrokerId) -> bool {
        self.remote.brokers.keys().all(|id| *id == broker)
            && !self.topics_by_id().any(|it| it.is_tiered())
            && self.remote.snapshot.is_none()
            && self.remote.logs().all(|(_, it)| it.manifest.is_none())
    }

    /// The topics whose objects a restore still needs.
    pub fn restore_sources(&self) -> impl Iterator<Item = TopicId> + '_ {
        let live = self
            .remote
            .logs()
            .filter(|(id, _)| self.topic(id.topic_id).is_some());
        live.flat_map(|(_, log)| &log.manifest)
            .flat_map(|it| &it.origins)
            .map(|it| it.topic)
    }

    pub(super) fn replay_remote(&mut self, command: &RemoteCommand) {
        if command.check(self).is_err() {
            return;
        }
        let (remote, version) = (Arc::make_mut(&mut self.remote), self.version);
        match command.clone() {
            RemoteCommand::Register {
                broker,
                marker,
                key,
            } => {
                remote.marker = Some(marker);
                let previous = remote.brokers.insert(broker, key);
                if previous.is_some_and(|previous| previous != key) {
                    remote.distrust_points(version);
                }
            }
            RemoteCommand::Unregister { broker } => _ = remote.brokers.remove(&broker),
            RemoteCommand::Commit {
                partition,
                sequence,
                manifest,
                ..
            } => {
                let log = remote.log_mut(partition);
                (log.sequence, log.manifest, log.is_suspect) =
                    (sequence, manifest.map(|it| *it), false);
            }
            RemoteCommand::DeleteRecords {
                partition, before, ..
            } => {
                let log = remote.log_mut(partition);
                log.deleted_to = log.deleted_to.max(before);
            }
            RemoteCommand::Restore {
                partition,
                manifest,
                loan,
            } => self.restore(partition, manifest.map(|it| *it), loan),
            RemoteCommand::Snapshot(snapshot) => remote.snapshot = Some(snapshot),
            RemoteCommand::ForgetSnapshot => (remote.snapshot, remote.points) = (None, None),
            RemoteCommand::NoteOffsets { topic, offsets } => {
                if let Some(deleted) = remote.deleted.get_mut(&topic) {
                    deleted.offsets = LastOffsets::Known(offsets);
                }
            }
            RemoteCommand::KeepPoints { oldest, manifests } => {
                remote.points.get_or_insert_default().oldest = oldest;
                for (id, name) in manifests {
                    if let Some(log) = remote.logs.get_mut(&id) {
                        let log = Arc::make_mut(log);
                        log.kept_from = log.kept_from.max(Some(name));
                    }
                }
            }
            RemoteCommand::AddPoint(id) => remote.points.get_or_insert_default().latest = Some(id),
            RemoteCommand::SuspectBackup => {
                remote.snapshot = None;
                remote.distrust_points(version);
            }
            RemoteCommand::Claim(claim) => remote.add_claim(claim),
            RemoteCommand::Suspect { partition } => self.suspect(partition),
            RemoteCommand::DateDeletion { topic, at } => {
                if let Some(deleted) = remote.deleted.get_mut(&topic) {
                    deleted.since.get_or_insert(at);
                }
            }
            RemoteCommand::Forget { topic } => {
                if let Some(deleted) = remote.deleted.remove(&topic) {
                    deleted
                        .topic
                        .partition_ids()
                        .for_each(|id| _ = remote.logs.remove(&id));
                }
            }
        }
    }

    fn suspect(&mut self, partition: Option<PartitionId>) {
        let ids = match partition {
            Some(id) => Vec::from_iter(self.partition(id).map(|_| id)),
            None => self.partition_ids().collect(),
        };
        let remote = Arc::make_mut(&mut self.remote);
        ids.into_iter()
            .for_each(|id| remote.log_mut(id).is_suspect = true);
        remote.snapshot.take_if(|_| partition.is_none());
        remote.distrust_points(self.version);
    }

    fn restore(
        &mut self,
        id: PartitionId,
        manifest: Option<ManifestSummary>,
        loan: Option<Arc<Loan>>,
    ) {
        if let Some((manifest, partition)) = manifest.as_ref().zip(self.partition(id)) {
            self.change_leader(id, partition.leader, manifest.name.epoch);
        }
        *Arc::make_mut(&mut self.remote).log_mut(id) = RemoteLog {
            sequence: manifest.as_ref().map_or(0, |it| it.name.sequence),
            restored_to: Some(manifest.as_ref().map_or(Offset::ZERO, |it| it.end)),
            manifest,
            loan,
            ..RemoteLog::NONE
        };
    }

    /// The topic's logs begin at their local starts from now on. Uploads that are under way can't be committed.
    pub(super) fn end_tiering(&mut self, topic: &Topic) {
        for id in topic.partition_ids() {
            let log = Arc::make_mut(&mut self.remote).log_mut(id);
            (log.sequence, log.deleted_to) = (log.sequence + 1, Offset::ZERO);
            if let Some(manifest) = &mut log.manifest {
                manifest.purpose = Purpose::Backup;
            }
        }
    }

    /// Remembers a deleted topic if it may have objects, committed or not.
    pub(super) fn remember_for_purge(&mut self, topic: Arc<Topic>) {
        let has_log = |id| self.remote.logs.contains_key(&id);
        if topic.is_tiered() || self.remote.has_backups() || topic.partition_ids().any(has_log) {
            let (id, deleted) = (
                topic.id,
                DeletedTopic {
                    topic,
                    version: self.version,
                    since: None,
                    offsets: match self.metadata_version() >= VERSION_OF_RESTORE_POINTS {
                        true => LastOffsets::Unknown,
                        false => LastOffsets::Unrecorded,
                    },
                },
            );
            Arc::make_mut(&mut self.remote).deleted.insert(id, deleted);
        }
    }
}
