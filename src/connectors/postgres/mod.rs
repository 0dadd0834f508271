//! PostgreSQL as a source of changes and as a sink.

pub mod connection;
#[cfg(test)]
#[path = "../../../tests/connect/servers/postgresql.rs"]
mod server;
pub mod sink;
