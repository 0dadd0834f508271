//! The state that all nodes share: connectors, the places and states of their tasks, and the nodes that run tasks.
//!
//! | File | Purpose |
//! |---|---|
//! | `records` | the state as records of `_klamm_connect` |
//! | `changes` | what users change |
//! | `placement` | which node runs a task, and what nodes change by themselves |
//! | `status` | the states that users see |
//!
//! It has no clock and no I/O. A decision edits a copy of the state. The difference is appended to the topic unless
//! somebody else was faster, and takes effect when it is replayed
//! ([ADR 0041](../../../../docs/internals/adr/0041-connector-placement.md)).

mod changes;
mod placement;
mod records;
mod status;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::RangeInclusive;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::task::Owner;
use klamm_connect::Config;
use klamm_model::{BrokerId, Incarnation, Timestamp};

pub use changes::{Definition, Pin};
pub use placement::{Membership, Order, Report, Reports};
pub use records::{Record, restored_connector};
pub use status::Status;

/// What the records of the topic add up to. Clones share the large parts.
#[derive(Clone, Default, PartialEq)]
pub struct State {
    /// The offset of the next record. No two appended decisions have the same, so it serves as a unique number.
    pub next: u64,
    /// By name.
    pub connectors: BTreeMap<String, Arc<Connector>>,
    /// A task stays here until it has stopped, even if its connector is deleted.
    pub tasks: BTreeMap<TaskId, Task>,
    /// The topics that each connector has used.
    pub topics: BTreeMap<String, Arc<BTreeSet<String>>>,
    workers: BTreeMap<BrokerId, Worker>,
}

/// It has no `Debug`, since its config may contain passwords.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Connector {
    /// As the user wrote it, with placeholders.
    pub config: Config,
    /// Changes with the config and the owner.
    pub revision: u64,
    /// Who has configured it. The tasks have this user's rights.
    pub owner: Owner,
    pub kind: Kind,
    /// How many tasks it has unless it is stopped.
    pub tasks: usize,
    /// The node that its tasks never leave.
    pub node: Option<BrokerId>,
    pub target: Target,
    /// The fields of later releases, which this one preserves.
    #[serde(flatten)]
    unknown: serde_json::Map<String, serde_json::Value>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Kind {
    Source,
    Sink,
}

/// The state that a user has asked for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum Target {
    Running,
    /// The tasks keep their places.
    Paused,
    /// It has no tasks.
    Stopped,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TaskId {
    pub connector: String,
    pub number: usize,
}

impl TaskId {
    pub fn new(connector: &str, number: usize) -> TaskId {
        let connector = connector.to_owned();
        TaskId { connector, number }
    }

    /// The range of a connector's tasks.
    pub fn all_of(connector: &str) -> RangeInclusive<TaskId> {
        TaskId::new(connector, 0)..=TaskId::new(connector, usize::MAX)
    }
}

impl fmt::Display for TaskId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.connector, self.number)
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Task {
    /// The only node that may run it. While that node is alive, no other one takes the task away.
    pub node: BrokerId,
    /// Where it was placed first, and where it returns to.
    home: BrokerId,
    /// Changes whenever the task has to start again. Reports about other runs are ignored.
    pub run: u64,
    state: Activity,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    trace: Option<Arc<str>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    warning: Option<Warning>,
}

/// A problem that didn't make a task fail, such as a missing file or a skipped record.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Warning {
    pub timestamp: Timestamp,
    pub message: Arc<str>,
    #[serde(default)]
    pub severity: Severity,
}

/// For how long a warning makes its task degraded.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Severity {
    /// A delay, which loses nothing.
    Passing,
    /// Until the task is restarted.
    #[default]
    Lasting,
}

/// The state of a connector or a task, by Kafka Connect's names.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum Activity {
    Running,
    Paused,
    Stopped,
    Restarting,
    Failed,
    /// It hasn't started yet, or its node is down.
    #[serde(other)]
    Unassigned,
}

/// A node that runs tasks, or has done so.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Worker {
    incarnation: Incarnation,
    is_alive: bool,
    /// The version of the metadata that said so. A node with an older image leaves the entry alone.
    as_of: u64,
}

impl State {
    /// The tasks of a connector, including those that are still stopping.
    pub fn tasks_of(&self, connector: &str) -> impl Iterator<Item = (&TaskId, &Task)> {
        self.tasks.range(TaskId::all_of(connector))
    }
}

impl Connector {
    /// How many tasks it should have now.
    pub fn wanted_tasks(&self) -> usize {
        match self.target {
            Target::Stopped => 0,
            Target::Running | Target::Paused => self.tasks,
        }
    }
}

impl Task {
    /// Makes its node start it again. It shows this state until then.
    fn renew(&mut self, run: u64, state: Activity) {
        (self.run, self.state, self.trace, self.warning) = (run, state, None, None);
    }
}
