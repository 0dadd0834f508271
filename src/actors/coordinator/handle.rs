//! [`Coordinators`]: finds the coordinator of a partition without a lock.

use std::collections::BTreeMap;
use std::sync::Arc;

use actix::{Actor, Context, Handler, Message};
use arc_swap::ArcSwap;
use futures_util::future::join_all;
use tokio::sync::{oneshot, watch};

use super::actor::{Ask, Coordinator};
use super::writes::WriteMarker;
use super::{HostedCore, Ticket};
use crate::handle::{Handle, Unavailable};
use crate::partition::MarkerRequest;
use klamm_model::ErrorCode;

/// By partition number.
pub(super) type Table<C> = BTreeMap<i32, Handle<Coordinator<C>>>;

/// This node's coordinators of one kind. Clones share them.
pub struct Coordinators<C: HostedCore> {
    shared: Arc<Shared<C>>,
}

struct Shared<C: HostedCore> {
    table: ArcSwap<Table<C>>,
    loaded: watch::Sender<()>,
}

impl<C: HostedCore> Clone for Coordinators<C> {
    fn clone(&self) -> Self {
        Coordinators {
            shared: self.shared.clone(),
        }
    }
}

impl<C: HostedCore> Default for Coordinators<C> {
    fn default() -> Self {
        Coordinators {
            shared: Arc::new(Shared {
                table: ArcSwap::default(),
                loaded: watch::Sender::new(()),
            }),
        }
    }
}

impl<C: HostedCore> Coordinators<C> {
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
        M: Message<Result = ()> + Send + 'static,
        Coordinator<C>: Handler<M> + Actor<Context = Context<Coordinator<C>>>,
    {
        let coordinator = self.shared.table.load().get(&partition).cloned();
        let coordinator = coordinator.ok_or(ErrorCode::NotCoordinator)?;
        let (to, answer) = oneshot::channel();
        if let Err((_, why)) = coordinator.post(message(to)) {
            return Err(match why {
                Unavailable::Overloaded => ErrorCode::CoordinatorNotAvailable,
                Unavailable::Absent | Unavailable::Lost => self.ended(partition),
            });
        }
        answer.await.unwrap_or_else(|_| Err(self.ended(partition)))
    }

    /// The answer for a coordinator that has ended. If the next one starts on this node too, the client had better
    /// ask here again.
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

    /// For coordinators, which notify it when they have loaded.
    pub(super) fn loaded(&self) -> watch::Sender<()> {
        self.shared.loaded.clone()
    }

    pub(super) fn publish(&self, table: Table<C>) {
        self.shared.table.store(Arc::new(table));
    }
}
