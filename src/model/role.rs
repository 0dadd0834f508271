//! Roles: named sets of users. An ACL for `Role:ops` applies to each member of the role `ops`.

use serde::{Deserialize, Serialize};

use super::{ACL_EVERYONE, ACL_TEXT_BYTES_MAX, ACL_WILDCARD, ErrorCode, Principal, Refusal};

/// The maximum length of a role's name.
pub const ROLE_NAME_BYTES_MAX: usize = 255;

/// Adds a member to a role, or removes it. A role exists as long as it has a member.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct RoleChange {
    /// Without the type: the principal is `Role:name`.
    pub role: String,
    /// A user, who needs no password. Roles can't be members.
    pub member: Principal,
    /// Whether the user is a member afterwards.
    pub is_member: bool,
}

impl RoleChange {
    /// Fails with INVALID_REQUEST if a cluster would reject this membership.
    pub fn validate(&self) -> Result<(), Refusal> {
        let checked = validate_role_name(&self.role).and_then(|()| validate_member(&self.member));
        checked.map_err(|reason| Refusal::new(ErrorCode::InvalidRequest, reason))
    }
}

/// Fails with the reason if no role may have this name.
pub fn validate_role_name(name: &str) -> Result<(), String> {
    if !(1..=ROLE_NAME_BYTES_MAX).contains(&name.len()) {
        return Err(format!(
            "A role name must have 1 to {ROLE_NAME_BYTES_MAX} bytes, but has {}.",
            name.len()
        ));
    }
    if name == ACL_WILDCARD || name.contains(char::is_control) {
        return Err(format!("{name:?} is not a valid role name."));
    }
    Ok(())
}

fn validate_member(member: &Principal) -> Result<(), String> {
    let bytes = member.as_str().len();
    if bytes > ACL_TEXT_BYTES_MAX {
        return Err(format!(
            "A role member can have at most {ACL_TEXT_BYTES_MAX} bytes, but has {bytes}."
        ));
    }
    match member.user_name() {
        None | Some("") => Err(format!(
            "Only a user can be a member of a role, and {member} is not a user."
        )),
        Some(_) if member.as_str() == ACL_EVERYONE => Err(format!(
            "{ACL_EVERYONE} can't be a member of a role. Name it in an ACL instead."
        )),
        Some(_) => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_membership_has_a_named_role_and_one_user() {
        let longest = "r".repeat(ROLE_NAME_BYTES_MAX);
        let overlong = format!("User:{}", "u".repeat(ACL_TEXT_BYTES_MAX));
        for (role, member, is_valid) in [
            ("ops", "User:alice", true),
            (&longest, "User:CN=alice,OU=shop", true),
            ("ops", "User:ANONYMOUS", true),
            ("", "User:alice", false),
            ("*", "User:alice", false),
            ("a\nb", "User:alice", false),
            (&format!("{longest}r"), "User:alice", false),
            ("ops", "User:", false),
            ("ops", "User:*", false),
            ("ops", "Role:dev", false),
            ("ops", "Klamm:node", false),
            ("ops", &overlong, false),
        ] {
            let change = RoleChange {
                role: role.into(),
                member: member.parse().unwrap(),
                is_member: true,
            };
            assert_eq!(change.validate().is_ok(), is_valid, "{change:?}");
        }
    }
}
