//! What operators see of tiering and backups.

use std::collections::BTreeMap;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use arc_swap::ArcSwapOption;

use super::points::POINT_PATIENCE;
use super::{Result, TierError, Tiers};
use crate::log_limiter::LogLimiter;
use crate::partition::{LocalTopic, PartitionHandle};
use crate::status::{Gauges, gauge};
use klamm_engine::metadata::MetadataImage;
use klamm_engine::tier::{Chore, Failure, PointRequest, RestorePoint, Standing, is_backed_up};
use klamm_model::{ErrorCode, Offset, PartitionId, Timestamp, lock};
use klamm_protocol::describe_backup::{self, TopicInPoint};
use klamm_protocol::describe_remote::{RemotePartition, Response};

/// How long a failed read is shown.
const READ_PROBLEM_AGE_MAX: Duration = Duration::from_secs(60);
/// Longer than the pause between two reports of a node about its part in a restore point.
const OBSTACLE_AGE_MAX: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Activity {
    Chore(Chore),
    Read(PartitionId),
}

/// What the archiver and the readers publish. It can be read while the archiver hangs.
#[derive(Default)]
pub struct Board {
    /// The last error of each activity, until it succeeds.
    problems: Mutex<BTreeMap<Activity, Problem>>,
    /// The metadata that this node has backed up last.
    pub saved: ArcSwapOption<MetadataImage>,
    /// How many chores are on the agenda.
    pub chores: AtomicUsize,
    pub standing: Mutex<Standing>,
    /// What has become of an operator's last request, and the latest restore point.
    pub latest_point: Mutex<(PointRequest, Option<Arc<RestorePoint>>)>,
    /// The restore point that this node is taking.
    point: Mutex<Option<PendingPoint>>,
}

struct PendingPoint {
    /// When the first attempt began.
    since: Instant,
    /// What it has last waited for, and when, unless that was only an upload.
    obstacle: Option<(String, Instant)>,
    progress: Option<String>,
}

struct Problem {
    text: String,
    /// When the activity began to fail.
    since: Instant,
    seen_at: Instant,
    logged: LogLimiter,
    /// A successful read says nothing about an object at another offset.
    outlasts_success: bool,
    is_damage: bool,
}

impl Activity {
    /// What its failure means, and for which partition.
    fn failure(self) -> (&'static str, Option<PartitionId>) {
        use Chore::*;
        match self {
            Activity::Chore(Register | Withdraw) => ("uploads are waiting for the bucket", None),
            Activity::Chore(Transfer(id)) => ("a transfer failed, and will be retried", Some(id)),
            Activity::Chore(Scrub(id)) => ("the check of its objects failed", Some(id)),
            Activity::Chore(Snapshot) => ("the backup of the metadata failed", None),
            Activity::Chore(Purge) => ("purging a deleted topic failed", None),
            Activity::Chore(Point) => ("writing a restore point failed", None),
            Activity::Chore(Expiry) => ("the upkeep of the restore points failed", None),
            Activity::Read(id) => ("a client's read failed", Some(id)),
        }
    }

    pub fn describe(self, error: &TierError) -> String {
        let (failure, _) = self.failure();
        match error {
            TierError::Refused(refusal) if refusal.code == ErrorCode::KafkaStorageError => {
                format!("{failure}: {}", refusal.message)
            }
            error => format!("{failure}: {error}"),
        }
    }
}

impl Gauges for Board {
    fn values(&self) -> Vec<(&'static str, i64)> {
        self.drop_outdated();
        let (chores, problems) = (self.chores.load(Relaxed), lock(&self.problems).len());
        vec![("chores", gauge(chores)), ("problems", gauge(problems))]
    }
}

impl Board {
    pub fn failed_chores(&self) -> Vec<Chore> {
        let problems = lock(&self.problems);
        let chores = problems.keys().filter_map(|activity| match activity {
            Activity::Chore(chore) => Some(*chore),
            Activity::Read(_) => None,
        });
        chores.collect()
    }

    /// For how long the partition's uploads have been failing, if they are.
    pub fn failing_for(&self, id: PartitionId) -> Option<Duration> {
        let problems = lock(&self.problems);
        let chores = [Chore::Register, Chore::Transfer(id)].map(Activity::Chore);
        let failures = chores.iter().filter_map(|chore| problems.get(chore));
        failures.map(|problem| problem.since.elapsed()).max()
    }

    pub fn registration_problem(&self) -> Option<String> {
        self.texts([Activity::Chore(Chore::Register)]).pop()
    }

    pub fn begin_point(&self) {
        lock(&self.point).get_or_insert_with(|| PendingPoint {
            since: Instant::now(),
            obstacle: None,
            progress: None,
        });
    }

    /// Several nodes report in turn, and one that only uploads must not hide another's obstacle.
    pub fn delay_point(&self, reason: String, is_progress: bool) {
        if let Some(point) = &mut *lock(&self.point) {
            if is_progress {
                point
                    .obstacle
                    .take_if(|(_, seen_at)| seen_at.elapsed() > OBSTACLE_AGE_MAX);
                point.progress = Some(reason);
            } else {
                point.obstacle = Some((reason, Instant::now()));
            }
        }
    }

    /// For how long the next point has been under way, and what it waits for.
    fn point_delay(&self) -> Option<(Duration, String)> {
        let point = lock(&self.point);
        let PendingPoint {
            since,
            obstacle,
            progress,
        } = point.as_ref()?;
        let reason = obstacle
            .as_ref()
            .map(|(reason, _)| reason)
            .or(progress.as_ref());
        Some((since.elapsed(), reason?.clone()))
    }

    fn drop_outdated(&self) {
        lock(&self.problems).retain(|activity, problem| {
            matches!(activity, Activity::Chore(_))
                || problem.seen_at.elapsed() < READ_PROBLEM_AGE_MAX
        });
    }

    fn texts(&self, activities: impl IntoIterator<Item = Activity>) -> Vec<String> {
        let problems = lock(&self.problems);
        let failed = activities
            .into_iter()
            .filter_map(|activity| problems.get(&activity));
        failed.map(|problem| problem.text.clone()).collect()
    }
}

impl Tiers {
    /// Remembers and logs an error, or forgets the last one.
    pub(super) fn report<T>(&self, activity: Activity, outcome: &Result<T>) {
        use ErrorCode::{
            FencedLeaderEpoch, InvalidUpdateVersion, NotLeaderOrFollower, OffsetOutOfRange,
            UnknownLeaderEpoch,
        };
        let ((_, partition), mut problems) = (activity.failure(), lock(&self.board.problems));
        if activity == Activity::Chore(Chore::Point) && outcome.is_ok() {
            *lock(&self.board.point) = None;
        }
        let text = match outcome {
            Err(TierError::Delayed(reason)) => {
                log::debug!("the restore point is delayed: {reason}");
                problems.remove(&activity);
                return self.board.delay_point(reason.clone(), false);
            }
            Ok(_)
                if problems
                    .get(&activity)
                    .is_some_and(|it| it.outlasts_success) =>
            {
                return;
            }
            Ok(_) => return drop(problems.remove(&activity)),
            // The log or the metadata have changed meanwhile, and the next attempt goes by that.
            Err(TierError::Refused(it))
                if matches!(
                    it.code,
                    NotLeaderOrFollower
                        | FencedLeaderEpoch
                        | UnknownLeaderEpoch
                        | InvalidUpdateVersion
                        | OffsetOutOfRange
                ) =>
            {
                return;
            }
            Err(error) => activity.describe(error),
        };
        let (since, mut logged) = match problems.remove(&activity) {
            Some(earlier) => (earlier.since, earlier.logged),
            None => (Instant::now(), LogLimiter::default()),
        };
        if logged.allows() {
            let name = partition.and_then(|id| self.image().name_of(id));
            log::error!(
                "{}{text}",
                String::from_iter(name.map(|it| format!("partition {it}: ")))
            );
        }
        let is_outage = outcome
            .as_ref()
            .is_err_and(|error| error.failure() == Failure::Unavailable);
        let problem = Problem {
            text,
            since,
            seen_at: Instant::now(),
            logged,
            outlasts_success: matches!(activity, Activity::Read(_)) && !is_outage,
            is_damage: outcome.as_ref().is_err_and(TierError::is_damage),
        };
        problems.insert(activity, problem);
    }

    /// The state of this node, and of the partitions that it leads in the wanted topics. It wakes no replica.
    pub fn describe(&self, is_wanted: impl Fn(&str) -> bool) -> Response {
        let (image, mut partitions) = (self.image(), Vec::new());
        self.board.drop_outdated();
        if self.reader.is_some() || image.remote().marker.is_some() {
            for (_, topic) in self
                .node
                .partitions
                .current()
                .topics()
                .filter(|it| is_wanted(it.0.as_str()))
            {
                partitions.extend(
                    self.led(&image, topic)
                        .filter_map(|it| self.describe_partition(&image, topic, it)),
                );
            }
        }
        let chores = [
            Chore::Register,
            Chore::Snapshot,
            Chore::Point,
            Chore::Expiry,
            Chore::Purge,
        ];
        let mut problems = self.board.texts(chores.map(Activity::Chore));
        if let Some((waited, reason)) = self
            .board
            .point_delay()
            .filter(|delay| delay.0 > POINT_PATIENCE)
        {
            let minutes = waited.as_secs() / 60;
            problems.push(format!(
                "the next restore point has waited for {minutes} min: {reason}"
            ));
        }
        let (key, remote) = (self.settings().key, image.remote());
        if let Some((other, _)) = remote
            .brokers
            .iter()
            .find(|(_, theirs)| theirs.is_some() && **theirs != key)
        {
            problems.push(format!(
                "it doesn't have the same remote.backup_key_file as broker {other}"
            ));
        }
        if self.reader.is_some()
            && !self.backs_up()
            && !remote.has_backups()
            && remote.keeps_backup()
        {
            problems.push(
                "without remote.backup_key_file, the backup will be deleted after \
                 remote.delete_delay_ms"
                    .into(),
            );
        }
        if let (Err(refusal), false) = (self.reader(), partitions.is_empty()) {
            problems.push(refusal.message.to_string());
        }
        Response {
            has_bucket: self.reader.is_some(),
            backs_up: self.backs_up(),
            problems,
            metadata_saved_at: remote.snapshot.map_or(Timestamp::NONE, |it| it.at),
            is_metadata_saved: self.node.controller.active_broker() == self.node.controller.node
                && self
                    .board
                    .saved
                    .load()
                    .as_ref()
                    .is_some_and(|saved| image.is_saved_as(saved)),
            partitions,
        }
    }

    /// The restore points, which only the active controller knows, and the restores that damage has stopped on this node.
    pub fn describe_backup(&self, lists_topics: bool) -> describe_backup::Response {
        let (request, point) = lock(&self.board.latest_point).clone();
        let (image, controller) = (self.image(), &self.node.controller);
        let trusted = image.remote().points.and_then(|points| points.trusted());
        let point = point.filter(|point| Some(point.id) == trusted);
        let topics = point.iter().filter(|_| lists_topics).flat_map(|point| {
            image.topics().map(|topic| TopicInPoint {
                name: topic.name.to_string(),
                ends: Vec::from_iter(topic.partition_ids().map(|id| {
                    point.extents.get(&id).map_or(Offset::ZERO, |extent| {
                        let open = extent.open_transactions.iter().map(|(_, first)| *first);
                        open.fold(extent.offsets.end, Offset::min)
                    })
                })),
            })
        });
        let stopped = lock(&self.board.problems);
        let stopped = stopped
            .iter()
            .filter_map(|(activity, problem)| match activity {
                Activity::Chore(Chore::Transfer(id)) if problem.is_damage => {
                    image.remote().log(*id).manifest.as_ref()?.origins.first()?;
                    Some(format!("{}: {}", image.name_of(*id)?, problem.text))
                }
                _ => None,
            });
        describe_backup::Response {
            stopped_restores: stopped.collect(),
            takes_points: self.backs_up() && image.takes_points(),
            checks_objects: image.takes_points(),
            is_controller: controller.active_broker() == controller.node,
            point_time: trusted.map_or(Timestamp::NONE, |id| id.at),
            has_settings: point
                .as_ref()
                .is_some_and(|point| point.has_settings_of(&image)),
            is_requested: request != PointRequest::None,
            is_served: request == PointRequest::Served,
            delay: self.board.point_delay().map(|(_, reason)| reason),
            topics: topics.collect(),
            ..Default::default()
        }
    }

    /// For how long this node has been trying to take the next restore point.
    pub fn point_delay(&self) -> Duration {
        self.board
            .point_delay()
            .map_or(Duration::ZERO, |(waited, _)| waited)
    }

    fn describe_partition(
        &self,
        image: &MetadataImage,
        topic: &LocalTopic,
        replica: &PartitionHandle,
    ) -> Option<RemotePartition> {
        let (id, gauges, is_tiered) = (replica.id(), replica.gauges(), topic.config.tier.is_some());
        let remote = image.remote().log(id);
        let (local, manifest) = (gauges.local_log(remote.end()), remote.manifest.as_ref());
        let (start, end) = (remote.log_start(local.start), gauges.high_watermark());
        let borrowed = manifest
            .iter()
            .flat_map(|it| &it.origins)
            .map(|it| it.offsets.end - it.offsets.start);
        let chores = [Chore::Transfer(id), Chore::Scrub(id)].map(Activity::Chore);
        let mut problems = self
            .board
            .texts(chores.into_iter().chain([Activity::Read(id)]));
        if self.backs_up()
            && topic.config.tier.is_some_and(|it| !it.is_copied)
            && remote.end().max(start) < end
        {
            problems.push("remote.log.copy.disable keeps its new records out of the backup".into());
        }
        let needed = image
            .remote()
            .log_to_reach(id, self.node.controller.node)
            .end();
        let is_in_backup = self.backs_up() && is_backed_up(topic.name.as_str());
        (is_tiered || is_in_backup || remote.restored_to.is_some()).then(|| RemotePartition {
            topic: topic.name.to_string(),
            partition: id.partition,
            is_tiered,
            start,
            local_start: local.start,
            uploaded_to: remote.end().max(start),
            stable_end: end + -gauges.last_stable_offset_lag(),
            end,
            local_bytes: local.bytes,
            remote_bytes: manifest.map_or(0, |it| it.bytes),
            backlog_bytes: local.bytes_from(remote.end()),
            complete_at: manifest
                .map(|it| it.complete_at)
                .filter(|it| it.0 > 0)
                .unwrap_or(Timestamp::NONE),
            unreadable_offsets: (needed - end).max(0),
            borrowed_offsets: borrowed.max().unwrap_or(0),
            problems,
        })
    }
}
