//! Selects the replica that a consumer should read from (KIP-392).
//!
//! A consumer sends the rack in which it runs. If the leader is in another rack, and a replica in the consumer's rack
//! is in sync and has what the consumer wants, the leader redirects the consumer to that replica. In Kafka, the
//! selector is a plug-in (`replica.selector.class`), and Kafka ships one that selects by rack. Klamm offers only the
//! two choices of [`ReplicaSelector`].

use crate::metadata::Broker;
use klamm_model::{BrokerId, Offset, Uptime};

pub use klamm_model::ReplicaSelector;

/// An in-sync follower that has what a consumer wants.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReadableReplica {
    /// The follower's broker.
    pub id: BrokerId,
    /// The end of its log, as last acknowledged.
    pub log_end: Offset,
    /// When it last had everything that its leader had.
    pub caught_up: Uptime,
}

/// The rack of a broker, for a consumer that connects to this listener. `None` if the consumer can't reach the broker:
/// it would return to the leader at once, and be redirected again.
pub fn reachable_rack<'a>(broker: &'a Broker, listener: &str) -> Option<&'a str> {
    let is_reachable = !broker.is_fenced() && broker.endpoint(listener).is_some();
    broker.rack.as_deref().filter(|_| is_reachable)
}

/// The replica in the consumer's rack with the most records; among equals, the one that most recently had everything.
/// `None` stands for the leader, which is preferred to all other replicas in its rack.
pub fn nearest<'a>(
    consumers_rack: &str,
    leader: BrokerId,
    followers: impl Iterator<Item = ReadableReplica>,
    rack_of: impl Fn(BrokerId) -> Option<&'a str>,
) -> Option<BrokerId> {
    let is_near = |id: BrokerId| !consumers_rack.is_empty() && rack_of(id) == Some(consumers_rack);
    if is_near(leader) {
        return None;
    }
    let near = followers.filter(|follower| is_near(follower.id));
    let best = near.max_by_key(|follower| (follower.log_end, follower.caught_up, follower.id));
    best.map(|follower| follower.id)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metadata::{BrokerEpoch, BrokerState, Endpoint};
    use klamm_model::Incarnation;

    fn follower(id: i32, log_end: i64, caught_up: i64) -> ReadableReplica {
        ReadableReplica {
            id: BrokerId(id),
            log_end: Offset(log_end),
            caught_up: Uptime(caught_up),
        }
    }

    /// Broker 1 leads in rack a; 2 and 3 are in b, 4 is in c, and 5 has no rack.
    fn chosen(rack: &str, followers: &[ReadableReplica]) -> Option<i32> {
        let rack_of = |id: BrokerId| match id.0 {
            1 => Some("a"),
            2 | 3 => Some("b"),
            4 => Some("c"),
            _ => None,
        };
        nearest(rack, BrokerId(1), followers.iter().copied(), rack_of).map(|id| id.0)
    }

    #[test]
    fn a_broker_that_a_consumer_cannot_reach_has_no_rack() {
        let broker = |listener: &str, state| Broker {
            id: BrokerId(1),
            incarnation: Incarnation(uuid::Uuid::from_u128(1)),
            epoch: BrokerEpoch(1),
            endpoints: vec![Endpoint {
                listener: listener.into(),
                host: "h".into(),
                port: 1,
            }],
            rack: Some("a".into()),
            state,
            metadata_version_max: None,
            slowness: None,
        };
        let rack = |listener, state| {
            let broker = broker(listener, state);
            reachable_rack(&broker, "kafka").map(str::to_owned)
        };
        assert_eq!(rack("kafka", BrokerState::Unfenced).as_deref(), Some("a"));
        assert_eq!(rack("native", BrokerState::Unfenced), None);
        assert_eq!(rack("kafka", BrokerState::Fenced), None);
    }

    #[test]
    fn a_consumer_reads_in_its_own_rack_or_from_the_leader() {
        let all = [
            follower(2, 10, 5),
            follower(3, 10, 4),
            follower(4, 9, 5),
            follower(5, 10, 5),
        ];
        assert_eq!(chosen("b", &all), Some(2));
        assert_eq!(chosen("c", &all), Some(4));
        assert_eq!(chosen("a", &[all[0], follower(1, 9, 9)]), None);
        assert_eq!(chosen("d", &all), None);
        assert_eq!(chosen("", &all), None);
        assert_eq!(chosen("b", &all[2..]), None);
    }

    #[test]
    fn of_several_the_one_with_most_is_chosen_then_the_one_that_was_behind_last() {
        assert_eq!(
            chosen("b", &[follower(2, 9, 9), follower(3, 10, 1)]),
            Some(3)
        );
        assert_eq!(
            chosen("b", &[follower(2, 10, 7), follower(3, 10, 6)]),
            Some(2)
        );
        assert_eq!(
            chosen("b", &[follower(2, 10, 7), follower(3, 10, 7)]),
            Some(3)
        );
    }
}
