//! Finds the ACL that was probably meant to allow an operation which no ACL allows.

use std::cmp::Reverse;

use super::Access;
use super::acl_set::Pattern;
use super::prefix_map::common_prefix_len;
use klamm_model::{Acl, Caller, Collect, Operation, Permission, Resource};

/// The field because of which an ACL doesn't apply. An ACL with an earlier one counts as nearer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Mismatch {
    /// It is for another address.
    Host,
    /// It allows another operation.
    Operation,
    /// It covers other resources of the same type.
    Resource,
    /// It is for somebody else, or for a role that the caller doesn't have.
    Principal,
}

impl Mismatch {
    /// The name in responses.
    pub fn name(self) -> &'static str {
        match self {
            Mismatch::Host => "host",
            Mismatch::Operation => "operation",
            Mismatch::Resource => "resource",
            Mismatch::Principal => "principal",
        }
    }
}

impl Access {
    /// The nearest of the ACLs that would allow the operation if one of their fields were different. Among those with
    /// the same mismatch, it is the one whose resource name or principal has the longest prefix in common with the
    /// caller's. This looks at every ACL of the resource's type.
    pub fn nearest(
        &self,
        caller: &Caller,
        operation: Operation,
        resource: Resource<'_>,
    ) -> Option<(&Acl, Mismatch)> {
        let principal = caller.principal.as_str();
        let principals = self.identity(caller).principals().collect_set();
        let only_mismatch = |acl: &Acl| {
            let is_for_caller = principals.contains(acl.principal.as_str());
            let fields = [
                (Mismatch::Host, acl.host.covers(caller.address)),
                (Mismatch::Operation, acl.covers_operation(operation)),
                (Mismatch::Resource, acl.covers_name(resource.name)),
                (Mismatch::Principal, is_for_caller),
            ];
            let mut mismatches = fields.into_iter().filter(|(_, applies)| !applies);
            let (mismatch, _) = mismatches.next()?;
            mismatches.next().is_none().then_some(mismatch)
        };
        let acls = self.acls.patterns_of(resource.kind).flat_map(Pattern::acls);
        let allowing = acls.filter(|acl| acl.permission == Permission::Allow);
        let near = allowing.filter_map(|acl| Some((acl, only_mismatch(acl)?)));
        near.min_by_key(|&(acl, mismatch)| {
            let (given, wanted) = match mismatch {
                Mismatch::Principal => (acl.principal.as_str(), principal),
                _ => (acl.resource_name.as_str(), resource.name),
            };
            let common = common_prefix_len(given.as_bytes(), wanted.as_bytes());
            (mismatch, Reverse(common))
        })
    }
}
