//! The states of connectors and tasks as users see them.

use std::sync::Arc;

use super::{Activity, Membership, Severity, State, Target, TaskId, Warning};
use klamm_model::{BrokerId, Timestamp};

/// A delay that continues is warned of again within this time.
const PASSING_MS: i64 = 120_000;

/// The state of a connector or a task.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Status {
    pub state: Activity,
    pub node: BrokerId,
    /// The cause of the last failure.
    pub trace: Option<Arc<str>>,
    pub warning: Option<Warning>,
}

impl Status {
    /// Whether the task runs, but has a warning that still applies.
    pub fn is_degraded(&self, now: Timestamp) -> bool {
        let applies = |warning: &Warning| {
            warning.severity == Severity::Lasting || now - warning.timestamp < PASSING_MS
        };
        self.state == Activity::Running && self.warning.as_ref().is_some_and(applies)
    }
}

impl State {
    /// A connector does nothing itself, so it is in its target state unless its only node is down.
    pub fn connector_status(&self, name: &str, cluster: &Membership) -> Option<Status> {
        let connector = self.connectors.get(name)?;
        let is_stranded = connector
            .node
            .is_some_and(|node| !self.is_up(node, cluster));
        let state = match connector.target {
            Target::Stopped => Activity::Stopped,
            _ if is_stranded => Activity::Unassigned,
            Target::Paused => Activity::Paused,
            Target::Running => Activity::Running,
        };
        let of_first_task = self.tasks.get(&TaskId::new(name, 0)).map(|task| task.node);
        let node = connector.node.or(of_first_task);
        Some(Status {
            state,
            node: node.unwrap_or_else(|| self.first_worker(cluster)),
            trace: None,
            warning: None,
        })
    }

    /// `None` if there should be no such task.
    pub fn task_status(&self, id: &TaskId, cluster: &Membership) -> Option<Status> {
        self.connector_of(id)?;
        let task = self.tasks.get(id);
        let node = task.map_or_else(|| self.first_worker(cluster), |task| task.node);
        let reported = task.filter(|task| self.is_up(task.node, cluster));
        Some(Status {
            state: reported.map_or(Activity::Unassigned, |task| task.state),
            node,
            trace: reported.and_then(|task| task.trace.clone()),
            warning: reported.and_then(|task| task.warning.clone()),
        })
    }

    /// The statuses of all tasks that a connector should have, in the order of their numbers.
    pub fn task_statuses(&self, name: &str, cluster: &Membership) -> Vec<Status> {
        let status = |number| self.task_status(&TaskId::new(name, number), cluster);
        (0..).map_while(status).collect()
    }

    /// The node whose metrics include this status: its own, or a substitute while that is down.
    pub fn reporter(&self, status: &Status, cluster: &Membership) -> BrokerId {
        match self.is_up(status.node, cluster) {
            true => status.node,
            false => self.first_worker(cluster),
        }
    }

    /// Whether the node is alive. The metadata may know of its loss before the state does.
    fn is_up(&self, node: BrokerId, cluster: &Membership) -> bool {
        let worker = self.workers.get(&node);
        worker.is_some_and(|it| it.is_alive && !it.is_lost(node, cluster))
    }

    fn first_worker(&self, cluster: &Membership) -> BrokerId {
        let mut nodes = self.workers.keys().copied();
        nodes
            .find(|node| self.is_up(*node, cluster))
            .unwrap_or(cluster.me)
    }
}
