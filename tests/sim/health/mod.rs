//! Sick and busy nodes. The judge, the leaders that time their replicas and the metadata are the broker's own. The machines
//! are models, and even a healthy one stalls now and then. The oracle knows which machine was made sick, and when.

mod cluster;
mod machine;
mod outlook;

use std::ops::Range;

use klamm::engine::health::{Cause, TICK_MS};
use klamm_harness::env_number;

use crate::NODES;
use cluster::{Cluster, Load};
use machine::Sickness;

const SECOND: i64 = 1_000;
const MINUTE: i64 = 60 * SECOND;
/// A commit on healthy machines takes no longer, unless one of them stalls.
const HEALTHY_COMMIT_MS: i64 = 30;
/// A healthy machine stalls just before the verdict about a sick one.
const SEED_WITH_A_STALL: u64 = 2_701_080_013;

/// A seed takes seconds, so there are fewer of them than in the other simulators.
fn seeds() -> Range<u64> {
    let first = env_number("KLAMM_SEED", 1);
    first..first + env_number("KLAMM_SEEDS", 240).div_ceil(40)
}

/// A cluster that has run for a while under a light load.
fn warm_cluster(seed: u64) -> Cluster {
    let mut cluster = Cluster::new(seed);
    cluster.run(10 * SECOND);
    cluster
}

fn random_sickness(cluster: &mut Cluster) -> (usize, Sickness, Cause) {
    let (node, delay_ms) = (cluster.random.below(NODES), cluster.random.below(600));
    let delay_ms = 200 + delay_ms as i64;
    match cluster.random.below(5) {
        0 => (node, Sickness::SlowSyncs(delay_ms), Cause::Disk),
        1 => (node, Sickness::SlowSyncs(3 * SECOND), Cause::Disk),
        2 => (node, Sickness::SlowSyncs(60 * MINUTE), Cause::Disk),
        3 => (node, Sickness::SlowLinks(delay_ms), Cause::Network),
        _ => (node, Sickness::Starved(delay_ms), Cause::Cpu),
    }
}

/// Runs for as long as a verdict may take. While a healthy machine stalls too, the sick one doesn't stand out, and the
/// suspicion even fades. So each stall adds to that time.
fn run_until_verdict_is_due(cluster: &mut Cluster, mut duration_ms: i64) {
    let stalls = |cluster: &Cluster| -> usize {
        cluster.machines.iter().map(|machine| machine.stalls).sum()
    };
    while duration_ms > 0 {
        let earlier_stalls = stalls(cluster);
        cluster.run(duration_ms);
        duration_ms = (stalls(cluster) - earlier_stalls) as i64 * 2 * SECOND;
    }
}

#[test]
fn a_sick_node_is_left_out_within_seconds_and_returns_when_it_is_well() {
    for seed in seeds().chain([SEED_WITH_A_STALL]) {
        let mut cluster = warm_cluster(seed);
        for _ in 0..3 {
            let (node, sickness, cause) = random_sickness(&mut cluster);
            let case = format!("seed {seed}, node {node}, {sickness:?}");
            cluster.machines[node].sickness = Some(sickness);
            run_until_verdict_is_due(&mut cluster, 4 * SECOND);
            assert_eq!(cluster.slow_nodes(), [(node, cause)], "{case}");
            assert!(cluster.run(30 * SECOND) <= HEALTHY_COMMIT_MS, "{case}");
            assert_eq!(cluster.duties_of(node), (0, 0), "{case}");

            cluster.machines[node].sickness = None;
            cluster.run(MINUTE);
            assert_eq!(cluster.duties_of(node), (2, 6), "{case}");
        }
        assert_eq!(cluster.convictions, 3, "seed {seed}");
    }
}

#[test]
fn a_node_expects_its_verdict_in_time_to_hand_over_what_it_has_acknowledged() {
    for seed in seeds() {
        let mut cluster = warm_cluster(seed);
        let (node, sickness, _) = random_sickness(&mut cluster);
        for sickness in [
            sickness,
            Sickness::SlowLinks(400),
            Sickness::LossyLinks(300),
        ] {
            cluster.machines[node].sickness = Some(sickness);
            let is_found = (0..MINUTE / TICK_MS).any(|_| {
                cluster.run(TICK_MS);
                !cluster.slow_nodes().is_empty()
            });
            let needed_ms = TICK_MS + cluster.machines[node].link_ms();
            let case = format!("seed {seed}, {sickness:?}");
            assert!(is_found, "{case}");
            assert!(cluster.forewarning_ms(node) >= needed_ms, "{case}");
            cluster.machines[node].sickness = None;
            cluster.run(MINUTE);
        }
    }
}

#[test]
fn a_node_that_loses_packets_is_left_out_unless_all_do() {
    for seed in seeds() {
        let mut cluster = warm_cluster(seed);
        let (node, sickness) = (cluster.random.below(NODES), Sickness::LossyLinks(300));
        cluster.machines[node].sickness = Some(sickness);
        cluster.run(40 * SECOND);
        assert_eq!(
            cluster.slow_nodes(),
            [(node, Cause::Network)],
            "seed {seed}"
        );
        cluster.machines[node].sickness = None;
        cluster.run(40 * SECOND);
        assert_eq!(cluster.duties_of(node), (2, 6), "seed {seed}");

        for machine in &mut cluster.machines {
            machine.sickness = Some(sickness);
        }
        cluster.run(MINUTE);
        assert_eq!(cluster.convictions, 1, "seed {seed}");
    }
}

#[test]
fn a_sickness_that_comes_and_goes_moves_the_partitions_ever_more_rarely() {
    for seed in seeds().take(3) {
        let mut cluster = warm_cluster(seed);
        let (node, sickness, _) = random_sickness(&mut cluster);
        for _ in 0..15 {
            cluster.machines[node].sickness = Some(sickness);
            cluster.run(5 * SECOND);
            cluster.machines[node].sickness = None;
            cluster.run(30 * SECOND);
        }
        // It returns after 10 and 20 s, but isn't well for 40 s.
        assert_eq!(cluster.convictions, 3, "seed {seed}, {sickness:?}");
    }
}

#[test]
fn nobody_is_slow_when_all_are() {
    for seed in seeds() {
        let mut cluster = warm_cluster(seed);
        let (_, sickness, _) = random_sickness(&mut cluster);
        for sickness in [Some(sickness), None] {
            for node in 0..NODES {
                cluster.machines[node].sickness = sickness;
                cluster.run(100);
            }
            cluster.run(30 * SECOND);
        }
        assert_eq!(cluster.convictions, 0, "seed {seed}, {sickness:?}");
    }
}

#[test]
fn of_two_sick_nodes_in_three_at_most_one_is_left_out() {
    for seed in seeds() {
        let mut cluster = warm_cluster(seed);
        // If the second is about as slow as the first, nothing is gained without either.
        for expected in [1..=1, 0..=1] {
            let (node, sickness, _) = random_sickness(&mut cluster);
            cluster.machines[node].sickness = Some(sickness);
            cluster.run(20 * SECOND);
            let slow = cluster.slow_nodes();
            let is_sick = |(node, _): &(usize, Cause)| cluster.machines[*node].sickness.is_some();
            assert!(
                expected.contains(&slow.len()) && slow.iter().all(is_sick),
                "seed {seed}"
            );
        }
    }
}

#[test]
fn nobody_is_slow_when_a_backlog_queues_at_the_weakest_disk() {
    for seed in seeds() {
        let mut cluster = warm_cluster(seed);
        for load in [Load::Full, Load::Light, Load::Full] {
            cluster.load = load;
            cluster.run(MINUTE);
        }
        assert_eq!(cluster.convictions, 0, "seed {seed}");
    }
}

#[test]
fn a_backlog_that_moves_between_nodes_convicts_nobody_but_one_that_stays_does() {
    for seed in seeds().take(3) {
        let mut cluster = warm_cluster(seed);
        for node in (0..NODES).cycle().take(6) {
            cluster.machines[node].sickness = Some(Sickness::Backlog(SECOND));
            let duration_ms = cluster.random.below(20 * SECOND as usize) as i64;
            cluster.run(SECOND + duration_ms);
            cluster.machines[node].sickness = None;
        }
        assert_eq!(cluster.convictions, 0, "seed {seed}");

        cluster.machines[0].sickness = Some(Sickness::Backlog(SECOND));
        let is_found = (0..60).any(|_| {
            cluster.run(5 * SECOND);
            matches!(cluster.slow_nodes()[..], [(0, _)])
        });
        assert!(is_found, "seed {seed}");
    }
}

#[test]
fn a_hanging_disk_is_found_under_full_load() {
    for seed in seeds() {
        let mut cluster = warm_cluster(seed);
        cluster.load = Load::Full;
        cluster.run(20 * SECOND);
        let node = cluster.random.below(NODES);
        cluster.machines[node].sickness = Some(Sickness::SlowSyncs(60 * MINUTE));
        run_until_verdict_is_due(&mut cluster, 5 * SECOND);
        assert_eq!(cluster.slow_nodes(), [(node, Cause::Disk)], "seed {seed}");
    }
}
