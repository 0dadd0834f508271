//! The simulator of transactions: producers, a transaction coordinator and three partitions, one of which has a group
//! coordinator, in one thread with a seed. The cores are the broker's own: [`TransactionShard`], [`GroupShard`], the
//! leader's [`Verifications`] and the log's [`PartitionTransactions`]. Logs, links, clients and the actors around the
//! cores are models. A log is one sequence with a committed part: replication has its own simulator.
//!
//! Faults: messages are late or lost, and those between brokers are repeated. Leaders and coordinators fail over, and
//! lose some of what isn't committed. A deposed coordinator goes on answering and sending markers. Writes fail.
//! Producers of both protocols repeat requests on new connections, give up, pause, crash, and stay on as zombies.
//! Transactions time out, ids expire, and epochs run out.
//!
//! The committed log of the coordinator says what is true ([`history`]). The invariants ([`Invariant`]) are checked
//! whenever something that they speak of changes. Each can be broken on purpose ([`Broken`]), and its own check must
//! find that.
//!
//! One known weakness of the protocol before KIP-890 is allowed: a late TxnOffsetCommit has neither a sequence nor an
//! epoch of its own, so it may become a part of the producer's next transaction.
//!
//! `KLAMM_SEEDS` sets the number of seeds, and `KLAMM_SEED` the first one. With `KLAMM_TRACE=1` each event is printed.
//!
//! [`TransactionShard`]: klamm::engine::transaction::TransactionShard
//! [`GroupShard`]: klamm::engine::group::GroupShard
//! [`Verifications`]: klamm::engine::replica::Verifications
//! [`PartitionTransactions`]: klamm::storage::log::PartitionTransactions
//! [`Invariant`]: rules::Invariant

mod coordinator;
mod events;
mod group;
mod history;
mod log;
mod partition;
mod producer;
mod rules;
mod world;

use std::collections::BTreeMap;

use klamm_harness::env_number;
use klamm_harness::planted::assert_found;

use rules::Broken;
use world::World;

/// Seeds when nobody asks for more.
const SEEDS: u64 = 100;
/// What must happen in [`SEEDS`] runs, or the invariants say little.
const EXPECTED: [&str; 9] = [
    "commits of version 1",
    "commits of version 2",
    "aborts",
    "timeouts",
    "epochs used up",
    "ids expired",
    "producers fenced",
    "answers of deposed coordinators",
    "offsets pending",
];

#[test]
fn transactions_are_atomic_and_none_hangs_with_any_seed() {
    let first = env_number("KLAMM_SEED", 1);
    let seeds = env_number("KLAMM_SEEDS", SEEDS);
    let mut counts: BTreeMap<&str, u64> = BTreeMap::new();
    for seed in first..first + seeds {
        let run = World::new(seed, None).run();
        for (what, count) in run.unwrap_or_else(|error| panic!("seed {seed}, {error}")) {
            *counts.entry(what).or_default() += count;
        }
    }
    println!("{seeds} seeds: {counts:?}");
    for what in EXPECTED {
        assert!(seeds < SEEDS || counts.contains_key(what), "no {what}");
    }
}

#[test]
fn each_broken_rule_is_found_by_its_invariant() {
    assert_found(&Broken::PINNED, |seed, broken| {
        World::new(seed, broken).run().map(drop)
    });
}
