//! Real workers with few rights on three nodes, with jobs of random size, codec, key and delay, signals, redrives, short
//! retention, added partitions, and killed or frozen nodes. The jobs keep a journal, by which [`model`] accounts for each of them.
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
use klamm_harness::{Cluster, Node, env_number, eventually};
use rustix::process::Signal;
use serde_json::Value;
use tempfile::TempDir;
use tokio::runtime::Runtime;

use crate::*;
use model::{Job, Model};

/// Only [`GROUP`] rejects jobs. Each group has a user of the same name.
const GROUPS: [&str; 3] = [GROUP, "others", ORDERED];
/// The group with `klamm.share.ordering=key`.
const ORDERED: &str = "ordered";
const KEYS: usize = 24;
const RETENTION_MS: i64 = 1_500;
const DELAY_MS_MAX: usize = 1_000;
/// What the guide says that a redrive needs.
const REDRIVERS_RIGHTS: [&str; 8] = [
    "write topic jobs",
    "write topic dlq.workers",
    "read topic dlq.workers",
    "write transactional-id workers.redrive",
    "read group workers.redrive",
    "describe group workers",
    "describe-configs group workers",
    "describe-configs topic jobs",
];
/// Its arguments are the group and a directory. Each seventh job is rejected at the first offset where it is seen, and each
/// fifth fails once.
const JOB: &str = r#"
read -r id; bytes=$(wc -c); place=$KLAMM_PARTITION-$KLAMM_OFFSET; began=$(date +%s%3N); code=0
ln -s $place $2/$1-$id 2>/dev/null
[ $((id % 11)) != 0 ] || sleep 0.3
[ $((id % 5)) != 0 ] || [ $KLAMM_DELIVERY_COUNT != 1 ] || code=1
[ $((id % 7)) != 0 ] || [ $1 != workers ] || [ $(readlink $2/$1-$id) != $place ] || code=65
echo $1 $id $place $bytes $began $code >>$2/journal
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
        let settings = [
            ("KLAMM__LOG__RETENTION_CHECK_INTERVAL_MS", "200"),
            ("KLAMM__LISTENERS__NATIVE__AUTHENTICATION", "none,scram"),
            ("KLAMM__SECURITY__AUTHORIZATION", "acls"),
            ("KLAMM__SECURITY__SUPER_USERS", "User:ANONYMOUS"),
        ];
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
        scene.create_users();
        scene.set_ordering("key");
        scene.insist(&format!(
            "topic alter jobs -c klamm.delay.max.ms={DELAY_MS_MAX}"
        ));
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

    fn create_users(&self) {
        for group in GROUPS {
            let profile = self.profile(group);
            self.insist(&format!(
                "user create {group} --consume jobs --group {group} --out {profile}"
            ));
        }
        let profile = self.profile("redriver");
        self.insist(&format!("user create redriver --out {profile}"));
        for right in REDRIVERS_RIGHTS {
            self.insist(&format!("acl add --user redriver {right}"));
        }
    }

    fn profile(&self, user: &str) -> String {
        format!("{}/{user}", self.dir.path().display())
    }

    fn set_ordering(&self, ordering: &str) {
        self.insist(&format!(
            "config set --group {ORDERED} klamm.share.ordering={ordering}"
        ));
    }

    fn spawn(&self, line: &str) -> Process {
        Process::start(command(&self.cluster.bootstrap(), line), false)
    }

    fn spawn_redrive(&self) -> Process {
        let profile = self.profile("redriver");
        self.spawn(&format!("queue redrive workers --profile {profile}"))
    }

    fn described(&self, group: &str) -> Value {
        serde_json::from_str(&self.insist(&format!("queue describe {group} -o json"))).unwrap()
    }

    fn act(&mut self) {
        self.redrives.retain_mut(Process::is_running);
        match self.rng.below(80) {
            0..32 => self.produce(),
            32..48 => self.start_workers(),
            48..60 => self.signal_a_worker(),
            60..68 => self.redrives.push(self.spawn_redrive()),
            68..74 => self.interrupt_a_redrive(),
            74..76 => self.let_retention_pass(),
            76 if self.partitions < 6 => self.add_a_partition(),
            77 => self.harm_a_node(|node, pause| {
                node.pause();
                sleep(pause);
                node.resume();
            }),
            _ => self.harm_a_node(|node, _| node.kill_and_restart()),
        }
        sleep(self.rng.duration_below(Duration::from_millis(300)));
    }

    /// The fault also gets a random duration.
    fn harm_a_node(&mut self, fault: impl FnOnce(&mut Node, Duration)) {
        let node = self.cluster.node(BrokerId(1 + self.rng.below(3) as i32));
        fault(node, self.rng.duration_below(Duration::from_secs(8)));
        self.runtime.block_on(self.cluster.await_in_sync(TOPIC));
    }

    /// If the brokers refuse, it follows their advice.
    fn add_a_partition(&mut self) {
        let line = format!("topic alter jobs --partitions {}", self.partitions + 1);
        if run(&self.cluster.bootstrap(), &line).is_err() {
            eventually("the ordered jobs are finished", || {
                self.start_workers();
                self.described(ORDERED)["unfinished"] == 0
            });
            self.set_ordering("none");
            self.insist(&line);
            self.set_ordering("key");
        }
        self.partitions += 1;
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
                let delay_ms = self
                    .rng
                    .below(8 * DELAY_MS_MAX)
                    .saturating_sub(7 * DELAY_MS_MAX);
                let job = Job {
                    size: padding.len(),
                    key: self.rng.below(KEYS),
                    due: Timestamp::now().0 + delay_ms as i64,
                };
                let (key, due) = (job.key.to_string(), job.due.to_string());
                let headers = [Header {
                    key: "klamm.deliver.at",
                    value: Some(due.as_bytes()),
                }];
                let id = format!("{}\n", self.model.add_job(job));
                let value = [id.as_bytes(), &padding].concat();
                let record = ProducerRecord {
                    partition: Some((job.key % self.partitions) as i32),
                    key: Some(key.as_bytes()),
                    headers: &headers[..usize::from(delay_ms > 0)],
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
                let (dir, profile) = (self.dir.path().display(), self.profile(group));
                let worker = self.spawn(&format!(
                    "queue work jobs -g {group} --profile {profile} -- sh {dir}/job {group} {dir}"
                ));
                self.workers.push((group, worker));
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
        let redrive = self.spawn_redrive();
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
            self.spawn_redrive().wait();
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
    scene.model.check_order(ORDERED, &journal).unwrap();
    for group in GROUPS {
        let described = scene.described(group);
        let letters = if group == GROUP { &letters } else { "" };
        (scene.model.check(group, &journal, letters, &described)).unwrap();
        println!(
            "{group}: {} done, {} failed",
            described["done"], described["failed"]
        );
    }
}
