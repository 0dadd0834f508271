//! The simulator of the archivers: three nodes with a few topics that are backed up, and a bucket, in one thread with a seed.
//! The broker's own [`Archiving`](klamm::engine::tier::Archiving) decides what each node does and when. A log is only a range of
//! offsets here, since [`tiering`](crate::tiering) checks the records.
//!
//! Faults: requests and commits fail, or take effect long after their sender has given up. Nodes restart, have stale metadata,
//! and take themselves for the active controller. The bucket is unmounted for a while. An operator deletes topics, and starts a
//! copy of the cluster's disks.
//!
//! `KLAMM_SEEDS` sets the number of seeds, and `KLAMM_SEED` the first one.

mod bucket;
mod node;
mod requests;
mod world;

use std::collections::BTreeSet;

use klamm_harness::env_number;
use klamm_harness::planted::assert_found;

use world::World;

/// Seeds when nobody asks for more.
const SEEDS: u64 = 40;
/// What must happen in [`SEEDS`] runs, or the invariants say little.
const EXPECTED: [&str; 7] = [
    "points expired",
    "garbage deleted",
    "claims shared",
    "copies stopped",
    "withdrawals",
    "reconciliations",
    "topics forgotten",
];

/// What must hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Invariant {
    /// An object stays for the garbage delay after the last committed manifest that lists it.
    ReadersFinish,
    /// A restore point has its objects, and stays until the next one is as old as points are kept.
    PointsStay,
    /// A deleted topic stays for the delete delay, and for as long as the backup of the metadata has it.
    DeletedTopicsStay,
    /// Once the original has committed work that it began after its disks were copied, the copy writes and deletes nothing.
    CopiesAreFenced,
    /// After the faults, the bucket gets all records and the latest topics, keeps nothing else, and is then left alone.
    BucketSettles,
}

/// A rule that the model breaks on purpose.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Broken {
    /// A sweep goes by the node's current pointer.
    NoGarbageDelay,
    /// A sweep goes by an earlier pointer, whatever the restore points have.
    PointsIgnored,
    /// Only the latest point is kept.
    NoKeepingTime,
    /// The controller purges a topic at once.
    NoDeleteDelay,
    /// Work is content with any earlier claim.
    AnyClaimCounts,
    /// A claim is written without a look at the other claims.
    ClaimsUnchecked,
    /// A deleted topic is forgotten after its first purge.
    OnePurge,
}

impl Broken {
    /// Each rule with the invariant whose check must find it, and a seed with which it does.
    const ALL: [(Broken, Invariant, u64); 7] = [
        (Broken::PointsIgnored, Invariant::PointsStay, 1),
        (Broken::NoKeepingTime, Invariant::PointsStay, 1),
        (Broken::NoGarbageDelay, Invariant::ReadersFinish, 0),
        (Broken::NoDeleteDelay, Invariant::DeletedTopicsStay, 1),
        (Broken::AnyClaimCounts, Invariant::CopiesAreFenced, 0),
        (Broken::ClaimsUnchecked, Invariant::CopiesAreFenced, 0),
        (Broken::OnePurge, Invariant::BucketSettles, 19),
    ];

    fn invariant(self) -> Invariant {
        let own = Broken::ALL.into_iter().find(|(broken, ..)| *broken == self);
        own.expect("each rule is listed").1
    }
}

#[test]
fn archivers_delete_nothing_too_early_and_leave_nothing_behind_with_any_seed() {
    let (first, seeds) = (
        env_number("KLAMM_SEED", 1),
        env_number("KLAMM_SEEDS", SEEDS),
    );
    let mut happened = BTreeSet::new();
    for seed in first..first + seeds {
        let run = World::new(seed, None).run();
        happened.extend(run.unwrap_or_else(|violation| panic!("seed {seed}, {violation}")));
    }
    for what in EXPECTED {
        assert!(seeds < SEEDS || happened.contains(what), "no {what}");
    }
}

#[test]
fn each_broken_rule_is_found_by_its_invariant() {
    let pinned = Broken::ALL.map(|(broken, _, seed)| (broken, seed));
    assert_found(&pinned, |seed, broken| {
        World::new(seed, broken).run().map(drop)
    });
}
