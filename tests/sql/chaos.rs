//! Each result appears exactly once, while workers and brokers fail.
//!
//! A round has each fault once. There is one round, or as many as begin within `KLAMM_CHAOS_SECONDS`. `KLAMM_SEED` repeats the faults.

use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Arc, Weak};
use std::thread::{self, sleep};
use std::time::{Duration, Instant};

use klamm::client::Client;
use klamm_harness::process::Process;
use klamm_harness::rng::Rng;
use klamm_harness::sql::{User, retry};
use klamm_harness::{Cluster, NODES, env_number};

use crate::server::{SETTINGS, await_ready, numbers, record, runtime, write};
use Fault::*;

const SECOND: Duration = Duration::from_secs(1);
const PARTITIONS: i32 = 2;
const NUMBERS_PER_WRITE: i64 = 10;
/// The pause after a write, as a multiple of its duration. So a slow machine gets no more than it can process.
const PAUSE_PER_WRITE: u32 = 4;
/// Each number is joined with its half, so all state stays in use. A block spans several writes.
const QUERIES: &str = "
    CREATE STREAM pairs AS SELECT a.n, b.n AS half FROM t AS a (n BIGINT) JOIN t AS b (n BIGINT) \
                       ON a.n / 2 = b.n;
    CREATE TABLE blocks AS SELECT a.n / 25 AS block, count(*) AS c, sum(a.n) AS s
    FROM t AS a (n BIGINT) JOIN t AS b (n BIGINT) ON a.n / 2 = b.n GROUP BY block;
    CREATE TABLE totals WITH (key = n, format = json) AS SELECT a.n, sum(b.n) OVER (ORDER BY a.n) \
                       AS s
    FROM t AS a (n BIGINT) ASOF JOIN (SELECT n FROM t WHERE n % 7 = 0) b MATCH_CONDITION (a.n >= \
                       b.n);
    CREATE TABLE peaks AS SELECT n, s
    FROM (SELECT hop(n, '10 milliseconds', '5 milliseconds') AS w, min(n) AS n, sum(n) AS s FROM t \
                       AS t (n BIGINT) GROUP BY w)
    QUALIFY row_number() OVER (PARTITION BY n / 25 ORDER BY s DESC) <= 2;
    CREATE STREAM slim WITH (format = protobuf) AS SELECT n FROM t AS t (n BIGINT) WHERE n % 25 < \
                       20;
    CREATE TABLE sums AS SELECT n / 25 AS block, count(*) AS c, sum(n) AS s FROM t AS t (n BIGINT) \
                       GROUP BY block;
    CREATE STREAM matched AS SELECT t.n FROM t AS t (n BIGINT) JOIN slim ON t.n = slim.n;
    CREATE STREAM bursts WITH (grace = '0s') AS SELECT min(n) AS n, count(*) AS c FROM slim GROUP \
                       BY session(n, '2 milliseconds')";
const BLOCK: i64 = 25;

#[derive(Clone, Copy, Debug)]
enum Fault {
    Kill,
    LoseState,
    KillBroker,
}

struct Run {
    workers: [Process; 2],
    cluster: Cluster,
    user: User,
    sent: Arc<AtomicI64>,
    rng: Rng,
}

#[test]
#[ignore = "needs `cargo build -p klamm-sql`"]
fn each_result_appears_once_whatever_fails() {
    let cluster =
        Cluster::start_with(NODES.len(), |_, _, address| address.into(), SETTINGS).when_active();
    runtime().block_on(async {
        cluster
            .create_partitions(&cluster.client().await, "t", PARTITIONS)
            .await
    });
    cluster.nodes().iter().for_each(await_ready);
    let bootstrap = cluster.bootstrap();
    let user = User::new(&bootstrap, &format!("http://{}", cluster.nodes()[0].http));
    user.run(QUERIES);
    let mut run = Run {
        workers: [0, 1].map(|it| start_worker(&user, it)),
        cluster,
        user,
        sent: Arc::default(),
        rng: Rng::from_environment(),
    };
    let sent = Arc::downgrade(&run.sent);
    let writer = thread::spawn(move || runtime().block_on(write_input(&bootstrap, sent)));
    run.rounds();
    drop(run.sent);
    writer.join().unwrap();
}

fn start_worker(user: &User, number: usize) -> Process {
    user.worker_with(&[
        "--state-dir",
        &number.to_string(),
        "--session-timeout",
        "3s",
    ])
}

/// Writes consecutive numbers for as long as their counter exists.
async fn write_input(bootstrap: &str, sent: Weak<AtomicI64>) {
    let client = Client::connect(bootstrap).await.unwrap();
    while let Some(sent) = sent.upgrade() {
        let first = sent.fetch_add(NUMBERS_PER_WRITE, Ordering::Relaxed);
        let lines = numbers(first..first + NUMBERS_PER_WRITE);
        let placed = lines.iter().zip((0..PARTITIONS).cycle());
        let start = Instant::now();
        write(
            &client,
            placed.map(|(line, partition)| record("t", line).partition(partition)),
        )
        .await;
        tokio::time::sleep((start.elapsed() * PAUSE_PER_WRITE).clamp(SECOND / 5, SECOND)).await;
    }
}

impl Run {
    fn rounds(&mut self) {
        self.catch_up();
        let start = Instant::now();
        while start.elapsed().as_secs() < env_number("KLAMM_CHAOS_SECONDS", 1) {
            let mut faults = vec![Kill, LoseState, KillBroker];
            while !faults.is_empty() {
                sleep(self.rng.duration_below(SECOND));
                let fault = faults.swap_remove(self.rng.below(faults.len()));
                println!(
                    "{:.1?}, after {:?} records: {fault:?}",
                    start.elapsed(),
                    self.sent
                );
                self.inject(fault);
                // Otherwise the next fault hits the recovery from this one.
                if self.rng.one_in(2) || faults.is_empty() {
                    self.catch_up();
                }
            }
        }
    }

    fn inject(&mut self, fault: Fault) {
        self.assert_running();
        if let KillBroker = fault {
            runtime().block_on(self.cluster.await_in_sync("t"));
            let node = self.cluster.node(self.rng.pick(&NODES).unwrap());
            node.kill();
            sleep(self.rng.duration_below(2 * SECOND));
            return node.launch();
        }
        let victim = self.rng.below(self.workers.len());
        self.workers[victim].kill();
        let state = self.user.home.path().join(victim.to_string());
        if matches!(fault, LoseState) && state.exists() {
            std::fs::remove_dir_all(state).unwrap();
        }
        self.workers[victim] = start_worker(&self.user, victim);
    }

    fn assert_running(&mut self) {
        self.cluster.assert_running();
        assert!(
            self.workers.iter_mut().all(Process::is_running),
            "a worker has ended by itself"
        );
    }

    /// Waits for the results of all numbers so far, and of some that are still to be written.
    fn catch_up(&mut self) {
        let blocks = self.sent.load(Ordering::Relaxed) / BLOCK + 1;
        let end = blocks * BLOCK;
        self.await_result(
            &format!(
                "SELECT n, s FROM peaks WHERE n < {end} AND n % {BLOCK} >= 15 AND s = 10 * n + 45 \
                 ORDER BY n"
            ),
            (0..end)
                .filter(|n| [15, 20].contains(&(n % BLOCK)))
                .map(|n| format!("{n},{}", 10 * n + 45))
                .collect(),
        );
        self.await_result(
            &format!("SELECT n, half FROM pairs WHERE n < {end} ORDER BY n"),
            (0..end).map(|n| format!("{n},{}", n / 2)).collect(),
        );
        // Among all of a block's updates, one completes it, and none goes further.
        let sum = |block: i64| (block * BLOCK..(block + 1) * BLOCK).sum::<i64>();
        for table in ["blocks", "sums"] {
            self.await_result(
                &format!(
                    "SELECT c, s FROM records({table}) WHERE block < {blocks} AND c >= {BLOCK} \
                     ORDER BY block"
                ),
                (0..blocks)
                    .map(|it| format!("{BLOCK},{}", sum(it)))
                    .collect(),
            );
        }
        self.await_result(
            &format!("SELECT n FROM matched WHERE n < {end} ORDER BY n"),
            (0..end)
                .filter(|n| n % BLOCK < 20)
                .map(|n| n.to_string())
                .collect(),
        );
        self.await_result(
            &format!("SELECT n, c FROM bursts WHERE n < {end} ORDER BY n"),
            (0..blocks).map(|it| format!("{},20", it * BLOCK)).collect(),
        );
        // Until its row's predecessors have arrived, a total is too small.
        self.await_result(
            &format!(
                "SELECT n FROM (SELECT *, sum(n - n % 7) OVER (ORDER BY n) AS expected FROM \
                 totals) WHERE n < {end} AND s = expected ORDER BY n"
            ),
            (0..end).map(|n| n.to_string()).collect(),
        );
    }

    fn await_result(&mut self, query: &str, expected: Vec<String>) {
        let found = retry(|| {
            self.assert_running();
            let ended = self.user.csv(&[query]);
            // The node with the registry may be down.
            if ended.0.status.code() == Some(1) {
                return Err(ended.stderr());
            }
            match ended.rows() {
                rows if rows.len() >= expected.len() => Ok(rows),
                rows => Err(format!(
                    "{query} gives {} of {} rows",
                    rows.len(),
                    expected.len()
                )),
            }
        });
        for (index, row) in found.iter().enumerate() {
            assert_eq!(Some(row), expected.get(index), "{query}");
        }
    }
}
