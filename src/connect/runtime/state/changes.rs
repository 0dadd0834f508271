//! The changes that users make.

use std::sync::Arc;

use super::{Activity, Connector, Kind, State, Target, TaskId};
use crate::limits::{CONNECTORS_MAX, TASKS_MAX, TASKS_PER_CONNECTOR_MAX};
use crate::task::Owner;
use klamm_connect::Config;
use klamm_model::BrokerId;

/// A valid config, and what follows from it.
#[derive(Clone)]
pub struct Definition {
    pub config: Config,
    pub owner: Owner,
    pub kind: Kind,
    pub tasks: usize,
    pub pin: Pin,
}

/// Where a connector's tasks run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pin {
    Anywhere,
    To(BrokerId),
    /// On this node, unless the connector has one already. A load balancer may send an update to any node.
    Initially(BrokerId),
}

impl Pin {
    /// The node of a connector that replaces `old`.
    pub fn node(self, old: Option<&Connector>) -> Option<BrokerId> {
        match self {
            Pin::Anywhere => None,
            Pin::To(node) => Some(node),
            Pin::Initially(node) => old.and_then(|old| old.node).or(Some(node)),
        }
    }
}

impl State {
    /// Creates a connector in the state `initial`, or replaces its config and restarts its tasks. The error names the
    /// limit that it would exceed.
    pub fn define(&mut self, name: &str, new: Definition, initial: Target) -> Result<(), String> {
        self.check_limits(name, new.tasks)?;
        let old = self.connectors.get(name).map(Arc::as_ref);
        let mut connector = Connector {
            config: new.config,
            revision: old.map_or(self.next, |old| old.revision),
            owner: new.owner,
            kind: new.kind,
            tasks: new.tasks,
            node: new.pin.node(old),
            target: old.map_or(initial, |old| old.target),
            unknown: old.map(|old| old.unknown.clone()).unwrap_or_default(),
        };
        if old == Some(&connector) {
            return Ok(());
        }
        connector.revision = self.next;
        self.connectors.insert(name.to_owned(), Arc::new(connector));
        self.renew_tasks(name);
        Ok(())
    }

    fn check_limits(&self, name: &str, tasks: usize) -> Result<(), String> {
        let others = || self.connectors.iter().filter(|(other, _)| *other != name);
        let other_tasks: usize = others().map(|(_, connector)| connector.tasks).sum();
        if tasks > TASKS_PER_CONNECTOR_MAX {
            Err(format!(
                "A connector can have at most {TASKS_PER_CONNECTOR_MAX} tasks: lower tasks.max"
            ))
        } else if others().count() >= CONNECTORS_MAX {
            Err(format!(
                "A cluster can have at most {CONNECTORS_MAX} connectors"
            ))
        } else if other_tasks + tasks > TASKS_MAX {
            Err(format!(
                "A cluster can have at most {TASKS_MAX} tasks, and the other connectors have {other_tasks}"
            ))
        } else {
            Ok(())
        }
    }

    /// Pauses, resumes or stops a connector. Failed tasks stay so, unless it is stopped.
    pub fn set_target(&mut self, name: &str, target: Target) {
        let Some(connector) = self.connectors.get_mut(name) else {
            return;
        };
        let old = std::mem::replace(&mut Arc::make_mut(connector).target, target);
        if old == Target::Stopped && target != old {
            self.renew_tasks(name);
        }
    }

    /// Removes a connector. Its tasks are removed when they have stopped.
    pub fn delete(&mut self, name: &str) {
        self.connectors.remove(name);
        self.topics.remove(name);
    }

    pub fn restart(&mut self, id: &TaskId) {
        if let Some(task) = self.tasks.get_mut(id) {
            task.renew(self.next, Activity::Restarting);
        }
    }

    /// Starts the connector's tasks anew. Those that are still stopping stay on their nodes, so that they never run twice.
    fn renew_tasks(&mut self, name: &str) {
        for (_, task) in self.tasks.range_mut(TaskId::all_of(name)) {
            task.renew(self.next, Activity::Unassigned);
        }
        self.place_new_tasks(name);
    }
}
