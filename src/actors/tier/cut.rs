//! A node's steps for a restore point, as [`Cut`](klamm_engine::tier::Cut) describes them.

use std::time::Duration;

use actix::prelude::*;
use futures_util::future::{LocalBoxFuture, join_all, try_join_all};
use serde::{Deserialize, Serialize};
use tokio::time::timeout;

use super::Tiers;
use super::archiver::Archiver;
use super::errands::{Answered, Errand};
use crate::partition::PartitionHandle;
use klamm_engine::supervision::Role;
use klamm_engine::tier::{Chore, Cut, Extent, LogEnd, Obstacle, Phase, View, is_backed_up};
use klamm_engine::transaction::{Answer, Request};
use klamm_model::{PartitionId, TRANSACTIONS_TOPIC, Uptime};
use klamm_protocol::peer::Kind;

/// How long a cut waits for the commits that are under way, before it holds back others.
const MARKERS_WAIT: Duration = Duration::from_secs(5);
/// How many extents one answer has.
const EXTENTS_PER_PAGE: usize = 5_000;

/// `number` identifies the cut.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub struct CutStep {
    pub number: u64,
    pub step: Step,
}

#[derive(Clone, Copy, Serialize, Deserialize)]
pub enum Step {
    /// Reserves the logs that the node leads in this version of the metadata. It also waits for the commits that are under way,
    /// so that no hold delays others for a commit that is stuck.
    Prepare {
        version: u64,
    },
    Hold {
        ms: i64,
    },
    Note(Phase),
    Release,
    /// Ends the reservations of an attempt that has failed.
    Abandon,
    /// Starts the uploads that are missing, or else asks for the extents after so many.
    Collect {
        skip: usize,
    },
}

#[derive(Serialize, Deserialize)]
pub enum Progress {
    Done,
    /// The partition with the worst obstacle, and how many are pending.
    Pending(PartitionId, Obstacle, usize),
    /// Empty if there are no more.
    Uploaded(Vec<(PartitionId, Extent)>),
}

/// Reserves the logs that this node leads, for the cut with this number.
#[derive(Message)]
#[rtype(result = "Answered<()>")]
struct BeginCut(u64);

#[derive(Message)]
#[rtype(result = "()")]
struct AbandonCut(u64);

/// The ends of some of those logs.
#[derive(Message)]
#[rtype(result = "()")]
struct Noted {
    number: u64,
    ends: Vec<(PartitionId, LogEnd)>,
}

/// As in [`Step::Collect`].
#[derive(Message)]
#[rtype(result = "Answered<Progress>")]
struct CollectCut {
    number: u64,
    skip: usize,
}

impl Errand for CutStep {
    const KIND: Kind = Kind::CUT_LOGS;
    const TIMEOUT: Duration = Duration::from_secs(10);
    type Answer = Progress;

    fn carry_out(self, tiers: &Tiers) -> LocalBoxFuture<'_, Answered<Progress>> {
        let CutStep { number, step } = self;
        let restarts = |_| "its archiver is restarting";
        Box::pin(async move {
            match step {
                Step::Prepare { version } => {
                    tiers.check_ready_to_back_up()?;
                    tiers.catch_up(version).await?;
                    let begun = tiers.archiver.command(BeginCut(number)).await;
                    begun.map_err(restarts)??;
                    let hold = Request::Hold { number, ms: 0 };
                    tiers.ask_coordinators(hold, MARKERS_WAIT).await?;
                }
                Step::Hold { ms } => {
                    let wait = Duration::from_millis(ms.unsigned_abs());
                    (tiers.ask_coordinators(Request::Hold { number, ms }, wait)).await?;
                }
                Step::Note(phase) => {
                    let ends = tiers.note_ends(phase).await?;
                    tiers.archiver.notify(Noted { number, ends });
                }
                Step::Release => {
                    (tiers.ask_coordinators(Request::Release(number), MARKERS_WAIT)).await?;
                }
                Step::Abandon => tiers.archiver.notify(AbandonCut(number)),
                Step::Collect { skip } => {
                    let collected = tiers.archiver.command(CollectCut { number, skip }).await;
                    return collected.map_err(restarts)?;
                }
            }
            Ok(Progress::Done)
        })
    }
}

impl Tiers {
    fn check_ready_to_back_up(&self) -> Answered<()> {
        match self.backs_up() {
            true => self.check_registered(),
            false => Err("it has no remote.backup_key_file".into()),
        }
    }

    /// Asks the coordinator of each partition of `__transaction_state` that this node leads.
    async fn ask_coordinators(&self, request: Request, wait: Duration) -> Answered<()> {
        let coordinators = self.coordinators.get().ok_or("it is starting")?;
        let (image, node) = (self.image(), self.node.controller.node);
        let partitions = image.topic_by_name(TRANSACTIONS_TOPIC).into_iter();
        let led = (partitions.flat_map(|topic| topic.partitions.numbered()))
            .filter(|(_, partition)| partition.leader == node);
        let answers = join_all(led.map(|(number, _)| coordinators.ask(number, request.clone())));
        let answers = timeout(wait, answers).await;
        let answers = answers.map_err(|_| "a committed transaction still lacks markers")?;
        match answers.iter().all(|answer| *answer == Ok(Answer::Done)) {
            true => Ok(()),
            false => Err("a transaction coordinator couldn't hold back its commits".into()),
        }
    }

    /// Asks only the leaders whose gauges show unstable records.
    async fn note_ends(&self, phase: Phase) -> Answered<Vec<(PartitionId, LogEnd)>> {
        let (image, mut ends, mut unstable) = (self.image(), Vec::new(), Vec::new());
        for (name, topic) in self.node.partitions.current().topics() {
            if Phase::of(name.as_str()) == phase && is_backed_up(name.as_str()) {
                for replica in self.led(&image, topic) {
                    match replica.gauges().stable_log_end() {
                        Some(end) => ends.push((replica.id(), end)),
                        None => unstable.push(replica.clone()),
                    }
                }
            }
        }
        let ask = async |replica: &PartitionHandle| match replica.log_end().await {
            Ok(end) => Ok((replica.id(), end)),
            Err(refusal) => Err(refusal.message.to_string()),
        };
        ends.extend(try_join_all(unstable.iter().map(&ask)).await?);
        Ok(ends)
    }
}

impl Archiver {
    /// Takes a partition's manifest for the cut, or else has it uploaded.
    fn settle(&mut self, cut: &mut Cut, id: PartitionId, view: &View) -> Result<(), Obstacle> {
        let (replica, policy) = self.led(id, view).ok_or(Obstacle::Deposed)?;
        let gauges = replica.gauges();
        let local = gauges.local_log(view.image.remote().log(id).end());
        let settled = cut.settle(id, &view.image, &policy, &local);
        match (settled, cut.end_of(id)) {
            (Ok(()), _) => gauges.demands.release(),
            (Err(Obstacle::Uploading), Some(end)) => {
                gauges.demands.want_uploaded(end);
                self.core.add(Chore::Transfer(id));
            }
            _ => {}
        }
        settled
    }
}

impl Handler<BeginCut> for Archiver {
    type Result = Answered<()>;

    fn handle(&mut self, BeginCut(number): BeginCut, _: &mut Context<Self>) -> Self::Result {
        let (image, directory) = (self.tiers.image(), self.tiers.node.partitions.current());
        let (node, mut cut) = (
            self.tiers.node.controller.node,
            Cut::new(number, Uptime::now()),
        );
        for topic in image
            .topics()
            .filter(|topic| is_backed_up(topic.name.as_str()))
        {
            let partitions = topic.partitions.numbered();
            for (index, partition) in partitions.filter(|(_, partition)| partition.leader == node) {
                let (id, epoch) = (topic.partition_id(index), partition.leader_epoch);
                let replica = directory.by_id(&id).filter(|replica| {
                    replica.role() == Some(Role::Leader) && replica.gauges().epoch() == epoch
                });
                let replica =
                    replica.ok_or_else(|| format!("{}-{index} is offline", topic.name))?;
                let remote = image.remote().log(id);
                let local = replica.gauges().local_log(remote.end());
                if local.end < remote.end() {
                    return Err(format!("{}-{index} {}", topic.name, Obstacle::Restoring));
                }
                replica.gauges().demands.reserve(local.stable_end);
                cut.add(id, epoch, remote.log_start(local.start));
            }
        }
        self.core.cut = Some(cut);
        Ok(())
    }
}

impl Handler<AbandonCut> for Archiver {
    type Result = ();

    fn handle(&mut self, AbandonCut(number): AbandonCut, _: &mut Context<Self>) {
        self.tiers.archiver.status().message_handled();
        self.core.cut.take_if(|cut| cut.number == number);
    }
}

impl Handler<Noted> for Archiver {
    type Result = ();

    fn handle(&mut self, Noted { number, ends }: Noted, _: &mut Context<Self>) {
        self.tiers.archiver.status().message_handled();
        if let Some(cut) = self.core.cut.as_mut().filter(|cut| cut.number == number) {
            ends.into_iter().for_each(|(id, end)| cut.note(id, end));
        }
    }
}

impl Handler<CollectCut> for Archiver {
    type Result = Answered<Progress>;

    fn handle(&mut self, ask: CollectCut, context: &mut Context<Self>) -> Self::Result {
        let cut = self.core.cut.take_if(|cut| cut.number == ask.number);
        let (mut cut, view) = (cut.ok_or("it has given up its uploads")?, self.view());
        let pending = cut.pending(view.now.uptime).into_iter();
        let obstacles = Vec::from_iter(
            pending.filter_map(|id| Some((self.settle(&mut cut, id, &view).err()?, id))),
        );
        let progress = match obstacles.iter().max() {
            Some(&(obstacle, id)) => Progress::Pending(id, obstacle, obstacles.len()),
            None => {
                let page = cut.uploaded().iter().skip(ask.skip).take(EXTENTS_PER_PAGE);
                Progress::Uploaded(page.map(|(id, extent)| (*id, extent.clone())).collect())
            }
        };
        self.core.cut = Some(cut);
        self.proceed(context);
        Ok(progress)
    }
}
