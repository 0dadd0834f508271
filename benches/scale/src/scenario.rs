//! An hour in the life of a cluster, with what must hold after each phase.

use std::fmt;
use std::time::{Duration, Instant};

use klamm_engine::balance::{Measure, Standing};

use crate::cluster::{Cluster, Counts};
use crate::controller::{RACKS, broker_id};

pub const HEADINGS: &str = "| Phase | minutes | last change after, s | proposals | metadata, MB | comparisons | logs opened | moves | longest plan | controller's time | simulated in |\n|---|---|---|---|---|---|---|---|---|---|---|";

pub struct Phase {
    name: String,
    minutes: i64,
    last_change_s: i64,
    counts: Counts,
    took: Duration,
}

impl fmt::Display for Phase {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Phase {
            name,
            minutes,
            last_change_s,
            counts,
            took,
        } = self;
        let Counts {
            proposals,
            comparisons,
            opened_logs,
            moves,
            longest_plan,
            controller_time,
            ..
        } = counts;
        let megabytes = counts.metadata_bytes as f64 / 1e6;
        write!(
            f,
            "| {name} | {minutes} | {last_change_s} | {proposals} | {megabytes:.1} | {comparisons} | {opened_logs} | {moves} | {longest_plan:.2?} | {controller_time:.1?} | {took:.1?} |"
        )
    }
}

struct Scenario<R> {
    cluster: Cluster,
    report: R,
}

impl<R: FnMut(&Phase)> Scenario<R> {
    /// Lets something happen, and then time pass.
    fn phase(&mut self, name: &str, minutes: i64, event: impl FnOnce(&mut Cluster)) -> Counts {
        let (cluster, began) = (&mut self.cluster, Instant::now());
        let (start, mut last_change) = (cluster.now, cluster.now);
        event(cluster);
        while cluster.now - start < minutes * 60_000 {
            let version = cluster.image().version();
            cluster.step();
            if cluster.image().version() > version {
                last_change = cluster.now;
            }
        }
        let (counts, last_change_s) = (cluster.take_counts(), (last_change - start) / 1_000);
        (self.report)(&Phase {
            name: name.into(),
            minutes,
            last_change_s,
            counts,
            took: began.elapsed(),
        });
        counts
    }

    /// No active broker is further from the mean than the balancer tolerates.
    fn assert_even(&self, measures: &[Measure]) {
        let plan = self.cluster.balancer.plan(self.cluster.now);
        let active = Vec::from_iter(
            plan.brokers
                .iter()
                .filter(|it| it.standing == Standing::Active),
        );
        for measure in measures {
            let mean = active.iter().map(|it| it.of(*measure)).sum::<u64>() / active.len() as u64;
            let furthest = active
                .iter()
                .map(|it| it.of(*measure))
                .max_by_key(|it| it.abs_diff(mean));
            assert!(
                furthest.is_some_and(|it| it.abs_diff(mean) <= mean / 5),
                "{measure}: {furthest:?}, and the mean is {mean}"
            );
        }
    }
}

pub fn run(nodes: usize, partitions: usize, report: impl FnMut(&Phase)) {
    let mut scenario = Scenario {
        cluster: Cluster::start(nodes, partitions),
        report,
    };
    let name = format!(
        "start; a node shares partitions with up to {} others",
        scenario.cluster.partners_max()
    );
    scenario.phase(&name, 3, |_| ());
    assert_eq!(scenario.cluster.check(), 0);

    let idle = scenario.phase("nothing happens", 5, |_| ());
    assert_eq!(
        (idle.proposals, idle.comparisons, idle.opened_logs),
        (0, 0, 0)
    );

    let rack = || (1..nodes).step_by(RACKS);
    let failed = scenario.phase("a rack of a tenth of the nodes fails", 2, |it| {
        rack().for_each(|node| it.kill(node))
    });
    assert_eq!((failed.opened_logs, failed.moves), (0, 0));
    assert_ne!(scenario.cluster.check(), 0);
    let returned = scenario.phase("it returns", 6, |it| {
        rack().for_each(|node| it.start_node(node))
    });
    assert_eq!((returned.opened_logs, scenario.cluster.check()), (0, 0));

    scenario.phase(
        "a twentieth of the partitions gets traffic, half of it on a tenth of the nodes",
        5,
        skew_traffic,
    );
    scenario.assert_even(&[Measure::Traffic]);

    let added = nodes.div_ceil(50);
    scenario.phase(&format!("{added} nodes join"), 15, |it| {
        (nodes..nodes + added).for_each(|node| it.start_node(node))
    });
    assert_eq!(scenario.cluster.check(), 0);
    scenario.assert_even(&[
        Measure::Traffic,
        Measure::Bytes,
        Measure::Replicas,
        Measure::Leaders,
    ]);

    scenario.phase("one node dies for good", 21, |it| it.kill(0));
    assert_eq!(
        scenario
            .cluster
            .image()
            .replica_counts(broker_id(0))
            .replicas,
        0
    );
    assert_eq!(scenario.cluster.check(), 0);

    assert_eq!(scenario.phase("nothing happens", 3, |_| ()).proposals, 0);
}

fn skew_traffic(cluster: &mut Cluster) {
    let mut random = fastrand::Rng::with_seed(1);
    let image = cluster.controller.image.clone();
    for topic in image.topics() {
        for (number, partition) in topic.partitions.numbered() {
            let one_in = if partition.leader.0 % 10 == 3 { 4 } else { 36 };
            if random.u32(..one_in) == 0 {
                cluster.traffic.insert(topic.partition_id(number), 1 << 20);
            }
        }
    }
}

#[test]
fn twenty_nodes_get_through_the_hour() {
    run(20, 8_000, |phase| println!("{phase}"));
}
