//! Runs connectors and their tasks on the nodes of a cluster, and serves Kafka Connect's REST API.

pub mod config;
pub mod offsets;
pub mod task;
