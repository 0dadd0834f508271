//! Connectors on real brokers. Tests that need another program, such as PostgreSQL, are ignored unless asked for:
//! `cargo test --test connect -- --ignored`. The scripts in `servers/` install and start those programs.

mod command_line;
mod files;
mod http;
mod import;
mod postgres_changes;
#[path = "servers/postgresql.rs"]
mod postgresql_server;
mod runtime;
