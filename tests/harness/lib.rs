//! Code shared by the integration tests and benchmarks.
//!
//! | Module | Purpose |
//! |---|---|
//! | [`binary`] | finds the `klamm` binary |
//! | [`process`] | a broker's process: its log, signals, memory and open files |
//! | [`broker`] | a config and a data directory, and brokers that run on them at free ports |
//! | [`node`] | a broker that keeps its addresses when it restarts |
//! | [`cluster`] | three nodes or more |
//! | [`log_files`] | a data directory's logs, seen from outside |
//! | [`proxy`] | a proxy that cuts, delays, resets and corrupts connections |
//! | [`small_disks`] | disks that are full or fail |
//! | [`security`] | certificates, users and logins |
//! | [`http`] | a client of the HTTP listener |
//! | [`connect`] | manages connectors and their topics and files, and starts Java's worker |
//! | [`sql`] | runs `klamm sql` and its workers |
//! | [`wire`], [`requests`], [`batches`] | a client that sees every byte |
//! | [`raw_cluster`], [`raw_producer`] | that client for several nodes, and for transactions |
//! | [`transaction_log`] | a partition with transactions, as its markers and its leader describe it |
//! | [`shapes`] | logs that are compacted, trimmed or have transactions, for consumers to read |
//! | [`paced_writer`], `mixed_writers` | clients that write while something else happens |
//! | [`acknowledgements`] | when writes were acknowledged |
//! | [`history`] | compares what was written with what is read |
//! | [`rng`] | random numbers that a seed repeats |
//! | [`planted`] | the seeds with which simulators find planted faults |
//! | [`wait`] | waits for a condition, up to a limit |

pub mod acknowledgements;
pub mod batches;
pub mod binary;
pub mod broker;
pub mod cluster;
pub mod connect;
pub mod damage;
#[cfg(feature = "chaos")]
mod faults;
pub mod history;
pub mod http;
pub mod log_files;
#[cfg(feature = "librdkafka")]
pub mod mixed_writers;
pub mod network;
pub mod node;
pub mod paced_writer;
pub mod planted;
pub mod process;
pub mod proxy;
pub mod raw_cluster;
pub mod raw_producer;
pub mod requests;
pub mod rng;
pub mod security;
pub mod shapes;
pub mod small_disks;
pub mod sql;
pub mod transaction_log;
pub mod wait;
pub mod wire;

pub use broker::{Broker, ENCODINGS, Setup};
pub use cluster::{Cluster, EAGER_BALANCER, FINDS_SLOW_NODES, NODES};
pub use connect::Connect;
pub use node::Node;
pub use wait::{WAIT_MAX, Wait, eventually, eventually_async};

/// A number from the environment.
pub fn env_number(name: &str, default: u64) -> u64 {
    let text = std::env::var(name).ok();
    text.map_or(default, |text| {
        let number = text.parse();
        number.unwrap_or_else(|_| panic!("{name}={text} is not a number"))
    })
}
