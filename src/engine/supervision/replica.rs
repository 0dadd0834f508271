//! One replica that is on this node, or should be, and doesn't sleep.

use std::time::Duration;

use super::{Assignment, Cleanup, Effect, ExistingReplica, IfLost, LastUser, Role};
use klamm_model::{Backoff, LeaderEpoch, PartitionId, Uptime};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Phase {
    Opening,
    Running(Role),
    FallingAsleep(Role),
    Releasing,
    /// The leader died in this epoch.
    LeaderDied(LeaderEpoch),
    /// The log is missing or corrupt.
    Lost,
    Offline,
    CleaningUp,
}

pub(super) struct LocalReplica {
    pub assignment: Assignment,
    pub role: Role,
    /// According to the metadata.
    pub if_lost: IfLost,
    pub phase: Phase,
    /// The log's user before it was last opened.
    pub last_user: LastUser,
    /// Data of its log that was once on disk isn't intact any more.
    pub is_corrupt: bool,
    /// Whether the last attempt to open the log found none.
    pub is_missing: bool,
    /// The last examination of its corrupt log has found another replica that is whole.
    pub is_replaceable: bool,
    /// It has stopped leading for a repair. Its proposals may be undecided, so it can't lead again in the same epoch.
    pub needs_epoch: bool,
    /// The latest leader epoch in which a replica of this run of the broker may have acknowledged something.
    pub acknowledges_in: Option<LeaderEpoch>,
    /// Set if the replica is no longer wanted while its log is being opened, closed or deleted.
    pub unwanted: Option<Cleanup>,
    /// How often the replica has been rebuilt.
    pub restarts: u64,
    /// How often it has died since it last ran for longer than `CALM`.
    pub deaths: u32,
    /// How often its log could not be opened since a replica last used it.
    pub failures: u32,
    /// `None` until the first tick after its start.
    pub last_used: Option<Uptime>,
}

/// How long to wait before asking again whether a corrupt log may be given up.
pub(super) const GIVE_UP_DELAY: Duration = Duration::from_secs(10);
/// How long to wait before a log that could not be opened is opened again; longer each time. A broker that shuts down
/// waits for it.
const REOPEN_BACKOFF: Backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(5));
/// A replica that dies again within this time is restarted after a longer delay each time.
const CALM: Duration = Duration::from_secs(60);
pub(super) const RESTART_BACKOFF: Backoff =
    Backoff::new(Duration::from_millis(50), Duration::from_secs(5));

impl LocalReplica {
    pub fn new(assignment: Assignment, role: Role) -> LocalReplica {
        LocalReplica {
            assignment,
            role,
            if_lost: IfLost::Refuse,
            phase: Phase::Opening,
            last_user: LastUser::LastRun,
            is_corrupt: false,
            is_missing: false,
            is_replaceable: false,
            needs_epoch: false,
            acknowledges_in: None,
            unwanted: None,
            restarts: 0,
            deaths: 0,
            failures: 0,
            last_used: None,
        }
    }

    /// Takes over what the previous supervisor has left awake of a partition that is new to this one.
    pub fn adopt(&mut self, id: PartitionId, found: ExistingReplica) -> Vec<Effect> {
        self.acknowledges_in = Some(self.assignment.epoch());
        self.resume(found);
        match found {
            // The previous supervisor may have missed the latest metadata.
            ExistingReplica::Running { role, .. } => vec![self.direct(id, role)],
            ExistingReplica::Offline { .. } => {
                self.last_user = LastUser::DeadReplica;
                vec![self.open_again(id)]
            }
            // The replica may have led in the current epoch.
            ExistingReplica::Dead { age, .. } => {
                self.phase = Phase::Running(self.role);
                self.lose(id, age)
            }
            _ => Vec::new(),
        }
    }

    /// Continues with the phase and the count of restarts that the previous supervisor has left.
    pub fn resume(&mut self, found: ExistingReplica) {
        (self.phase, self.restarts) = match found {
            ExistingReplica::Running { role, restarts } => (Phase::Running(role), restarts),
            ExistingReplica::FallingAsleep { role, restarts } => {
                (Phase::FallingAsleep(role), restarts)
            }
            ExistingReplica::Asleep { restarts, .. }
            | ExistingReplica::Offline { restarts }
            | ExistingReplica::Dead { restarts, .. } => (Phase::Offline, restarts),
            ExistingReplica::New | ExistingReplica::Stored(_) => (Phase::Offline, 0),
        };
    }

    /// Takes over the current metadata.
    pub fn update(
        &mut self,
        id: PartitionId,
        assignment: Assignment,
        role: Role,
    ) -> Option<Effect> {
        let changed = self.assignment != assignment;
        self.assignment = assignment;
        self.role = role;
        self.unwanted = None;
        match self.phase {
            Phase::Running(_) if self.is_replaceable && self.may_begin_empty() => {
                Some(self.release(id))
            }
            Phase::Running(present) if changed => Some(self.direct(id, present)),
            Phase::Lost if self.may_begin_empty() => {
                Some(self.open_or_replace(id, LastUser::LastRun))
            }
            Phase::LeaderDied(epoch) if self.assignment.epoch() > epoch => {
                Some(self.open(id, LastUser::DeadReplica, Duration::ZERO))
            }
            _ => None,
        }
    }

    /// Sends the current metadata to a running replica, or stops it if its role has changed.
    pub fn direct(&mut self, id: PartitionId, present: Role) -> Effect {
        if present == self.role {
            self.acknowledges_in = Some(self.assignment.epoch());
            let assignment = self.assignment.clone();
            return Effect::Update { id, assignment };
        }
        self.release(id)
    }

    /// `None` unless it is running.
    pub fn sleep(&mut self, id: PartitionId) -> Option<Effect> {
        let Phase::Running(role) = self.phase else {
            return None;
        };
        self.phase = Phase::FallingAsleep(role);
        let restarts = self.restarts;
        Some(Effect::Sleep { id, restarts })
    }

    pub fn release(&mut self, id: PartitionId) -> Effect {
        self.phase = Phase::Releasing;
        let restarts = self.restarts;
        Effect::Release { id, restarts }
    }

    /// Whether nothing counts on the old log: the metadata don't, and nothing was acknowledged in their leader epoch.
    pub fn may_begin_empty(&self) -> bool {
        let epoch = self.assignment.epoch();
        let is_news = self.acknowledges_in.is_none_or(|known| known < epoch);
        self.if_lost == IfLost::BeginEmpty && is_news
    }

    /// Opens the log, or an empty one in its place if it is given up.
    pub fn open_or_replace(&mut self, id: PartitionId, last_user: LastUser) -> Effect {
        match self.is_replaceable && self.may_begin_empty() {
            true => self.open(id, LastUser::CorruptReplica, Duration::ZERO),
            false => self.open(id, last_user, Duration::ZERO),
        }
    }

    /// Continues after the replica has closed its log.
    pub fn reopen(&mut self, id: PartitionId) -> Effect {
        if !std::mem::take(&mut self.needs_epoch) || self.role != Role::Leader {
            return self.open_or_replace(id, LastUser::Replica);
        }
        let (seen, after) = (self.assignment.epoch(), Duration::ZERO);
        self.phase = Phase::LeaderDied(seen);
        Effect::RaiseEpoch { id, seen, after }
    }

    /// Opens a log again, after a delay, that could not be opened.
    pub fn open_again(&mut self, id: PartitionId) -> Effect {
        let last_user = match self.last_user {
            // The corrupt log has been put aside by now.
            LastUser::CorruptReplica => LastUser::DeadReplica,
            last_user => last_user,
        };
        let after = REOPEN_BACKOFF.delay(self.failures);
        self.failures += 1;
        self.open(id, last_user, after)
    }

    /// Steps down if this replica leads and another one could.
    pub fn step_down(&self, id: PartitionId) -> Option<Effect> {
        let partition = &self.assignment.partition;
        let mut complete = partition.isr.iter().chain(&partition.eligible_leaders);
        let others_can = complete.any(|id| *id != partition.leader);
        (self.role == Role::Leader && others_can).then_some(Effect::StepDown { id })
    }

    pub fn open(&mut self, id: PartitionId, last_user: LastUser, after: Duration) -> Effect {
        self.phase = Phase::Opening;
        self.last_user = last_user;
        Effect::Open {
            id,
            restarts: self.restarts,
            config: self.assignment.config.clone(),
            last_user,
            if_lost: match last_user {
                LastUser::LastRun if self.may_begin_empty() => IfLost::BeginEmpty,
                LastUser::CorruptReplica => IfLost::BeginEmpty,
                LastUser::LastRun | LastUser::Replica | LastUser::DeadReplica => IfLost::Refuse,
            },
            after,
        }
    }

    /// Starts a replica according to the current metadata, which may have changed while the log was being opened.
    pub fn start(&mut self, id: PartitionId) -> Effect {
        self.phase = Phase::Running(self.role);
        self.is_corrupt = false;
        self.is_replaceable = false;
        self.failures = 0;
        self.last_used = None;
        self.acknowledges_in = Some(self.assignment.epoch());
        Effect::Start {
            id,
            role: self.role,
            restarts: self.restarts,
            assignment: self.assignment.clone(),
        }
    }

    /// The replica is lost. If it led, the next one needs a new epoch, which arrives with the metadata.
    pub fn lose(&mut self, id: PartitionId, age: Duration) -> Vec<Effect> {
        self.deaths = if age > CALM { 0 } else { self.deaths + 1 };
        self.restarts += 1;
        let after = restart_delay(self.deaths);
        let has_led = matches!(
            self.phase,
            Phase::Running(Role::Leader) | Phase::FallingAsleep(Role::Leader)
        );
        let needs_epoch = std::mem::take(&mut self.needs_epoch) || has_led;
        // Another broker may have taken over while this replica was falling asleep.
        let next = match needs_epoch && self.role == Role::Leader {
            true => {
                let seen = self.assignment.epoch();
                self.phase = Phase::LeaderDied(seen);
                Effect::RaiseEpoch { id, seen, after }
            }
            false => self.open(id, LastUser::DeadReplica, after),
        };
        vec![Effect::MarkRestarting { id }, next]
    }
}

/// No delay after the first death. It doubles with each further death that follows soon.
fn restart_delay(deaths: u32) -> Duration {
    match deaths {
        0 | 1 => Duration::ZERO,
        more => RESTART_BACKOFF.delay(more - 2),
    }
}
