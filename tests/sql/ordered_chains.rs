//! No chain of queries loses a row of records that are in order, however producers and workers pause and fail.
//!
//! There are as many rounds of faults as begin within `KLAMM_CHAOS_SECONDS`. `KLAMM_SEED` repeats them.

use std::collections::BTreeMap;
use std::thread::sleep;
use std::time::{Duration, Instant};

use klamm_harness::env_number;
use klamm_harness::process::Process;
use klamm_harness::rng::Rng;
use serde_json::json;

use crate::server::{Server, record};

const PARTITIONS: usize = 3;
const MINUTE: i64 = 60_000;
const HOUR: i64 = 60 * MINUTE;
/// More than any of the streams holds a row back.
const LAG_MAX: i64 = 15 * MINUTE;
const ACTIONS_PER_ROUND: usize = 8;

/// Each stream has a time `n`, and the number `c` of the kept records that a row stands for.
const STREAMS: [(&str, &str); 6] = [
    (
        "slim",
        "WITH (partitions = 2) AS SELECT n, 1 AS c FROM t WHERE kept",
    ),
    (
        "minutes",
        "WITH (grace = '0s', format = json) AS SELECT tumble(n, '1 minute') AS n, count(*) AS c \
         FROM t WHERE kept GROUP BY 1",
    ),
    (
        "tens",
        "WITH (grace = '0s') AS SELECT tumble(n, '10 minutes') AS n, sum(c) AS c FROM minutes GROUP BY 1",
    ),
    (
        "unique_ids",
        "WITH (grace = '1 minute') AS SELECT n, 1 AS c FROM t WHERE kept \
         QUALIFY row_number() OVER (PARTITION BY id ORDER BY n::TIMESTAMP) = 1",
    ),
    (
        "unmatched",
        "WITH (grace = '0s') AS SELECT a.n, 1 AS c FROM t a LEFT JOIN t b \
         ON b.id = -a.id AND b.n BETWEEN a.n AND a.n + 300000 WHERE a.kept",
    ),
    (
        "halves",
        "AS SELECT n, 1 AS c FROM t WHERE kept AND id % 2 = 0 \
         UNION ALL SELECT n, 1 FROM t WHERE kept AND id % 2 = 1",
    ),
];

struct Producers<'a> {
    server: &'a Server,
    /// The time of each partition's last record.
    times: [i64; PARTITIONS],
    last_id: i64,
    /// The number of kept records in each hour.
    counts: BTreeMap<i64, i64>,
}

impl Producers<'_> {
    fn advance(&mut self, partition: usize, until: i64, is_kept: bool, rng: &mut Rng) {
        let mut lines = Vec::new();
        while self.times[partition] < until {
            self.times[partition] += rng.below(2 * MINUTE as usize) as i64;
            self.last_id += 1;
            let time = self.times[partition];
            *self.counts.entry(time / HOUR).or_default() += i64::from(is_kept);
            lines.push(json!({"id": self.last_id, "n": time, "kept": is_kept}).to_string());
        }
        let records = (lines.iter()).map(|line| record("t", line).partition(partition as i32));
        self.server.write(records);
    }

    /// Only the partitions that are behind get records. So a restarted query has to remember the time of the others.
    fn pass_next_hour(&mut self, rng: &mut Rng) -> i64 {
        let hour = self.times.iter().min().unwrap() / HOUR + 1;
        for partition in 0..PARTITIONS {
            self.advance(partition, hour * HOUR + LAG_MAX, !rng.one_in(3), rng);
        }
        hour
    }
}

#[test]
#[ignore = "needs `cargo build -p klamm-sql`, and takes minutes"]
fn a_long_search_finds_no_late_row_in_a_chain() {
    let (server, mut rng) = (Server::start(), Rng::from_environment());
    server.create("t", PARTITIONS as i32);
    let mut producers = Producers {
        server: &server,
        times: [0; PARTITIONS],
        last_id: 0,
        counts: BTreeMap::new(),
    };
    (0..PARTITIONS).for_each(|partition| producers.advance(partition, 1, true, &mut rng));
    for (name, definition) in STREAMS {
        server.run(&format!(
            "CREATE STREAM {name} {definition};
             CREATE STREAM hours_of_{name} WITH (grace = '0s') AS
             SELECT tumble(n, '1 hour') AS hour, sum(c) AS c FROM {name} GROUP BY hour"
        ));
    }
    let start_worker =
        |state| server.worker_with(&["--state-dir", state, "--session-timeout", "3s"]);
    let mut workers = ["a", "b"].map(|state| (state, start_worker(state)));
    let restart = |(state, worker): &mut (&'static str, Process)| {
        worker.kill();
        *worker = start_worker(state);
    };

    let start = Instant::now();
    while start.elapsed().as_secs() < env_number("KLAMM_CHAOS_SECONDS", 120) {
        for _ in 0..ACTIONS_PER_ROUND {
            match rng.below(8) {
                0 => restart(&mut workers[rng.below(2)]),
                1 => _ = server.run(&format!("PAUSE QUERY {}", rng.pick(&STREAMS).unwrap().0)),
                2 | 3 => sleep(rng.duration_below(Duration::from_secs(10))),
                _ => {
                    let partition = rng.below(PARTITIONS);
                    let until = producers.times[partition] + rng.below(3 * HOUR as usize) as i64;
                    producers.advance(partition, until, !rng.one_in(3), &mut rng);
                }
            }
        }
        for (name, _) in STREAMS {
            server.run(&format!("RESUME QUERY {name}"));
        }
        if rng.one_in(2) {
            // The next workers won't read these records again.
            for (name, _) in STREAMS {
                server.await_status(json!({"name": name, "lag": 0}));
            }
            workers.iter_mut().for_each(restart);
        }
        let end = producers.pass_next_hour(&mut rng);
        let counts = producers.counts.range(..end).map(|(_, count)| *count);
        let expected = Vec::from_iter(
            counts
                .filter(|count| *count > 0)
                .map(|count| count.to_string()),
        );
        let expected = Vec::from_iter(expected.iter().map(String::as_str));
        for (name, _) in STREAMS {
            let query = format!(
                "SELECT c FROM hours_of_{name} ORDER BY hour LIMIT {}",
                expected.len()
            );
            server.await_rows(&query, &expected);
        }
    }
}
