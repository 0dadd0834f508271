//! Writes a fixture. `write.sh` runs it with a release's binaries.
//!
//! The release runs with its clock a century ahead. A broker takes a stored time in the future for the present, so on
//! whichever day the tests run, no transaction has timed out, no offset or producer has expired, and no waiting job is due.

use std::env;
use std::path::Path;
use std::process::Command;

use klamm::model::Timestamp;
use klamm::storage::meta::MetaStore;
use klamm_harness::wire::Wire;
use klamm_harness::{binary, eventually};
use tempfile::TempDir;

use crate::fixture::{Ending, Fixture, Release, run};
use crate::records::EVENTS;
use crate::server::{DATA, Server};
use crate::{bucket, journal, open_and_resume, queries, subjects_of, transactions};

const CLOCK_AHEAD_DAYS: i64 = 36_500;
/// Idle replicas sleep since this release, which then keeps their summaries in the replica table.
const SLEEPS_SINCE: Release = Release(0, 3, 0);
/// The least that a node accepts.
const SNAPSHOT_EVERY_BYTES: usize = 64 * 1024;

/// Without `write.sh`, today's broker writes a temporary fixture, so that the writer works at the next release.
#[test]
fn a_fixture_is_written_and_opens() {
    let scratch = TempDir::new().unwrap();
    let archive = scratch.path().join("fixture");
    let Ok(version) = env::var("KLAMM_FIXTURE_VERSION") else {
        let release = Release::parse(env!("CARGO_PKG_VERSION"));
        let fixture = Fixture { release, archive };
        write(&fixture, &[], |_| {});
        return open_and_resume(&fixture, Ending::Killed);
    };

    let release = Release::parse(&version);
    let program = env::var("KLAMM_FIXTURE_BINARY").unwrap();

    Timestamp::set_clock_ahead(CLOCK_AHEAD_DAYS * 86_400_000);
    let ahead = format!("+{CLOCK_AHEAD_DAYS}d");
    // The program `faketime` would stay between the test and the broker, and take the signals.
    let library = run(Command::new("faketime").args(["-m", "now", "printenv", "LD_PRELOAD"]));
    let clock = [
        ("LD_PRELOAD", library.trim()),
        ("FAKETIME", &ahead),
        ("FAKETIME_DONT_FAKE_MONOTONIC", "1"),
    ];
    let fixture = Fixture { release, archive };
    let variables = [&clock[..], &[(binary::OVERRIDE, &program)]].concat();
    write(&fixture, &variables, |server| {
        if env::var_os("KLAMM_SQL").is_some() {
            queries::write(server, &clock);
        }
    });
    Timestamp::set_clock_ahead(0);
    std::fs::copy(&fixture.archive, Fixture::of(release).archive).unwrap();
    open_and_resume(&fixture, Ending::Killed);
    open_and_resume(&fixture, Ending::Stopped);
}

/// `variables` are for the node's environment.
fn write(fixture: &Fixture, variables: &[(&str, &str)], write_queries: impl FnOnce(&Server)) {
    let (release, parent) = (fixture.release, TempDir::new().unwrap());
    let [killed, stopped] =
        [Ending::Killed, Ending::Stopped].map(|ending| parent.path().join(ending.directory()));
    let start = |settings: &[(&str, &str)]| {
        Server::start_with(&stopped, release, &[variables, settings].concat())
    };

    std::fs::create_dir(&stopped).unwrap();
    let mut server = start(&[
        ("KLAMM__LOG__CLEANER_BACKOFF_MS", "100"),
        ("KLAMM__LOG__RETENTION_CHECK_INTERVAL_MS", "100"),
    ]);
    subjects_of(release).for_each(|subject| (subject.write)(&server));
    write_queries(&server);
    if release >= bucket::SUBJECT.since {
        bucket::back_up(&server);
    }
    stop(&mut server);

    let mut server = start(journal::settings(release));
    if release >= transactions::SUBJECT.since {
        transactions::leave_open(&server);
    }
    journal::write(&server);
    server.node().kill();
    run(Command::new("cp").arg("-a").args([&stopped, &killed]));

    let bytes = SNAPSHOT_EVERY_BYTES.to_string();
    let mut settings = vec![("KLAMM__METADATA__SNAPSHOT_EVERY_BYTES", &*bytes)];
    let sleeps = release >= SLEEPS_SINCE;
    settings.extend(sleeps.then_some(("KLAMM__LOG__SLEEP_AFTER_MS", "500")));
    let mut server = start(&settings);
    cause_a_snapshot(&server);
    if sleeps {
        let native = Wire::connect(server.addresses().address.parse().unwrap());
        native.unwrap().await_sleeping(EVENTS, 1);
        let table = stopped.join(DATA).join("replica-table");
        eventually("the replica table is written", || table.exists());
    }
    stop(&mut server);
    fixture.pack(parent.path());
    assert!(has_snapshot(&stopped) && !has_snapshot(&killed));
}

fn stop(server: &mut Server) {
    server.node().stop();
    let marker = server.directory.join(DATA).join("clean-shutdown");
    assert!(marker.exists(), "the node hasn't stopped cleanly");
}

fn cause_a_snapshot(server: &Server) {
    let replicas = vec!["0:1"; 1_000].join(",");
    let configs = [("leader.replication.throttled.replicas", &*replicas)];
    for _ in 0..=SNAPSHOT_EVERY_BYTES / replicas.len() {
        server.create_topic("filler", 1, &configs);
        assert!(server.wire().delete_topic("filler").is_ok());
    }
}

/// Opens the metadata, which changes their files.
fn has_snapshot(directory: &Path) -> bool {
    let store = MetaStore::open(&directory.join(DATA).join("metadata")).unwrap();
    let current = store.tree("raft").unwrap().get(b"c");
    current.unwrap().is_some()
}
