//! [`Archiver`]: the actor that does a node's work in the bucket. [`Archiving`] decides, and each piece of [`Work`] is a future
//! of this actor.
//!
//! It looks for partitions with work in their gauges and pointers alone, so an idle partition costs no wake-up and no request.

use std::cell::Cell;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use actix::prelude::*;
use futures_util::future::LocalBoxFuture;
use tokio::sync::oneshot;

use super::board::Activity;
use super::job::Job;
use super::{Result, Tiers};
use crate::partition::PartitionHandle;
use crate::status::State;
use klamm_engine::metadata::MetadataImage;
use klamm_engine::tier::{Archiving, Chore, Failure, Outcome, Policy, Task, View, Work};
use klamm_model::{ErrorCode, Now, PartitionId, Refusal, Timestamp, Uptime, lock};

/// With very many partitions, the pause between scans is this many times as long as a scan.
const PAUSE_FACTOR: u32 = 100;

type Running = LocalBoxFuture<'static, Result<Outcome>>;

pub struct Archiver {
    pub(super) tiers: Arc<Tiers>,
    pub(super) core: Archiving<oneshot::Sender<Result<()>>>,
    tick: Duration,
    /// When the earliest timer for the core's deadline fires.
    alarm: Uptime,
    /// A marker of this node that the cluster may not have accepted.
    own_marker: Rc<Cell<Option<u64>>>,
}

/// An operator wants everything uploaded that is waiting for the interval.
#[derive(Message)]
#[rtype(result = "()")]
pub struct StartBackup;

/// A chore is due before the next scan.
#[derive(Message)]
#[rtype(result = "()")]
pub struct Add(pub Chore);

/// Replaces the objects of a led partition that still have removed records.
#[derive(Message)]
#[rtype(result = "Result<(), Refusal>")]
pub struct Erase(pub PartitionId);

/// A snapshot of this image is committed.
#[derive(Message)]
#[rtype(result = "()")]
pub struct Saved(pub Arc<MetadataImage>);

/// A request has failed, and its chore tries again without giving up its turn.
#[derive(Message)]
#[rtype(result = "()")]
pub struct Retrying(pub Chore, pub Failure);

/// Work waits for a claim, as in [`Claims::ask`](klamm_engine::tier::Claims::ask).
#[derive(Message)]
#[rtype(result = "()")]
pub struct AskClaim {
    pub after: Option<u64>,
    pub reply: oneshot::Sender<Result<()>>,
}

impl Archiver {
    /// Runs an archiver until it fails. Dropping the future stops it.
    pub async fn run(tiers: Arc<Tiers>) -> Result<(), &'static str> {
        let (handle, context) = (tiers.archiver.clone(), Context::new());
        handle.connect(context.address());
        #[cfg(feature = "chaos")]
        (handle.status().faults).connect(context.address().recipient());
        let settings = tiers.settings();
        let mut core = Archiving::new(settings, fastrand::u64(..), Now::read());
        // An earlier archiver's problems are shown until their chores succeed.
        for chore in tiers.board.failed_chores() {
            core.add(chore);
        }
        if let Some(image) = tiers.board.saved.load_full() {
            core.saved(image);
        }
        let archiver = Archiver {
            tiers,
            core,
            tick: Duration::from_millis(settings.tick_ms() as u64),
            alarm: Uptime::NEVER,
            own_marker: Rc::default(),
        };
        context.into_future(archiver).await;
        Err("its actor stopped")
    }

    pub(super) fn view(&self) -> View {
        View {
            image: self.tiers.image(),
            controller: self.tiers.node.controller.active_broker(),
            now: Now::read(),
        }
    }

    /// Adds the partitions that have work to do, and refuses writes where the backlog would fill the disk.
    fn scan(&mut self, context: &mut Context<Self>) {
        let (tiers, view, began) = (self.tiers.clone(), self.view(), Instant::now());
        tiers.reader.iter().for_each(|reader| reader.drop_unused());
        let is_disk_full = tiers.node.log_dir.space().is_ok_and(|space| {
            space.without_reserve().used_percent() >= tiers.node.config.backlog_disk_percent_max
        });
        for (name, topic) in tiers.node.partitions.current().topics() {
            let policy = self.core.policy(&view, name.as_str(), topic.config.clone());
            for replica in topic.partitions.values() {
                let demands = &replica.gauges().demands;
                demands.set_disk_full(is_disk_full);
                if !(self.core.cut.as_ref()).is_some_and(|cut| cut.needs(replica.id())) {
                    demands.release();
                }
            }
            for replica in tiers.led(&view.image, topic) {
                let (id, task) = (replica.id(), self.task(&view.image, &policy, replica));
                let has_backlog = matches!(task, Some(Task::Upload | Task::Reconcile));
                let is_full = is_disk_full && has_backlog && tiers.board.failing_for(id).is_some();
                replica.gauges().set_backlog_full(is_full);
                if task.is_some() {
                    self.core.add(Chore::Transfer(id));
                }
            }
        }
        context.run_later(self.tick.max(began.elapsed() * PAUSE_FACTOR), Self::scan);
        self.proceed(context);
    }

    /// Starts whatever is due, and sets the alarm.
    pub(super) fn proceed(&mut self, context: &mut Context<Self>) {
        let view = self.view();
        while let Some((chore, work)) = self.core.start(&view) {
            let running = self.carry_out(work, &view).into_actor(self);
            context.spawn(running.map(move |outcome, archiver, context| {
                archiver.tiers.report(Activity::Chore(chore), &outcome);
                let outcome = outcome.map_err(|error| error.failure());
                archiver.core.finish(chore, outcome, Uptime::now());
                archiver.proceed(context);
            }));
        }
        self.begin_claim(context);
        (self.tiers.board.chores).store(self.core.chore_count(), Relaxed);
        *lock(&self.tiers.board.latest_point) = (
            self.core.point_request(),
            self.core.latest_point(&view.image),
        );
        let deadline = self.core.deadline();
        if deadline < self.alarm {
            self.alarm = deadline;
            let delay = Duration::from_millis((deadline - view.now.uptime).max(0) as u64);
            context.run_later(delay, move |archiver, context| {
                if archiver.alarm == deadline {
                    archiver.alarm = Uptime::NEVER;
                    archiver.proceed(context);
                }
            });
        }
    }

    fn begin_claim(&mut self, context: &mut Context<Self>) {
        let Some(claim) = self.core.claims.begin() else {
            return;
        };
        let tiers = self.tiers.clone();
        let writing = async move { tiers.write_claim(claim).await }.into_actor(self);
        context.spawn(writing.map(|written, archiver, context| {
            for waiter in archiver.core.claims.finish(&written) {
                _ = waiter.send(written.clone());
            }
            archiver.begin_claim(context);
        }));
    }

    fn carry_out(&mut self, work: Work, view: &View) -> Running {
        let (tiers, own_marker) = (self.tiers.clone(), self.own_marker.clone());
        if let Work::Transfer(partition) = work
            && let Some(transfer) = self.transfer(partition, view)
        {
            return transfer;
        }
        Box::pin(async move {
            match work {
                Work::Nothing | Work::Transfer(_) => return Ok(Outcome::Idle),
                Work::Register => tiers.register(&own_marker).await?,
                Work::Withdraw { objection } => tiers.withdraw(objection).await?,
                Work::Sweep(sweep) => _ = tiers.scrub(sweep).await?,
                Work::Snapshot => tiers.take_snapshot().await?,
                Work::WarnOfExpiry => log::warn!(
                    "no node has remote.backup_key_file any more, so the backup will be deleted after \
                     remote.delete_delay_ms"
                ),
                Work::TakePoint { previous } => {
                    return Box::pin(tiers.take_point(previous))
                        .await
                        .map(Outcome::Taken);
                }
                Work::ListPoints => return tiers.list_points().await.map(Outcome::Listed),
                Work::ExpirePoints(oldest) => tiers.expire_points(oldest).await?,
                Work::ExpireBackup => tiers.delete_snapshots().await?,
                Work::Purge(topic) => return Ok(Outcome::Purged(topic, tiers.purge(topic).await?)),
                Work::Commit(command) => {
                    tiers.commit(command).await?;
                    return Ok(Outcome::Unfinished);
                }
            }
            Ok(Outcome::Finished)
        })
    }

    /// `None` if another node leads the partition by now, or nothing is left to do.
    fn transfer(&mut self, id: PartitionId, view: &View) -> Option<Running> {
        let (replica, policy) = self.led(id, view)?;
        let task = self.task(&view.image, &policy, &replica)?;
        self.start_job(replica, policy, view, async move |job| job.run(task).await)
    }

    /// `None` unless this node leads the partition.
    pub(super) fn led(
        &mut self,
        id: PartitionId,
        view: &View,
    ) -> Option<(PartitionHandle, Policy)> {
        let (image, directory) = (&view.image, self.tiers.node.partitions.current());
        let is_leader = image.partition(id)?.leader == self.tiers.node.controller.node;
        let replica = directory.by_id(&id).filter(|_| is_leader)?.clone();
        let name = image.topic(id.topic_id)?.name.as_str();
        let config = directory.topic_of(image, name)?.config.clone();
        Some((replica, self.core.policy(view, name, config)))
    }

    fn start_job<T>(
        &self,
        replica: PartitionHandle,
        policy: Policy,
        view: &View,
        run: impl AsyncFnOnce(Job<'_>) -> Result<T> + 'static,
    ) -> Option<LocalBoxFuture<'static, Result<T>>> {
        let (tiers, image) = (self.tiers.clone(), view.image.clone());
        let epoch = image.partition(replica.id())?.leader_epoch;
        Some(Box::pin(async move {
            let job = Job {
                tiers: &tiers,
                reader: tiers.reader()?,
                replica: &replica,
                epoch,
                remote: image.remote().log(replica.id()),
                policy: &policy,
            };
            run(job).await
        }))
    }

    fn task(
        &self,
        image: &MetadataImage,
        policy: &Policy,
        replica: &PartitionHandle,
    ) -> Option<Task> {
        let remote = image.remote().log(replica.id());
        let local = replica.gauges().local_log(remote.end());
        let is_asleep = || replica.status().state() == State::Sleeping;
        self.core
            .task(replica.id(), policy, remote, &local, is_asleep)
    }
}

impl Actor for Archiver {
    type Context = Context<Self>;

    fn started(&mut self, context: &mut Context<Self>) {
        context.set_mailbox_capacity(self.tiers.archiver.mailbox_capacity());
        self.scan(context);
    }
}

/// Its service starts another archiver after a pause.
impl Drop for Archiver {
    fn drop(&mut self) {
        self.tiers.archiver.disconnect();
        self.tiers.archiver.status().restarting();
    }
}

impl Handler<StartBackup> for Archiver {
    type Result = ();

    fn handle(&mut self, _: StartBackup, context: &mut Context<Self>) {
        self.core.request_backup(Timestamp::now());
        self.proceed(context);
    }
}

impl Handler<Add> for Archiver {
    type Result = ();

    fn handle(&mut self, Add(chore): Add, context: &mut Context<Self>) {
        self.tiers.archiver.status().message_handled();
        self.core.add(chore);
        self.proceed(context);
    }
}

impl Handler<Erase> for Archiver {
    type Result = ResponseFuture<Result<(), Refusal>>;

    fn handle(&mut self, Erase(id): Erase, _: &mut Context<Self>) -> Self::Result {
        let view = self.view();
        let job = self.led(id, &view).and_then(|(replica, policy)| {
            self.start_job(replica, policy, &view, async |job| job.erase().await)
        });
        let refusal = Refusal::new(ErrorCode::NotLeaderOrFollower, "its leader has changed");
        Box::pin(async { Ok(job.ok_or(refusal)?.await?) })
    }
}

impl Handler<Saved> for Archiver {
    type Result = ();

    fn handle(&mut self, Saved(image): Saved, _: &mut Context<Self>) {
        self.tiers.board.saved.store(Some(image.clone()));
        self.core.saved(image);
    }
}

impl Handler<Retrying> for Archiver {
    type Result = ();

    fn handle(&mut self, Retrying(chore, failure): Retrying, _: &mut Context<Self>) {
        self.core.note_failure(chore, failure);
    }
}

impl Handler<AskClaim> for Archiver {
    type Result = ();

    fn handle(&mut self, AskClaim { after, reply }: AskClaim, context: &mut Context<Self>) {
        match self.core.claims.ask(after, reply) {
            Some(reply) => _ = reply.send(Ok(())),
            None => self.begin_claim(context),
        }
    }
}

#[cfg(feature = "chaos")]
impl Handler<crate::chaos::Fault> for Archiver {
    type Result = ();

    fn handle(&mut self, fault: crate::chaos::Fault, context: &mut Context<Self>) {
        crate::chaos::apply(fault, self, context);
    }
}
