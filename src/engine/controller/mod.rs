//! How the active controller fences and unfences brokers, depending on whether they are alive.
//!
//! A broker is alive as long as the link to it is up: it sends something there several times per session. If its
//! process has ended, it refuses connections, and is fenced at once. If it hangs or is cut off, it is silent, and is
//! fenced when its session has expired. The link measures that time: it goes down once nothing was received for a whole
//! session. A broker that is alive and registered is unfenced.
//!
//! A controller that has just become active waits a whole session before it fences a broker whose link isn't up, since
//! it may not have connected to it yet. If the link was up before and the broker is silent by now, the controller waits
//! a quarter of a session: perhaps its own node hung, and the links are about to come up again.

mod growth;
mod preferred_leaders;
mod recoveries;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use super::metadata::change::Change;
use super::metadata::fence_broker::unfinished;
use super::metadata::{Broker, BrokerState, CHANGES_PER_PROPOSAL_MAX, MetadataImage};
use klamm_model::{BrokerId, Incarnation, PartitionId, Uptime};

pub use growth::Growth;
pub use preferred_leaders::LeaderBalancer;
pub use recoveries::{Recoveries, SURVEYS_MAX};

/// A new controller waits for a session divided by this number if a broker was silent for a whole session.
const GRACE_OF_A_SESSION: i64 = 4;

/// A broker's liveness, as far as it is known.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Liveness {
    /// The link to it is up, and this is its incarnation.
    Alive(Incarnation),
    /// Its address refuses connections, or it has announced that it shuts down.
    Gone,
    /// Nothing was received from it for a whole session.
    Silent,
    /// There is no link to it, but it hasn't been silent for a whole session yet: the link was lost for another reason,
    /// or hasn't come up yet.
    Disconnected,
}

/// Which brokers are alive, as the active controller sees it.
#[derive(Debug)]
pub struct BrokerSessions {
    node: BrokerId,
    incarnation: Incarnation,
    session_ms: i64,
    /// Each broker's liveness, and when it last changed.
    brokers: BTreeMap<BrokerId, Session>,
    active_since: Uptime,
    /// Whether an earlier controller or a failure may have interrupted a change of several steps.
    may_be_unfinished: bool,
}

#[derive(Clone, Copy, Debug)]
struct Session {
    presence: Liveness,
    since: Uptime,
}

impl BrokerSessions {
    /// `node` is the controller's own broker, whose `incarnation` is always alive.
    pub fn new(
        node: BrokerId,
        incarnation: Incarnation,
        session_ms: i64,
        now: Uptime,
    ) -> BrokerSessions {
        BrokerSessions {
            node,
            incarnation,
            session_ms,
            brokers: BTreeMap::new(),
            active_since: now,
            may_be_unfinished: true,
        }
    }

    /// Records what is known about a broker now.
    pub fn observe(&mut self, broker: BrokerId, presence: Liveness, now: Uptime) {
        let session = self.brokers.entry(broker).or_insert(Session {
            presence,
            since: now,
        });
        if session.presence != presence {
            *session = Session {
                presence,
                since: now,
            };
        }
    }

    /// The brokers to fence and to unfence, given the current metadata.
    pub fn due(&mut self, image: &MetadataImage, now: Uptime) -> Vec<Change> {
        let change = |broker: &Broker| {
            let (id, epoch) = (broker.id, broker.epoch);
            match (self.verdict(broker, now)?, broker.state) {
                (Verdict::There, BrokerState::Fenced) => {
                    Some(Change::UnfenceBroker { broker: id, epoch })
                }
                (Verdict::Gone, BrokerState::Unfenced | BrokerState::ShuttingDown) => {
                    Some(Change::FenceBroker { broker: id, epoch })
                }
                _ => None,
            }
        };
        let changes = Vec::from_iter(image.brokers().filter_map(|broker| change(broker)));
        match changes.is_empty() && std::mem::take(&mut self.may_be_unfinished) {
            true => unfinished(image),
            false => changes,
        }
    }

    /// A change that was due has failed, perhaps after some of its steps.
    pub fn failed(&mut self) {
        self.may_be_unfinished = true;
    }

    /// When a broker will have been silent for long enough to be fenced, if nothing else happens.
    pub fn next_deadline(&self, image: &MetadataImage) -> Option<Uptime> {
        let waits = |broker: &&std::sync::Arc<Broker>| {
            broker.id != self.node && broker.state != BrokerState::Fenced
        };
        let deadlines =
            image
                .brokers()
                .filter(waits)
                .filter_map(|broker| match self.brokers.get(&broker.id) {
                    Some(session) => self.silent_until(session),
                    None => Some(self.unheard_until(self.active_since)),
                });
        deadlines.min()
    }

    fn verdict(&self, broker: &Broker, now: Uptime) -> Option<Verdict> {
        if broker.id == self.node {
            // Its registration fences the previous run, perhaps in several steps.
            return (broker.incarnation == self.incarnation).then_some(Verdict::There);
        }
        let gone_at = match self.brokers.get(&broker.id) {
            Some(session) => match session.presence {
                Liveness::Alive(incarnation) if incarnation == broker.incarnation => {
                    return Some(Verdict::There);
                }
                // Another run of the broker is up, and will register. The registered one has ended.
                Liveness::Alive(_) | Liveness::Gone => return Some(Verdict::Gone),
                Liveness::Silent | Liveness::Disconnected => self.silent_until(session)?,
            },
            None => self.unheard_until(self.active_since),
        };
        (now >= gone_at).then_some(Verdict::Gone)
    }

    /// When a broker whose link isn't up counts as gone.
    fn silent_until(&self, session: &Session) -> Option<Uptime> {
        match session.presence {
            Liveness::Silent => {
                let grace_ms = self.session_ms / GRACE_OF_A_SESSION;
                Some(session.since.max(self.active_since + grace_ms))
            }
            Liveness::Disconnected => Some(self.unheard_until(session.since)),
            Liveness::Alive(_) | Liveness::Gone => None,
        }
    }

    fn unheard_until(&self, since: Uptime) -> Uptime {
        since.max(self.active_since) + self.session_ms
    }
}

/// The change to make before one that fences a broker in several steps, so that the partitions in use come first.
pub fn urgent_part(
    change: &Change,
    image: &MetadataImage,
    busy: impl FnOnce() -> BTreeSet<PartitionId>,
) -> Option<Change> {
    let Change::FenceBroker { broker, epoch } = *change else {
        return None;
    };
    let is_large = image.replica_counts(broker).replicas > CHANGES_PER_PROPOSAL_MAX;
    is_large.then(|| Change::BeginFencing {
        broker,
        epoch,
        partitions: busy(),
    })
}

enum Verdict {
    There,
    Gone,
}
