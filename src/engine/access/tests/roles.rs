//! Examples for roles, and their stored form.

use super::*;
use Operation::{Read, Write};

const ORDERS: Resource<'static> = Resource {
    kind: ResourceType::Topic,
    name: "orders",
};

#[test]
fn a_decision_names_the_role_through_which_it_applies() {
    let mut access = access(&[
        "allow alice all orders",
        "deny @interns write orders",
        "allow @ops read orders",
    ]);
    access.change_role(&membership("interns", "alice", true));
    access.change_role(&membership("admins", "root", true));
    let policy = Policy {
        super_users: vec![Principal::role("admins"), Principal::user("ada")],
        ..Policy::default()
    };
    for (user, of_token, operation, expected) in [
        ("alice", None, Read, (true, None)),
        ("alice", None, Write, (false, Some("interns"))),
        ("alice", Some("admins"), Write, (true, Some("admins"))),
        ("bob", None, Read, (false, None)),
        ("bob", Some("ops"), Read, (true, Some("ops"))),
        ("ops", None, Read, (false, None)),
        ("root", Some("interns"), Write, (true, Some("admins"))),
        ("ada", Some("admins"), Write, (true, None)),
    ] {
        let caller = caller(user, "::1").with_roles(of_token.map(Principal::role));
        let decision = access.decide(&policy, &caller, operation, ORDERS);
        let role = access.deciding_role(&policy, &caller, decision);
        let outcome = (decision.is_allowed(), role.and_then(Principal::role_name));
        assert_eq!(outcome, expected, "{caller:?} {operation}");
    }
}

#[test]
fn the_nearest_acl_may_be_that_of_a_role() {
    let mut access = access(&["allow @ops read orders", "allow @dev write orders"]);
    let alice = caller("alice", "::1");
    let of_others = (&acl("allow @dev write orders"), Mismatch::Principal);
    assert_eq!(access.nearest(&alice, Write, ORDERS), Some(of_others));
    access.change_role(&membership("ops", "alice", true));
    let own = (&acl("allow @ops read orders"), Mismatch::Operation);
    assert_eq!(access.nearest(&alice, Write, ORDERS), Some(own));
}

#[test]
fn without_roles_and_a_key_the_stored_form_is_that_of_version_9() {
    #[derive(Serialize)]
    struct Version9 {
        users: Vec<User>,
        acls: Vec<Acl>,
    }
    let line = "allow @ops read orders";
    let mut access = access(&[line]);
    access.change_role(&membership("ops", "alice", true));
    access.change_role(&membership("ops", "alice", false));
    let earlier = Version9 {
        users: Vec::new(),
        acls: vec![acl(line)],
    };
    let earlier = rmp_serde::to_vec_named(&earlier).unwrap();
    assert_eq!(rmp_serde::to_vec_named(&access).unwrap(), earlier);
    assert_eq!(rmp_serde::from_slice::<Access>(&earlier).unwrap(), access);
}

#[test]
fn a_membership_or_a_key_alone_is_stored() {
    let (mut with_role, mut with_key) = (Access::default(), Access::default());
    with_role.change_role(&membership("ops", "alice", true));
    with_key.set_token_key([213; 32].into());
    for access in [with_role, with_key] {
        assert!(!access.is_empty() && !format!("{access:?}").contains("213"));
        let stored = rmp_serde::to_vec_named(&access).unwrap();
        assert_eq!(rmp_serde::from_slice::<Access>(&stored).unwrap(), access);
    }
}
