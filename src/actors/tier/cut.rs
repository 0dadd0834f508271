//! A node's steps for a restore point, as [`Cut`](klamm_engine::tier::Cut) describes them.

use std::time::Duration;

use futures_util::future::{LocalBoxFuture, join_all, try_join_all};
use serde::{Deserialize, Serialize};
use tokio::time::timeout;

use super::Tiers;
use super::archiver::{BeginCut, CollectCut, Noted};
use super::errands::{Answered, Errand};
use crate::partition::PartitionHandle;
use klamm_engine::tier::{Extent, LogEnd, Obstacle, Phase, is_backed_up};
use klamm_engine::transaction::{Answer, Request};
use klamm_model::{PartitionId, TRANSACTIONS_TOPIC};
use klamm_protocol::peer::Kind;

/// How long a cut waits for the commits that are under way, before it holds back others.
const MARKERS_WAIT: Duration = Duration::from_secs(5);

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
