//! The supervisor's decisions: which replicas run on this node, in which role, and what happens to those that are lost.
//!
//! | phase | meaning | ends with |
//! |---|---|---|
//! | Opening | the log is being opened, or will be opened again after a failed attempt | [`Supervision::opened`] |
//! | Running | a leader or a follower uses the log | its death, or metadata that ask for the other role or remove the replica |
//! | FallingAsleep | the idle replica was told to close its log, and may refuse | [`Supervision::fell_asleep`], or its death |
//! | Releasing | the running replica stops cleanly, so that one in the other role can replace it | [`Supervision::released`], or its death |
//! | LeaderDied | the leader died, and a new leader epoch has been requested | metadata with a higher epoch |
//! | Lost | the log is missing although it should exist, or it is corrupt | metadata that remove the replica, or no longer count on it |
//! | Offline | the log can't be opened, and another attempt wouldn't help | metadata that remove the replica |
//! | CleaningUp | the data is being deleted | [`Supervision::cleaned_up`] |
//!
//! A sleeping replica is in none of these phases: see `sleep`, and `comparison` for how it stays in sync.
//!
//! A missing or corrupt log is replaced by an empty one only if that is proven to be safe (ADR 0006): the metadata know
//! this run of the broker, another broker leads, this replica is neither in sync nor eligible to lead, and no replica
//! of this run has acknowledged anything in the metadata's leader epoch. Then everything that the log held is
//! elsewhere, nothing counts on this replica, and its leader fills it again. If a log is found to be missing or corrupt, the
//! supervisor asks the controller for this state ([`Effect::GiveUpLog`]). Until then, a running replica continues with
//! the intact part of the log.
//!
//! Nothing is decided before the metadata know this run of the broker. Earlier metadata describe what its last run had
//! to do, and other brokers may do that by now.
//!
//! A leader whose log can't be opened steps down if another replica is in sync, and becomes a follower once its log is
//! open.
//!
//! If a replica is no longer wanted while its log is being opened, closed or deleted, it is marked as unwanted. It is
//! handled when that is finished, unless it is wanted again by then. A replica that is wanted again while its data is
//! being deleted starts from scratch afterwards. If the supervisor dies in the meantime, the next one finishes what it
//! finds ([`Supervision::take_over`]). In any case, a log is opened only after its previous user is done with it.
//!
//! A replica that died is never resumed. A new one replaces it, with the log as it is on disk, and with a higher leader
//! epoch if the dead one led. A replica whose role changes closes its log, and the next one opens it. Each event
//! returns [`Effect`]s, which the actor carries out in order.

mod close;
mod comparison;
mod effect;
mod reconcile;
mod repair;
mod replica;
mod report;
mod sleep;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use super::metadata::give_up_log::CorruptLog;
use super::metadata::{BrokerDefaults, MetadataImage, TopicConfig};
use klamm_model::{BrokerId, Incarnation, LeaderEpoch, PartitionId, TopicId};

use close::End;
use comparison::Comparisons;
pub use comparison::{Answer, Answers, Question};
pub use effect::{Assignment, Cleanup, Effect, ExistingReplica, IfLost, LastUser, OpenError, Role};
pub use reconcile::has_moved_away;
pub use repair::Verdict;
use replica::{GIVE_UP_DELAY, LocalReplica, Phase, RESTART_BACKOFF};
pub use report::Reporting;
pub use sleep::{Asleep, SleepOutcome, SleepSettings};
use sleep::{Schedule, Sleeper};

/// The replicas that are on this node, or should be.
pub struct Supervision {
    node: BrokerId,
    /// Identifies this run of the broker.
    incarnation: Incarnation,
    defaults: BrokerDefaults,
    /// The last metadata that were accepted.
    image: MetadataImage,
    /// Of topics without configs of their own.
    default_config: Arc<TopicConfig>,
    /// Of other topics, as far as they were needed.
    configs: BTreeMap<TopicId, Arc<TopicConfig>>,
    /// A partition is in at most one of these two.
    replicas: BTreeMap<PartitionId, LocalReplica>,
    sleepers: BTreeMap<PartitionId, Sleeper>,
    /// The replicas that have gone from the ISR to the eligible leaders while this supervisor ran.
    eligible_in_this_run: BTreeSet<PartitionId>,
    schedule: Schedule,
    comparisons: Comparisons,
    has_seen_metadata: bool,
    end: End,
}

impl Supervision {
    /// Has no replicas until [`Supervision::reconcile`] is called. `incarnation` identifies this run of the broker.
    pub fn new(
        node: BrokerId,
        incarnation: Incarnation,
        defaults: BrokerDefaults,
        sleep: SleepSettings,
    ) -> Supervision {
        Supervision {
            node,
            incarnation,
            image: MetadataImage::default(),
            default_config: Arc::new(TopicConfig::resolve(&BTreeMap::new(), &defaults)),
            configs: BTreeMap::new(),
            defaults,
            replicas: BTreeMap::new(),
            sleepers: BTreeMap::new(),
            eligible_in_this_run: BTreeSet::new(),
            schedule: Schedule::new(sleep),
            comparisons: Comparisons::default(),
            has_seen_metadata: false,
            end: End::NotYet,
        }
    }

    /// Whether it has accepted any metadata, and so knows which replicas run.
    pub fn has_seen_metadata(&self) -> bool {
        self.has_seen_metadata
    }

    /// Whether the image counts, which it does if it knows this run of the broker. Once one image does, all later ones
    /// do.
    pub fn accepts(&self, image: &MetadataImage) -> bool {
        self.has_seen_metadata || image.has_registered(self.node, self.incarnation)
    }

    /// The log was opened for the replica with this `restarts`, or could not be.
    pub fn opened(
        &mut self,
        id: PartitionId,
        restarts: u64,
        opened: Result<(), OpenError>,
    ) -> Vec<Effect> {
        let effects = self.use_log(id, restarts, opened);
        self.and_next(effects)
    }

    fn use_log(
        &mut self,
        id: PartitionId,
        restarts: u64,
        opened: Result<(), OpenError>,
    ) -> Vec<Effect> {
        let is_ending = self.end == End::Closing;
        let Some(replica) = self.on_its_way(id, restarts, Phase::Opening) else {
            return Vec::new();
        };
        if let Some(cleanup) = replica.unwanted {
            return vec![self.clean_up(id, cleanup)];
        }
        if is_ending && opened.is_ok() {
            return vec![replica.start(id), replica.release(id)];
        }
        replica.is_missing = matches!(opened, Err(OpenError::Missing(_)));
        let effect = match opened {
            Ok(()) => replica.start(id),
            Err(OpenError::Missing(_)) if replica.may_begin_empty() => {
                // The metadata have changed while the log was being opened.
                replica.open(id, LastUser::LastRun, Duration::ZERO)
            }
            Err(OpenError::Missing(reason)) => {
                replica.phase = Phase::Lost;
                replica.is_corrupt = true;
                let after = Duration::ZERO;
                return vec![
                    Effect::TakeOffline { id, reason },
                    Effect::GiveUpLog { id, after },
                    Effect::NotifyWaiters,
                ];
            }
            Err(OpenError::Corrupt(reason)) => {
                replica.phase = Phase::Lost;
                replica.is_corrupt = true;
                let mut effects = vec![Effect::TakeOffline { id, reason }];
                effects.extend(replica.step_down(id));
                effects.extend([Effect::Examine { id }, Effect::NotifyWaiters]);
                return effects;
            }
            Err(OpenError::Unavailable(reason)) if !is_ending => {
                let mut effects = vec![Effect::TakeOffline { id, reason }];
                effects.extend(replica.step_down(id));
                effects.extend([replica.open_again(id), Effect::NotifyWaiters]);
                return effects;
            }
            Err(OpenError::Unavailable(reason) | OpenError::QuarantineFailed(reason)) => {
                replica.phase = Phase::Offline;
                Effect::TakeOffline { id, reason }
            }
        };
        vec![effect, Effect::NotifyWaiters]
    }

    /// The replica with this `restarts` has closed its log, or could not: then it is lost, and the error says how long
    /// after its start.
    pub fn released(
        &mut self,
        id: PartitionId,
        restarts: u64,
        closed: Result<(), Duration>,
    ) -> Vec<Effect> {
        let is_ending = self.end == End::Closing;
        let Some(replica) = self.on_its_way(id, restarts, Phase::Releasing) else {
            return Vec::new();
        };
        let effects = match (replica.unwanted, closed) {
            (Some(cleanup), _) => vec![self.clean_up(id, cleanup)],
            (None, Ok(())) if is_ending => {
                self.replicas.remove(&id);
                Vec::new()
            }
            (None, Err(_)) if is_ending => {
                replica.phase = Phase::Offline;
                Vec::new()
            }
            (None, Ok(())) => vec![replica.reopen(id)],
            (None, Err(age)) => replica.lose(id, age),
        };
        self.and_next(effects)
    }

    /// Adds what has waited for the end of some work on a log.
    fn and_next(&mut self, mut effects: Vec<Effect>) -> Vec<Effect> {
        match self.end {
            End::NotYet => effects.extend(self.take_turns()),
            End::Closing => effects.extend(self.all_closed()),
            End::Closed => {}
        }
        effects
    }

    /// The replica has died, `age` after it was started.
    ///
    /// The report may be late: the supervisor that should have received it had died too, and this one has found the
    /// dead replica itself. Then the replica has been rebuilt since, and the report about its predecessor is ignored.
    pub fn died(&mut self, id: PartitionId, restarts: u64, age: Duration) -> Vec<Effect> {
        let replica = self
            .replicas
            .get_mut(&id)
            .filter(|replica| replica.restarts == restarts);
        match replica.map(|replica| (replica.phase, replica)) {
            Some((Phase::Running(_), replica)) => replica.lose(id, age),
            Some((Phase::FallingAsleep(_), _)) => {
                self.fell_asleep(id, restarts, SleepOutcome::Failed(age))
            }
            Some((Phase::Releasing, _)) => self.released(id, restarts, Err(age)),
            _ => Vec::new(),
        }
    }

    /// The replica with this `restarts` has found that its log is corrupt. It continues with the intact part until
    /// the log is repaired or given up (`repair`).
    pub fn corrupt(&mut self, id: PartitionId, restarts: u64) -> Option<Effect> {
        let replica = self.replicas.get_mut(&id)?;
        let is_news = replica.restarts == restarts && !replica.is_corrupt;
        if !is_news || !matches!(replica.phase, Phase::Running(_)) {
            return None;
        }
        replica.is_corrupt = true;
        Some(Effect::Examine { id })
    }

    /// The state of a corrupt log that is still to be repaired or given up.
    pub fn corrupt_log(&self, id: PartitionId) -> Option<CorruptLog> {
        let replica = self.replicas.get(&id)?;
        match replica.phase {
            _ if !replica.is_corrupt || self.end != End::NotYet => None,
            Phase::Running(_) => Some(CorruptLog::Open),
            Phase::Lost => Some(CorruptLog::Offline),
            _ => None,
        }
    }

    /// The metadata still count on a corrupt log, perhaps because no other replica has all of it. The controller is
    /// asked again, after another examination if the log has files.
    pub fn give_up_refused(&mut self, id: PartitionId) -> Option<Effect> {
        self.corrupt_log(id)?;
        if std::mem::take(&mut self.replicas.get_mut(&id)?.is_replaceable) {
            return Some(Effect::Examine { id });
        }
        let after = GIVE_UP_DELAY;
        Some(Effect::GiveUpLog { id, after })
    }

    /// The replica, if it is in this phase and hasn't been rebuilt since.
    fn on_its_way(
        &mut self,
        id: PartitionId,
        restarts: u64,
        phase: Phase,
    ) -> Option<&mut LocalReplica> {
        let replica = self.replicas.get_mut(&id)?;
        (replica.phase == phase && replica.restarts == restarts).then_some(replica)
    }

    /// Cleans up after the log is closed. It must not be opened again until the data is deleted.
    fn clean_up(&mut self, id: PartitionId, cleanup: Cleanup) -> Effect {
        match (cleanup, self.replicas.get_mut(&id)) {
            (Cleanup::DeleteData, Some(replica)) => {
                replica.unwanted = Some(cleanup);
                replica.phase = Phase::CleaningUp;
            }
            _ => {
                self.replicas.remove(&id);
            }
        }
        Effect::CleanUp { id, cleanup }
    }

    /// The data is deleted. The partition is forgotten, unless it is wanted again.
    pub fn cleaned_up(&mut self, id: PartitionId) -> Option<Effect> {
        let replica = self.replicas.get_mut(&id)?;
        if replica.phase != Phase::CleaningUp {
            return None;
        }
        if replica.unwanted.is_none() && self.end == End::NotYet {
            return Some(replica.open(id, LastUser::Replica, Duration::ZERO));
        }
        self.replicas.remove(&id);
        None
    }

    /// The controller did not grant the epoch that follows `seen`. `after` is the delay of that request.
    pub fn epoch_refused(
        &self,
        id: PartitionId,
        seen: LeaderEpoch,
        after: Duration,
    ) -> Option<Effect> {
        let replica = self.replicas.get(&id)?;
        let after = RESTART_BACKOFF.after(after);
        let waits = replica.phase == Phase::LeaderDied(seen) && self.end == End::NotYet;
        waits.then_some(Effect::RaiseEpoch { id, seen, after })
    }
}
