//! Tiered storage and backups on one node (ADR 0061). `klamm_engine::tier` decides, and `klamm_remote` talks to the store.
//!
//! The archiver keeps no state that matters: it starts from the metadata and the replicas' gauges. It has its own thread, and
//! downloads have another, so no replica ever waits for the store.
//!
//! | File | Contents |
//! |---|---|
//! | `archiver` | the actor |
//! | `tiered_log` | answers clients from both tiers |
//! | `registration` | makes sure that this node has the cluster's bucket |
//! | `claims` | makes sure that no copy of the cluster uses it |
//! | `job` | one step of a partition's transfer, which ends with a commit |
//! | `upload`, `download` | move records between a log and the bucket |
//! | `reconcile` | continues after the bucket and the metadata have differed |
//! | `upkeep` | deletes garbage, notices missing objects, and backs up the metadata |
//! | `points`, `cut` | the active controller's and each node's part in restore points |
//! | `saving` | uploads records before they are deleted |
//! | `inspection`, `erase` | check and erase objects for an operator |
//! | `errands` | requests to the archivers of other nodes |
//! | `restore` | creates topics from a backup |
//! | `board`, `status` | what operators see |

mod archiver;
mod board;
mod claims;
mod cut;
mod download;
mod erase;
mod errands;
mod inspection;
mod job;
mod points;
mod reconcile;
mod registration;
mod restore;
mod saving;
mod status;
mod tiered_log;
mod upkeep;
mod upload;

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use actix::{Arbiter, ArbiterHandle};
use tokio::runtime::{Builder, Handle as RuntimeHandle, Runtime};
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;

use crate::controller::ControllerHandle;
use crate::coordinator::Coordinators;
use crate::handle::Handle;
use crate::log_dir::LogDir;
use crate::partition::{LocalTopic, PartitionHandle, Partitions};
use crate::peer::Handlers;
use crate::service::{OnFailure, Services};
use crate::status::{ActorStatus, Kind};
use crate::transactions::TransactionCore;
use archiver::{Archiver, StartBackup};
use board::Board;
use klamm_config::Remote;
use klamm_engine::metadata::change::Change;
use klamm_engine::metadata::remote::RemoteCommand;
use klamm_engine::metadata::{BrokerDefaults, MetadataImage};
use klamm_engine::tier::{Failure, Home, ObjectName, Settings};
use klamm_model::{ClusterId, ErrorCode, PartitionId, Refusal};
use klamm_platform::platform;
use klamm_remote::{Archive, BucketError, Reader, RemotePartition};
use upload::UploadLimits;

pub use inspection::{Inspected, Pass};
pub use saving::{SavedTopics, still_uploading};
pub use tiered_log::{PendingDownload, TieredLog};

const MAILBOX_CAPACITY: usize = 256;
/// For uploads, and again for downloads. Each request takes a blocking thread, which ends when it is idle.
const REQUESTS_MAX: usize = 64;
/// How long a starting node waits for the store, so that its first clients can create tiered topics. An operator's request
/// waits as long for the archiver.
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
    /// Identifies its data directory.
    pub home: Home,
    /// What topics inherit from its config file.
    pub defaults: BrokerDefaults,
    /// Takes a key and a value of `_klamm_connect`. Returns a replacement value for the restore, or `None` to keep the original.
    pub restored_connector: fn(&[u8], &[u8]) -> Option<Vec<u8>>,
}

/// A node's way to the bucket. One without a bucket has it too, since it may have replicas of tiered topics.
pub struct Tiers {
    node: TierSetup,
    reader: Option<Reader>,
    /// Where the archiver and restores run, if there is a bucket.
    thread: Option<ArbiterHandle>,
    archiver: Handle<Archiver>,
    /// Cancelled when this node has registered for the first time.
    registered: CancellationToken,
    /// They start later than the archiver.
    coordinators: OnceLock<Coordinators<TransactionCore>>,
    limits: UploadLimits,
    board: Arc<Board>,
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
    /// A copy that was started after this node may be using the bucket.
    #[error("{0}")]
    Rival(String),
    /// The store answers, but this node can't write or must not.
    #[error("{0}")]
    ReadOnly(String),
    /// A restore point has to wait, for this reason.
    #[error("{0}")]
    Delayed(String),
}

type Result<T, E = TierError> = std::result::Result<T, E>;

impl TierError {
    /// Whether an object is missing or damaged, which no retry changes.
    fn is_damage(&self) -> bool {
        matches!(
            self,
            TierError::Bucket(BucketError::Missing(_) | BucketError::Damaged(..))
        )
    }

    fn failure(&self) -> Failure {
        match self {
            TierError::Bucket(BucketError::Unavailable(_)) => Failure::Unavailable,
            TierError::Foreign(_) => Failure::Foreign,
            TierError::Rival(_) => Failure::Rival,
            TierError::ReadOnly(_) => Failure::ReadOnly,
            TierError::Bucket(_) | TierError::Refused(_) | TierError::Delayed(_) => Failure::Own,
        }
    }
}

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

fn invalid(message: impl Into<String>) -> Refusal {
    Refusal::new(ErrorCode::InvalidRequest, message.into())
}

impl Tiers {
    /// Starts the archiver. Without an archive, there is at most a registration to withdraw.
    pub async fn start(
        node: TierSetup,
        archive: Option<Archive>,
        services: &Services,
        handlers: Option<&Handlers>,
    ) -> Arc<Tiers> {
        let reader = match archive {
            Some(archive) => Some(Reader::new(
                archive,
                node.config.cache_bytes,
                start_download_thread().await,
            )),
            None => None,
        };
        let (board, broker) = (Arc::new(Board::default()), node.controller.node);
        let status = ActorStatus::new(Kind::Archiver, "archiver".into(), board.clone());
        let tiers = Arc::new(Tiers {
            limits: UploadLimits::new(node.config.upload_bytes_per_second),
            thread: reader
                .is_some()
                .then(|| Arbiter::with_tokio_rt(runtime).handle()),
            archiver: Handle::new(status.clone(), MAILBOX_CAPACITY),
            registered: CancellationToken::new(),
            coordinators: OnceLock::new(),
            node,
            reader,
            board,
        });
        handlers.inspect(|handlers| tiers.serve(handlers));
        let own = tiers.clone();
        if let Some(thread) = &tiers.thread {
            let listed = services.registry().register(status);
            services.start_on(thread, "archiver", OnFailure::Restart, async move || {
                let _listed = &listed;
                Archiver::run(own.clone()).await
            });
            _ = tokio::time::timeout(START_WAIT, tiers.registered.cancelled()).await;
        } else if tiers.image().remote().has_bucket(broker) {
            services.start("bucket", OnFailure::Restart, async move || {
                own.unregister().await
            });
        }
        tiers
    }

    /// Restore points hold back the commits of these coordinators.
    pub fn connect(&self, coordinators: Coordinators<TransactionCore>) {
        self.coordinators.get_or_init(|| coordinators);
    }

    fn settings(&self) -> Settings {
        let config = &self.node.config;
        Settings {
            broker: self.node.controller.node,
            key: self
                .reader
                .as_ref()
                .and_then(|reader| reader.archive.key_id()),
            upload_interval_ms: config.upload_interval_ms as i64,
            garbage_delay_ms: config.garbage_delay_ms as i64,
            delete_delay_ms: config.delete_delay_ms as i64,
            keep_points_ms: config.keep_points_ms as i64,
            scrub_interval_ms: config.scrub_interval_ms,
        }
    }

    /// Uploads what is waiting for the interval, and takes a restore point. It waits for neither.
    pub async fn start_backup(&self) -> Result<(), Refusal> {
        if !self.backs_up() {
            return Err(invalid(
                "backups are off: set remote.url and remote.backup_key_file",
            ));
        }
        match tokio::time::timeout(START_WAIT, self.archiver.ask(StartBackup)).await {
            Ok(Ok(())) => Ok(()),
            _ => Err(storage_error("the archiver is busy or restarting")),
        }
    }

    fn image(&self) -> Arc<MetadataImage> {
        self.node.controller.latest_image()
    }

    fn reader(&self) -> Result<&Reader, Refusal> {
        self.reader
            .as_ref()
            .ok_or_else(|| storage_error("this broker has no bucket: set remote.url"))
    }

    /// Loads one of a partition's manifests.
    async fn open(&self, id: PartitionId, manifest: ObjectName) -> Result<RemotePartition<'_>> {
        let (image, reader) = (self.image(), self.reader()?);
        let opened = reader.open_in(&self.node.cluster, id, image.remote().log(id), manifest);
        Ok(opened.await?)
    }

    fn backs_up(&self) -> bool {
        self.node.config.backup_key_file.is_some()
    }

    /// The topic's replicas that this node leads.
    fn led<'a>(
        &self,
        image: &'a MetadataImage,
        topic: &'a LocalTopic,
    ) -> impl Iterator<Item = &'a PartitionHandle> + use<'a> {
        let node = self.node.controller.node;
        topic.partitions.values().filter(move |it| {
            image.partition(it.id()).is_some_and(|it| it.leader == node) && it.role().is_some()
        })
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
async fn start_download_thread() -> RuntimeHandle {
    let (sender, handle) = oneshot::channel();
    Arbiter::with_tokio_rt(runtime).spawn_fn(|| {
        if let Err(error) = platform().lower_thread_priority() {
            log::debug!("can't lower the priority of downloads: {error}");
        }
        _ = sender.send(RuntimeHandle::current());
    });
    handle.await.expect("a new arbiter runs its first task")
}
