//! [`Cut`]: a node's part in a restore point, from noting where its logs end until the bucket has them up to there.
//!
//! | Step | Each node | Why |
//! |---|---|---|
//! | 1 | reserves the logs that it leads | Nothing that they have at the cut may be compacted or dropped from a manifest. |
//! | 2 | holds back commits, and waits for those under way | No transaction is then committed in only some partitions. |
//! | 3 | notes the ends, in the order of [`Phase`] | Nothing is ahead of what it depends on. |
//! | 4 | lets commits continue | |
//! | 5 | uploads up to those ends | |
//!
//! All nodes finish a step or a phase before any begins the next one.

use std::collections::BTreeMap;

use klamm_model::{
    CONNECT_OFFSETS_TOPIC, CONNECT_TOPIC, LeaderEpoch, OFFSETS_TOPIC, Offset, PartitionId,
    SCHEMAS_TOPIC, SHARE_STATE_TOPIC, Uptime,
};
use serde::{Deserialize, Serialize};

use super::{Extent, Extents, LocalLog, Policy, RemoteLog};
use crate::metadata::MetadataImage;

/// A node gives up a cut if the controller hasn't asked for it for this long.
const PATIENCE_MS: i64 = 30_000;

/// The topics whose ends are noted together.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Phase {
    /// The offsets of groups, queues and connectors, which are committed after the records that they account for.
    Progress,
    /// The users' topics.
    Records,
    /// Schemas and connectors, which exist before the records that need them.
    Definitions,
}

/// Where a leader's log ends.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LogEnd {
    /// It includes uncommitted records, since producers with acks=1 take them for written.
    pub offset: Offset,
    /// The producer and the first offset of each.
    pub open_transactions: Vec<(i64, Offset)>,
}

/// The partitions that a node led when a point began.
pub struct Cut {
    /// The controller's random number for it.
    pub number: u64,
    asked_at: Uptime,
    /// Their logs are reserved.
    pending: BTreeMap<PartitionId, Pending>,
    uploaded: Extents,
}

struct Pending {
    epoch: LeaderEpoch,
    start: Offset,
    /// `None` until it is noted.
    end: Option<LogEnd>,
}

/// Why a partition isn't in the point yet.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, thiserror::Error,
)]
pub enum Obstacle {
    /// Nothing is wrong.
    #[error("is being uploaded")]
    Uploading,
    /// Its objects are still those of the original.
    #[error("is being restored")]
    Restoring,
    /// It lacks replicas or a sync.
    #[error("has records that aren't committed")]
    Uncommitted,
    /// Uploads stop at its first record.
    #[error("has an open transaction")]
    OpenTransaction,
    /// The point has to begin again, since another leader may have other records at these offsets.
    #[error("has changed its leader or was deleted")]
    Deposed,
    /// The point has to begin again.
    #[error("has deleted records that weren't uploaded")]
    Overtaken,
}

impl Phase {
    /// In their order.
    pub const ALL: [Phase; 3] = [Phase::Progress, Phase::Records, Phase::Definitions];

    /// The phase of this topic's partitions.
    pub fn of(topic: &str) -> Phase {
        match topic {
            OFFSETS_TOPIC | SHARE_STATE_TOPIC | CONNECT_OFFSETS_TOPIC => Phase::Progress,
            SCHEMAS_TOPIC | CONNECT_TOPIC => Phase::Definitions,
            _ => Phase::Records,
        }
    }
}

impl Obstacle {
    /// Whether waiting doesn't help.
    pub fn is_final(self) -> bool {
        self >= Obstacle::Deposed
    }
}

impl Cut {
    /// Without any partition.
    pub fn new(number: u64, now: Uptime) -> Cut {
        Cut {
            number,
            asked_at: now,
            pending: BTreeMap::new(),
            uploaded: Extents::new(),
        }
    }

    /// Adds a partition whose log has just been reserved, and begins at this offset.
    pub fn add(&mut self, id: PartitionId, epoch: LeaderEpoch, start: Offset) {
        let end = None;
        self.pending.insert(id, Pending { epoch, start, end });
    }

    /// To be called while commits are held.
    pub fn note(&mut self, id: PartitionId, end: LogEnd) {
        if let Some(pending) = self.pending.get_mut(&id) {
            pending.end = Some(end);
        }
    }

    /// Whether the partition's log has to stay reserved.
    pub fn needs(&self, id: PartitionId) -> bool {
        self.pending.contains_key(&id)
    }

    /// The partitions to [`settle`](Self::settle).
    pub fn pending(&mut self, now: Uptime) -> Vec<PartitionId> {
        self.asked_at = now;
        self.pending.keys().copied().collect()
    }

    /// Up to where a pending partition has to be uploaded.
    pub fn end_of(&self, id: PartitionId) -> Option<Offset> {
        Some(self.pending.get(&id)?.end.as_ref()?.offset)
    }

    /// Takes the partition's current manifest for the point, if that has all its records.
    pub fn settle(
        &mut self,
        id: PartitionId,
        image: &MetadataImage,
        policy: &Policy,
        local: &LocalLog,
    ) -> Result<(), Obstacle> {
        let epoch = image.partition(id).map(|partition| partition.leader_epoch);
        let pending = self.pending.get(&id);
        let pending = pending.filter(|pending| Some(pending.epoch) == epoch);
        let extent =
            pending
                .ok_or(Obstacle::Deposed)?
                .extent(image.remote().log(id), policy, local)?;
        self.pending.remove(&id);
        self.uploaded.insert(id, extent);
        Ok(())
    }

    /// The partitions that are settled.
    pub fn uploaded(&self) -> &Extents {
        &self.uploaded
    }

    pub(super) fn is_abandoned(&self, now: Uptime) -> bool {
        now - self.asked_at > PATIENCE_MS
    }
}

impl Pending {
    fn extent(
        &self,
        remote: &RemoteLog,
        policy: &Policy,
        local: &LocalLog,
    ) -> Result<Extent, Obstacle> {
        let end = self.end.as_ref().ok_or(Obstacle::Deposed)?;
        let mut offsets = self.start.min(end.offset)..end.offset;
        let manifest = remote.manifest.as_ref();
        if manifest.is_some_and(|manifest| !manifest.origins.is_empty()) {
            return Err(Obstacle::Restoring);
        }
        if !offsets.is_empty() && policy.purpose().is_some() {
            let usable = manifest.filter(|manifest| {
                manifest.end >= offsets.end
                    && !remote.is_suspect
                    && !policy.is_obsolete(manifest, local)
            });
            let manifest = usable.ok_or(match &end.open_transactions[..] {
                _ if local.stable_end >= offsets.end => Obstacle::Uploading,
                [] => Obstacle::Uncommitted,
                _ => Obstacle::OpenTransaction,
            })?;
            // Otherwise only a job that began before the cut can have moved the start, for records that had expired by then.
            let is_deleted = remote.tier().is_none() || remote.deleted_to > offsets.start;
            if manifest.start > offsets.start && is_deleted {
                return Err(Obstacle::Overtaken);
            }
            offsets.start = manifest.start.clamp(offsets.start, offsets.end);
        }
        let manifest = manifest.filter(|manifest| remote.loan_for(manifest.name).is_none());
        Ok(Extent {
            manifest: manifest.map(|manifest| manifest.name),
            open_transactions: end.open_transactions.clone(),
            offsets,
        })
    }
}
