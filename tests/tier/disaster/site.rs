//! [`Site`]: the current cluster, and what outlives it: the bucket, the connector's file and the model.

use std::collections::BTreeSet;
use std::fs;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::{Arc, LazyLock, Mutex, MutexGuard};

use klamm::client::Client;
use klamm::model::Timestamp;
use klamm_harness::binary;
use klamm_harness::damage::{Backup, files_below};
use klamm_harness::raw_producer::STATE_PARTITIONS;
use klamm_harness::rng::Rng;
use klamm_harness::wait::retry;
use serde_json::Value;
use tempfile::TempDir;
use tokio::runtime::Builder;

use super::model::Model;
use super::workload::{self, Outcome};
use crate::brokers::{Brokers, UPLOAD_INTERVAL};
use crate::bucket::{Bucket, KEY_FILE, URL};
use crate::{Output, poll};

/// Release 0.4.0 has only the latest upload. A run with its binary shows that the checks find faults.
pub static HAS_POINTS: LazyLock<bool> =
    LazyLock::new(|| Output::of(binary::klamm(), "backup list --help").code == 0);

pub struct Site {
    pub brokers: Brokers,
    pub bucket: Bucket,
    files: TempDir,
    pub model: Arc<Mutex<Model>>,
    pub life: Life,
}

/// What the operator knows about the current cluster.
#[derive(Default)]
pub struct Life {
    pub cluster: String,
    /// The id of the cluster from which it was restored.
    pub original: Option<String>,
    /// When its installation or restore was complete.
    pub began: Timestamp,
    /// Whether its points expire within seconds, so that their objects are collected during the run.
    pub forgets_soon: bool,
    /// From the start to the end of each command that has said that everything is backed up.
    pub backups: Mutex<Vec<Range<Timestamp>>>,
    /// Intact copies of the damaged objects.
    pub intact: Vec<Backup>,
    /// Points before this time may need the damaged objects.
    pub repaired: Timestamp,
}

pub struct Point {
    pub time: Timestamp,
    /// The option that restores it.
    pub option: String,
}

impl Site {
    /// Starts the first cluster of a chain, with the applications' topics.
    pub fn install(rng: &mut Rng) -> Site {
        let (bucket, files) = (Bucket::new(), TempDir::new().unwrap());
        let (brokers, life) = start(&bucket, files.path(), rng);
        let mut site = Site {
            brokers,
            bucket,
            files,
            model: Arc::default(),
            life,
        };
        workload::install(&site);
        site.begin_life();
        site
    }

    /// Replaces the cluster with an empty one, and returns what was known about the former.
    pub fn replace_cluster(&mut self, rng: &mut Rng) -> Life {
        self.brokers.kill_all();
        let (brokers, life) = start(&self.bucket, self.files.path(), rng);
        self.brokers = brokers;
        std::mem::replace(&mut self.life, life)
    }

    pub fn begin_life(&mut self) {
        self.life.began = Timestamp::now();
        self.life.cluster = self.with_client("asking for the id", async |client| {
            Ok((client.admin().describe_cluster().await?.cluster_id).to_string())
        });
    }

    pub fn model(&self) -> MutexGuard<'_, Model> {
        self.model.lock().unwrap()
    }

    /// The file that the connector reads.
    pub fn file(&self) -> PathBuf {
        self.files.path().join("input")
    }

    pub fn lines(&self) -> BTreeSet<String> {
        let text = fs::read_to_string(self.file()).unwrap();
        text.lines().map(String::from).collect()
    }

    pub fn folder(&self, cluster: &str) -> PathBuf {
        Path::new(&self.bucket.url).join(cluster)
    }

    /// The cluster's objects that have one of these extensions.
    pub fn objects(&self, cluster: &str, kinds: &[&str]) -> Vec<PathBuf> {
        let mut objects = files_below(&self.folder(cluster));
        objects.retain(|path| {
            kinds
                .iter()
                .any(|kind| path.extension() == Some(kind.as_ref()))
        });
        objects
    }

    /// Repeats the work, each time with a new client, until it succeeds.
    pub fn with_client<T>(&self, purpose: &str, work: impl AsyncFn(&Client) -> Outcome<T>) -> T {
        let runtime = Builder::new_current_thread().enable_all().build().unwrap();
        let attempt = async || work(&Client::connect(&*self.brokers.bootstrap()).await?).await;
        retry(purpose, || runtime.block_on(attempt()))
    }

    pub fn try_run(&self, line: &str) -> Output {
        logged(line, self.brokers.try_run(line))
    }

    #[track_caller]
    pub fn run(&self, line: &str) {
        self.try_run(line).expect(0, "");
    }

    /// Runs a command whose success means that all earlier writes are backed up, and returns whether it has succeeded.
    pub fn try_back_up(&self, command: &str) -> bool {
        let began = Timestamp::now();
        let has_succeeded = self.try_run(&format!("{command} --stall-timeout 5s")).code == 0;
        let mut backups = self.life.backups.lock().unwrap();
        backups.extend(has_succeeded.then(|| began..Timestamp::now()));
        has_succeeded
    }

    #[track_caller]
    pub fn back_up(&self) {
        poll(|| self.try_back_up("backup now"), bool::clone);
    }

    /// Runs `backup now` unless the cluster has taken a point by itself.
    pub fn ensure_point(&self) {
        if self.points(&self.life).is_empty() {
            self.back_up();
        }
    }

    /// A cluster's points since it has had the applications' topics, the oldest first.
    pub fn points(&self, life: &Life) -> Vec<Point> {
        if !*HAS_POINTS {
            return Vec::new();
        }
        let command = format!("backup list --cluster {} -o json", life.cluster);
        let listed = poll(|| self.brokers.try_run(&command), |output| output.code == 0).text;
        let mut values = serde_json::Deserializer::from_str(&listed).into_iter::<Vec<Value>>();
        let points = values.next().expect(&listed).expect(&listed).into_iter();
        let points = points.map(|point| Point {
            time: Timestamp(point["timestamp"].as_i64().unwrap()),
            option: format!("--at {}", point["time"].as_str().unwrap()),
        });
        points.filter(|point| point.time > life.began).collect()
    }

    pub fn verify(&self, cluster: &str, options: &str) -> Output {
        let (mut command, line) = (
            binary::klamm(),
            format!("backup verify --cluster {cluster} {options}"),
        );
        command.env(URL, &self.bucket.url);
        command.env(KEY_FILE, &self.bucket.key_file);
        logged(&line, Output::of(command, &line))
    }
}

impl Drop for Site {
    /// A failure may be hard to repeat, so it leaves the bucket on disk.
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.brokers.kill_all();
            let kept = TempDir::new().unwrap().keep();
            let _ = fs::rename(&self.bucket.url, kept.join("bucket"));
            let _ = fs::rename(&self.bucket.key_file, kept.join("key"));
            eprintln!("the bucket and its key are in {kept:?}");
        }
    }
}

fn start(bucket: &Bucket, files: &Path, rng: &mut Rng) -> (Brokers, Life) {
    let nodes = rng.pick(&[1, 3]).unwrap();
    let upload_interval = rng.pick(&["500", "2000", "3600000"]).unwrap();
    let scrub_interval = rng.pick(&["2000", "86400000"]).unwrap();
    let forgets_soon = rng.one_in(3) && *HAS_POINTS;
    let keep_points = if forgets_soon { "4000" } else { "86400000" };
    let mut settings = vec![
        (UPLOAD_INTERVAL, upload_interval),
        ("KLAMM__REMOTE__SCRUB_INTERVAL_MS", scrub_interval),
        ("KLAMM__REMOTE__GARBAGE_DELAY_MS", "2000"),
        ("KLAMM__LOG__RETENTION_CHECK_INTERVAL_MS", "300"),
        ("KLAMM__LOG__CLEANER_BACKOFF_MS", "300"),
        ("KLAMM__TOPICS__AUTO_CREATE_TOPICS_ENABLE", "false"),
        // So that the coordinators are on different nodes.
        (STATE_PARTITIONS, "3"),
        ("KLAMM__GROUPS__OFFSETS_TOPIC_NUM_PARTITIONS", "3"),
        ("KLAMM__CONNECT__READ_DIRECTORIES", files.to_str().unwrap()),
    ];
    settings.extend(HAS_POINTS.then_some(("KLAMM__REMOTE__KEEP_POINTS_MS", keep_points)));
    println!(
        "== {nodes} nodes: uploads every {upload_interval} ms, scrubs every {scrub_interval} ms, \
        points kept for {keep_points} ms"
    );
    let life = Life {
        forgets_soon,
        ..Life::default()
    };
    (bucket.start_with_backups(nodes, &settings), life)
}

fn logged(line: &str, output: Output) -> Output {
    let (now, Output { code, text }) = (Timestamp::now().0, &output);
    print!("{now}: `{line}` has exited with {code}\n{text}");
    output
}
