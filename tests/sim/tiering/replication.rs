//! What the partition's actors do: appends, pushes, elections and deletions. A push arrives at once and is synced, since
//! replication has its own simulator.

use klamm::engine::metadata::MetadataCommand;
use klamm::engine::metadata::remote::RemoteCommand;
use klamm::engine::replica::{Epochs, FollowerReplica, Push, PushOutcome, PushedBatch};
use klamm::engine::tier::Recovery;
use klamm::model::{LeaderEpoch, Offset};
use klamm::record::Batch;
use klamm::storage::fs::FaultyFs;
use klamm::storage::log::RemovalJob;

use super::jobs::Request;
use super::replica::Replica;
use super::rules::Broken;
use super::world::{View, World};
use crate::metadata::{PARTITION, id};

impl World {
    pub fn produce(&mut self, node: usize) {
        if let Some(view) = self.serving(node) {
            self.replicas[node].produce(&mut self.rng, view.epoch, self.now);
            self.advance_high_watermark();
        }
    }

    pub fn advance_high_watermark(&mut self) {
        let leader = &mut self.replicas[self.latest().leader];
        let end = self
            .in_sync
            .values()
            .copied()
            .fold(leader.end_offset(), Ord::min);
        leader
            .log
            .set_high_watermark(end.max(leader.log.high_watermark()));
        self.truth.extend(leader);
    }

    /// The node gets a few batches from the leader that it knows, which goes back until they fit.
    pub fn push(&mut self, node: usize) {
        let View { leader, epoch, .. } = self.view(node);
        if leader == node || self.view(leader).epoch != epoch {
            return;
        }
        let (start, end) = (
            self.replicas[leader].start_offset(),
            self.replicas[leader].end_offset(),
        );
        let replica = &mut self.replicas[node];
        if replica.follower.epoch() < epoch {
            replica.follower = FollowerReplica::new(epoch, replica.log.high_watermark());
        }
        let mut offsets = (start.0..=replica.end_offset().clamp(start, end).0).rev();
        let Some(agreed) = offsets.find_map(|it| self.push_from(leader, node, Offset(it))) else {
            return;
        };
        if epoch == self.latest().epoch && (agreed == end || self.in_sync.contains_key(&node)) {
            self.in_sync.insert(node, agreed);
            self.advance_high_watermark();
        }
        if agreed == end && self.replicas[node].seeded_in == Some(epoch) {
            self.check_seeded(node, leader);
        }
    }

    /// Returns up to where the logs agree afterwards, or `None` if the push doesn't fit.
    fn push_from(&mut self, leader: usize, node: usize, from: Offset) -> Option<Offset> {
        let (view, sends_seed) = (self.view(leader), !self.is(Broken::NoSeed));
        let [leader, replica] = self.replicas.get_disjoint_mut([leader, node]).unwrap();
        let batches = Vec::from_iter(
            leader
                .read(from..leader.end_offset())
                .take(1 + self.rng.below(12)),
        );
        let offset = batches.first().map_or(from, |it| it.header().base_offset);
        let previous = if offset == leader.end_offset() {
            leader.latest()
        } else {
            leader.epoch_of(offset + -1)
        };
        let push = Push {
            leader_epoch: view.epoch,
            offset,
            previous_epoch: previous.unwrap_or(LeaderEpoch::NONE),
            high_watermark: leader.log.high_watermark(),
            log_start: leader.start_offset(),
            log_end: leader.end_offset(),
        };
        let mut follower = std::mem::replace(
            &mut replica.follower,
            FollowerReplica::new(view.epoch, offset),
        );
        let outcome = follower.take(&push, &Vec::from_iter(batches.iter().map(pushed)), replica);
        replica.follower = follower;
        let PushOutcome::Append {
            restart_at,
            truncate_at,
            first_new,
            log_start,
            ..
        } = outcome
        else {
            return None;
        };
        if let Some(start) = restart_at {
            let is_seeded = offset <= push.log_start && view.config.tier.is_some();
            replica.reset(
                start,
                leader.log.seed(offset).filter(|_| is_seeded && sends_seed),
                self.now,
            );
            replica.seeded_in = is_seeded.then_some(view.epoch);
        }
        if let Some(end) = truncate_at {
            replica.log.truncate_to(end).unwrap();
        }
        if first_new < batches.len() {
            replica
                .log
                .append_replicated(&batches[first_new..], self.now)
                .unwrap();
        }
        replica.sync();
        replica
            .log
            .set_high_watermark(replica.follower.high_watermark());
        self.start_at(node, log_start);
        Some(
            batches
                .last()
                .map_or(offset, |it| it.header().next_offset()),
        )
    }

    pub fn fall_behind(&mut self, node: usize) {
        self.in_sync.remove(&node);
        self.advance_high_watermark();
    }

    /// Only the new leader learns of it at once.
    pub fn elect(&mut self, node: usize) {
        let old = self.latest();
        let is_clean = self.is_in_sync(node);
        if !is_clean && !self.elects_uncleanly {
            return;
        }
        self.metadata
            .commit(&[MetadataCommand::ChangePartitionLeader {
                partition: PARTITION,
                leader: id(node),
                leader_epoch: old.epoch.next(),
            }]);
        self.replicas[node].image = self.metadata.newest();
        self.in_sync.retain(|it, _| is_clean && *it != node);
        self.in_sync.values_mut().for_each(|it| *it = Offset::ZERO);
        while let Some(Recovery::Reset(offset)) = self.recovery(node) {
            self.replicas[node].reset(offset, None, self.now);
            self.events.push("leaders reset");
        }
        if !is_clean {
            self.truth.fork(&old.remote);
        }
        self.advance_high_watermark();
    }

    pub fn is_in_sync(&self, node: usize) -> bool {
        self.metadata.partition().leader == id(node) || self.in_sync.contains_key(&node)
    }

    pub fn recovery(&self, node: usize) -> Option<Recovery> {
        let replica = &self.replicas[node];
        let remote = self
            .metadata
            .image(replica.image)
            .remote()
            .log_to_reach(PARTITION, id(node));
        remote
            .recovery(replica)
            .filter(|_| !self.is(Broken::NoRecovery))
    }

    /// After a power loss. A follower may come back with an empty disk.
    pub fn restart(&mut self, node: usize) {
        let (old, leads) = (&self.replicas[node], self.latest().leader == node);
        let (disk, seeded_in) = match !leads && self.rng.one_in(3) {
            true => (FaultyFs::new(self.rng.number()), None),
            false => (old.disk.crash(), old.seeded_in),
        };
        self.replicas[node] = Replica::open(node, disk, self.metadata.newest(), self.now);
        self.replicas[node].seeded_in = seeded_in;
        self.late.extend(self.jobs[node].drain(..).next());
        match leads {
            true => self.elect(node),
            false => self.fall_behind(node),
        }
    }

    pub fn delete_records(&mut self, node: usize) {
        let Some(view) = self.serving(node) else {
            return;
        };
        let end = self.replicas[node].log.high_watermark();
        let before = Offset((end.0 - self.rng.below(20) as i64).max(0));
        self.truth.release(before);
        if view.config.tier.is_none() {
            self.deleted_locally_to = self.deleted_locally_to.max(before);
        }
        if view.config.tier.is_none() || self.delete_in_metadata(node, before) {
            self.start_at(node, before);
        }
    }

    /// A replica may have deleted more than its leader while the topic wasn't tiered. If it is elected before that is uploaded,
    /// the broker asks the operator to delete the records before its start.
    pub fn close_gap(&mut self, leader: usize) {
        let (remote, start) = (self.latest().remote, self.replicas[leader].start_offset());
        let is_explained = self.elects_uncleanly || start <= self.deleted_locally_to;
        if remote.tier().is_some() && remote.end() < start && is_explained {
            self.delete_in_metadata(leader, start);
        }
    }

    /// Returns whether the node knows that it has succeeded.
    fn delete_in_metadata(&mut self, node: usize, before: Offset) -> bool {
        let (partition, epoch) = (PARTITION, self.view(node).epoch);
        self.send(
            node,
            Request::Change(RemoteCommand::DeleteRecords {
                partition,
                epoch,
                before,
            }),
        )
    }

    pub fn apply_retention(&mut self, node: usize) {
        let (View { remote, config, .. }, log) = (self.view(node), &self.replicas[node].log);
        let (limits, upper) = match config.tier {
            None => (config.retention(), log.end_offset()),
            Some(tier) if self.is(Broken::RetentionIgnoresPointer) => {
                (tier.local_retention, log.end_offset())
            }
            Some(tier) => (tier.local_retention, remote.released_end()),
        };
        self.start_at(
            node,
            remote
                .log_start(log.start_offset())
                .min(log.high_watermark()),
        );
        let job = self.replicas[node]
            .log
            .apply_local_retention(limits, upper, self.now);
        self.remove(node, job.unwrap());
        if config.tier.is_some() && self.serving(node).is_some() {
            self.expire_backlog(node);
        }
    }

    /// The topic's total retention also applies to what isn't uploaded.
    fn expire_backlog(&mut self, node: usize) {
        let (View { remote, config, .. }, log) = (self.view(node), &self.replicas[node].log);
        let newest = remote
            .tier()
            .filter(|it| it.end > remote.deleted_to)
            .and_then(|it| it.newest);
        let mut limits = config.retention();
        limits
            .ms
            .take_if(|ms| newest.is_some_and(|time| self.now - time <= *ms));
        let expired = log.expired_to(limits, self.now).unwrap();
        if let Some(before) = expired.filter(|it| *it > remote.tiered_end()) {
            self.events.push("backlogs expired");
            self.delete_in_metadata(node, before);
        }
    }

    fn start_at(&mut self, node: usize, offset: Offset) {
        if offset > self.replicas[node].start_offset() {
            let job = self.replicas[node].log.delete_records_before(offset);
            self.remove(node, job.unwrap());
        }
    }

    fn remove(&mut self, node: usize, mut job: RemovalJob) {
        match self.view(node).config.tier {
            None => self.replicas[node].seeded_in = None,
            Some(_) if self.is(Broken::SnapshotNotSynced) => {}
            Some(_) => self.replicas[node].log.keep_producers(&mut job),
        }
        job.run().unwrap();
    }
}

fn pushed(batch: &Batch) -> PushedBatch {
    PushedBatch {
        base_offset: batch.header().base_offset,
        next_offset: batch.header().next_offset(),
        leader_epoch: batch.header().leader_epoch,
        may_lack_deletions: false,
    }
}
