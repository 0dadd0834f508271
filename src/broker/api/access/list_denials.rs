//! ListDenials: what this broker's authorizer has denied, or would have denied.

use super::check_acls_enabled;
use crate::{Session, with_error};
use klamm_protocol::list_denials::{ListedDenial, Request, Response};
use klamm_security::Security;

pub async fn answer(security: &Security, request: Request, _: &Session) -> Response {
    if let Err(refusal) = check_acls_enabled(security) {
        return with_error!(refusal, Response);
    }
    let (mut denials, unlisted) = security.authorizer.denials();
    if let Some(principal) = &request.principal {
        denials.retain(|denial| denial.principal.as_str() == principal);
    }
    let denials = denials.into_iter().map(|denial| ListedDenial {
        principal: denial.principal.as_str().to_owned(),
        operation: denial.operation.code(),
        resource_type: denial.resource_type.code(),
        resource_name: denial.resource_name,
        count: denial.count,
    });
    Response {
        denials: denials.collect(),
        unlisted,
        ..Default::default()
    }
}
