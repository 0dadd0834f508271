//! The connectors that a broker runs, one folder each. [`klamm_connect`] describes how to write one.

pub mod file;
pub mod logs;
pub mod postgres;

use klamm_connect::Connector;

/// All connectors.
pub static CONNECTORS: &[&Connector] = &[&file::SOURCE, &file::SINK, &logs::SOURCE];
