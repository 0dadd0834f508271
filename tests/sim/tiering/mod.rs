//! The simulator of tiered storage and backups: three replicas of one partition and a bucket, in one thread with a seed.
//! The broker's own code decides: [`klamm::engine::tier`], the metadata's replay, the follower's replica, and real logs on
//! a simulated disk. The store, the in-sync replicas and the actors around the cores are models.
//!
//! Faults: requests to the store and commits fail, hang, or take effect long after their sender has given up. Nodes have
//! stale metadata, so deposed leaders keep uploading and collecting garbage. Nodes lose power or their disks, and in a third
//! of all runs elections may be unclean. Records are deleted or expire, and tiering is turned off and on.
//!
//! Each [`rules::Invariant`] can be broken on purpose ([`Broken`]), and its own check must find that.
//!
//! `KLAMM_SEEDS` sets the number of seeds, and `KLAMM_SEED` the first one. With `KLAMM_TRACE=1` each event is printed.

mod checks;
mod jobs;
mod replica;
mod replication;
mod rules;
mod store;
mod world;

use std::collections::BTreeMap;
use std::panic::catch_unwind;

use klamm_harness::env_number;
use klamm_harness::planted::assert_found;

use rules::Broken;
use world::World;

/// Seeds when nobody asks for more.
const SEEDS: u64 = 25;
/// A log that starts within a batch diverges there; a snapshot of the producers is lost before it is needed; a node crashes
/// after it has cut committed records; a follower gets the start of a topic that it doesn't know to be tiered; a deposed leader
/// deletes records of such a topic. After unclean elections: a follower has deleted records of a later epoch than those that it
/// gets, with none left or with some; a leader's log begins where the bucket ends, with an earlier epoch. After a restart, an
/// incomplete index makes the backlog look larger than it is.
const RARE_SEEDS: [u64; 9] = [
    211,
    328,
    376,
    46,
    2_701_040_950,
    2_701_050_210,
    2_701_050_412,
    2_701_050_879,
    2_701_080_660,
];
/// What must happen in [`SEEDS`] runs, or the invariants say little.
const EXPECTED: [&str; 10] = [
    "uploads",
    "downloads",
    "manifests trimmed",
    "manifests discarded",
    "commits refused",
    "late requests",
    "backlogs expired",
    "leaders reset",
    "seeds compared",
    "restores",
];

#[test]
fn both_tiers_keep_all_records_and_the_bucket_nothing_else_with_any_seed() {
    let first = env_number("KLAMM_SEED", 1);
    let seeds = env_number("KLAMM_SEEDS", SEEDS);
    let (mut counts, mut failures) = (BTreeMap::<&str, u64>::new(), Vec::new());
    for seed in (first..first + seeds).chain(RARE_SEEDS) {
        let run = catch_unwind(|| World::new(seed, None).run());
        match run.unwrap_or_else(|_| Err("a panic".into())) {
            Ok(events) => events
                .into_iter()
                .for_each(|it| *counts.entry(it).or_default() += 1),
            Err(error) => failures.push(format!("seed {seed}, {error}")),
        }
    }
    println!("{seeds} seeds: {counts:?}");
    assert!(failures.is_empty(), "{}", failures.join("\n"));
    for what in EXPECTED {
        assert!(seeds < SEEDS || counts.contains_key(what), "no {what}");
    }
}

#[test]
fn each_broken_rule_is_found_by_its_invariant() {
    let pinned = Broken::ALL.map(|(broken, _, seed)| (broken, seed));
    assert_found(&pinned, |seed, broken| {
        World::new(seed, broken).run().map(drop)
    });
}
