//! Tells each member which host has the state of which partition, so that it can forward interactive queries.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::Role;
use super::transient::Plan;
use crate::group::consumer::ConsumerState;
use crate::group::consumer::subscription::Fnv;
use crate::group::{CurrentAssignment, Partitions, TopicPartitions};
use klamm_model::Collect;

/// Where an instance of an application answers queries.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Endpoint {
    /// A name or an address.
    pub host: Arc<str>,
    /// The port.
    pub port: u16,
}

/// The input partitions of one instance's tasks.
#[derive(Clone, Debug, PartialEq)]
pub struct ServedPartitions {
    /// Where it answers queries.
    pub endpoint: Endpoint,
    /// The partitions of its active tasks.
    pub active: TopicPartitions,
    /// The partitions of its standby tasks.
    pub standby: TopicPartitions,
}

fn servers(state: &ConsumerState) -> impl Iterator<Item = (&Endpoint, &CurrentAssignment)> {
    state.members().values().filter_map(|it| {
        Some((
            it.metadata.streams.as_ref()?.endpoint.as_ref()?,
            &it.current,
        ))
    })
}

/// A number that changes with the result of [`list`]. It is a hash, because a counter would restart with each coordinator.
pub(super) fn epoch(state: &ConsumerState) -> i32 {
    let mut hash = Fnv::EMPTY;
    for (_, current) in servers(state) {
        // Within one epoch and state, a member either gains tasks or loses them.
        for number in [state.epoch(), current.epoch, current.state as i32] {
            hash.add(&number.to_be_bytes());
        }
        for (_, numbers) in current.assigned.by_topic() {
            hash.add(&(numbers.len() as u32).to_be_bytes());
        }
    }
    hash.nonzero() as i32 & i32::MAX
}

/// One entry for each endpoint: clients before 4.4 would keep only the last thread's.
pub(super) fn list(state: &ConsumerState, plan: &Plan) -> Vec<ServedPartitions> {
    let mut tasks = BTreeMap::<_, Partitions>::new();
    for (endpoint, current) in servers(state) {
        tasks
            .entry(endpoint)
            .or_default()
            .extend(current.assigned.iter());
    }
    let served = tasks.into_iter().map(|(endpoint, tasks)| ServedPartitions {
        endpoint: endpoint.clone(),
        active: inputs(&tasks, Role::Active, plan),
        standby: inputs(&tasks, Role::Standby, plan),
    });
    served.collect()
}

/// A subtopology's narrower inputs have no partitions for its last tasks.
fn inputs(assigned: &Partitions, role: Role, plan: &Plan) -> TopicPartitions {
    let tasks = assigned.tasks(role).into_iter().collect_map();
    let topics = plan
        .topology
        .subtopologies
        .iter()
        .filter(|part| tasks.contains_key(&part.id))
        .flat_map(|part| part.inputs().map(|name| (part.id, name)));
    let partitions = topics.filter_map(|(id, name)| {
        let count = plan.layout.as_ref().ok()?.partitions.get(name)?;
        let numbers = Vec::from_iter(tasks[&id].range(..*count).copied());
        (!numbers.is_empty()).then(|| (name.clone(), numbers))
    });
    partitions.collect()
}
