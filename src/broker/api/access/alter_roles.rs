//! AlterRoles: changes the members of roles in the metadata.

use crate::{Cluster, Session, change_valid, invalid, with_error};
use klamm_engine::metadata::change::{Change, Decided, Intent};
use klamm_model::{Refusal, RoleChange};
use klamm_protocol::alter_roles::{Request, Response, RoleAlteration, RoleAlterationResult};

pub async fn answer(cluster: &Cluster, request: Request, session: &Session) -> Response {
    let changes = request.alterations.into_iter().map(valid_change).collect();
    let decided = change_valid(cluster, session, Intent::Apply, changes, Change::AlterRoles).await;
    Response {
        results: decided.into_iter().map(result).collect(),
        ..Default::default()
    }
}

/// The controller validates it too, but an oversized name needn't be sent there.
fn valid_change(alteration: RoleAlteration) -> Result<RoleChange, Refusal> {
    let change = RoleChange {
        role: alteration.role,
        member: alteration.member.parse().map_err(invalid)?,
        is_member: alteration.is_member,
    };
    change.validate().map(|()| change)
}

fn result(decided: Decided) -> RoleAlterationResult {
    let changed = decided.as_ref().is_ok_and(|commands| !commands.is_empty());
    with_error!(decided.err(), RoleAlterationResult, changed: changed)
}
