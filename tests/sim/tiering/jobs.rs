//! What a leader's archiver does. A job is a list of requests, between which anything may happen.

use klamm::engine::metadata::MetadataCommand;
use klamm::engine::metadata::remote::RemoteCommand;
use klamm::engine::replica::Epochs;
use klamm::engine::tier::{
    DataObject, Manifest, ManifestSummary, ObjectKind, ObjectName, Policy, Purpose, Task,
};
use klamm::model::Timestamp;
use klamm::record::Batch;
use klamm::storage::log::AbortedTransactions;

use super::rules::Broken;
use super::store::{Object, is_hidden};
use super::world::{View, World};
use crate::metadata::PARTITION;

pub const UPLOAD_INTERVAL_MS: i64 = 50;
const BATCHES_PER_OBJECT: usize = 4;
const OBJECTS_PER_COMMIT: usize = 2;
const OFFSETS_PER_DOWNLOAD: usize = 8;

/// To the store or the controller.
#[derive(Clone)]
pub enum Request {
    Put(ObjectName, Object),
    Delete(Vec<ObjectName>),
    Change(RemoteCommand),
}

impl World {
    /// Sends the job's next request, or begins another job.
    pub fn work(&mut self, node: usize) {
        let Some(request) = self.jobs[node].pop_front() else {
            return self.begin_job(node);
        };
        if !self.send(node, request) {
            self.jobs[node].clear();
        }
    }

    /// Without faults.
    pub fn finish_job(&mut self, node: usize) {
        while let Some(request) = self.jobs[node].pop_front() {
            self.carry_out(request);
        }
    }

    /// Returns whether the node learns of a success.
    pub fn send(&mut self, node: usize, request: Request) -> bool {
        let is_change = matches!(request, Request::Change(_));
        // It hangs, and may be repeated meanwhile.
        if self.rng.one_in(12) {
            self.late.push(request.clone());
            if !self.rng.one_in(3) {
                return false;
            }
        }
        // The request or its answer may be lost.
        let succeeds = !self.rng.one_in(30) && self.carry_out(request) && !self.rng.one_in(30);
        if succeeds && is_change {
            self.replicas[node].image = self.metadata.newest();
        }
        succeeds
    }

    /// One of the hanging requests takes effect.
    pub fn land(&mut self) {
        if !self.late.is_empty() {
            let request = self.late.swap_remove(self.rng.below(self.late.len()));
            self.carry_out(request);
            self.events.push("late requests");
        }
    }

    fn carry_out(&mut self, request: Request) -> bool {
        match request {
            Request::Put(name, object) => _ = self.store.0.insert(name, object),
            Request::Delete(names) => self.store.0.retain(|it, _| !names.contains(it)),
            Request::Change(command) => return self.change(command),
        }
        true
    }

    fn change(&mut self, mut command: RemoteCommand) -> bool {
        let (RemoteCommand::Commit { epoch, .. } | RemoteCommand::DeleteRecords { epoch, .. }) =
            &mut command
        else {
            unreachable!("leaders send no others")
        };
        let (before, sender) = (self.latest(), *epoch);
        if self.is(Broken::AnyEpochCommits) {
            *epoch = before.epoch;
        }
        self.metadata.commit(&[MetadataCommand::Remote(command)]);
        let is_accepted = self.latest().remote != before.remote;
        match is_accepted {
            true => self.check_commit(&before, sender),
            false => self.events.push("commits refused"),
        }
        is_accepted
    }

    pub fn policy(&self, view: &View) -> Policy {
        Policy {
            config: view.config.clone(),
            key: None,
            backs_up: self.backs_up,
            keeps_backups: self.backs_up,
            interval_ms: UPLOAD_INTERVAL_MS,
            requested_at: Timestamp::NONE,
            now: self.now,
            retention_time: self.now,
            erases: false,
        }
    }

    pub fn begin_job(&mut self, node: usize) {
        let view = self.view(node);
        if view.leader != node {
            return;
        }
        let (policy, remote, local) = (
            self.policy(&view),
            &view.remote,
            self.replicas[node].local(view.remote.end()),
        );
        // The manifest of a stale pointer may be gone.
        let committed = self.store.committed(remote).ok().flatten().cloned();
        match (policy.next_task(remote, &local), committed) {
            (Some(Task::Upload), committed) if self.recovery(node).is_none() => {
                let continued = committed.filter(|_| !remote.diverges_from(&self.replicas[node]));
                if let Ok(mut manifest) = policy.base_for_upload(continued, remote, &local) {
                    self.add_objects(&view, &mut manifest);
                    self.publish(&view, manifest, policy.purpose().unwrap());
                    self.events.push("uploads");
                }
            }
            (Some(Task::Maintain), Some(mut manifest)) => {
                policy.expire(&mut manifest, remote, &local);
                self.publish(&view, manifest, remote.manifest.as_ref().unwrap().purpose);
                self.events.push("manifests trimmed");
            }
            (Some(Task::Discard), _) => {
                self.commit(&view, None);
                self.events.push("manifests discarded");
            }
            (Some(Task::Download), Some(manifest)) => self.download(&view, &manifest),
            _ => {}
        }
    }

    fn add_objects(&mut self, view: &View, manifest: &mut Manifest) {
        let replica = &self.replicas[view.leader];
        let end = match self.is(Broken::OpenTransactionsUploaded) {
            true => replica.log.high_watermark(),
            false => replica.log.last_stable_offset(),
        };
        // A part must not replace a whole backup.
        let objects = if manifest.end < view.remote.end() {
            usize::MAX
        } else {
            OBJECTS_PER_COMMIT
        };
        let (backlog, aborted) = (
            Vec::from_iter(replica.read(manifest.end..end)),
            replica.log.aborted_transactions().clone(),
        );
        for batches in backlog.chunks(BATCHES_PER_OBJECT).take(objects) {
            let (headers, name) = (
                || batches.iter().map(Batch::header),
                self.new_name(view, ObjectKind::Data),
            );
            let offsets = manifest.end..batches[batches.len() - 1].header().next_offset();
            let mut listed = aborted.overlapping(offsets.start, offsets.end);
            listed.retain(|it| {
                it.marker_offset < offsets.end || !self.is(Broken::LaterMarkersIgnored)
            });
            let listed = listed
                .iter()
                .map(|it| (it.producer_id, it.first_offset, it.marker_offset));
            let object = Object::Data(batches.into(), AbortedTransactions::of(listed.collect()));
            self.jobs[view.leader].push_back(Request::Put(name, object));
            let epochs = Vec::from_iter(
                headers().map(|it| (it.leader_epoch, it.base_offset.max(offsets.start))),
            );
            let entry = DataObject {
                name,
                offsets,
                bytes: headers().map(|it| it.size() as u64).sum(),
                index_bytes: 0,
                max_timestamp: headers().map(|it| it.max_timestamp).max().unwrap(),
                uploaded_at: self.now,
            };
            manifest.append(entry, &epochs);
        }
        if manifest.end >= end {
            manifest.complete_at = self.now;
        }
    }

    fn publish(&mut self, view: &View, mut manifest: Manifest, purpose: Purpose) {
        manifest.purpose = purpose;
        let name = self.new_name(view, ObjectKind::Manifest);
        let (summary, put) = (
            manifest.summary(name),
            Request::Put(name, Object::Manifest(manifest)),
        );
        match self.is(Broken::ManifestFirst) {
            true => self.jobs[view.leader].push_front(put),
            false => self.jobs[view.leader].push_back(put),
        }
        self.commit(view, Some(summary));
    }

    fn commit(&mut self, view: &View, manifest: Option<ManifestSummary>) {
        self.jobs[view.leader].push_back(Request::Change(RemoteCommand::Commit {
            partition: PARTITION,
            epoch: view.epoch,
            sequence: view.remote.sequence + 1,
            manifest: manifest.map(Box::new),
        }));
    }

    fn new_name(&mut self, view: &View, kind: ObjectKind) -> ObjectName {
        ObjectName {
            sequence: view.remote.sequence + 1,
            epoch: view.epoch,
            random: self.rng.number(),
            kind,
        }
    }

    /// Appends copies of a backup's committed records, and gaps for its other offsets.
    fn download(&mut self, view: &View, manifest: &Manifest) {
        let replica = &mut self.replicas[view.leader];
        let (stored, end) = (
            self.store.read(manifest).unwrap_or_default(),
            replica.end_offset(),
        );
        for (offset, batch, aborted) in stored
            .into_iter()
            .skip_while(|it| it.0 < end)
            .take(OFFSETS_PER_DOWNLOAD)
        {
            if offset == replica.end_offset() {
                let rest = batch
                    .copy_from(offset, usize::MAX)
                    .ok()
                    .flatten()
                    .filter(|_| !is_hidden(batch, aborted));
                let copy = rest
                    .or(Batch::gap(offset, offset + 1).next())
                    .unwrap()
                    .copy();
                replica.append(copy, view.epoch, self.now);
            }
        }
        self.events.push("downloads");
        self.advance_high_watermark();
    }

    /// Any node does it, by its own pointer and without a delay.
    pub fn collect_garbage(&mut self, node: usize) {
        let View { remote, epoch, .. } = self.view(node);
        let Ok(manifest) = self.store.committed(&remote) else {
            return;
        };
        let needed = Vec::from_iter(manifest.iter().flat_map(|it| it.names()));
        let has_passed = |it: &ObjectName| match self.broken {
            Some(Broken::UncommittedIsGarbage) if it.sequence > remote.sequence => true,
            Some(Broken::OnlyOwnGarbage) if it.epoch != epoch => false,
            _ => (remote.horizon()).is_some_and(|horizon| horizon.has_passed(*it)),
        };
        let garbage = self
            .store
            .0
            .keys()
            .copied()
            .filter(|it| has_passed(it) && !needed.contains(it));
        let (manifests, others) = garbage.partition(|it| it.kind == ObjectKind::Manifest);
        self.jobs[node].extend([manifests, others].map(Request::Delete));
    }
}
