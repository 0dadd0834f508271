//! [`LocalTasks`]: what the tasks of this node have to report, shared between their threads and their supervisors.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use tokio::sync::watch;

use crate::limits::{TOPICS_MAX, TRACE_BYTES_MAX};
use crate::state::{Activity, Report, Reports, Severity, State, TaskId, Warning};
use klamm_actors::status::{Gauges, values_in_words};
use klamm_model::{Timestamp, lock, truncated};

/// The least time between two warnings in a task's status, since each is written to Connect's topic.
const WARNING_INTERVAL_MS: i64 = 5_000;

/// The tasks that exist on this node, including those that are paused, have failed or are stopping.
#[derive(Default)]
pub struct LocalTasks {
    tasks: Mutex<BTreeMap<TaskId, Arc<LocalTask>>>,
    changes: watch::Sender<()>,
}

impl LocalTasks {
    /// Signals when a report has changed or a task has ended.
    pub fn subscribe(&self) -> watch::Receiver<()> {
        self.changes.subscribe()
    }

    pub(super) fn add(&self, id: TaskId) -> Arc<LocalTask> {
        let task = Arc::new(LocalTask {
            report: Mutex::default(),
            gauges: Mutex::default(),
            changes: self.changes.clone(),
        });
        lock(&self.tasks).insert(id, task.clone());
        task
    }

    pub(super) fn remove(&self, id: &TaskId) {
        lock(&self.tasks).remove(id);
        self.changes.send_replace(());
    }

    pub(super) fn has_any_of(&self, connector: &str) -> bool {
        lock(&self.tasks)
            .range(TaskId::all_of(connector))
            .next()
            .is_some()
    }

    pub(super) fn reports(&self) -> Reports {
        let tasks = lock(&self.tasks);
        tasks
            .iter()
            .map(|(id, task)| (id.clone(), lock(&task.report).clone()))
            .collect()
    }

    /// Removes from the reports the topics that the state has. They would otherwise return after a user has reset them.
    pub(super) fn forget_recorded_topics(&self, state: &State) {
        for (id, task) in lock(&self.tasks).iter() {
            let topics = &mut lock(&task.report).new_topics;
            topics.retain(|topic| state.lacks_topic(&id.connector, topic));
        }
    }

    /// The gauges of each task.
    pub fn gauges(&self) -> Vec<(TaskId, Vec<(&'static str, i64)>)> {
        let tasks = lock(&self.tasks);
        tasks
            .iter()
            .map(|(id, task)| (id.clone(), task.values()))
            .collect()
    }
}

pub(super) struct LocalTask {
    report: Mutex<Report>,
    gauges: Mutex<BTreeMap<&'static str, i64>>,
    changes: watch::Sender<()>,
}

impl LocalTask {
    pub fn set_status(&self, run: u64, state: Activity, trace: Option<&str>) {
        let trace = trace.map(|text| shortened(text).into());
        lock(&self.report).status = Some((run, state, trace));
        self.changes.send_replace(());
    }

    /// Removes the cause of the last failure if the task is running.
    pub fn clear_trace(&self) {
        if let Some((_, Activity::Running, trace)) = &mut lock(&self.report).status {
            *trace = None;
        }
        self.changes.send_replace(());
    }

    /// A passing warning never replaces a lasting one.
    pub fn set_warning(&self, run: u64, message: &str, severity: Severity) {
        let (shown, timestamp) = (&mut lock(&self.report).warning, Timestamp::now());
        let stays = |(from, warning): &(u64, Warning)| {
            let is_recent = (0..WARNING_INTERVAL_MS).contains(&(timestamp - warning.timestamp));
            *from == run
                && (warning.severity > severity || warning.severity == severity && is_recent)
        };
        if !shown.as_ref().is_some_and(stays) {
            let message = shortened(message).into();
            *shown = Some((
                run,
                Warning {
                    timestamp,
                    message,
                    severity,
                },
            ));
            self.changes.send_replace(());
        }
    }

    pub fn add_topic(&self, topic: &str) {
        let topics = &mut lock(&self.report).new_topics;
        if topics.len() < TOPICS_MAX && topics.insert(topic.to_owned()) {
            self.changes.send_replace(());
        }
    }

    /// Called for each attempt, or a counter would keep the value of an earlier one until it next changes.
    pub fn clear_gauges(&self) {
        lock(&self.gauges).clear();
    }

    pub fn set_gauge(&self, name: &'static str, value: i64) {
        lock(&self.gauges).insert(name, value);
    }
}

impl Gauges for LocalTask {
    fn values(&self) -> Vec<(&'static str, i64)> {
        Vec::from_iter(lock(&self.gauges).clone())
    }

    fn detail(&self) -> String {
        let values = values_in_words(&self.values());
        match &lock(&self.report).status {
            // The cause may name topics and files, which not everybody who lists actors may know.
            Some((_, _, Some(_))) => format!("{values} has failed; see its status")
                .trim_start()
                .to_owned(),
            Some((_, Activity::Paused, _)) => "paused".to_owned(),
            _ => values,
        }
    }
}

/// Cuts a trace to its limit. Control characters become spaces, since JSON would need six bytes for each.
fn shortened(text: &str) -> String {
    let (kept, rest) = text.split_at(truncated(text, TRACE_BYTES_MAX).len());
    let kept = kept.replace(|it: char| it.is_control() && it != '\n', " ");
    if rest.is_empty() { kept } else { kept + "…" }
}
