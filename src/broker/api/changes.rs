//! Changes of the metadata that consist of several parts, each with its own result.
//!
//! Each change that a request asks for passes here, where the audit records it.

use crate::topics::audit_topic::remove_refused;
use crate::{Cluster, Session};
use klamm_engine::metadata::change::{Change, Decided, Intent};
use klamm_model::{ErrorCode, Refusal};
use klamm_security::audit::metadata;
use klamm_security::quotas::{Mutation, OverQuota};

/// Asks the controller for a change, and returns the result of each part. If the whole change fails, each part gets the
/// same error.
async fn ask_controller(cluster: &Cluster, intent: Intent, change: Change) -> Vec<Decided> {
    let parts = change.parts();
    if parts == 0 {
        return Vec::new();
    }
    // An active controller of an earlier build can't decode the change, so it couldn't name the nodes to upgrade.
    let check_supported = |version| cluster.image().check_brokers_support(version);
    if let Some(Err(refusal)) = change.introduced_with().map(check_supported) {
        return vec![Err(refusal); parts];
    }
    match cluster.controller.change(change, intent).await {
        Ok(decided) => decided,
        Err(refusal) => vec![Err(refusal); parts],
    }
}

/// The same for a caller, whose change is audited, and can't harm the audit topic.
async fn change_each(
    cluster: &Cluster,
    session: &Session,
    intent: Intent,
    mut change: Change,
) -> Vec<Decided> {
    let audited = match intent {
        Intent::Apply => metadata::begin(&session.guard, &change).saved().await,
        Intent::ValidateOnly => Default::default(),
    };
    let refused = remove_refused(cluster, session, &mut change);
    let decided = in_order(refused, ask_controller(cluster, intent, change).await);
    metadata::finish(audited, &decided);
    decided
}

/// Asks the controller for a change that has one part.
pub async fn change_one(cluster: &Cluster, session: &Session, change: Change) -> Decided {
    let decided = change_each(cluster, session, Intent::Apply, change)
        .await
        .pop();
    decided.unwrap_or_else(|| Err(ErrorCode::UnknownServerError.into()))
}

/// Asks the controller for a change of the valid parts, and returns the results of all parts in order.
pub async fn change_valid<P>(
    cluster: &Cluster,
    session: &Session,
    intent: Intent,
    parts: Vec<Result<P, Refusal>>,
    change: impl FnOnce(Vec<P>) -> Change,
) -> Vec<Decided> {
    let mut valid = Vec::with_capacity(parts.len());
    let mut refused = Vec::with_capacity(parts.len());
    for part in parts {
        refused.push(part.map(|part| valid.push(part)).err());
    }
    in_order(
        refused,
        change_each(cluster, session, intent, change(valid)).await,
    )
}

/// Like [`change_valid`], within the client's `controller_mutation_rate`. A change that is only validated doesn't count.
pub async fn change_partitions<M: Mutation>(
    cluster: &Cluster,
    session: &Session,
    over_quota: OverQuota,
    intent: Intent,
    mut parts: Vec<Result<M, Refusal>>,
) -> Vec<Decided> {
    let charge = match intent {
        Intent::Apply => session.throttle().charge_mutations(over_quota, &mut parts),
        Intent::ValidateOnly => None,
    };
    let decided = change_valid(cluster, session, intent, parts, M::change).await;
    if let Some(charge) = charge {
        charge.settle(&decided);
    }
    decided
}

/// The results of all parts. `decided` has those of the parts without a refusal.
fn in_order(refused: Vec<Option<Refusal>>, decided: Vec<Decided>) -> Vec<Decided> {
    let mut decided = decided.into_iter();
    let decided = |refusal: Option<Refusal>| match refusal {
        Some(refusal) => Err(refusal),
        None => (decided.next()).unwrap_or_else(|| Err(ErrorCode::UnknownServerError.into())),
    };
    refused.into_iter().map(decided).collect()
}
