//! DescribeAcls: the ACLs that a filter selects, as this broker knows them.

use super::check_acls_enabled;
use crate::{Session, with_error};
use klamm_model::{AclFilter, Refusal};
use klamm_protocol::describe_acls::{DescribeAclsResource, Request, Response};
use klamm_security::Security;

pub async fn answer(security: &Security, request: Request, _: &Session) -> Response {
    match describe(security, request) {
        Ok(resources) => Response {
            resources,
            ..Default::default()
        },
        Err(refusal) => with_error!(refusal, Response),
    }
}

fn describe(security: &Security, request: Request) -> Result<Vec<DescribeAclsResource>, Refusal> {
    // Kafka has another message for this API.
    check_acls_enabled(security)
        .map_err(|it| Refusal::new(it.code, "No Authorizer is configured on the broker"))?;
    let filter = AclFilter::try_from(request)?;
    let access = security.access();
    let acls: Vec<_> = access.acls().matching(&filter).collect();
    Ok(DescribeAclsResource::group(&acls))
}
