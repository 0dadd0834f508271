//! Moves all replicas off a broker: [cordon](crate::brokers::cordon) it, [`plan`] the moves,
//! [start](crate::reassignment::start) them, and [`wait`].

use std::fmt;
use std::time::{Duration, Instant};

use klamm_client::{Admin, PartitionMetadata, Reassigning, TopicMetadata};
use klamm_model::{BrokerId, join};

use crate::error::AdminError;
use crate::patience::{await_controller, patiently};
use crate::placement::{Brokers, Placement, changed, evacuate};
use crate::reassignment::{POLL_INTERVAL, Running, current, running};

/// A drain fails when no remaining partition could be copied for this long. A node restarts in less time.
const STALL_TIMEOUT: Duration = Duration::from_secs(10);

/// A partition that a broker still has.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Remaining {
    /// The partition's topic.
    pub topic: String,
    /// The partition's number.
    pub partition: i32,
    /// The broker that is being drained.
    pub broker: BrokerId,
    /// Why the partition is still there.
    pub reason: Reason,
}

/// Why a broker still has a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Reason {
    /// The move is making progress.
    Copying,
    /// Without a leader, the new replicas can't copy the partition.
    NoLeader,
    /// These brokers should take the partition, but are offline.
    TargetsOffline(Vec<BrokerId>),
    /// No running move takes the partition off the broker.
    NotMoving,
}

impl fmt::Display for Remaining {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (topic, partition, broker) = (&self.topic, self.partition, self.broker);
        let reason = match &self.reason {
            Reason::Copying => "it is being copied",
            Reason::NoLeader => {
                "it has no leader to copy it from; start the brokers that have its replicas"
            }
            Reason::TargetsOffline(ids) => &format!(
                "its new replicas are on offline brokers; start {}",
                join(ids, ",")
            ),
            Reason::NotMoving => {
                "it was placed there in the meantime, or its move was cancelled; drain the broker again"
            }
        };
        write!(
            f,
            "{topic}-{partition} is still on broker {broker}: {reason}"
        )
    }
}

/// Plans to move the broker's replicas to `others`. Partitions without a replica on the broker aren't touched.
pub async fn plan(
    admin: &Admin,
    broker: BrokerId,
    others: &Brokers,
) -> Result<Vec<Placement>, AdminError> {
    let now = current(admin).await?;
    let plan = changed(&now, evacuate(&now, broker, others)?);
    // A wrong id would otherwise look like a broker that can be removed.
    if plan.is_empty() {
        let known = admin.describe_cluster().await?.brokers;
        let known = Vec::from_iter(known.iter().map(|it| it.broker_id));
        if !known.contains(&broker) {
            return Err(AdminError::UnknownBroker(broker, known));
        }
    }
    Ok(plan)
}

/// Waits until the metadata show no replica on the broker, and reports the number of remaining partitions whenever it
/// changes. Fails with [`AdminError::DrainStalled`] if none of them has been copied for ten seconds.
pub async fn wait(
    admin: &Admin,
    broker: BrokerId,
    mut report: impl FnMut(usize),
) -> Result<(), AdminError> {
    let (mut reported, mut stalled_since) = (0, None);
    loop {
        let moving = patiently(|| running(admin)).await?;
        let remaining = remaining(&patiently(|| admin.newest_topics()).await?, &moving, broker);
        if remaining.is_empty() {
            return Ok(());
        }
        if remaining.len() != reported {
            reported = remaining.len();
            report(reported);
        }
        if remaining.iter().any(|it| it.reason == Reason::Copying) {
            stalled_since = None;
        } else if stalled_since.get_or_insert_with(Instant::now).elapsed() > STALL_TIMEOUT {
            return Err(AdminError::DrainStalled(broker, remaining));
        }
        await_controller(admin).await?;
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

fn remaining(topics: &[TopicMetadata], moving: &Running, broker: BrokerId) -> Vec<Remaining> {
    let mut remaining = Vec::new();
    for topic in topics {
        for partition in (topic.partitions.iter()).filter(|it| it.replicas.contains(&broker)) {
            let key = (topic.name.to_string(), partition.index);
            remaining.push(Remaining {
                reason: reason(partition, moving.get(&key), broker),
                topic: key.0,
                partition: key.1,
                broker,
            });
        }
    }
    remaining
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
    use crate::reassignment::by_partition;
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
        let remaining = remaining(&[topic], &by_partition(moving), BrokerId(3)).into_iter();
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
