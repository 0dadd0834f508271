//! The first read and the first write of a topic by a principal, in each hour of the clock.

use std::cell::RefCell;
use std::collections::HashSet;

use serde_json::json;

use super::Shared;
use super::event::Event;
use super::queue::Class;
use crate::Security;
use klamm_model::{Caller, Operation, Principal, Timestamp, TopicId, lock};

const HOUR_MS: i64 = 60 * 60 * 1000;
/// The most accesses that a node remembers in an hour. Further ones are lost.
pub(super) const ACCESSES_MAX: usize = 100_000;
/// The most topics that a connection remembers for each operation. For others it asks the node each time.
const SEEN_TOPICS_MAX: usize = 1_000;

/// The accesses that this node has recorded in the current hour.
#[derive(Default)]
pub(super) struct Accesses {
    hour: i64,
    recorded: HashSet<(Principal, Operation, TopicId)>,
}

/// The accesses of one caller on one connection in the current hour, so that its requests needn't take the node's lock.
#[derive(Default)]
pub(crate) struct SeenTopics(RefCell<Seen>);

#[derive(Default)]
struct Seen {
    hour: i64,
    /// Written and read topics.
    topics: [HashSet<TopicId>; 2],
}

impl SeenTopics {
    /// Returns whether the access is new.
    pub(super) fn add(&self, hour: i64, operation: Operation, topic: TopicId) -> bool {
        let mut seen = self.0.borrow_mut();
        if seen.hour != hour {
            (seen.hour, seen.topics) = (hour, Default::default());
        }
        let topics = &mut seen.topics[usize::from(operation == Operation::Read)];
        match topics.len() < SEEN_TOPICS_MAX {
            true => topics.insert(topic),
            false => !topics.contains(&topic),
        }
    }

    /// Records the access, unless the caller is a node or has already made it in this hour.
    pub fn record(&self, security: &Security, caller: &Caller, operation: Operation, name: &str) {
        let id = security.images.borrow().topic_by_name(name).map(|it| it.id);
        let id = id.filter(|_| !caller.principal.is_node());
        let (Some(shared), Some(id)) = (&security.audit.0, id) else {
            return;
        };
        let hour = Timestamp::now().0 / HOUR_MS;
        if self.add(hour, operation, id) {
            shared.access(hour, caller, operation, (id, name));
        }
    }
}

impl Shared {
    pub(super) fn access(
        &self,
        hour: i64,
        caller: &Caller,
        operation: Operation,
        (id, name): (TopicId, &str),
    ) {
        let mut accesses = lock(&self.accesses);
        // Another thread may have read the clock just before the hour has ended.
        if ![hour, hour + 1].contains(&accesses.hour) {
            accesses.hour = hour;
            accesses.recorded.clear();
        }
        let key = (caller.principal.clone(), operation, id);
        if accesses.recorded.contains(&key) {
            return;
        }
        if accesses.recorded.len() >= ACCESSES_MAX {
            return self.state().queue.lose(Class::Accesses, 1);
        }
        accesses.recorded.insert(key);
        drop(accesses);
        let event = Event {
            details: json!({ "topic": name }),
            ..Event::of(caller, operation.name())
        };
        self.record(Class::Accesses, event);
    }
}
