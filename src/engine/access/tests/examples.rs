//! One example for each rule.

use super::*;
use Operation::{Describe, Read, Write};
use klamm_model::{ACL_TEXT_BYTES_MAX, AclFilter, PatternFilter};

fn decide<'a>(
    access: &'a Access,
    policy: &Policy,
    operation: Operation,
    topic: &str,
) -> Decision<'a> {
    let alice = caller("alice", "::1");
    access.decide(policy, &alice, operation, Resource::topic(topic))
}

#[test]
fn an_acl_that_denies_wins_wherever_it_stands_and_implies_nothing() {
    let (allows, denies) = ("allow alice read orders", "deny * read o prefixed");
    let (access, closed) = (access(&[allows, denies]), Policy::default());
    assert_eq!(
        decide(&access, &closed, Read, "orders"),
        Decision::Acl(&acl(denies))
    );
    assert_eq!(
        decide(&access, &closed, Describe, "orders"),
        Decision::Acl(&acl(allows))
    );
    assert_eq!(decide(&access, &closed, Write, "orders"), Decision::NoAcl);
    assert_eq!(
        decide(&access, &closed, Describe, "orders2"),
        Decision::NoAcl
    );
}

#[test]
fn super_users_and_nodes_are_above_acls_that_deny() {
    let access = access(&["deny * all *"]);
    let policy = Policy {
        super_users: vec![Principal::user("alice")],
        ..Policy::default()
    };
    assert_eq!(decide(&access, &policy, Read, "t"), Decision::SuperUser);
    for (principal, is_allowed) in [(Principal::node(), true), (Principal::user("Alice"), false)] {
        let caller = Caller::new(principal, [10, 0, 0, 1].into());
        let decision = access.decide(&policy, &caller, Read, Resource::topic("t"));
        assert_eq!(decision.is_allowed(), is_allowed);
        assert_eq!(
            access.may_any(&policy, &caller, Read, ResourceType::Topic),
            is_allowed
        );
    }
}

#[test]
fn an_acl_for_somebody_else_closes_an_open_resource() {
    let access = access(&["deny bob write o prefixed"]);
    assert_eq!(
        decide(&access, &open_policy(), Read, "orders"),
        Decision::NoAcl
    );
    assert_eq!(
        decide(&access, &open_policy(), Read, "bills"),
        Decision::OpenResource
    );
}

#[test]
fn only_a_literal_star_is_a_wildcard_and_hosts_are_addresses() {
    for (line, is_allowed) in [
        ("allow alice read *", true),
        ("allow alice read * prefixed", false),
        ("allow alice read o*", false),
        ("allow a* read orders", false),
        ("allow alice read orders 0:0:0:0:0:0:0:1", true),
        ("allow alice read orders 127.0.0.1", false),
        ("allow alice read orders localhost", false),
    ] {
        let access = access(&[line]);
        let decision = decide(&access, &Policy::default(), Read, "orders");
        assert_eq!(decision.is_allowed(), is_allowed, "{line}");
    }
}

#[test]
fn a_prefix_allows_some_topic_unless_all_of_it_is_denied() {
    for (denies, may) in [
        ("deny alice write ab", true),
        ("deny alice write abc prefixed", true),
        ("deny alice write ab prefixed", false),
        ("deny * all a prefixed", false),
        ("deny alice write *", false),
    ] {
        let access = access(&["allow alice write ab prefixed", denies]);
        let alice = caller("alice", "::1");
        let decided = access.may_any(&Policy::default(), &alice, Write, ResourceType::Topic);
        assert_eq!(decided, may, "{denies}");
    }
}

#[test]
fn filters_select_by_name_or_by_what_covers_the_name() {
    let lines = [
        "allow a read *",
        "allow a read ord",
        "allow a read orders",
        "allow a read ord prefixed",
        "allow a read orders prefixed",
    ];
    let access = access(&lines);
    for (pattern, selected) in [
        (PatternFilter::Any, &[2, 4][..]),
        (PatternFilter::Match, &[0, 2, 3, 4]),
        (PatternFilter::Only(PatternType::Literal), &[2]),
        (PatternFilter::Only(PatternType::Prefixed), &[4]),
    ] {
        let filter = AclFilter {
            pattern,
            resource_name: Some("orders".into()),
            ..AclFilter::default()
        };
        let found: Vec<Acl> = access.acls().matching(&filter).cloned().collect();
        let expected: Vec<Acl> = selected.iter().map(|index| acl(lines[*index])).collect();
        assert_eq!(found, expected, "{pattern:?}");
    }
}

#[test]
fn the_nearest_acl_differs_in_one_field() {
    let nearest_first = [
        ("allow alice write orders 10.0.0.1", Mismatch::Host),
        ("allow * read ord prefixed", Mismatch::Operation),
        ("allow alice write order", Mismatch::Resource),
        ("allow alice all bills", Mismatch::Resource),
        ("allow alicia write orders", Mismatch::Principal),
        ("allow adam write *", Mismatch::Principal),
    ];
    let mut access = access(&["allow bob read orders", "deny bob write orders"]);
    for (line, _) in nearest_first {
        access.acls_mut().insert(acl(line));
    }
    let (alice, orders) = (caller("alice", "::1"), Resource::topic("orders"));
    for (line, mismatch) in nearest_first {
        assert_eq!(
            access.nearest(&alice, Write, orders),
            Some((&acl(line), mismatch))
        );
        access.acls_mut().remove(&acl(line));
    }
    assert_eq!(access.nearest(&alice, Write, orders), None);
}

/// Changing and dropping a tree is recursive. The limit on names bounds its depth.
#[test]
fn the_deepest_tree_fits_on_the_stack() {
    let longest = "x".repeat(ACL_TEXT_BYTES_MAX);
    let of = |user: usize, topic: usize| {
        let topic = Resource::topic(&longest[..topic]);
        Acl::allow(Principal::user(&longest[..user]), Read, topic)
    };
    let user_len = ACL_TEXT_BYTES_MAX - "User:".len();
    // From the longest to the shortest, each insertion is at the root.
    let users = (1..=user_len).rev().map(|len| of(len, longest.len()));
    let topics = (1..longest.len()).rev().map(|len| of(1, len));
    let mut access: Access = users.chain(topics).collect();
    let before = access.clone();
    let deepest = of(user_len, longest.len());
    access.acls_mut().remove(&deepest);
    assert!(before.acls().contains(&deepest) && !access.acls().contains(&deepest));
    assert_eq!(access.acls().iter().count(), before.acls().len() - 1);
}
