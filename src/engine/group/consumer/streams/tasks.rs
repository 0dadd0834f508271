//! A task processes one partition of each of a subtopology's inputs. One member runs it, and others may keep standby
//! copies of its state.

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

use uuid::Uuid;

use crate::group::consumer::reconcile::{Owned, Target, reconcile};
use crate::group::consumer::{ConsumerMember, ConsumerState};
use crate::group::{CurrentAssignment, MemberId, Partitions};
use klamm_model::TopicId;

/// A subtopology's id and a role have to fit into a topic id. Kafka Streams uses small numbers.
const ID_BYTES_MAX: usize = 15;

/// The id of a subtopology, padded with zeros.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct SubtopologyId([u8; ID_BYTES_MAX]);

impl FromStr for SubtopologyId {
    type Err = String;

    fn from_str(text: &str) -> Result<SubtopologyId, String> {
        if text.len() > ID_BYTES_MAX || text.contains('\0') {
            return Err(format!(
                "The id of a subtopology can have at most {ID_BYTES_MAX} bytes, and no NUL."
            ));
        }
        let mut id = SubtopologyId::default();
        id.0[..text.len()].copy_from_slice(text.as_bytes());
        Ok(id)
    }
}

impl fmt::Display for SubtopologyId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(String::from_utf8_lossy(&self.0).trim_end_matches('\0'))
    }
}

/// A subtopology, and a partition number.
pub type Task = (SubtopologyId, i32);

/// What a member does for a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// It processes the records.
    Active = 0,
    /// It keeps a copy of the state.
    Standby = 1,
}

/// The tasks of one subtopology in one role. In [`Partitions`], it takes the place of a topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TaskSet(pub Role, pub SubtopologyId);

impl From<TaskSet> for TopicId {
    fn from(TaskSet(role, id): TaskSet) -> TopicId {
        let mut bytes = [role as u8; 16];
        bytes[1..].copy_from_slice(&id.0);
        TopicId(Uuid::from_bytes(bytes))
    }
}

impl From<TopicId> for TaskSet {
    fn from(topic: TopicId) -> TaskSet {
        match topic.0.into_bytes() {
            [0, id @ ..] => TaskSet(Role::Active, SubtopologyId(id)),
            [_, id @ ..] => TaskSet(Role::Standby, SubtopologyId(id)),
        }
    }
}

impl Partitions {
    /// The tasks in this role, by subtopology.
    pub fn tasks(&self, role: Role) -> Vec<(SubtopologyId, &BTreeSet<i32>)> {
        let sets = self
            .by_topic()
            .map(|(set, numbers)| (TaskSet::from(set), numbers));
        sets.filter(|(set, _)| set.0 == role)
            .map(|(set, numbers)| (set.1, numbers))
            .collect()
    }

    /// Adds a task.
    pub fn insert_task(&mut self, role: Role, (id, number): Task) {
        self.insert(TaskSet(role, id).into(), number);
    }

    /// The standby tasks that correspond to the active ones.
    pub(in crate::group::consumer) fn as_standbys(&self) -> Partitions {
        let mut standbys = Partitions::default();
        for (id, numbers) in self.tasks(Role::Active) {
            numbers
                .iter()
                .for_each(|number| standbys.insert_task(Role::Standby, (id, *number)));
        }
        standbys
    }
}

/// A member's next step. A standby task that is to become active is kept until it does, so that its state stays loaded.
pub(in crate::group::consumer) fn reconcile_tasks(
    state: &ConsumerState,
    id: &MemberId,
    current: &CurrentAssignment,
    target: Target<'_>,
    owned: Owned<'_>,
) -> CurrentAssignment {
    let mut partitions = current
        .assigned
        .intersection(&target.partitions.as_standbys());
    partitions.extend(target.partitions.iter());
    let target = Target {
        partitions: &partitions,
        ..target
    };
    let mut next = reconcile(current, target, owned, |set, number| {
        is_free(state, id, set.into(), number)
    });

    let promoted = next.assigned.as_standbys();
    next.assigned = next.assigned.difference(&promoted);
    next.since
        .retain(|(set, _), _| TaskSet::from(*set).0 == Role::Active);
    next
}

/// A task is active on one member at most. And a process has it only once, since its threads share the state directory.
fn is_free(
    state: &ConsumerState,
    id: &MemberId,
    TaskSet(role, subtopology): TaskSet,
    number: i32,
) -> bool {
    let process = |member: &ConsumerMember| {
        member
            .metadata
            .streams
            .as_ref()
            .map(|it| it.process.clone())
    };
    let own_process = state.member(id.as_str()).and_then(|it| process(it));
    state
        .members()
        .iter()
        .filter(|(other, _)| *other != id)
        .all(|(_, other)| {
            let owns = |role| other.owns(TaskSet(role, subtopology).into(), number);
            match (owns(Role::Active), owns(Role::Standby)) {
                (false, false) => true,
                (true, _) if role == Role::Active => false,
                _ => process(other) != own_process,
            }
        })
}
