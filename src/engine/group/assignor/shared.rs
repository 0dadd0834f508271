//! The assignor of share groups. Each member gets partitions of each of its topics, so several may share one.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use super::{GroupAssignment, GroupSpec};
use crate::group::Partitions;
use klamm_model::Collect;

pub fn assign(group: &GroupSpec<'_>) -> GroupAssignment {
    let empty = group
        .members
        .keys()
        .map(|id| ((*id).clone(), Partitions::default()));
    let mut assignment = GroupAssignment::from_iter(empty);
    for (topic, racks) in &group.topics {
        let members = group.members.values().zip(assignment.values_mut());
        let subscribers = members.filter(|(member, _)| member.topics.contains(topic));
        let (mut shares, assigned): (Vec<_>, Vec<_>) = subscribers
            .map(|(member, assigned)| (member.before.of_topic(*topic), assigned))
            .unzip();
        balance(&mut shares, racks.len());
        for (share, assigned) in shares.into_iter().zip(assigned) {
            assigned.extend(share.into_iter().map(|partition| (*topic, partition)));
        }
    }
    assignment
}

/// Evens out the members' shares of one topic. Each keeps as much of its share as it can.
fn balance(shares: &mut [BTreeSet<i32>], partitions: usize) {
    let (members, mut shares) = (shares.len(), Vec::from_iter(shares));
    shares.sort_by_key(|share| Reverse(share.len()));
    let readers_max = members.div_ceil(partitions);
    let places = readers_max * partitions;
    let quota = |rank| places / members + usize::from(rank < places % members);
    let mut readers = vec![0; partitions];
    for (rank, share) in shares.iter_mut().enumerate() {
        let has_room = |it: &i32| readers.get(*it as usize).is_some_and(|n| *n < readers_max);
        **share = share
            .iter()
            .copied()
            .filter(has_room)
            .take(quota(rank))
            .collect_set();
        share.iter().for_each(|it| readers[*it as usize] += 1);
    }
    let mut by_readers = readers.into_iter().zip(0..).collect_set();
    for (rank, share) in shares.iter_mut().enumerate() {
        let others = by_readers.iter().filter(|(_, it)| !share.contains(it));
        for (readers, partition) in Vec::from_iter(others.take(quota(rank) - share.len()).copied())
        {
            share.insert(partition);
            by_readers.remove(&(readers, partition));
            by_readers.insert((readers + 1, partition));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_partitions_and_members_have_work_while_a_group_grows_and_shrinks() {
        for partitions in 1..12 {
            let mut shares = Vec::new();
            for members in (1..30).chain((1..30).rev()) {
                shares.resize(members, BTreeSet::new());
                balance(&mut shares, partitions);
                assert_eq!(
                    BTreeSet::from_iter(shares.iter().flatten()).len(),
                    partitions
                );
                let least = shares.iter().map(BTreeSet::len).min().unwrap();
                assert!(least > 0 && shares.iter().all(|it| it.len() <= least + 1));
            }
        }
    }
}
