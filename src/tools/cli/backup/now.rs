//! `klamm backup now`: takes a restore point that has everything that is written so far.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use super::{Patience, Progress, check_objects};
use crate::connection::Bootstrap;
use crate::error::CliError;
use crate::output::{counted, partitions, print, warn};
use klamm_admin::patience::patiently;
use klamm_client::Admin;
use klamm_inspect::remote::{PointStatus, RemoteStatus};
use klamm_model::{BrokerId, Offset, Timestamp};
use klamm_protocol::describe_remote::RemotePartition;
use klamm_remote::exact_time;

/// Without restore points, the request is repeated for transactions that have ended since.
const REPEAT_INTERVAL: Duration = Duration::from_secs(3);

/// Take a restore point that has everything written so far, and wait for it
///
/// It also checks that all objects exist, and replaces those that are lost. It exits with 3 if it can't.
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(flatten)]
    patience: Patience,
    #[command(flatten)]
    bootstrap: Bootstrap,
}

/// A complete backup.
pub struct BackedUp {
    partitions: usize,
    /// `None` while some brokers lack restore points.
    pub point: Option<Timestamp>,
}

/// What the command has asked for.
struct Request {
    /// Where each partition ended at first.
    goals: BTreeMap<(String, i32), Offset>,
    asked: BTreeSet<BrokerId>,
    asked_at: Instant,
}

pub async fn run(args: Args) -> Result<(), CliError> {
    let backed_up = back_up(&args.bootstrap.admin().await?, args.patience).await?;
    let all = format!(
        "backed up the metadata and {}",
        partitions(backed_up.partitions)
    );
    match backed_up.point {
        Some(time) => print(&format!("{all} in the restore point {}", exact_time(time))),
        None => {
            warn("this is no restore point, since some brokers run an earlier release");
            print(&all)
        }
    }
}

pub async fn back_up(admin: &Admin, patience: Patience) -> Result<BackedUp, CliError> {
    let mut found = check_objects(admin).await?.unwrap_or_default();
    let mut progress = Progress::new(patience);
    let mut request = Request {
        goals: BTreeMap::new(),
        asked: BTreeSet::new(),
        asked_at: Instant::now(),
    };
    loop {
        let status = patiently(|| RemoteStatus::gather(admin, None)).await?;
        let points = request.renew(admin, &status).await?;
        let unreported = status.unreported(&patiently(|| admin.list_topics()).await?);
        let left = match (request.backlog(&status), unreported.first()) {
            (Some(backlog), _) => backlog,
            (None, Some(partition)) => format!("waiting for the leader of {partition}"),
            _ if !request.is_served(&points) => {
                match points.latest().and_then(|state| state.delay.as_ref()) {
                    Some(reason) => format!("the restore point is delayed: {reason}"),
                    None => "waiting for the restore point".into(),
                }
            }
            _ if !points.are_taken() && !status.is_metadata_saved => {
                "waiting for the backup of the metadata".into()
            }
            _ => {
                let mut problems = status.problems;
                if !found.is_empty() {
                    let repaired = found.len();
                    found = check_objects(admin).await?.unwrap_or_default();
                    problems = patiently(|| RemoteStatus::gather(admin, None))
                        .await?
                        .problems;
                    if found.is_empty() {
                        warn(&format!(
                            "{} had to be repaired",
                            counted(repaired as u64, "problem")
                        ));
                    }
                }
                let problems =
                    Vec::from_iter(BTreeSet::from_iter(problems.into_iter().chain(found)));
                if !problems.is_empty() {
                    let problems = problems.join("; ");
                    return Err(CliError::Negative(format!(
                        "everything is uploaded, but {problems}"
                    )));
                }
                return Ok(BackedUp {
                    partitions: status.partitions.len(),
                    point: points.time(),
                });
            }
        };
        progress.wait(left, &status.problems).await?;
    }
}

impl Request {
    /// Asks the brokers that don't know of it, such as after a restart. Returns their answers from afterwards.
    async fn renew(
        &mut self,
        admin: &Admin,
        status: &RemoteStatus,
    ) -> Result<PointStatus, CliError> {
        let points = PointStatus::gather(admin, &status.brokers, false).await;
        if !points.are_taken() && self.asked_at.elapsed() > REPEAT_INTERVAL {
            (self.asked, self.asked_at) = (BTreeSet::new(), Instant::now());
        }
        self.asked.retain(|broker| {
            (points.answers.given.get(broker))
                .is_none_or(|state| state.is_requested || !state.takes_points)
        });
        let unasked = Vec::from_iter(
            status
                .brokers
                .iter()
                .filter(|broker| !self.asked.contains(broker)),
        );
        for &broker in &unasked {
            match admin.start_backup(*broker).await {
                Ok(()) => _ = self.asked.insert(*broker),
                Err(error) if error.is_retriable() => {}
                Err(error) => return Err(error.into()),
            }
        }
        Ok(match unasked.is_empty() {
            true => points,
            false => PointStatus::gather(admin, &status.brokers, false).await,
        })
    }

    fn is_served(&self, points: &PointStatus) -> bool {
        let mut answers = points.answers.given.iter();
        let is_served = answers.any(|(broker, state)| {
            state.is_controller && state.is_served && self.asked.contains(broker)
        });
        match points.are_taken() {
            true => is_served && points.time().is_some(),
            false => points.answers.missing.is_empty(),
        }
    }

    /// `None` if all partitions are uploaded up to where they ended at first.
    fn backlog(&mut self, status: &RemoteStatus) -> Option<String> {
        let lacks = |partition: &'_ RemotePartition, goals: &mut BTreeMap<_, _>| {
            let key = (partition.topic.clone(), partition.partition);
            let goal = partition
                .end
                .min(*goals.entry(key).or_insert(partition.end));
            ((goal - partition.uploaded_to).max(0) + partition.borrowed_offsets) as u64
        };
        let all = status.partitions.iter();
        let mut behind =
            Vec::from_iter(all.map(|partition| (partition, lacks(partition, &mut self.goals))));
        behind.retain(|(_, offsets)| *offsets > 0);
        let (first, _) = behind.first()?;
        // Such as a topic whose uploads are turned off.
        let problem =
            String::from_iter(first.problems.first().map(|problem| format!(": {problem}")));
        let is_blocked = first.uploaded_to == first.stable_end && first.stable_end < first.end;
        Some(format!(
            "{} to upload in {}, such as {}-{}{}{problem}",
            counted(behind.iter().map(|(_, offsets)| offsets).sum(), "offset"),
            partitions(behind.len()),
            first.topic,
            first.partition,
            if is_blocked {
                ", which has an open transaction"
            } else {
                ""
            }
        ))
    }
}
