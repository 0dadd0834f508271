//! Returns leadership to the preferred replicas, in steps.
//!
//! An election costs little in the metadata: about 150 bytes of their log, and a step is one write to it. It costs its
//! partition more: the leader closes its log, another node opens its own, and producers look for the new leader. All
//! partitions of a step are out of service together, for a time in proportion to their number: about a second for 1,000
//! partitions. So the size of a step is limited, and the next one follows when the nodes have had time for it.

use crate::metadata::MetadataImage;
use crate::metadata::change::{Change, Decided};
use crate::metadata::elect_leaders::{ElectionType, not_led_by_preferred};
use klamm_model::Uptime;

/// Limit for the elections of one step.
const STEP_LEN_MAX: usize = 250;
/// The time from one step to the next, as long as there is more to do.
const STEP_INTERVAL_MS: i64 = 500;
/// How often to check whether there is anything to do. Kafka's `leader.imbalance.check.interval.seconds` is 300; here a
/// check costs only a few milliseconds.
const LOOK_INTERVAL_MS: i64 = 15_000;

/// Decides when the active controller elects preferred leaders.
#[derive(Debug)]
pub struct LeaderBalancer {
    next: Uptime,
}

impl LeaderBalancer {
    /// The first step isn't due at once: brokers that return after the change of controller may still be on their way.
    pub fn new(now: Uptime) -> LeaderBalancer {
        LeaderBalancer {
            next: now + LOOK_INTERVAL_MS,
        }
    }

    /// The elections of the next step, if it is due. Report the result with [`Self::decided`].
    pub fn due(&mut self, image: &MetadataImage, now: Uptime) -> Option<Change> {
        if now < self.next {
            return None;
        }
        self.next = now + LOOK_INTERVAL_MS;
        let misled = not_led_by_preferred(image).take(STEP_LEN_MAX);
        let partitions: Vec<_> = misled.collect();
        (!partitions.is_empty()).then_some(Change::ElectLeaders {
            election: ElectionType::Preferred,
            partitions,
        })
    }

    /// Handles the result of a step. The next one follows soon if this one was full and has elected any leader.
    pub fn decided(&mut self, decided: &[Decided], now: Uptime) {
        let elects =
            |decided: &Decided| decided.as_ref().is_ok_and(|commands| !commands.is_empty());
        if decided.len() == STEP_LEN_MAX && decided.iter().any(elects) {
            self.next = now + STEP_INTERVAL_MS;
        }
    }

    /// When to call [`Self::due`] again.
    pub fn next_due(&self) -> Uptime {
        self.next
    }
}
