//! Moves partitions between brokers. A plan lists the partitions that change, each with its new replicas.

mod json;
mod throttle;

use std::collections::BTreeMap;
use std::time::Duration;

use klamm_client::{
    Admin, ClientError, PartitionOutcome, PartitionTarget, Reassigning, TopicMetadata,
};
use klamm_model::{BrokerId, Collect, Pinning};

use crate::AdminError;
use crate::patience::{Interruption, await_controller, patiently};
use crate::placement::{Brokers, Placement, balance, changed};
pub use json::{from_json, to_json};
pub use throttle::{Throttles, remove_throttles, set_throttle};

/// Largest number of partitions in one request.
const REQUEST_PARTITIONS_MAX: usize = 10_000;
/// Time between two checks whether partitions have moved.
pub(crate) const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The progress of a planned move.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum State {
    /// The partition is placed as planned.
    Moved,
    /// The partition is being reassigned.
    Moving(Reassigning),
    /// The partition isn't moving, and is on these brokers instead of the planned ones.
    NotMoving(Vec<BrokerId>),
    /// The partition doesn't exist.
    Missing,
}

/// The placement of all partitions, as it will be when the running moves are done.
pub async fn current(admin: &Admin) -> Result<Vec<Placement>, ClientError> {
    let moves = admin.list_reassignments().await?;
    Ok(after_moves(&admin.newest_topics().await?, moves))
}

/// Like [`current`], for these topics, or for all if none is named. Fails if a topic doesn't exist.
pub async fn current_of(admin: &Admin, topics: &[String]) -> Result<Vec<Placement>, AdminError> {
    let mut placed = current(admin).await?;
    placed.retain(|partition| topics.is_empty() || topics.contains(&partition.topic));
    let found = placed
        .iter()
        .map(|partition| &partition.topic)
        .collect_set();
    match topics.iter().find(|topic| !found.contains(topic)) {
        Some(missing) => Err(AdminError::UnknownTopic(missing.clone())),
        None => Ok(placed),
    }
}

/// The placement of these topics' partitions when the moves are done.
pub fn after_moves(topics: &[TopicMetadata], moves: Vec<Reassigning>) -> Vec<Placement> {
    let moving = by_partition(moves);
    let mut placements = Vec::new();
    for topic in topics {
        for partition in &topic.partitions {
            let moving = moving.get(&(topic.name.to_string(), partition.index));
            let stays = |id: &BrokerId| moving.is_none_or(|it| !it.removing.contains(id));
            placements.push(Placement {
                topic: topic.name.to_string(),
                partition: partition.index,
                replicas: partition.replicas.iter().copied().filter(stays).collect(),
            });
        }
    }
    placements
}

/// Plans to spread these topics evenly over the brokers, and over no others. Without topics, it plans for all.
pub async fn plan(
    admin: &Admin,
    topics: &[String],
    brokers: &Brokers,
) -> Result<Vec<Placement>, AdminError> {
    let current = current_of(admin, topics).await?;
    Ok(changed(&current, balance(&current, brokers)?))
}

/// Starts the moves, and reports for each whether it was accepted. A refused move doesn't stop the others. A large plan
/// takes several requests, so some moves may have started even if this fails.
pub async fn start(
    admin: &Admin,
    plan: &[Placement],
    report: impl FnMut(PartitionOutcome),
) -> Result<(), ClientError> {
    start_with(admin, plan, Pinning::Keep, report).await
}

/// Like [`start`], and also pins the partitions, or only releases them.
pub async fn start_with(
    admin: &Admin,
    plan: &[Placement],
    pinning: Pinning,
    report: impl FnMut(PartitionOutcome),
) -> Result<(), ClientError> {
    let targets = plan.iter().map(|it| PartitionTarget {
        topic: it.topic.clone(),
        partition: it.partition,
        replicas: Some(it.replicas.clone()),
    });
    reassign(admin, Vec::from_iter(targets), pinning, report).await
}

/// Cancels the running moves of a plan's partitions, or of all partitions. It reports as [`start`] does.
pub async fn cancel(
    admin: &Admin,
    plan: Option<&[Placement]>,
    report: impl FnMut(PartitionOutcome),
) -> Result<(), ClientError> {
    let planned = plan.map(|plan| plan.iter().map(Placement::key).collect_set());
    let mut moving = running(admin).await?;
    moving.retain(|key, _| planned.as_ref().is_none_or(|it| it.contains(key)));
    let targets = moving.into_values().map(|it| PartitionTarget {
        topic: it.topic,
        partition: it.partition,
        replicas: None,
    });
    reassign(admin, Vec::from_iter(targets), Pinning::Keep, report).await
}

async fn reassign(
    admin: &Admin,
    targets: Vec<PartitionTarget>,
    pinning: Pinning,
    mut report: impl FnMut(PartitionOutcome),
) -> Result<(), ClientError> {
    for targets in targets.chunks(REQUEST_PARTITIONS_MAX) {
        let outcomes = patiently(|| async move {
            let outcomes = admin.reassign_partitions_with(targets, pinning).await?;
            let mut errors = outcomes
                .iter()
                .filter_map(|outcome| outcome.result.as_ref().err());
            match errors.find(|error| error.is_interruption()) {
                Some(error) => Err(error.clone()),
                None => Ok(outcomes),
            }
        })
        .await?;
        outcomes.into_iter().for_each(&mut report);
    }
    Ok(())
}

/// Waits until none of the plan's partitions is moving, and returns their [`states`]: a move may have been cancelled or
/// replaced. It reports the number of moving partitions whenever that changes.
pub async fn wait(
    admin: &Admin,
    plan: &[Placement],
    mut report: impl FnMut(usize),
) -> Result<Vec<State>, ClientError> {
    let mut reported = 0;
    let planned = plan.iter().map(Placement::key).collect_set();
    loop {
        let moving = patiently(|| running(admin)).await?;
        let left = moving.keys().filter(|key| planned.contains(*key)).count();
        if left == 0 {
            return patiently(|| states(admin, plan)).await;
        }
        if left != reported {
            report(left);
            reported = left;
        }
        await_controller(admin).await?;
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// The progress of each move, in the order of the plan.
pub async fn states(admin: &Admin, plan: &[Placement]) -> Result<Vec<State>, ClientError> {
    let mut moving = running(admin).await?;
    let current = current(admin).await?;
    let current = current
        .iter()
        .map(|it| (it.key(), &it.replicas))
        .collect_map();
    let state = |it: &Placement| match (moving.remove(&it.key()), current.get(&it.key())) {
        (Some(moving), _) => State::Moving(moving),
        (None, None) => State::Missing,
        (None, Some(current)) if **current == it.replicas => State::Moved,
        (None, Some(current)) => State::NotMoving(current.to_vec()),
    };
    Ok(plan.iter().map(state).collect())
}

/// Running moves, by topic and partition.
pub(crate) type Running = BTreeMap<(String, i32), Reassigning>;

pub(crate) async fn running(admin: &Admin) -> Result<Running, ClientError> {
    Ok(by_partition(admin.list_reassignments().await?))
}

pub(crate) fn by_partition(moving: Vec<Reassigning>) -> Running {
    let keyed = |it: Reassigning| ((it.topic.clone(), it.partition), it);
    moving.into_iter().map(keyed).collect_map()
}
