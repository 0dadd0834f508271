//! Plans the placement of replicas on brokers, with as few moves as possible.
//!
//! A replica stays on its broker if that is allowed. One that has to move goes to a broker in a rack
//! without another replica of the partition; among those, to the one with the fewest replicas of the
//! topic, then the fewest replicas overall. Preferred leaders are balanced by the same counts.
//!
//! These are pure functions: [`current`](crate::reassignment::current) reads their input from a cluster.

use std::collections::BTreeMap;
use std::fmt;

use klamm_model::{BrokerId, Collect};
use serde::{Deserialize, Serialize};

use crate::AdminError;

/// A partition and the brokers of its replicas.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Placement {
    /// The partition's topic.
    pub topic: String,
    /// The partition's number.
    pub partition: i32,
    /// The preferred leader comes first.
    pub replicas: Vec<BrokerId>,
}

impl Placement {
    /// Topic and partition.
    pub fn key(&self) -> (String, i32) {
        (self.topic.clone(), self.partition)
    }
}

impl fmt::Display for Placement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.topic, self.partition)
    }
}

/// The brokers that may get replicas, with their racks.
pub type Brokers = BTreeMap<BrokerId, Option<String>>;

/// Numbers of replicas, or of preferred leaders, on each broker: overall and by topic.
#[derive(Default)]
struct Counts {
    all: BTreeMap<BrokerId, usize>,
    of_topic: BTreeMap<(String, BrokerId), usize>,
}

impl Counts {
    fn add(&mut self, topic: &str, broker: BrokerId) {
        *self.all.entry(broker).or_default() += 1;
        *self.of_topic.entry((topic.to_owned(), broker)).or_default() += 1;
    }

    fn remove(&mut self, topic: &str, broker: BrokerId) {
        let all = self.all.entry(broker).or_default();
        *all = all.saturating_sub(1);
        let of_topic = self.of_topic.entry((topic.to_owned(), broker)).or_default();
        *of_topic = of_topic.saturating_sub(1);
    }

    /// The counts of the topic and overall.
    fn of(&self, topic: &str, broker: BrokerId) -> (usize, usize) {
        let of_topic = self.of_topic.get(&(topic.to_owned(), broker));
        let all = self.all.get(&broker);
        (of_topic.copied().unwrap_or(0), all.copied().unwrap_or(0))
    }
}

/// Moves replicas so that only these brokers have any. Fails if a partition has more replicas than there are brokers.
pub fn restrict(placed: &[Placement], brokers: &Brokers) -> Result<Vec<Placement>, AdminError> {
    replace(placed, &|id| !brokers.contains_key(&id), brokers)
}

/// Moves all replicas from a broker to `others`. All other replicas stay, also those on brokers that
/// aren't in `others`, such as offline ones.
pub fn evacuate(
    placed: &[Placement],
    broker: BrokerId,
    others: &Brokers,
) -> Result<Vec<Placement>, AdminError> {
    replace(placed, &|id| id == broker, others)
}

/// Gives each partition this many replicas. New ones go to `brokers`. Those on other brokers are dropped first, and
/// then the last ones.
pub fn resize(
    placed: &[Placement],
    factor: usize,
    brokers: &Brokers,
) -> Result<Vec<Placement>, AdminError> {
    let mut replicas = Counts::default();
    let mut planned = placed.to_vec();
    for Placement {
        topic,
        replicas: ids,
        ..
    } in &mut planned
    {
        while ids.len() > factor {
            let elsewhere = ids.iter().rposition(|id| !brokers.contains_key(id));
            ids.remove(elsewhere.unwrap_or(ids.len() - 1));
        }
        ids.iter().for_each(|id| replicas.add(topic, *id));
    }
    for partition in &mut planned {
        if !fill(partition, factor, brokers, &mut replicas) {
            return Err(AdminError::ReplicationFactor(factor, brokers.len()));
        }
    }
    Ok(planned)
}

/// Adds replicas until the partition has this many. Returns false if there are too few brokers.
fn fill(partition: &mut Placement, count: usize, brokers: &Brokers, replicas: &mut Counts) -> bool {
    while partition.replicas.len() < count {
        let free = brokers.keys().filter(|id| !partition.replicas.contains(id));
        let best = free.min_by_key(|id| {
            let in_rack = in_same_rack(brokers, **id, &partition.replicas);
            (in_rack, replicas.of(&partition.topic, **id), **id)
        });
        let Some(&best) = best else { return false };
        partition.replicas.push(best);
        replicas.add(&partition.topic, best);
    }
    true
}

/// Moves the replicas on brokers for which `is_removed` holds to `brokers`.
fn replace(
    placed: &[Placement],
    is_removed: &dyn Fn(BrokerId) -> bool,
    brokers: &Brokers,
) -> Result<Vec<Placement>, AdminError> {
    let mut replicas = Counts::default();
    let mut leaders = Counts::default();
    let mut kept = placed.to_vec();
    for partition in &mut kept {
        let first = partition.replicas.first().copied();
        partition.replicas.retain(|id| !is_removed(*id));
        for id in &partition.replicas {
            replicas.add(&partition.topic, *id);
        }
        if let Some(first) = first.filter(|id| !is_removed(*id)) {
            leaders.add(&partition.topic, first);
        }
    }
    let mut targets = brokers.clone();
    targets.retain(|id, _| !is_removed(*id));
    for (before, now) in placed.iter().zip(&mut kept) {
        if !fill(now, before.replicas.len(), &targets, &mut replicas) {
            return Err(AdminError::TooFewBrokers(before.clone()));
        }
        if before.replicas.first() != now.replicas.first() {
            choose_leader(now, &mut leaders);
        }
    }
    Ok(kept)
}

/// Like [`restrict`], but also balances the brokers: none has two replicas more than another that
/// could take one of them.
pub fn balance(placed: &[Placement], brokers: &Brokers) -> Result<Vec<Placement>, AdminError> {
    let mut planned = restrict(placed, brokers)?;
    let mut replicas = Counts::default();
    for partition in &planned {
        (partition.replicas.iter()).for_each(|id| replicas.add(&partition.topic, *id));
    }
    while move_one(&mut planned, brokers, &mut replicas) {}
    // Choose all preferred leaders again; among equals the current one stays.
    let mut leaders = Counts::default();
    for partition in &mut planned {
        choose_leader(partition, &mut leaders);
    }
    Ok(planned)
}

/// Moves one replica from a broker to another that has at least two fewer. Returns whether there was
/// such a move.
fn move_one(planned: &mut [Placement], brokers: &Brokers, replicas: &mut Counts) -> bool {
    let count = |id: &BrokerId| replicas.all.get(id).copied().unwrap_or(0);
    let mut by_count: Vec<BrokerId> = brokers.keys().copied().collect();
    by_count.sort_by_key(|id| (count(id), *id));
    for from in by_count.iter().rev() {
        for to in by_count.iter().filter(|to| count(to) + 2 <= count(from)) {
            let may_move = |partition: &&mut Placement| {
                let others = partition.replicas.iter().copied().filter(|id| id != from);
                let others: Vec<BrokerId> = others.collect();
                partition.replicas.contains(from)
                    && !others.contains(to)
                    && in_same_rack(brokers, *to, &others) <= in_same_rack(brokers, *from, &others)
            };
            let Some(partition) = planned.iter_mut().find(may_move) else {
                continue;
            };
            let moved = partition.replicas.iter_mut().find(|id| *id == from);
            if let Some(moved) = moved {
                *moved = *to;
            }
            replicas.remove(&partition.topic, *from);
            replicas.add(&partition.topic, *to);
            return true;
        }
    }
    false
}

/// Makes the broker with the fewest preferred leaders the partition's first replica; among equals the
/// present one stays.
fn choose_leader(partition: &mut Placement, leaders: &mut Counts) {
    let topic = partition.topic.clone();
    let positions = partition.replicas.iter().enumerate();
    let best = positions.min_by_key(|(at, id)| (leaders.of(&topic, **id), *at));
    if let Some((at, _)) = best {
        let leader = partition.replicas.remove(at);
        partition.replicas.insert(0, leader);
        leaders.add(&topic, leader);
    }
}

/// The number of these replicas that are in the broker's rack.
fn in_same_rack(brokers: &Brokers, broker: BrokerId, replicas: &[BrokerId]) -> usize {
    let rack = |id: &BrokerId| brokers.get(id).and_then(Option::as_deref);
    match rack(&broker) {
        Some(own) => replicas.iter().filter(|id| rack(id) == Some(own)).count(),
        None => 0,
    }
}

/// The planned partitions whose replicas, or their order, differ from the current ones.
pub fn changed(placed: &[Placement], mut planned: Vec<Placement>) -> Vec<Placement> {
    let before = placed
        .iter()
        .map(|p| (&*p.topic, p.partition, &*p.replicas))
        .collect_set();
    planned.retain(|p| !before.contains(&(&*p.topic, p.partition, &*p.replicas)));
    planned
}

#[cfg(test)]
mod tests {
    use std::assert_matches;
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    fn brokers(racks: &[Option<&str>]) -> Brokers {
        let numbered = (1..).zip(racks);
        let named = numbered.map(|(id, rack)| (BrokerId(id), rack.map(str::to_owned)));
        named.collect()
    }

    fn placed(partitions: &[&[i32]]) -> Vec<Placement> {
        let numbered = (0..).zip(partitions);
        let placed = numbered.map(|(partition, replicas)| Placement {
            topic: "t".into(),
            partition,
            replicas: replicas.iter().copied().map(BrokerId).collect(),
        });
        placed.collect()
    }

    fn replicas(planned: &[Placement]) -> Vec<Vec<i32>> {
        let of = |p: &Placement| p.replicas.iter().map(|id| id.0).collect();
        planned.iter().map(of).collect()
    }

    #[test]
    fn replicas_move_only_if_they_must() {
        let now = placed(&[&[1, 2], &[2, 3], &[3, 1]]);
        let mut left = brokers(&[None; 3]);
        left.remove(&BrokerId(1));
        let planned = restrict(&now, &left).unwrap();
        assert_eq!(replicas(&planned), [vec![2, 3], vec![2, 3], vec![3, 2]]);
        assert_eq!(replicas(&changed(&now, planned)), [vec![2, 3], vec![3, 2]]);
        left.remove(&BrokerId(2));
        let refused = restrict(&now, &left).unwrap_err();
        assert_matches!(refused, AdminError::TooFewBrokers(it) if it == now[0]);
        // Broker 3 is offline: it keeps its replicas, and gets no others.
        let mut left = brokers(&[None; 4]);
        left.remove(&BrokerId(3));
        let planned = evacuate(&now, BrokerId(1), &left).unwrap();
        assert_eq!(replicas(&planned), [vec![4, 2], vec![2, 3], vec![3, 4]]);
    }

    #[test]
    fn racks_have_priority_over_counts() {
        let racks = [Some("a"), Some("a"), Some("b"), Some("b")];
        let mut left = brokers(&racks);
        left.remove(&BrokerId(3));
        // Broker 2 has fewer replicas than broker 4, but is in the rack of broker 1.
        let now = placed(&[&[4, 1], &[1, 3]]);
        assert_eq!(replicas(&restrict(&now, &left).unwrap())[1], [1, 4]);
        let balanced = balance(&placed(&[&[1, 3], &[1, 3], &[1, 3]]), &brokers(&racks)).unwrap();
        for partition in &balanced {
            let in_a = partition.replicas.iter().filter(|id| id.0 <= 2).count();
            assert_eq!(in_a, 1, "{balanced:?}");
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

        #[test]
        fn balancing_keeps_the_number_of_replicas(
            partitions in prop::collection::vec(
                prop::sample::subsequence(vec![1, 2, 3, 4, 5], 1..=3), 1..40),
            size in 3..8i32,
        ) {
            let now: Vec<&[i32]> = partitions.iter().map(Vec::as_slice).collect();
            let now = placed(&now);
            let brokers = brokers(&vec![None; size as usize]);
            let planned = balance(&now, &brokers).unwrap();
            let mut counts = BTreeMap::new();
            brokers.keys().for_each(|id| { counts.insert(*id, 0); });
            for (before, after) in now.iter().zip(&planned) {
                let distinct: BTreeSet<_> = after.replicas.iter().collect();
                prop_assert_eq!(distinct.len(), before.replicas.len());
                for id in &after.replicas {
                    prop_assert!(brokers.contains_key(id));
                    *counts.get_mut(id).unwrap() += 1;
                }
            }
            let (least, most) = (counts.values().min().unwrap(), counts.values().max().unwrap());
            prop_assert!(most - least <= 1, "{:?}", counts);
        }

        #[test]
        fn restricting_keeps_replicas_on_allowed_brokers(
            partitions in prop::collection::vec(
                prop::sample::subsequence(vec![1, 2, 3, 4, 5], 1..=3), 1..40),
        ) {
            let now: Vec<&[i32]> = partitions.iter().map(Vec::as_slice).collect();
            let now = placed(&now);
            let mut left = brokers(&[None; 5]);
            left.remove(&BrokerId(5));
            for (before, after) in now.iter().zip(restrict(&now, &left).unwrap()) {
                prop_assert_eq!(after.replicas.len(), before.replicas.len());
                prop_assert!(!after.replicas.contains(&BrokerId(5)));
                match before.replicas.contains(&BrokerId(5)) {
                    false => prop_assert_eq!(&after, before),
                    true => for id in before.replicas.iter().filter(|id| id.0 != 5) {
                        prop_assert!(after.replicas.contains(id));
                    },
                }
            }
        }
    }
}
