//! The actors of a broker. Each owns a state machine or a log, and handles one message at a time.
//!
//! | Actor | One for each | State |
//! |---|---|---|
//! | `klamm_server::Connection` | client connection | requests that aren't answered yet |
//! | [`partition`] leader | partition led by this node | the log, and requests that wait for it |
//! | [`partition`] follower | partition followed by this node | the log |
//! | [`peer`] link | link to or from another node | messages under way, and requests that wait for an answer |
//! | [`group_coordinator`] | partition of `__consumer_offsets` led by this node | its groups, and requests that wait |
//! | [`transactions`] coordinator | partition of `__transaction_state` led by this node | its transactional ids, and requests that wait |
//! | [`share`] coordinator | partition of `__share_group_state` led by this node | the states of its groups' records |
//! | [`share`]-partition | share group that is reading a partition led by this node | locks, timers, and fetches that wait |
//! | [`controller`] | node | none: it decides on the metadata, and proposes to the quorum |
//! | [`supervisor`] | node | which replicas run, and which must be restarted |
//!
//! Callers don't hold an actor's `Addr` but a [`handle::Handle`], which stays valid when the actor is restarted.
//! Mailboxes are bounded, and a full one is an error for the caller. Requests flow in one direction, connection →
//! coordinator → partition, so no two actors wait for each other. Where a partition's leader needs an answer from a
//! transaction coordinator, it holds the batch and continues.
//!
//! The supervisor knows the actors that it restarts. They don't know the supervisor: an [`exit_guard::ExitGuard`]
//! reports their end. Long-lived tasks that belong to no actor are [`service`]s.

pub mod balance;
pub mod client_sockets;
pub mod controller;
pub mod coordinator;
pub mod exit_guard;
pub mod group_coordinator;
pub mod handle;
pub mod health;
pub mod integrity;
pub mod latency;
pub mod log_dir;
mod log_limiter;
pub mod partition;
pub mod peer;
pub mod replication;
pub mod service;
pub mod share;
pub mod socket;
pub mod status;
pub mod supervisor;
pub mod thread_pool;
pub mod tier;
pub mod transactions;
pub mod wake_filter;

#[cfg(feature = "chaos")]
pub mod chaos;
