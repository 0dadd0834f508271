//! Which node runs a task.
//!
//! - A new task goes to the node with the fewest tasks, which becomes its home.
//! - If its node is lost, it goes to the node with the fewest tasks. It returns when its home is back.
//! - A task is moved or removed by its own node, after it has stopped there. Others do so only if that node is lost.
//!
//! Every node applies these rules, in [`State::maintain`]. They depend on nothing but the state, so nodes whose metadata
//! differ for a moment don't undo each other's decisions.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use super::{Activity, Connector, State, Target, Task, TaskId, Warning, Worker};
use crate::limits::TOPICS_MAX;
use klamm_model::{BrokerId, Incarnation};

/// The cluster according to one node's metadata.
#[derive(Clone, Debug)]
pub struct Membership {
    /// The node whose view this is.
    pub me: BrokerId,
    /// Identifies that node's process.
    pub incarnation: Incarnation,
    /// The version of the metadata image.
    pub version: u64,
    /// The brokers that are neither fenced nor shutting down.
    pub active: HashMap<BrokerId, Incarnation>,
}

/// What a node has to do with a task.
#[derive(Clone)]
pub struct Order {
    pub run: u64,
    pub connector: Arc<Connector>,
}

impl Order {
    pub fn is_paused(&self) -> bool {
        self.connector.target == Target::Paused
    }
}

impl PartialEq for Order {
    fn eq(&self, other: &Order) -> bool {
        (self.run, self.is_paused()) == (other.run, other.is_paused())
    }
}

/// The tasks that exist on a node, including those that are stopping.
pub type Reports = HashMap<TaskId, Report>;

/// What a node knows of one of its tasks.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Report {
    /// The run, its state, and the cause of its last failure. `None` until there is something to say.
    pub status: Option<(u64, Activity, Option<Arc<str>>)>,
    /// A recent warning, and the run that it is from.
    pub warning: Option<(u64, Warning)>,
    /// Topics that it has used and that the state may lack.
    pub new_topics: BTreeSet<String>,
}

impl State {
    /// The tasks that this node should have.
    pub fn orders<'a>(
        &'a self,
        cluster: &'a Membership,
    ) -> impl Iterator<Item = (&'a TaskId, Order)> {
        let is_registered = self.is_registered(cluster);
        let mine = self
            .tasks
            .iter()
            .filter(move |(_, task)| is_registered && task.node == cluster.me);
        mine.filter_map(|(id, task)| {
            let connector = self.connector_of(id)?.clone();
            let stays = self
                .preferred_node(&connector, task)
                .is_none_or(|node| node == cluster.me);
            stays.then_some((
                id,
                Order {
                    run: task.run,
                    connector,
                },
            ))
        })
    }

    /// Records which nodes are alive and what this node's tasks do, and moves tasks accordingly.
    pub fn maintain(&mut self, cluster: &Membership, reports: &Reports) {
        self.update_workers(cluster);
        for (id, report) in reports {
            self.record(cluster.me, id, report);
        }
        let is_released = |(id, task): &(&TaskId, &Task)| match task.node == cluster.me {
            true => !reports.contains_key(id),
            false => !self.is_alive(task.node),
        };
        let released = self.tasks.iter().filter(is_released);
        for id in Vec::from_iter(released.map(|(id, _)| id.clone())) {
            self.relocate(id);
        }
        for name in Vec::from_iter(self.connectors.keys().cloned()) {
            self.place_new_tasks(&name);
        }
    }

    /// Whether all active brokers have announced that they run tasks.
    pub fn has_all_workers(&self, cluster: &Membership) -> bool {
        cluster.active.keys().all(|node| self.is_alive(*node))
    }

    fn is_alive(&self, node: BrokerId) -> bool {
        self.workers.get(&node).is_some_and(|it| it.is_alive)
    }

    fn is_registered(&self, cluster: &Membership) -> bool {
        let own = self.workers.get(&cluster.me);
        own.is_some_and(|it| it.incarnation == cluster.incarnation)
    }

    fn update_workers(&mut self, cluster: &Membership) {
        for (node, worker) in &mut self.workers {
            if worker.is_alive && worker.is_lost(*node, cluster) {
                (worker.is_alive, worker.as_of) = (false, cluster.version);
            }
        }
        let is_active = cluster.active.get(&cluster.me) == Some(&cluster.incarnation);
        let own = self.workers.get(&cluster.me);
        if !is_active || own.is_some_and(|it| it.is_alive || it.as_of > cluster.version) {
            return;
        }
        if !self.is_registered(cluster) {
            // Their states are those of an earlier process.
            let mine = self.tasks.values_mut().filter(|it| it.node == cluster.me);
            mine.for_each(|task| task.renew(self.next, Activity::Unassigned));
        }
        let worker = Worker {
            incarnation: cluster.incarnation,
            is_alive: true,
            as_of: cluster.version,
        };
        self.workers.insert(cluster.me, worker);
    }

    fn record(&mut self, me: BrokerId, id: &TaskId, report: &Report) {
        let Some((run, state, trace)) = report.status.clone() else {
            return;
        };
        let is_current = |task: &&mut Task| task.node == me && task.run == run;
        let Some(task) = self.tasks.get_mut(id).filter(is_current) else {
            return;
        };
        (task.state, task.trace) = (state, trace);
        let warning = report.warning.as_ref().filter(|(from, _)| *from == run);
        task.warning = warning.map(|(_, warning)| warning.clone());
        for topic in &report.new_topics {
            if self.lacks_topic(&id.connector, topic) {
                let topics = self.topics.entry(id.connector.clone()).or_default();
                Arc::make_mut(topics).insert(topic.clone());
            }
        }
    }

    /// Whether the use of this topic by the connector has yet to be recorded.
    pub fn lacks_topic(&self, connector: &str, topic: &str) -> bool {
        let lacks =
            |topics: &Arc<BTreeSet<String>>| topics.len() < TOPICS_MAX && !topics.contains(topic);
        self.topics.get(connector).is_none_or(lacks) && self.connectors.contains_key(connector)
    }

    /// Moves a task that runs nowhere to the node where it belongs, or removes it if it should no longer exist.
    fn relocate(&mut self, id: TaskId) {
        let Some(connector) = self.connector_of(&id) else {
            self.tasks.remove(&id);
            return;
        };
        let mut task = self.tasks[&id].clone();
        let current = Some(task.node).filter(|node| self.is_alive(*node));
        let preferred = self.preferred_node(connector, &task).or(current);
        let node = preferred.or_else(|| self.least_loaded(&id.connector));
        if let Some(node) = node.filter(|node| *node != task.node) {
            task.node = node;
            task.renew(self.next, Activity::Unassigned);
            self.tasks.insert(id, task);
        }
    }

    pub(super) fn place_new_tasks(&mut self, name: &str) {
        let connector = self.connectors[name].clone();
        for id in (0..connector.wanted_tasks()).map(|number| TaskId::new(name, number)) {
            if self.tasks.contains_key(&id) {
                continue;
            }
            let Some(node) = connector.node.or_else(|| self.least_loaded(name)) else {
                return;
            };
            let task = Task {
                node,
                home: node,
                run: self.next,
                state: Activity::Unassigned,
                trace: None,
                warning: None,
            };
            self.tasks.insert(id, task);
        }
    }

    /// The task's connector, or `None` if the task should no longer exist.
    pub(super) fn connector_of(&self, id: &TaskId) -> Option<&Arc<Connector>> {
        let connector = self.connectors.get(&id.connector);
        connector.filter(|it| id.number < it.wanted_tasks())
    }

    fn preferred_node(&self, connector: &Connector, task: &Task) -> Option<BrokerId> {
        connector
            .node
            .or(Some(task.home).filter(|home| self.is_alive(*home)))
    }

    /// The live node with the fewest tasks. A tie goes to the one with the fewest of this connector.
    fn least_loaded(&self, connector: &str) -> Option<BrokerId> {
        let load = |node: &BrokerId| {
            let is_there = |(_, task): &(&TaskId, &Task)| task.node == *node;
            let own = self.tasks_of(connector).filter(is_there).count();
            (self.tasks.iter().filter(is_there).count(), own)
        };
        let nodes = self.workers.keys().copied();
        nodes.filter(|node| self.is_alive(*node)).min_by_key(load)
    }
}

impl Worker {
    pub(super) fn is_lost(&self, node: BrokerId, cluster: &Membership) -> bool {
        cluster.version >= self.as_of && cluster.active.get(&node) != Some(&self.incarnation)
    }
}
