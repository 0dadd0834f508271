//! Pauses, resumes, stops, restarts and deletes connectors.

use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::http::StatusCode;
use axum::response::IntoResponse;
use serde_json::json;
use tokio::time::timeout;

use super::call::{event, no_connector};
use super::{Answer, Call, not_found};
use crate::offsets;
use crate::state::{Activity, Connector, Kind, State, Target, TaskId};
use klamm_security::audit::ChangeEvent;
use klamm_web::HttpError;

/// How long a request waits for tasks to stop. It is longer than their supervisor waits.
const TASKS_END_MAX: Duration = Duration::from_secs(8);
const FENCING_MAX: Duration = Duration::from_secs(5);

impl Call<'_> {
    pub(super) async fn set_target(&self, name: &str, target: Target) -> Answer {
        let (action, status) = match target {
            Target::Running => ("resume_connector", StatusCode::ACCEPTED),
            Target::Paused => ("pause_connector", StatusCode::ACCEPTED),
            Target::Stopped => ("stop_connector", StatusCode::NO_CONTENT),
        };
        let unknown = |name: &str| not_found(format!("Unknown connector {name}"));
        let old = self.manage(name, unknown).await?;
        let event = event(action, name, json!({})).replacing(json!({ "state": old.target }));
        self.change(name, event, &|state| state.set_target(name, target))
            .await?;
        if target == Target::Stopped && old.target != target {
            self.end_tasks(name, &old).await;
        }
        Ok(status.into_response())
    }

    /// The connector's offsets remain, as in Java.
    pub(super) async fn delete(&self, name: &str) -> Answer {
        let old = self.manage(name, no_connector).await?;
        let before =
            json!({ "config": self.worker.shown(&old.config), "owner": old.owner.principal });
        let event = event("delete_connector", name, json!({})).replacing(before);
        self.change(name, event, &|state| state.delete(name))
            .await?;
        self.end_tasks(name, &old).await;
        Ok(StatusCode::NO_CONTENT.into_response())
    }

    /// Restarts the tasks that the query selects (KIP-745). A connector has no state besides them, so restarting it alone
    /// does nothing.
    pub(super) async fn restart(&self, name: &str) -> Answer {
        self.manage(name, unknown_connector).await?;
        let [includes_tasks, only_failed] =
            ["includeTasks", "onlyFailed"].map(|it| self.flag(it) == Some(true));
        if !includes_tasks && !only_failed {
            return Ok(StatusCode::NO_CONTENT.into_response());
        }
        let details = json!({ "include_tasks": includes_tasks, "only_failed": only_failed });
        let restart = |state: &mut State| {
            let statuses = state.task_statuses(name, &self.worker.membership());
            for (number, status) in statuses.iter().enumerate() {
                if includes_tasks && (!only_failed || status.state == Activity::Failed) {
                    state.restart(&TaskId::new(name, number));
                }
            }
        };
        let event = event("restart_connector", name, details);
        let mut status = self.status(&self.change(name, event, &restart).await?, name);
        if !only_failed {
            status["connector"]["state"] = json!(Activity::Restarting);
        }
        Ok((StatusCode::ACCEPTED, Json(status)).into_response())
    }

    pub(super) async fn restart_task(&self, id: &TaskId) -> Answer {
        let name = &id.connector;
        let connector = self.manage(name, unknown_connector).await?;
        if id.number >= connector.wanted_tasks() {
            return Err(not_found(format!("Unknown task: {id}")));
        }
        let event = event("restart_connector", name, json!({ "task": id.number }));
        self.change(name, event, &|state| state.restart(id)).await?;
        Ok(StatusCode::NO_CONTENT.into_response())
    }

    /// As in Java, it succeeds for an unknown connector.
    pub(super) async fn reset_topics(&self, name: &str) -> Answer {
        let state = self.worker.store.current().await?;
        if self.manageable(&state, name)?.is_some() {
            let event = event("reset_connector_topics", name, json!({}));
            self.change(name, event, &|state| drop(state.topics.remove(name)))
                .await?;
        }
        Ok(StatusCode::ACCEPTED.into_response())
    }

    /// Fails unless the connector exists and the caller may change it.
    pub(super) async fn manage(
        &self,
        name: &str,
        missing: fn(&str) -> HttpError,
    ) -> Result<Arc<Connector>, HttpError> {
        let state = self.worker.store.current().await?;
        self.manageable(&state, name)?.ok_or_else(|| missing(name))
    }

    /// The connector may have been deleted or replaced meanwhile, so the rights are checked again.
    async fn change(
        &self,
        name: &str,
        event: ChangeEvent,
        edit: &dyn Fn(&mut State),
    ) -> Result<State, HttpError> {
        let mut decide = |state: &mut State| {
            self.manageable(state, name)?
                .ok_or_else(|| no_connector(name))?;
            edit(state);
            Ok(())
        };
        self.store_change(event, &mut decide).await
    }

    /// Waits until a stopped or deleted connector has no tasks. Returns whether it has none.
    pub(super) async fn await_no_tasks(&self, name: &str) -> bool {
        let has_none = |state: &State| state.tasks_of(name).next().is_none();
        let is_resumed = |state: &State| {
            state
                .connectors
                .get(name)
                .is_some_and(|it| it.wanted_tasks() > 0)
        };
        let store = &self.worker.store;
        store
            .reaches(TASKS_END_MAX, &|state| has_none(state) || is_resumed(state))
            .await;
        has_none(&store.known())
    }

    /// Waits for the tasks to stop, and fences those of a source. A task on a lost node would otherwise leave its
    /// transaction open, which holds up consumers.
    async fn end_tasks(&self, name: &str, old: &Connector) {
        if self.await_no_tasks(name).await
            && old.kind == Kind::Source
            && let Ok(Err(error)) =
                timeout(FENCING_MAX, offsets::fence(&self.worker.host, name)).await
        {
            log::warn!("can't fence the tasks of connector {name}: {error}");
        }
    }
}

fn unknown_connector(name: &str) -> HttpError {
    not_found(format!("Unknown connector: {name}"))
}
