//! The decision whether a caller may do something. The first rule that applies decides:
//!
//! 1. A super user, or a node of the cluster, may do everything.
//! 2. An ACL that denies it.
//! 3. An ACL that allows it. To read another user's SQL state, it must name such topics, or the caller must administer the
//!    cluster.
//! 4. If the policy says so, everyone may use a resource that no ACL covers, whomever that ACL is for.
//! 5. It is denied.
//!
//! In each rule the caller counts with all its roles: one ACL that denies it to a role wins over the user's own.

use super::Access;
use super::acl_set::Pattern;
use super::roles::Identity;
use klamm_model::{
    Acl, Caller, Operation, PatternType, Permission, Principal, Resource, ResourceType, SQL_PREFIX,
};

/// The rules from the broker's config.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Policy {
    /// Kafka's `super.users`. A role stands for its members.
    pub super_users: Vec<Principal>,
    /// Kafka's `allow.everyone.if.no.acl.found`.
    pub allow_everyone_if_no_acl_found: bool,
}

impl Policy {
    /// The caller's principal if that may do everything, or else a role that may.
    fn super_user<'a>(&self, identity: Identity<'a>) -> Option<&'a Principal> {
        let principal = &identity.caller.principal;
        match principal.is_node() || self.super_users.contains(principal) {
            true => Some(principal),
            false => identity.roles().find(|it| self.super_users.contains(it)),
        }
    }
}

/// The outcome of a decision, by the rule that decided.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Decision<'a> {
    /// Allowed, because the caller is a super user or a node of the cluster.
    SuperUser,
    /// Allowed or denied by this ACL.
    Acl(&'a Acl),
    /// Allowed, because no ACL covers the resource, and the policy opens such resources to everyone.
    OpenResource,
    /// Denied, because no ACL allows it.
    NoAcl,
}

impl Decision<'_> {
    /// Whether the caller may do it.
    pub fn is_allowed(&self) -> bool {
        match self {
            Decision::SuperUser | Decision::OpenResource => true,
            Decision::Acl(acl) => acl.permission == Permission::Allow,
            Decision::NoAcl => false,
        }
    }
}

impl Access {
    /// Decides whether the caller may apply the operation to the resource.
    pub fn decide(
        &self,
        policy: &Policy,
        caller: &Caller,
        operation: Operation,
        resource: Resource<'_>,
    ) -> Decision<'_> {
        let patterns = self.acls.covering(resource);
        let is_private = (operation, resource.kind) == (Operation::Read, ResourceType::Topic)
            && resource.name.starts_with(SQL_PREFIX)
            && !resource.name.starts_with(&caller.principal.sql_prefix())
            && !self
                .decide(policy, caller, Operation::Alter, Resource::CLUSTER)
                .is_allowed();
        let may_allow = |acl: &Acl| !is_private || acl.resource_name.starts_with(SQL_PREFIX);
        decide_by(
            patterns,
            policy,
            self.identity(caller),
            operation,
            may_allow,
        )
    }

    /// The role through which the rule of a decision applies to the caller, if it does so through a role.
    pub fn deciding_role<'a>(
        &'a self,
        policy: &Policy,
        caller: &'a Caller,
        decision: Decision<'a>,
    ) -> Option<&'a Principal> {
        let named = match decision {
            Decision::SuperUser => policy.super_user(self.identity(caller))?,
            Decision::Acl(acl) => &acl.principal,
            Decision::OpenResource | Decision::NoAcl => return None,
        };
        (named.role_name().is_some() && *named != caller.principal).then_some(named)
    }

    /// Whether the caller may apply the operation to at least one resource of this type, which needn't exist
    /// (KIP-679). It may have to look at all of the caller's ACLs.
    pub fn may_any(
        &self,
        policy: &Policy,
        caller: &Caller,
        operation: Operation,
        kind: ResourceType,
    ) -> bool {
        // No ACL has an empty name, so this is the decision for all names that only the wildcard covers.
        match self.decide(policy, caller, operation, Resource { kind, name: "" }) {
            Decision::NoAcl => {}
            decided => return decided.is_allowed(),
        }
        let identity = self.identity(caller);
        let acls = self.acls.acls_for(identity, kind);
        let mut allowing = acls
            .filter(|acl| acl.permission == Permission::Allow && acl.covers_operation(operation));
        allowing.any(|acl| {
            let name = &acl.resource_name;
            let resource = Resource { kind, name };
            let decision = match acl.pattern_type {
                PatternType::Literal => self.decide(policy, caller, operation, resource),
                // ACLs that deny single names or longer prefixes leave other names with this prefix.
                PatternType::Prefixed => {
                    let patterns = self.acls.covering_prefix(resource);
                    decide_by(patterns, policy, identity, operation, |_| true)
                }
            };
            decision.is_allowed()
        })
    }
}

/// `patterns` are all that cover the resource.
fn decide_by<'a>(
    patterns: impl Iterator<Item = &'a Pattern>,
    policy: &Policy,
    identity: Identity<'_>,
    operation: Operation,
    may_allow: impl Fn(&Acl) -> bool,
) -> Decision<'a> {
    if policy.super_user(identity).is_some() {
        return Decision::SuperUser;
    }
    let mut is_covered = false;
    let mut allowing = None;
    for pattern in patterns {
        is_covered = true;
        for acl in pattern.acls_for(identity) {
            match acl.permission {
                _ if !acl.covers_operation(operation) => {}
                Permission::Deny => return Decision::Acl(acl),
                Permission::Allow => allowing = allowing.or(may_allow(acl).then_some(acl)),
            }
        }
    }
    match allowing {
        Some(acl) => Decision::Acl(acl),
        None if !is_covered && policy.allow_everyone_if_no_acl_found => Decision::OpenResource,
        None => Decision::NoAcl,
    }
}
