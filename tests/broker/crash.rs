//! kill -9 under load, repeatedly and at random moments.
//!
//! `KLAMM_ROUNDS` sets the number of kills (5 by default), and `KLAMM_SEED` repeats the moments of a run.

use klamm::model::ErrorCode;
use klamm_harness::history::{Copies, check};
use klamm_harness::rng::Rng;
use klamm_harness::{Broker, Setup, env_number};

use crate::client_load::ClientLoad;
use crate::load::{Load, Plan};

const ROUNDS: u64 = 5;
/// The broker is killed after at most so many more acknowledged batches.
const BATCHES_MAX: usize = 400;

const PLAN: Plan = Plan {
    topic: "orders",
    partitions: 3,
    writers: 6,
    window: 8,
};

fn rounds() -> u64 {
    env_number("KLAMM_ROUNDS", ROUNDS)
}

/// Compares all that is in the log now with all that the writers know by now.
fn check_all(load: &Load, broker: &Broker, round: &str) {
    let mut wire = broker.connect();
    for partition in 0..PLAN.partitions {
        let read = wire.read_all(PLAN.topic, partition);
        let checked = check(&load.history(partition), &read, Copies::AsOftenAsSent);
        if let Err(violation) = checked {
            panic!(
                "{round}, partition {partition}: {violation}\n{}",
                broker.log()
            );
        }
    }
}

#[test]
fn acknowledged_records_survive_kill_9_at_any_moment() {
    let mut rng = Rng::from_environment();
    // Small segments, so that a kill also falls into a roll.
    let setup = Setup::new();
    let mut broker = setup.start();
    broker
        .connect()
        .create_topic(PLAN.topic, PLAN.partitions, &[]);
    let mut load = Load::start(PLAN);
    for round in 0..rounds() {
        load.broker_is_at(broker.address);
        load.wait_for_acknowledged(rng.below(BATCHES_MAX));
        load.broker_is_gone();
        broker.kill();
        broker = setup.start();
        check_all(&load, &broker, &format!("round {round}"));
    }
    load.broker_is_at(broker.address);
    load.finish();
    check_all(&load, &broker, "at the end");
    assert_eq!(load.codes(), [], "a kill is no reason for an error code");
    assert!(load.disconnects() >= PLAN.writers, "the kills hit nobody");
    broker.stop();
    let broker = setup.start();
    check_all(&load, &broker, "after a clean stop");
}

#[test]
fn records_of_the_client_library_are_there_once_and_in_order_after_kill_9() {
    let mut rng = Rng::from_environment();
    let setup = Setup::new()
        .with_fixed_port()
        .with("log.journal_min_logs", 1);
    let mut broker = setup.start();
    let mut wire = broker.connect();
    wire.create_topic(PLAN.topic, PLAN.partitions, &[]);
    let load = ClientLoad::start(broker.address, PLAN.topic, PLAN.partitions);
    for _ in 0..rounds() {
        load.wait_for_acknowledged(rng.below(BATCHES_MAX));
        broker.kill();
        broker = setup.start();
    }
    load.wait_for_acknowledged(1);
    load.end_and_check(&mut broker.connect());
}

#[test]
fn a_topic_that_was_just_created_outlives_kill_9() {
    let setup = Setup::new();
    for round in 0..3 {
        let broker = setup.start();
        let mut wire = broker.connect();
        let name = format!("orders-{round}");
        wire.create_topic(&name, 1, &[]);
        broker.kill();
        let broker = setup.start();
        let mut wire = broker.connect();
        assert_eq!(wire.topic(&name).error_code, ErrorCode::None);
        assert_eq!(wire.append(&name, &["a"]), 0);
        broker.kill();
    }
}
