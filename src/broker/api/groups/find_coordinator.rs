//! FindCoordinator: the leader of the group's partition of `__consumer_offsets`, or of the transactional id's partition
//! of `__transaction_state`.
//!
//! Older versions of librdkafka only use lz4 if the broker supports version 0 of this API.

use std::collections::BTreeSet;

use crate::{ApiContext, Session, invalid, with_error};
use klamm_engine::coordinator::Location;
use klamm_model::{
    BrokerId, ErrorCode, OFFSETS_TOPIC, Operation, Refusal, Resource, TRANSACTIONS_TOPIC,
};
use klamm_protocol::find_coordinator::{
    Coordinator, KEY_GROUP, KEY_SHARE, KEY_TRANSACTION, Request, Response,
};

pub async fn answer(context: &ApiContext, request: Request, session: &Session) -> Response {
    let keys = request.coordinator_keys.iter();
    let rights: Vec<_> = keys
        .map(|key| require(session, request.key_type, key))
        .collect();
    // A caller without rights creates no topic.
    let topic = match session.guard.enforces_acls() && !rights.iter().any(Result::is_ok) {
        true => Err(invalid("no key is allowed")),
        false => topic_of(context, request.key_type).await,
    };
    let topic = topic.map_err(|refusal| match refusal.code {
        ErrorCode::InvalidRequest => refusal,
        _ => Refusal::new(ErrorCode::CoordinatorNotAvailable, refusal.to_string()),
    });
    let lost = match topic {
        Ok(_) => context.cluster.lost_brokers(session).await,
        Err(_) => BTreeSet::new(),
    };
    let find = |(key, right): (String, Result<(), Refusal>)| {
        let topic = right.and_then(|()| topic.clone());
        let found = topic.and_then(|topic| find(context, session, &lost, topic, &key));
        found.unwrap_or_else(|refusal| {
            let no_node = BrokerId::NONE;
            with_error!(refusal, Coordinator, key: key, node_id: no_node, port: -1)
        })
    };
    let keys = request.coordinator_keys.into_iter();
    Response {
        coordinators: keys.zip(rights).map(find).collect(),
        ..Default::default()
    }
}

fn require(session: &Session, key_type: i8, key: &str) -> Result<(), Refusal> {
    let resource = match key_type {
        KEY_GROUP => Resource::group(key),
        KEY_TRANSACTION => Resource::transactional_id(key),
        // It is refused for everybody.
        _ => return Ok(()),
    };
    session.require(Operation::Describe, resource)
}

/// The name of the topic of such coordinators, which is created if it doesn't exist.
async fn topic_of(context: &ApiContext, key_type: i8) -> Result<&'static str, Refusal> {
    let topic = match key_type {
        KEY_GROUP => OFFSETS_TOPIC,
        KEY_TRANSACTION => TRANSACTIONS_TOPIC,
        KEY_SHARE => return Err(invalid("only nodes reach share coordinators")),
        _ => return Err(invalid("unknown coordinator type")),
    };
    context.ensure_internal_topic(topic).await?;
    let cluster = &context.cluster;
    let exists = cluster.image().topic_by_name(topic).is_some();
    if key_type == KEY_TRANSACTION && exists && cluster.check_transactions_enabled().is_err() {
        return Err(invalid(
            "an ordinary topic named __transaction_state prevents transactions: delete it",
        ));
    }
    Ok(topic)
}

fn find(
    context: &ApiContext,
    session: &Session,
    lost: &BTreeSet<BrokerId>,
    name: &str,
    key: &str,
) -> Result<Coordinator, Refusal> {
    let not_available = |message: String| Refusal::new(ErrorCode::CoordinatorNotAvailable, message);
    let image = context.cluster.image();
    let leader = Location::of(&image, name, key)
        .ok_or_else(|| not_available(format!("this broker doesn't know {name} yet")))?
        .node;
    let broker = image.broker(leader);
    let broker = broker.filter(|it| !it.is_fenced() && !lost.contains(&leader));
    let endpoint = broker.and_then(|broker| broker.endpoint(session.listener.name));
    let endpoint = endpoint
        .ok_or_else(|| not_available(format!("the key's partition of {name} has no leader")))?;
    Ok(Coordinator {
        key: key.to_owned(),
        node_id: leader,
        host: endpoint.host.clone(),
        port: endpoint.port.into(),
        error_code: ErrorCode::None,
        error_message: None,
    })
}
