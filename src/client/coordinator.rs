//! Calls to the coordinator of a group or of a transactional id, which is the leader of a partition of an internal topic
//! and moves with it.

use std::future::Future;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use super::admin::{check_code, only_result};
use super::cluster::{Boxed, LEADER_CHECK_INTERVAL};
use super::connection::{Call, Connection, Purpose};
use super::{Client, ClientError};
use klamm_model::{BrokerId, ErrorCode, lock};
use klamm_protocol::find_coordinator::{KEY_GROUP, KEY_TRANSACTION};
use klamm_protocol::{Api, find_coordinator};

/// After this time without an answer the coordinator is looked up again: it may hang, and the group may have moved.
const LOOKUP_INTERVAL: Duration = Duration::from_secs(1);

/// Whether the error means that the coordinator has to be looked up again.
pub(super) fn has_moved(code: ErrorCode) -> bool {
    matches!(
        code,
        ErrorCode::NotCoordinator
            | ErrorCode::CoordinatorLoadInProgress
            | ErrorCode::CoordinatorNotAvailable
    )
}

/// The error for a request that the coordinator of a group refused.
pub(super) fn refused(group: &str, api: &'static str, code: ErrorCode) -> ClientError {
    let by = format!("the coordinator of group {group}");
    ClientError::refused(by, api, code, String::new())
}

/// Calls the coordinator of one group or transactional id, and looks it up if it isn't known.
#[derive(Debug)]
pub(super) struct Coordinator {
    client: Client,
    key_type: i8,
    key: String,
    known: Mutex<Option<BrokerId>>,
}

impl Coordinator {
    pub(super) fn new(client: Client, group: &str) -> Coordinator {
        Coordinator {
            client,
            key_type: KEY_GROUP,
            key: group.to_owned(),
            known: Mutex::new(None),
        }
    }

    pub(super) fn of_transactions(client: Client, transactional_id: &str) -> Coordinator {
        Coordinator {
            key_type: KEY_TRANSACTION,
            ..Coordinator::new(client, transactional_id)
        }
    }

    /// The group, or the transactional id.
    pub(super) fn key(&self) -> &str {
        &self.key
    }

    /// Calls the coordinator once. After an error, or a response whose `code` says that the group has moved, the
    /// next call looks it up again. `extra` is how long the request lets the coordinator wait.
    pub(super) async fn call<A: Api>(
        &self,
        request: &A::Request,
        extra: Duration,
        code: impl Fn(&A::Response) -> Option<ErrorCode>,
    ) -> Result<A::Response, ClientError> {
        let (broker, connection) = self.connect().await?;
        let call = self.forget_if_failed(connection.begin::<A>(request, extra).await)?;
        let response = self.answer(broker, call).await?;
        if code(&response).is_some_and(has_moved) {
            self.remember(None);
        }
        Ok(response)
    }

    /// The coordinator, and the client's connection to it.
    pub(super) async fn connect(&self) -> Result<(BrokerId, Arc<Connection>), ClientError> {
        let broker = self.broker().await?;
        let connection = self
            .client
            .broker_without_backoff(broker, Purpose::Control)
            .await;
        Ok((broker, self.forget_if_failed(connection)?))
    }

    /// The coordinator, and a new connection to it that nobody else uses.
    pub(super) async fn connect_alone(&self) -> Result<(BrokerId, Arc<Connection>), ClientError> {
        let broker = self.broker().await?;
        let connection = self.client.unshared_connection(broker).await;
        Ok((broker, self.forget_if_failed(connection)?))
    }

    /// Waits for the answer of `broker`, as long as that is the coordinator.
    pub(super) async fn answer<A: Api>(
        &self,
        broker: BrokerId,
        mut call: Call<A>,
    ) -> Result<A::Response, ClientError> {
        // Unlike that of a group, the coordinator of transactions lets no request wait for long.
        let interval = match self.key_type {
            KEY_TRANSACTION => LEADER_CHECK_INTERVAL,
            _ => LOOKUP_INTERVAL,
        };
        loop {
            if let Ok(answer) = timeout(interval, call.answer()).await {
                return self.forget_if_failed(answer);
            }
            let coordinator = tokio::select! {
                answer = call.answer() => return self.forget_if_failed(answer),
                coordinator = self.look_up() => coordinator,
            };
            if coordinator.is_ok_and(|coordinator| coordinator != broker) {
                return Err(self.refused(A::KEY.name(), ErrorCode::NotCoordinator));
            }
        }
    }

    /// Turns the code of a response into an error. If the coordinator has moved, the next call looks it up again.
    pub(super) fn check(&self, api: &'static str, code: ErrorCode) -> Result<(), ClientError> {
        if has_moved(code) {
            self.remember(None);
        }
        match code {
            ErrorCode::None => Ok(()),
            code => Err(self.refused(api, code)),
        }
    }

    fn refused(&self, api: &'static str, code: ErrorCode) -> ClientError {
        ClientError::refused(self.description(), api, code, String::new())
    }

    pub(super) fn timed_out(&self, api: &'static str, after: Duration) -> ClientError {
        let address = self.description();
        ClientError::Timeout {
            address,
            api,
            after,
        }
    }

    fn description(&self) -> String {
        match self.key_type {
            KEY_TRANSACTION => format!("the coordinator of transactional id {}", self.key),
            _ => format!("the coordinator of group {}", self.key),
        }
    }

    /// The coordinator as of the last call, unless that has failed.
    pub(super) fn known(&self) -> Option<BrokerId> {
        *lock(&self.known)
    }

    async fn broker(&self) -> Result<BrokerId, ClientError> {
        match self.known() {
            Some(broker) => Ok(broker),
            None => self.look_up().await,
        }
    }

    fn remember(&self, broker: Option<BrokerId>) {
        *lock(&self.known) = broker;
    }

    fn forget_if_failed<T>(&self, result: Result<T, ClientError>) -> Result<T, ClientError> {
        result.inspect_err(|_| self.remember(None))
    }

    fn look_up(&self) -> Boxed<'_, Result<BrokerId, ClientError>> {
        Box::pin(async move {
            let request = find_coordinator::Request {
                key_type: self.key_type,
                coordinator_keys: vec![self.key.clone()],
                ..Default::default()
            };
            let response = self
                .client
                .call_any::<find_coordinator::Api>(&request)
                .await?;
            let coordinator = only_result(response.coordinators, "FindCoordinator")?;
            let (code, message) = (coordinator.error_code, coordinator.error_message);
            check_code("the broker", "FindCoordinator", code, message)?;
            self.client.learn_of(coordinator.node_id).await?;
            self.remember(Some(coordinator.node_id));
            Ok(coordinator.node_id)
        })
    }
}

/// The attempts of a request about transactions, with short pauses.
pub(super) struct Retries<'a> {
    client: &'a Client,
    deadline: Instant,
    failures: u32,
}

impl Retries<'_> {
    pub(super) fn new(client: &Client, timeout: Duration) -> Retries<'_> {
        Retries {
            client,
            deadline: Instant::now() + timeout,
            failures: 0,
        }
    }

    /// Repeats the attempt until it succeeds or there is to be no other.
    pub(super) async fn run<T, F>(mut self, attempt: impl Fn() -> F) -> Result<T, ClientError>
    where
        F: Future<Output = Result<T, ClientError>>,
    {
        loop {
            match attempt().await {
                Ok(result) => return Ok(result),
                Err(error) => self.pause_after(error).await?,
            }
        }
    }

    /// Waits for the next attempt, or returns the error if there is to be none.
    pub(super) async fn pause_after(&mut self, error: ClientError) -> Result<(), ClientError> {
        self.failures += 1;
        let pause = self.client.config().quick_backoff(self.failures);
        if !error.is_retriable() || Instant::now() + pause >= self.deadline {
            return Err(error);
        }
        sleep(pause).await;
        Ok(())
    }
}
