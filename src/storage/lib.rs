//! A broker's data on disk: logs, checkpoints and metadata, safe against crashes and disk errors.
//!
//! - [`fs`]: the file system behind a trait, with an in-memory implementation for tests that loses
//!   power and injects errors;
//! - [`log`]: a partition's log: append, read, recovery, retention, compaction;
//! - [`checkpoint`]: the file in each log's directory that says where recovery starts;
//! - [`lease`]: keeps a log's directory reserved until its last background job has ended;
//! - [`data_dir`]: the layout of the data directory, its lock and its identity;
//! - [`meta`]: the key-value store for the cluster's metadata and the Raft log, based on sled;
//! - [`log_marker`]: the marker files that show whether a missing log existed before;
//! - [`quarantine`]: copies of what was cut from logs in doubt;
//! - [`replica_table`]: the summaries of closed logs, which spare a start from opening them;
//! - [`syncer`]: the threads that sync logs to disk;
//! - [`journal`]: lets the small appends of many logs share one sync;
//! - [`cleaner`]: the threads that compact logs.

pub mod checkpoint;
pub mod cleaner;
pub mod data_dir;
pub mod fs;
pub mod journal;
pub mod lease;
pub mod log;
pub mod log_marker;
pub mod meta;
pub mod quarantine;
pub mod replica_table;
pub mod syncer;
