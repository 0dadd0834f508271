//! The cluster as a whole: its brokers, its metadata quorum and its features.

pub mod add_raft_voter;
pub mod api_versions;
pub mod choose_leader;
pub mod describe_actors;
pub mod describe_balance;
pub mod describe_cluster;
pub mod describe_integrity;
pub mod describe_quorum;
pub mod features;
#[cfg(feature = "chaos")]
pub mod inject_fault;
pub mod lost_brokers;
pub mod raft_voters;
pub mod readmit_voter;
pub mod remove_raft_voter;
pub mod unregister_broker;
pub mod unregister_controller;
pub mod update_features;
pub mod verify_log;
