//! [`Board`]: the problems and the progress that a node's archiver and readers publish.

use std::collections::BTreeMap;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use arc_swap::ArcSwapOption;

use super::{Result, TierError, Tiers};
use crate::log_limiter::LogLimiter;
use crate::status::{Gauges, gauge};
use klamm_engine::metadata::MetadataImage;
use klamm_engine::tier::{Chore, Failure, PointRequest, RestorePoint, Standing};
use klamm_model::{ErrorCode, PartitionId, lock};

/// How long a failed read is shown.
const READ_PROBLEM_AGE_MAX: Duration = Duration::from_secs(60);
/// Longer than the pause between two reports of a node about its part in a restore point.
const OBSTACLE_AGE_MAX: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Activity {
    Chore(Chore),
    Read(PartitionId),
}

/// It can be read while the archiver hangs.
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

    /// The partitions whose transfers have stopped at a missing or damaged object, each with the error.
    pub fn damaged_transfers(&self) -> Vec<(PartitionId, String)> {
        let problems = lock(&self.problems);
        let damaged = problems
            .iter()
            .filter_map(|(activity, problem)| match activity {
                Activity::Chore(Chore::Transfer(id)) if problem.is_damage => {
                    Some((*id, problem.text.clone()))
                }
                _ => None,
            });
        damaged.collect()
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
    pub fn point_delay(&self) -> Option<(Duration, String)> {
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

    pub fn drop_outdated(&self) {
        lock(&self.problems).retain(|activity, problem| {
            matches!(activity, Activity::Chore(_))
                || problem.seen_at.elapsed() < READ_PROBLEM_AGE_MAX
        });
    }

    pub fn texts(&self, activities: impl IntoIterator<Item = Activity>) -> Vec<String> {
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
}
