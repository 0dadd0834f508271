//! Where tasks are placed.

use std::collections::BTreeSet;

use super::super::Role::{Active, Standby};
use super::world::{Fate, ThreadId, World};
use crate::group::LEAVE_EPOCH;

fn add(world: &mut World, threads: &[ThreadId]) {
    for id in threads {
        world.start(*id);
    }
    world.settle();
}

#[test]
fn a_new_instance_gets_its_share_of_each_subtopology_and_nothing_else_moves() {
    let mut world = World::new(6);
    add(&mut world, &[0, 10]);
    let before = world.placed(Active);
    add(&mut world, &[20]);
    let moved = (&world.placed(Active) - &before)
        .into_iter()
        .map(|((id, _), thread)| format!("{id} to {thread}"));
    assert_eq!(
        Vec::from_iter(moved),
        ["0 to 20", "0 to 20", "1 to 20", "1 to 20"]
    );
}

#[test]
fn instances_share_the_tasks_even_if_one_has_threads_for_all() {
    let mut world = World::new(2);
    add(&mut world, &[0, 1, 2, 3]);
    add(&mut world, &[10, 11, 12, 13]);
    assert_eq!(
        world
            .placed(Active)
            .iter()
            .filter(|(_, thread)| *thread >= 10)
            .count(),
        2
    );
}

#[test]
fn a_standby_is_in_another_zone() {
    let mut world = World::new(8);
    world.configure("streams.num.standby.replicas", 1);
    world.configure("streams.rack.aware.assignment.tags", "zone");
    add(&mut world, &[0, 10, 20, 100]);
    let copies = &world.placed(Active) | &world.placed(Standby);
    assert_eq!(
        BTreeSet::from_iter(copies.iter().map(|(task, thread)| (task, thread / 100))).len(),
        3 * 8
    );
}

#[test]
fn a_standby_becomes_active_without_being_closed_even_if_an_answer_is_lost() {
    let mut world = World::new(6);
    world.configure("streams.num.standby.replicas", 1);
    add(&mut world, &[0, 10]);
    let standbys = BTreeSet::from_iter(world.placed(Standby).into_iter().filter(|it| it.1 == 0));
    world.stop(10, LEAVE_EPOCH);
    world.beat(0, Fate::AnswerLost);
    world.round();
    assert_eq!((&standbys & &world.placed(Active)).len(), 3);
}

#[test]
fn after_a_restart_tasks_go_where_their_newest_state_is() {
    for newest in [0, 10] {
        let (mut world, task) = (World::new(2), ("1".parse().unwrap(), 0));
        world.start(newest).stored.insert(task, 900);
        world.start(10 - newest).stored.insert(task, 5);
        world.settle();
        assert!(world.placed(Active).contains(&(task, newest)));
    }
}

#[test]
fn the_threads_of_a_restarted_instance_share_its_stateful_tasks() {
    let (mut world, stateful) = (World::new(4), "1".parse().unwrap());
    world
        .start(0)
        .stored
        .extend((0..4).map(|number| ((stateful, number), 9)));
    add(&mut world, &[1]);
    assert_eq!(
        world
            .placed(Active)
            .iter()
            .filter(|(task, thread)| task.0 == stateful && *thread == 1)
            .count(),
        2
    );
}
