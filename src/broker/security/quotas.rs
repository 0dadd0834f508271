//! Enforces the client quotas of the metadata. Each broker grants the whole quota.
//!
//! All connections share the [`QuotaBuckets`]. Each has a [`Throttle`], which charges its requests to them, and says for
//! how long the connection has to pause. The server does the pausing.

mod buckets;
mod connections;
mod fetches;
mod mutations;
mod throttle;

pub use buckets::{QuotaBuckets, Throttled};
pub use connections::{Admission, admit_connection};
pub use fetches::{FetchQuota, FetchTurn};
pub use mutations::{Mutation, MutationCharge, OverQuota};
pub use throttle::Throttle;
