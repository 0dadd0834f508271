//! [`RemoteLog`]: the metadata's pointer to what a partition has in the bucket.

use std::sync::Arc;

use klamm_model::{Collect, LeaderEpoch, LogSummary, Offset, Timestamp};
use serde::{Deserialize, Serialize};

use super::{Loan, Manifest, ObjectName, Origin};
use crate::replica::Epochs;

/// It answers all questions that need no records, so that they cost no request to the store.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RemoteLog {
    /// The number of the last commit.
    pub sequence: u64,
    /// `None` if nothing is uploaded.
    pub manifest: Option<ManifestSummary>,
    /// A tiered partition's records below this offset are deleted. It moves without the store, and the manifest follows.
    pub deleted_to: Offset,
    /// Where the partition ended when it was restored, if it was.
    pub restored_to: Option<Offset>,
    /// Whether the leader has to compare it with the bucket. Until then nothing is garbage, and replicas keep their records.
    pub is_suspect: bool,
    /// Its manifest in the oldest restore point.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kept_from: Option<ObjectName>,
    /// What it began with, if it was restored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub loan: Option<Arc<Loan>>,
}

/// The oldest commit of a partition that anybody may still read. Of the objects that were written up to that commit, later
/// manifests list only those that its own manifest has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Horizon {
    /// The number of the commit.
    pub sequence: u64,
    /// `None` if the commit gave up a backup.
    pub manifest: Option<ObjectName>,
}

impl Horizon {
    /// Whether it is too late to commit this object. Then it is garbage unless the manifest needs it.
    pub fn has_passed(&self, name: ObjectName) -> bool {
        name.sequence <= self.sequence && self.manifest != Some(name)
    }

    /// Tells which objects can be deleted, given its manifest.
    pub fn garbage(self, manifest: Option<&Manifest>) -> impl Fn(ObjectName) -> bool + use<> {
        let needed = manifest.into_iter().flat_map(Manifest::names).collect_set();
        move |name| self.has_passed(name) && !needed.contains(&name)
    }
}

/// Why records are uploaded.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Purpose {
    /// They are a part of the log, and replicas may delete their own copies.
    Tier,
    /// They are only a copy of the leader's log.
    #[default]
    Backup,
}

/// The fingerprint of a backup key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct KeyId(pub u64);

/// The outline of a [`Manifest`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ManifestSummary {
    /// The manifest's object.
    pub name: ObjectName,
    /// It follows the topic's config, once the leader has checked the manifest against its log.
    pub purpose: Purpose,
    /// The first offset that isn't deleted.
    pub start: Offset,
    /// The first offset that isn't uploaded.
    pub end: Offset,
    /// The leader epoch at `start`.
    pub first_epoch: Option<LeaderEpoch>,
    /// The leader epoch before `end`.
    pub last_epoch: Option<LeaderEpoch>,
    /// The size of the data objects.
    pub bytes: u64,
    /// The time and the size of the first one, for retention.
    pub oldest: Option<(Timestamp, u64)>,
    /// The latest time of any of them.
    pub newest: Option<Timestamp>,
    /// It has all records that were stable at this time.
    pub complete_at: Timestamp,
    /// The key of the data objects, if they are encrypted.
    pub key: Option<KeyId>,
    /// The topics whose objects it still needs after a restore.
    pub origins: Vec<Origin>,
}

/// What a leader has to do before it serves, after a restore or an unclean election.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Recovery {
    /// Replace its log by an empty one at this offset.
    Reset(Offset),
    /// Append the records that only the backup has.
    Download,
}

impl RemoteLog {
    /// That of a partition that has never had anything in the bucket.
    pub const NONE: RemoteLog = RemoteLog {
        sequence: 0,
        manifest: None,
        deleted_to: Offset::ZERO,
        restored_to: None,
        is_suspect: false,
        kept_from: None,
        loan: None,
    };

    /// The manifest, if clients read from it.
    pub fn tier(&self) -> Option<&ManifestSummary> {
        self.manifest
            .as_ref()
            .filter(|it| it.purpose == Purpose::Tier)
    }

    /// The first offset that clients can read, if a replica's own log has this start.
    pub fn log_start(&self, local_start: Offset) -> Offset {
        self.tier()
            .map_or(local_start, |it| it.start)
            .max(self.deleted_to)
    }

    /// The first offset that is yet to be uploaded.
    pub fn end(&self) -> Offset {
        self.manifest
            .iter()
            .fold(self.deleted_to, |end, it| end.max(it.end))
    }

    /// Clients can do without a replica's records below this offset, since they are in the bucket or deleted.
    pub fn tiered_end(&self) -> Offset {
        self.tier().map_or(self.deleted_to, |_| self.end())
    }

    /// Local retention may delete the records below this offset. A suspect pointer may name objects that only they can replace.
    pub fn released_end(&self) -> Offset {
        match self.is_suspect {
            true => self.deleted_to,
            false => self.tiered_end(),
        }
    }

    /// The number for the next commit. After a suspicion it skips the number of any job that began earlier, which must not end
    /// the suspicion.
    pub fn next_sequence(&self) -> u64 {
        self.sequence + if self.is_suspect { 2 } else { 1 }
    }

    /// Retention may delete the records below this offset, if they are to be backed up first.
    pub fn saved_end(&self) -> Offset {
        match self.is_suspect {
            true => self.deleted_to,
            false => self.end(),
        }
    }

    /// The horizon without restore points. `None` if nothing is garbage.
    pub fn horizon(&self) -> Option<Horizon> {
        (!self.is_suspect).then(|| Horizon {
            sequence: self.sequence,
            manifest: self.manifest.as_ref().map(|manifest| manifest.name),
        })
    }

    /// The loan, if this is the name of its manifest.
    pub fn loan_for(&self, name: ObjectName) -> Option<&Arc<Loan>> {
        self.loan.as_ref().filter(|loan| loan.name == name)
    }

    /// Whether the bucket has only a copy of the leader's log, so that missing objects can be uploaded again.
    pub fn is_copy(&self) -> bool {
        (self.manifest.as_ref()).is_some_and(|manifest| {
            manifest.purpose == Purpose::Backup && manifest.origins.is_empty()
        })
    }

    /// Whether the log has another history where the manifest ends.
    pub fn diverges_from(&self, log: &impl Epochs) -> bool {
        let Some((end, uploaded)) = self
            .manifest
            .as_ref()
            .and_then(|manifest| Some((manifest.end, manifest.last_epoch?)))
        else {
            return false;
        };
        match log.epoch_of(end + -1) {
            Some(local) => local != uploaded,
            // A log that begins behind the bucket can't continue it with an earlier epoch.
            None => log
                .epoch_of(log.start_offset().max(end))
                .is_some_and(|first| first < uploaded),
        }
    }

    /// `None` if a leader with this log can serve.
    pub fn recovery(&self, log: &impl Epochs) -> Option<Recovery> {
        let end = log.end_offset();
        if end < self.tiered_end() || (self.tier().is_some() && self.diverges_from(log)) {
            return Some(Recovery::Reset(self.tiered_end()));
        }
        match &self.manifest {
            Some(backup) if end < backup.start => Some(Recovery::Reset(backup.start)),
            Some(backup) if end < backup.end => Some(Recovery::Download),
            _ => None,
        }
    }

    /// Whether a sleeping leader has to wake up for a [`Recovery`].
    pub fn is_ahead_of(&self, log: &LogSummary) -> bool {
        let is_later = |it: &ManifestSummary| {
            log.start < it.end.max(log.end) && log.last_epoch < it.last_epoch
        };
        log.end < self.end() || self.tier().is_some_and(is_later)
    }
}
