//! Who the caller is.

use schemars::JsonSchema;
use serde::Serialize;

use super::values::Nothing;
use crate::call::Call;
use crate::error::Result;
use klamm_model::Resource;

#[derive(Serialize, JsonSchema)]
pub struct Session {
    /// Such as `User:ana`; null without a login.
    principal: Option<String>,
    /// Whether the request came with a session's cookie.
    has_session: bool,
    /// Whether the listener accepts passwords or tokens.
    can_log_in: bool,
    /// The operations that the caller may apply to the cluster.
    rights: Vec<&'static str>,
    /// Whether the cluster has ACLs.
    has_acls: bool,
    /// Whether this node's console refuses all changes.
    is_read_only: bool,
    /// The node that has answered.
    node: i32,
    cluster_id: String,
    version: &'static str,
}

pub async fn describe(call: &Call, _: Nothing) -> Result<Session> {
    let principal = &call.visitor.identity.principal;
    Ok(Session {
        principal: (!principal.is_anonymous()).then(|| principal.to_string()),
        has_session: call.visitor.has_session,
        can_log_in: call.visitor.can_log_in,
        rights: call.rights(Resource::CLUSTER),
        has_acls: call.has_acls(),
        is_read_only: call.console.is_read_only,
        node: call.node.0,
        cluster_id: call
            .image
            .cluster_id()
            .map(ToString::to_string)
            .unwrap_or_default(),
        version: env!("CARGO_PKG_VERSION"),
    })
}
