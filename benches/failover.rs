//! How long writers wait when a node fails: `cargo bench --bench failover -- [ROUNDS [HIT…]]`. The hits are `leader`,
//! `controller`, `hang` and `restart`.
//!
//! Three nodes of this build, and for each of three partitions (three replicas, acks=all, synced) one
//! writer of Klamm's client library and one of librdkafka, at their defaults but for short back-offs before
//! retries. In each round one node is hit; of the writers to the partitions that it led, the longest time
//! between two acknowledgements from then on counts. Then the node comes back, and the next round begins when
//! all replicas are in sync again.

use std::time::{Duration, Instant};

use klamm::client::Client;
use klamm::model::BrokerId;
use klamm_harness::history::Outcome;
use klamm_harness::mixed_writers::{MixedWriters, PARTITIONS, TOPIC};
use klamm_harness::{Cluster, NODES};
use tokio::time::sleep;

/// The default number of rounds of each kind.
const ROUNDS: usize = 20;
/// How many records each writer gets acknowledged before and after a hit.
const RECORDS_BETWEEN: usize = 50;
/// How long a node hangs: longer than its session.
const HANGS: Duration = Duration::from_secs(3);
/// How long to wait for a suitable node to lead a partition.
const LEADER_MAX: Duration = Duration::from_secs(60);

/// The fault to inject into a node.
#[derive(Clone, Copy, Debug)]
enum Hit {
    KillLeader,
    KillController,
    Hang,
    Restart,
}

impl Hit {
    const ALL: [Hit; 4] = [
        Hit::KillLeader,
        Hit::KillController,
        Hit::Hang,
        Hit::Restart,
    ];

    /// The faults named on the command line, or all by default.
    fn asked_for() -> Vec<Hit> {
        let args: Vec<String> = std::env::args().collect();
        let is_asked = |hit: &Hit| args.iter().any(|arg| arg == hit.argument());
        let asked: Vec<Hit> = Hit::ALL.into_iter().filter(is_asked).collect();
        match asked.is_empty() {
            true => Hit::ALL.into(),
            false => asked,
        }
    }

    fn argument(self) -> &'static str {
        match self {
            Hit::KillLeader => "leader",
            Hit::KillController => "controller",
            Hit::Hang => "hang",
            Hit::Restart => "restart",
        }
    }

    fn name(self) -> &'static str {
        match self {
            Hit::KillLeader => "kill -9 of a leader that isn't the active controller",
            Hit::KillController => "kill -9 of the active controller, which leads too",
            Hit::Hang => "SIGSTOP of a leader for 3 s",
            Hit::Restart => "restart of a leader in good order",
        }
    }
}

/// Gaps of Klamm's writers, and of librdkafka's.
type Gaps = [Vec<Duration>; 2];

#[tokio::main(flavor = "multi_thread", worker_threads = 2)]
async fn main() {
    let rounds = std::env::args().skip(1).find_map(|arg| arg.parse().ok());
    let rounds: usize = rounds.unwrap_or(ROUNDS);
    // Hide the warnings that the faults cause.
    let quiet = [("RUST_LOG", "error")];
    let mut cluster = Cluster::start_with(NODES.len(), |_, _, address| address.into(), &quiet);
    let client = cluster.client().await;
    cluster.create_partitions(&client, TOPIC, PARTITIONS).await;
    let writers = MixedWriters::start(&cluster, &[]).await;
    println!("| {rounds} rounds of each; ms: median, max | Klamm's client | librdkafka |");
    println!("|---|---|---|");
    for hit in Hit::asked_for() {
        let mut gaps = Gaps::default();
        for round in 0..rounds {
            writers.await_all(RECORDS_BETWEEN).await;
            strike(hit, round, &mut cluster, &client, &writers, &mut gaps).await;
        }
        let [klamm, librdkafka] = gaps.map(summary);
        println!("| {} | {klamm} | {librdkafka} |", hit.name());
    }
    let sent = writers.stop().await.concat();
    let failed = sent.iter().filter(|sent| sent.outcome == Outcome::Unknown);
    println!("{} records written, {} failed", sent.len(), failed.count());
}

async fn strike(
    hit: Hit,
    round: usize,
    cluster: &mut Cluster,
    client: &Client,
    writers: &MixedWriters,
    gaps: &mut Gaps,
) {
    let (victim, led) = victim(hit, round, cluster, client).await;
    let begun = Instant::now();
    match hit {
        Hit::KillLeader | Hit::KillController => cluster.node(victim).kill(),
        Hit::Hang => {
            cluster.node(victim).pause();
            sleep(HANGS).await;
            cluster.node(victim).resume();
        }
        Hit::Restart => cluster.node(victim).stop(),
    }
    writers.await_all(RECORDS_BETWEEN).await;
    if !matches!(hit, Hit::Hang) {
        cluster.node(victim).restart();
    }
    cluster.await_in_sync(TOPIC).await;
    for partition in led {
        for (library, gaps) in gaps.iter_mut().enumerate() {
            gaps.push(writers.longest_gap_since(2 * partition + library, begun));
        }
    }
}

/// Picks a node for the fault, and returns it with the partitions that it leads.
async fn victim(
    hit: Hit,
    round: usize,
    cluster: &Cluster,
    client: &Client,
) -> (BrokerId, Vec<usize>) {
    let begun = Instant::now();
    loop {
        let controller = cluster.controller(client).await;
        let is_meant = |id: &BrokerId| match hit {
            Hit::KillController => *id == controller,
            Hit::KillLeader | Hit::Hang => *id != controller,
            Hit::Restart => true,
        };
        let mut led = [const { Vec::new() }; NODES.len()];
        for partition in 0..PARTITIONS {
            if let Some(leader) = cluster.leader_of(client, TOPIC, partition).await {
                led[leader.0 as usize - 1].push(partition as usize);
            }
        }
        // Rotate through the candidates from round to round.
        let mut nodes = NODES.into_iter().cycle().skip(round).take(NODES.len());
        let found = nodes.find(|id| is_meant(id) && !led[id.0 as usize - 1].is_empty());
        if let Some(id) = found {
            return (id, std::mem::take(&mut led[id.0 as usize - 1]));
        }
        assert!(begun.elapsed() < LEADER_MAX, "nobody can be hit: {led:?}");
        sleep(Duration::from_millis(50)).await;
    }
}

fn summary(mut gaps: Vec<Duration>) -> String {
    gaps.sort_unstable();
    match (gaps.get(gaps.len() / 2), gaps.last()) {
        (Some(median), Some(max)) => format!("{}, {}", median.as_millis(), max.as_millis()),
        _ => "-".into(),
    }
}
