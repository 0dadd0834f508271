//! The simulator: three nodes with the replicas of one partition, and their controller, in one thread with a seed. The
//! cores are the broker's own: the leader's and the follower's replica, the supervisor, and all decisions about the
//! metadata. Only logs, links and Raft are models.
//!
//! Faults: messages are late, lost, repeated or reordered. Nodes are killed, and lose what isn't synced, the log or the
//! whole disk. Actors fail, time leaps, disks are slow. The controller takes a running broker for dead. Metadata
//! arrive late, and requests for an ISR or their answers are lost. Records are deleted, or in a third of all runs
//! compacted, by each replica at its own times. In two fifths of all runs writes are rare, and replicas sleep.
//!
//! In a quarter of all runs one node has a bad disk ([`damage`]). It loses the end of its log or returns to an earlier
//! copy without noticing, or can't open the log any more. Any node may fail at any time then, also all at once.
//!
//! Checked after each step:
//!
//! - A record that was once committed at an offset never changes, on whichever leader.
//! - What can be read on a replica is committed, and lies within its log.
//! - Nothing is acknowledged that fewer replicas have than `min.insync.replicas`.
//! - Each running replica in sync has all committed records.
//! - No log starts behind records that nobody has deleted.
//! - No log has a record without the tombstone or marker that deletes it.
//!
//! At the end, after all faults, the replicas are in sync, and their logs are equal and have every acknowledged record.
//!
//! In half of all runs nothing is synced before it is acknowledged (`log.flush = "os"`). There a node is killed only
//! while another one has what it may lose.
//!
//! # The rules, and the switches that break them
//!
//! A checker that never fails proves nothing. So each rule can be broken on purpose ([`Broken`]), and the checker must
//! find it with the seed that is pinned for it.
//!
//! | rule | switches |
//! |---|---|
//! | 1 a log is cut by leader epoch, never by high watermark (KIP-101) | `TruncateByHighWatermark` |
//! | 2 a look-up is repeated until the logs share offset and epoch (KIP-279) | `OneLookUp` |
//! | 3 pushes and look-ups are fenced by the epoch, and name the record that they continue (KIP-320) | `StalePushTaken`, `AnyPushFits`, `StartFitsAnything` |
//! | 4 the high watermark goes by acknowledgements of the ISR in this epoch; a follower's is within its log | `StaleAckTaken`, `AloneInSync`, `HighWatermarkAboveEnd` |
//! | 5 the ISR grows by those who have caught up, and changes when that is committed | `JoinsBehind`, `LeavesBeforeCommitted` |
//! | 6 nothing is committed with fewer than `min.insync.replicas` in sync (KIP-966) | `BelowMinimum` |
//! | 7 nobody is elected from outside of ISR and eligible leaders | `UncleanElection` |
//! | 8 the mark of a clean shutdown counts once; without it a broker is in no ISR and not eligible | `UncleanCountsAsClean`, `CleanMarkStays` |
//! | 9 a proposal for the ISR has the broker epoch of each member (KIP-903) | `ProposalOfAnyLife`, `RetryInAnotherLife` |
//! | 10 only synced records are acknowledged | `AckBeforeSync` |
//! | 14 a missing log is not replaced by an empty one without a proof | `LostLogBeginsEmpty` |
//! | 15 no replica misses a tombstone or a marker | `AnyLogContinues`, `DeletionsGoEarly` |
//! | 16 a sleeping follower joins the ISR only with its leader's log, and the leader doesn't wake up meanwhile | `AnyLogIsSame`, `WakesWhileProposing` |
//! | 17 a replica that moves away stays until the move is complete | `DeletedWhileMoving` |
//! | 18 when no replica has stayed up, the logs of two eligible leaders are compared as they are on disk now | `OwnWordCounts`, `ReportOfAnyLife`, `UnsyncedLogReported` |
//! | 19 a follower keeps committed records that its leader lacks | `FollowsAnyLeader` |
//! | 20 a leader whose log is gone hands over | `MissingLogLeads` |
//! | 21 a repair takes only records with the same offset and epoch | `AnyEpochRepairs` |
//! | 22 a damaged log is given up only after another replica has verified its own | `GivenUpUnverified` |
//! | 23 a damaged log vouches for no other in an election | `DamagedLogAnswers` |
//! | 24 a log that ends before the last leader's epoch needs a second one to confirm it | `LatestEpochWins` |
//! | 25 a disk that has missed a run counts as another disk | `EarlierDiskCounts` |
//!
//! `KLAMM_SEEDS` sets the number of seeds, and `KLAMM_SEED` the first one.
//!
//! In [`growth`] two more nodes join, the balancer moves the replicas, and the voters change, during the same faults.
//! In [`repair`] records are damaged on all nodes.
//! [`health`], [`transactions`], [`tiering`] and [`archiving`] are further simulators, with their own cores and invariants.
#![cfg(feature = "broker")]

mod archiving;
mod control;
mod damage;
mod growth;
mod health;
mod links;
mod log;
mod metadata;
mod node;
mod records;
mod repair;
mod rules;
mod sleep;
mod tiering;
mod transactions;
mod truth;
mod world;

use klamm_harness::env_number;
use klamm_harness::planted::assert_found;

use rules::Broken;
use world::World;

const NODES: usize = 3;
const STEPS: usize = 4_000;
/// Seeds when nobody asks for more.
const SEEDS: u64 = 300;
/// These reach rare states. In the last, a deposed leader dies while it falls asleep.
const RARE_SEEDS: [u64; 5] = [3_932, 455, 430, 8_005, 5_408];

fn run(seed: u64, broken: Broken) -> Result<World, String> {
    let mut world = World::new(seed, broken);
    world.run(STEPS)?;
    Ok(world)
}

#[test]
fn acknowledged_records_are_kept_and_all_logs_agree_with_any_seed() {
    let (first, seeds) = (
        env_number("KLAMM_SEED", 1),
        env_number("KLAMM_SEEDS", SEEDS),
    );
    let (mut acknowledged, mut with_operator) = (0, 0);
    for seed in (first..first + seeds).chain(RARE_SEEDS) {
        match run(seed, Broken::Nothing) {
            Ok(world) => {
                acknowledged += world.acknowledged() as u64;
                with_operator += u64::from(world.has_needed_operator);
            }
            Err(error) => panic!("seed {seed}, {error}"),
        }
    }
    println!(
        "{seeds} seeds, {acknowledged} records acknowledged, {with_operator} needed an operator"
    );
    assert!(with_operator <= 1 + seeds / 200);
    // One seed may be all storm.
    let is_alive = seeds < 100 || acknowledged > 10 * seeds;
    assert!(is_alive, "{acknowledged} in {seeds} seeds");
}

#[test]
fn acknowledged_records_are_kept_whichever_nodes_are_declared_slow() {
    let first = env_number("KLAMM_SEED", 1);
    for seed in first..first + env_number("KLAMM_SEEDS", SEEDS / 3) {
        let mut world = World::new(seed, Broken::Nothing);
        world.has_slow_nodes = true;
        (world.run(STEPS)).unwrap_or_else(|error| panic!("seed {seed}, {error}"));
    }
}

#[test]
fn each_broken_rule_is_found() {
    assert_found(&Broken::PINNED, |seed, broken| {
        run(seed, broken.unwrap_or(Broken::Nothing)).map(drop)
    });
}
