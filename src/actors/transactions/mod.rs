//! The transaction coordinators of this node, and the traffic between coordinators and the leaders of partitions.
//!
//! There is one coordinator for each partition of `__transaction_state` that this node leads, with the state machine in
//! [`engine::transaction`](klamm_engine::transaction).
//!
//! | File | Contents |
//! |---|---|
//! | `verify` | a partition's leader asks a coordinator to confirm a transaction |
//! | `markers` | a coordinator has leaders append its markers |
//! | `remote` | both between nodes, over the data links |

mod markers;
mod remote;
mod verify;

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use tokio::sync::{Semaphore, watch};

use crate::controller::ControllerHandle;
use crate::coordinator::{
    CoordinatorHost, CoordinatorSettings, Coordinators, Participants, Ticket,
};
use crate::group_coordinator::GroupCoordinators;
use crate::partition::{Partitions, TransactionVerifier};
use crate::peer::Peers;
use crate::service::Services;
use klamm_engine::coordinator::{Location, Markers, Transaction};
use klamm_engine::metadata::MetadataImage;
use klamm_engine::transaction::{Answer, Request, TransactionShard, TransactionalId};
use klamm_model::{BrokerId, ErrorCode, Refusal, TRANSACTIONS_TOPIC, TransactionVersion};

/// How long a request waits for its coordinator's write, which may still be committed later.
const WRITE_TIMEOUT: Duration = Duration::from_secs(5);

/// Half of the requests that a link can have under way. The questions may wait for markers, which need the other half.
const REMOTE_VERIFICATIONS_MAX: usize = 512;

/// The state machine of one partition's transactional ids.
pub type TransactionCore = TransactionShard<Ticket<Answer>>;

/// The parts of a node that transactions use.
pub struct TransactionResources {
    /// This broker.
    pub node: BrokerId,
    /// The metadata.
    pub images: watch::Receiver<Arc<MetadataImage>>,
    /// Asked when outdated metadata could do harm.
    pub controller: ControllerHandle,
    /// The replicas of this node.
    pub partitions: Partitions,
    /// They get the markers for `__consumer_offsets`.
    pub groups: GroupCoordinators,
    /// `None` for a single node.
    pub peers: Option<Peers>,
}

/// Reaches the coordinators and the partitions of transactions. Clones share them.
#[derive(Clone)]
pub struct Transactions {
    coordinators: Coordinators<TransactionCore>,
    resources: Arc<TransactionResources>,
    /// One permit for each question to a coordinator on another node.
    verifications: Arc<Semaphore>,
}

impl Transactions {
    /// Without a coordinator yet.
    pub fn new(resources: TransactionResources) -> Transactions {
        Transactions {
            coordinators: Coordinators::new(resources.images.clone()),
            resources: Arc::new(resources),
            verifications: Arc::new(Semaphore::new(REMOTE_VERIFICATIONS_MAX)),
        }
    }

    /// Starts the service that runs a coordinator for each partition that this node leads.
    pub fn start(&self, settings: CoordinatorSettings<TransactionCore>, services: &Services) {
        CoordinatorHost::new(settings, self.coordinators()).start(services);
    }

    /// This node's, by partition.
    pub fn coordinators(&self) -> Coordinators<TransactionCore> {
        self.coordinators.clone()
    }

    /// Asks the coordinator of the request's transactional id, which has to be on this node. The answer is never
    /// [`Answer::Refused`].
    pub async fn ask(&self, request: Request) -> Result<Answer, Refusal> {
        let id = request
            .transactional_id()
            .ok_or(ErrorCode::InvalidRequest)?;
        let asked = locate(&self.image(), id).ok_or(ErrorCode::NotCoordinator)?;
        let id = id.clone();
        let answer = tokio::time::timeout(
            WRITE_TIMEOUT,
            self.coordinators.ask(asked.partition, request),
        );
        let refusal = match answer
            .await
            .unwrap_or(Err(ErrorCode::CoordinatorNotAvailable))?
        {
            Answer::Refused(refusal) => refusal,
            answer => return Ok(answer),
        };
        if refusal.code.is_retriable() {
            return Err(refusal);
        }
        // A coordinator that was replaced doesn't know the producer's latest requests. Its refusal could end an innocent
        // producer, or make it take a committed transaction for aborted.
        let image = self.resources.controller.current_image().await;
        let is_current =
            |image: Arc<_>| asked.node == self.resources.node && locate(&image, &id) == Some(asked);
        Err(match image.is_ok_and(is_current) {
            true => refusal,
            false => ErrorCode::NotCoordinator.into(),
        })
    }

    /// For the batches of a request with this transactional id.
    pub fn verifier_for(
        &self,
        transactional_id: TransactionalId,
        version: TransactionVersion,
    ) -> Arc<dyn TransactionVerifier> {
        Arc::new(verify::Verifier {
            transactions: self.clone(),
            transactional_id,
            version,
        })
    }

    fn image(&self) -> Arc<MetadataImage> {
        self.resources.images.borrow().clone()
    }

    /// Runs `work` unless the metadata get to a state in which it is pointless.
    async fn unless<T>(
        &self,
        is_outdated: impl Fn(&MetadataImage) -> bool,
        work: impl Future<Output = T>,
    ) -> Option<T> {
        let mut images = self.resources.images.clone();
        tokio::select! {
            biased;
            done = work => Some(done),
            true = async { images.wait_for(|image| is_outdated(image)).await.is_ok() } => None,
        }
    }
}

#[async_trait]
impl Participants for Transactions {
    fn verifier(&self, transaction: &Transaction) -> Arc<dyn TransactionVerifier> {
        self.verifier_for(transaction.transactional_id.clone(), transaction.version)
    }

    async fn write_markers(&self, markers: Markers) {
        markers::write_all(self, markers).await;
    }
}

/// Where a transactional id's coordinator is. `None` if the topic doesn't exist yet.
fn locate(image: &MetadataImage, transactional_id: &str) -> Option<Location> {
    Location::of(image, TRANSACTIONS_TOPIC, transactional_id)
}
