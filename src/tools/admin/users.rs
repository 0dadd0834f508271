//! The roles and ACLs that belong to a user, and what becomes of them when it is deleted.

use klamm_client::{Admin, ClientError};
use klamm_model::{Acl, AclFilter, Permission, Principal, RoleChange};

/// The names of the roles whose member this user is. A broker of a build without roles has none.
pub async fn roles_of(admin: &Admin, user: &str) -> Result<Vec<String>, ClientError> {
    let member = Principal::user(user);
    match admin.describe_roles(None, Some(&member)).await {
        Ok(roles) => Ok(roles.into_iter().map(|role| role.name).collect()),
        Err(ClientError::UnsupportedApi { .. }) => Ok(Vec::new()),
        Err(error) => Err(error),
    }
}

/// Selects the ACLs that name the user.
pub fn acls_of(user: &str) -> AclFilter {
    AclFilter {
        principal: Some(Principal::user(user).as_str().to_owned()),
        ..AclFilter::default()
    }
}

/// Removes the user from all its roles, and returns those changes.
pub async fn leave_roles(admin: &Admin, user: &str) -> Result<Vec<RoleChange>, ClientError> {
    let leaving = roles_of(admin, user)
        .await?
        .into_iter()
        .map(|role| RoleChange {
            role,
            member: Principal::user(user),
            is_member: false,
        });
    let leaving = Vec::from_iter(leaving);
    admin.alter_roles(&leaving).await?;
    Ok(leaving)
}

/// Removes the ACLs that allow the user something. Returns them, and those that are kept: the ones that deny may be what
/// stops a token or a certificate with this name.
pub async fn remove_allowing(
    admin: &Admin,
    user: &str,
) -> Result<(Vec<Acl>, Vec<Acl>), ClientError> {
    let allowing = AclFilter {
        permission: Some(Permission::Allow),
        ..acls_of(user)
    };
    let removed = admin.delete_acls(&allowing).await?;
    Ok((removed, admin.describe_acls(&acls_of(user)).await?))
}
