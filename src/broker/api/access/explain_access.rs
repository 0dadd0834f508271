//! ExplainAccess: the decision that a request would get on this broker, and the rule behind it.
//!
//! Anybody may ask about their own principal. Questions about others or about further roles need Describe on the
//! cluster, as DescribeAcls does, and only callers with that right are shown ACLs.

use crate::{Session, invalid, with_error};
use klamm_engine::access::Decision;
use klamm_model::{
    Authorization, Caller, Operation, Principal, Refusal, Resource, ResourceType,
    validate_role_name,
};
use klamm_protocol::explain_access::{
    REASON_ACL, REASON_AUTHORIZATION_OFF, REASON_NO_ACL, REASON_OPEN_RESOURCE, REASON_SUPER_USER,
    ROLES_MAX, Request, Response, VERSION_OF_ROLES,
};
use klamm_security::Security;

pub async fn answer(security: &Security, request: Request, session: &Session) -> Response {
    explain(security, &request, session).unwrap_or_else(|refusal| with_error!(refusal, Response))
}

fn explain(security: &Security, request: &Request, session: &Session) -> Result<Response, Refusal> {
    let own = session.caller().principal.as_str();
    if request.principal.as_deref().is_some_and(|it| it != own) || !request.roles.is_empty() {
        session.require(Operation::Describe, Resource::CLUSTER)?;
    }
    let caller = subject(request, session.caller())?;
    let (operation, resource) = action(request)?;
    let mode = security.authorizer.mode();
    let mut response = Response {
        principal: caller.principal.as_str().to_owned(),
        address: caller.address.to_string(),
        allowed: true,
        enforced: mode == Authorization::Acls,
        reason: REASON_AUTHORIZATION_OFF.to_owned(),
        ..Default::default()
    };
    if mode == Authorization::Off {
        return Ok(response);
    }
    let (access, policy) = (security.access(), security.authorizer.policy());
    let decision = access.decide(policy, &caller, operation, resource);
    response.allowed = decision.is_allowed();
    response.reason = reason(decision).to_owned();
    if session.version() >= VERSION_OF_ROLES {
        let role = access.deciding_role(policy, &caller, decision);
        response.role = role.and_then(Principal::role_name).map(str::to_owned);
    }
    if !session.allows(Operation::Describe, Resource::CLUSTER) {
        return Ok(response);
    }
    match decision {
        Decision::Acl(acl) => response.acl = Some(acl.into()),
        Decision::NoAcl => {
            let nearest = access.nearest(&caller, operation, resource);
            response.acl = nearest.map(|(acl, _)| acl.into());
            response.mismatch = nearest.map(|(_, mismatch)| mismatch.name().to_owned());
        }
        Decision::SuperUser | Decision::OpenResource => {}
    }
    Ok(response)
}

/// The caller that the question is about. Callers that ask about themselves keep the roles of their token.
fn subject(request: &Request, asking: &Caller) -> Result<Caller, Refusal> {
    if request.roles.len() > ROLES_MAX {
        let limit = format!("A request may name at most {ROLES_MAX} roles.");
        return Err(invalid(limit));
    }
    let principal: Principal = match &request.principal {
        Some(text) => text.parse().map_err(invalid)?,
        None => asking.principal.clone(),
    };
    let address = match &request.address {
        Some(text) => {
            (text.parse()).map_err(|_| invalid(format!("{text:?} is not a valid IP address")))?
        }
        None => asking.address,
    };
    let mut roles = Vec::new();
    for name in &request.roles {
        validate_role_name(name).map_err(invalid)?;
        roles.push(Principal::role(name));
    }
    if principal == asking.principal {
        roles.extend_from_slice(&asking.roles);
    }
    Ok(Caller::new(principal, address).with_roles(roles))
}

fn action(request: &Request) -> Result<(Operation, Resource<'_>), Refusal> {
    let operation = Operation::from_code(request.operation)
        .ok_or_else(|| invalid(format!("Invalid operation {}", request.operation)))?;
    let kind = ResourceType::from_code(request.resource_type)
        .ok_or_else(|| invalid(format!("Invalid resourceType {}", request.resource_type)))?;
    let name = &request.resource_name;
    Ok((operation, Resource { kind, name }))
}

fn reason(decision: Decision<'_>) -> &'static str {
    match decision {
        Decision::SuperUser => REASON_SUPER_USER,
        Decision::Acl(_) => REASON_ACL,
        Decision::OpenResource => REASON_OPEN_RESOURCE,
        Decision::NoAcl => REASON_NO_ACL,
    }
}
