//! Roles and their members.
//!
//! Lists come from the controller, which knows every change that has been answered.

use super::{Admin, check_cluster, garbled};
use crate::ClientError;
use klamm_model::{Principal, RoleChange};
use klamm_protocol::alter_roles::{self, RoleAlteration};
use klamm_protocol::describe_roles::{self, DescribedRole};

const ALTER: &str = "AlterRoles";
const DESCRIBE: &str = "DescribeRoles";
/// The most changes of one request, well below the broker's limit.
const CHANGES_PER_REQUEST_MAX: usize = 1_000;

/// A role with its stored members. An ACL for [`Principal::role`] applies to each of them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Role {
    /// Without the type: the principal is `Role:name`.
    pub name: String,
    /// In ascending order.
    pub members: Vec<Principal>,
}

impl Admin {
    /// Adds users to roles, or removes them. Returns for each change whether it had an effect. After an error some of
    /// them may have been made.
    pub async fn alter_roles(&self, changes: &[RoleChange]) -> Result<Vec<bool>, ClientError> {
        let mut changed = Vec::with_capacity(changes.len());
        for changes in changes.chunks(CHANGES_PER_REQUEST_MAX) {
            let alterations = changes.iter().map(alteration).collect();
            let request = alter_roles::Request { alterations };
            let response = self.change::<alter_roles::Api>(&request).await?;
            check_cluster(ALTER, response.error_code, response.error_message)?;
            if response.results.len() != changes.len() {
                return Err(garbled(
                    ALTER,
                    "the number of results doesn't match the number of changes",
                ));
            }
            for result in response.results {
                check_cluster(ALTER, result.error_code, result.error_message)?;
                changed.push(result.changed);
            }
        }
        Ok(changed)
    }

    /// The roles that have members, by name: all, or only the role with this name, or only this member's memberships.
    pub async fn describe_roles(
        &self,
        role: Option<&str>,
        member: Option<&Principal>,
    ) -> Result<Vec<Role>, ClientError> {
        let request = describe_roles::Request {
            role: role.map(str::to_owned),
            member: member.map(|it| it.as_str().to_owned()),
        };
        let response = self.read::<describe_roles::Api>(&request).await?;
        check_cluster(DESCRIBE, response.error_code, response.error_message)?;
        response.roles.into_iter().map(described).collect()
    }
}

fn alteration(change: &RoleChange) -> RoleAlteration {
    RoleAlteration {
        role: change.role.clone(),
        member: change.member.as_str().to_owned(),
        is_member: change.is_member,
    }
}

fn described(DescribedRole { name, members }: DescribedRole) -> Result<Role, ClientError> {
    let members: Result<_, String> = members.iter().map(|it| it.parse()).collect();
    let members = members.map_err(|error| garbled(DESCRIBE, error))?;
    Ok(Role { name, members })
}
