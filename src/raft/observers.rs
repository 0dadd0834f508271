//! A voter's view of the observers, based on their requests.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use async_raft::NodeId;
use tokio::time::Instant;

use klamm_model::{DirectoryId, lock};

/// An observer that was silent for longer follows another voter, or is gone. Kafka's value.
const SESSION: Duration = Duration::from_secs(300);

#[derive(Clone, Copy, Debug)]
pub(super) struct Observer {
    /// Identifies its copy of the metadata.
    pub directory: DirectoryId,
    /// The last entry that it has.
    pub last: u64,
    /// Its latest request.
    pub last_contact: Instant,
    /// Its latest request while it had all committed entries.
    pub caught_up: Option<Instant>,
}

#[derive(Debug, Default)]
pub(super) struct Observers {
    known: Mutex<BTreeMap<NodeId, Observer>>,
}

impl Observers {
    /// Records a request of a node that has the entries up to `last`, while `committed` is the last
    /// committed one.
    pub fn record_request(
        &self,
        node: NodeId,
        directory: DirectoryId,
        last: u64,
        committed: u64,
        now: Instant,
    ) {
        let mut known = lock(&self.known);
        known.retain(|_, observer| is_recent(observer, now));
        let before = known.get(&node).and_then(|observer| observer.caught_up);
        let caught_up = (last >= committed).then_some(now).or(before);
        let observer = Observer {
            directory,
            last,
            last_contact: now,
            caught_up,
        };
        known.insert(node, observer);
    }

    /// The observers that have sent a request recently, by id.
    pub fn recent(&self, now: Instant) -> Vec<(NodeId, Observer)> {
        let known = lock(&self.known);
        let recent = known
            .iter()
            .filter(|(_, observer)| is_recent(observer, now));
        recent.map(|(node, observer)| (*node, *observer)).collect()
    }
}

fn is_recent(observer: &Observer, now: Instant) -> bool {
    now.saturating_duration_since(observer.last_contact) < SESSION
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_observer_is_known_until_its_session_expires() {
        let observers = Observers::default();
        let copy = DirectoryId::random();
        let begin = Instant::now();
        observers.record_request(4, copy, 5, 9, begin);
        let known = observers.recent(begin);
        assert_eq!((known[0].0, known[0].1.last), (4, 5));
        assert_eq!(
            (known[0].1.last_contact, known[0].1.caught_up),
            (begin, None)
        );
        observers.record_request(4, copy, 9, 9, begin);
        let later = begin + SESSION / 2;
        observers.record_request(4, copy, 9, 12, later);
        observers.record_request(5, copy, 12, 12, later);
        assert_eq!(observers.recent(later)[0].1.caught_up, Some(begin));
        let late = later + SESSION;
        assert!(observers.recent(late).is_empty());
        observers.record_request(5, copy, 12, 12, late);
        assert_eq!(observers.recent(late).len(), 1);
    }
}
