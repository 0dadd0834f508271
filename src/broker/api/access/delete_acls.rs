//! DeleteAcls: deletes the ACLs that filters select, and returns them.

use super::check_acls_enabled;
use crate::{Cluster, Session, change_valid, with_error};
use klamm_engine::metadata::alter_acls::deleted;
use klamm_engine::metadata::change::{Change, Decided, Intent};
use klamm_model::AclFilter;
use klamm_protocol::delete_acls::{DeleteAclsFilter, DeleteAclsFilterResult, Request, Response};

pub async fn answer(cluster: &Cluster, request: Request, session: &Session) -> Response {
    let valid = |filter: DeleteAclsFilter| {
        check_acls_enabled(session.guard.security()).and_then(|()| AclFilter::try_from(filter))
    };
    let filters = request.filters.into_iter().map(valid).collect();
    let decided = change_valid(cluster, session, Intent::Apply, filters, Change::DeleteAcls).await;
    Response {
        filter_results: decided.into_iter().map(result).collect(),
        ..Default::default()
    }
}

fn result(decided: Decided) -> DeleteAclsFilterResult {
    match decided {
        Ok(commands) => DeleteAclsFilterResult {
            matching_acls: deleted(&commands).map(Into::into).collect(),
            ..Default::default()
        },
        Err(refusal) => with_error!(refusal, DeleteAclsFilterResult),
    }
}
