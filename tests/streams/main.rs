//! Applications of `klamm-streams` against real brokers.

mod app;
mod chaos;
mod examples;
mod failures;
mod input;
mod instances;
mod order;
mod refusals;
mod registry;
mod restarts;
mod security;
mod time;
mod topics;
