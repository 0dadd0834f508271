//! The limits that follow from the machine, unless the config sets them.

use rustix::process::{getrlimit, Resource};

use klamm_config::Config;
use klamm_engine::metadata::MetadataLimits;
use klamm_platform::platform;

/// A sleeping replica takes about an eighth of this. The rest is for those that are awake, and for everything else.
const MEMORY_BYTES_PER_PARTITION: u64 = 16 << 10;
/// Also the limit where the system doesn't tell how much memory there is.
const PARTITIONS_MAX_AT_LEAST: usize = 4_000;
/// A replica that is awake takes tens of kilobytes, and has timers.
const OPEN_LOGS_MAX: u64 = 50_000;

/// The most partitions in the cluster. A node may get a replica of each.
pub fn partitions_max(config: &Config) -> usize {
    if config.topics.partitions_max > 0 {
        return config.topics.partitions_max;
    }
    let fitting = platform().memory_bytes().unwrap_or(0) / MEMORY_BYTES_PER_PARTITION;
    let largest = MetadataLimits::default().partitions_per_cluster_max;
    (usize::try_from(fitting).unwrap_or(largest)).clamp(PARTITIONS_MAX_AT_LEAST, largest)
}

/// The most logs that are open. Each needs a file descriptor, and half of those are left to connections and readers.
pub fn open_logs_max(config: &Config) -> usize {
    if config.log.open_logs_max > 0 {
        return config.log.open_logs_max;
    }
    let descriptors = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
    (descriptors / 2).min(OPEN_LOGS_MAX) as usize
}
