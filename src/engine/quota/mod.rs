//! Client quotas: the limits that are set, and which of them applies to a client.
//!
//! [`Quotas`] is a part of the metadata image. Its rules are Kafka's.

mod bucket;
mod quotas;

#[cfg(test)]
mod tests;

pub use bucket::{QuotaBucket, TokenBucket, portion_bytes};
pub use quotas::{EntityQuotas, Quota, Quotas, Scope};
