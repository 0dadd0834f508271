//! The handlers of all requests, one file for each API, in folders by subject. They don't depend on the encoding.
//!
//! A handler has no state. It gets the part of the [`ApiContext`] that it needs, such as the [`Cluster`], and checks the
//! caller's rights through the [`Session`].
//!
//! [`produce`] isn't asynchronous: the connection's actor stores the pending requests, and sends each partition the
//! batches of several requests in one message. All other requests are handled by [`answer`], in a task.

mod access;
pub mod activity;
mod changes;
pub mod client_metrics;
mod cluster;
mod configs;
mod context;
mod dispatch;
mod errors;
mod groups;
mod internal_topics;
mod limits;
mod queues;
pub mod quotas;
mod records;
mod refusals;
mod remote;
mod replicas;
pub mod request_times;
pub mod response_memory;
mod session;
mod topics;
mod transactions;

pub use access::act_as::answer as act_as;
pub use context::{ApiContext, ApiSettings, Cluster, Coordinators, Replicas};
pub use dispatch::{Answer, answer};
pub use internal_topics::InternalTopics;
pub use queues::sessions::ShareSessions;
pub use records::fetch_sessions::FetchSessions;
pub use records::produce;
pub use session::Session;
pub use topics::create_topics::{answer as create_topics, is_topic_created};
pub use transactions::producer_ids::ProducerIds;

// For programs written against 0.2.0.
#[doc(hidden)]
pub use klamm_security::{audit, authentication, authentication::ListenerSettings, authorization};

use changes::{change_partitions, change_valid};
use errors::{invalid, with_error};
use limits::{SeenPartitions, wait_time};
use records::fetch_sessions::ConnectionFetchSession;
