//! CreateAcls: adds ACLs to the metadata.

use super::check_acls_enabled;
use crate::{Cluster, Session, change_valid, invalid, with_error};
use klamm_engine::metadata::change::{Change, Decided, Intent};
use klamm_model::{Acl, Refusal};
use klamm_protocol::create_acls::{AclCreation, AclCreationResult, Request, Response};

pub async fn answer(cluster: &Cluster, request: Request, session: &Session) -> Response {
    let creations = request.creations.into_iter();
    let acls = creations.map(|it| valid_acl(session, it)).collect();
    let decided = change_valid(cluster, session, Intent::Apply, acls, Change::CreateAcls).await;
    let result = |decided: Decided| with_error!(decided.err(), AclCreationResult);
    Response {
        results: decided.into_iter().map(result).collect(),
        ..Default::default()
    }
}

/// The controller validates it too, but an oversized ACL needn't be sent there.
fn valid_acl(session: &Session, creation: AclCreation) -> Result<Acl, Refusal> {
    check_acls_enabled(session.guard.security())?;
    let acl = Acl::try_from(creation)?;
    acl.validate().map_err(invalid)?;
    Ok(acl)
}
