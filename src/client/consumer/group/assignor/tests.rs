//! Properties of all assignments, and the examples from Kafka's documentation.

use proptest::collection::{btree_map, btree_set, vec};
use proptest::prelude::*;

use super::*;
use crate::consumer_protocol::NO_GENERATION;

const TOPICS: [&str; 4] = ["a", "b", "c", "d"];

fn member(id: &str, topics: &[&str]) -> Member {
    Member {
        id: id.to_owned(),
        instance_id: None,
        subscription: Subscription {
            topics: topics.iter().map(|topic| (*topic).into()).collect(),
            owned: BTreeSet::new(),
            generation: NO_GENERATION,
        },
    }
}

fn counts(of: &[(&str, i32)]) -> PartitionCounts {
    of.iter().map(|(t, count)| ((*t).into(), *count)).collect()
}

/// Formatted as `member: a0 a1 …`.
fn text(assignments: &Assignments) -> Vec<String> {
    let all = assignments.iter().map(|(member, partitions)| {
        let partitions: Vec<String> = partitions.iter().map(|(t, p)| format!("{t}{p}")).collect();
        format!("{member}: {}", partitions.join(" "))
    });
    all.collect()
}

#[test]
fn range_and_round_robin_match_the_examples_in_kafkas_docs() {
    let both = [member("C0", &["t", "u"]), member("C1", &["t", "u"])];
    let three = counts(&[("t", 3), ("u", 3)]);
    assert_eq!(
        text(&Assignor::Range.assign(&three, &both)),
        ["C0: t0 t1 u0 u1", "C1: t2 u2"]
    );
    assert_eq!(
        text(&Assignor::RoundRobin.assign(&three, &both)),
        ["C0: t0 t2 u1", "C1: t1 u0 u2"]
    );
    let different = [
        member("C0", &["t"]),
        member("C1", &["t", "u"]),
        member("C2", &["t", "u", "v"]),
    ];
    let growing = counts(&[("t", 1), ("u", 2), ("v", 3)]);
    assert_eq!(
        text(&Assignor::RoundRobin.assign(&growing, &different)),
        ["C0: t0", "C1: u0", "C2: u1 v0 v1 v2"]
    );
    assert_eq!(
        text(&Assignor::CooperativeSticky.assign(&growing, &different)),
        ["C0: t0", "C1: u0 u1", "C2: v0 v1 v2"]
    );
}

#[test]
fn static_members_keep_their_places_whatever_their_ids() {
    let mut members = [member("z-1", &["t"]), member("a-2", &["t"])];
    members[0].instance_id = Some("first".into());
    members[1].instance_id = Some("second".into());
    let assigned = Assignor::Range.assign(&counts(&[("t", 2)]), &members);
    assert_eq!(text(&assigned), ["a-2: t1", "z-1: t0"]);
}

#[test]
fn the_latest_generation_owns_a_partition_and_equal_claims_cancel_out() {
    let claim = |id, generation, partitions: &[i32]| {
        let mut member = member(id, &["t"]);
        member.subscription.generation = generation;
        member.subscription.owned = partitions.iter().map(|p| ("t".into(), *p)).collect();
        member
    };
    let members = [claim("old", 3, &[0, 1]), claim("new", 4, &[1, 0])];
    let all: Vec<&Member> = members.iter().collect();
    let balanced = sticky::balance(&counts(&[("t", 4)]), &all);
    assert_eq!(text(&balanced), ["new: t0 t1", "old: t2 t3"]);
    let members = [claim("one", 4, &[0, 1, 2]), claim("two", 4, &[2])];
    let all: Vec<&Member> = members.iter().collect();
    let balanced = sticky::balance(&counts(&[("t", 4)]), &all);
    assert_eq!(text(&balanced), ["one: t0 t1", "two: t2 t3"]);
    // A partition with two claims isn't assigned until both are given up.
    let assigned = Assignor::CooperativeSticky.assign(&counts(&[("t", 4)]), &members);
    assert_eq!(text(&assigned), ["one: t0 t1", "two: t3"]);
    // Nor is it assigned to a member that owned it in an earlier generation, while its owner still reads it.
    let members = [claim("late", 3, &[2, 3]), claim("owner", 5, &[0, 1, 2, 3])];
    let assigned = Assignor::CooperativeSticky.assign(&counts(&[("t", 4)]), &members);
    assert_eq!(text(&assigned), ["late: ", "owner: t0 t1"]);
    let members = [claim("one", 4, &[0, 1, 2]), member("three", &["t"])];
    let assigned = Assignor::CooperativeSticky.assign(&counts(&[("t", 4)]), &members);
    assert_eq!(text(&assigned), ["one: t0 t1", "three: t3"]);
}

#[test]
fn every_member_gets_an_assignment() {
    let members = [
        member("a", &["t"]),
        member("b", &["t"]),
        member("c", &["u"]),
    ];
    for assignor in Assignor::ALL {
        let assigned = assignor.assign(&counts(&[("t", 1)]), &members);
        assert_eq!(text(&assigned), ["a: t0", "b: ", "c: "], "{assignor:?}");
    }
}

#[test]
fn a_topic_with_few_subscribers_moves_no_partitions_of_others() {
    let mut members = [member("x", &["a", "b", "c"]), member("y", &["a", "b"])];
    members[0].subscription.owned = (0..50).map(|p| ("a".into(), p)).collect();
    members[1].subscription.owned = (50..100).map(|p| ("a".into(), p)).collect();
    let counts = counts(&[("a", 100), ("b", 100), ("c", 100)]);
    let assigned = Assignor::CooperativeSticky.assign(&counts, &members);
    for member in &members {
        let assigned = &assigned[&member.id];
        assert_eq!(assigned.len(), 150);
        assert!(assigned.is_superset(&member.subscription.owned));
    }
}

#[test]
fn partitions_move_through_intermediate_members() {
    // Only `mid` subscribes to both topics, and `low` only to b.
    let mut members = [
        member("high", &["a"]),
        member("low", &["b"]),
        member("mid", &["a", "b"]),
    ];
    members[0].subscription.owned = (0..4).map(|p| ("a".into(), p)).collect();
    members[2].subscription.owned = (0..3).map(|p| ("b".into(), p)).collect();
    let all: Vec<&Member> = members.iter().collect();
    let balanced = sticky::balance(&counts(&[("a", 4), ("b", 3)]), &all);
    let loads: Vec<usize> = balanced.values().map(BTreeSet::len).collect();
    assert_eq!(loads.iter().max(), Some(&3), "{balanced:?}");
    assert_eq!(loads.iter().min(), Some(&2), "{balanced:?}");
}

/// One member owns everything when the others join. Half of them subscribe to only one topic, which has too few
/// partitions.
#[test]
fn a_large_group_is_balanced_in_one_round() {
    let names: Vec<String> = (0..100).map(|number| format!("t{number:02}")).collect();
    let topics: Vec<&str> = names.iter().map(String::as_str).collect();
    let counts: PartitionCounts = topics.iter().map(|t| ((*t).into(), 100)).collect();
    let mut members: Vec<Member> = (0..1_000)
        .map(|number| match number % 2 {
            0 => member(&format!("m{number:04}"), &topics),
            _ => member(&format!("m{number:04}"), &topics[..1]),
        })
        .collect();
    let all = counts.iter().flat_map(|(topic, count)| {
        let partitions = 0..*count;
        partitions.map(|partition| (topic.clone(), partition))
    });
    members[0].subscription.owned = all.collect();
    let all: Vec<&Member> = members.iter().collect();
    let balanced = sticky::balance(&counts, &all);
    check_complete(&counts, &members, &balanced);
    let loads = loads(&members, &balanced);
    let (readers, others): (Vec<_>, Vec<_>) = (0..).zip(loads).partition(|(n, _)| n % 2 == 0);
    assert!(readers.iter().all(|(_, load)| (19..=20).contains(load)));
    assert!(others.iter().all(|(_, load)| *load <= 1));
}

fn any_counts() -> impl Strategy<Value = PartitionCounts> {
    let topic = prop::sample::select(TOPICS.to_vec()).prop_map(Arc::from);
    btree_map(topic, 0..12i32, 1..=TOPICS.len())
}

/// Members with any subscriptions.
fn any_members() -> impl Strategy<Value = Vec<Member>> {
    let topics = btree_set(prop::sample::select(TOPICS.to_vec()), 1..=TOPICS.len());
    vec(topics, 1..8).prop_map(|members| {
        let named = (0..).zip(members);
        let named = named.map(|(number, topics): (usize, BTreeSet<&str>)| {
            member(
                &format!("m{number}"),
                &topics.into_iter().collect::<Vec<_>>(),
            )
        });
        named.collect()
    })
}

/// Members that all subscribe to everything.
fn equal_members() -> impl Strategy<Value = Vec<Member>> {
    (1..12usize).prop_map(|count| {
        let members = 0..count;
        members
            .map(|n| member(&format!("m{n:02}"), &TOPICS))
            .collect()
    })
}

/// Checks that each partition with a subscriber has one owner, which subscribes to it, and that the others have
/// none.
fn check_complete(counts: &PartitionCounts, members: &[Member], assignments: &Assignments) {
    let mut owners: BTreeMap<&TopicPartition, &str> = BTreeMap::new();
    for (id, partitions) in assignments {
        let member = members.iter().find(|m| m.id == *id).expect("a member");
        for partition in partitions {
            assert!(
                member.subscribes_to(&partition.0),
                "{id} doesn't read {partition:?}"
            );
            let other = owners.insert(partition, id);
            assert_eq!(other, None, "{partition:?} twice");
        }
    }
    let read = counts.iter().filter(|(topic, _)| {
        let mut members = members.iter();
        members.any(|member| member.subscribes_to(topic))
    });
    let expected: i32 = read.map(|(_, count)| *count).sum();
    assert_eq!(owners.len() as i32, expected);
}

/// The members' claims when they rejoin after this assignment.
fn rejoin(members: &mut [Member], assignments: &Assignments, generation: i32) {
    for member in members {
        let assigned = assignments.get(&member.id).cloned();
        member.subscription.owned = assigned.unwrap_or_default();
        member.subscription.generation = generation;
    }
}

fn loads(members: &[Member], assignments: &Assignments) -> Vec<usize> {
    let loads = members.iter().map(|member| assignments.get(&member.id));
    loads.map(|held| held.map_or(0, BTreeSet::len)).collect()
}

/// Rebalances until nothing changes, and returns how often that took.
fn settle(counts: &PartitionCounts, members: &mut [Member], first: i32) -> (Assignments, usize) {
    let mut rounds = 0;
    loop {
        let assigned = Assignor::CooperativeSticky.assign(counts, members);
        rounds += 1;
        // No member gets a partition that another one owns.
        for member in members.iter() {
            for (other, partitions) in &assigned {
                let mut owned = member.subscription.owned.iter();
                assert!(*other == member.id || !owned.any(|p| partitions.contains(p)));
            }
        }
        let gives_up = members.iter().any(|member| {
            let assigned = assigned.get(&member.id);
            let mut owned = member.subscription.owned.iter();
            owned.any(|p| assigned.is_none_or(|assigned| !assigned.contains(p)))
        });
        rejoin(members, &assigned, first + rounds as i32);
        if !gives_up {
            return (assigned, rounds);
        }
    }
}

proptest! {
    #[test]
    fn every_partition_is_assigned_once_to_a_subscriber(
        counts in any_counts(), mut members in any_members(),
    ) {
        for assignor in Assignor::ALL {
            let assigned = assignor.assign(&counts, &members);
            check_complete(&counts, &members, &assigned);
        }
        let (settled, _) = settle(&counts, &mut members, 0);
        check_complete(&counts, &members, &settled);
    }

    #[test]
    fn members_with_equal_subscriptions_differ_by_at_most_one_partition(
        counts in any_counts(), members in equal_members(),
    ) {
        for assignor in [Assignor::CooperativeSticky, Assignor::RoundRobin] {
            let loads = loads(&members, &assignor.assign(&counts, &members));
            let most = loads.iter().max().unwrap();
            prop_assert!(most - loads.iter().min().unwrap() <= 1, "{loads:?}");
        }
    }

    /// Checked by brute force.
    #[test]
    fn no_partition_could_move_to_a_member_with_fewer(
        counts in any_counts(), members in any_members(),
    ) {
        let assigned = Assignor::CooperativeSticky.assign(&counts, &members);
        for (giver, partitions) in &assigned {
            for to in &members {
                let load = assigned.get(&to.id).map_or(0, BTreeSet::len);
                let can_give = partitions.iter().any(|(topic, _)| to.subscribes_to(topic));
                prop_assert!(!can_give || load + 2 > partitions.len(), "{giver} to {}", to.id);
            }
        }
    }

    #[test]
    fn nothing_moves_without_a_reason(counts in any_counts(), mut members in any_members()) {
        let (settled, _) = settle(&counts, &mut members, 0);
        let (again, rounds) = settle(&counts, &mut members, 10);
        prop_assert_eq!((settled, 1), (again, rounds));
    }

    #[test]
    fn only_partitions_of_leaving_and_new_members_move_within_two_rounds(
        counts in any_counts(), mut members in equal_members(), leaving in any::<prop::sample::Index>(),
    ) {
        let (before, _) = settle(&counts, &mut members, 0);
        let gone = members.remove(leaving.index(members.len()));
        if !members.is_empty() {
            let (after, rounds) = settle(&counts, &mut members, 10);
            prop_assert_eq!(rounds, 1);
            for member in &members {
                prop_assert!(after[&member.id].is_superset(&before[&member.id]));
            }
        }
        let comes = Member { id: "new".into(), ..member("", &TOPICS) };
        prop_assert!(gone.id != comes.id);
        members.push(comes);
        let before: Vec<_> = members.iter().map(|m| m.subscription.owned.clone()).collect();
        let (after, rounds) = settle(&counts, &mut members, 20);
        prop_assert!(rounds <= 2, "{rounds}");
        let loads = loads(&members, &after);
        prop_assert!(loads.iter().max().unwrap() - loads.iter().min().unwrap() <= 1);
        // Only the new member's partitions have moved.
        for (member, before) in members.iter().zip(&before).filter(|(m, _)| m.id != "new") {
            prop_assert!(before.is_superset(&after[&member.id]));
        }
    }
}

#[test]
fn copartitioned_topics_stay_together_and_a_split_set_is_given_up_first() {
    let sets = [["t".into(), "u".into()].into(), ["v".into()].into()];
    let counts = counts(&[("t", 2), ("u", 3), ("v", 1)]);
    let assign = |members: &[Member]| {
        text(&Assignor::CooperativeSticky.assign_together(&sets, &counts, members))
    };
    let mut members = ["C0", "C1"].map(|id| member(id, &["t", "u", "v"]));
    assert_eq!(assign(&members), ["C0: t0 u0 u2", "C1: t1 u1 v0"]);

    for (member, (topic, generation)) in members.iter_mut().zip([("t", 2), ("u", 1)]) {
        member.subscription.owned.insert((topic.into(), 0));
        member.subscription.generation = generation;
    }
    assert_eq!(assign(&members), ["C0: t0 u2", "C1: t1 u1 v0"]);
}
