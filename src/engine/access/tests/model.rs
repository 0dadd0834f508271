//! Random histories against a plain set and loops over it. The loops use none of the methods of [`Acl`].

use std::collections::BTreeSet;

use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;
use proptest::sample::{Index, select};
use proptest::test_runner::RngSeed;

use super::*;
use klamm_model::{AclFilter, Host, PatternFilter};

/// `ä` and `ö` begin with the same byte, so the tree branches within a character.
const NAMES: &[&str] = &["a", "ab", "abc", "ac", "b", "*", "*a", "aä", "aö"];
const PRINCIPALS: &[&str] = &["User:a", "User:ab", "User:*", "Role:a", "Role:ab"];
/// The names of users, and of roles. No ACL names `b`.
const MEMBERS: &[&str] = &["a", "ab", "b"];
const HOSTS: &[&str] = &[
    "*",
    "*",
    "*",
    "::1",
    "0:0:0:0:0:0:0:1",
    "10.0.0.1",
    "localhost",
];
const KINDS: &[ResourceType] = &[ResourceType::Topic, ResourceType::Group];

/// Mostly a few operations, so that ACLs meet.
fn any_operation() -> impl Strategy<Value = Operation> {
    use Operation::{All, Describe, Read};
    prop_oneof![select(vec![All, Read, Describe]), select(Operation::ALL)]
}

fn any_acl() -> impl Strategy<Value = Acl> {
    let pattern = (select(KINDS), select(PatternType::ALL), select(NAMES));
    let entry = (
        select(PRINCIPALS),
        select(HOSTS),
        any_operation(),
        select(Permission::ALL),
    );
    (pattern, entry).prop_map(|(pattern, entry)| Acl {
        resource_type: pattern.0,
        pattern_type: pattern.1,
        resource_name: pattern.2.into(),
        principal: entry.0.parse().unwrap(),
        host: entry.1.into(),
        operation: entry.2,
        permission: entry.3,
    })
}

fn any_filter() -> impl Strategy<Value = AclFilter> {
    let only = PatternType::ALL.iter().map(|it| PatternFilter::Only(*it));
    let patterns = Vec::from_iter(only.chain([PatternFilter::Any, PatternFilter::Match]));
    let pattern = (
        option::of(select(KINDS)),
        select(patterns),
        option::of(select(NAMES)),
    );
    let entry = (
        option::of(select(PRINCIPALS)),
        option::weighted(0.3, select(HOSTS)),
        option::weighted(0.3, any_operation()),
        option::weighted(0.3, select(Permission::ALL)),
    );
    (pattern, entry).prop_map(|(pattern, entry)| AclFilter {
        resource_type: pattern.0,
        pattern: pattern.1,
        resource_name: pattern.2.map(Into::into),
        principal: entry.0.map(Into::into),
        host: entry.1.map(Host::from),
        operation: entry.2,
        permission: entry.3,
    })
}

fn any_role_change() -> impl Strategy<Value = RoleChange> {
    (select(MEMBERS), select(MEMBERS), prop::bool::weighted(0.6))
        .prop_map(|(role, user, is_member)| membership(role, user, is_member))
}

/// Without roles from a token in half of the cases.
fn any_caller() -> impl Strategy<Value = Caller> {
    let roles = option::of(vec(select(MEMBERS).prop_map(Principal::role), 1..3));
    (select(PRINCIPALS), select(vec!["::1", "10.0.0.1"]), roles).prop_map(|(name, host, roles)| {
        let caller = Caller::new(name.parse().unwrap(), host.parse().unwrap());
        caller.with_roles(roles.into_iter().flatten())
    })
}

fn any_policy() -> impl Strategy<Value = Policy> {
    let super_user = option::weighted(0.3, select(vec!["Role:b", "User:ab"]));
    (super_user, any::<bool>()).prop_map(|(super_user, is_open)| Policy {
        super_users: Vec::from_iter(super_user.map(|it| it.parse().unwrap())),
        allow_everyone_if_no_acl_found: is_open,
    })
}

/// Pairs of a member and its role.
type Members = BTreeSet<(Principal, Principal)>;

/// Whether the caller is this principal, or has it as a role.
fn is(members: &Members, caller: &Caller, principal: &Principal) -> bool {
    *principal == caller.principal
        || caller.roles.contains(principal)
        || members.contains(&(caller.principal.clone(), principal.clone()))
}

/// Makes the changes in both, and compares them after each.
fn change_roles(access: &mut Access, changes: &[RoleChange]) -> Members {
    let mut members = Members::new();
    for change in changes {
        let pair = (change.member.clone(), Principal::role(&change.role));
        let was_member = access.is_member(&change.role, &change.member);
        assert_eq!(was_member, members.contains(&pair));
        access.change_role(change);
        match change.is_member {
            true => members.insert(pair),
            false => members.remove(&pair),
        };
        let pairs = members.iter().map(|(member, role)| (role, member));
        assert!(access.memberships().eq(pairs.clone()));
        assert_eq!(access.membership_count(), members.len());
        let own = pairs.filter(|(_, member)| **member == change.member);
        assert!(access.roles_of(&change.member).eq(own.map(|it| it.0)));
    }
    members
}

fn covers(acl: &Acl, name: &str) -> bool {
    match acl.pattern_type {
        PatternType::Literal => acl.resource_name == name || acl.resource_name == "*",
        PatternType::Prefixed => name.starts_with(&acl.resource_name),
    }
}

fn short(host: &Host) -> &str {
    match host.as_str() {
        "0:0:0:0:0:0:0:1" => "::1",
        other => other,
    }
}

fn applies(acl: &Acl, members: &Members, caller: &Caller, operation: Operation) -> bool {
    use Operation::*;
    let implying: &[Operation] = match (acl.permission, operation) {
        (Permission::Allow, Describe) => &[Read, Write, Delete, Alter],
        (Permission::Allow, DescribeConfigs) => &[AlterConfigs],
        _ => &[],
    };
    (acl.operation == operation || acl.operation == All || implying.contains(&acl.operation))
        && (is(members, caller, &acl.principal) || acl.principal.as_str() == "User:*")
        && (short(&acl.host) == "*" || short(&acl.host) == caller.address.to_string())
}

/// The decisions that are right: any ACL with the winning permission may be named.
fn right_decisions<'a>(
    (acls, members): (&'a BTreeSet<Acl>, &Members),
    policy: &Policy,
    caller: &Caller,
    operation: Operation,
    resource: Resource<'_>,
) -> Vec<Decision<'a>> {
    if policy.super_users.iter().any(|it| is(members, caller, it)) {
        return vec![Decision::SuperUser];
    }
    let of_type = acls.iter().filter(|acl| acl.resource_type == resource.kind);
    let covering: Vec<&Acl> = of_type.filter(|acl| covers(acl, resource.name)).collect();
    for permission in [Permission::Deny, Permission::Allow] {
        let acls = covering.iter().copied();
        let deciding = acls
            .filter(|acl| acl.permission == permission && applies(acl, members, caller, operation));
        let deciding: Vec<_> = deciding.map(Decision::Acl).collect();
        if !deciding.is_empty() {
            return deciding;
        }
    }
    match covering.is_empty() && policy.allow_everyone_if_no_acl_found {
        true => vec![Decision::OpenResource],
        false => vec![Decision::NoAcl],
    }
}

fn selects(filter: &AclFilter, acl: &Acl) -> bool {
    let name = filter.resource_name.as_deref();
    let has_name = name.is_none_or(|name| name == acl.resource_name);
    let has_pattern = match filter.pattern {
        PatternFilter::Any => has_name,
        PatternFilter::Only(pattern_type) => has_name && pattern_type == acl.pattern_type,
        PatternFilter::Match => name.is_none_or(|name| covers(acl, name)),
    };
    has_pattern
        && [None, Some(acl.resource_type)].contains(&filter.resource_type)
        && [None, Some(acl.principal.as_str())].contains(&filter.principal.as_deref())
        && [None, Some(short(&acl.host))].contains(&filter.host.as_ref().map(short))
        && [None, Some(acl.operation)].contains(&filter.operation)
        && [None, Some(acl.permission)].contains(&filter.permission)
}

fn check_decisions(
    access: &Access,
    model: (&BTreeSet<Acl>, &Members),
    policy: &Policy,
    caller: &Caller,
    operation: Operation,
) {
    // No ACL has a `z`. So every possible name is covered by the same ACLs as one of these.
    let longer = NAMES.iter().chain(&[""]).map(|name| format!("{name}z"));
    let names: Vec<String> = NAMES
        .iter()
        .map(|it| it.to_string())
        .chain(longer)
        .collect();
    for &kind in KINDS {
        let mut allows_any = false;
        for name in &names {
            let resource = Resource { kind, name };
            let decision = access.decide(policy, caller, operation, resource);
            let right = right_decisions(model, policy, caller, operation, resource);
            assert!(
                right.contains(&decision),
                "{resource:?}: {decision:?}, not {right:?}"
            );
            allows_any |= decision.is_allowed();
        }
        assert_eq!(access.may_any(policy, caller, operation, kind), allows_any);
    }
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn the_tree_behaves_like_a_list(
        history in vec((any_acl(), option::weighted(0.4, any::<Index>())), 0..60),
        filters in vec(any_filter(), 4),
        role_changes in vec(any_role_change(), 0..12),
        questions in vec((any_caller(), any_operation(), any_policy()), 6),
    ) {
        let (mut access, mut acls) = (Access::default(), BTreeSet::new());
        let mut earlier = Vec::new();
        for (step, (acl, removal)) in history.iter().enumerate() {
            access.acls_mut().insert(acl.clone());
            acls.insert(acl.clone());
            if let Some(index) = removal {
                // It may be one that doesn't exist.
                let (removed, _) = index.get(&history);
                access.acls_mut().remove(removed);
                acls.remove(removed);
            }
            if step % 8 == 0 {
                earlier.push((access.clone(), acls.clone()));
            }
        }
        for (access, acls) in earlier.iter().chain([&(access.clone(), acls.clone())]) {
            assert!(access.acls().iter().eq(acls));
            assert_eq!(access.acls().len(), acls.len());
            assert!(history.iter().all(|(acl, _)| access.acls().contains(acl) == acls.contains(acl)));
        }
        let members = change_roles(&mut access, &role_changes);
        let stored = rmp_serde::to_vec_named(&access).unwrap();
        assert_eq!(rmp_serde::from_slice::<Access>(&stored).unwrap(), access);
        for filter in &filters {
            let selected = acls.iter().filter(|acl| selects(filter, acl));
            assert!(access.acls().matching(filter).eq(selected), "{filter:?}");
        }
        for (caller, operation, policy) in questions {
            check_decisions(&access, (&acls, &members), &policy, &caller, operation);
        }
    }
}
