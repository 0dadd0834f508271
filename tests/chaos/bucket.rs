//! Tiered storage and backups. Two topics keep only their last seconds on the nodes, so the other checks read their
//! histories from the bucket. All other topics are backed up.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

use klamm::client::Client;
use klamm::engine::tier::{ObjectKind, ObjectName};
use klamm::model::PartitionId;
use klamm::protocol::describe_remote::RemotePartition;
use klamm_harness::binary::klamm;
use klamm_harness::mixed_writers::TOPIC;
use klamm_harness::rng::Rng;
use klamm_harness::{Cluster, NODES, WAIT_MAX, eventually_async, log_files};
use tempfile::NamedTempFile;
use tokio::task::block_in_place;
use tokio::time::sleep;

use crate::store::{ObjectStore, StoreFault};
use crate::transactions::SOURCE;

pub const TIERED: [&str; 2] = [TOPIC, SOURCE];
const POLL_INTERVAL: Duration = Duration::from_millis(200);
const SETTINGS: [(&str, &str); 6] = [
    ("KLAMM__LOG__RETENTION_CHECK_INTERVAL_MS", "1000"),
    ("KLAMM__REMOTE__UPLOAD_INTERVAL_MS", "10000"),
    ("KLAMM__REMOTE__REQUEST_TIMEOUT_MS", "1000"),
    ("KLAMM__REMOTE__GARBAGE_DELAY_MS", "2000"),
    ("KLAMM__REMOTE__SCRUB_INTERVAL_MS", "10000"),
    ("KLAMM__REMOTE__CACHE_BYTES", "16777216"),
];

pub struct Bucket {
    pub store: ObjectStore,
    key: NamedTempFile,
}

pub fn random_fault(rng: &mut Rng) -> StoreFault {
    match rng.below(5) {
        0 => StoreFault::Refuse,
        1 => StoreFault::Hang,
        2 => StoreFault::CutAnswer,
        3 => StoreFault::Delay(Duration::from_millis(1500)),
        // An object may appear after its successor was committed, and after the garbage was collected.
        _ => StoreFault::Delay(Duration::from_secs(10)),
    }
}

impl Bucket {
    pub fn start() -> Bucket {
        let (store, key) = (ObjectStore::start(), NamedTempFile::new().unwrap());
        fs::write(&key, "0123456789abcdef".repeat(4)).unwrap();
        Bucket { store, key }
    }

    /// The environment of all nodes.
    pub fn settings(&self) -> Vec<(&'static str, String)> {
        let (mut settings, key) = (self.store.settings(), self.key.path().display());
        settings.extend(SETTINGS.map(|(name, value)| (name, value.into())));
        settings.push(("KLAMM__REMOTE__BACKUP_KEY_FILE", key.to_string()));
        settings
    }

    /// Turns tiering on. It is refused until all nodes have reached the bucket.
    pub async fn tier_topics(&self, cluster: &Cluster) {
        let configs = "remote.storage.enable=true local.retention.bytes=16384 segment.ms=5000";
        for topic in TIERED {
            let command = format!(
                "topic alter {topic} -c {} --bootstrap {}",
                configs.replace(' ', " -c "),
                cluster.bootstrap()
            );
            retry(async || self.run(&command)).await;
        }
    }

    /// After all writes: the backup is complete and intact, and the bucket has nothing else.
    pub async fn check(&self, cluster: &Cluster, client: &Client) {
        eventually_async("no request is delayed", || {
            !self.store.has_delayed_requests()
        })
        .await;
        // Earlier restore points keep their objects. The erasure fails while the nodes still report errors of the store, and
        // a connector that stores its offsets afterwards makes it necessary again.
        let erase = format!("backup erase --execute --bootstrap {}", cluster.bootstrap());
        let partitions = retry(async || {
            self.run(&erase)?;
            self.check_folders(client).await
        })
        .await;
        let verified = self.run("backup verify").unwrap();
        for topic in TIERED {
            let own = partitions.iter().filter(|it| it.topic == topic);
            let offsets: i64 = own.map(|it| it.local_start - it.start).sum();
            assert!(offsets > 0, "nothing of {topic} was read from the bucket");
            println!("bucket: {offsets} offsets of {topic} are only there");
        }
        let disturbed = self.store.disturbed_requests();
        print!("bucket: {disturbed} requests disturbed, no orphans. {verified}");
    }

    /// Compares each folder with what its partition's leader has committed. Returns the partitions.
    async fn check_folders(&self, client: &Client) -> Result<Vec<RemotePartition>, String> {
        let (admin, mut partitions) = (client.admin(), BTreeMap::new());
        for node in NODES {
            for it in admin.describe_remote(node, None).await.unwrap().partitions {
                let topic = admin.describe_topic(&it.topic).await.unwrap().id;
                partitions.insert(format!("{topic}/{}", it.partition), it);
            }
        }
        let mut folders = Folders::new();
        for cluster in fs::read_dir(self.store.directory()).unwrap() {
            list(&cluster.unwrap().path(), "", &mut folders);
        }
        for (folder, objects) in folders {
            let is_tidy = match (&*folder, partitions.get(&folder)) {
                ("", _) => {
                    let count =
                        |suffix| objects.keys().filter(|name| name.ends_with(suffix)).count();
                    // A node that is killed while the first nodes register leaves its marker. A node deletes its old
                    // claims only when it uploads again.
                    (1..=NODES.len()).contains(&count(".marker"))
                        && count(".marker") + count(".claim") + count(".home") == objects.len()
                }
                // The point that the erasure has taken, and one that may follow it.
                ("points", _) => objects.len() <= 2,
                // The last snapshot, and the one before it.
                ("metadata", _) => objects.len() <= 2,
                (_, partition) => partition.is_some_and(|it| has_only(it, &objects)),
            };
            if !is_tidy {
                let partition = partitions.get(&folder);
                return Err(format!(
                    "/{folder} has orphans: {objects:?} for {partition:?}"
                ));
            }
        }
        Ok(partitions.into_values().collect())
    }

    fn run(&self, command: &str) -> Result<String, String> {
        let mut klamm = klamm();
        klamm.args(command.split(' ')).envs(self.settings());
        let output = block_in_place(|| klamm.output()).unwrap();
        match output.status.success() {
            true => Ok(String::from_utf8(output.stdout).unwrap()),
            false => Err(format!("klamm {command}: {output:?}")),
        }
    }
}

/// The size of each object, by its folder and name.
type Folders = BTreeMap<String, BTreeMap<String, u64>>;

fn list(root: &Path, folder: &str, found: &mut Folders) {
    for entry in fs::read_dir(root.join(folder)).unwrap().flatten() {
        let name = entry.file_name().into_string().unwrap();
        match entry.metadata() {
            Ok(file) if file.is_file() => {
                _ = found
                    .entry(folder.into())
                    .or_default()
                    .insert(name, file.len())
            }
            Ok(_) => list(root, Path::new(folder).join(name).to_str().unwrap(), found),
            // It was deleted meanwhile.
            Err(_) => {}
        }
    }
}

/// Whether there is one manifest, and no more data than it lists.
fn has_only(partition: &RemotePartition, objects: &BTreeMap<String, u64>) -> bool {
    let sizes = |kind| {
        let objects = objects.iter();
        let found = objects.filter(move |it| ObjectName::parse(it.0).unwrap().kind == kind);
        found.map(|it| *it.1)
    };
    sizes(ObjectKind::Manifest).count() == 1
        && sizes(ObjectKind::Data).sum::<u64>() == partition.remote_bytes
}

async fn retry<T>(attempt: impl AsyncFn() -> Result<T, String>) -> T {
    let began = Instant::now();
    loop {
        match attempt().await {
            Ok(result) => return result,
            Err(problem) => assert!(began.elapsed() < WAIT_MAX, "{problem}"),
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// The replicas of a tiered partition begin at different offsets, and end with the same bytes.
pub fn assert_tails_equal(cluster: &Cluster, id: PartitionId) {
    let nodes = cluster.nodes().iter();
    let logs = Vec::from_iter(nodes.map(|node| log_files::batches(&node.log_dir(id))));
    let longest = logs.iter().max_by_key(|log| log.len()).unwrap();
    let agree = logs.iter().all(|log| longest.ends_with(log));
    assert!(agree, "the replicas of {id} differ");
}
