//! A simulated application, whose threads run against a real coordinator.

mod assignments;
mod histories;
mod world;
