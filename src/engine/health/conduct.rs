//! What a node does about its own state.
//!
//! A node whose disk is slow learns late that it has lost its leaderships, and one whose disk hangs never does: it can't
//! store the metadata, and its threads may be blocked. Its clients would wait for their timeouts, so it disconnects them.

use super::{Reports, TICK_MS};
use crate::metadata::MetadataImage;
use klamm_model::BrokerId;

/// Times count in ticks, since a process that was paused has made no progress either.
const TICKS_PER_SECOND: u32 = (1_000 / TICK_MS) as u32;
const STUCK_TICKS: u32 = TICKS_PER_SECOND;
const BLOCKED_TICKS: u32 = 2 * TICKS_PER_SECOND;
const HANGING_TICKS: u32 = 10 * TICKS_PER_SECOND;
/// A peer whose probe takes this long may hang too.
const HANGING_PEER_MS: i64 = 5_000;

/// What a node has seen of its disk during one tick.
#[derive(Clone, Copy, Debug, Default)]
pub struct DiskSigns {
    /// A thread of the replicas hasn't answered since the previous tick.
    pub is_thread_blocked: bool,
    /// Logs wait for their syncs.
    pub has_pending_syncs: bool,
    /// A log's sync has ended.
    pub has_synced: bool,
    /// The probe of an earlier tick hasn't ended.
    pub is_probe_running: bool,
}

/// Whom a node talks to.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Presence {
    /// Clients and other nodes.
    #[default]
    Serving,
    /// It closes its clients' connections and refuses new ones, so that they ask other nodes for the leaders.
    TurningClientsAway,
    /// It also closes its links, so that it is fenced: its disk has hung for ten seconds.
    Withdrawn,
}

/// Decides a node's presence.
#[derive(Debug)]
pub struct Conduct {
    node: BrokerId,
    blocked_ticks: u32,
    unsynced_ticks: u32,
    hanging_ticks: u32,
    /// The version of the latest metadata that a peer has reported, if this node is slow in them.
    slow_in_version: Option<u64>,
    latest_version: u64,
    was_slow: bool,
    presence: Presence,
}

impl Conduct {
    /// The node begins as [`Presence::Serving`].
    pub fn new(node: BrokerId) -> Conduct {
        Conduct {
            node,
            blocked_ticks: 0,
            unsynced_ticks: 0,
            hanging_ticks: 0,
            slow_in_version: None,
            latest_version: 0,
            was_slow: false,
            presence: Presence::Serving,
        }
    }

    /// The latest decision.
    pub fn presence(&self) -> Presence {
        self.presence
    }

    /// Takes the signs of one tick. Returns whether the node is stuck, for its report.
    pub fn observe_disk(&mut self, signs: DiskSigns) -> bool {
        let count = |ticks: &mut u32, holds| *ticks = if holds { *ticks + 1 } else { 0 };
        count(&mut self.blocked_ticks, signs.is_thread_blocked);
        let is_idle = !signs.has_synced;
        count(&mut self.unsynced_ticks, signs.has_pending_syncs && is_idle);
        count(&mut self.hanging_ticks, signs.is_probe_running && is_idle);
        self.blocked_ticks > 0 || self.unsynced_ticks.max(self.hanging_ticks) >= STUCK_TICKS
    }

    /// Takes the reports of one tick, and returns the node's presence until the next one.
    pub fn decide(&mut self, reports: &Reports, image: &MetadataImage) -> Presence {
        for report in reports.values() {
            if report.metadata_version > self.latest_version {
                self.latest_version = report.metadata_version;
                let is_slow = report.slow_nodes.contains(&self.node);
                self.slow_in_version = is_slow.then_some(report.metadata_version);
            }
        }
        let is_slow = image.is_slow(self.node);
        let was_slow = std::mem::replace(&mut self.was_slow, is_slow);
        let keeps_clients_waiting = match is_slow {
            true => !was_slow || self.blocked_ticks >= BLOCKED_TICKS,
            false => self.slow_in_version > Some(image.version()),
        };
        let peers = reports.iter().filter(|(node, _)| **node != self.node);
        let longest_probe_ms = peers.map(|(_, report)| report.probe_ms.unwrap_or(0)).max();
        let hangs_alone = self.presence == Presence::Withdrawn
            || longest_probe_ms.is_some_and(|probe_ms| probe_ms < HANGING_PEER_MS);
        self.presence = if self.hanging_ticks >= HANGING_TICKS && hangs_alone {
            Presence::Withdrawn
        } else if keeps_clients_waiting {
            Presence::TurningClientsAway
        } else {
            Presence::Serving
        };
        self.presence
    }
}
