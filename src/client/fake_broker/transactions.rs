//! The coordinator of one transactional id at a time. It writes no markers.

use std::collections::VecDeque;

use super::connection::Reply;
use super::{Fault, State};
use klamm_model::{BrokerId, ErrorCode, Outcome};
use klamm_protocol::{end_txn, find_coordinator, init_producer_id};

#[derive(Default)]
pub struct FakeCoordinator {
    /// All InitProducerId requests with a transactional id so far.
    pub registrations: Vec<init_producer_id::Request>,
    /// The outcomes of the transactions since the last of them, by epoch.
    pub outcomes: Vec<Outcome>,
    /// For the next EndTxn requests, in order.
    pub faults: VecDeque<Fault>,
    pub end_requests: usize,
}

pub(super) fn find(request: find_coordinator::Request) -> find_coordinator::Response {
    let keys = request.coordinator_keys.into_iter();
    let coordinators = keys.map(|key| find_coordinator::Coordinator {
        key,
        node_id: BrokerId(1),
        ..Default::default()
    });
    find_coordinator::Response {
        coordinators: coordinators.collect(),
        ..Default::default()
    }
}

/// Ends the transaction of the current epoch, and tells the outcome of the previous one.
pub(super) fn end(state: &mut State, request: &end_txn::Request) -> Reply {
    let coordinator = &mut state.coordinator;
    coordinator.end_requests += 1;
    let fault = coordinator.faults.pop_front().unwrap_or(Fault::None);
    let (outcomes, wanted) = (
        &mut coordinator.outcomes,
        Outcome::from_committed(request.committed),
    );
    let code = match fault {
        Fault::DropBefore => return Reply::HangUp,
        Fault::Silence => return Reply::Nothing,
        Fault::Error(code) => code,
        _ => match outcomes.get(request.producer_epoch as usize..) {
            Some([]) => {
                outcomes.push(wanted);
                ErrorCode::None
            }
            Some([outcome]) if *outcome == wanted => ErrorCode::None,
            Some([Outcome::Abort]) => ErrorCode::TransactionAbortable,
            Some([Outcome::Commit]) => ErrorCode::InvalidTxnState,
            _ => ErrorCode::ProducerFenced,
        },
    };
    let error_code = match fault {
        Fault::DropAfter => return Reply::HangUp,
        Fault::ErrorAfter(code) => code,
        _ => code,
    };
    let response = end_txn::Response {
        error_code,
        producer_id: request.producer_id,
        producer_epoch: outcomes.len() as i16,
        ..Default::default()
    };
    Reply::Response(response.into())
}
