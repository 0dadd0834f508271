//! What the archiver's actor does. Each piece of work is a list of steps, between which anything may happen.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::sync::Arc;

use klamm::engine::metadata::remote::{RemoteCommand, Snapshot};
use klamm::engine::metadata::{MetadataImage, TopicConfig};
use klamm::engine::tier::{
    Archiving, Chore, Claim, DataObject, Extent, Failure, KeptPoints, KeyId, LocalLog, Manifest,
    ObjectKind, ObjectName, Outcome, PointId, Policy, RestorePoint, Settings, Sweep, Task, View,
    Work,
};
use klamm::model::{BrokerId, LeaderEpoch, Now, Offset, PartitionId, TopicId};
use klamm_harness::rng::Rng;

use super::Broken;
use super::bucket::{Bucket, Path};

pub const KEY: KeyId = KeyId(1);

pub struct Node {
    pub core: Archiving<u64>,
    pub broker: BrokerId,
    /// The number of its metadata image.
    pub image: usize,
    pub controller: BrokerId,
    /// By a random number, which also stands for the job among the waiters for a claim.
    pub jobs: BTreeMap<u64, Job>,
}

pub struct Job {
    /// `None` if it writes a claim.
    pub chore: Option<Chore>,
    pub begun_at: i64,
    pub steps: VecDeque<Step>,
    pub outcome: Outcome,
}

#[derive(Clone, Debug)]
pub enum Step {
    AskClaim(Option<u64>),
    AwaitClaim,
    CheckClaims,
    PutClaim(Claim),
    DeleteClaims(Vec<Claim>),
    Put(Path, Option<Manifest>),
    /// Reads the node's image, which by now has the claim.
    TakeSnapshot,
    PutSnapshot(ObjectName, Arc<MetadataImage>),
    ReportSaved(Arc<MetadataImage>),
    PutPoint(Arc<RestorePoint>),
    DeletePointsBefore(PointId),
    Delete(Vec<Path>),
    Purge(TopicId),
    Commit(RemoteCommand),
}

/// What a node sees when it plans its work.
pub struct Surroundings<'a> {
    pub view: View,
    pub logs: &'a BTreeMap<PartitionId, Range<Offset>>,
    pub config: &'a Arc<TopicConfig>,
    pub bucket: &'a Bucket,
    pub takes_points: bool,
    pub broken: Option<Broken>,
    pub rng: &'a mut Rng,
}

type Plan = (Vec<Step>, Outcome);

impl Node {
    pub fn start(settings: Settings, image: usize, rng: &mut Rng, now: i64) -> Node {
        Node {
            core: Archiving::new(settings, rng.number(), Now::at(now)),
            broker: settings.broker,
            image,
            controller: BrokerId(0),
            jobs: BTreeMap::new(),
        }
    }

    pub fn scan(&mut self, around: &Surroundings) {
        for &partition in around.logs.keys() {
            if self.task(partition, around).is_some() {
                self.core.add(Chore::Transfer(partition));
            }
        }
    }

    /// Begins all work that is due.
    pub fn proceed(&mut self, around: &mut Surroundings) {
        while let Some((chore, work)) = self.core.start(&around.view) {
            let plan = self.plan(work, around);
            self.begin(Some(chore), plan, around);
        }
        if let Some(claim) = self.core.claims.begin() {
            let earlier = around
                .bucket
                .claims
                .iter()
                .filter(|earlier| earlier.broker == self.broker);
            let mut steps = vec![
                Step::CheckClaims,
                Step::Commit(RemoteCommand::Claim(claim)),
                Step::PutClaim(claim),
                Step::DeleteClaims(earlier.copied().collect()),
            ];
            if around.broken == Some(Broken::ClaimsUnchecked) {
                steps.remove(0);
            }
            self.begin(None, (steps, Outcome::Finished), around);
        }
    }

    fn begin(&mut self, chore: Option<Chore>, (steps, outcome): Plan, around: &mut Surroundings) {
        let (begun_at, steps) = (around.view.now.uptime.0, steps.into());
        self.jobs.insert(
            around.rng.number(),
            Job {
                chore,
                begun_at,
                steps,
                outcome,
            },
        );
    }

    /// Returns how many jobs were waiting for this job's claim.
    pub fn finish(&mut self, number: u64, ended: Result<(), Failure>, now: i64) -> usize {
        let job = self.jobs.remove(&number).unwrap();
        if let Some(chore) = job.chore {
            self.core
                .finish(chore, ended.map(|()| job.outcome), Now::at(now).uptime);
            return 0;
        }
        let waiters = self.core.claims.finish(&ended);
        for &waiter in &waiters {
            match ended {
                Ok(()) => _ = self.jobs.get_mut(&waiter).unwrap().steps.pop_front(),
                Err(_) => _ = self.finish(waiter, ended, now),
            }
        }
        waiters.len()
    }

    fn plan(&mut self, work: Work, around: &mut Surroundings) -> Plan {
        let (broker, image) = (self.broker, around.view.image.clone());
        let steps = match work {
            Work::Nothing => return (Vec::new(), Outcome::Idle),
            Work::Register if image.remote().has_bucket(broker) => vec![Step::CheckClaims],
            Work::Register => {
                let (marker, key) = (1, Some(KEY));
                vec![
                    Step::CheckClaims,
                    Step::Commit(RemoteCommand::Register {
                        broker,
                        marker,
                        key,
                    }),
                ]
            }
            Work::Withdraw { .. } => vec![
                Step::Commit(RemoteCommand::Suspect { partition: None }),
                Step::Commit(RemoteCommand::Unregister { broker }),
            ],
            Work::Transfer(partition) => match self.transfer(partition, around) {
                Some(steps) => steps,
                None => return (Vec::new(), Outcome::Idle),
            },
            Work::Sweep(sweep) => sweep_steps(sweep, around),
            Work::Snapshot => vec![Step::AskClaim(None), Step::TakeSnapshot],
            Work::TakePoint { previous } => return point_plan(previous, &around.view),
            Work::ListPoints => return (Vec::new(), Outcome::Listed(kept_points(around))),
            Work::ExpirePoints(oldest) => expiry_steps(oldest, around.bucket),
            Work::Purge(topic) if around.broken == Some(Broken::OnePurge) => {
                vec![
                    Step::Purge(topic),
                    Step::Commit(RemoteCommand::Forget { topic }),
                ]
            }
            Work::Purge(topic) => vec![Step::AskClaim(None), Step::Purge(topic)],
            Work::Commit(RemoteCommand::KeepPoints { .. }) if !around.takes_points => Vec::new(),
            Work::Commit(command) => return (vec![Step::Commit(command)], Outcome::Unfinished),
            Work::WarnOfExpiry | Work::ExpireBackup => unreachable!("all nodes have the key"),
        };
        (steps, Outcome::Finished)
    }

    fn task(&mut self, id: PartitionId, around: &Surroundings) -> Option<(Task, Policy, LocalLog)> {
        let (image, offsets) = (&around.view.image, around.logs.get(&id)?);
        image
            .partition(id)
            .filter(|partition| partition.leader == self.broker)?;
        let local = LocalLog {
            start: offsets.start,
            stable_end: offsets.end,
            end: offsets.end,
            ..LocalLog::default()
        };
        let policy = self
            .core
            .policy(&around.view, "orders", around.config.clone());
        let task = self
            .core
            .task(id, &policy, image.remote().log(id), &local, || false)?;
        Some((task, policy, local))
    }

    /// Each task ends with a manifest that has the whole log.
    fn transfer(&mut self, partition: PartitionId, around: &mut Surroundings) -> Option<Vec<Step>> {
        let (task, policy, local) = self.task(partition, around)?;
        let image = around.view.image.clone();
        let (log, epoch) = (
            image.remote().log(partition),
            image.partition(partition)?.leader_epoch,
        );
        let listed = around
            .bucket
            .list(|path| path.0 == partition && task == Task::Reconcile);
        let sequence =
            (listed.iter().map(|(_, name)| name.sequence + 1)).fold(log.next_sequence(), u64::max);
        let mut name = |kind| ObjectName {
            sequence,
            epoch,
            random: around.rng.number(),
            kind,
        };
        let (data, name) = (name(ObjectKind::Data), name(ObjectKind::Manifest));
        let committed = around.bucket.manifest(partition, log).cloned();
        let mut manifest = policy.base_for_upload(committed, log, &local).unwrap();
        let mut steps = Vec::new();
        if manifest.end < local.end {
            let object = DataObject {
                name: data,
                offsets: manifest.end..local.end,
                bytes: 1,
                index_bytes: 0,
                max_timestamp: policy.now,
                uploaded_at: policy.now,
            };
            manifest.append(object, &[]);
            steps.push(Step::Put((partition, data), None));
        }
        manifest.complete_at = policy.now;
        let summary = Some(Box::new(manifest.summary(name)));
        steps.extend([
            Step::AskClaim(None),
            Step::Put((partition, name), Some(manifest)),
            Step::CheckClaims,
            Step::Commit(RemoteCommand::Commit {
                partition,
                epoch,
                sequence,
                manifest: summary,
            }),
        ]);
        Some(steps)
    }
}

fn sweep_steps(sweep: Sweep, around: &Surroundings) -> Vec<Step> {
    let (partition, remote) = (sweep.partition, around.view.image.remote());
    let horizon = match around.broken {
        Some(Broken::NoGarbageDelay) => remote.horizon(partition),
        Some(Broken::PointsIgnored) => remote.log(partition).horizon(),
        _ => sweep.horizon,
    };
    let Some(horizon) = horizon.filter(|_| !remote.log(partition).is_suspect) else {
        return Vec::new();
    };
    let stored = (horizon.manifest).and_then(|name| around.bucket.objects.get(&(partition, name)));
    let is_garbage = horizon.garbage(stored.and_then(Option::as_ref));
    let garbage = around
        .bucket
        .list(|path| path.0 == partition && is_garbage(path.1));
    let is_stale = stored.is_none() && horizon.manifest.is_some();
    match garbage.is_empty() || is_stale {
        true => Vec::new(),
        false => vec![Step::AskClaim(sweep.deletes_after), Step::Delete(garbage)],
    }
}

/// The point has the current manifests, since the logs here have no transactions.
fn point_plan(previous: Option<Arc<RestorePoint>>, view: &View) -> Plan {
    let (image, at) = (view.image.clone(), view.now.wall);
    let logs = (image.remote().logs()).filter(|(id, _)| image.partition(*id).is_some());
    let extents = logs.map(|(id, log)| {
        let manifest = log.manifest.as_ref().map(|manifest| manifest.name);
        (
            id,
            Extent {
                manifest,
                ..Extent::default()
            },
        )
    });
    let point = Arc::new(RestorePoint {
        id: PointId {
            version: image.version(),
            at,
        },
        extents: Arc::new(extents.collect()),
        image,
    });
    if previous.is_some_and(|previous| point.repeats(&previous)) {
        return (Vec::new(), Outcome::Taken(None));
    }
    let steps = vec![
        Step::AskClaim(None),
        Step::PutPoint(point.clone()),
        Step::CheckClaims,
        Step::Commit(RemoteCommand::AddPoint(point.id)),
    ];
    (steps, Outcome::Taken(Some(point)))
}

fn kept_points(Surroundings { view, bucket, .. }: &Surroundings) -> KeptPoints {
    let committed = view.image.remote().points.and_then(|points| points.latest);
    let earlier = bucket
        .points
        .keys()
        .copied()
        .filter(|id| Some(*id) < committed);
    KeptPoints {
        ids: earlier.chain(committed).collect(),
        latest: committed.and_then(|id| bucket.points.get(&id)).cloned(),
    }
}

fn expiry_steps(oldest: PointId, bucket: &Bucket) -> Vec<Step> {
    let point = bucket.points.get(&oldest).into_iter();
    let extents = point.flat_map(|point| point.extents.iter());
    let manifests = extents.filter_map(|(id, extent)| Some((*id, extent.manifest?)));
    vec![
        Step::AskClaim(None),
        Step::DeletePointsBefore(oldest),
        Step::Commit(RemoteCommand::KeepPoints {
            oldest: oldest.version,
            manifests: manifests.collect(),
        }),
    ]
}

/// The steps after a snapshot's claim.
pub fn snapshot_steps(image: Arc<MetadataImage>, rng: &mut Rng, now: i64) -> [Step; 3] {
    let name = ObjectName {
        sequence: image.version(),
        epoch: LeaderEpoch(0),
        random: rng.number(),
        kind: ObjectKind::Metadata,
    };
    let (at, key) = (Now::at(now).wall, KEY);
    [
        Step::PutSnapshot(name, image.clone()),
        Step::Commit(RemoteCommand::Snapshot(Snapshot { name, at, key })),
        Step::ReportSaved(image),
    ]
}
