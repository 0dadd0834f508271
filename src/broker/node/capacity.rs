//! The limits that follow from the machine, unless the config sets them.

use klamm_config::{Config, DirectIo, Listeners};
use klamm_engine::metadata::MetadataLimits;
use klamm_platform::{descriptors, platform};

/// A sleeping replica takes about an eighth of this. The rest is for those that are awake, and for everything else.
const MEMORY_BYTES_PER_PARTITION: u64 = 16 << 10;
/// Also the limit where the system doesn't tell how much memory there is.
const PARTITIONS_MAX_AT_LEAST: usize = 4_000;
/// A replica that is awake takes tens of kilobytes, and has timers.
const OPEN_LOGS_MAX: u64 = 50_000;
/// Requests and responses each get this part of the memory, within the following limits.
const BUDGET_DIVISOR: u64 = 8;
const BUDGET_BYTES_MIN: u64 = 8 << 20;
const REQUEST_BYTES_MAX: u64 = 256 << 20;
/// Lower, since the page cache serves consumers just as well.
const RESPONSE_BYTES_MAX: u64 = 64 << 20;
const TAIL_CACHE_BYTES_MAX: u64 = 128 << 20;

/// The most partitions in the cluster. A node may get a replica of each.
pub fn partitions_max(config: &Config) -> usize {
    if config.topics.partitions_max > 0 {
        return config.topics.partitions_max;
    }
    let fitting = platform().memory_bytes().unwrap_or(0) / MEMORY_BYTES_PER_PARTITION;
    let largest = MetadataLimits::default().partitions_per_cluster_max;
    (usize::try_from(fitting).unwrap_or(largest)).clamp(PARTITIONS_MAX_AT_LEAST, largest)
}

/// The most logs that are open. Each needs a file descriptor, or two for direct writes.
pub fn open_logs_max(config: &Config) -> usize {
    if config.log.open_logs_max > 0 {
        return config.log.open_logs_max;
    }
    let per_log = if config.log.direct_io == DirectIo::Always {
        2
    } else {
        1
    };
    (descriptors::for_active_segments() / per_log).min(OPEN_LOGS_MAX) as usize
}

/// The memory for unanswered requests. It has room for all those of one connection.
pub fn request_bytes_max(listeners: &Listeners) -> usize {
    if listeners.queued_max_request_bytes > 0 {
        return listeners.queued_max_request_bytes;
    }
    let all = listeners.for_clients().map(|(_, it)| it);
    let in_flight = all
        .chain([&listeners.native])
        .map(|it| it.in_flight_bytes_max);
    in_flight.fold(
        budget(platform().memory_bytes(), REQUEST_BYTES_MAX),
        usize::max,
    )
}

/// The memory for unsent responses.
pub fn response_bytes_max(listeners: &Listeners) -> usize {
    match listeners.queued_max_response_bytes {
        0 => budget(platform().memory_bytes(), RESPONSE_BYTES_MAX),
        configured => configured,
    }
}

/// The memory for the latest records of the logs that write directly.
pub fn tail_cache_bytes(config: &Config) -> usize {
    match config.log.tail_cache_bytes {
        0 => budget(platform().memory_bytes(), TAIL_CACHE_BYTES_MAX),
        configured => configured,
    }
}

fn budget(memory_bytes: Option<u64>, bytes_max: u64) -> usize {
    (memory_bytes.unwrap_or(u64::MAX) / BUDGET_DIVISOR).clamp(BUDGET_BYTES_MIN, bytes_max) as usize
}
