//! Each result appears exactly once, while instances and brokers fail.
//!
//! A round has each fault once. There is one round, or as many as begin within `KLAMM_CHAOS_SECONDS`. `KLAMM_SEED` repeats the faults.

mod checker;
mod worker;
mod workload;

use std::cell::Cell;
use std::time::Instant;

use klamm_harness::rng::Rng;
use klamm_harness::{Cluster, NODES, env_number};
use klamm_streams::Client;
use tempfile::TempDir;
use tokio::time::sleep;

use crate::app::SECOND;
use crate::topics::Reader;
use Fault::*;
use checker::Checker;
use worker::Worker;

#[derive(Clone, Copy, Debug)]
enum Fault {
    Kill,
    LoseState,
    Stop,
    Pause,
    KillBroker,
}

struct Run<'a> {
    workers: [Worker; 2],
    cluster: Cluster,
    client: &'a Client,
    checker: Checker<'a>,
    rng: Rng,
}

#[tokio::test]
async fn each_result_appears_once_whatever_fails() {
    let settings = [
        ("KLAMM__GROUPS__MIN_SESSION_TIMEOUT_MS", "1000"),
        ("KLAMM__TRANSACTIONS__STATE_LOG_NUM_PARTITIONS", "3"),
        // Retention would delete the results, whose timestamps are in 1970.
        ("KLAMM__LOG__RETENTION_CHECK_INTERVAL_MS", "86400000"),
    ];
    let cluster = Cluster::start_with(NODES.len(), |_, _, address| address.into(), &settings);
    let (client, sent) = (cluster.client().await, Cell::new(0));
    cluster.await_all_active(&client).await;
    for topic in ["in", "out"] {
        cluster
            .create_partitions(&client, topic, workload::PARTITIONS)
            .await;
    }
    let mut run = Run {
        workers: [None, Some("named")].map(|id| Worker::start(cluster.bootstrap(), id)),
        cluster,
        client: &client,
        checker: Checker::new(Reader::new(&client, "out").await, &sent),
        rng: Rng::from_environment(),
    };
    tokio::select! {
        () = workload::write_input(&client, &sent) => {}
        () = run.rounds() => println!("{} records were sent", sent.get()),
    }
}

impl Run<'_> {
    async fn rounds(&mut self) {
        self.catch_up().await;
        let start = Instant::now();
        while start.elapsed().as_secs() < env_number("KLAMM_CHAOS_SECONDS", 1) {
            let mut faults = vec![Kill, LoseState, Stop, Pause, KillBroker];
            while !faults.is_empty() {
                sleep(self.rng.duration_below(SECOND)).await;
                let fault = faults.swap_remove(self.rng.below(faults.len()));
                println!("{:.1?}: {fault:?}", start.elapsed());
                self.inject(fault).await;
                // Otherwise the next fault hits the recovery from this one.
                if self.rng.one_in(2) || faults.is_empty() {
                    self.catch_up().await;
                }
            }
        }
    }

    async fn inject(&mut self, fault: Fault) {
        let victim = self.rng.below(self.workers.len());
        let worker = &mut self.workers[victim];
        worker.assert_running();
        match fault {
            Kill => {
                worker.process.kill();
                worker.restart();
            }
            LoseState => {
                worker.process.kill();
                worker.dir = TempDir::new().unwrap();
                worker.restart();
            }
            Stop => {
                worker.stop().await;
                worker.restart();
            }
            Pause => {
                worker.await_membership(self.client, true).await;
                worker.process.pause();
                worker.await_membership(self.client, false).await;
                sleep(self.rng.duration_below(2 * SECOND)).await;
                worker.process.resume();
            }
            KillBroker => {
                self.cluster.await_in_sync("out").await;
                let node = self.cluster.node(self.rng.pick(&NODES).unwrap());
                node.kill();
                sleep(self.rng.duration_below(2 * SECOND)).await;
                node.launch();
            }
        }
    }

    async fn catch_up(&mut self) {
        let all_run = || {
            self.cluster.assert_running();
            self.workers.iter_mut().for_each(Worker::assert_running);
        };
        self.checker.catch_up(all_run).await;
    }
}
