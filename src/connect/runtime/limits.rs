//! The limits of connectors. With them, the records of one change fit into one batch.

/// The most connectors in a cluster.
pub const CONNECTORS_MAX: usize = 1_000;
/// The most tasks in a cluster. Each task is a thread, and one node may have to run them all.
pub const TASKS_MAX: usize = 1_000;
pub const TASKS_PER_CONNECTOR_MAX: usize = 128;
pub const NAME_BYTES_MAX: usize = 200;
/// The largest config, measured as JSON.
pub const CONFIG_BYTES_MAX: usize = 128 << 10;
pub const CONFIG_KEYS_MAX: usize = 1_000;
/// The most transforms and predicates of a connector, together.
pub const TRANSFORMS_MAX: usize = 100;
/// A longer cause of a failure is cut off in the status.
pub const TRACE_BYTES_MAX: usize = 2 << 10;
/// The most topics that are listed for a connector. It may use more.
pub const TOPICS_MAX: usize = 2_000;
/// The total size of the keys and values in one append to the state topic.
pub const APPEND_BYTES_MAX: usize = 900 << 10;
