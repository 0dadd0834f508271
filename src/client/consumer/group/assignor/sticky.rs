//! The `cooperative-sticky` strategy. Members keep their partitions, and unowned partitions go to the members with
//! the fewest. Then members with too many give some to members with too few, also through intermediate members if
//! their subscriptions differ. The result is as even as possible.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use super::{Assignments, Member, PartitionCounts};
use crate::TopicPartition;
use klamm_model::Collect;

pub(super) fn assign(counts: &PartitionCounts, members: &[&Member]) -> Assignments {
    let mut assignments = balance(counts, members);
    let owned = members.iter().flat_map(|member| &member.subscription.owned);
    let claimed = owned.collect_set();
    let owners = owners(counts, members);
    // Partitions that another member still owns, or may own, are left out. That member sees that it has to give
    // them up, and rejoins afterwards.
    for (id, partitions) in &mut assignments {
        let is_the_owner = |place: &usize| members[*place].id == *id;
        partitions.retain(|partition| {
            !claimed.contains(partition) || owners.get(partition).is_some_and(is_the_owner)
        });
    }
    assignments
}

/// The target assignment, regardless of which partitions have to be revoked first.
pub(super) fn balance(counts: &PartitionCounts, members: &[&Member]) -> Assignments {
    let mut balance = Balance::new(counts, members);
    balance.assign_unowned(counts);
    balance.even_out();
    let held = balance.held.into_iter().zip(members);
    held.map(|(held, member)| {
        let partitions = held.into_iter().flat_map(|(topic, partitions)| {
            let of_topic = partitions.into_iter();
            of_topic.map(move |partition| (topic.clone(), partition))
        });
        (member.id.clone(), partitions.collect_set())
    })
    .collect()
}

/// An assignment in progress. Members are identified by their index.
struct Balance {
    subscribers: BTreeMap<Arc<str>, Vec<usize>>,
    /// Equal for topics with the same subscribers.
    subscriber_sets: BTreeMap<Arc<str>, usize>,
    /// The valid owners before the rebalance.
    owners: BTreeMap<TopicPartition, usize>,
    held: Vec<BTreeMap<Arc<str>, BTreeSet<i32>>>,
    loads: Vec<usize>,
}

impl Balance {
    /// Starts with all members keeping their partitions.
    fn new(counts: &PartitionCounts, members: &[&Member]) -> Balance {
        let mut subscribers: BTreeMap<Arc<str>, Vec<usize>> = BTreeMap::new();
        for topic in counts.keys() {
            let places = members.iter().enumerate();
            let places = places.filter(|(_, member)| member.subscribes_to(topic));
            subscribers.insert(topic.clone(), places.map(|(place, _)| place).collect());
        }
        let mut numbers: BTreeMap<&Vec<usize>, usize> = BTreeMap::new();
        let subscriber_sets = subscribers.iter().map(|(topic, subscribers)| {
            let next = numbers.len();
            (topic.clone(), *numbers.entry(subscribers).or_insert(next))
        });
        let mut balance = Balance {
            subscriber_sets: subscriber_sets.collect(),
            subscribers,
            owners: owners(counts, members),
            held: vec![BTreeMap::new(); members.len()],
            loads: vec![0; members.len()],
        };
        for ((topic, partition), owner) in balance.owners.clone() {
            balance.give(owner, &topic, partition);
        }
        balance
    }

    fn give(&mut self, to: usize, topic: &Arc<str>, partition: i32) {
        let of_topic = self.held[to].entry(topic.clone()).or_default();
        of_topic.insert(partition);
        self.loads[to] += 1;
    }

    /// Assigns unowned partitions to the members with the fewest. Topics with few subscribers come first, since the
    /// others can compensate for them.
    fn assign_unowned(&mut self, counts: &PartitionCounts) {
        let mut topics: Vec<(&Arc<str>, &i32)> = counts.iter().collect();
        topics.sort_by_key(|(topic, _)| self.subscribers[*topic].len());
        for (topic, count) in topics {
            for partition in 0..*count {
                if self.owners.contains_key(&(topic.clone(), partition)) {
                    continue;
                }
                let subscribers = self.subscribers[topic].iter().copied();
                if let Some(least) = subscribers.min_by_key(|subscriber| self.loads[*subscriber]) {
                    self.give(least, topic, partition);
                }
            }
        }
    }

    /// Moves partitions until no member could give one to another that has at least two fewer. Starts with the
    /// member that has the most. If it can't give any away, it never will: the members within its reach have no
    /// room and won't get more partitions. The same holds for them.
    fn even_out(&mut self) {
        let mut settled = vec![false; self.loads.len()];
        loop {
            let least = self.loads.iter().min().copied().unwrap_or(0);
            let givers = (0..self.loads.len()).filter(|giver| !settled[*giver]);
            let givers = givers.filter(|giver| self.loads[*giver] >= least + 2);
            let Some(most) = givers.min_by_key(|giver| Reverse(self.loads[*giver])) else {
                return;
            };
            self.move_one_from(most, &mut settled);
        }
    }

    /// Moves one partition away from this member. The receiver has at least two fewer, and subscribes to a topic
    /// that the member has partitions of, or is reached through intermediate members. The receiver with the fewest
    /// partitions is preferred. Without a receiver, all members within reach are settled.
    fn move_one_from(&mut self, giver: usize, settled: &mut [bool]) {
        let mut from: Vec<Option<(usize, Arc<str>)>> = vec![None; self.loads.len()];
        let mut passed: BTreeSet<usize> = BTreeSet::new();
        let mut reached = VecDeque::from([giver]);
        let mut best: Option<usize> = None;
        while let (None, Some(member)) = (best, reached.pop_front()) {
            for (topic, partitions) in &self.held[member] {
                if partitions.is_empty() || !passed.insert(self.subscriber_sets[topic]) {
                    continue;
                }
                for subscriber in self.subscribers[topic].iter().copied() {
                    if subscriber == giver || from[subscriber].is_some() {
                        continue;
                    }
                    from[subscriber] = Some((member, topic.clone()));
                    reached.push_back(subscriber);
                    let is_better =
                        best.is_none_or(|best| self.loads[subscriber] < self.loads[best]);
                    if self.loads[subscriber] + 2 <= self.loads[giver] && is_better {
                        best = Some(subscriber);
                    }
                }
            }
        }
        let Some(mut to) = best else {
            settled[giver] = true;
            for (settled, from) in settled.iter_mut().zip(from) {
                *settled |= from.is_some();
            }
            return;
        };
        while let Some((giver, topic)) = &from[to] {
            self.move_partition(*giver, to, topic);
            to = *giver;
        }
    }

    /// Moves one partition of the topic. Prefers one that the receiver owned before, then one that is new to the
    /// giver.
    fn move_partition(&mut self, giver: usize, to: usize, topic: &Arc<str>) {
        let Some(held) = self.held[giver].get_mut(topic) else {
            return;
        };
        let owners = &self.owners;
        let owner = |partition: &i32| owners.get(&(topic.clone(), *partition)).copied();
        let is_the_receivers = held.iter().find(|partition| owner(partition) == Some(to));
        let is_new = held
            .iter()
            .rfind(|partition| owner(partition) != Some(giver));
        let chosen = is_the_receivers.or(is_new).or(held.last()).copied();
        if let Some(partition) = chosen {
            held.remove(&partition);
            self.loads[giver] -= 1;
            self.give(to, topic, partition);
        }
    }
}

/// The owner of each existing partition. If several members claim one, the latest generation wins, since its member
/// knows of all later changes. Two claims of the same generation contradict each other, and neither counts.
fn owners(counts: &PartitionCounts, members: &[&Member]) -> BTreeMap<TopicPartition, usize> {
    let mut claims: BTreeMap<&TopicPartition, (i32, Option<usize>)> = BTreeMap::new();
    for (place, member) in members.iter().enumerate() {
        let Member { subscription, .. } = member;
        let is_there = |(topic, partition): &&TopicPartition| {
            let count = counts.get(topic).copied().unwrap_or(0);
            (0..count).contains(partition) && member.subscribes_to(topic)
        };
        for partition in subscription.owned.iter().filter(is_there) {
            let claim = (subscription.generation, Some(place));
            let known = claims.entry(partition).or_insert(claim);
            if subscription.generation > known.0 {
                *known = claim;
            } else if subscription.generation == known.0 && known.1 != Some(place) {
                known.1 = None;
            }
        }
    }
    let owned = claims.into_iter();
    owned
        .filter_map(|(partition, (_, owner))| Some((partition.clone(), owner?)))
        .collect_map()
}
