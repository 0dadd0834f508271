//! The pure state machines: no clock, no randomness, no I/O and no `async`.
//!
//! Each receives events and returns actions, which the actors carry out. So the same core runs in the broker, in a
//! golden script and in a simulator.

pub mod access;
pub mod balance;
pub mod controller;
pub mod coordinator;
pub mod fetch_session;
pub mod group;
pub mod health;
pub mod metadata;
pub mod pacing;
pub mod pattern;
pub mod quota;
pub mod replica;
pub mod share;
pub mod supervision;
pub mod tier;
pub mod transaction;

#[cfg(test)]
mod golden;
