//! Today's broker opens what each release has stored, finds all of it, and continues to work with it.
//!
//! A release's binary has written its [`fixture`] once, driven by the [`writer`]. Each of the [`SUBJECTS`] is a module
//! that puts data in and says what must come out. The existing fixtures fix what a subject writes, so new kinds
//! of data get a new subject.
#![cfg(feature = "cli")]

mod access;
mod bucket;
mod configs;
mod connectors;
mod fixture;
mod groups;
mod journal;
mod queries;
mod queues;
mod records;
mod schemas;
mod server;
mod transactions;
mod writer;

use fixture::{Ending, Fixture, Release};
use server::Server;

/// A kind of stored data.
struct Subject {
    /// The first release that stores it.
    since: Release,
    write: fn(&Server),
    /// Asserts that everything is there, also after a restore from the bucket. It changes nothing.
    check: fn(&Server),
    /// Continues the work where the writer has left it.
    resume: fn(&Server),
}

const SUBJECTS: [Subject; 9] = [
    records::SUBJECT,
    configs::SUBJECT,
    groups::SUBJECT,
    transactions::SUBJECT,
    access::SUBJECT,
    schemas::SUBJECT,
    connectors::SUBJECT,
    queues::SUBJECT,
    bucket::SUBJECT,
];

fn subjects_of(release: Release) -> impl Iterator<Item = Subject> {
    let subjects = SUBJECTS.into_iter();
    subjects.filter(move |subject| subject.since <= release)
}

fn open_and_resume(fixture: &Fixture, ending: Ending) {
    let (release, copy) = (fixture.release, fixture.unpack(ending));
    if ending == Ending::Killed && release >= journal::SINCE {
        journal::lose_unsynced_records(&copy.path().join(server::DATA));
    }
    let server = Server::start(copy.path(), release);
    journal::check(&server);
    subjects_of(release).for_each(|subject| (subject.check)(&server));
    subjects_of(release).for_each(|subject| (subject.resume)(&server));
    server.run("cluster verify");
}

#[test]
fn each_release_is_continued_after_a_clean_stop() {
    for fixture in Fixture::all() {
        open_and_resume(&fixture, Ending::Stopped);
    }
}

#[test]
fn each_release_is_continued_after_a_crash() {
    for fixture in Fixture::all() {
        open_and_resume(&fixture, Ending::Killed);
    }
}

#[test]
fn the_backup_of_each_release_is_restored_to_a_new_cluster() {
    for fixture in Fixture::since(bucket::SUBJECT.since) {
        let copy = fixture.unpack(Ending::Killed);
        std::fs::remove_dir_all(copy.path().join(server::DATA)).unwrap();
        let server = Server::start(copy.path(), fixture.release);
        bucket::restore(&server);
        subjects_of(fixture.release).for_each(|subject| (subject.check)(&server));
        for subject in [groups::SUBJECT, schemas::SUBJECT, queues::SUBJECT] {
            (subject.resume)(&server);
        }
    }
}

#[test]
#[ignore = "needs `cargo build -p klamm-sql`"]
fn the_queries_of_each_release_resume_with_and_without_their_local_state() {
    for fixture in Fixture::since(queries::SINCE) {
        for ending in [Ending::Stopped, Ending::Killed] {
            let copy = fixture.unpack(ending);
            let state = copy.path().join(queries::STATE);
            assert!(state.exists(), "the fixture was written without klamm-sql");
            if ending == Ending::Killed {
                std::fs::remove_dir_all(state).unwrap();
            }
            queries::resume(&Server::start(copy.path(), fixture.release));
        }
    }
}
