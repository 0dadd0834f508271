//! Kafka Connect's transforms and predicates, and Debezium's transforms for change events.
//!
//! A [`Chain`] is made from a connector's config, and applies its transforms to each record. The same config gives the
//! same records as in Java, quirks included; `tests/java` has the cases that show it.

mod catalogue;
mod chain;
mod config;
mod predicates;
mod transform;

pub use catalogue::{PredicateClass, TransformClass, PREDICATES, TRANSFORMS};
pub use chain::{Chain, Failure};
pub use config::{keys, owns};
