//! What a judge remembers of one run of a node.

use super::Cause;
use super::evidence::Evidence;
use super::workload::Workload;
use crate::metadata::{Broker, BrokerEpoch};
use klamm_model::Uptime;

/// A slow node returns after it has been well for this long.
const PROBATION_MS_MIN: i64 = 10_000;
/// Each relapse doubles that time up to this limit. A node that has stayed well for as long starts with the shortest again.
const PROBATION_MS_MAX: i64 = 600_000;
/// Suspicion that no records renew or refute fades by a point in this time.
const FADING_MS: i64 = 5_000;
/// A backlog makes a busy node late without any other sign, but it moves from node to node. So lateness without a cause
/// convicts a node only after all others have been quick for this long.
const UNEXPLAINED_MS: i64 = 30_000;

/// Rises by two points with each bad tick, and falls by one with each good tick. So two bad seconds in a row convict a
/// node, and so does a fault that comes and goes but lasts more than a third of the time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Suspicion(u8);

impl Suspicion {
    /// More than a single bad tick.
    const RAISED: Suspicion = Suspicion(4);
    /// The most that a heavy load lets a node get. A healthy node's short stalls stay below it.
    const EXCUSED: Suspicion = Suspicion(10);
    const PROVEN: Suspicion = Suspicion(20);
    const MAX: Suspicion = Suspicion(30);

    fn after(self, is_bad: bool) -> Suspicion {
        match is_bad {
            true => Suspicion(self.0 + 2),
            false => Suspicion(self.0.saturating_sub(1)),
        }
    }
}

/// A node's state in the metadata, with the times that a judge has seen.
#[derive(Clone, Copy, Debug)]
enum Standing {
    Trusted,
    Slow { well_since: Uptime },
    Returned { at: Uptime },
}

#[derive(Debug)]
pub(super) struct Record {
    pub epoch: BrokerEpoch,
    /// The latest cause that was found while it was suspected.
    pub cause: Cause,
    lateness: Suspicion,
    lateness_changed: Uptime,
    /// Since when it has been suspected, and all other replicas have been quick.
    late_alone_since: Uptime,
    vitals: Suspicion,
    workload: Workload,
    standing: Standing,
    probation_ms: i64,
}

impl Record {
    pub fn new(epoch: BrokerEpoch, now: Uptime) -> Record {
        Record {
            epoch,
            cause: Cause::Unknown,
            lateness: Suspicion::default(),
            lateness_changed: now,
            late_alone_since: now,
            vitals: Suspicion::default(),
            workload: Workload::default(),
            standing: Standing::Trusted,
            probation_ms: PROBATION_MS_MIN,
        }
    }

    /// Weighs the reports of one tick. `is_calm` tells whether all replicas in the cluster are quick.
    pub fn weigh(&mut self, broker: &Broker, evidence: &Evidence<'_>, is_calm: bool, now: Uptime) {
        let report = evidence.reports.get(&broker.id);
        let written_bytes = report.map(|report| report.written_bytes);
        self.workload.observe(written_bytes, is_calm, now);
        if evidence.image.is_active(broker.id) {
            self.update_suspicion(broker, evidence, now);
        }
        let is_well = evidence.image.is_active(broker.id) && self.suspicion() < Suspicion::EXCUSED;
        self.standing = match (self.standing, broker.slowness) {
            (Standing::Slow { .. }, Some(_)) if is_well => self.standing,
            (Standing::Slow { .. }, None) => Standing::Returned { at: now },
            (Standing::Returned { at }, Some(_)) => {
                self.probation_ms = match now - at < PROBATION_MS_MAX {
                    true => PROBATION_MS_MAX.min(2 * self.probation_ms),
                    false => PROBATION_MS_MIN,
                };
                Standing::Slow { well_since: now }
            }
            (_, Some(_)) => Standing::Slow { well_since: now },
            (standing, None) => standing,
        };
    }

    fn update_suspicion(&mut self, broker: &Broker, evidence: &Evidence<'_>, now: Uptime) {
        let is_slow = broker.slowness.is_some();
        let fades = is_slow || now - self.lateness_changed >= FADING_MS;
        if !self.is_suspected() || evidence.is_another_late(broker.id) {
            self.late_alone_since = now;
        }
        let cause = evidence.cause(broker.id);
        let may_be_backlog =
            cause == Cause::Unknown && !is_slow && now - self.late_alone_since < UNEXPLAINED_MS;
        if let Some(is_late) = evidence.is_late(broker.id).or(fades.then_some(false)) {
            let limit = match may_be_backlog {
                true => self.lateness.after(false).max(Suspicion::EXCUSED),
                false => Suspicion::MAX,
            };
            (self.lateness, self.lateness_changed) = (self.lateness.after(is_late).min(limit), now);
        }
        self.vitals = self.vitals.after(evidence.has_bad_vitals(broker.id));
        let limit = match self.workload.is_heavy() && !is_slow {
            true => Suspicion::EXCUSED,
            false => Suspicion::MAX,
        };
        (self.lateness, self.vitals) = (self.lateness.min(limit), self.vitals.min(limit));
        self.cause = match (cause, self.cause) {
            _ if self.suspicion() == Suspicion::default() => Cause::Unknown,
            // A starved process also answers late between its pauses.
            (Cause::Unknown, known) | (Cause::Network, known @ Cause::Cpu) => known,
            (found, _) => found,
        };
    }

    pub fn suspicion(&self) -> Suspicion {
        self.lateness.max(self.vitals)
    }

    pub fn is_suspected(&self) -> bool {
        self.suspicion() >= Suspicion::RAISED
    }

    /// Whether only another second of this would convict it.
    pub fn is_accused(&self) -> bool {
        self.suspicion() > Suspicion::EXCUSED
    }

    pub fn is_convicted(&self) -> bool {
        self.suspicion() >= Suspicion::PROVEN
    }

    /// Bad vitals make a node accuse its followers, so they are the stronger evidence.
    pub fn urgency(&self) -> (bool, Suspicion) {
        (self.vitals >= Suspicion::PROVEN, self.suspicion())
    }

    /// For how long a slow node has been well.
    pub fn well_for_ms(&self, now: Uptime) -> i64 {
        match self.standing {
            Standing::Slow { well_since } => now - well_since,
            Standing::Trusted | Standing::Returned { .. } => 0,
        }
    }

    pub fn has_passed_probation(&self, now: Uptime) -> bool {
        self.well_for_ms(now) >= self.probation_ms && !self.is_suspected()
    }
}
