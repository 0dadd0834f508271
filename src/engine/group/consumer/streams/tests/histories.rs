//! In random histories no task is ever active on two threads, and in the end each is active on one.

use std::collections::BTreeSet;

use proptest::prelude::*;

use super::super::Role;
use super::world::{Fate, ThreadId, World};
use crate::group::{LEAVE_EPOCH, STATIC_LEAVE_EPOCH};

const PARTITIONS: usize = 5;

#[derive(Clone, Debug)]
enum Event {
    Beat(Fate),
    Apply,
    Stop(i32),
    Crash,
    Standbys(usize),
    ReplaceCoordinator,
    Round,
}

fn history() -> impl Strategy<Value = Vec<(ThreadId, Event)>> {
    let event = prop_oneof![
        20 => Just(Event::Beat(Fate::Answered)),
        3 => Just(Event::Beat(Fate::AnswerLost)),
        2 => Just(Event::Beat(Fate::WriteFails)),
        12 => Just(Event::Apply),
        2 => (STATIC_LEAVE_EPOCH..=LEAVE_EPOCH).prop_map(Event::Stop),
        1 => Just(Event::Crash),
        2 => (0..3usize).prop_map(Event::Standbys),
        1 => Just(Event::ReplaceCoordinator),
        3 => Just(Event::Round),
    ];
    prop::collection::vec(
        (prop::sample::select(&[0, 1, 10, 11, 20][..]), event),
        0..150,
    )
}

fn play(mut world: World, history: Vec<(ThreadId, Event)>) {
    for (thread, event) in history {
        match event {
            Event::Beat(fate) => world.beat(thread, fate),
            Event::Apply => world.apply(thread),
            Event::Stop(epoch) => world.stop(thread, epoch),
            Event::Crash => drop(world.threads.remove(&thread)),
            Event::Standbys(count) => world.configure("streams.num.standby.replicas", count),
            Event::ReplaceCoordinator => world.replace_coordinator(),
            Event::Round => world.round(),
        }
        world.assert_exclusive();
    }
    world.start(0);
    world.configure("streams.num.standby.replicas", 2);
    world.settle();

    let active = world.placed(Role::Active);
    assert_eq!(active.len(), 2 * PARTITIONS);
    let counts = world
        .threads
        .keys()
        .map(|id| active.iter().filter(|it| it.1 == *id).count());
    assert!(counts.clone().max().unwrap() - counts.min().unwrap() <= 1);
    let processes = BTreeSet::from_iter(world.threads.keys().map(|id| id / 10));
    assert_eq!(
        world.placed(Role::Standby).len(),
        PARTITIONS * (processes.len() - 1)
    );
}

proptest! {
    #[test]
    fn each_task_is_active_on_one_thread(history in history()) {
        play(World::new(PARTITIONS), history);
    }
}

#[test]
#[should_panic(expected = "is active twice")]
fn a_revocation_that_is_confirmed_too_early_is_noticed() {
    let mut world = World::new(PARTITIONS);
    world.confirms_early = true;
    world.start(0);
    world.settle();
    let beat = Event::Beat(Fate::Answered);
    play(
        world,
        vec![
            (10, beat.clone()),
            (0, beat.clone()),
            (0, Event::Beat(Fate::AnswerLost)),
            (10, beat),
            (10, Event::Apply),
        ],
    );
}

#[test]
fn a_task_moves_on_although_its_owner_never_heard_of_it() {
    let mut world = World::new(PARTITIONS);
    for thread in [0, 10] {
        world.start(thread);
        world.settle();
    }
    let history = vec![
        (10, Event::Stop(LEAVE_EPOCH)),
        (0, Event::Beat(Fate::AnswerLost)),
        (20, Event::Beat(Fate::Answered)),
        (0, Event::Beat(Fate::Answered)),
    ];
    play(world, history);
}
