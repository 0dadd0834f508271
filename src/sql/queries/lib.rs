//! A user's continuous queries in the cluster: their definitions, the statements that change them, and the workers.

mod catalog;
mod chain;
mod failures;
mod insert;
mod journal;
mod lineage;
mod manage;
mod origins;
mod runner;
mod status;
mod waiting;
mod widening;
mod worker;

pub use catalog::Catalog;
pub use failures::Failures;
pub use worker::{WorkerArgs, serve};
