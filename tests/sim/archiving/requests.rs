//! Carries out the jobs' steps, with faults, and checks each change of the bucket.

use klamm::engine::metadata::change::Change;
use klamm::engine::metadata::remote::RemoteCommand;
use klamm::engine::tier::{Chore, Failure, ObjectKind, Outcome, PointId};
use klamm::model::TopicId;

use super::bucket::Path;
use super::node::{Step, snapshot_steps};
use super::world::{COPY, DELETE_DELAY_MS, GARBAGE_DELAY_MS, ORIGINAL, Phase, Place, World};
use super::{Broken, Invariant};

/// A purge catches the uploads that arrive within this time.
const QUIET_MS: i64 = 6 * GARBAGE_DELAY_MS;

impl World {
    /// Takes the next step of one of the node's jobs. Returns `false` if all are waiting.
    pub fn work(&mut self, place: Place) -> bool {
        // A copy that is up to date and acts first stops the original instead.
        let is_held = place.cluster == COPY && !self.is_copy_outdated;
        let ready = self.node(place).jobs.iter().filter(|(_, job)| {
            !matches!(job.steps.front(), Some(Step::AwaitClaim))
                && (!is_held || job.chore == Some(Chore::Register))
        });
        let ready = Vec::from_iter(ready.map(|(number, _)| *number));
        let Some(number) = self.rng.pick(&ready) else {
            return false;
        };
        let step = self.job(place, number).steps.pop_front();
        let ended = match step.map(|step| self.take(step, place, number)) {
            Some(Ok(())) => None,
            Some(failed) => Some(failed),
            None => Some(Ok(())),
        };
        let now = self.now;
        if ended.is_some_and(|ended| self.node(place).finish(number, ended, now) > 1) {
            self.events.insert("claims shared");
        }
        self.proceed(place);
        true
    }

    fn take(&mut self, step: Step, place: Place, number: u64) -> Result<(), Failure> {
        match step {
            Step::AskClaim(after) => {
                let after = (self.broken == Some(Broken::AnyClaimCounts))
                    .then_some(0)
                    .or(after);
                if self.node(place).core.claims.ask(after, number).is_none() {
                    self.job(place, number).steps.push_front(Step::AwaitClaim);
                }
            }
            Step::TakeSnapshot => {
                let steps = snapshot_steps(self.image(place), &mut self.rng, self.now);
                self.job(place, number).steps.extend(steps);
            }
            Step::ReportSaved(image) => self.node(place).core.saved(image),
            Step::Purge(topic) => {
                let objects = self
                    .bucket
                    .list(|(partition, _)| partition.topic_id == topic);
                self.check_purge(topic);
                self.job(place, number).outcome = Outcome::Purged(topic, objects.len());
                self.send(Step::Delete(objects), place)?;
            }
            Step::Commit(command) => {
                let is_upload = matches!(command, RemoteCommand::Commit { .. });
                self.send(Step::Commit(command), place)?;
                self.node(place).image = self.clusters[place.cluster].metadata.newest();
                let is_new = self.copied_at < self.job(place, number).begun_at;
                self.is_copy_outdated |= place.cluster == ORIGINAL && is_upload && is_new;
            }
            request => self.send(request, place)?,
        }
        Ok(())
    }

    fn send(&mut self, request: Step, place: Place) -> Result<(), Failure> {
        let has_faults = self.phase == Phase::Faults;
        if has_faults && self.rng.one_in(100) {
            self.late.push((place.cluster, request));
            return Err(Failure::Unavailable);
        }
        self.carry_out(request, place.cluster)?;
        match has_faults && self.rng.one_in(200) {
            true => Err(Failure::Unavailable),
            false => Ok(()),
        }
    }

    pub fn carry_out(&mut self, request: Step, cluster: usize) -> Result<(), Failure> {
        let image = self.clusters[cluster].metadata.latest().clone();
        let is_change = !matches!(request, Step::CheckClaims);
        self.require(
            Invariant::BucketSettles,
            !is_change || self.phase != Phase::Idle,
            &request,
        );
        match request {
            Step::Commit(command) => return self.commit(command, cluster),
            Step::CheckClaims if self.bucket.is_unmounted => return Err(Failure::Foreign),
            _ if self.bucket.is_unmounted => return Err(Failure::Unavailable),
            Step::CheckClaims => {
                if !self
                    .bucket
                    .claims
                    .iter()
                    .all(|claim| image.remote().has_made(*claim))
                {
                    self.events
                        .extend((cluster == COPY).then_some("copies stopped"));
                    return Err(Failure::Foreign);
                }
            }
            // Data objects come before the claim, and no manifest lists them.
            Step::Put((_, name), _) if cluster == COPY && name.kind == ObjectKind::Data => {}
            _ if cluster == COPY => self.require(Invariant::CopiesAreFenced, false, &request),
            Step::PutClaim(claim) => self.bucket.claims.push(claim),
            Step::DeleteClaims(earlier) => {
                self.bucket.claims.retain(|claim| !earlier.contains(claim))
            }
            Step::Put(path, object) => {
                let purged_at = self.bucket.first_purged_at.get(&path.0.topic_id);
                if purged_at.is_none_or(|time| self.now - time < QUIET_MS) {
                    self.bucket.objects.insert(path, object);
                }
            }
            Step::PutSnapshot(name, image) => _ = self.bucket.snapshots.insert(name, image),
            Step::PutPoint(point) => _ = self.bucket.points.insert(point.id, point),
            Step::DeletePointsBefore(oldest) => self.delete_points_before(oldest),
            Step::Delete(paths) => paths.into_iter().for_each(|path| self.delete(path)),
            _ => unreachable!("{request:?} is no request"),
        }
        Ok(())
    }

    fn commit(&mut self, command: RemoteCommand, cluster: usize) -> Result<(), Failure> {
        let metadata = &mut self.clusters[cluster].metadata;
        let before = metadata.latest().clone();
        metadata
            .decide(&Change::Remote(command.clone()))
            .map_err(|_| Failure::Own)?;
        if cluster == ORIGINAL {
            let needed = self.bucket.needed(&before).into_iter();
            self.bucket
                .needed_at
                .extend(needed.map(|path| (path, self.now)));
            self.events.extend(match command {
                RemoteCommand::Unregister { .. } => Some("withdrawals"),
                RemoteCommand::Forget { .. } => Some("topics forgotten"),
                RemoteCommand::Commit { partition, .. } => before
                    .remote()
                    .log(partition)
                    .is_suspect
                    .then_some("reconciliations"),
                _ => None,
            });
        }
        Ok(())
    }

    fn delete_points_before(&mut self, oldest: PointId) {
        let image = self.clusters[ORIGINAL].metadata.latest().clone();
        let is_kept = |id: &PointId| id.version >= oldest.version;
        // A node with stale metadata may add an earlier point than the first that was committed.
        let is_first = image
            .remote()
            .points
            .is_some_and(|points| points.oldest == 0);
        if !self.bucket.points.keys().all(is_kept) && !is_first {
            let is_due = Some(self.now - oldest.at.0) >= self.keep_points_ms;
            self.require(Invariant::PointsStay, is_due, &oldest);
            self.events.insert("points expired");
        }
        self.bucket.points.retain(|id, _| is_kept(id));
    }

    fn delete(&mut self, path: Path) {
        let image = self.clusters[ORIGINAL].metadata.latest().clone();
        let is_in_point = self.bucket.is_in_point(&image, path);
        self.require(Invariant::PointsStay, !is_in_point, &path);
        if image.partition(path.0).is_some() {
            let is_read = self.bucket.needed(&image).contains(&path)
                || (self.bucket.needed_at.get(&path))
                    .is_some_and(|time| self.now - time < GARBAGE_DELAY_MS);
            self.require(Invariant::ReadersFinish, !is_read, &path);
            self.events.insert("garbage deleted");
        }
        self.bucket.objects.remove(&path);
    }

    fn check_purge(&mut self, topic: TopicId) {
        let Some(deleted_at) = self.bucket.deleted_at.get(&topic) else {
            return self.require(Invariant::CopiesAreFenced, false, &topic);
        };
        let saved = self
            .bucket
            .saved_topics(self.clusters[ORIGINAL].metadata.latest());
        let is_due = self.now - deleted_at >= DELETE_DELAY_MS && !saved.contains(&topic);
        self.require(Invariant::DeletedTopicsStay, is_due, &topic);
        self.bucket.first_purged_at.entry(topic).or_insert(self.now);
    }
}
