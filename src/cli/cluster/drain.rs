//! `klamm cluster drain`: moves all replicas of a broker to other brokers. It succeeds only when the
//! metadata show no replica on the broker, so a script may remove the machine then.

use std::collections::BTreeMap;
use std::fmt;
use std::time::{Duration, Instant};

use super::cordon;
use crate::connect::Bootstrap;
use crate::error::CliError;
use crate::output::{inform, joined, partitions, print, warn};
use crate::placement::{changed, evacuate, Brokers, Placement};
use crate::reassign::{
    active_brokers, current_placement, start_moves, without_cordoned, POLL_INTERVAL,
};
use klamm_client::{Admin, ClientError, PartitionMetadata, Reassigning, TopicMetadata};
use klamm_model::BrokerId;

/// Fails when no remaining partition could be copied for this long. A node restarts in less time.
const STALL_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Debug, clap::Args)]
pub struct Drain {
    /// The broker's ID
    broker: i32,
    /// Only show what would move
    #[arg(long)]
    dry_run: bool,
    /// Return once the moves have started
    #[arg(long)]
    no_wait: bool,
    #[command(flatten)]
    bootstrap: Bootstrap,
}

/// Cordons the broker, and moves its replicas. Partitions without a replica there aren't touched.
pub async fn drain(args: Drain) -> Result<(), CliError> {
    let client = args.bootstrap.connect().await?;
    let (admin, broker) = (client.admin(), BrokerId(args.broker));
    let mut others = active_brokers(&admin).await?;
    others.remove(&broker);
    let others = without_cordoned(&args.bootstrap, &client, others).await;
    let planned = plan(&admin, broker, &others).await?;
    if planned.is_empty() {
        check_registered(&admin, broker).await?;
    }
    if args.dry_run {
        for partition in &planned {
            let replicas = joined(&partition.replicas);
            print(&format!("{partition} would move to {replicas}"))?;
        }
        return Ok(());
    }
    match cordon::set(&admin, broker).await {
        Ok(()) => cordon::print_cordoned(broker)?,
        // The controller may be of an earlier build, or this user may only move partitions.
        Err(error @ ClientError::Refused { .. }) if !error.is_retriable() => {
            warn(&format!(
                "broker {broker} can't be cordoned, so it may get new partitions: {error}"
            ));
        }
        Err(error) => return Err(error.into()),
    }
    // Until the cordon, partitions may have been added to the broker.
    start_moves(&admin, &plan(&admin, broker, &others).await?).await?;
    match args.no_wait {
        true => Ok(()),
        false => wait_until_empty(&admin, broker).await,
    }
}

async fn plan(
    admin: &Admin,
    broker: BrokerId,
    others: &Brokers,
) -> Result<Vec<Placement>, CliError> {
    let now = current_placement(admin).await?;
    let planned = evacuate(&now, broker, others).map_err(CliError::failed)?;
    Ok(changed(&now, planned))
}

/// A wrong id would otherwise look like a broker that may be removed.
async fn check_registered(admin: &Admin, broker: BrokerId) -> Result<(), CliError> {
    let known = admin.describe_cluster().await?.brokers;
    if known.iter().any(|known| known.broker_id == broker) {
        return Ok(());
    }
    let known: Vec<BrokerId> = known.iter().map(|known| known.broker_id).collect();
    Err(CliError::failed(format!(
        "there is no broker {broker}, only {}",
        joined(&known)
    )))
}

async fn wait_until_empty(admin: &Admin, broker: BrokerId) -> Result<(), CliError> {
    let (mut last_count, mut stalled_since) = (None, None);
    loop {
        let moving = admin.list_reassignments().await?;
        let remaining = remaining(&admin.newest_topics().await?, moving, broker);
        if remaining.is_empty() {
            return print(&format!("broker {broker} is drained"));
        }
        let count = partitions(remaining.len());
        if last_count != Some(remaining.len()) {
            inform(&format!("broker {broker} still has {count}"));
            last_count = Some(remaining.len());
        }
        if remaining.iter().any(|r| r.reason == Reason::Copying) {
            stalled_since = None;
        } else if stalled_since.get_or_insert_with(Instant::now).elapsed() > STALL_TIMEOUT {
            remaining.iter().try_for_each(|r| print(&r.to_string()))?;
            return Err(CliError::failed(format!(
                "broker {broker} still has {count} that can't be moved now"
            )));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Why a broker still has a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Reason {
    Copying,
    /// Without a leader, the new replicas can't copy the partition.
    NoLeader,
    /// These brokers are to take the partition, and are offline.
    TargetsOffline(Vec<BrokerId>),
    NotMoving,
}

/// A partition that a broker still has.
#[derive(Debug, PartialEq, Eq)]
struct Remaining {
    topic: String,
    partition: i32,
    broker: BrokerId,
    reason: Reason,
}

impl fmt::Display for Remaining {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (topic, partition, broker) = (&self.topic, self.partition, self.broker);
        write!(f, "{topic}-{partition} is still on broker {broker}: ")?;
        match &self.reason {
            Reason::Copying => write!(f, "it is being copied"),
            Reason::NoLeader => write!(
                f,
                "it has no leader to copy it from; start the brokers that have its replicas"
            ),
            Reason::TargetsOffline(ids) => write!(
                f,
                "its new replicas are on offline brokers; start {}",
                joined(ids)
            ),
            Reason::NotMoving => write!(
                f,
                "it was placed there in the meantime, or its move was cancelled; run this command again"
            ),
        }
    }
}

/// The partitions that still have a replica on the broker.
fn remaining(
    topics: &[TopicMetadata],
    moving: Vec<Reassigning>,
    broker: BrokerId,
) -> Vec<Remaining> {
    let moving: BTreeMap<(String, i32), Reassigning> = moving
        .into_iter()
        .map(|moving| ((moving.topic.clone(), moving.partition), moving))
        .collect();
    let partitions = topics.iter().flat_map(|topic| {
        let numbered = topic.partitions.iter();
        numbered.map(move |partition| (topic.name.to_string(), partition))
    });
    partitions
        .filter(|(_, partition)| partition.replicas.contains(&broker))
        .map(|(topic, partition)| {
            let key = (topic, partition.index);
            let reason = reason(partition, moving.get(&key), broker);
            let (topic, partition) = key;
            Remaining {
                topic,
                partition,
                broker,
                reason,
            }
        })
        .collect()
}

fn reason(partition: &PartitionMetadata, moving: Option<&Reassigning>, broker: BrokerId) -> Reason {
    let Some(moving) = moving.filter(|moving| moving.removing.contains(&broker)) else {
        return Reason::NotMoving;
    };
    if partition.leader.is_none() {
        return Reason::NoLeader;
    }
    let is_online = |id: &&BrokerId| !partition.offline.contains(id);
    let mut added = moving.adding.iter().filter(is_online);
    if added.any(|id| !partition.in_sync.contains(id)) {
        return Reason::Copying;
    }
    let stays = |id: &&BrokerId| !moving.removing.contains(id);
    let targets = moving.replicas.iter().filter(stays);
    let offline = targets.filter(|id| partition.offline.contains(id));
    let offline: Vec<BrokerId> = offline.copied().collect();
    match offline.is_empty() {
        true => Reason::Copying,
        false => Reason::TargetsOffline(offline),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use klamm_model::{ErrorCode, LeaderEpoch, TopicId};

    fn ids(ids: &[i32]) -> Vec<BrokerId> {
        ids.iter().copied().map(BrokerId).collect()
    }

    #[test]
    fn remaining_partitions_have_a_reason() {
        let partition =
            |index, leader: Option<i32>, replicas: &[i32], offline: &[i32]| PartitionMetadata {
                index,
                leader: leader.map(BrokerId),
                leader_epoch: LeaderEpoch(0),
                replicas: ids(replicas),
                in_sync: ids(&[]),
                offline: ids(offline),
                error_code: ErrorCode::None,
            };
        let topic = TopicMetadata {
            name: "t".into(),
            partitions: vec![
                partition(0, Some(1), &[1, 2], &[]),
                partition(1, Some(3), &[1, 3], &[]),
                partition(2, None, &[1, 3], &[3]),
                partition(3, Some(3), &[1, 3], &[1]),
                partition(4, Some(3), &[3], &[]),
                partition(5, Some(3), &[1, 2, 3], &[2]),
            ],
            id: TopicId::random(),
            is_internal: false,
        };
        let moves = |partition| Reassigning {
            topic: "t".into(),
            partition,
            replicas: ids(&[1, 3]),
            adding: ids(&[1]),
            removing: ids(&[3]),
        };
        let copied = Reassigning {
            replicas: ids(&[1, 2, 3]),
            ..moves(5)
        };
        let moving = vec![moves(1), moves(2), moves(3), copied];
        let remaining = remaining(&[topic], moving, BrokerId(3)).into_iter();
        let reasons: Vec<_> = remaining.map(|r| (r.partition, r.reason)).collect();
        let expected = [
            (1, Reason::Copying),
            (2, Reason::NoLeader),
            (3, Reason::TargetsOffline(ids(&[1]))),
            (4, Reason::NotMoving),
            // Another replica is offline, but the copy makes progress.
            (5, Reason::Copying),
        ];
        assert_eq!(reasons, expected);
    }
}
