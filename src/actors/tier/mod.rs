//! Tiered storage and backups on one node (ADR 0061). `klamm_engine::tier` decides, and `klamm_remote` talks to the store.
//!
//! Nothing here keeps state that matters: each service starts from the metadata and the replicas' gauges. They share one thread,
//! and downloads have another, so no replica ever waits for the store.
//!
//! | File | Contents |
//! |---|---|
//! | `tiered_log` | answers clients from both tiers |
//! | `registration` | makes sure that this node has the cluster's bucket |
//! | `claims` | makes sure that no copy of the cluster uses it |
//! | `scheduler` | finds the partitions that have work to do |
//! | `job` | one step of that work, which ends with a commit |
//! | `upload`, `download` | move records between a log and the bucket |
//! | `reconcile` | continues after the bucket and the metadata have differed |
//! | `collector` | deletes garbage, and notices missing objects |
//! | `snapshots`, `purge` | on the active controller: back up the metadata, and purge deleted topics |
//! | `restore` | creates topics from a backup |
//! | `status` | what operators see |

mod claims;
mod collector;
mod download;
mod job;
mod purge;
mod reconcile;
mod registration;
mod restore;
mod scheduler;
mod snapshots;
mod status;
mod tiered_log;
mod upload;

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use actix::{Arbiter, ArbiterHandle};
use tokio::runtime::{Builder, Handle, Runtime};
use tokio::sync::{oneshot, watch};

use crate::controller::ControllerHandle;
use crate::log_dir::LogDir;
use crate::partition::{LocalTopic, PartitionHandle, Partitions};
use crate::service::{OnFailure, Services};
use claims::LastClaim;
use klamm_config::Remote;
use klamm_engine::metadata::change::Change;
use klamm_engine::metadata::remote::RemoteCommand;
use klamm_engine::metadata::{BrokerDefaults, MetadataImage};
use klamm_model::{
    Backoff, ClusterId, ErrorCode, PartitionId, Refusal, TRANSACTIONS_TOPIC, Timestamp, lock,
};
use klamm_platform::platform;
use klamm_remote::{Archive, BucketError, Reader};
use status::{Activity, Problems};
use upload::UploadLimits;

pub use tiered_log::{PendingDownload, TieredLog};

const RETRY_BACKOFF: Backoff = Backoff::new(Duration::from_millis(100), Duration::from_secs(10));
/// For uploads, and again for downloads. Each request takes a blocking thread, which ends when it is idle.
const REQUESTS_MAX: usize = 64;
/// How often the services look for work, unless the upload interval is shorter.
const TICK: Duration = Duration::from_secs(1);
/// How long a starting node waits for the store, so that its first clients can create tiered topics.
const START_WAIT: Duration = Duration::from_secs(1);

/// What tiering needs of its node.
pub struct TierSetup {
    /// The node's cluster.
    pub cluster: ClusterId,
    /// Its `[remote]`.
    pub config: Remote,
    /// Reads and changes the metadata.
    pub controller: ControllerHandle,
    /// Its replicas.
    pub partitions: Partitions,
    /// For the free space.
    pub log_dir: LogDir,
    /// What topics inherit from its config file.
    pub defaults: BrokerDefaults,
    /// Takes a key and a value of `_klamm_connect`, and returns the value with which it is restored, if that is another.
    pub restored_connector: fn(&[u8], &[u8]) -> Option<Vec<u8>>,
}

/// A node's way to the bucket. One without a bucket has it too, since it may have replicas of tiered topics.
pub struct Tiers {
    node: TierSetup,
    reader: Option<Reader>,
    /// Where the services run, if there is a bucket.
    thread: Option<ArbiterHandle>,
    /// Whether this node is registered, and the store has answered lately.
    is_ready: watch::Sender<bool>,
    limits: UploadLimits,
    claim: tokio::sync::Mutex<LastClaim>,
    /// When an operator last asked for a backup.
    requested_at: Mutex<Timestamp>,
    /// The partitions for which this node has written objects since their last collection.
    changed: Mutex<BTreeSet<PartitionId>>,
    /// The metadata that this node has backed up last.
    saved: Mutex<Option<Arc<MetadataImage>>>,
    problems: Problems,
}

#[derive(Clone, Debug, thiserror::Error)]
enum TierError {
    #[error(transparent)]
    Bucket(#[from] BucketError),
    /// By the leader or the controller.
    #[error("{0}")]
    Refused(#[from] Refusal),
    /// The bucket isn't the cluster's, or not only.
    #[error("{0}")]
    Foreign(String),
}

type Result<T, E = TierError> = std::result::Result<T, E>;

impl From<TierError> for Refusal {
    fn from(error: TierError) -> Refusal {
        match error {
            TierError::Refused(refusal) => refusal,
            error => storage_error(error),
        }
    }
}

fn storage_error(reason: impl ToString) -> Refusal {
    Refusal::new(ErrorCode::KafkaStorageError, reason.to_string())
}

impl Tiers {
    /// Starts the services. Without an archive, there is at most a registration to withdraw.
    pub async fn start(
        node: TierSetup,
        archive: Option<Archive>,
        services: &Services,
    ) -> Arc<Tiers> {
        let reader = match archive {
            Some(archive) => Some(Reader::new(
                archive,
                node.config.cache_bytes,
                start_download_thread().await,
            )),
            None => None,
        };
        let tiers = Arc::new(Tiers {
            claim: LastClaim::new(node.controller.node).into(),
            limits: UploadLimits::new(node.config.upload_bytes_per_second),
            thread: reader
                .is_some()
                .then(|| Arbiter::with_tokio_rt(runtime).handle()),
            node,
            reader,
            is_ready: watch::Sender::new(false),
            requested_at: Mutex::new(Timestamp::NONE),
            changed: Mutex::default(),
            saved: Mutex::default(),
            problems: Problems::default(),
        });
        if let Some(thread) = &tiers.thread {
            tiers.start_services(services, thread);
            _ = tokio::time::timeout(START_WAIT, tiers.ready()).await;
        } else if tiers
            .image()
            .remote()
            .has_bucket(tiers.node.controller.node)
        {
            let tiers = tiers.clone();
            services.start("bucket", OnFailure::Restart, async move || {
                tiers.unregister().await
            });
        }
        tiers
    }

    fn start_services(self: &Arc<Self>, services: &Services, thread: &ArbiterHandle) {
        self.start_service(services, thread, "bucket", async |it| {
            it.stay_registered().await
        });
        self.start_service(services, thread, "uploads", async |it| it.run_jobs().await);
        self.start_service(services, thread, "bucket_scrub", async |it| {
            it.collect_garbage().await
        });
        self.start_service(services, thread, "bucket_purge", async |it| {
            it.purge_deleted_topics().await
        });
        self.start_service(services, thread, "metadata_backup", async |it| {
            it.back_up_metadata().await
        });
    }

    fn start_service(
        self: &Arc<Self>,
        services: &Services,
        thread: &ArbiterHandle,
        name: &str,
        run: impl AsyncFn(&Tiers) + Send + 'static,
    ) {
        let tiers = self.clone();
        services.start_on(thread, name, OnFailure::Restart, async move || {
            run(&tiers).await
        });
    }

    /// Uploads what is waiting for the interval, without waiting for that.
    pub fn start_backup(&self) -> Result<(), Refusal> {
        if !self.backs_up() {
            return Err(Refusal::new(
                ErrorCode::InvalidRequest,
                "backups are off: set remote.url and remote.backup_key_file",
            ));
        }
        *lock(&self.requested_at) = Timestamp::now();
        Ok(())
    }

    fn image(&self) -> Arc<MetadataImage> {
        self.node.controller.latest_image()
    }

    fn reader(&self) -> Result<&Reader, Refusal> {
        self.reader
            .as_ref()
            .ok_or_else(|| storage_error("this broker has no bucket: set remote.url"))
    }

    fn backs_up(&self) -> bool {
        self.node.config.backup_key_file.is_some()
    }

    /// No transaction outlives a restore, so their state isn't backed up.
    fn backs_up_topic(&self, topic: &LocalTopic) -> bool {
        self.backs_up() && topic.name.as_str() != TRANSACTIONS_TOPIC
    }

    /// The topic's replicas that this node leads.
    fn led<'a>(
        &self,
        image: &'a MetadataImage,
        topic: &'a LocalTopic,
    ) -> impl Iterator<Item = &'a PartitionHandle> {
        let node = self.node.controller.node;
        topic.partitions.values().filter(move |it| {
            image.partition(it.id()).is_some_and(|it| it.leader == node) && it.role().is_some()
        })
    }

    fn is_active_controller(&self) -> bool {
        self.node.controller.active_broker() == self.node.controller.node
    }

    fn tick(&self) -> Duration {
        TICK.min(Duration::from_millis(self.node.config.upload_interval_ms))
    }

    /// Reports how some work has ended. If the bucket as a whole is the problem, all work waits until it is solved.
    fn report<T>(&self, activity: Activity, partition: Option<PartitionId>, outcome: &Result<T>) {
        self.problems
            .report(activity, partition.zip(Some(&*self.image())), outcome);
        if let Err(TierError::Foreign(_) | TierError::Bucket(BucketError::Unavailable(_))) = outcome
        {
            self.is_ready.send_replace(false);
        }
    }

    async fn ready(&self) {
        _ = self.is_ready.subscribe().wait_for(|it| *it).await;
    }

    async fn commit(&self, command: RemoteCommand) -> Result<(), Refusal> {
        self.node
            .controller
            .change_one(Change::Remote(command))
            .await
            .map(drop)
    }
}

fn runtime() -> Runtime {
    Builder::new_current_thread()
        .enable_all()
        .max_blocking_threads(REQUESTS_MAX)
        .build()
        .unwrap_or_else(|error| panic!("can't start a runtime: {error}"))
}

/// Readers of old records yield to the others. Uploads don't, since those that fall behind must read from the disk.
async fn start_download_thread() -> Handle {
    let (sender, handle) = oneshot::channel();
    Arbiter::with_tokio_rt(runtime).spawn_fn(|| {
        if let Err(error) = platform().lower_thread_priority() {
            log::debug!("can't lower the priority of downloads: {error}");
        }
        _ = sender.send(Handle::current());
    });
    handle.await.expect("a new arbiter runs its first task")
}
