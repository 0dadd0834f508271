//! InitProducerId. An idempotent producer gets a new id from any broker. A transactional one gets its next epoch from its
//! coordinator, when the transaction of its predecessor is aborted.

use super::producer_ids;
use super::transaction_errors::code_for_client;
use crate::{Coordinators, Session};
use klamm_engine::transaction::{self, Answer, Init, TransactionalId};
use klamm_model::{ErrorCode, Operation, ProducerIdentity, Refusal, Resource};
use klamm_protocol::init_producer_id::{Request, Response};

/// First version with PRODUCER_FENCED.
const FENCED_VERSION: i16 = 4;

pub async fn answer(coordinators: &Coordinators, request: Request, session: &Session) -> Response {
    let producer = match &request.transactional_id {
        Some(id) => init_transactions(coordinators, id.as_str().into(), &request, session).await,
        None => init_idempotence(coordinators, session).await,
    };
    let (error_code, producer) = match producer {
        Ok(producer) => (ErrorCode::None, producer),
        Err(refusal) => {
            // The response has no place for the reason.
            let level = match refusal.code {
                ErrorCode::InvalidTransactionTimeout => log::Level::Info,
                _ => log::Level::Debug,
            };
            log::log!(level, "can't initialise a producer: {refusal}");
            (
                code_for_client(&refusal, session, FENCED_VERSION),
                ProducerIdentity::NONE,
            )
        }
    };
    Response {
        error_code,
        producer_id: producer.id,
        producer_epoch: producer.epoch,
        ..Default::default()
    }
}

async fn init_idempotence(
    coordinators: &Coordinators,
    session: &Session,
) -> Result<ProducerIdentity, Refusal> {
    session.guard.require_idempotence()?;
    let id = producer_ids::next_id(coordinators).await?;
    Ok(ProducerIdentity { id, epoch: 0 })
}

async fn init_transactions(
    coordinators: &Coordinators,
    id: TransactionalId,
    request: &Request,
    session: &Session,
) -> Result<ProducerIdentity, Refusal> {
    session.require(Operation::Write, Resource::transactional_id(&id))?;
    let current = match (request.producer_id, request.producer_epoch) {
        (-1, -1) => None,
        (-1, _) | (_, -1) => return Err(ErrorCode::InvalidRequest.into()),
        (id, epoch) => Some(ProducerIdentity { id, epoch }),
    };
    coordinators.cluster.check_transactions_enabled()?;
    let init = Init {
        timeout_ms: request.transaction_timeout_ms,
        current,
        unused_producer_id: producer_ids::next_id_for_coordinator(coordinators).await?,
    };
    let request_for_id = transaction::Request::Init(id.clone(), init);
    let Answer::Producer(producer) = coordinators.transactions.ask(request_for_id).await? else {
        return Err(ErrorCode::UnknownServerError.into());
    };
    if request.ends_with_connection {
        session.temporary_ids.add(id);
    }
    Ok(producer)
}
