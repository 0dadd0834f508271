//! [`Archiving`]: decides what a node does in the bucket, and when.
//!
//! Its actor asks for [`Work`], carries it out, and reports the outcome. After the store has failed or has turned out to be
//! foreign, all other chores wait for a new registration, so that not every partition has to try.

use std::collections::BTreeMap;
use std::sync::Arc;

use klamm_model::{
    BrokerId, CONNECT_TOPIC, Now, PartitionId, SCHEMAS_TOPIC, SettledClock, Timestamp, TopicId,
    Uptime,
};

use super::agenda::{Agenda, Chore, Lane};
use super::collector::{Collector, Sweep};
use super::points::Points;
use super::purges::Purges;
use super::snapshots::{CHANGE_DELAY_MS, Snapshots};
use super::{
    Claim, Claims, Cut, KeptPoints, KeyId, LocalLog, PointId, PointRequest, Policy, RemoteLog,
    RestorePoint, Task,
};
use crate::metadata::remote::RemoteCommand;
use crate::metadata::{MetadataImage, TopicConfig};

/// How often a node looks for work, unless the upload interval is shorter.
const TICK_MS: i64 = 1000;

/// A node's part of `[remote]`.
#[derive(Clone, Copy, Debug)]
pub struct Settings {
    /// The node.
    pub broker: BrokerId,
    /// Its backup key, if it makes backups.
    pub key: Option<KeyId>,
    /// How long a record may wait for its upload.
    pub upload_interval_ms: i64,
    /// How long garbage stays for the readers of earlier manifests.
    pub garbage_delay_ms: i64,
    /// How long a deleted topic can be restored.
    pub delete_delay_ms: i64,
    /// How long the restore points keep what was removed.
    pub keep_points_ms: i64,
    /// How often each partition's objects are checked.
    pub scrub_interval_ms: u64,
}

/// What a node knows at one moment.
pub struct View {
    /// Its metadata, which may be behind.
    pub image: Arc<MetadataImage>,
    /// The broker that it takes for the active controller.
    pub controller: BrokerId,
    /// The time.
    pub now: Now,
}

/// What a chore does in its turn.
#[derive(Clone, Debug)]
pub enum Work {
    /// Nothing is due any more.
    Nothing,
    /// Find the cluster's marker and no foreign claim in the bucket, and commit that.
    Register,
    /// Make all pointers suspect, and unregister.
    Withdraw {
        /// To be committed and written first, whatever other claims the bucket has.
        objection: Option<Claim>,
    },
    /// Ask for the partition's [`task`](Archiving::task), and do it.
    Transfer(PartitionId),
    /// List a partition's folder.
    Sweep(Sweep),
    /// Write a snapshot of the metadata, and report it with [`Archiving::saved`].
    Snapshot,
    /// Tell the operator that the backup will be deleted.
    WarnOfExpiry,
    /// Cut all logs, wait for their uploads, and write the restore point.
    TakePoint {
        /// No point is written that [repeats](RestorePoint::repeats) this one.
        previous: Option<Arc<RestorePoint>>,
    },
    /// List the restore points, and read the latest.
    ListPoints,
    /// Delete the points before this one, and let what only they needed become garbage.
    ExpirePoints(PointId),
    /// Delete all snapshots and points.
    ExpireBackup,
    /// Delete all objects of a topic.
    Purge(TopicId),
    /// Change the metadata.
    Commit(RemoteCommand),
}

/// How [`Work`] has succeeded.
#[derive(Clone, Debug)]
pub enum Outcome {
    /// There was nothing to do.
    Idle,
    /// The chore is done.
    Finished,
    /// The chore needs another turn.
    Unfinished,
    /// The records wait for `remote.copy.lag.*` of these configs.
    Lagging(Arc<TopicConfig>),
    /// The topic's folder had this many objects.
    Purged(TopicId, usize),
    /// The bucket has these restore points.
    Listed(KeptPoints),
    /// This point is committed. `None` if it would have repeated the previous one.
    Taken(Option<Arc<RestorePoint>>),
}

/// How [`Work`] has failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Failure {
    /// The store didn't answer.
    Unavailable,
    /// The bucket isn't the cluster's, or another history of the cluster has written to it.
    Foreign,
    /// The same, by a node whose start the cluster doesn't know of.
    Rival,
    /// This node may read the bucket, but not write to it.
    ReadOnly,
    /// Only this chore has a problem.
    Own,
}

/// What the node believes of its bucket.
#[derive(Clone, Copy, PartialEq)]
enum Access {
    /// It hasn't been open since the start.
    Unverified,
    Open,
    InDoubt,
    /// It serves only the downloads of a restore.
    ReadOnly,
    /// The cluster is yet to be told.
    Foreign,
    /// The cluster and its rival are yet to be told.
    Contested,
    Withdrawn,
}

/// The state machine of a node's archiver. A `Waiter` is work that waits for a claim.
pub struct Archiving<Waiter> {
    /// Work asks for a claim before it commits or deletes objects.
    pub claims: Claims<Waiter>,
    /// This node's part in the restore point that is being taken.
    pub cut: Option<Cut>,
    settings: Settings,
    access: Access,
    agenda: Agenda,
    collector: Collector,
    snapshots: Snapshots,
    points: Points,
    purges: Purges,
    /// When a partition was last found lagging, and with which configs.
    lagging: BTreeMap<PartitionId, (Uptime, Arc<TopicConfig>)>,
    /// When an operator last asked for a backup.
    requested_at: Timestamp,
    /// Retention must not trust a clock that has just jumped.
    clock: SettledClock,
    next_tick: Uptime,
    /// When this node last looked for foreign claims.
    registered_at: Uptime,
}

impl Settings {
    /// How often the node looks for work.
    pub fn tick_ms(&self) -> i64 {
        TICK_MS.min(self.upload_interval_ms)
    }
}

impl<Waiter> Archiving<Waiter> {
    /// `run` must be random.
    pub fn new(settings: Settings, run: u64, now: Now) -> Self {
        Archiving {
            claims: Claims::new(settings.broker, run),
            cut: None,
            settings,
            access: Access::Unverified,
            agenda: Agenda::default(),
            collector: Collector::new(now.wall),
            snapshots: Snapshots::default(),
            points: Points::default(),
            purges: Purges::default(),
            lagging: BTreeMap::new(),
            requested_at: Timestamp::NONE,
            clock: SettledClock::new(now),
            next_tick: now.uptime,
            registered_at: now.uptime,
        }
    }

    /// Puts a chore on the agenda. A scrub waits for the collector's next round.
    pub fn add(&mut self, chore: Chore) {
        match chore {
            Chore::Scrub(partition) => self.collector.add(partition),
            _ => self.agenda.add(chore),
        }
    }

    /// Makes everything due that is waiting for the upload interval.
    pub fn request_backup(&mut self, now: Timestamp) {
        self.requested_at = now;
        self.points.request();
        self.agenda.add(Chore::Point);
    }

    /// What has become of the last [request](Self::request_backup), if this node is the active controller.
    pub fn point_request(&self) -> PointRequest {
        match self.points.requested() {
            PointRequest::Served(id) if self.snapshots.named_point() < Some(id) => {
                PointRequest::Begun
            }
            request => request,
        }
    }

    /// The point that a restore would take, if this node is the active controller and knows of no damage to it.
    pub fn latest_point(&self, image: &MetadataImage) -> Option<Arc<RestorePoint>> {
        self.points.latest(image).cloned()
    }

    /// A snapshot of this image is committed.
    pub fn saved(&mut self, image: Arc<MetadataImage>) {
        self.snapshots.saved = Some(image);
    }

    /// Starts the next chore that has its turn. To be called until it returns `None`, after each other call and at the
    /// [`deadline`](Self::deadline).
    pub fn start(&mut self, view: &View) -> Option<(Chore, Work)> {
        if view.now.uptime >= self.next_tick {
            self.tick(view);
        }
        if !self.agenda.is_busy(Lane::Scrubs) {
            self.add_scrubs(view);
        }
        let is_open = |lane| match self.access {
            Access::Open => true,
            Access::ReadOnly => matches!(lane, Lane::Registration | Lane::Transfers),
            _ => lane == Lane::Registration,
        };
        let chore = self.agenda.start(view.now.uptime, is_open)?;
        Some((chore, self.work(chore, view).unwrap_or(Work::Nothing)))
    }

    fn tick(&mut self, view: &View) {
        let (now, settings) = (view.now.uptime, self.settings);
        self.next_tick = now + settings.tick_ms();
        (self.lagging).retain(|_, (since, _)| now - *since < settings.upload_interval_ms);
        // A copy deletes only after the garbage delay, so even an idle original has objected by then.
        let is_watch_due = view.controller == settings.broker
            && now - self.registered_at >= settings.garbage_delay_ms / 2;
        if is_watch_due || !view.image.remote().has_bucket(settings.broker) {
            self.doubt_bucket();
        }
        if self.access != Access::Open {
            self.agenda.add(Chore::Register);
        }
        self.cut.take_if(|cut| cut.is_abandoned(now));
        for chore in [Chore::Expiry, Chore::Snapshot, Chore::Point, Chore::Purge] {
            self.agenda.add(chore);
        }
    }

    fn add_scrubs(&mut self, view: &View) {
        let claims = self.claims.count();
        for partition in self.collector.advance(&self.settings, view, claims) {
            // In a foreign bucket, all objects would seem to be missing.
            self.doubt_bucket();
            self.agenda.add(Chore::Scrub(partition));
        }
    }

    fn work(&mut self, chore: Chore, view: &View) -> Option<Work> {
        match chore {
            Chore::Register => Some(Work::Register),
            Chore::Withdraw => match self.access {
                Access::Foreign => Some(Work::Withdraw { objection: None }),
                Access::Contested => Some(Work::Withdraw {
                    objection: Some(self.claims.objection(view.image.version())),
                }),
                _ => None,
            },
            Chore::Transfer(partition) => Some(Work::Transfer(partition)),
            Chore::Scrub(partition) => self.collector.sweep(partition).map(Work::Sweep),
            Chore::Snapshot => self.snapshots.work(&self.settings, view, self.requested_at),
            Chore::Purge => (self.purges).work(&self.settings, view, self.clock.time(view.now)),
            Chore::Point => self.points.work(&self.settings, view),
            Chore::Expiry => (self.points).upkeep(&self.settings, view, self.clock.time(view.now)),
        }
    }

    /// Ends a chore's turn.
    pub fn finish(&mut self, chore: Chore, outcome: Result<Outcome, Failure>, now: Uptime) {
        self.judge_bucket(chore, outcome.as_ref().err().copied());
        match (chore, &outcome) {
            (Chore::Transfer(partition), Ok(Outcome::Lagging(config))) => {
                self.lagging.insert(partition, (now, config.clone()));
            }
            (_, Ok(Outcome::Idle)) => {}
            (Chore::Register, _) => self.registered_at = now,
            (Chore::Transfer(partition), _) | (Chore::Scrub(partition), Err(_)) => {
                self.collector.add(partition);
            }
            (_, Ok(Outcome::Purged(topic, objects))) => self.purges.note(*topic, *objects, now),
            (_, Ok(Outcome::Listed(kept))) => {
                self.points.listed(kept.clone(), now);
                self.agenda.add(Chore::Point);
            }
            (_, Ok(Outcome::Taken(point))) => {
                self.points.taken(point.clone(), now);
                // The first point has to be listed, and a backup should end after that reading of the bucket.
                self.agenda.add(Chore::Expiry);
                self.agenda.add(Chore::Snapshot);
            }
            _ => {}
        }
        match (chore, outcome) {
            // A scrub that has failed is in the next round.
            (Chore::Scrub(_), _)
            | (_, Ok(Outcome::Idle | Outcome::Finished | Outcome::Lagging(_)))
            | (_, Ok(Outcome::Taken(_))) => {
                self.agenda.finish(chore);
            }
            (_, Ok(Outcome::Unfinished | Outcome::Purged(..) | Outcome::Listed(_))) => {
                self.agenda.finish(chore);
                self.agenda.add(chore);
            }
            (_, Err(_)) => self.agenda.retry(chore, now),
        }
    }

    /// A request of a running chore has failed, and the chore itself tries again.
    pub fn note_failure(&mut self, chore: Chore, failure: Failure) {
        self.judge_bucket(chore, Some(failure));
    }

    fn judge_bucket(&mut self, chore: Chore, failure: Option<Failure>) {
        // An outage must not keep the logs reserved.
        self.cut
            .take_if(|_| chore == Chore::Register && failure.is_some());
        let is_foreign = matches!(failure, Some(Failure::Foreign | Failure::Rival));
        self.access = match (self.access, chore, failure) {
            (_, Chore::Register, None) => Access::Open,
            (_, Chore::Register, Some(Failure::ReadOnly)) => Access::ReadOnly,
            (Access::InDoubt, Chore::Register, Some(Failure::Rival)) => Access::Contested,
            (Access::Unverified | Access::InDoubt, Chore::Register, _) if is_foreign => {
                Access::Foreign
            }
            (Access::Foreign | Access::Contested, Chore::Withdraw, None) => Access::Withdrawn,
            // The check waits for the next tick, which slows down the retries if the store answers only listings.
            (Access::Open, ..) if is_foreign || failure == Some(Failure::Unavailable) => {
                Access::InDoubt
            }
            (access, ..) => access,
        };
        if chore == Chore::Register && matches!(self.access, Access::Foreign | Access::Contested) {
            self.agenda.add(Chore::Withdraw);
        }
    }

    fn doubt_bucket(&mut self) {
        if self.access == Access::Open {
            self.access = Access::InDoubt;
            self.agenda.add(Chore::Register);
        }
    }

    /// When [`start`](Self::start) has work even if nothing else happens.
    pub fn deadline(&self) -> Uptime {
        (self.next_tick.min(self.agenda.deadline())).min(self.collector.deadline())
    }

    /// How many chores wait, run or rest.
    pub fn chore_count(&self) -> usize {
        self.agenda.len()
    }

    /// The rules for a topic's partitions.
    pub fn policy(&mut self, view: &View, topic: &str, config: Arc<TopicConfig>) -> Policy {
        let (settings, remote) = (&self.settings, view.image.remote());
        Policy {
            config,
            key: settings.key.filter(|_| view.image.is_private_topic(topic)),
            backs_up: settings.key.is_some() && super::is_backed_up(topic),
            keeps_backups: remote.has_backups() || remote.keeps_backup(),
            interval_ms: match topic {
                // A restored registry would give a lost schema's id to another schema.
                SCHEMAS_TOPIC | CONNECT_TOPIC => settings.upload_interval_ms.min(CHANGE_DELAY_MS),
                _ => settings.upload_interval_ms,
            },
            requested_at: self.requested_at,
            now: view.now.wall,
            retention_time: self.clock.time(view.now),
            erases: false,
        }
    }

    /// What the leader of a partition does next, or `None` if the bucket is up to date.
    pub fn task(
        &self,
        partition: PartitionId,
        policy: &Policy,
        remote: &RemoteLog,
        local: &LocalLog,
        is_asleep: impl FnOnce() -> bool,
    ) -> Option<Task> {
        let task = policy.next_task(remote, local)?;
        if self.access == Access::ReadOnly {
            return (task == Task::Download).then_some(task);
        }
        // Only the log knows when the lag has passed, and a sleeping log shouldn't be woken for that at each tick.
        let was_lagging =
            || (self.lagging.get(&partition)).is_some_and(|(_, config)| *config == policy.config);
        if task == Task::Upload
            && was_lagging()
            && is_asleep()
            && !policy.is_backup_due(remote, local)
        {
            return policy
                .needs_maintenance(remote, local)
                .then_some(Task::Maintain);
        }
        Some(task)
    }
}
