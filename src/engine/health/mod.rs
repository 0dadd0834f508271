//! Finds a node that is much slower than its peers, and tells when it is well again (ADR 0029).
//!
//! Five times a second, each node sends the others a [`Report`] of what it has measured. Each node has a [`Judge`] that
//! weighs all reports, so a new controller needn't start over. Only the active controller carries out the verdicts.
//!
//! | Evidence | Finds |
//! |---|---|
//! | how long each replica takes to store the same records, timed by their leader | a slow disk, link or CPU of a follower, and a slow disk of the leader |
//! | round trips on the control links | a slow or lossy link, or a starved CPU, also of a node that only leads |
//! | a small write and sync, while a node's threads or syncs are stuck | a disk that blocks a leader, so that it times nothing |
//!
//! | File | Contents |
//! |---|---|
//! | `evidence` | what the reports of one tick say about a node |
//! | `links` | what the judge remembers of the round trips, to find lost packets |
//! | `record` | what the judge remembers of a node: suspicion, probation |
//! | `workload` | tells a busy node from a slow one |
//! | `judge` | the verdicts |
//! | `conduct` | what a node does about its own state |

mod conduct;
mod evidence;
mod judge;
mod links;
mod record;
#[cfg(test)]
mod tests;
mod workload;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::AddAssign;

use serde::{Deserialize, Serialize};

use klamm_model::BrokerId;

pub use conduct::{Conduct, DiskSigns, Presence};
pub use judge::Judge;

/// The time between two reports of a node.
pub const TICK_MS: i64 = 200;
/// A node is much slower than its peers if it takes this many times as long.
const FACTOR: i64 = 3;

/// The shortest delay that can make a node slow: `cluster.slow_node_ms`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Threshold(pub i64);

impl Threshold {
    /// No node is ever slow.
    pub const OFF: Threshold = Threshold(i64::MAX);

    /// Whether a delay is long enough to matter.
    pub fn is_reached_by(self, delay_ms: i64) -> bool {
        delay_ms >= self.0
    }

    /// Whether a delay matters, and is much longer than that of the slowest peer.
    pub fn is_much_slower(self, delay_ms: i64, peers_ms: i64) -> bool {
        self.is_reached_by(delay_ms) && delay_ms / FACTOR >= peers_ms
    }
}

/// Why a node is slow.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Cause {
    /// Its syncs take long, or don't end.
    Disk,
    /// Its threads wake up late.
    Cpu,
    /// Its answers take long to arrive.
    Network,
    /// It stores records late, and nothing shows why. Also stands for the causes of later releases.
    #[default]
    #[serde(other)]
    Unknown,
}

impl Cause {
    /// In lower case, for a metric's label.
    pub fn name(self) -> &'static str {
        match self {
            Cause::Disk => "disk",
            Cause::Cpu => "cpu",
            Cause::Network => "network",
            Cause::Unknown => "unknown",
        }
    }
}

impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Cause::Disk => "its disk hangs, or syncs much more slowly than those of its peers",
            Cause::Cpu => "its process gets too little CPU time",
            Cause::Network => "its network delays or loses packets",
            Cause::Unknown => "it stores records much later than the other replicas",
        })
    }
}

/// How long records have waited for one node's replicas. A wait counts in records times milliseconds, so that busy
/// partitions weigh more than idle ones.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Waits {
    /// All waits, including the quick ones.
    pub total: u64,
    /// The replica was much slower than all others.
    pub late: u64,
    /// A follower was much slower than its leader, and there was no other follower to compare it with. That alone proves
    /// nothing, since the leader's records don't cross the network.
    pub unmatched: u64,
    /// The replica was slow, but so was another one.
    pub shared: u64,
    /// The longest time that the replica took.
    pub longest_ms: i64,
}

impl AddAssign for Waits {
    fn add_assign(&mut self, other: Waits) {
        self.total += other.total;
        self.late += other.late;
        self.unmatched += other.unmatched;
        self.shared += other.shared;
        self.longest_ms = self.longest_ms.max(other.longest_ms);
    }
}

/// What a node has measured since its previous report.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Report {
    /// In the partitions that the node leads, by replica.
    pub waits: BTreeMap<BrokerId, Waits>,
    /// How long each peer took to answer, or has been silent since it was asked.
    pub round_trips_ms: BTreeMap<BrokerId, i64>,
    /// How long a small write and its sync took, or have been running. Only measured while some node seems slow.
    pub probe_ms: Option<i64>,
    /// Whether a thread of the replicas is blocked, or no sync has ended for a while.
    pub is_stuck: bool,
    /// How late an otherwise idle thread woke up.
    pub pause_ms: i64,
    /// All that the node's process has written to its disk.
    pub written_bytes: u64,
    /// The version of the node's metadata. A node whose disk hangs can't store newer ones, and learns of its verdict here.
    pub metadata_version: u64,
    /// The slow nodes according to those metadata.
    pub slow_nodes: BTreeSet<BrokerId>,
}

/// The reports that have arrived during one tick, by sender, and the receiver's own.
pub type Reports = BTreeMap<BrokerId, Report>;
