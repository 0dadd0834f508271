//! The APIs that manage and explain ACLs.

use klamm::model::{
    ACL_TEXT_BYTES_MAX, Acl, AclFilter, ErrorCode, Operation, PatternFilter, PatternType,
    Permission, Principal, Resource,
};
use klamm::protocol::create_acls::AclCreation;
use klamm::protocol::delete_acls::DeleteAclsFilter;
use klamm::protocol::{create_acls, delete_acls, describe_acls, explain_access, list_denials};
use klamm_harness::security::create_user;
use klamm_harness::wire::Wire;
use klamm_harness::{Cluster, ENCODINGS, NODES, Setup, eventually};

fn setup() -> Setup {
    Setup::new()
        .with("listeners.native.authentication", r#""none,scram""#)
        .with("security.authorization", r#""acls""#)
        .with("security.super_users", r#""User:ANONYMOUS""#)
}

fn reads(user: &str, topic: &str) -> Acl {
    Acl::allow(
        Principal::user(user),
        Operation::Read,
        Resource::topic(topic),
    )
}

fn create(wire: &mut Wire, creations: Vec<AclCreation>) -> Vec<(ErrorCode, String)> {
    let response = wire.call::<create_acls::Api>(&create_acls::Request { creations });
    let results = response.results.into_iter();
    results
        .map(|it| (it.error_code, it.error_message.unwrap_or_default()))
        .collect()
}

fn add(wire: &mut Wire, acls: &[Acl]) {
    let results = create(wire, acls.iter().map(Into::into).collect());
    assert_eq!(results, vec![(ErrorCode::None, String::new()); acls.len()]);
}

fn describe(wire: &mut Wire, filter: &AclFilter) -> Vec<Acl> {
    let response = wire.call::<describe_acls::Api>(&filter.into());
    assert_eq!(response.error_code, ErrorCode::None);
    let acls = response.resources.into_iter().flat_map(|it| it.into_acls());
    acls.map(Result::unwrap).collect()
}

#[test]
fn acls_are_created_described_and_deleted_and_survive_a_restart() {
    let setup = setup();
    let broker = setup.start();
    let acls = [
        Acl {
            host: "0:0:0:0:0:0:0:1".into(),
            ..reads("a", "orders")
        },
        reads("b", "orders"),
        reads("b", "other"),
        Acl {
            pattern_type: PatternType::Prefixed,
            permission: Permission::Deny,
            ..reads("a", "ord")
        },
    ];
    for encoding in ENCODINGS {
        let mut wire = broker.connect_as(encoding);
        add(&mut wire, &acls);
        assert_eq!(describe(&mut wire, &AclFilter::default()), acls);
        let covering = AclFilter {
            pattern: PatternFilter::Match,
            resource_name: Some("orders".into()),
            ..AclFilter::default()
        };
        let described = wire
            .call::<describe_acls::Api>(&(&covering).into())
            .resources;
        let patterns = described
            .iter()
            .map(|it| (&*it.resource_name, it.acls.len()));
        assert_eq!(Vec::from_iter(patterns), [("orders", 2), ("ord", 1)]);

        let by_host = AclFilter {
            host: Some("::1".into()),
            ..AclFilter::default()
        };
        let filters = vec![DeleteAclsFilter::default(), (&by_host).into()];
        let deleted = wire.call::<delete_acls::Api>(&delete_acls::Request { filters });
        let [unknown, of_host] = &deleted.filter_results[..] else {
            panic!("{deleted:?}")
        };
        assert_eq!(unknown.error_code, ErrorCode::InvalidRequest);
        assert_eq!(of_host.matching_acls, [(&acls[0]).into()]);
    }
    broker.kill();
    let broker = setup.start();
    assert_eq!(
        describe(&mut broker.connect(), &AclFilter::default()),
        acls[1..]
    );
}

#[test]
fn each_invalid_acl_is_refused_with_its_reason() {
    let broker = setup().start();
    let mut wire = broker.connect_kafka();
    let valid = AclCreation::from(&reads("a", "t"));
    let with = |change: fn(&mut AclCreation)| {
        let mut creation = valid.clone();
        change(&mut creation);
        creation
    };
    let cases = [
        (with(|it| it.resource_type = 1), "Invalid resourceType"),
        (
            with(|it| it.resource_type = 4),
            "CLUSTER resource is kafka-cluster",
        ),
        (
            with(|it| it.resource_name.clear()),
            "Invalid empty resource name",
        ),
        (
            with(|it| it.resource_pattern_type = 2),
            "Invalid patternType",
        ),
        (with(|it| it.operation = 1), "Invalid operation"),
        (with(|it| it.permission_type = 0), "Invalid permissionType"),
        (with(|it| it.principal = "alice".into()), "User:alice"),
        (
            with(|it| it.host = "h".repeat(ACL_TEXT_BYTES_MAX + 1)),
            "can have at most 1024 bytes",
        ),
    ];
    let creations = cases
        .iter()
        .map(|(it, _)| it.clone())
        .chain([valid.clone()]);
    let mut results = create(&mut wire, creations.collect());
    assert_eq!(results.pop(), Some((ErrorCode::None, String::new())));
    for ((code, message), (_, reason)) in results.iter().zip(&cases) {
        assert_eq!(*code, ErrorCode::InvalidRequest, "{message}");
        assert!(message.contains(reason), "{message}");
    }
    assert_eq!(
        describe(&mut wire, &AclFilter::default()),
        [reads("a", "t")]
    );
    let unknown = wire.call::<describe_acls::Api>(&Default::default());
    assert_eq!(unknown.error_code, ErrorCode::InvalidRequest);
}

#[test]
fn users_learn_their_own_rights_but_no_acls() {
    let broker = setup().start();
    let (mut admin, mut alice) = (broker.connect(), broker.connect());
    create_user(&mut admin, "alice", "a password");
    alice.log_in("alice", "a password");
    let acl = Acl {
        host: "127.0.0.1".into(),
        ..reads("alice", "orders")
    };
    add(&mut admin, std::slice::from_ref(&acl));
    let explain = |wire: &mut Wire, principal: Option<&str>, address: Option<&str>| {
        wire.call::<explain_access::Api>(&explain_access::Request {
            principal: principal.map(Into::into),
            address: address.map(Into::into),
            operation: Operation::Read.code(),
            resource_type: acl.resource_type.code(),
            resource_name: "orders".into(),
            roles: Vec::new(),
        })
    };
    let (named, elsewhere) = (Some("User:alice"), Some("10.0.0.1"));

    let allowed = explain(&mut admin, named, None);
    assert_eq!(
        (allowed.allowed, allowed.enforced, &*allowed.reason),
        (true, true, "acl")
    );
    assert_eq!(allowed.acl, Some((&acl).into()));
    let denied = explain(&mut admin, named, elsewhere);
    assert_eq!((denied.allowed, &*denied.reason), (false, "no_acl"));
    assert_eq!(
        (&denied.acl, denied.mismatch.as_deref()),
        (&allowed.acl, Some("host"))
    );
    assert_eq!(explain(&mut admin, None, None).reason, "super_user");
    for (principal, address) in [(Some("alice"), None), (named, Some("localhost"))] {
        assert_eq!(
            explain(&mut admin, principal, address).error_code,
            ErrorCode::InvalidRequest
        );
    }

    let without_acl = |it| explain_access::Response {
        acl: None,
        mismatch: None,
        ..it
    };
    assert_eq!(explain(&mut alice, None, None), without_acl(allowed));
    assert_eq!(explain(&mut alice, named, elsewhere), without_acl(denied));
    let refused = explain(&mut alice, Some("User:bob"), None);
    assert_eq!(
        (refused.error_code, &*refused.reason),
        (ErrorCode::ClusterAuthorizationFailed, "")
    );

    // Only the refused question is a denial.
    let mut denials = |principal: &str| {
        let principal = Some(principal.into());
        admin
            .call::<list_denials::Api>(&list_denials::Request { principal })
            .denials
    };
    let listed = denials("User:alice").into_iter();
    let listed = listed.map(|it| (it.operation, it.resource_name, it.count));
    let expected = (Operation::Describe.code(), "kafka-cluster".to_owned(), 1);
    assert_eq!(Vec::from_iter(listed), [expected]);
    assert_eq!(denials("User:bob"), []);
}

#[test]
fn each_node_has_the_acl_that_it_has_created_once_all_nodes_support_acls() {
    let knows = |version| {
        [
            ("KLAMM_METADATA_VERSION_MAX", version),
            ("KLAMM__SECURITY__AUTHORIZATION", "report"),
        ]
    };
    let mut cluster = Cluster::start_with(NODES.len(), |_, _, address| address.into(), &knows("8"));
    let connect = |cluster: &mut Cluster, id| {
        Wire::connect(cluster.node(id).address.parse().unwrap()).unwrap()
    };
    let (code, message) = create(
        &mut connect(&mut cluster, NODES[0]),
        vec![(&reads("a", "t")).into()],
    )
    .remove(0);
    assert_eq!(code, ErrorCode::UnsupportedVersion);
    assert!(
        message.contains("broker 1 supports only versions up to 8"),
        "{message}"
    );

    for id in NODES {
        cluster.node(id).stop();
        cluster.node(id).configure(&knows("9"));
        cluster.restart(&[id]);
    }
    for id in NODES {
        let (mut wire, acl) = (connect(&mut cluster, id), reads("a", &format!("t{id}")));
        eventually("the ACL is created", || {
            let (code, _) = create(&mut wire, vec![(&acl).into()]).remove(0);
            code.is_ok()
        });
        assert_eq!(describe(&mut wire, &(&acl).into()), [acl]);
    }
}
