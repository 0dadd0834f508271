//! [`Events`]: the elections and failures that a node has noticed.

use std::collections::VecDeque;

use klamm_actors::status::{Registry, failures};
use klamm_engine::metadata::MetadataImage;
use klamm_model::{BrokerId, Timestamp, cut_message, plural};
use klamm_protocol::describe_history::Event;

const EVENTS_MAX: usize = 200;
/// The failures of one sample that get events of their own.
const FAILURES_AT_ONCE_MAX: usize = 10;

/// The most recent ones.
#[derive(Default)]
pub struct Events {
    events: VecDeque<Event>,
    controller: Option<BrokerId>,
    failures: u64,
}

impl Events {
    /// Notes the nodes that have come or gone between two images, and the partitions that have other leaders.
    pub fn compare(&mut self, before: &MetadataImage, after: &MetadataImage, time: Timestamp) {
        for broker in after.brokers() {
            let (id, earlier) = (broker.id, before.broker(broker.id));
            let has_restarted = earlier.is_some_and(|it| it.incarnation != broker.incarnation);
            match (before.is_active(id), after.is_active(id)) {
                (true, false) => self.add(time, "node_down", format!("Node {id} is down.")),
                (false, true) => self.add(time, "node_up", format!("Node {id} is up.")),
                (true, true) if has_restarted => {
                    self.add(time, "node_up", format!("Node {id} has restarted."))
                }
                _ => {}
            }
            match (before.is_slow(id), broker.slowness) {
                (false, Some(cause)) => {
                    self.add(time, "node_down", format!("Node {id} is slow: {cause}."))
                }
                (true, None) => self.add(time, "node_up", format!("Node {id} is no longer slow.")),
                _ => {}
            }
        }
        let (mut moved, mut lost) = (0, 0);
        for topic in after.topics_changed_since(before) {
            for (number, partition) in topic.changed_partitions() {
                let earlier = topic.before.and_then(|it| it.partition(number));
                if earlier.is_some_and(|it| it.leader != partition.leader) {
                    *(if partition.leader == BrokerId::NONE {
                        &mut lost
                    } else {
                        &mut moved
                    }) += 1;
                }
            }
        }
        for (count, what) in [(moved, "New leaders"), (lost, "No leader")] {
            if count > 0 {
                self.add(
                    time,
                    "leaders",
                    format!("{what} for {}.", plural(count, "partition")),
                );
            }
        }
    }

    /// Notes a change of the active controller. There is none during an election.
    pub fn note_controller(&mut self, active: BrokerId, time: Timestamp) {
        if active != BrokerId::NONE
            && self
                .controller
                .replace(active)
                .is_some_and(|it| it != active)
        {
            self.add(
                time,
                "controller",
                format!("Node {active} is the new controller."),
            );
        }
    }

    /// Notes the actors that have failed since the last call.
    pub fn note_failures(&mut self, registry: &Registry) {
        let new = std::mem::replace(&mut self.failures, failures()) + 1..=self.failures;
        if new.is_empty() {
            return;
        }
        let actors = registry.unsorted().into_iter();
        let failed = actors.filter_map(|it| Some((it.last_failure()?, it)));
        let failed = failed.filter(|(failure, _)| new.contains(&failure.number));
        for (failure, actor) in failed.take(FAILURES_AT_ONCE_MAX) {
            let (kind, reason) = (
                actor.kind().name().replace('_', " "),
                cut_message(&failure.reason),
            );
            self.add(
                failure.time,
                "failure",
                format!("The {kind} {} has failed: {reason}", actor.name()),
            );
        }
    }

    pub(super) fn since(&self, time: Timestamp) -> Vec<Event> {
        self.events
            .iter()
            .filter(|it| it.time >= time)
            .cloned()
            .collect()
    }

    fn add(&mut self, time: Timestamp, kind: &str, text: String) {
        if self.events.len() == EVENTS_MAX {
            self.events.pop_front();
        }
        let kind = kind.to_owned();
        self.events.push_back(Event { time, kind, text });
    }
}
