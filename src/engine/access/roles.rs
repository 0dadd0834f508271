//! The members of roles, arranged for decisions: by member.

use std::sync::Arc;

use super::Access;
use super::prefix_map::PrefixMap;
use klamm_model::{ACL_EVERYONE, Caller, Principal, RoleChange};

/// Which user is a member of which role.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Memberships {
    members: PrefixMap<Arc<Member>>,
    /// Always the number of roles in all `members`.
    len: usize,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Member {
    principal: Principal,
    /// Sorted, and not empty.
    roles: Vec<Principal>,
}

impl Memberships {
    fn roles_of(&self, member: &Principal) -> &[Principal] {
        let member = self.members.get(member.as_str());
        member.map_or(&[], |member| member.roles.as_slice())
    }

    /// No effect if the user is a member already, or is none, as `is_member` says.
    pub fn set(&mut self, role: Principal, principal: &Principal, is_member: bool) {
        self.members.update(principal.as_str(), |member| {
            let known = member.take().map(Arc::unwrap_or_clone);
            let mut roles = known.map(|it| it.roles).unwrap_or_default();
            self.len -= roles.len();
            match (roles.binary_search(&role), is_member) {
                (Err(index), true) => roles.insert(index, role),
                (Ok(index), false) => drop(roles.remove(index)),
                _ => {}
            }
            self.len += roles.len();
            if !roles.is_empty() {
                let principal = principal.clone();
                *member = Some(Arc::new(Member { principal, roles }));
            }
        });
    }
}

/// A caller with its stored roles, which are looked up once for a decision.
#[derive(Clone, Copy)]
pub(super) struct Identity<'a> {
    pub caller: &'a Caller,
    stored_roles: &'a [Principal],
}

impl<'a> Identity<'a> {
    /// The stored roles, then those of the token. One may come twice.
    pub fn roles(self) -> impl Iterator<Item = &'a Principal> {
        self.stored_roles.iter().chain(self.caller.roles.iter())
    }

    /// The principals whose ACLs apply to the caller.
    pub fn principals(self) -> impl Iterator<Item = &'a str> {
        let own = [self.caller.principal.as_str(), ACL_EVERYONE];
        own.into_iter().chain(self.roles().map(Principal::as_str))
    }
}

impl Access {
    /// The roles whose member this user is, as `Role:name`, in ascending order. A token can add others.
    pub fn roles_of(&self, member: &Principal) -> impl Iterator<Item = &Principal> + use<'_> {
        self.memberships.roles_of(member).iter()
    }

    /// Whether the user is a member of the role with this name.
    pub fn is_member(&self, role: &str, member: &Principal) -> bool {
        let roles = self.memberships.roles_of(member);
        (roles.binary_search_by(|it| it.role_name().cmp(&Some(role)))).is_ok()
    }

    /// All pairs of a role and a member, ordered by member and then by role.
    pub fn memberships(&self) -> impl Iterator<Item = (&Principal, &Principal)> {
        let members = self.memberships.members.values();
        members.flat_map(|member| member.roles.iter().map(|role| (role, &member.principal)))
    }

    /// The number of [`Access::memberships`].
    pub fn membership_count(&self) -> usize {
        self.memberships.len
    }

    pub(crate) fn change_role(&mut self, change: &RoleChange) {
        let role = Principal::role(&change.role);
        self.memberships.set(role, &change.member, change.is_member);
    }

    pub(super) fn identity<'a>(&'a self, caller: &'a Caller) -> Identity<'a> {
        Identity {
            caller,
            stored_roles: self.memberships.roles_of(&caller.principal),
        }
    }
}
