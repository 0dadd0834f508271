//! Queues: this node's share-partitions and share coordinators, around the state machines in
//! [`engine::share`](klamm_engine::share).
//!
//! A fetch starts a share-partition's actor. It ends with its leader epoch, when it is fenced, or when nobody needs it. Nothing
//! restarts it but the next fetch, which continues from the stored state.
//!
//! | File | Contents |
//! |---|---|
//! | `actor` | the actor's life, and its messages |
//! | `delivery` | carries out what its state machine decides: deliver, read, store |
//! | `demand` | a fetch, which several share-partitions may fill |
//! | `reading` | reads the log, and keeps the latest batches |
//! | `store` | loads and writes the state at the share coordinator |
//! | `dead_letters` | builds and appends them |
//! | `coordinators` | reaches share coordinators on any node |
//! | `remote` | the calls between nodes |
//! | `progress` | a group's lag, from its coordinator and its partitions' leaders |

mod actor;
mod coordinators;
mod dead_letters;
mod delivery;
mod demand;
mod progress;
mod reading;
mod remote;
mod store;

use std::collections::HashMap;
use std::future::Future;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::sync::{Semaphore, oneshot, watch};
use tokio::time::timeout;

use crate::controller::ControllerHandle;
use crate::coordinator::Coordinators;
use crate::handle::{Handle, Unavailable};
use crate::partition::{PartitionHandle, Partitions};
use crate::peer::Peers;
use crate::status::Registry;
use crate::tier::Tiers;
use actor::{Acknowledge, Fetch, Release, ShareActor};
use demand::Order;
use klamm_engine::metadata::{BrokerDefaults, MetadataImage};
use klamm_engine::share::{Acknowledgements, Counts, Familiarity, Holder};
use klamm_model::{BrokerId, ErrorCode, LeaderEpoch, PartitionId, Refusal, lock};

pub use coordinators::StateCore;
pub use demand::{Delivered, Demand};
pub use progress::Progress;

/// How long a request waits for a write, which may still be committed later.
const WRITE_TIMEOUT: Duration = Duration::from_secs(5);
/// A quarter of the requests that a link can have under way.
const REMOTE_CALLS_MAX: usize = 256;
/// The batches that all share-partitions of a node keep in memory.
const CACHE_BYTES: usize = 64 << 20;

/// A group, and a partition that it reads.
type Key = (Arc<str>, PartitionId);

/// The parts of a node that share groups use.
pub struct ShareResources {
    /// This broker.
    pub node: BrokerId,
    /// The metadata.
    pub images: watch::Receiver<Arc<MetadataImage>>,
    /// From the config file.
    pub defaults: BrokerDefaults,
    /// Creates topics for dead letters.
    pub controller: ControllerHandle,
    /// The replicas of this node.
    pub partitions: Partitions,
    /// The records in the bucket.
    pub tiers: Arc<Tiers>,
    /// `None` for a single node.
    pub peers: Option<Peers>,
    /// Lists the actors.
    pub registry: Registry,
    /// In messages, of each actor.
    pub mailbox_capacity: usize,
    /// The largest batch that can be replicated and fetched.
    pub batch_bytes_max: usize,
}

/// Reaches this node's share-partitions, and the share coordinators of all nodes.
pub struct Shares {
    resources: ShareResources,
    coordinators: Coordinators<StateCore>,
    running: Mutex<HashMap<Key, Handle<ShareActor>>>,
    memory: Arc<Semaphore>,
    /// Keeps calls to other nodes from filling a link, which transactions need too.
    calls: Semaphore,
    counts: Mutex<Counts>,
}

impl Shares {
    /// The group's `share.record.lock.duration.ms`.
    pub fn lock_ms(&self, group: &str) -> i32 {
        self.image().share_lock_ms(group, &self.resources.defaults)
    }

    /// Without an actor yet.
    pub fn new(resources: ShareResources) -> Arc<Shares> {
        Arc::new(Shares {
            coordinators: Coordinators::new(resources.images.clone()),
            resources,
            running: Mutex::default(),
            memory: Arc::new(Semaphore::new(CACHE_BYTES)),
            calls: Semaphore::new(REMOTE_CALLS_MAX),
            counts: Mutex::default(),
        })
    }

    /// Lets a share-partition fill a fetch. It must be called on an arbiter, where it may start the actor.
    pub fn fetch(
        self: &Arc<Self>,
        key: Key,
        demand: &Arc<Demand>,
        familiarity: Familiarity,
    ) -> Result<(), Refusal> {
        let (replica, epoch) = self.leader(key.1)?;
        let order = Order::new(demand, key.1);
        let mut running = lock(&self.running);
        if !running.get(&key).is_some_and(Handle::is_alive) {
            let topic = self
                .image()
                .topic(key.1.topic_id)
                .ok_or(ErrorCode::UnknownTopicId)?
                .name
                .clone();
            running.insert(
                key.clone(),
                ShareActor::spawn(self.clone(), key.clone(), topic, replica, epoch),
            );
        }
        running[&key]
            .post(Fetch(order, familiarity))
            .map_err(|_| ErrorCode::OffsetNotAvailable.into())
    }

    /// Sends acknowledgements at once. The future ends when they are committed.
    pub fn acknowledge(
        &self,
        key: Key,
        holder: Holder,
        acknowledgements: Acknowledgements,
    ) -> impl Future<Output = Result<(), Refusal>> + use<> {
        let (to, answer) = oneshot::channel();
        let message = Acknowledge {
            holder,
            acknowledgements,
            to,
        };
        let posted = self.leader(key.1).and_then(|_| {
            match self
                .actor(&key)
                .map(|it| it.post(message).map_err(|(_, why)| why))
            {
                Some(Ok(())) => Ok(()),
                Some(Err(Unavailable::Overloaded)) => Err(ErrorCode::RequestTimedOut.into()),
                _ => Err(no_locks()),
            }
        });
        async move {
            posted?;
            let answer = timeout(WRITE_TIMEOUT, answer)
                .await
                .map_err(|_| ErrorCode::RequestTimedOut)?;
            answer.map_err(|_| ErrorCode::NotLeaderOrFollower)?
        }
    }

    /// Releases the records of a session that has ended.
    pub fn release(&self, key: &Key, holder: &Holder) {
        if let Some(actor) = self.actor(key) {
            actor.notify(Release(holder.clone()));
        }
    }

    /// How many records have failed or been lost on this node since it started.
    pub fn counts(&self) -> Counts {
        *lock(&self.counts)
    }

    fn actor(&self, key: &Key) -> Option<Handle<ShareActor>> {
        lock(&self.running).get(key).cloned()
    }

    fn image(&self) -> Arc<MetadataImage> {
        self.resources.images.borrow().clone()
    }

    /// The replica and its epoch, if this node leads the partition.
    fn leader(&self, id: PartitionId) -> Result<(PartitionHandle, LeaderEpoch), Refusal> {
        let image = self.image();
        let partition = image
            .partition(id)
            .ok_or(ErrorCode::UnknownTopicOrPartition)?;
        let replica = self.resources.partitions.current().by_id(&id).cloned();
        let replica = replica.filter(|_| partition.leader == self.resources.node);
        Ok((
            replica.ok_or(ErrorCode::NotLeaderOrFollower)?,
            partition.leader_epoch,
        ))
    }
}

fn no_locks() -> Refusal {
    Refusal::new(
        ErrorCode::InvalidRecordState,
        "the member holds no records; its locks have expired, or ended with their leader",
    )
}
