//! What becomes of a replica whose log is damaged (ADR 0055).
//!
//! The log is examined ([`Effect::Examine`]) while its replica continues with the intact part. A repair takes effect when
//! the log is opened again. It is given up only after an examination has found another replica that is whole.

use std::time::Duration;

use super::replica::Phase;
use super::sleep::Reason;
use super::{Effect, LastUser, Role, Supervision};
use klamm_model::PartitionId;

/// The outcome of [`Effect::Examine`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// Nothing is wrong with its files.
    Intact,
    /// Opening it again will repair some or all of the damage.
    Repairable,
    /// It can't be repaired, but a replica that has all committed records has just read them without an error.
    Replaceable,
    /// Neither, for now. It may have the only copy of some records.
    Needed,
}

impl Supervision {
    /// Damage was found in the log's files. The report has to be repeated until the log is examined, since a replica that
    /// sleeps only wakes up.
    pub fn damaged(&mut self, id: PartitionId) -> Vec<Effect> {
        self.wake_for(id, Reason::Maintenance);
        let restarts = self.replicas.get(&id).map(|it| it.restarts);
        let examine = restarts.and_then(|restarts| self.corrupt(id, restarts));
        self.and_next(Vec::from_iter(examine))
    }

    /// Whether the log has files, but is too damaged to be opened.
    pub fn awaits_repair(&self, id: PartitionId) -> bool {
        let replica = self.replicas.get(&id);
        replica.is_some_and(|it| it.phase == Phase::Lost && !it.is_missing)
    }

    /// The log was examined. If it has been opened again since, the verdict doesn't count.
    pub fn examined(&mut self, id: PartitionId, verdict: Verdict) -> Vec<Effect> {
        let is_awaited = self.corrupt_log(id).is_some();
        let Some(replica) = self.replicas.get_mut(&id).filter(|_| is_awaited) else {
            return Vec::new();
        };
        let (is_open, after) = (replica.phase != Phase::Lost, Duration::ZERO);
        replica.is_replaceable = verdict == Verdict::Replaceable;
        let effect = match verdict {
            Verdict::Needed => {
                let step_down = replica.step_down(id).filter(|_| !is_open);
                return step_down
                    .into_iter()
                    .chain([Effect::Examine { id }])
                    .collect();
            }
            Verdict::Intact if is_open => {
                replica.is_corrupt = false;
                return Vec::new();
            }
            Verdict::Replaceable if !replica.may_begin_empty() => Effect::GiveUpLog { id, after },
            _ if is_open => {
                replica.needs_epoch = replica.phase == Phase::Running(Role::Leader);
                replica.release(id)
            }
            _ => replica.open_or_replace(id, LastUser::LastRun),
        };
        vec![effect]
    }
}
