//! What the command line and the console show of a cluster, so that both give the same answers. It is a client of the
//! cluster, and prints nothing.

#![expect(missing_docs, reason = "only Klamm's own programs use it")]

pub mod acls;
pub mod brokers;
pub mod commands;
pub mod dead_letters;
pub mod diagnosis;
pub mod groups;
pub mod names;
pub mod queries;
pub mod quotas;
pub mod records;
pub mod remote;
pub mod units;
pub mod usage;
