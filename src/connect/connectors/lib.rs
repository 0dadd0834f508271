//! The connectors that a broker runs, one folder each. [`klamm_connect`] describes how to write one.

pub mod file;
pub mod http;
mod listener;
pub mod logs;
pub mod postgres;
pub mod s3;
#[cfg(test)]
mod sink_fixtures;
pub mod syslog;
mod zone;

use klamm_connect::Connector;

/// All connectors.
pub static CONNECTORS: &[&Connector] = &[
    &file::SOURCE,
    &file::SINK,
    &http::SOURCE,
    &http::SINK,
    &logs::SOURCE,
    &postgres::SOURCE,
    &postgres::sink::SINK,
    &postgres::sink::DEBEZIUM_SINK,
    &s3::SINK,
    &syslog::SOURCE,
];
