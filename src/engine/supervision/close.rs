//! The broker's shutdown: every replica closes its log once. A replica that is already stopping because of a role
//! change isn't replaced, and one whose log is being opened closes it as soon as it is open.

use super::replica::{LocalReplica, Phase};
use super::{Effect, Supervision};

/// Whether the broker shuts down.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum End {
    NotYet,
    /// The logs are being closed.
    Closing,
    /// All logs are closed, and nothing happens any more.
    Closed,
}

impl Supervision {
    /// The broker shuts down: every replica closes its log, and no new one is started. [`Effect::AllClosed`] reports
    /// when that is done.
    pub fn close(&mut self) -> Vec<Effect> {
        if self.end != End::NotYet {
            return Vec::new();
        }
        self.end = End::Closing;
        let mut effects = Vec::new();
        for (id, replica) in &mut self.replicas {
            if let Phase::Running(_) = replica.phase {
                effects.push(replica.release(*id));
            }
        }
        self.and_next(effects)
    }

    /// [`Effect::AllClosed`], once nothing is left to close. Closed replicas are forgotten, and logs that are being deleted
    /// don't need to be closed.
    pub(super) fn all_closed(&mut self) -> Option<Effect> {
        let is_on_its_way = |replica: &LocalReplica| {
            matches!(
                replica.phase,
                Phase::Opening | Phase::FallingAsleep(_) | Phase::Releasing
            )
        };
        if self.replicas.values().any(is_on_its_way) {
            return None;
        }
        self.end = End::Closed;
        let is_deleted = |it: &LocalReplica| it.phase == Phase::CleaningUp && it.unwanted.is_some();
        let well = self.has_seen_metadata
            && self.replicas.values().all(is_deleted)
            && self.sleepers.values().all(|it| it.summary.is_some());
        Some(Effect::AllClosed { well })
    }
}
