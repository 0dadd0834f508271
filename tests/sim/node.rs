//! A node: its disk, its supervisor, and the replica that runs.

use std::collections::{BTreeMap, BTreeSet};

use klamm::engine::metadata::change::Change;
use klamm::engine::metadata::register_broker::PreviousRun;
use klamm::engine::metadata::{BrokerDefaults, BrokerEpoch, MetadataImage};
use klamm::engine::replica::{
    CommitRule, FollowerReplica, IsrProposal, LeaderReplica, LeaderStart, Membership,
};
use klamm::engine::supervision::{
    Assignment, Cleanup, Effect, ExistingReplica, IfLost, LastUser, OpenError, Role, SleepSettings,
    Supervision,
};
use klamm::model::{LeaderEpoch, Offset, PartitionId, ReplicaSelector, Uptime};

use crate::damage::Backup;
use crate::log::{Log, Sync};
use crate::metadata::{PARTITION, id, incarnation};
use crate::rules::Broken;
use crate::sleep::Sleep;

const SLEEP: SleepSettings = SleepSettings {
    idle_ms: 0,
    awake_max: 10,
};

/// A value and its offset.
pub type Ticket = (u64, i64);
pub type Leader = LeaderReplica<Ticket>;

pub struct Follower {
    pub replica: FollowerReplica,
    /// Where its leader's pushes come from, while that connection lasts.
    pub leader: Option<usize>,
    /// The leader has been told once where the logs may agree ([`Broken::OneLookUp`]).
    pub has_answered: bool,
}

pub enum Work {
    None,
    Leader(Box<Leader>),
    Follower(Follower),
}

/// How a node ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum End {
    Clean,
    Killed,
    /// And the directory of its log is removed.
    LosesLog,
    /// And everything else too.
    LosesDisk,
}

pub struct Node {
    pub n: usize,
    pub broken: Broken,
    pub rule: CommitRule,
    pub is_alive: bool,
    pub log: Log,
    /// Whether the log's directory is there.
    pub has_log: bool,
    /// Whether it has everything that the metadata take it to have.
    pub is_whole: bool,
    pub high_watermark: i64,
    /// The log and the final commit offset of a leader that has just stopped.
    pub last_commit: Option<(Log, i64)>,
    /// Up to where what can be read was compared.
    pub checked: i64,
    pub work: Work,
    pub life: u64,
    /// How many disks it has lost.
    pub disks_lost: u64,
    /// Which of the metadata it knows.
    pub known: usize,
    pub supervisor: Supervision,
    pub sleep: Sleep,
    pub restarts: u64,
    /// The epoch in which its leader has died.
    pub raise: Option<LeaderEpoch>,
    has_clean_mark: bool,
    pub awaits_examination: bool,
    /// Whether the last examination allows giving up its log.
    pub is_replaceable: bool,
    /// The log as it was when records of an earlier epoch last replaced those of a later one.
    pub replaced_log: Option<Log>,
    /// The last log that was given up. The leader may still count what it has acknowledged.
    pub lost_log: Log,
    pub backup: Backup,
    pub registration: Option<BrokerEpoch>,
    /// The lives that its disk remembers.
    pub runs: Vec<u64>,
    /// Its clock is so much ahead.
    pub clock_ms: i64,
    pub has_slow_disk: bool,
    pub sync: Option<Sync>,
    /// In which life each follower has last acknowledged something.
    pub lives: BTreeMap<usize, u64>,
    /// The ISR proposal that the controller hasn't answered yet.
    pub asked: Option<IsrProposal>,
    /// The proposal's original change, which retries send again.
    pub change: Option<(IsrProposal, Change)>,
}

impl Node {
    pub fn new(n: usize, broken: Broken, rule: CommitRule, defaults: BrokerDefaults) -> Node {
        let life = n as u64;
        Node {
            n,
            broken,
            rule,
            is_alive: true,
            log: Log::default(),
            has_log: true,
            is_whole: true,
            high_watermark: 0,
            last_commit: None,
            checked: 0,
            work: Work::None,
            life,
            disks_lost: 0,
            known: 0,
            supervisor: Supervision::new(id(n), incarnation(life), defaults, SLEEP),
            sleep: Sleep::default(),
            restarts: 0,
            raise: None,
            has_clean_mark: false,
            awaits_examination: false,
            is_replaceable: false,
            replaced_log: None,
            lost_log: Log::default(),
            backup: Backup::default(),
            registration: None,
            runs: vec![n as u64],
            clock_ms: 0,
            has_slow_disk: false,
            sync: None,
            lives: BTreeMap::new(),
            asked: None,
            change: None,
        }
    }

    pub fn end(&mut self, end: End, kept: usize) {
        self.is_alive = false;
        (self.awaits_examination, self.is_replaceable) = (false, false);
        self.work = Work::None;
        self.asked = None;
        self.change = None;
        self.raise = None;
        self.sync = None;
        self.lives.clear();
        self.sleep.end_life(matches!(end, End::Clean | End::Killed));
        match end {
            End::Clean => self.log.sync_all(),
            _ => {
                self.log.crash(kept);
                // Whatever it has lost, it can't prove that it hasn't.
                self.is_whole &= self.rule == CommitRule::Synced;
            }
        }
        self.has_clean_mark |= end == End::Clean;
        if let End::LosesLog | End::LosesDisk = end {
            self.log = Log::default();
            self.has_log = end == End::LosesDisk;
            self.is_whole = false;
        }
        if end == End::LosesDisk {
            self.disks_lost += 1;
            self.registration = None;
            self.runs.clear();
            self.has_clean_mark = false;
        }
        self.high_watermark = (self.high_watermark.min(self.log.end())).max(self.log.start());
        self.checked = 0;
    }

    /// Starts the node. Returns its previous run according to its disk, and the partitions whose logs it has lost.
    pub fn begin_life(
        &mut self,
        life: u64,
        defaults: BrokerDefaults,
    ) -> (PreviousRun, BTreeSet<PartitionId>) {
        self.is_alive = true;
        self.life = life;
        self.runs.push(life);
        self.restarts = 0;
        self.supervisor = Supervision::new(id(self.n), incarnation(life), defaults, SLEEP);
        let is_kept = self.has_clean_mark
            || self.rule == CommitRule::Synced
            || self.broken == Broken::UncleanCountsAsClean;
        let past = match self.registration {
            Some(epoch) if is_kept => PreviousRun::Kept(epoch),
            Some(epoch) => PreviousRun::Unclean(epoch),
            None => PreviousRun::Unknown,
        };
        self.has_clean_mark &= self.broken == Broken::CleanMarkStays;
        let tells = !self.has_log && self.broken != Broken::LostLogBeginsEmpty;
        (past, tells.then_some(PARTITION).into_iter().collect())
    }

    /// It has registered, and knows it.
    pub fn registered(&mut self, image: &MetadataImage, number: usize) {
        self.registration = image.broker(id(self.n)).map(|broker| broker.epoch);
        self.known = number;
        // Whatever it lacks, the metadata count on it for nothing by now.
        self.is_whole = true;
    }

    /// Passes the metadata to the supervisor. Returns the tickets of the producers to answer.
    pub fn reconcile(&mut self, image: &MetadataImage, now: Uptime) -> Vec<Ticket> {
        let found = ExistingReplica::Stored(self.sleep.summary);
        let effects = self.supervisor.reconcile(image, |_, _| found);
        self.carry_out(effects, now)
    }

    /// The actor panics. The next one finds the log as the process has left it.
    pub fn die(&mut self, now: Uptime) -> Vec<Ticket> {
        if let Work::None = self.work {
            return Vec::new();
        }
        (self.work, self.sleep.told) = (Work::None, None);
        self.log.sync_all();
        let age = std::time::Duration::from_secs(1);
        let effects = self.supervisor.died(PARTITION, self.restarts, age);
        self.carry_out(effects, now)
    }

    pub fn carry_out(&mut self, effects: Vec<Effect>, now: Uptime) -> Vec<Ticket> {
        let mut answered = Vec::new();
        let mut effects = std::collections::VecDeque::from(effects);
        while let Some(effect) = effects.pop_front() {
            match effect {
                Effect::Open {
                    id,
                    restarts,
                    if_lost,
                    last_user,
                    ..
                } => {
                    self.has_log &= last_user != LastUser::CorruptReplica;
                    self.sleep.summary = None;
                    let opened = self.open(if_lost);
                    effects.extend(self.supervisor.opened(id, restarts, opened));
                }
                Effect::Start {
                    role,
                    restarts,
                    assignment,
                    ..
                } => {
                    self.restarts = restarts;
                    self.start(role, &assignment, now);
                }
                Effect::Release { id, restarts } => {
                    self.log.sync_all();
                    if let Work::Leader(leader) = &mut self.work {
                        answered.extend(leader.synced(Offset(self.log.end())));
                        self.high_watermark = leader.high_watermark().0;
                        self.last_commit = Some((self.log.clone(), self.high_watermark));
                    }
                    self.work = Work::None;
                    effects.extend(self.supervisor.released(id, restarts, Ok(())));
                }
                Effect::Update { assignment, .. } => answered.extend(self.update(&assignment, now)),
                Effect::Examine { .. } => self.awaits_examination = true,
                Effect::RaiseEpoch { seen, .. } => self.raise = Some(seen),
                Effect::Close { cleanup, .. } => self.close(cleanup),
                Effect::CleanUp { id, cleanup } => {
                    self.close(cleanup);
                    effects.extend(self.supervisor.cleaned_up(id));
                }
                other => self.sleep.note(other),
            }
        }
        answered
    }

    /// The partition has moved to other nodes.
    pub fn close(&mut self, cleanup: Cleanup) {
        self.work = Work::None;
        if cleanup == Cleanup::DeleteData {
            (self.log, self.has_log, self.sleep.summary) = (Log::default(), true, None);
            (self.high_watermark, self.checked) = (0, 0);
        }
    }

    fn open(&mut self, if_lost: IfLost) -> Result<(), OpenError> {
        let begins_empty =
            if_lost == IfLost::BeginEmpty || self.broken == Broken::LostLogBeginsEmpty;
        if !self.has_log && !begins_empty {
            return Err(OpenError::Missing("it was removed".into()));
        }
        if !self.has_log {
            self.lost_log = self.log.clone();
            self.close(Cleanup::DeleteData);
        }
        if !self.log.is_intact() {
            return Err(OpenError::Corrupt("a checksum is wrong".into()));
        }
        self.is_replaceable = false;
        Ok(())
    }

    fn start(&mut self, role: Role, assignment: &Assignment, now: Uptime) {
        self.asked = None;
        self.change = None;
        self.sync = None;
        match role {
            Role::Leader => self.lead(assignment, now),
            Role::Follower => {
                self.work = Work::Follower(Follower {
                    replica: FollowerReplica::new(assignment.epoch(), Offset(self.high_watermark)),
                    leader: None,
                    has_answered: false,
                });
                self.update(assignment, now);
                self.cut_by_high_watermark();
            }
        }
    }

    fn lead(&mut self, assignment: &Assignment, now: Uptime) {
        let start = LeaderStart {
            node: id(self.n),
            epoch: assignment.epoch(),
            rule: self.rule,
            selector: [ReplicaSelector::Leader, ReplicaSelector::RackAware][self.n % 2],
            log_end: Offset(self.log.end()),
            synced: self.log.synced(),
            high_watermark: Offset(self.high_watermark),
        };
        let leader = LeaderReplica::new(start, self.membership(assignment), now);
        self.work = Work::Leader(Box::new(leader));
    }

    fn cut_by_high_watermark(&mut self) {
        if self.broken == Broken::TruncateByHighWatermark {
            self.log.truncate(self.high_watermark);
        }
    }

    fn update(&mut self, assignment: &Assignment, now: Uptime) -> Vec<Ticket> {
        let membership = self.membership(assignment);
        match &mut self.work {
            Work::Leader(leader) if assignment.epoch() > leader.epoch() => {
                self.lead(assignment, now);
                Vec::new()
            }
            Work::Leader(leader) => leader.assign(membership, now),
            Work::Follower(follower) => {
                if self.broken != Broken::FollowsAnyLeader {
                    follower.replica.protect(assignment.protection);
                }
                if assignment.epoch() > follower.replica.epoch() {
                    follower.replica.assign(assignment.epoch());
                    follower.has_answered = false;
                    self.cut_by_high_watermark();
                }
                Vec::new()
            }
            Work::None => Vec::new(),
        }
    }

    /// As the leader's actor makes it of the metadata.
    fn membership(&self, assignment: &Assignment) -> Membership {
        let partition = &assignment.partition;
        let mut membership = Membership {
            replicas: partition.replicas.to_vec(),
            in_sync: partition.isr.to_vec(),
            partition_epoch: partition.partition_epoch.0,
            min_in_sync: assignment.config.min_insync_replicas,
            has_eligible_leaders: !partition.eligible_leaders.is_empty(),
        };
        match self.broken {
            Broken::AloneInSync => {
                membership.in_sync = vec![id(self.n)];
                membership.min_in_sync = 1;
            }
            Broken::BelowMinimum => {
                membership.min_in_sync = 1;
                membership.has_eligible_leaders = false;
            }
            _ => {}
        }
        membership
    }

    pub fn now(&self, now: i64) -> Uptime {
        Uptime(now + self.clock_ms)
    }

    /// The connection with another node is lost, or there again.
    pub fn link_lost(&mut self, other: usize, now: Uptime) {
        match &mut self.work {
            Work::Leader(leader) => leader.link_lost(id(other), now),
            Work::Follower(follower) if follower.leader == Some(other) => follower.leader = None,
            _ => {}
        }
    }

    /// The ISR that it wants, if it leads.
    pub fn wanted_isr(
        &mut self,
        lag_max_ms: i64,
        image: &MetadataImage,
        now: Uptime,
    ) -> Option<IsrProposal> {
        let Work::Leader(leader) = &mut self.work else {
            return None;
        };
        if self.broken == Broken::JoinsBehind {
            let membership = leader.membership();
            let isr = membership.replicas.iter().copied();
            return Some(IsrProposal {
                leader_epoch: leader.epoch(),
                partition_epoch: membership.partition_epoch,
                isr: isr.filter(|member| image.is_active(*member)).collect(),
            });
        }
        let wanted = leader.propose_isr(lag_max_ms, now, |membership, id| {
            membership.admits(id, image)
        });
        wanted.or_else(|| leader.proposed().cloned())
    }

    /// The supervisor hears that it didn't get the epoch.
    pub fn epoch_refused(&mut self, seen: LeaderEpoch, now: Uptime) {
        let after = std::time::Duration::ZERO;
        let effects = self.supervisor.epoch_refused(PARTITION, seen, after);
        self.carry_out(Vec::from_iter(effects), now);
    }
}
