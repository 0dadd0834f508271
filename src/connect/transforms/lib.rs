//! Kafka Connect's transforms and predicates, Debezium's transforms for change events, and some of Confluent's.
//!
//! A [`Chain`] is made from a connector's config, and applies its transforms to each record. The same config gives the
//! same records as in Java, quirks included, as `tests/cases.jsonl` shows for Kafka's and Debezium's.

mod cache;
mod catalogue;
mod chain;
mod config;
mod confluent;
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

pub use catalogue::{PREDICATES, PredicateClass, TRANSFORMS, TransformClass};
pub use chain::{Chain, Failure};
pub use config::{keys, owns};
pub use pattern::{Pattern, Substitution};
