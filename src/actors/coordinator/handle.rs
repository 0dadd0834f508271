//! [`Coordinators`]: finds the coordinator of a partition, and waits for one that is starting.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use actix::{Actor, Context, Handler, Message};
use arc_swap::ArcSwap;
use futures_util::future::join_all;
use tokio::sync::{Mutex, Notify, oneshot, watch};
use tokio::time::timeout;

use super::actor::{Ask, Coordinator, CoordinatorGauges};
use super::writes::WriteMarker;
use super::{HostedCore, Ticket};
use crate::handle::{Handle, Unavailable};
use crate::partition::MarkerRequest;
use klamm_engine::metadata::MetadataImage;
use klamm_model::{BrokerId, ErrorCode, LeaderEpoch, PartitionId};

/// How long a request waits for a coordinator that is starting on this node. Most start within milliseconds, and kafkajs
/// abandons its transaction at COORDINATOR_LOAD_IN_PROGRESS.
const START_WAIT_MAX: Duration = Duration::from_secs(2);

/// One partition's coordinator.
pub(super) struct Entry<C: HostedCore> {
    pub partition: PartitionId,
    /// This node.
    pub leader: BrokerId,
    /// The coordinator's state is current only in this epoch.
    pub epoch: LeaderEpoch,
    pub mailbox: Box<dyn Mailbox<C>>,
    pub gauges: Arc<CoordinatorGauges>,
    /// A fair lock, so that requests that wait keep their order.
    pub turn: Arc<Mutex<()>>,
}

/// A coordinator's handle as a trait object. With the handle itself, every crate that asks a coordinator would compile
/// the actor and its whole core again.
pub(super) trait Mailbox<C: HostedCore>:
    Accepts<Ask<C>> + Accepts<WriteMarker> + Send + Sync
{
}

impl<C: HostedCore> Mailbox<C> for Handle<Coordinator<C>> {}

pub(super) trait Accepts<M> {
    fn post(&self, message: M) -> Result<(), (M, Unavailable)>;
}

impl<C: HostedCore, M: Message<Result = ()> + Send + 'static> Accepts<M> for Handle<Coordinator<C>>
where
    Coordinator<C>: Handler<M> + Actor<Context = Context<Coordinator<C>>>,
{
    fn post(&self, message: M) -> Result<(), (M, Unavailable)> {
        Handle::post(self, message)
    }
}

/// By partition number.
pub(super) type Table<C> = BTreeMap<i32, Entry<C>>;

/// This node's coordinators of one kind. Clones share them.
pub struct Coordinators<C: HostedCore> {
    shared: Arc<Shared<C>>,
}

struct Shared<C: HostedCore> {
    table: ArcSwap<Table<C>>,
    images: watch::Receiver<Arc<MetadataImage>>,
    loaded: watch::Sender<()>,
    /// Wakes the requests that wait for a coordinator.
    changed: Notify,
}

impl<C: HostedCore> Clone for Coordinators<C> {
    fn clone(&self) -> Self {
        Coordinators {
            shared: self.shared.clone(),
        }
    }
}

impl<C: HostedCore> Coordinators<C> {
    /// `images` are the metadata of this node.
    pub fn new(images: watch::Receiver<Arc<MetadataImage>>) -> Self {
        Coordinators {
            shared: Arc::new(Shared {
                table: ArcSwap::default(),
                images,
                loaded: watch::Sender::new(()),
                changed: Notify::new(),
            }),
        }
    }

    /// The numbers of the partitions that have a coordinator here.
    pub fn partitions(&self) -> Vec<i32> {
        self.shared.table.load().keys().copied().collect()
    }

    /// Asks a partition's coordinator. NOT_COORDINATOR and COORDINATOR_LOAD_IN_PROGRESS may also mean that it ended
    /// before it could answer, and that the request was carried out.
    pub async fn ask(&self, partition: i32, request: C::Request) -> Result<C::Answer, ErrorCode> {
        self.send(partition, |to| Ask { request, to }).await
    }

    /// Asks all coordinators of this node.
    pub async fn ask_all(&self, request: C::Request) -> Vec<Result<C::Answer, ErrorCode>>
    where
        C::Request: Clone,
    {
        let partitions = self.partitions().into_iter();
        join_all(partitions.map(|partition| self.ask(partition, request.clone()))).await
    }

    /// Appends a transaction's marker to a coordinator's partition. Returns when it is committed and replayed.
    pub async fn write_marker(&self, request: MarkerRequest) -> Result<(), ErrorCode> {
        self.send(request.partition.partition, |to| WriteMarker {
            request,
            to,
        })
        .await
    }

    async fn send<M, A>(
        &self,
        partition: i32,
        message: impl FnOnce(Ticket<A>) -> M,
    ) -> Result<A, ErrorCode>
    where
        dyn Mailbox<C>: Accepts<M>,
    {
        let (to, answer) = oneshot::channel();
        let posted = timeout(START_WAIT_MAX, self.post(partition, message(to))).await;
        posted.unwrap_or_else(|_| Err(self.ended(partition)))?;
        answer.await.unwrap_or_else(|_| Err(self.ended(partition)))
    }

    /// Waits until the partition's coordinator has loaded, and sends it the message.
    async fn post<M>(&self, partition: i32, mut message: M) -> Result<(), ErrorCode>
    where
        dyn Mailbox<C>: Accepts<M>,
    {
        let turn = self.turn(partition).ok_or(ErrorCode::NotCoordinator)?;
        let _turn = turn.lock().await;
        loop {
            let changed = self.shared.changed.notified();
            match self.shared.table.load().get(&partition) {
                None => return Err(ErrorCode::NotCoordinator),
                Some(entry) if !self.is_ready(entry)? => {}
                Some(entry) => match Accepts::<M>::post(&*entry.mailbox, message) {
                    Ok(()) => return Ok(()),
                    Err((_, Unavailable::Overloaded)) => {
                        return Err(ErrorCode::CoordinatorNotAvailable);
                    }
                    Err((unsent, Unavailable::Absent | Unavailable::Lost)) => message = unsent,
                },
            }
            changed.await;
        }
    }

    /// Whether a coordinator has loaded and is of the current leader epoch. Fails if this node no longer leads. The
    /// table follows the metadata with a delay, which is long while the host restarts, and a replaced coordinator would
    /// answer with outdated offsets.
    fn is_ready(&self, entry: &Entry<C>) -> Result<bool, ErrorCode> {
        match self.shared.images.borrow().partition(entry.partition) {
            Some(current) if current.leader == entry.leader => {
                Ok(current.leader_epoch == entry.epoch && entry.gauges.is_active())
            }
            _ => Err(ErrorCode::NotCoordinator),
        }
    }

    pub(super) fn turn(&self, partition: i32) -> Option<Arc<Mutex<()>>> {
        Some(self.shared.table.load().get(&partition)?.turn.clone())
    }

    /// The answer for a coordinator that has ended or isn't ready. If the next one starts on this node too, the client
    /// should ask here again.
    fn ended(&self, partition: i32) -> ErrorCode {
        match self.shared.table.load().contains_key(&partition) {
            true => ErrorCode::CoordinatorLoadInProgress,
            false => ErrorCode::NotCoordinator,
        }
    }

    /// Changes whenever a coordinator has loaded.
    pub fn loads(&self) -> watch::Receiver<()> {
        self.shared.loaded.subscribe()
    }

    pub(super) fn notify_loaded(&self) {
        self.shared.loaded.send_replace(());
        self.shared.changed.notify_waiters();
    }

    pub(super) fn publish(&self, table: Table<C>) {
        self.shared.table.store(Arc::new(table));
        self.shared.changed.notify_waiters();
    }
}
