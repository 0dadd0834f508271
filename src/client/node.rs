//! For a node that is a client of its own cluster. It reaches brokers by their ids, not at the addresses that they
//! advertise, which may only work from outside.

use std::fmt::Debug;
use std::future::Future;
use std::pin::Pin;

use tokio::io::{AsyncRead, AsyncWrite};

use crate::Security;
use klamm_model::{BrokerId, Caller};
use klamm_protocol::act_as;

/// Opens the connections of [`Client::of_node`](crate::Client::of_node).
pub trait NodeDialer: Debug + Send + Sync {
    /// Finds the way to a broker, which may be this node.
    fn dial(&self, broker: BrokerId) -> Dialing<'_>;
}

/// The error is the reason why the broker can't be reached.
pub type Dialing<'a> = Pin<Box<dyn Future<Output = Result<NodeRoute, String>> + Send + 'a>>;

/// The way to a broker.
#[non_exhaustive]
pub enum NodeRoute {
    /// An open connection, which needs no login.
    Open(Box<dyn NodeSocket>),
    /// Its native listener, like any other client.
    Listener {
        /// As `host:port`.
        address: String,
        /// How the node logs in there.
        security: Box<Security>,
    },
}

/// A connection to a broker.
pub trait NodeSocket: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> NodeSocket for S {}

/// The request with which a connection continues as this caller.
pub(super) fn act_as(caller: &Caller) -> act_as::Request {
    act_as::Request {
        principal: caller.principal.to_string(),
        roles: caller.roles.iter().map(ToString::to_string).collect(),
        address: caller.address.to_string(),
    }
}

const ADDRESS_PREFIX: &str = "node ";

/// What such a client uses in place of a broker's address, also in errors.
pub(super) fn address_of(broker: BrokerId) -> String {
    format!("{ADDRESS_PREFIX}{broker}")
}

/// The inverse of [`address_of`].
pub(super) fn broker_at(address: &str) -> Option<BrokerId> {
    let id = address.strip_prefix(ADDRESS_PREFIX)?;
    id.parse().ok().map(BrokerId)
}
