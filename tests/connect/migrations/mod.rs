//! A copy equals its source, through every migration.
//!
//! The `application` changes tables and their definitions at random, and the `pipeline` carries them into four `copies`.
//! PostgreSQL's own rows are the oracle. A task may fail, but only with a remedy that an operator can follow.

mod application;
mod copies;
mod everyday;
mod pipeline;
mod types;

use std::time::{Duration, Instant};

use klamm_harness::env_number;
use klamm_harness::rng::Rng;

use application::Application;
use pipeline::{Converter, Pipeline, Servers, Setup};

/// The copies are compared after each series of actions.
const SERIES_OF_ROUND: usize = 3;
const ACTIONS_OF_SERIES: usize = 12;

/// New tables and connectors, some actions and faults, and the comparisons. The seed alone decides all but the timing.
fn round(servers: &mut Servers, seed: u64) {
    let mut rng = Rng::new(seed);
    let converter = Converter::ALL[seed as usize % Converter::ALL.len()];
    let setup = Setup {
        converter,
        is_exact: converter != Converter::Default || rng.one_in(2),
        partitions: rng.pick(&[1, 3]).unwrap(),
        publishes_all_tables: rng.one_in(2),
    };
    println!("KLAMM_SEED={seed}: {setup:?}");
    let mut application = Application::new(rng.clone(), setup);
    application.create_tables(&servers.database);
    let mut pipeline = Pipeline::start(servers, setup, &application::TABLES);
    for _ in 0..SERIES_OF_ROUND {
        for _ in 0..ACTIONS_OF_SERIES {
            application.act(&pipeline.servers.database);
            if rng.one_in(5) {
                pipeline.disturb(&mut rng);
            }
        }
        pipeline.await_equal_copies();
    }
    if converter != Converter::Protobuf {
        println!("{}", pipeline.verify_when_comparable().stdout());
    }
    pipeline.finish();
}

#[test]
#[ignore = "needs PostgreSQL, MinIO and klamm-sql"]
fn copies_equal_their_source_with_each_converter() {
    let mut servers = Servers::start();
    for seed in 0..Converter::ALL.len() as u64 {
        round(&mut servers, seed);
    }
}

#[test]
#[ignore = "a long run: just chaos-migrations"]
fn copies_equal_their_source_through_kills_and_new_migrations() {
    let end = Instant::now() + Duration::from_secs(env_number("KLAMM_CHAOS_SECONDS", 60));
    let mut servers = Servers::start();
    for seed in env_number("KLAMM_SEED", 100).. {
        round(&mut servers, seed);
        if Instant::now() >= end {
            break;
        }
    }
}
