//! The requests that read connectors, and the JSON of their answers.

use std::sync::Arc;

use serde_json::{Value, json};

use super::call::no_connector;
use super::{Answer, Call, VERSION, not_found, ok};
use crate::state::{Connector, State, Status, TaskId};
use klamm_model::Timestamp;
use klamm_web::HttpError;

impl Call<'_> {
    pub(super) async fn list(&self) -> Answer {
        let state = self.worker.store.current().await?;
        let visible = state.connectors.iter().filter(|(_, it)| self.may_read(it));
        let expansions = self.parameter("expand");
        if expansions.is_empty() {
            return ok(visible.map(|(name, _)| name.as_str()).collect());
        }
        let wants = |part: &str| expansions.iter().any(|it| it == part);
        let mut all = json!({});
        for (name, connector) in visible {
            all[name] = json!({});
            if wants("status") {
                all[name]["status"] = self.status(&state, name);
            }
            if wants("info") {
                all[name]["info"] = self.info(name, connector);
            }
        }
        ok(all)
    }

    pub(super) async fn show(&self, name: &str) -> Answer {
        ok(self.info(name, &*self.read(name).await?))
    }

    pub(super) async fn show_config(&self, name: &str) -> Answer {
        ok(json!(self.worker.shown(&self.read(name).await?.config)))
    }

    /// All tasks have the connector's config.
    pub(super) async fn show_tasks(&self, name: &str) -> Answer {
        let connector = self.read(name).await?;
        let config = self.worker.shown(&connector.config);
        let task = |id| json!({ "id": id, "config": config });
        ok(task_ids(name, &connector).map(task).collect())
    }

    pub(super) async fn show_status(&self, name: &str) -> Answer {
        let state = self.worker.store.current().await?;
        match self.readable(&state, name)? {
            Some(_) => ok(self.status(&state, name)),
            None => Err(not_found(format!("No status found for connector {name}"))),
        }
    }

    pub(super) async fn show_task_status(&self, id: &TaskId) -> Answer {
        let state = self.worker.store.current().await?;
        self.readable(&state, &id.connector)?;
        match state.task_status(id, &self.worker.membership()) {
            Some(status) => ok(self.task_status(id.number, status)),
            None => Err(not_found(format!("No status found for task {id}"))),
        }
    }

    /// As in Java, an unknown connector has none.
    pub(super) async fn show_topics(&self, name: &str) -> Answer {
        let state = self.worker.store.current().await?;
        self.readable(&state, name)?;
        let topics = state.topics.get(name).cloned().unwrap_or_default();
        ok(json!({ name: { "topics": topics } }))
    }

    /// Fails unless the connector exists and the caller may read it.
    pub(super) async fn read(&self, name: &str) -> Result<Arc<Connector>, HttpError> {
        let state = self.worker.store.current().await?;
        self.readable(&state, name)?
            .ok_or_else(|| no_connector(name))
    }

    pub(super) fn info(&self, name: &str, connector: &Connector) -> Value {
        json!({
            "name": name,
            "config": self.worker.shown(&connector.config),
            "tasks": Vec::from_iter(task_ids(name, connector)),
            "type": connector.kind,
        })
    }

    pub(super) fn status(&self, state: &State, name: &str) -> Value {
        let cluster = self.worker.membership();
        let tasks = state.task_statuses(name, &cluster).into_iter().enumerate();
        json!({
            "name": name,
            "connector": state.connector_status(name, &cluster).map(status),
            "tasks": Vec::from_iter(tasks.map(|(number, task)| self.task_status(number, task))),
            "type": state.connectors.get(name).map(|it| it.kind),
        })
    }

    /// The warning has to be asked for, since Kafka Connect's clients may refuse an unknown field.
    fn task_status(&self, number: usize, mut task: Status) -> Value {
        let (is_degraded, warning) = (task.is_degraded(Timestamp::now()), task.warning.take());
        let mut shown = status(task);
        shown["id"] = number.into();
        if let Some(warning) = warning.filter(|_| self.flag("warnings") == Some(true)) {
            shown["warning"] =
                json!({ "timestamp": warning.timestamp, "message": warning.message });
            shown["degraded"] = is_degraded.into();
        }
        shown
    }
}

fn task_ids<'a>(name: &'a str, connector: &Connector) -> impl Iterator<Item = Value> + 'a {
    (0..connector.wanted_tasks()).map(move |number| json!({ "connector": name, "task": number }))
}

fn status(status: Status) -> Value {
    let mut shown = json!({ "state": status.state, "worker_id": format!("node-{}", status.node), "version": VERSION });
    if let Some(trace) = status.trace {
        shown["trace"] = (*trace).into();
    }
    shown
}
