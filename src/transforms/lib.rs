//! Kafka Connect's transforms and predicates, and Debezium's transforms for change events.
//!
//! A [`Chain`] is made from a connector's config, and applies its transforms to each record. The same config gives the
//! same records as in Java, quirks included, as `tests/cases.jsonl` shows.

mod cache;
mod catalogue;
mod chain;
mod config;
mod date_format;
mod debezium;
mod fields;
mod headers;
mod pattern;
mod predicates;
mod routers;
#[cfg(test)]
mod tests;
mod transform;

pub use catalogue::{PredicateClass, TransformClass, PREDICATES, TRANSFORMS};
pub use chain::{Chain, Failure};
pub use config::{keys, owns};
pub use pattern::{Pattern, Substitution};
