//! PostgreSQL as a source of changes and as a sink.

mod changes;
pub mod connection;
mod markers;
#[cfg(test)]
#[path = "../../../../tests/connect/servers/postgresql.rs"]
mod server;
pub mod sink;
pub mod verify;

pub use changes::SOURCE;
