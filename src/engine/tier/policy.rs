//! [`Policy`]: when a partition's leader uploads, and what it lets expire.

use std::sync::Arc;

use klamm_model::{Hold, Offset, RetentionLimits, TRANSACTIONS_TOPIC, Timestamp};

use super::{KeyId, Manifest, ManifestSummary, Purpose, RemoteLog};
use crate::metadata::TopicConfig;

/// A compacted log is uploaded again when its backup is this many times as large.
const BACKUP_GROWTH_MAX: u64 = 2;
/// It is also uploaded again once per `max.compaction.lag.ms`, but no more often than this: daily, by default.
const INTERVALS_PER_RENEWAL_MIN: i64 = 24;
/// A small log may be smaller than the indexes of its objects.
const OVERHEAD_BYTES: u64 = 64 << 10;

/// The leader's own log.
#[derive(Clone, Copy, Debug, Default)]
pub struct LocalLog {
    /// Its first offset.
    pub start: Offset,
    /// The records below this offset are on disk and committed, and their transactions have ended.
    pub stable_end: Offset,
    /// Where its active segment begins, or where it ends if local retention is waiting for it.
    pub sealed_end: Offset,
    /// The offset that the next record gets.
    pub end: Offset,
    /// The size of all segments.
    pub bytes: u64,
    /// At least this much of that isn't uploaded.
    pub backlog_bytes: u64,
    /// A restore point or a deletion waits for the upload of the records below this offset.
    pub wanted_end: Offset,
    /// Whether a restore point still needs the manifest's oldest records.
    pub is_reserved: bool,
    /// What queues keep from retention.
    pub hold: Option<Hold>,
}

/// What a leader does next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Task {
    /// Appends the records that only the backup has.
    Download,
    /// Uploads records, and does what [`Task::Maintain`] does.
    Upload,
    /// Drops expired objects from the manifest, and copies restored ones. It needs no log.
    Maintain,
    /// Gives up the manifest of a topic that is neither tiered nor backed up any more.
    Discard,
    /// Compares a suspect pointer with the bucket.
    Reconcile,
}

/// The rules for one topic, at one moment.
#[derive(Clone)]
pub struct Policy {
    /// The topic's configs.
    pub config: Arc<TopicConfig>,
    /// The key for its data objects, if they are to be encrypted.
    pub key: Option<KeyId>,
    /// Whether the node makes backups.
    pub backs_up: bool,
    /// Whether any node does, or has done lately.
    pub keeps_backups: bool,
    /// How long a record may wait for its upload.
    pub interval_ms: i64,
    /// When an operator last asked for a backup.
    pub requested_at: Timestamp,
    /// The current time.
    pub now: Timestamp,
    /// The same, unless the clock has just jumped.
    pub retention_time: Timestamp,
    /// Whether the values that compaction has removed must leave the backup now.
    pub erases: bool,
}

/// Whether a backup has this topic. No transaction outlives a restore, so their state is left out.
pub fn is_backed_up(topic: &str) -> bool {
    topic != TRANSACTIONS_TOPIC
}

impl LocalLog {
    /// About how much of it is above this offset.
    pub fn bytes_from(&self, offset: Offset) -> u64 {
        let share = (self.end - offset.max(self.start)).max(0) as f64
            / (self.end - self.start).max(1) as f64;
        (self.bytes as f64 * share).ceil() as u64
    }
}

impl Policy {
    /// `None` if the topic isn't uploaded.
    pub fn purpose(&self) -> Option<Purpose> {
        match &self.config.tier {
            Some(tier) => tier.is_copied.then_some(Purpose::Tier),
            None => self.backs_up.then_some(Purpose::Backup),
        }
    }

    /// Whether all stable records are needed now, whatever `remote.copy.lag.*` says.
    pub fn is_backup_due(&self, remote: &RemoteLog, local: &LocalLog) -> bool {
        let is_wanted = remote.end() < local.wanted_end && local.wanted_end <= local.stable_end;
        is_wanted || (self.backs_up && self.is_overdue(remote))
    }

    /// `None` if the bucket is up to date.
    pub fn next_task(&self, remote: &RemoteLog, local: &LocalLog) -> Option<Task> {
        let backup = remote
            .manifest
            .as_ref()
            .filter(|it| it.purpose == Purpose::Backup);
        let is_restored = backup.is_some_and(|it| !it.origins.is_empty());
        if local.end < remote.end() && (backup.is_none() || self.backs_up || is_restored) {
            return backup.map(|_| Task::Download);
        }
        if remote.is_suspect {
            return (local.stable_end >= remote.end()).then_some(Task::Reconcile);
        }
        let is_needed = is_restored && local.stable_end < remote.end();
        if backup.is_some()
            && !self.backs_up
            && !is_needed
            && (!self.keeps_backups || self.purpose().is_some())
        {
            return Some(Task::Discard);
        }
        if self.is_upload_due(remote, local) {
            return Some(Task::Upload);
        }
        self.needs_maintenance(remote, local)
            .then_some(Task::Maintain)
    }

    /// Whether [`Task::Maintain`] would change anything.
    pub fn needs_maintenance(&self, remote: &RemoteLog, local: &LocalLog) -> bool {
        let expires = |manifest: &ManifestSummary| {
            let rest = |bytes| manifest.bytes - bytes + local.backlog_bytes;
            let expired_to = manifest
                .oldest
                .and_then(|(time, bytes)| self.expired_to(time, rest(bytes), local));
            expired_to.is_some_and(|end| end > manifest.start)
        };
        let has_deleted = |it: &ManifestSummary| it.start < remote.log_start(local.start);
        let is_borrowed = |manifest: &ManifestSummary| !manifest.origins.is_empty();
        let may_shrink = || {
            remote.manifest.as_ref().is_some_and(has_deleted) || remote.tier().is_some_and(expires)
        };
        remote.tier().is_some_and(is_borrowed) || (!local.is_reserved && may_shrink())
    }

    fn is_upload_due(&self, remote: &RemoteLog, local: &LocalLog) -> bool {
        let (end, Some(purpose)) = (remote.end(), self.purpose()) else {
            return false;
        };
        if remote
            .manifest
            .as_ref()
            .is_some_and(|it| it.purpose != purpose || self.is_obsolete(it, local))
        {
            return local.stable_end >= end;
        }

        let has_segment = local.sealed_end.max(local.start) > end;
        let is_due = self.is_overdue(remote) || self.is_backup_due(remote, local);
        local.stable_end > end && (has_segment || is_due)
    }

    fn is_overdue(&self, remote: &RemoteLog) -> bool {
        // After a change of the clock, the time may be in the future.
        let is_old = |time: Timestamp| {
            time < self.requested_at || (self.now - time).abs() >= self.interval_ms
        };
        remote
            .manifest
            .as_ref()
            .is_none_or(|it| is_old(it.complete_at))
    }

    /// Whether a backup has to be replaced as a whole.
    pub(super) fn is_obsolete(&self, manifest: &ManifestSummary, local: &LocalLog) -> bool {
        let is_bloated = manifest.bytes > BACKUP_GROWTH_MAX * local.bytes + OVERHEAD_BYTES;
        // Values that must leave the log in time must leave its backup too.
        let period_ms = self
            .config
            .max_compaction_lag_ms
            .max(self.interval_ms.saturating_mul(INTERVALS_PER_RENEWAL_MIN));
        let is_stale = manifest.complete_at.0 / period_ms < self.now.0 / period_ms;
        let is_compacted = self.config.cleanup_policy.compacts() && (is_bloated || is_stale);
        manifest.purpose == Purpose::Backup
            && (is_compacted
                || self.erases
                || manifest.key != self.key
                || !manifest.origins.is_empty())
    }

    /// The manifest to which an upload adds its objects. `committed` is `None` unless the log continues it.
    ///
    /// It fails if that would lose tiered records.
    pub fn base_for_upload(
        &self,
        committed: Option<Manifest>,
        remote: &RemoteLog,
        local: &LocalLog,
    ) -> Result<Manifest, String> {
        let is_usable = |it: &ManifestSummary| {
            self.purpose() == Some(it.purpose) && !self.is_obsolete(it, local)
        };
        let mut committed = match committed
            .filter(|_| remote.manifest.as_ref().is_some_and(is_usable))
        {
            Some(manifest) => manifest,
            None if remote.tier().is_some() => {
                return Err("the leader's log doesn't continue the records in the bucket".into());
            }
            None => Manifest {
                key: self.key,
                ..Manifest::default()
            },
        };
        self.expire(&mut committed, remote, local);
        if committed.objects.is_empty() {
            committed.move_start(local.start);
        }
        // No reservation brings back records that were deleted before their upload.
        if committed.end < local.start {
            committed.move_start(remote.log_start(local.start));
        }
        match committed.end < local.start {
            true => Err(format!(
                "offsets {} to {} are neither in the bucket nor on the leader: elect a replica that has them, or delete the records before offset {}",
                committed.end,
                local.start + -1,
                local.start
            )),
            false => Ok(committed),
        }
    }

    /// Drops what is deleted or has expired. A backup follows the start of its log.
    pub fn expire(&self, manifest: &mut Manifest, remote: &RemoteLog, local: &LocalLog) {
        if local.is_reserved {
            return;
        }
        manifest.move_start(remote.log_start(local.start));
        let mut rest = manifest.bytes() + local.backlog_bytes;
        let mut start = manifest.start;
        for object in manifest.objects.iter().filter(|_| remote.tier().is_some()) {
            rest -= object.bytes;
            let end = self.expired_to(object.time(), rest, local).unwrap_or(start);
            start = start.max(end.min(object.offsets.end));
            if start < object.offsets.end {
                break;
            }
        }
        manifest.move_start(start);
    }

    /// How far retention may delete the oldest object, after which the log has `rest` bytes. `None` if it hasn't expired.
    fn expired_to(&self, time: Timestamp, rest: u64, local: &LocalLog) -> Option<Offset> {
        let is_exceeded =
            |limits: RetentionLimits| limits.is_exceeded(self.retention_time - time, rest);
        let hold = local.hold.filter(|hold| !is_exceeded(hold.limits));
        is_exceeded(self.config.retention())
            .then(|| hold.map_or(Offset(i64::MAX), |hold| hold.from))
    }
}
