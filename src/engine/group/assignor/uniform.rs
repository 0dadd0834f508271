//! The `uniform` assignor: distributes partitions as evenly as the subscriptions allow. Members keep their partitions
//! unless that makes the distribution less even. Among equally even distributions, it prefers members in the same rack
//! as a replica.
//!
//! The algorithm starts with the partitions that each member already has, and gives each unassigned partition to the
//! member with the fewest. Then it moves partitions along chains of members, from the members with the most partitions
//! to members with at least two fewer. When no such chain is left, no assignment is more even. If racks are known,
//! there are two passes: the first determines how many partitions each member gets, the second chooses which ones.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::{GroupAssignment, GroupSpec, MemberSpec};
use crate::group::MemberId;
use crate::group::consumer::Partitions;
use klamm_model::{Collect, TopicId};

/// A member's position in the order of member ids.
type Index = usize;

pub(super) fn assign(group: &GroupSpec<'_>) -> GroupAssignment {
    let mut plan = Plan::new(group);
    let (kept, unassigned) = plan.kept();
    plan.take(kept.clone());
    plan.hand_out(&unassigned);
    plan.even_out();
    if plan.knows_racks() {
        let shares = plan.loads.clone();
        plan.clear();
        let given_up = plan.keep_nearest(kept, &shares);
        plan.hand_out_near(unassigned.into_iter().chain(given_up).collect(), &shares);
        plan.even_out();
    }
    plan.finish()
}

struct Plan<'a> {
    group: &'a GroupSpec<'a>,
    ids: Vec<&'a MemberId>,
    members: Vec<&'a MemberSpec<'a>>,
    /// The members that subscribe to each topic.
    readers: BTreeMap<TopicId, Vec<Index>>,
    /// Topics with the same subscribers have the same number.
    subscriber_sets: BTreeMap<TopicId, usize>,
    owned: Vec<BTreeMap<TopicId, BTreeSet<i32>>>,
    loads: Vec<usize>,
}

/// A partition and the member that has it.
type Owned = (TopicId, i32, Index);

impl<'a> Plan<'a> {
    fn new(group: &'a GroupSpec<'a>) -> Plan<'a> {
        let ids: Vec<&MemberId> = group.members.keys().copied().collect();
        let mut readers: BTreeMap<TopicId, Vec<Index>> = BTreeMap::new();
        for (index, member) in group.members.values().enumerate() {
            for topic in &member.topics {
                readers.entry(*topic).or_default().push(index);
            }
        }
        let mut numbers: BTreeMap<&Vec<Index>, usize> = BTreeMap::new();
        let subscriber_sets = readers.iter().map(|(topic, readers)| {
            let next = numbers.len();
            (*topic, *numbers.entry(readers).or_insert(next))
        });
        Plan {
            group,
            members: group.members.values().collect(),
            subscriber_sets: subscriber_sets.collect(),
            readers,
            owned: vec![BTreeMap::new(); ids.len()],
            loads: vec![0; ids.len()],
            ids,
        }
    }

    /// Returns the partitions that members can keep, with their owners, and the partitions without an owner. Topics
    /// with few subscribers come first, because there are fewer choices for their partitions.
    fn kept(&self) -> (Vec<Owned>, Vec<(TopicId, i32)>) {
        let mut owners: BTreeMap<(TopicId, i32), Index> = BTreeMap::new();
        for (index, member) in self.group.members.values().enumerate() {
            for (topic, partition) in member.before.iter() {
                let is_there = (self.group.topics.get(&topic))
                    .is_some_and(|partitions| (partition as usize) < partitions.len());
                if is_there && member.topics.contains(&topic) {
                    owners.entry((topic, partition)).or_insert(index);
                }
            }
        }
        let mut topics: Vec<&TopicId> = self.readers.keys().collect();
        topics.sort_by_key(|topic| (self.readers[topic].len(), **topic));
        let (mut kept, mut unassigned) = (Vec::new(), Vec::new());
        for topic in topics {
            let count = self.group.topics.get(topic).map_or(0, Vec::len);
            for partition in 0..i32::try_from(count).unwrap_or(i32::MAX) {
                match owners.get(&(*topic, partition)) {
                    Some(owner) => kept.push((*topic, partition, *owner)),
                    None => unassigned.push((*topic, partition)),
                }
            }
        }
        (kept, unassigned)
    }

    fn take(&mut self, owned: Vec<Owned>) {
        for (topic, partition, owner) in owned {
            self.give(topic, partition, owner);
        }
    }

    fn give(&mut self, topic: TopicId, partition: i32, to: Index) {
        self.owned[to].entry(topic).or_default().insert(partition);
        self.loads[to] += 1;
    }

    fn clear(&mut self) {
        self.owned.iter_mut().for_each(BTreeMap::clear);
        self.loads.fill(0);
    }

    /// Gives each partition to the subscriber with the fewest partitions.
    fn hand_out(&mut self, partitions: &[(TopicId, i32)]) {
        for (topic, partition) in partitions {
            let least = self.readers[topic].iter().copied();
            if let Some(least) = least.min_by_key(|index| self.loads[*index]) {
                self.give(*topic, *partition, least);
            }
        }
    }

    /// Moves partitions until the distribution is as even as possible. A chain ends at a reachable member with at least
    /// two partitions fewer. If a member can't reach one, it is settled: it can't give away any more partitions, and no
    /// later move changes what it can reach. The members that it reaches are settled too, since they have no more
    /// partitions than it does.
    fn even_out(&mut self) {
        let mut settled = vec![false; self.ids.len()];
        loop {
            let open = (0..self.ids.len()).filter(|index| !settled[*index]);
            let most = open.max_by_key(|index| (self.loads[*index], usize::MAX - index));
            let least = self.loads.iter().min().copied().unwrap_or(0);
            let Some(most) = most.filter(|most| self.loads[*most] >= least + 2) else {
                return;
            };
            let chain = self.chain_from(most, &mut settled);
            chain.into_iter().for_each(|step| self.shift(step));
        }
    }

    /// Searches breadth-first, to move as few partitions as possible. If there is no chain, marks all reached members
    /// as settled.
    fn chain_from(&self, start: Index, settled: &mut [bool]) -> Vec<(Index, TopicId, Index)> {
        let mut came_from: Vec<Option<(Index, TopicId)>> = vec![None; self.ids.len()];
        let mut seen: BTreeSet<usize> = BTreeSet::new();
        let mut queue = VecDeque::from([start]);
        let mut end: Option<Index> = None;
        while let (None, Some(from)) = (end, queue.pop_front()) {
            for topic in self.owned[from].keys() {
                if !seen.insert(self.subscriber_sets[topic]) {
                    continue;
                }
                for to in self.readers[topic].iter().copied() {
                    if to == start || came_from[to].is_some() {
                        continue;
                    }
                    came_from[to] = Some((from, *topic));
                    queue.push_back(to);
                    let is_better = end.is_none_or(|end| self.loads[to] < self.loads[end]);
                    if self.loads[to] + 2 <= self.loads[start] && is_better {
                        end = Some(to);
                    }
                }
            }
        }
        let mut chain = Vec::new();
        let Some(mut to) = end else {
            settled[start] = true;
            for (settled, came_from) in settled.iter_mut().zip(came_from) {
                *settled |= came_from.is_some();
            }
            return chain;
        };
        while let Some((from, topic)) = came_from[to] {
            chain.push((from, topic, to));
            to = from;
        }
        chain
    }

    /// Moves one partition. Prefers one that the member didn't have before, or one that has no replica in its rack.
    fn shift(&mut self, (from, topic, to): (Index, TopicId, Index)) {
        let Some(owned) = self.owned[from].get(&topic) else {
            return;
        };
        let before = &self.members[from].before;
        let chosen = owned.iter().copied().max_by_key(|partition| {
            let is_new = !before.contains(topic, *partition);
            let moves_near = self.is_near(topic, *partition, to);
            let is_far = !self.is_near(topic, *partition, from);
            (is_new, moves_near && is_far, is_far, *partition)
        });
        let Some(partition) = chosen else {
            return;
        };
        if let Some(owned) = self.owned[from].get_mut(&topic) {
            owned.remove(&partition);
            if owned.is_empty() {
                self.owned[from].remove(&topic);
            }
        }
        self.loads[from] -= 1;
        self.give(topic, partition, to);
    }

    /// Whether any member is in the same rack as a replica.
    fn knows_racks(&self) -> bool {
        let racks = self.group.topics.values().flatten().flatten();
        let racks = racks.copied().collect_set();
        let mut members = self.group.members.values();
        members.any(|member| member.rack.is_some_and(|rack| racks.contains(rack)))
    }

    fn is_near(&self, topic: TopicId, partition: i32, index: Index) -> bool {
        let racks = self.group.topics.get(&topic);
        let racks = racks.and_then(|partitions| partitions.get(partition as usize));
        let rack = self.members[index].rack;
        rack.zip(racks)
            .is_some_and(|(rack, racks)| racks.contains(rack))
    }

    /// Lets each member keep partitions up to its share, those with a replica in its rack first. Returns the rest.
    fn keep_nearest(&mut self, kept: Vec<Owned>, shares: &[usize]) -> Vec<(TopicId, i32)> {
        let (near, far): (Vec<Owned>, Vec<Owned>) = (kept.into_iter())
            .partition(|(topic, partition, owner)| self.is_near(*topic, *partition, *owner));
        let mut left = Vec::new();
        for (topic, partition, owner) in near.into_iter().chain(far) {
            match self.loads[owner] < shares[owner] {
                true => self.give(topic, partition, owner),
                false => left.push((topic, partition)),
            }
        }
        left
    }

    /// Gives each partition to a subscriber in the rack of a replica whose share isn't full. If there is none, the
    /// partition goes to the subscriber that is furthest below its share.
    fn hand_out_near(&mut self, partitions: Vec<(TopicId, i32)>, shares: &[usize]) {
        let mut left = Vec::new();
        for (topic, partition) in partitions {
            let readers = self.readers[&topic].iter().copied();
            let near = readers.filter(|index| {
                self.loads[*index] < shares[*index] && self.is_near(topic, partition, *index)
            });
            match near.max_by_key(|index| (shares[*index] - self.loads[*index], usize::MAX - index))
            {
                Some(index) => self.give(topic, partition, index),
                None => left.push((topic, partition)),
            }
        }
        for (topic, partition) in left {
            let readers = self.readers[&topic].iter().copied();
            let lacks = |index: &Index| self.loads[*index] as i64 - shares[*index] as i64;
            if let Some(index) = readers.min_by_key(lacks) {
                self.give(topic, partition, index);
            }
        }
    }

    fn finish(self) -> GroupAssignment {
        let owned = self.owned.into_iter().map(|owned| {
            let topics = owned.into_iter();
            let all = topics.flat_map(|(topic, numbers)| {
                numbers.into_iter().map(move |number| (topic, number))
            });
            all.collect::<Partitions>()
        });
        self.ids.into_iter().cloned().zip(owned).collect_map()
    }
}
