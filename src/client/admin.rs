//! Administration: topics, configs, partitions, consumer groups, transactions, brokers, users and ACLs.

mod acls;
mod activity;
#[cfg(feature = "chaos")]
mod chaos;
mod cluster;
mod configs;
mod excerpt;
mod integrity;
mod lag;
mod members;
mod offsets;
mod placement;
mod queues;
mod quotas;
mod remote;
mod roles;
mod streams_groups;
mod tokens;
mod topics;
mod transactions;
mod users;
mod validation;

use std::time::Duration;

use super::connection::Purpose;
use super::{Client, ClientError};
use klamm_model::{BrokerId, ErrorCode, Isolation};
use klamm_protocol::Api;

pub use acls::{Denial, Denials, Explanation};
pub use configs::{ConfigChange, ConfigScope, Resource};
pub use excerpt::Excerpt;
pub use lag::PartitionLag;
pub use members::{GroupMember, GroupMembers};
pub use placement::{Election, PartitionOutcome, PartitionTarget, Reassigning};
pub use queues::{Queue, QueuePartition};
pub use quotas::EntityQuotas;
pub use roles::Role;
pub use tokens::{NewToken, Token};
pub use topics::NewTopic;
pub use transactions::{OpenTransaction, TransactionDescription};
pub use users::User;

/// How long the controller may take for a change.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(30);

/// Administers a cluster. Clones share the client.
///
/// Changes are never retried automatically: after an error the cluster may still have made the change.
/// [`ClientError::is_retriable`] says whether another attempt can succeed. The exception is a partition change that a
/// quota refused: it is retried for 30 seconds.
#[derive(Clone, Debug)]
pub struct Admin {
    pub(super) client: Client,
    /// Decides where partitions end.
    isolation: Isolation,
}

impl Admin {
    pub(super) fn new(client: Client) -> Admin {
        Admin {
            client,
            isolation: Isolation::ReadUncommitted,
        }
    }

    /// Chooses where partitions end for [`Admin::list_offsets`] and similar methods: at the high watermark, which is
    /// the default, or with [`Isolation::ReadCommitted`] at the last stable offset.
    #[must_use]
    pub fn with_isolation(self, isolation: Isolation) -> Admin {
        Admin { isolation, ..self }
    }

    /// Asks the controller for a change.
    async fn change<A: Api>(&self, request: &A::Request) -> Result<A::Response, ClientError> {
        let response = self.client.call_controller::<A>(request, CHANGE_TIMEOUT);
        response.await
    }

    /// Reads from the controller, which knows every change that has been answered.
    async fn read<A: Api>(&self, request: &A::Request) -> Result<A::Response, ClientError> {
        let response = self.client.call_controller::<A>(request, Duration::ZERO);
        response.await
    }

    /// Sends a request to this broker, or to any broker if it is `None`.
    pub(super) async fn call_broker<A: Api>(
        &self,
        broker: Option<BrokerId>,
        request: &A::Request,
    ) -> Result<A::Response, ClientError> {
        match broker {
            Some(id) => {
                self.client.learn_of(id).await?;
                let connection = self.client.broker(id, Purpose::Control).await?;
                connection.call::<A>(request, Duration::ZERO).await
            }
            None => self.client.call_any::<A>(request).await,
        }
    }
}

/// Turns a response's error code into a [`ClientError::Refused`]. `by` names what refused the request.
pub(super) fn check_code(
    by: impl ToString,
    api: &'static str,
    code: ErrorCode,
    message: Option<String>,
) -> Result<(), ClientError> {
    match code {
        ErrorCode::None => Ok(()),
        code => Err(ClientError::refused(
            by,
            api,
            code,
            message.unwrap_or_default(),
        )),
    }
}

fn check_cluster(
    api: &'static str,
    code: ErrorCode,
    message: Option<String>,
) -> Result<(), ClientError> {
    check_code("the cluster", api, code, message)
}

fn check_topic(topic: &str, code: ErrorCode, message: Option<String>) -> Result<(), ClientError> {
    match code {
        ErrorCode::None => Ok(()),
        code => Err(ClientError::Topic {
            topic: topic.to_string(),
            code,
            message: message.unwrap_or_default(),
        }),
    }
}

pub(super) fn check_partition(
    topic: &str,
    partition: i32,
    code: ErrorCode,
    message: Option<String>,
) -> Result<(), ClientError> {
    match code {
        ErrorCode::None => Ok(()),
        code => Err(ClientError::Partition {
            topic: topic.to_string(),
            partition,
            code,
            message: message.unwrap_or_default(),
        }),
    }
}

/// The result of a request that asked for one thing.
pub(super) fn only_result<T>(results: Vec<T>, api: &'static str) -> Result<T, ClientError> {
    let first = results.into_iter().next();
    first.ok_or_else(|| garbled(api, "the response is empty"))
}

fn garbled(api: &'static str, reason: impl ToString) -> ClientError {
    ClientError::garbled("the broker", api, reason)
}

pub(super) fn millis(duration: Duration) -> i32 {
    i32::try_from(duration.as_millis()).unwrap_or(i32::MAX)
}
