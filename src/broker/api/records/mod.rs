//! Writing and reading the records of partitions.

pub mod current_leaders;
pub mod delete_records;
pub mod describe_producers;
pub mod fetch;
pub mod fetch_sessions;
pub mod list_offsets;
pub mod offset_for_leader_epoch;
pub mod produce;
