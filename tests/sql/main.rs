//! `klamm sql` against real brokers: `cargo build -p klamm-sql && cargo test --test sql -- --include-ignored`.
//!
//! `KLAMM_SQL` names another build of `klamm-sql`.

mod backlog;
mod bucket;
mod chains;
mod chaos;
mod clients;
mod continuous;
mod evolution;
mod failures;
mod follow;
mod formats;
mod grace;
mod inserts;
mod keys;
mod launch;
mod matrix;
mod memory;
#[path = "../connect/servers/minio.rs"]
mod minio;
mod ordered_chains;
mod output;
mod postgres;
#[path = "../connect/servers/postgresql.rs"]
mod postgresql;
mod rights;
mod scans;
mod scripts;
mod server;
mod shell;
mod widening;
