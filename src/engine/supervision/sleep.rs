//! Sleeping replicas, which have no actor, no open file and no timer (ADR 0051).
//!
//! A replica is told to sleep when it hasn't been used for a while. While too many logs are open, the least recently used
//! ones are told earlier. It refuses if it has anything left to do. What remains of it is the summary of its log, and
//! changes of its leader or its ISR cost no I/O.
//!
//! It is woken by a message that the summary can't answer, when retention or compaction is due, or when a follower's log
//! differs (`comparison`). Wake-ups take turns, and those that somebody waits for come first.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use super::close::End;
use super::replica::{LocalReplica, Phase};
use super::{Effect, ExistingReplica, LastUser, Role, Supervision};
use crate::metadata::{Partition, TopicConfig};
use crate::tier::RemoteLog;
use klamm_model::{
    BrokerId, LeaderEpoch, LogSummary, PartitionId, RetentionLimits, Timestamp, TopicId, Uptime,
};

/// The most replicas that wake up at the same time.
const TURNS_MAX: usize = 32;
/// The most that fall asleep at the same time: enough for their checkpoints to be written together.
const FALLING_ASLEEP_MAX: usize = 128;
/// New partitions are likely to be written soon. So they start awake, until a node has this many that are.
const AWAKE_FOR_NEW_MAX: usize = 500;
/// A client that writes to this many new partitions of a topic between two ticks is likely to continue with the others.
/// So some of those wake up ahead of it, and share the syncs that create their logs.
const WAKE_AHEAD_AFTER: usize = 16;
const WAKE_AHEAD_MAX: usize = 1_000;
/// The most replicas that are awake only for maintenance. They may have to copy their whole logs.
const MAINTAINED_MAX: usize = 1_000;
/// This many replicas stay awake however few file descriptors are left, since they might not get another one.
const KEPT_AWAKE: usize = 8;

/// When replicas sleep.
#[derive(Clone, Copy, Debug)]
pub struct SleepSettings {
    /// How long a replica stays awake without being used.
    pub idle_ms: i64,
    /// How many replicas may be awake. If none of them can sleep, a few more wake up with each tick.
    pub awake_max: usize,
}

/// What requests see of a sleeping replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Asleep {
    /// The role in which it would wake up.
    pub role: Role,
    /// The partition's leader.
    pub leader: BrokerId,
    /// The partition's leader epoch.
    pub epoch: LeaderEpoch,
    /// `None` while its log waits to be opened for the first time in this run.
    pub summary: Option<LogSummary>,
}

/// The outcome of [`Effect::Sleep`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SleepOutcome {
    /// The replica has closed its log and ended.
    Asleep {
        /// Of the closed log.
        summary: LogSummary,
        /// The last leader epoch that the replica knew.
        epoch: LeaderEpoch,
    },
    /// It has something to do, and keeps running.
    Busy,
    /// It has died, this long after its start.
    Failed(Duration),
}

/// Why a replica wakes up, with the most urgent reason first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Reason {
    /// A message waits for it.
    Request,
    /// It has no summary, or is expected to get its first records.
    Start,
    /// Retention, compaction or replication has work to do.
    Maintenance,
}

pub(super) struct Sleeper {
    pub summary: Option<LogSummary>,
    restarts: u64,
    /// As in [`LocalReplica`].
    pub acknowledges_in: Option<LeaderEpoch>,
    /// The latest leader epoch in which it led, and found that its in-sync followers have the same log.
    pub compared_in: Option<LeaderEpoch>,
    /// Whether a larger ISR that it has proposed may still be committed. It can't wake up until that is decided, or it
    /// would commit records without the new members.
    pub is_proposing: bool,
    /// Set once it waits for its turn.
    wakes_for: Option<Reason>,
}

impl Sleeper {
    fn new(
        summary: Option<LogSummary>,
        restarts: u64,
        acknowledges_in: Option<LeaderEpoch>,
    ) -> Sleeper {
        Sleeper {
            summary,
            restarts,
            acknowledges_in,
            compared_in: None,
            is_proposing: false,
            wakes_for: None,
        }
    }

    /// Whether it was never written, and isn't about to wake up.
    fn is_unused(&self) -> bool {
        self.summary == Some(LogSummary::EMPTY) && self.wakes_for.is_none()
    }
}

/// How much a running replica is needed, in ascending order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Activity {
    Idle,
    /// It wasn't used since the previous tick, but lately, or its partition waits for a leader.
    Quiet,
    InUse,
}

/// The replicas that wake up or fall asleep, and those that wait for their turn. An entry may be out of date.
pub(super) struct Schedule {
    settings: SleepSettings,
    /// By [`Reason`].
    to_wake: [VecDeque<PartitionId>; 3],
    waking: Vec<PartitionId>,
    /// With the time of their first tick. One that can't finish mustn't hold up the others for ever.
    maintained: BTreeMap<PartitionId, Option<Uptime>>,
    /// The running replicas as of the last tick, with the least recently used first.
    to_sleep: VecDeque<(Activity, PartitionId)>,
    falling_asleep: Vec<PartitionId>,
    /// How many more replicas may wake up before the next tick although there is no room.
    overdraft: usize,
    /// How many empty replicas of each topic were requested since the last tick.
    first_requests: BTreeMap<TopicId, usize>,
}

impl Schedule {
    pub fn new(settings: SleepSettings) -> Schedule {
        Schedule {
            settings,
            to_wake: Default::default(),
            waking: Vec::new(),
            maintained: BTreeMap::new(),
            to_sleep: VecDeque::new(),
            falling_asleep: Vec::new(),
            overdraft: 0,
            first_requests: BTreeMap::new(),
        }
    }

    fn waiting(&self, reason: Reason) -> usize {
        self.to_wake[reason as usize].len()
    }

    fn all_waiting(&self) -> usize {
        self.to_wake.iter().map(VecDeque::len).sum()
    }

    /// Above this many awake replicas, some sleep before they are idle. That keeps room for wake-ups.
    fn crowded_above(&self) -> usize {
        self.settings.awake_max - self.settings.awake_max.div_ceil(10)
    }

    /// Whether a replica should sleep, if `staying` are awake and not about to sleep.
    fn should_sleep(&self, activity: Activity, staying: usize) -> bool {
        let waiting = self.all_waiting();
        match activity {
            Activity::Idle => true,
            Activity::Quiet => staying > self.crowded_above(),
            Activity::InUse => staying + waiting.min(TURNS_MAX) > self.settings.awake_max,
        }
    }

    /// Background work gets few turns, so that requests never wait long behind it.
    fn next_to_wake(&mut self) -> Option<(PartitionId, Reason)> {
        let is_calm = self.waking.len() < TURNS_MAX / 2;
        let maintained_max = MAINTAINED_MAX.min(self.settings.awake_max.div_ceil(4));
        let reasons = [
            (Reason::Request, self.waking.len() < TURNS_MAX),
            (Reason::Start, is_calm),
            (
                Reason::Maintenance,
                is_calm && self.maintained.len() < maintained_max,
            ),
        ];
        let mut allowed = reasons.into_iter().filter(|(_, has_turn)| *has_turn);
        allowed.find_map(|(reason, _)| Some((self.to_wake[reason as usize].pop_front()?, reason)))
    }
}

impl Supervision {
    /// Time has passed. `was_used` tells whether a replica has been written or read since it was last asked.
    pub fn tick(
        &mut self,
        now: Uptime,
        mut was_used: impl FnMut(PartitionId) -> bool,
    ) -> Vec<Effect> {
        let schedule = &mut self.schedule;
        let idle_ms = schedule.settings.idle_ms;
        schedule.overdraft = TURNS_MAX;
        schedule.first_requests.clear();
        let mut running = Vec::new();
        for (id, replica) in self.replicas.iter_mut().filter(|(_, it)| may_sleep(it)) {
            let activity = if was_used(*id) {
                schedule.maintained.remove(id);
                replica.last_used = Some(now);
                Activity::InUse
            } else {
                let is_idle = now - *replica.last_used.get_or_insert(now) >= idle_ms
                    || schedule.maintained.contains_key(id);
                // An election needs several replicas' reports at once, and none comes while a log opens or closes.
                let has_leader = replica.assignment.partition.leader != BrokerId::NONE;
                match is_idle && has_leader {
                    true => Activity::Idle,
                    false => Activity::Quiet,
                }
            };
            running.push((activity, replica.last_used, *id));
        }
        running.sort_unstable();
        schedule.to_sleep = (running.into_iter().map(|(activity, _, id)| (activity, id))).collect();
        schedule.maintained.retain(|id, since| {
            self.replicas.contains_key(id) && now - *since.get_or_insert(now) < idle_ms
        });
        let comparison = self.begin_comparisons();
        self.and_next(Vec::from_iter(comparison))
    }

    /// A log waits for a file descriptor. The least recently used replica sleeps, and so frees its own.
    pub fn free_descriptor(&mut self) -> Vec<Effect> {
        let running = || {
            self.replicas
                .iter()
                .filter(|(_, replica)| may_sleep(replica))
        };
        if running().nth(KEPT_AWAKE).is_none() {
            return Vec::new();
        }
        let schedule = &mut self.schedule;
        if schedule.to_sleep.is_empty() {
            (schedule.to_sleep).extend(running().map(|(id, _)| (Activity::InUse, *id)));
        }
        while let Some((_, id)) = schedule.to_sleep.pop_front() {
            if let Some(replica) = (self.replicas.get_mut(&id)).filter(|replica| may_sleep(replica))
            {
                schedule.falling_asleep.push(id);
                return Vec::from_iter(replica.sleep(id));
            }
        }
        Vec::new()
    }

    /// Wakes the replicas that may have segments to delete or to compact.
    pub fn check_cleanup(&mut self, now: Timestamp) -> Vec<Effect> {
        let summaries = self
            .sleepers
            .iter()
            .filter_map(|(id, it)| Some((*id, it.summary?)));
        for (id, summary) in Vec::from_iter(summaries.filter(|(_, it)| it.size_bytes > 0)) {
            let config = self.config(id.topic_id);
            if config
                .is_some_and(|it| needs_cleanup(&summary, self.image.remote().log(id), &it, now))
            {
                self.wake_for(id, Reason::Maintenance);
            }
        }
        self.and_next(Vec::new())
    }

    /// A message waits for the replica. Nothing happens unless it sleeps.
    pub fn wake(&mut self, id: PartitionId) -> Vec<Effect> {
        if self.sleepers.get(&id).is_some_and(Sleeper::is_unused) {
            self.wake_ahead_of(id);
        }
        self.wake_for(id, Reason::Request);
        self.and_next(Vec::new())
    }

    fn wake_ahead_of(&mut self, id: PartitionId) {
        let schedule = &mut self.schedule;
        let requests = schedule.first_requests.entry(id.topic_id).or_default();
        *requests += 1;
        if *requests != WAKE_AHEAD_AFTER {
            return;
        }
        // Quiet replicas may fall asleep to make room for them, but not those in use.
        let quiet = (schedule.to_sleep).partition_point(|(it, _)| *it < Activity::InUse);
        let may_leave = quiet + schedule.falling_asleep.len();
        let staying = self.replicas.len().saturating_sub(may_leave);
        let room = schedule.settings.awake_max.saturating_sub(staying);
        let count = room
            .min(WAKE_AHEAD_MAX)
            .saturating_sub(schedule.all_waiting());
        let at = |partition| PartitionId { partition, ..id };
        let siblings = self
            .sleepers
            .range(id..=at(i32::MAX))
            .chain(self.sleepers.range(at(0)..id));
        let unused = siblings.filter_map(|(id, it)| it.is_unused().then_some(*id));
        for id in Vec::from_iter(unused.take(count)) {
            self.wake_for(id, Reason::Start);
        }
    }

    /// The replica with this `restarts` has answered [`Effect::Sleep`].
    pub fn fell_asleep(
        &mut self,
        id: PartitionId,
        restarts: u64,
        outcome: SleepOutcome,
    ) -> Vec<Effect> {
        let is_ending = self.end != End::NotYet;
        let replica = self
            .replicas
            .get_mut(&id)
            .filter(|it| it.restarts == restarts);
        let Some((Phase::FallingAsleep(role), replica)) = replica.map(|it| (it.phase, it)) else {
            return Vec::new();
        };
        let effects = match (outcome, replica.unwanted) {
            (SleepOutcome::Busy, unwanted) if is_ending || unwanted.is_some() => {
                vec![replica.release(id)]
            }
            (SleepOutcome::Busy, _) => {
                replica.phase = Phase::Running(role);
                replica.last_used = None;
                // It has missed any changes of the metadata.
                vec![replica.direct(id, role)]
            }
            (_, Some(cleanup)) => vec![self.clean_up(id, cleanup)],
            (SleepOutcome::Failed(_), None) if is_ending => {
                replica.phase = Phase::Offline;
                Vec::new()
            }
            (SleepOutcome::Failed(age), None) => replica.lose(id, age),
            (SleepOutcome::Asleep { summary, epoch }, None) => {
                let sleeper = Sleeper {
                    compared_in: (role == Role::Leader).then_some(epoch),
                    ..Sleeper::new(Some(summary), restarts, replica.acknowledges_in)
                };
                let partition = replica.assignment.partition.clone();
                self.replicas.remove(&id);
                self.schedule.maintained.remove(&id);
                let shown = self.add_sleeper(id, &partition, sleeper);
                shown.into_iter().chain([Effect::NotifyWaiters]).collect()
            }
        };
        self.and_next(effects)
    }

    /// Takes over a partition that is new to this supervisor. `None` if it has been awake.
    pub(super) fn adopt_sleeper(
        &mut self,
        id: PartitionId,
        partition: &Partition,
        found: ExistingReplica,
    ) -> Option<Vec<Effect>> {
        let awake = self.replicas.len() + self.schedule.waiting(Reason::Start);
        let has_room = awake < AWAKE_FOR_NEW_MAX.min(self.schedule.crowded_above());
        let sleeper = match found {
            ExistingReplica::New if self.has_seen_metadata && has_room => {
                Sleeper::new(None, 0, None)
            }
            ExistingReplica::New => Sleeper::new(Some(LogSummary::EMPTY), 0, None),
            ExistingReplica::Stored(summary) => Sleeper::new(summary, 0, None),
            ExistingReplica::Asleep {
                summary, restarts, ..
            } => Sleeper::new(summary, restarts, summary.map(|_| partition.leader_epoch)),
            _ => return None,
        };
        let has_summary = sleeper.summary.is_some();
        let shown = self.add_sleeper(id, partition, sleeper);
        match found {
            ExistingReplica::Asleep {
                is_needed: true, ..
            } => self.wake_for(id, Reason::Request),
            _ if !has_summary => self.wake_for(id, Reason::Start),
            _ => {}
        }
        Some(Vec::from_iter(shown))
    }

    fn add_sleeper(
        &mut self,
        id: PartitionId,
        partition: &Partition,
        sleeper: Sleeper,
    ) -> Option<Effect> {
        self.sleepers.insert(id, sleeper);
        self.compare_later(id, partition);
        self.show_asleep(id, partition)
    }

    /// A leader that lacks uploaded records wakes up instead of answering from its summary.
    pub(super) fn show_asleep(&mut self, id: PartitionId, partition: &Partition) -> Option<Effect> {
        let (mut summary, remote) = (
            self.sleepers.get(&id)?.summary,
            self.image.remote().log_to_reach(id, self.node),
        );
        if summary
            .take_if(|it| partition.leader == self.node && remote.is_ahead_of(it))
            .is_some()
        {
            self.wake_for(id, Reason::Start);
        }
        let asleep = Asleep {
            role: Role::of(self.node, partition),
            leader: partition.leader,
            epoch: partition.leader_epoch,
            summary,
        };
        Some(Effect::ShowAsleep { id, asleep })
    }

    pub(super) fn wake_for(&mut self, id: PartitionId, reason: Reason) {
        let is_more_urgent = |it: &&mut Sleeper| it.wakes_for.is_none_or(|known| reason < known);
        if let Some(sleeper) = self.sleepers.get_mut(&id).filter(is_more_urgent) {
            sleeper.wakes_for = Some(reason);
            self.schedule.to_wake[reason as usize].push_back(id);
        }
    }

    /// A sleeper's proposal was refused, or its partition has changed, so that the proposal can't take effect any more.
    pub(super) fn end_proposal(&mut self, id: PartitionId) {
        let Some(sleeper) = self.sleepers.get_mut(&id).filter(|it| it.is_proposing) else {
            return;
        };
        sleeper.is_proposing = false;
        if let Some(reason) = sleeper.wakes_for {
            self.schedule.to_wake[reason as usize].push_back(id);
        }
    }

    /// Turns a sleeper into a replica whose log is yet to be opened. `None` if there is no such sleeper or partition.
    pub(super) fn rouse(&mut self, id: PartitionId) -> Option<&mut LocalReplica> {
        let sleeper = self.sleepers.remove(&id)?;
        let replica = self.add_replica(id)?;
        replica.restarts = sleeper.restarts;
        replica.acknowledges_in = sleeper.acknowledges_in;
        replica.last_user = sleeper
            .summary
            .map_or(LastUser::LastRun, |_| LastUser::Replica);
        Some(replica)
    }

    /// Lets as many replicas fall asleep and wake up as have their turn.
    pub(super) fn take_turns(&mut self) -> Vec<Effect> {
        let (schedule, replicas) = (&mut self.schedule, &self.replicas);
        let is_waking = |it: &LocalReplica| it.phase == Phase::Opening && it.failures == 0;
        let is_falling = |it: &LocalReplica| matches!(it.phase, Phase::FallingAsleep(_));
        schedule
            .waking
            .retain(|id| replicas.get(id).is_some_and(is_waking));
        schedule
            .falling_asleep
            .retain(|id| replicas.get(id).is_some_and(is_falling));
        let mut effects = Vec::from_iter(std::iter::from_fn(|| self.next_sleep()));
        effects.extend(std::iter::from_fn(|| self.next_wake_up()));
        effects
    }

    fn next_sleep(&mut self) -> Option<Effect> {
        let schedule = &mut self.schedule;
        while schedule.falling_asleep.len() < FALLING_ASLEEP_MAX {
            let staying = self.replicas.len() - schedule.falling_asleep.len();
            let (activity, id) = *schedule.to_sleep.front()?;
            if !schedule.should_sleep(activity, staying) {
                return None;
            }
            schedule.to_sleep.pop_front();
            // One that has started since the last tick hasn't been idle.
            let is_due = |it: &&mut LocalReplica| may_sleep(it) && it.last_used.is_some();
            if let Some(replica) = self.replicas.get_mut(&id).filter(is_due) {
                schedule.falling_asleep.push(id);
                return replica.sleep(id);
            }
        }
        None
    }

    fn next_wake_up(&mut self) -> Option<Effect> {
        let is_full = self.replicas.len() >= self.schedule.settings.awake_max;
        if is_full && (self.schedule.overdraft == 0 || !self.schedule.falling_asleep.is_empty()) {
            return None;
        }
        loop {
            let (id, reason) = self.schedule.next_to_wake()?;
            let is_due = |it: &Sleeper| it.wakes_for == Some(reason) && !it.is_proposing;
            if self.sleepers.get(&id).is_some_and(is_due) {
                self.schedule.overdraft -= usize::from(is_full);
                self.schedule.waking.push(id);
                if reason == Reason::Maintenance {
                    self.schedule.maintained.insert(id, None);
                }
                let replica = self.rouse(id)?;
                return Some(replica.open(id, replica.last_user, Duration::ZERO));
            }
        }
    }
}

/// A corrupt log stays open until it is given up.
fn may_sleep(replica: &LocalReplica) -> bool {
    matches!(replica.phase, Phase::Running(_)) && !replica.is_corrupt
}

/// Whether retention has something to delete, or the cleaner may have something to compact.
fn needs_cleanup(
    log: &LogSummary,
    remote: &RemoteLog,
    config: &TopicConfig,
    now: Timestamp,
) -> bool {
    let exceeds = |limits: RetentionLimits| {
        limits.is_exceeded(
            now - log.first_segment_time,
            log.size_bytes - log.first_segment_bytes,
        )
    };
    if let Some(tier) = config.tier {
        let is_uploaded = remote.released_end() > log.start;
        return remote.log_start(log.start) > log.start
            || exceeds(config.retention())
            || (is_uploaded && exceeds(tier.local_retention));
    }
    let is_dirty = log.dirty_millionths > 0
        && (log.dirty_millionths >= config.min_cleanable_dirty_millionths
            || config.max_compaction_lag_ms < i64::MAX);
    let policy = config.cleanup_policy;
    (policy.deletes() && exceeds(config.retention())) || (policy.compacts() && is_dirty)
}
