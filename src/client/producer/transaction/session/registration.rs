//! A producer's transactional id at its coordinator, and the requests to that coordinator.

use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout_at};

use crate::admin::millis;
use crate::connection::Connection;
use crate::coordinator::{Coordinator, Retries};
use crate::{Client, ClientError, TransactionConfig};
use klamm_model::{BrokerId, ErrorCode, Outcome, ProducerIdentity};
use klamm_protocol::{api_versions, end_txn, init_producer_id};

/// How often the connection of a made-up name is used, so that the broker doesn't close it as idle.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(10);
/// How much of the client's id a made-up name has, in characters.
const NAME_PREFIX_CHARS_MAX: usize = 32;

#[derive(Debug)]
pub(super) struct Registration {
    pub name: Arc<str>,
    /// Of the open transaction, or of the next one.
    pub identity: ProducerIdentity,
    client: Client,
    coordinator: Coordinator,
    /// Only for a made-up name.
    connection: Option<HeldConnection>,
}

/// The connection with which a made-up name ends. It is closed when this is dropped.
#[derive(Debug)]
struct HeldConnection {
    broker: BrokerId,
    connection: Arc<Connection>,
    keep_alive: JoinHandle<()>,
}

impl Drop for HeldConnection {
    fn drop(&mut self) {
        self.keep_alive.abort();
    }
}

impl HeldConnection {
    fn new(broker: BrokerId, connection: Arc<Connection>) -> HeldConnection {
        let used = connection.clone();
        let keep_alive = tokio::spawn(async move {
            let request = api_versions::Request::default();
            while !used.is_lost() {
                sleep(KEEP_ALIVE_INTERVAL).await;
                let _ = used
                    .call::<api_versions::Api>(&request, Duration::ZERO)
                    .await;
            }
        });
        HeldConnection {
            broker,
            connection,
            keep_alive,
        }
    }
}

impl Registration {
    /// Gets an identity for the configured name, or for a made-up one. With the identity that the name had before, the
    /// coordinator refuses this producer if a newer one has the name by now.
    pub async fn new(
        client: &Client,
        config: &TransactionConfig,
        before: Option<ProducerIdentity>,
    ) -> Result<Registration, ClientError> {
        if config.transactional_id.as_deref() == Some("") {
            return Err(ClientError::Invalid("the transactional id is empty".into()));
        }
        let before = before.unwrap_or(ProducerIdentity::NONE);
        let retries = Retries::new(client, client.config().request_timeout);
        retries
            .run(|| Registration::attempt(client, config, before))
            .await
    }

    /// Each attempt makes up another name, since that of an earlier one has ended with its connection.
    async fn attempt(
        client: &Client,
        config: &TransactionConfig,
        before: ProducerIdentity,
    ) -> Result<Registration, ClientError> {
        let name = config.transactional_id.clone();
        let name = name.unwrap_or_else(|| made_up_name(client));
        let coordinator = Coordinator::of_transactions(client.clone(), &name);
        let request = init_producer_id::Request {
            transactional_id: Some(name.clone()),
            transaction_timeout_ms: millis(config.timeout),
            producer_id: before.id,
            producer_epoch: before.epoch,
            ends_with_connection: config.transactional_id.is_none(),
        };
        let (broker, connection) = match request.ends_with_connection {
            true => coordinator.connect_alone().await?,
            false => coordinator.connect().await?,
        };
        let call = connection.begin::<init_producer_id::Api>(&request, Duration::ZERO);
        let response = coordinator.answer(broker, call.await?).await?;
        let mut checked = coordinator.check("InitProducerId", response.error_code);
        if let Err(ClientError::Refused {
            code: ErrorCode::InvalidTransactionTimeout,
            message,
            ..
        }) = &mut checked
        {
            *message = format!(
                "the timeout of {:?} must be at least 1 ms, and at most the broker's transactions.max_timeout_ms",
                config.timeout
            );
        }
        checked?;
        Ok(Registration {
            name: name.into(),
            identity: ProducerIdentity {
                id: response.producer_id,
                epoch: response.producer_epoch,
            },
            client: client.clone(),
            coordinator,
            connection: (request.ends_with_connection)
                .then(|| HeldConnection::new(broker, connection)),
        })
    }

    /// Whether the name can be used for another transaction: a made-up one only while its coordinator has its connection.
    pub fn is_intact(&self) -> bool {
        self.connection.as_ref().is_none_or(|held| {
            let has_moved = self.coordinator.known().is_some_and(|it| it != held.broker);
            !held.connection.is_lost() && !has_moved
        })
    }

    /// Ends the open transaction, and returns the identity of the next one. Sets `in_doubt` while a request may have had
    /// an effect that no answer has told.
    pub async fn end(
        &self,
        outcome: Outcome,
        timeout: Duration,
        in_doubt: &mut bool,
    ) -> Result<ProducerIdentity, ClientError> {
        let request = end_txn::Request {
            transactional_id: self.name.to_string(),
            producer_id: self.identity.id,
            producer_epoch: self.identity.epoch,
            committed: outcome == Outcome::Commit,
        };
        let deadline = Instant::now() + timeout;
        let mut retries = Retries::new(&self.client, timeout);
        loop {
            let attempt = timeout_at(deadline, self.end_once(&request, in_doubt)).await;
            match attempt.map_err(|_| self.coordinator.timed_out("EndTxn", timeout))? {
                Ok(next) => return Ok(next),
                Err(error) => retries.pause_after(error).await?,
            }
        }
    }

    async fn end_once(
        &self,
        request: &end_txn::Request,
        in_doubt: &mut bool,
    ) -> Result<ProducerIdentity, ClientError> {
        let (broker, connection) = self.coordinator.connect().await?;
        let call = connection
            .begin::<end_txn::Api>(request, Duration::ZERO)
            .await?;
        let was_in_doubt = std::mem::replace(in_doubt, true);
        let response = self.coordinator.answer(broker, call).await?;
        // Other errors also come from a coordinator that has written the outcome, and has then lost its partition.
        if matches!(
            response.error_code,
            ErrorCode::ProducerFenced
                | ErrorCode::InvalidProducerEpoch
                | ErrorCode::InvalidProducerIdMapping
                | ErrorCode::CoordinatorLoadInProgress
                | ErrorCode::TransactionalIdAuthorizationFailed
        ) {
            *in_doubt = was_in_doubt;
        }
        self.coordinator.check("EndTxn", response.error_code)?;
        Ok(ProducerIdentity {
            id: response.producer_id,
            epoch: response.producer_epoch,
        })
    }
}

/// Unique, and tells an operator whose it is.
fn made_up_name(client: &Client) -> String {
    let prefix = client
        .config()
        .client_id
        .chars()
        .take(NAME_PREFIX_CHARS_MAX);
    format!("{}-{}", prefix.collect::<String>(), uuid::Uuid::new_v4())
}
