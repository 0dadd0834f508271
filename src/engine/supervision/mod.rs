//! The supervisor's decisions: which replicas run on this node, in which role, and what happens to those that are lost.
//!
//! | phase | meaning | ends with |
//! |---|---|---|
//! | Opening | the log is being opened, or will be opened again after a failed attempt | [`Supervision::opened`] |
//! | Running | a leader or a follower uses the log | its death, or metadata that ask for the other role or remove the replica |
//! | Releasing | the running replica stops cleanly, so that one in the other role can replace it | [`Supervision::released`], or its death |
//! | LeaderDied | the leader died, and a new leader epoch has been requested | metadata with a higher epoch |
//! | Lost | the log is missing although it should exist, or it is corrupt | metadata that remove the replica, or no longer count on it |
//! | Offline | the log can't be opened, and another attempt wouldn't help | metadata that remove the replica |
//! | CleaningUp | the data is being deleted | [`Supervision::cleaned_up`] |
//! | Closed | the broker shuts down ([`Supervision::close`]), and the log is closed | |
//!
//! A missing or corrupt log is replaced by an empty one only if that is proven to be safe (ADR 0006): the metadata know
//! this run of the broker, another broker leads, this replica is neither in sync nor eligible to lead, and no replica
//! of this run has acknowledged anything in the metadata's leader epoch. Then everything that the log held is
//! elsewhere, nothing counts on this replica, and its leader fills it again. If a log is found to be corrupt, the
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
mod effect;
mod replica;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use super::metadata::give_up_log::CorruptLog;
use super::metadata::{BrokerDefaults, MetadataImage, Partition, Topic, TopicConfig};
use klamm_model::{BrokerId, Incarnation, LeaderEpoch, PartitionId, TopicId};

use close::End;
pub use effect::{Assignment, Cleanup, Effect, ExistingReplica, IfLost, LastUser, OpenError, Role};
use replica::{LocalReplica, Phase, GIVE_UP_DELAY, RESTART_DELAY_MAX, RESTART_DELAY_MIN};

/// The replicas that are on this node, or should be.
pub struct Supervision {
    node: BrokerId,
    /// Identifies this run of the broker.
    incarnation: Incarnation,
    defaults: BrokerDefaults,
    replicas: BTreeMap<PartitionId, LocalReplica>,
    has_seen_metadata: bool,
    end: End,
}

impl Supervision {
    /// Has no replicas until [`Supervision::reconcile`] is called. `incarnation` identifies this run of the broker.
    pub fn new(node: BrokerId, incarnation: Incarnation, defaults: BrokerDefaults) -> Supervision {
        Supervision {
            node,
            incarnation,
            defaults,
            replicas: BTreeMap::new(),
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

    /// Handles a change of the metadata. `find` is called for each partition that is new here.
    pub fn reconcile(
        &mut self,
        image: &MetadataImage,
        mut find: impl FnMut(PartitionId, &Topic) -> ExistingReplica,
    ) -> Vec<Effect> {
        let mut effects = Vec::new();
        if self.end != End::NotYet || !self.accepts(image) {
            return effects;
        }
        self.has_seen_metadata = true;
        let is_gone = |id: &PartitionId| {
            let partition = image.partition(*id);
            !partition.is_some_and(|partition| partition.replicas.contains(&self.node))
        };
        let gone: Vec<PartitionId> = self.replicas.keys().copied().filter(is_gone).collect();
        for id in gone {
            effects.extend(self.give_up(id, image));
        }
        let mut configs: BTreeMap<TopicId, Arc<TopicConfig>> = BTreeMap::new();
        for (id, topic, partition) in image.partitions_on(self.node) {
            let resolve = || Arc::new(TopicConfig::resolve(&topic.configs, &self.defaults));
            let assignment = Assignment {
                partition: partition.clone(),
                config: configs.entry(id.topic_id).or_insert_with(resolve).clone(),
            };
            let role = assignment.role(self.node);
            let if_lost = self.if_lost(image, partition);
            match self.replicas.get_mut(&id) {
                Some(replica) => {
                    replica.if_lost = if_lost;
                    effects.extend(replica.update(id, topic, assignment, role));
                }
                None => {
                    let mut replica = LocalReplica::new(topic.clone(), assignment, role);
                    replica.if_lost = if_lost;
                    effects.extend(replica.adopt(id, find(id, topic)));
                    self.replicas.insert(id, replica);
                }
            }
        }
        effects.push(Effect::Publish);
        effects
    }

    fn if_lost(&self, image: &MetadataImage, partition: &Partition) -> IfLost {
        let node = self.node;
        let is_known = image.has_registered(node, self.incarnation);
        let is_led = ![BrokerId::NONE, node].contains(&partition.leader);
        let counts = partition.isr.contains(&node) || partition.eligible_leaders.contains(&node);
        match is_known && is_led && !counts {
            true => IfLost::BeginEmpty,
            false => IfLost::Refuse,
        }
    }

    /// Handles what the previous supervisor has left of a partition that no longer belongs to this node.
    pub fn take_over(
        &mut self,
        id: PartitionId,
        image: &MetadataImage,
        found: ExistingReplica,
    ) -> Option<Effect> {
        let topic = image.topic(id.topic_id);
        let partition = image.partition(id);
        let (Some(topic), Some(partition)) = (topic, partition) else {
            let cleanup = self.cleanup(id, image);
            return Some(Effect::Close { id, cleanup });
        };
        let assignment = Assignment {
            partition: partition.clone(),
            config: Arc::new(TopicConfig::resolve(&topic.configs, &self.defaults)),
        };
        let mut replica = LocalReplica::new(topic.clone(), assignment, Role::Follower);
        replica.phase = match found {
            ExistingReplica::Running { role, restarts } => {
                replica.restarts = restarts;
                Phase::Running(role)
            }
            ExistingReplica::Offline { .. }
            | ExistingReplica::Dead { .. }
            | ExistingReplica::None => Phase::Offline,
        };
        self.replicas.insert(id, replica);
        self.give_up(id, image)
    }

    fn cleanup(&self, id: PartitionId, image: &MetadataImage) -> Cleanup {
        let has_moved = has_moved_away(image, self.node, self.incarnation, id);
        match has_moved || image.was_deleted(id.topic_id) {
            true => Cleanup::DeleteData,
            false => Cleanup::KeepData,
        }
    }

    /// The partition no longer has a replica here. Its data is deleted if its topic is deleted or if other brokers have
    /// the data.
    fn give_up(&mut self, id: PartitionId, image: &MetadataImage) -> Option<Effect> {
        let has_moved = has_moved_away(image, self.node, self.incarnation, id);
        let cleanup = self.cleanup(id, image);
        let replica = self.replicas.get_mut(&id)?;
        match replica.phase {
            Phase::Opening | Phase::Releasing | Phase::CleaningUp => {
                replica.unwanted = Some(cleanup);
                None
            }
            // The partition may return to this node, and then the old replica must not be running any more.
            Phase::Running(_) if has_moved => {
                replica.unwanted = Some(cleanup);
                Some(replica.release(id))
            }
            Phase::LeaderDied(_) | Phase::Lost | Phase::Offline if has_moved => {
                Some(self.clean_up(id, cleanup))
            }
            Phase::Running(_)
            | Phase::LeaderDied(_)
            | Phase::Lost
            | Phase::Offline
            | Phase::Closed => {
                self.replicas.remove(&id);
                Some(Effect::Close { id, cleanup })
            }
        }
    }

    /// The log was opened for the replica with this `restarts`, or could not be.
    pub fn opened(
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
            let cleaned_up = self.clean_up(id, cleanup);
            return self.and_closed(vec![cleaned_up]);
        }
        if is_ending && opened.is_ok() {
            return vec![replica.start(id), replica.release(id)];
        }
        let effect = match opened {
            Ok(()) => replica.start(id),
            Err(OpenError::Missing(_) | OpenError::Corrupt(_)) if replica.may_begin_empty() => {
                // The metadata have changed while the log was being opened.
                replica.open(id, LastUser::LastRun, Duration::ZERO)
            }
            Err(OpenError::Missing(reason)) => {
                replica.phase = Phase::Lost;
                Effect::TakeOffline { id, reason }
            }
            Err(OpenError::Corrupt(reason)) => {
                replica.phase = Phase::Lost;
                replica.is_corrupt = true;
                let after = Duration::ZERO;
                let effects = [
                    Effect::TakeOffline { id, reason },
                    Effect::GiveUpLog { id, after },
                    Effect::NotifyWaiters,
                ];
                return self.and_closed(effects.into());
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
        self.and_closed(vec![effect, Effect::NotifyWaiters])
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
            (None, closed) if is_ending => {
                replica.phase = match closed {
                    Ok(()) => Phase::Closed,
                    Err(_) => Phase::Offline,
                };
                Vec::new()
            }
            (None, Ok(())) => {
                let last_user = match replica.is_corrupt && replica.may_begin_empty() {
                    true => LastUser::CorruptReplica,
                    false => LastUser::Replica,
                };
                vec![replica.open(id, last_user, Duration::ZERO)]
            }
            (None, Err(age)) => replica.lose(id, age),
        };
        self.and_closed(effects)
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
            Some((Phase::Releasing, _)) => self.released(id, restarts, Err(age)),
            _ => Vec::new(),
        }
    }

    /// The replica with this `restarts` has found that its log is corrupt. It continues with the intact part until
    /// other replicas have everything and nothing counts on this one.
    pub fn corrupt(&mut self, id: PartitionId, restarts: u64) -> Option<Effect> {
        let replica = self.replicas.get_mut(&id)?;
        let is_news = replica.restarts == restarts && !replica.is_corrupt;
        if !is_news || !matches!(replica.phase, Phase::Running(_)) {
            return None;
        }
        replica.is_corrupt = true;
        let after = Duration::ZERO;
        Some(Effect::GiveUpLog { id, after })
    }

    /// The state of a corrupt log that is still to be given up.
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
    /// asked again.
    pub fn give_up_refused(&self, id: PartitionId) -> Option<Effect> {
        let after = GIVE_UP_DELAY;
        self.corrupt_log(id)
            .map(|_| Effect::GiveUpLog { id, after })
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
        let after = (2 * after).clamp(RESTART_DELAY_MIN, RESTART_DELAY_MAX);
        let waits = replica.phase == Phase::LeaderDied(seen) && self.end == End::NotYet;
        waits.then_some(Effect::RaiseEpoch { id, seen, after })
    }

    /// The partitions that are available to requests here.
    pub fn published(&self) -> impl Iterator<Item = (PartitionId, &Arc<Topic>, &Arc<TopicConfig>)> {
        let replicas = self
            .replicas
            .iter()
            .filter(|(_, replica)| replica.unwanted.is_none());
        replicas.map(|(id, replica)| (*id, &replica.topic, &replica.assignment.config))
    }
}

/// Whether the partition exists, but no longer has a replica on this node. An image that knows this run of the broker
/// is at least as new as the run, so it takes into account everything that was written here before.
pub fn has_moved_away(
    image: &MetadataImage,
    node: BrokerId,
    incarnation: Incarnation,
    id: PartitionId,
) -> bool {
    let partition = image.partition(id);
    image.has_registered(node, incarnation)
        && partition.is_some_and(|partition| !partition.replicas.contains(&node))
}
