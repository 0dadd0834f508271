//! A clean stop: requests in flight are answered, and the next start knows that the last run ended cleanly.

use std::assert_matches;
use std::path::PathBuf;

use klamm::model::ErrorCode;
use klamm::protocol::{fetch, join_group, produce};
use klamm_harness::batches::batch;
use klamm_harness::requests::{ACKS_ALL, fetch_request, only_partition, produce_request};
use klamm_harness::rng::noise;
use klamm_harness::wire::{Event, Wire};
use klamm_harness::{Broker, Setup, WAIT_MAX};
use rustix::process::Signal;

/// The exit code after a second stop signal: 128 plus the number of SIGINT.
const INTERRUPTED: i32 = 130;

fn clean_mark(setup: &Setup) -> PathBuf {
    setup.data_dir().join("clean-shutdown")
}

/// A connection to which the broker can't write what it has to say.
fn connect_and_never_read(broker: &Broker) -> Wire {
    let mut wire = broker.connect();
    wire.create_topic("large", 1, &[]);
    wire.append("large", &[noise(1_000_000)]);
    for _ in 0..32 {
        wire.send::<fetch::Api>(&fetch_request("large", 0, 0))
            .unwrap();
    }
    // Something of it has come, so the broker is at it.
    assert_matches!(wire.next_event(), Ok(Event::Frame(_)));
    wire
}

#[test]
fn sigterm_leaves_the_clean_mark_and_a_start_takes_it_away() {
    let setup = Setup::new();
    let broker = setup.start();
    let mut wire = broker.connect();
    wire.create_topic("orders", 2, &[]);
    wire.append("orders", &["a", "b"]);
    assert!(!clean_mark(&setup).exists());
    broker.stop();
    assert!(clean_mark(&setup).exists());
    let broker = setup.start();
    assert!(!clean_mark(&setup).exists());
    let mut wire = broker.connect();
    assert_eq!(wire.read_all("orders", 0).len(), 2);
    assert_eq!(wire.append("orders", &["c"]), 2);
    broker.kill();
    assert!(!clean_mark(&setup).exists());
}

#[test]
fn a_broker_that_is_stopped_right_after_its_start_stops_cleanly() {
    let setup = Setup::new();
    for _ in 0..10 {
        setup.start().stop();
        assert!(clean_mark(&setup).exists());
    }
}

#[test]
fn sigint_stops_like_sigterm() {
    let setup = Setup::new();
    let mut broker = setup.start();
    broker.signal(Signal::INT);
    assert!(broker.wait().success());
    assert!(clean_mark(&setup).exists());
}

#[test]
fn a_long_poll_ends_at_sigterm() {
    let broker = Setup::new().start();
    let mut wire = broker.connect();
    wire.create_topic("orders", 1, &[]);
    let request = fetch::Request {
        max_wait_ms: WAIT_MAX.as_millis() as i32,
        min_bytes: 1,
        ..fetch_request("orders", 0, 0)
    };
    let waiting = wire.send::<fetch::Api>(&request).unwrap();
    let after = wire.send::<produce::Api>(&produce_request("no", 0, 1, batch(&["a"])));
    assert_eq!(wire.correlation_ids(1), [after.unwrap()]);
    broker.signal(Signal::TERM);
    let (answered, answer) = wire.receive::<fetch::Api>().unwrap();
    assert_eq!(answered, waiting);
    assert_eq!(only_partition(answer.unwrap()).error_code, ErrorCode::None);
    wire.expect_close("the last answer");
}

/// A member that waits for others would wait for as long as they like.
#[test]
fn a_member_that_waits_for_its_group_gets_an_answer_at_sigterm() {
    // The first member of an empty group waits for others.
    let setup = Setup::new().with("groups.initial_rebalance_delay_ms", WAIT_MAX.as_millis());
    let broker = setup.start();
    let mut wire = broker.connect();
    let waiting = wire.begin_to_join("workers", Vec::new());
    let after = wire.send::<produce::Api>(&produce_request("no", 0, 1, batch(&["a"])));
    assert_eq!(wire.correlation_ids(1), [after.unwrap()]);
    broker.signal(Signal::TERM);
    let (answered, answer) = wire.receive::<join_group::Api>().unwrap();
    assert_eq!(answered, waiting);
    assert_eq!(answer.unwrap().error_code, ErrorCode::NotCoordinator);
    wire.expect_close("the last answer");
}

#[test]
fn requests_taken_before_sigterm_are_answered_and_no_others_are_in_the_log() {
    let setup = Setup::new();
    let mut broker = setup.start();
    let mut wire = broker.connect();
    wire.create_topic("orders", 1, &[]);
    for n in 0..2_000 {
        let request = produce_request("orders", 0, ACKS_ALL, batch(&[n.to_string()]));
        if wire.send::<produce::Api>(&request).is_err() {
            break; // The broker is gone.
        }
        if n == 1_000 {
            broker.signal(Signal::TERM);
        }
    }
    let mut answered = 0;
    while let Event::Frame(_) = wire.next_event().unwrap() {
        answered += 1;
    }
    assert!(broker.wait().success(), "{}", broker.log());
    let broker = setup.start();
    let read = broker.connect().read_all("orders", 0);
    assert_eq!(read.len(), answered);
    for (n, (offset, value)) in read.into_iter().enumerate() {
        assert_eq!((offset, value), (n as i64, n.to_string().into_bytes()));
    }
}

#[test]
fn no_new_connection_is_served_while_the_broker_drains() {
    let broker = Setup::new().start();
    let _never_read = connect_and_never_read(&broker);
    broker.signal(Signal::TERM);
    broker.wait_for_log("SIGTERM: stopping");
    match Wire::without_greeting(broker.address) {
        Err(_) => {}
        Ok(mut wire) => {
            wire.half_close();
            wire.expect_close("connecting to a broker that stops");
        }
    }
}

#[test]
fn a_peer_that_never_reads_holds_up_the_stop_no_longer_than_the_drain_timeout() {
    let setup = Setup::new().with("shutdown.drain_timeout_ms", 200);
    let mut broker = setup.start();
    let _never_read = connect_and_never_read(&broker);
    broker.signal(Signal::TERM);
    assert!(broker.wait().success(), "{}", broker.log());
    broker.wait_for_log("some requests got no response within shutdown.drain_timeout_ms");
    assert!(clean_mark(&setup).exists());
}

#[test]
fn sigint_twice_stops_at_once() {
    let setup = Setup::new().with("shutdown.drain_timeout_ms", WAIT_MAX.as_millis() * 2);
    let mut broker = setup.start();
    let _never_read = connect_and_never_read(&broker);
    broker.signal(Signal::INT);
    broker.wait_for_log("SIGINT: stopping");
    broker.signal(Signal::INT);
    assert_eq!(broker.wait().code(), Some(INTERRUPTED));
    assert!(!clean_mark(&setup).exists());
    let broker = setup.start();
    assert_eq!(broker.connect().read_all("large", 0).len(), 1);
}
