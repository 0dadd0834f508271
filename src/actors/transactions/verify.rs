//! Asks a transaction's coordinator whether a partition may accept the transaction's batches (KIP-890).

use std::time::Duration;

use async_trait::async_trait;
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};

use super::{Transactions, locate};
use crate::partition::TransactionVerifier;
use klamm_engine::coordinator::Location;
use klamm_engine::metadata::MetadataImage;
use klamm_engine::replica::FencingToken;
use klamm_engine::transaction::{AddPartitions, Answer, Request, TransactionalId};
use klamm_model::{
    BrokerId, ErrorCode, PartitionId, ProducerIdentity, Refusal, TopicPartition, TransactionVersion,
};
use klamm_protocol::peer::Kind;

/// How long a batch waits for a coordinator that is moving or loading. That is faster than the producer's backoff.
const FAILOVER_WAIT: Duration = Duration::from_millis(500);
const RETRY_INTERVAL: Duration = Duration::from_millis(5);

/// A leader's question to a coordinator.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct VerifyRequest {
    transactional_id: TransactionalId,
    producer: ProducerIdentity,
    partition: TopicPartition,
    /// With the second, the coordinator adds the partition if it is missing.
    version: TransactionVersion,
}

pub(super) type Verified = Result<FencingToken, Refusal>;

/// [`Verified`] between nodes, whose messages can't have enums with fields.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct VerifyAnswer {
    token: Option<FencingToken>,
    refusal: Option<Refusal>,
}

impl From<Verified> for VerifyAnswer {
    fn from(verified: Verified) -> VerifyAnswer {
        VerifyAnswer {
            token: verified.as_ref().ok().copied(),
            refusal: verified.err(),
        }
    }
}

impl From<VerifyAnswer> for Verified {
    fn from(answer: VerifyAnswer) -> Verified {
        let unexplained = || ErrorCode::UnknownServerError.into();
        (answer.token).ok_or_else(|| answer.refusal.unwrap_or_else(unexplained))
    }
}

pub(super) struct Verifier {
    pub transactions: Transactions,
    pub transactional_id: TransactionalId,
    pub version: TransactionVersion,
}

#[async_trait]
impl TransactionVerifier for Verifier {
    async fn verify(&self, producer: ProducerIdentity, partition: PartitionId) -> Verified {
        let deadline = Instant::now() + FAILOVER_WAIT;
        loop {
            let refusal = match self.attempt(producer, partition).await {
                Ok(token) => return Ok(token),
                Err(refusal) => refusal,
            };
            // The coordinator has waited itself, or the batch is late and must not wait for the next transaction.
            let is_final =
                !refusal.code.is_retriable() || refusal.code == ErrorCode::ConcurrentTransactions;
            if is_final || Instant::now() >= deadline {
                return Err(self.for_producer(refusal));
            }
            sleep(RETRY_INTERVAL).await;
        }
    }
}

impl Verifier {
    async fn attempt(&self, producer: ProducerIdentity, partition: PartitionId) -> Verified {
        let image = self.transactions.image();
        let topic = image
            .topic(partition.topic_id)
            .ok_or(ErrorCode::UnknownTopicOrPartition)?;
        let request = VerifyRequest {
            transactional_id: self.transactional_id.clone(),
            producer,
            partition: TopicPartition {
                topic: topic.name.clone(),
                partition: partition.partition,
            },
            version: self.version,
        };
        let asked = self.coordinator(&image).await?;
        let has_moved =
            |image: &MetadataImage| locate(image, &self.transactional_id) != Some(asked);
        let answer = (self.transactions).unless(has_moved, self.ask(asked.node, request));
        answer.await.ok_or(ErrorCode::NotCoordinator)?
    }

    async fn coordinator(&self, image: &MetadataImage) -> Result<Location, Refusal> {
        if let Some(known) = locate(image, &self.transactional_id) {
            return Ok(known);
        }
        // The cluster's first transaction may be faster than this node's metadata.
        let image = self
            .transactions
            .resources
            .controller
            .current_image()
            .await?;
        locate(&image, &self.transactional_id)
            .ok_or_else(|| ErrorCode::InvalidProducerIdMapping.into())
    }

    async fn ask(&self, node: BrokerId, request: VerifyRequest) -> Verified {
        match node == self.transactions.resources.node {
            true => self.transactions.verify_here(request).await,
            false => {
                let _permit = self.transactions.verifications.acquire().await;
                let answer: VerifyAnswer = (self.transactions)
                    .call(node, Kind::VERIFY_TRANSACTION, &request)
                    .await?;
                answer.into()
            }
        }
    }

    /// Translates the coordinator's refusal into a code that producers expect from a partition.
    fn for_producer(&self, refusal: Refusal) -> Refusal {
        use TransactionVersion::V2;
        let code = match (refusal.code, self.version) {
            (ErrorCode::ProducerFenced, _) => ErrorCode::InvalidProducerEpoch,
            (ErrorCode::InvalidTxnState | ErrorCode::TransactionAbortable, _) => {
                ErrorCode::TransactionAbortable
            }
            (ErrorCode::InvalidProducerIdMapping, _) | (ErrorCode::ConcurrentTransactions, V2) => {
                refusal.code
            }
            // With this code all clients send the batch again.
            _ => ErrorCode::NotEnoughReplicas,
        };
        Refusal::new(
            code,
            format!("the coordinator hasn't confirmed the transaction: {refusal}"),
        )
    }
}

impl Transactions {
    /// Asks a coordinator on this node.
    pub(super) async fn verify_here(&self, request: VerifyRequest) -> Verified {
        let VerifyRequest {
            transactional_id: id,
            producer,
            partition,
            version,
        } = request;
        let request = match version {
            TransactionVersion::V1 => Request::Verify(id, producer, partition),
            TransactionVersion::V2 => Request::AddPartitions(
                id,
                AddPartitions {
                    producer,
                    partitions: vec![partition],
                    connection: None,
                },
            ),
        };
        match self.ask(request).await? {
            Answer::Verified(token) => Ok(token),
            _ => Err(ErrorCode::UnknownServerError.into()),
        }
    }
}
