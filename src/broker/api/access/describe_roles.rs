//! DescribeRoles: the members of roles, as this broker knows them.

use std::collections::BTreeMap;

use crate::Session;
use klamm_protocol::describe_roles::{DescribedRole, Request, Response};
use klamm_security::Security;

pub async fn answer(security: &Security, request: Request, _: &Session) -> Response {
    let selects = |filter: &Option<String>, text: &str| filter.as_ref().is_none_or(|it| it == text);
    let access = security.access();
    let mut roles = BTreeMap::<&str, Vec<String>>::new();
    for (role, member) in access.memberships() {
        let (name, member) = (role.role_name().unwrap_or_default(), member.as_str());
        if selects(&request.role, name) && selects(&request.member, member) {
            roles.entry(name).or_default().push(member.to_owned());
        }
    }
    let roles = roles.into_iter().map(|(name, members)| DescribedRole {
        name: name.to_owned(),
        members,
    });
    Response {
        roles: roles.collect(),
        ..Default::default()
    }
}
