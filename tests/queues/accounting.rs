//! Real workers on three nodes, with jobs of random size and codec, signals, redrives, short retention, added partitions and
//! killed nodes. The jobs keep a journal, by which [`model`] accounts for each of them.
//!
//! `KLAMM_CHAOS_SECONDS` sets the duration, and `KLAMM_SEED` the actions.

mod model;

use std::fs;
use std::thread::sleep;
use std::time::{Duration, Instant};

use klamm::client::{Client, ProducerConfig, ProducerRecord};
use klamm::model::{BrokerId, Timestamp};
use klamm_harness::rng::Rng;
use klamm_harness::wait::retry;
use klamm_harness::{Cluster, env_number, eventually};
use rustix::process::Signal;
use serde_json::Value;
use tempfile::TempDir;
use tokio::runtime::Runtime;

use crate::*;
use model::Model;

/// Only [`GROUP`] rejects jobs.
const GROUPS: [&str; 2] = [GROUP, "others"];
const RETENTION_MS: i64 = 1_500;
/// Its arguments are the group and a directory. Each seventh job is rejected at the first offset where it is seen, and each
/// fifth fails once.
const JOB: &str = r#"
read -r id; bytes=$(wc -c); place=$KLAMM_PARTITION-$KLAMM_OFFSET; code=0
ln -s $place $2/$1-$id 2>/dev/null
[ $((id % 11)) != 0 ] || sleep 0.3
[ $((id % 5)) != 0 ] || [ $KLAMM_DELIVERY_COUNT != 1 ] || code=1
[ $((id % 7)) != 0 ] || [ $1 != workers ] || [ $(readlink $2/$1-$id) != $place ] || code=65
echo $1 $id $place $bytes $code >>$2/journal
exit $code
"#;

struct Scene {
    rng: Rng,
    runtime: Runtime,
    cluster: Cluster,
    client: Client,
    dir: TempDir,
    /// Each with its group.
    workers: Vec<(&'static str, Process)>,
    redrives: Vec<Process>,
    partitions: usize,
    model: Model,
}

impl Scene {
    fn begin() -> Scene {
        let settings = [("KLAMM__LOG__RETENTION_CHECK_INTERVAL_MS", "200")];
        let (cluster, runtime) = (
            Cluster::start_with(3, |_, _, address| address.into(), &settings),
            Runtime::new().unwrap(),
        );
        let client = runtime.block_on(cluster.client());
        runtime.block_on(cluster.create_partitions(&client, TOPIC, 1));
        let (rng, dir) = (Rng::from_environment(), tempfile::tempdir().unwrap());
        fs::write(dir.path().join("job"), JOB).unwrap();
        let (workers, redrives, model) = Default::default();
        let mut scene = Scene {
            rng,
            runtime,
            cluster,
            client,
            dir,
            workers,
            redrives,
            partitions: 1,
            model,
        };
        // A group holds nothing before its first worker.
        scene.produce();
        scene.drain();
        let configs = format!("-c retention.ms={RETENTION_MS} -c segment.ms=300");
        scene.insist(&format!(
            "topic alter jobs {configs} -c max.message.bytes=262144"
        ));
        scene
    }

    fn insist(&self, line: &str) -> String {
        retry(line, || run(&self.cluster.bootstrap(), line))
    }

    fn spawn(&self, line: &str) -> Process {
        Process::start(command(&self.cluster.bootstrap(), line), false)
    }

    fn described(&self, group: &str) -> Value {
        serde_json::from_str(&self.insist(&format!("queue describe {group} -o json"))).unwrap()
    }

    fn act(&mut self) {
        match self.rng.below(40) {
            0..16 => self.produce(),
            16..24 => self.start_workers(),
            24..30 => self.signal_a_worker(),
            30..34 => self.redrives.push(self.spawn("queue redrive workers")),
            34..37 => self.interrupt_a_redrive(),
            37 => self.let_retention_pass(),
            38 if self.partitions < 6 => {
                self.partitions += 1;
                self.insist(&format!(
                    "topic alter jobs --partitions {}",
                    self.partitions
                ));
            }
            _ => {
                self.cluster
                    .node(BrokerId(1 + self.rng.below(3) as i32))
                    .kill_and_restart();
                self.runtime.block_on(self.cluster.await_in_sync(TOPIC));
            }
        }
        sleep(self.rng.duration_below(Duration::from_millis(300)));
    }

    fn produce(&mut self) {
        let (codec, count, padding) = match self.rng.below(12) {
            0 => (Codec::None, 1, self.rng.bytes(261_900)),
            1 => (Codec::Zstd, 1, self.rng.bytes(100_000).repeat(24)),
            _ => (
                self.rng.pick(&Codec::ALL).unwrap(),
                1 + self.rng.below(8),
                vec![b'x'; self.rng.below(5_000)],
            ),
        };
        let config = ProducerConfig {
            codec,
            record_bytes_max: 4 << 20,
            ..ProducerConfig::default()
        };
        self.runtime.block_on(async {
            let producer = self.client.producer(config);
            for _ in 0..count {
                let value = [
                    format!("{}\n", self.model.add_job(padding.len())).as_bytes(),
                    &padding,
                ]
                .concat();
                let partition = Some(self.rng.below(self.partitions) as i32);
                let record = ProducerRecord {
                    partition,
                    ..ProducerRecord::to(TOPIC).value(&value)
                };
                producer.send(record).await.unwrap().await.unwrap();
            }
        });
    }

    /// Each group gets two. A worker that has ended by itself has failed.
    fn start_workers(&mut self) {
        for (_, worker) in &mut self.workers {
            assert!(worker.is_running(), "a worker has ended:\n{}", worker.log());
        }
        for group in GROUPS {
            for _ in self.workers.iter().filter(|(own, _)| *own == group).count()..2 {
                let dir = self.dir.path().display();
                self.workers.push((
                    group,
                    self.spawn(&format!(
                        "queue work jobs -g {group} -- sh {dir}/job {group} {dir}"
                    )),
                ));
            }
        }
    }

    fn signal_a_worker(&mut self) {
        if self.workers.is_empty() {
            return;
        }
        let (_, mut worker) = self.workers.swap_remove(self.rng.below(self.workers.len()));
        let signals: [&[Signal]; 3] = [
            &[Signal::KILL],
            &[Signal::TERM],
            &[Signal::TERM, Signal::INT],
        ];
        for signal in self.rng.pick(&signals).unwrap() {
            worker.signal(*signal);
        }
        worker.wait();
    }

    fn interrupt_a_redrive(&mut self) {
        let redrive = self.spawn("queue redrive workers");
        sleep(self.rng.duration_below(Duration::from_millis(200)));
        redrive.signal(self.rng.pick(&[Signal::INT, Signal::KILL]).unwrap());
        self.redrives.push(redrive);
    }

    /// With waiting jobs, and without workers.
    fn let_retention_pass(&mut self) {
        self.workers.clear();
        self.produce();
        let expired = Timestamp::now().0 + RETENTION_MS + 1_000;
        eventually("they have expired", || Timestamp::now().0 > expired);
    }

    /// Works and redrives until nothing is left.
    fn drain(&mut self) {
        self.redrives
            .drain(..)
            .for_each(|mut redrive| _ = redrive.wait());
        eventually("all jobs are finished", || {
            self.start_workers();
            _ = run(&self.cluster.bootstrap(), "queue redrive workers");
            let is_empty = |queue: Value| {
                queue["unfinished"] == 0
                    && queue["dead_letters"] == 0
                    && queue["partitions"].as_array().unwrap().len() == self.partitions
            };
            // Twice, since the markers of the redrive may be on their way.
            [GROUPS, GROUPS]
                .concat()
                .into_iter()
                .all(|group| is_empty(self.described(group)))
        });
    }
}

#[test]
#[ignore = "takes a minute"]
fn every_job_is_accounted_for_through_kills_signals_and_redrives() {
    let (mut scene, began) = (Scene::begin(), Instant::now());
    while began.elapsed().as_secs() < env_number("KLAMM_CHAOS_SECONDS", 30) {
        scene.act();
    }
    scene.drain();
    let letters = scene.insist("consume dlq.workers --raw --format %h");
    let journal = fs::read_to_string(scene.dir.path().join("journal")).unwrap();
    for group in GROUPS {
        let described = scene.described(group);
        scene
            .model
            .check(
                group,
                &journal,
                if group == GROUP { &letters } else { "" },
                &described,
            )
            .unwrap();
        println!(
            "{group}: {} done, {} failed",
            described["done"], described["failed"]
        );
    }
}
