//! Connectors on real brokers. Tests that need another program, such as PostgreSQL, are ignored unless asked for:
//! `cargo test --test connect -- --ignored`. `install.sh` downloads those programs, and the scripts in `servers/` start them.

mod command_line;
mod files;
mod http;
mod import;
mod migrations;
#[path = "servers/minio.rs"]
mod minio;
mod postgres_changes;
mod postgres_sink;
#[path = "servers/postgresql.rs"]
mod postgresql_server;
mod runtime;
mod s3;
mod tasks;
