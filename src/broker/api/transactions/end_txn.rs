//! EndTxn. The response is sent when the coordinator has committed the outcome. The markers follow.

use super::producer_ids;
use super::transaction_errors::{FENCED_VERSION, code_for_client};
use crate::{Coordinators, Session};
use klamm_engine::transaction::{self, Answer, EPOCH_MAX, End};
use klamm_model::{ErrorCode, Operation, Outcome, ProducerIdentity, Refusal, Resource};
use klamm_protocol::Encoding;
use klamm_protocol::end_txn::{Request, Response};

/// First version that returns a new epoch (KIP-890).
const NEW_EPOCH_VERSION: i16 = 5;
/// How the names of the clients begin (KIP-511) that repeat an EndTxn after CONCURRENT_TRANSACTIONS.
const CLIENTS_THAT_RETRY: [&str; 4] = ["apache-kafka-java", "confluent-kafka", "kgo", "librdkafka"];

pub async fn answer(coordinators: &Coordinators, request: Request, session: &Session) -> Response {
    let is_kafkas = session.listener.encoding == Encoding::Kafka;
    let (error_code, next) = match end(coordinators, request, session).await {
        Ok(next) => (ErrorCode::None, next),
        // The transaction has timed out. Kafka Streams recovers only if it gets PRODUCER_FENCED.
        Err(refusal) if refusal.code == ErrorCode::TransactionAbortable && is_kafkas => {
            (ErrorCode::ProducerFenced, ProducerIdentity::NONE)
        }
        Err(refusal) => (
            code_for_client(&refusal, session, FENCED_VERSION),
            ProducerIdentity::NONE,
        ),
    };
    Response {
        error_code,
        producer_id: next.id,
        producer_epoch: next.epoch,
        ..Default::default()
    }
}

/// Returns the identity for the next transaction.
async fn end(
    coordinators: &Coordinators,
    request: Request,
    session: &Session,
) -> Result<ProducerIdentity, Refusal> {
    let id = Resource::transactional_id(&request.transactional_id);
    session.require(Operation::Write, id)?;
    let version = session.transaction_version(NEW_EPOCH_VERSION);
    let end = End {
        producer: ProducerIdentity {
            id: request.producer_id,
            epoch: request.producer_epoch,
        },
        outcome: Outcome::from_committed(request.committed),
        version,
        unused_producer_id: match request.producer_epoch == EPOCH_MAX {
            true => Some(producer_ids::next_id_for_coordinator(coordinators).await?),
            false => None,
        },
        connection: session.connection,
        client_retries: retries(&session.client_software()),
    };
    let client_retries = end.client_retries;
    let request = transaction::Request::End(request.transactional_id.into(), end);
    let answer = match coordinators.transactions.ask(request.clone()).await {
        // The coordinator may have ended before it could answer. The next one gets the request.
        Err(it) if it.code == ErrorCode::CoordinatorLoadInProgress && !client_retries => {
            coordinators.transactions.ask(request).await
        }
        answer => answer,
    };
    match answer? {
        Answer::Producer(next) => Ok(next),
        _ => Err(ErrorCode::UnknownServerError.into()),
    }
}

fn retries(software: &str) -> bool {
    (CLIENTS_THAT_RETRY.iter()).any(|name| software.starts_with(name))
}
