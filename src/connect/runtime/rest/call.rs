//! [`Call`]: a request with its caller.
//!
//! Kafka's ACLs have no resource type for connectors, so the rights are those on the cluster:
//!
//! | Operation | Allows |
//! |---|---|
//! | `write`, which Kafka doesn't use there | creating connectors, and everything with one's own |
//! | `describe-configs` | reading all connectors |
//! | `alter`, whose holders can change the ACLs anyway | everything with all connectors |

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use axum::http::StatusCode;
use serde_json::Value;
use tokio::sync::Semaphore;
use tokio::time::timeout;

use super::{internal_error, not_found};
use crate::Worker;
use crate::state::{Connector, State};
use crate::thread::{Job, Work, lower_priority};
use klamm_model::Operation::{Alter, DescribeConfigs, Write};
use klamm_model::{Authorization, Caller, ErrorCode, Operation, Resource};
use klamm_security::audit::ChangeEvent;
use klamm_web::HttpError;

/// Names these requests in the log and the audit.
const ACTION: &str = "Connect";
/// Validation may wait for another system to accept a connection, and then to answer.
const JOB_TIMEOUT: Duration = Duration::from_secs(20);

pub struct Call<'a> {
    pub worker: &'a Arc<Worker>,
    pub jobs: &'a Arc<Semaphore>,
    pub caller: Caller,
    pub query: &'a str,
    pub body: &'a [u8],
}

impl Call<'_> {
    /// The values of a parameter of the query.
    pub fn parameter(&self, name: &str) -> Vec<String> {
        let pairs = form_urlencoded::parse(self.query.as_bytes());
        pairs
            .filter(|(key, _)| key == name)
            .map(|(_, value)| value.into_owned())
            .collect()
    }

    /// As in Java, everything but `true` is false.
    pub fn flag(&self, name: &str) -> Option<bool> {
        Some(self.parameter(name).first()?.eq_ignore_ascii_case("true"))
    }

    /// Fails unless the caller has some right on connectors. It comes first, so that others don't learn which names exist.
    pub fn require_any_right(&self, only_reads: bool) -> Result<(), HttpError> {
        match only_reads {
            true => self.require(&[DescribeConfigs, Write, Alter]),
            false => self.require(&[Write, Alter]),
        }
    }

    /// Whether a listing shows the connector.
    pub fn may_read(&self, connector: &Connector) -> bool {
        let authorizer = &self.worker.host.context().security.authorizer;
        authorizer.mode() != Authorization::Acls || self.has_any(self.rights_to_read(connector))
    }

    /// The connector of this name, if there is one. Fails if the caller may not read it.
    pub fn readable(&self, state: &State, name: &str) -> Result<Option<Arc<Connector>>, HttpError> {
        let connector = state.connectors.get(name);
        connector.map_or(Ok(()), |it| self.require(self.rights_to_read(it)))?;
        Ok(connector.cloned())
    }

    /// The connector of this name, if there is one. Fails if the caller may not change it.
    pub fn manageable(
        &self,
        state: &State,
        name: &str,
    ) -> Result<Option<Arc<Connector>>, HttpError> {
        let connector = state.connectors.get(name);
        if connector.is_some_and(|it| !self.owns(it)) {
            self.require(&[Alter])?;
        }
        Ok(connector.cloned())
    }

    /// Like [`Call::manageable`], but a refusal isn't logged.
    pub fn may_manage(&self, connector: &Connector) -> bool {
        let authorizer = &self.worker.host.context().security.authorizer;
        authorizer.mode() != Authorization::Acls || self.owns(connector) || self.has_any(&[Alter])
    }

    fn owns(&self, connector: &Connector) -> bool {
        connector.owner.is(&self.caller, &self.worker.host.broker)
    }

    fn rights_to_read(&self, connector: &Connector) -> &'static [Operation] {
        match self.owns(connector) {
            true => &[Write, DescribeConfigs, Alter],
            false => &[DescribeConfigs, Alter],
        }
    }

    fn has_any(&self, operations: &[Operation]) -> bool {
        let security = &self.worker.host.context().security;
        let (access, policy) = (security.access(), security.authorizer.policy());
        let has = |it: &Operation| {
            access
                .decide(policy, &self.caller, *it, Resource::CLUSTER)
                .is_allowed()
        };
        operations.iter().any(has)
    }

    /// Any of the operations will do. A denial names the first.
    fn require(&self, operations: &[Operation]) -> Result<(), HttpError> {
        if self.has_any(operations) {
            return Ok(());
        }
        let allowed =
            self.worker
                .host
                .broker
                .require(&self.caller, ACTION, operations[0], Resource::CLUSTER);
        allowed.map_err(|denial| HttpError::new(StatusCode::FORBIDDEN, denial.message))
    }

    /// Makes a change, and records it in the audit. After a server error its outcome counts as unknown.
    pub async fn audited<T>(
        &self,
        event: ChangeEvent,
        change: impl Future<Output = Result<T, HttpError>>,
    ) -> Result<T, HttpError> {
        let audit = &self.worker.host.context().security.audit;
        let pending = audit.begin_changes(&self.caller, ACTION, || [event]);
        let mut pending = pending.saved().await;
        let outcome = change.await;
        pending.finish(match &outcome {
            Ok(_) => ErrorCode::None,
            Err(error) if error.code < 500 => ErrorCode::InvalidRequest,
            Err(_) => ErrorCode::UnknownServerError,
        });
        outcome
    }

    /// Changes the state, records that in the audit, and returns the new state.
    pub async fn store_change(
        &self,
        event: ChangeEvent,
        decide: &mut dyn FnMut(&mut State) -> Result<(), HttpError>,
    ) -> Result<State, HttpError> {
        self.audited(event, self.worker.store.change(decide)).await
    }

    /// Runs code that may block, on a thread of its own. A job that hangs keeps counting towards the limit of jobs.
    pub async fn run_job<T: Send + 'static>(&self, work: Work<T>) -> Result<T, HttpError> {
        let job = async {
            let place = self.jobs.clone().acquire_owned().await;
            let work: Work<T> = Box::new(|| {
                Box::pin(async {
                    let _place = place;
                    lower_priority();
                    work().await
                })
            });
            Job::start("connect-check", work)?.outcome().await
        };
        match timeout(JOB_TIMEOUT, job).await {
            Ok(outcome) => {
                outcome.map_err(|error| internal_error(format!("Can't check the config: {error}")))
            }
            Err(_) => Err(internal_error(format!(
                "Checking the config took more than {JOB_TIMEOUT:?}"
            ))),
        }
    }
}

/// An event about a connector, with further details.
pub fn event(name: &'static str, connector: &str, mut details: Value) -> ChangeEvent {
    details["connector"] = connector.into();
    ChangeEvent::new(name, details)
}

pub fn no_connector(name: &str) -> HttpError {
    not_found(format!("Connector {name} not found"))
}
