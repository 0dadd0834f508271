//! ListTransactions: the transactional ids whose coordinator is on this broker. Clients send it to all brokers.

use std::collections::HashSet;

use crate::{Coordinators, Session};
use klamm_engine::pattern;
use klamm_engine::transaction::{self, Answer, Listed, TransactionState};
use klamm_model::{ErrorCode, Operation, Resource};
use klamm_protocol::list_transactions::{self, Request, Response};

/// Kafka's further states, which no id is ever in here.
const UNUSED_STATES: [&str; 2] = ["Dead", "PrepareEpochFence"];

pub async fn answer(coordinators: &Coordinators, request: Request, session: &Session) -> Response {
    let mut response = Response::default();
    let expression = request.transactional_id_pattern.filter(|it| !it.is_empty());
    let pattern = expression.map(|it| pattern::compile("TransactionalIdPattern", &it));
    let Ok(pattern) = pattern.transpose() else {
        response.error_code = ErrorCode::InvalidRegularExpression;
        return response;
    };
    let states: HashSet<&str> = request.state_filters.iter().map(String::as_str).collect();
    let producer_ids: HashSet<i64> = request.producer_id_filters.into_iter().collect();
    let is_wanted = |it: &Listed| {
        (states.is_empty() || states.contains(it.state.name()))
            && (producer_ids.is_empty() || producer_ids.contains(&it.producer_id))
            && (request.duration_filter < 0 || it.running_ms > Some(request.duration_filter))
            && (pattern.as_ref()).is_none_or(|pattern| pattern.is_match(&it.transactional_id))
            && session.allows(
                Operation::Describe,
                Resource::transactional_id(&it.transactional_id),
            )
    };
    let all = coordinators.transactions.coordinators();
    for answer in all.ask_all(transaction::Request::List).await {
        match answer {
            Ok(Answer::Listed(all)) => {
                (response.transaction_states).extend(all.into_iter().filter(is_wanted).map(listed))
            }
            // The coordinator has just moved to another broker, with its ids.
            Ok(_) | Err(ErrorCode::NotCoordinator) => {}
            Err(code) => response.error_code = code,
        }
    }
    let unknown = request.state_filters.iter().filter(|name| !is_state(name));
    response.unknown_state_filters = unknown.cloned().collect();
    response
}

fn is_state(name: &str) -> bool {
    UNUSED_STATES.contains(&name)
        || TransactionState::ALL
            .iter()
            .any(|state| state.name() == name)
}

fn listed(listed: Listed) -> list_transactions::TransactionState {
    list_transactions::TransactionState {
        transactional_id: listed.transactional_id.to_string(),
        producer_id: listed.producer_id,
        transaction_state: listed.state.name().to_owned(),
    }
}
