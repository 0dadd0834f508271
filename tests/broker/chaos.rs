//! Actors and services that are stopped, made to panic or stalled by name, under load. Each comes back, no acknowledged record is
//! lost, and callers get only a retriable error or a late answer.
//!
//! These tests need a build with the feature `chaos`, which has these faults.

use klamm::model::{ErrorCode, LeaderEpoch};
use klamm::protocol::{create_topics, describe_cluster, produce};
use klamm_harness::batches::batch;
use klamm_harness::history::{Copies, check};
use klamm_harness::http::{get, http_address};
use klamm_harness::requests::{
    ACKS_ALL, VITAL_SERVICE, create_request, only_result, produce_request,
};
use klamm_harness::rng::Rng;
use klamm_harness::wire::Wire;
use klamm_harness::{Broker, Setup, eventually};
use rustix::process::Signal;

use crate::client_load::ClientLoad;
use crate::load::{Load, Plan};

const PLAN: Plan = Plan {
    topic: "orders",
    partitions: 2,
    writers: 4,
    window: 1,
};

/// Batches that are acknowledged before and after each fault.
const BATCHES: usize = 30;
const STALL_MS: i32 = 300;
/// Far longer than it takes to fill a mailbox.
const LONG_STALL_MS: i32 = 10_000;
/// The least that the config allows.
const MAILBOX_CAPACITY: usize = 256;

fn inject(wire: &mut Wire, kind: &str, name: &str, fault: &str) -> ErrorCode {
    wire.inject(kind, name, fault, STALL_MS)
}

fn epoch_of(wire: &mut Wire, partition: usize) -> LeaderEpoch {
    wire.topic(PLAN.topic).partitions[partition].leader_epoch
}

/// A broker under load.
struct Scene {
    setup: Setup,
    broker: Broker,
    load: Load,
    wire: Wire,
}

impl Scene {
    fn begin() -> Scene {
        let setup = Setup::new();
        let broker = setup.start();
        let mut wire = broker.connect();
        wire.create_topic(PLAN.topic, PLAN.partitions, &[]);
        let load = Load::start(PLAN);
        load.broker_is_at(broker.address);
        load.wait_for_acknowledged(BATCHES);
        Scene {
            setup,
            broker,
            load,
            wire,
        }
    }

    /// Breaks the actor, and waits until it is back and everybody gets on.
    fn break_and_await(&mut self, kind: &str, name: &str, fault: &str) {
        let before = self.wire.actor(kind, name).restarts;
        assert_eq!(inject(&mut self.wire, kind, name, fault), ErrorCode::None);
        let restarts = before + u64::from(fault != "stall");
        let wire = &mut self.wire;
        eventually("the actor is back", || {
            let now = wire.actor(kind, name);
            now.restarts == restarts && now.state == "running"
        });
        self.load.wait_for_acknowledged(BATCHES);
    }

    /// Ends the load, and compares what is there with what was acknowledged. Returns how often a
    /// writer lost its connection, or gave up an answer that didn't come.
    fn end(mut self) -> usize {
        self.load.finish();
        for partition in 0..PLAN.partitions {
            let read = self.wire.read_all(PLAN.topic, partition);
            let history = self.load.history(partition);
            if let Err(violation) = check(&history, &read, Copies::AsOftenAsSent) {
                panic!("partition {partition}: {violation}\n{}", self.broker.log());
            }
        }
        let codes = self.load.codes();
        let fatal = codes.iter().find(|code| !code.is_retriable());
        assert_eq!(fatal, None, "{codes:?}\n{}", self.broker.log());
        self.load.disconnects()
    }
}

#[test]
fn a_partition_leader_that_panics_or_stops_is_rebuilt_in_the_next_epoch() {
    for fault in ["panic", "stop"] {
        let mut scene = Scene::begin();
        for _ in 0..3 {
            let before = epoch_of(&mut scene.wire, 1);
            let other = epoch_of(&mut scene.wire, 0);
            scene.break_and_await("partition_leader", "orders-1", fault);
            assert_eq!(epoch_of(&mut scene.wire, 1), before.next(), "{fault}");
            assert_eq!(epoch_of(&mut scene.wire, 0), other, "{fault}");
        }
        assert_eq!(scene.end(), 0);
    }
}

#[test]
fn a_controller_that_panics_or_stops_is_started_again() {
    for fault in ["panic", "stop"] {
        let mut scene = Scene::begin();
        for n in 0..3 {
            scene.break_and_await("controller", "controller", fault);
            scene.wire.create_topic(&format!("after-{n}"), 1, &[]);
        }
        assert_eq!(scene.load.codes(), [], "writers don't need the controller");
        assert_eq!(scene.end(), 0);
    }
}

#[test]
fn a_guardian_that_panics_or_stops_is_started_again_and_partitions_live_on() {
    for fault in ["panic", "stop"] {
        let mut scene = Scene::begin();
        let epochs = [0, 1].map(|partition| epoch_of(&mut scene.wire, partition));
        for n in 0..3 {
            scene.break_and_await("guardian", "guardian", fault);
            scene.wire.create_topic(&format!("after-{n}"), 1, &[]);
            scene.wire.append(&format!("after-{n}"), &["a"]);
        }
        let after = [0, 1].map(|partition| epoch_of(&mut scene.wire, partition));
        assert_eq!(after, epochs, "partitions have nothing to do with it");
        assert_eq!(scene.load.codes(), []);
        // And it still watches over those of the supervisor before it.
        scene.break_and_await("partition_leader", "orders-0", "panic");
        scene.break_and_await("controller", "controller", "panic");
        assert_eq!(scene.end(), 0);
    }
}

#[test]
fn a_partition_leader_that_dies_while_there_is_no_guardian_is_found_by_the_next_one() {
    let mut scene = Scene::begin();
    for _ in 0..3 {
        let before = scene.wire.actor("partition_leader", "orders-0").restarts;
        inject(&mut scene.wire, "guardian", "guardian", "panic");
        inject(&mut scene.wire, "partition_leader", "orders-0", "panic");
        let wire = &mut scene.wire;
        eventually("both are back", || {
            let leader = wire.actor("partition_leader", "orders-0");
            leader.restarts == before + 1
                && leader.state == "running"
                && wire.actor("guardian", "guardian").state == "running"
        });
        scene.load.wait_for_acknowledged(BATCHES);
    }
    assert_eq!(scene.end(), 0);
}

#[test]
fn a_connection_that_panics_or_stops_is_closed_and_its_client_comes_back() {
    for fault in ["panic", "stop"] {
        let mut scene = Scene::begin();
        let me = scene.wire.local_address().to_string();
        let connections = scene.wire.actors(Some("connection"));
        let others = connections.iter().filter(|actor| actor.name != me);
        for other in others {
            let injected = inject(&mut scene.wire, "connection", &other.name, fault);
            assert_eq!(injected, ErrorCode::None);
        }
        let load = &scene.load;
        eventually("all writers have come back", || {
            load.disconnects() >= PLAN.writers
        });
        scene.load.wait_for_acknowledged(BATCHES);
        assert_eq!(scene.end(), PLAN.writers);
    }
}

#[test]
fn a_stalled_actor_makes_its_callers_wait_and_nothing_else() {
    let mut scene = Scene::begin();
    for (kind, name) in [
        ("partition_leader", "orders-0"),
        ("controller", "controller"),
        ("guardian", "guardian"),
    ] {
        scene.break_and_await(kind, name, "stall");
    }
    assert_eq!(scene.load.codes(), []);
    assert_eq!(scene.end(), 0);
}

#[test]
fn an_overloaded_partition_refuses_requests_at_once_instead_of_queueing_them() {
    let setup = Setup::new().with("actors.partition_mailbox_capacity", MAILBOX_CAPACITY);
    let broker = setup.start();
    let mut wire = broker.connect();
    wire.create_topic(PLAN.topic, 1, &[]);
    // The requests of one connection could share a message.
    let mut queued: Vec<Wire> = (0..MAILBOX_CAPACITY).map(|_| broker.connect()).collect();
    let request = produce_request(PLAN.topic, 0, ACKS_ALL, batch(&["value"]));
    let depth = |wire: &mut Wire| wire.actor("partition_leader", "orders-0").mailbox_depth as usize;
    wire.inject("partition_leader", "orders-0", "stall", LONG_STALL_MS);
    // The broker's own messages may take places too, so each round fills only half of those that are left.
    let mut sent = 0;
    while let before @ ..MAILBOX_CAPACITY = depth(&mut wire) {
        let count = (MAILBOX_CAPACITY - before).div_ceil(2);
        for wire in &mut queued[sent..][..count] {
            wire.send::<produce::Api>(&request).unwrap();
        }
        sent += count;
        eventually("the requests are in the mailbox", || {
            depth(&mut wire) >= before + count
        });
    }

    let code = |wire: &mut Wire| {
        only_result(wire.receive::<produce::Api>().unwrap().1.unwrap()).error_code
    };
    wire.send::<produce::Api>(&request).unwrap();
    assert_eq!(code(&mut wire), ErrorCode::NotEnoughReplicas);
    assert_eq!(depth(&mut wire), MAILBOX_CAPACITY);
    for wire in &mut queued[..sent] {
        assert_eq!(code(wire), ErrorCode::None);
    }
    assert_eq!(wire.read_all(PLAN.topic, 0).len(), sent);
}

#[test]
fn changes_that_a_dying_controller_had_before_it_are_refused_as_retriable() {
    let broker = Setup::new().start();
    let (mut wire, mut other) = (broker.connect(), broker.connect());
    assert_eq!(
        inject(&mut other, "controller", "controller", "stall"),
        ErrorCode::None
    );
    let ask = |wire: &mut Wire, name: &str| {
        wire.send::<create_topics::Api>(&create_request(name, 1, &[]))
            .unwrap();
    };
    ask(&mut wire, "first");
    ask(&mut wire, "second");
    // Both wait behind the stall; the panic comes after them or before, as the mailbox has it.
    inject(&mut other, "controller", "controller", "panic");
    for _ in 0..2 {
        let (_, answer) = wire.receive::<create_topics::Api>().unwrap();
        let code = answer.unwrap().topics[0].error_code;
        assert!(code.is_ok() || code.is_retriable(), "{code}");
    }
    eventually("the controller is back", || {
        other.try_create_topic("third", 1, &[]).error_code.is_ok()
    });
}

#[test]
fn faults_at_random_under_load_lose_nothing() {
    let mut rng = Rng::from_environment();
    let mut scene = Scene::begin();
    for _ in 0..12 {
        let (kind, name) = match rng.below(5) {
            0 => ("controller", "controller"),
            1 => ("guardian", "guardian"),
            2 | 3 => ("partition_leader", "orders-0"),
            _ => ("partition_leader", "orders-1"),
        };
        let fault = ["panic", "stop", "stall"][rng.below(3)];
        // An actor that is just being rebuilt can't be broken.
        let injected = inject(&mut scene.wire, kind, name, fault);
        let refused = [ErrorCode::None, ErrorCode::InvalidRequest];
        assert!(refused.contains(&injected), "{injected}");
        scene.load.wait_for_acknowledged(rng.below(BATCHES));
    }
    let wire = &mut scene.wire;
    eventually("all actors run", || {
        let actors = wire.actors(None);
        actors.iter().all(|actor| actor.state == "running")
    });
    assert_eq!(scene.end(), 0);
}

#[test]
fn the_client_library_delivers_once_and_in_order_whichever_actor_fails() {
    let mut rng = Rng::from_environment();
    let broker = Setup::new().start();
    let mut wire = broker.connect();
    wire.create_topic(PLAN.topic, PLAN.partitions, &[]);
    let load = ClientLoad::start(broker.address, PLAN.topic, PLAN.partitions);
    for round in 0..12 {
        // At least one, so that the client has connected.
        load.wait_for_acknowledged(1 + rng.below(BATCHES));
        let partition = format!("orders-{}", round % PLAN.partitions);
        // One that is just being rebuilt can't be broken.
        inject(&mut wire, "partition_leader", &partition, "panic");
        if round % 4 == 0 {
            let me = wire.local_address().to_string();
            let connections = wire.actors(Some("connection"));
            for other in connections.iter().filter(|actor| actor.name != me) {
                inject(&mut wire, "connection", &other.name, "panic");
            }
        }
    }
    load.wait_for_acknowledged(BATCHES);
    load.end_and_check(&mut wire);
}

#[test]
fn a_broker_whose_actors_have_died_stops_in_good_order() {
    let mut scene = Scene::begin();
    scene.break_and_await("partition_leader", "orders-0", "panic");
    scene.break_and_await("guardian", "guardian", "panic");
    scene.load.finish();
    scene.broker.stop();
    assert!(scene.setup.data_dir().join("clean-shutdown").exists());
    let broker = scene.setup.start();
    let mut wire = broker.connect();
    let epoch = epoch_of(&mut wire, 0);
    assert!(epoch > LeaderEpoch(0), "{epoch}");
    wire.call::<describe_cluster::Api>(&describe_cluster::Request::default());
    for partition in 0..PLAN.partitions {
        let read = wire.read_all(PLAN.topic, partition);
        let history = scene.load.history(partition);
        assert_eq!(check(&history, &read, Copies::AsOftenAsSent), Ok(()));
    }
}

#[test]
fn every_service_is_restarted_and_does_its_work_again() {
    let mut scene = Scene::begin();
    let services = scene.wire.restartable_services();
    for expected in ["fencing", "native_listener", "sighup", "supervisor"] {
        assert!(services.iter().any(|it| it == expected), "{services:?}");
    }
    for name in &services {
        for fault in ["panic", "stop"] {
            scene.break_and_await("service", name, fault);
        }
        let detail = scene.wire.actor("service", name).detail;
        assert!(detail.ends_with(" s ago: an injected fault"), "{detail}");
    }
    assert_eq!(scene.wire.actor("guardian", "guardian").restarts, 0);
    scene.break_and_await("guardian", "guardian", "panic");
    scene.broker.connect().create_topic("after", 1, &[]);
    scene.broker.connect_kafka().append("after", &["a"]);
    scene.broker.signal(Signal::HUP);
    scene.broker.wait_for_log("SIGHUP: ");
    let (_, metrics) = get(http_address(&scene.broker), "/metrics");
    for line in [
        "klamm_service_up{service=\"fencing\"} 1\n",
        "klamm_service_restarts_total{service=\"fencing\"} 2\n",
        "klamm_service_last_failure_timestamp_seconds{service=\"fencing\"} ",
    ] {
        assert!(metrics.contains(line), "{line} in {metrics}");
    }
    assert_eq!(scene.end(), 0);
}

#[test]
fn a_vital_service_that_fails_stops_the_broker_with_an_error() {
    let setup = Setup::new();
    let mut broker = setup.start();
    let mut wire = broker.connect();
    wire.create_topic("orders", 1, &[]);
    wire.append("orders", &["a"]);
    assert!(inject(&mut wire, "service", VITAL_SERVICE, "panic").is_ok());
    assert_eq!(broker.wait().code(), Some(1));
    broker.wait_for_log("service login_revocation failed: panic: an injected fault");
    broker.wait_for_log("stopped, all logs are closed");
    assert_eq!(setup.start().connect().read_all("orders", 0).len(), 1);
}

#[test]
fn a_broker_without_a_supervisor_does_not_mark_its_data_as_clean() {
    let setup = Setup::new();
    let mut broker = setup.start();
    let mut wire = broker.connect();
    wire.create_topic("orders", 1, &[]);
    wire.stall_service("supervisor");
    assert!(inject(&mut wire, "guardian", "guardian", "panic").is_ok());
    broker.wait_for_log("an injected fault");
    broker.signal(Signal::TERM);
    assert!(!broker.wait().success());
    broker.wait_for_log("service supervisor didn't stop within 5 s");
    assert!(!setup.data_dir().join("clean-shutdown").exists());
}

#[test]
fn a_topic_that_is_deleted_while_its_leader_is_dead_is_gone() {
    let setup = Setup::new();
    let broker = setup.start();
    let mut wire = broker.connect();
    for round in 0..5 {
        wire.create_topic(PLAN.topic, 1, &[]);
        wire.append(PLAN.topic, &["a"]);
        inject(&mut wire, "partition_leader", "orders-0", "panic");
        assert_eq!(wire.delete_topic(PLAN.topic), ErrorCode::None, "{round}");
        let logs = setup.data_dir().join("logs");
        let count = || std::fs::read_dir(&logs).unwrap().count();
        eventually("its data is gone", || count() == 0);
        eventually("its actor is gone", || {
            wire.actors(Some("partition_leader")).is_empty()
        });
    }
}

#[test]
fn a_fault_of_an_unknown_actor_or_kind_is_refused() {
    let broker = Setup::new().start();
    let mut wire = broker.connect();
    for (kind, name, fault) in [
        ("partition_leader", "orders-0", "panic"),
        ("demon", "controller", "panic"),
        ("controller", "controller", "bless"),
    ] {
        assert_eq!(
            inject(&mut wire, kind, name, fault),
            ErrorCode::InvalidRequest
        );
    }
}
