//! What the APIs for users and ACLs share.

use super::changes::change_valid;
use super::ApiContext;
use klamm_engine::metadata::change::{Change, Decided, Intent};
use klamm_engine::metadata::VERSION_OF_ACCESS;
use klamm_model::{Authorization, ErrorCode, Refusal};

/// Fails as Kafka does without an authorizer.
pub fn check_acls_enabled(context: &ApiContext) -> Result<(), Refusal> {
    match context.authorizer.mode() {
        Authorization::Off => Err(Refusal::new(
            ErrorCode::SecurityDisabled,
            "No Authorizer is configured.",
        )),
        Authorization::Report | Authorization::Acls => Ok(()),
    }
}

/// Asks the controller for a change of the valid parts, and returns the results of all parts in order.
pub async fn change_access<P>(
    context: &ApiContext,
    mut parts: Vec<Result<P, Refusal>>,
    change: impl FnOnce(Vec<P>) -> Change,
) -> Vec<Decided> {
    // An active controller of an earlier build can't decode the change, so it couldn't name the nodes to upgrade.
    if let Err(refusal) = context.image().check_brokers_support(VERSION_OF_ACCESS) {
        for part in parts.iter_mut().filter(|part| part.is_ok()) {
            *part = Err(refusal.clone());
        }
    }
    change_valid(context, Intent::Apply, parts, change).await
}
