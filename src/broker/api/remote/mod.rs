//! The bucket: its state, backups and restores.

pub mod describe_remote;
pub mod restore;
pub mod start_backup;
