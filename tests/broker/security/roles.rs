//! Roles: stored members, the roles of a token, and Klamm's client with a token in a file.

use std::collections::BTreeSet;
use std::fs;
use std::time::{Duration, Instant};

use klamm::client::{Admin, Client, Credentials, NewToken, Security};
use klamm::model::{
    Acl, ErrorCode, Operation, Permission, Principal, Resource, ResourceType, TopicId,
};
use klamm::protocol::{
    Request, alter_roles, consumer_group_heartbeat, create_acls, describe_roles, explain_access,
    find_coordinator,
};
use klamm_harness::requests::ACKS_ALL;
use klamm_harness::security::{Certificates, create_user};
use klamm_harness::wire::{Wire, frame_of_version};
use klamm_harness::{Broker, Setup, WAIT_MAX, batches, eventually};

/// Anonymous is the administrator.
fn setup(authentication: &str) -> Setup {
    Setup::new()
        .with(
            "listeners.native.authentication",
            format!("{authentication:?}"),
        )
        .with("security.authorization", r#""acls""#)
        .with("security.super_users", r#""User:ANONYMOUS;Role:admins""#)
        .with("groups.offsets_topic_num_partitions", 1)
}

/// The connections of the administrator and of alice.
fn connect(broker: &Broker) -> (Wire, Wire) {
    let (mut admin, mut alice) = (broker.connect(), broker.connect());
    create_user(&mut admin, "alice", "a password");
    alice.log_in("alice", "a password");
    (admin, alice)
}

fn allow(role: &str, operation: Operation, resource: Resource<'_>) -> Acl {
    Acl::allow(Principal::role(role), operation, resource)
}

fn add_acls(admin: &mut Wire, acls: &[Acl]) {
    let creations = acls.iter().map(Into::into).collect();
    let created = admin.call::<create_acls::Api>(&create_acls::Request { creations });
    assert!(created.results.iter().all(|it| it.error_code.is_ok()));
}

/// For each alteration its error code, and whether it has changed something.
fn alter(wire: &mut Wire, alterations: &[(&str, &str, bool)]) -> Vec<(ErrorCode, bool)> {
    let alteration =
        |&(role, member, is_member): &(&str, &str, bool)| alter_roles::RoleAlteration {
            role: role.into(),
            member: member.into(),
            is_member,
        };
    let alterations = alterations.iter().map(alteration).collect();
    let response = wire.call::<alter_roles::Api>(&alter_roles::Request { alterations });
    let results = response.results.iter();
    results.map(|it| (it.error_code, it.changed)).collect()
}

fn set_member(wire: &mut Wire, role: &str, is_member: bool) {
    let results = alter(wire, &[(role, "User:alice", is_member)]);
    assert_eq!(results, [(ErrorCode::None, true)]);
}

fn described(wire: &mut Wire, role: Option<&str>, member: Option<&str>) -> Vec<String> {
    let response = wire.call::<describe_roles::Api>(&describe_roles::Request {
        role: role.map(Into::into),
        member: member.map(Into::into),
    });
    let roles = response.roles.iter();
    let lines = roles.map(|it| format!("{} {}", it.name, it.members.join(" ")));
    lines.collect()
}

fn may_write(wire: &mut Wire) -> bool {
    let produced = wire.produce("t", 0, ACKS_ALL, batches::batch(&["record"]));
    let code = produced.error_code;
    assert!(code.is_ok() || code.is_denial(), "{code}");
    code.is_ok()
}

/// Whether the caller may write the topic `t`.
fn question() -> explain_access::Request {
    explain_access::Request {
        operation: Operation::Write.code(),
        resource_type: ResourceType::Topic.code(),
        resource_name: "t".into(),
        ..Default::default()
    }
}

#[test]
fn the_rights_of_an_open_connection_follow_its_roles() {
    let broker = setup("none,scram").start();
    let (mut admin, mut alice) = connect(&broker);
    admin.create_topic("t", 1, &[]);
    admin.append("t", &["first"]);
    let writing = |role| allow(role, Operation::Write, Resource::topic("t"));
    let denying = Acl {
        permission: Permission::Deny,
        ..writing("interns")
    };
    add_acls(&mut admin, &[writing("ops"), denying]);
    assert!(!may_write(&mut alice));
    for (role, is_member, may, deciding) in [
        ("ops", true, true, Some("ops")),
        ("interns", true, false, Some("interns")),
        ("admins", true, true, Some("admins")),
        ("admins", false, false, Some("interns")),
        ("interns", false, true, Some("ops")),
        ("ops", false, false, None),
    ] {
        set_member(&mut admin, role, is_member);
        assert_eq!(may_write(&mut alice), may, "{role} {is_member}");
        let explained = alice.call::<explain_access::Api>(&question());
        assert_eq!(
            (explained.allowed, explained.role.as_deref()),
            (may, deciding)
        );
    }

    let with_roles = |count| explain_access::Request {
        principal: Some("User:alice".into()),
        roles: vec!["ops".into(); count],
        ..question()
    };
    let probed = alice.call::<explain_access::Api>(&with_roles(1));
    assert_eq!(probed.error_code, ErrorCode::ClusterAuthorizationFailed);
    assert!(admin.call::<explain_access::Api>(&with_roles(1)).allowed);
    let too_many = admin.call::<explain_access::Api>(&with_roles(explain_access::ROLES_MAX + 1));
    assert_eq!(too_many.error_code, ErrorCode::InvalidRequest);

    // A client of version 0 can't decode a response with a further field.
    set_member(&mut admin, "ops", true);
    let frame = frame_of_version(&Request::ExplainAccess(question()), 0);
    alice.send_bytes(&frame).unwrap();
    let explained = alice.receive::<explain_access::Api>().unwrap().1.unwrap();
    assert_eq!((explained.allowed, explained.role), (true, None));
}

#[test]
fn memberships_are_changed_one_by_one_and_survive_a_restart() {
    let setup = setup("none,scram");
    let broker = setup.start();
    let (changed, unchanged) = ((ErrorCode::None, true), (ErrorCode::None, false));
    let invalid = (ErrorCode::InvalidRequest, false);
    let (alterations, expected): (Vec<_>, Vec<_>) = [
        (("ops", "User:bob", true), changed),
        (("ops", "Role:dev", true), invalid),
        (("ops", "User:alice", true), changed),
        (("ops", "User:alice", true), unchanged),
        (("ops", "alice", true), invalid),
        (("", "User:alice", true), invalid),
        (("dev", "User:bob", true), changed),
        (("dev", "User:alice", false), unchanged),
    ]
    .into_iter()
    .unzip();
    assert_eq!(alter(&mut broker.connect(), &alterations), expected);
    broker.stop();

    let broker = setup.start();
    let admin = &mut broker.connect();
    let all = ["dev User:bob", "ops User:alice User:bob"];
    assert_eq!(described(admin, None, None), all);
    assert_eq!(described(admin, Some("dev"), None), all[..1]);
    assert_eq!(
        described(admin, None, Some("User:alice")),
        ["ops User:alice"]
    );
    assert_eq!(described(admin, Some("dev"), Some("User:alice")), [""; 0]);
}

#[test]
fn a_regular_expression_follows_the_roles_of_its_member() {
    let broker = setup("none,scram").start();
    let (mut admin, mut alice) = connect(&broker);
    let [t1, t2] = ["t1", "t2"].map(|name| admin.try_create_topic(name, 1, &[]).topic_id);
    let acls = [
        Acl::allow(
            Principal::user("alice"),
            Operation::Read,
            Resource::group("g"),
        ),
        allow("one", Operation::Read, Resource::topic("t1")),
        allow("two", Operation::Read, Resource::topic("t2")),
    ];
    add_acls(&mut admin, &acls);
    admin.call::<find_coordinator::Api>(&find_coordinator::Request {
        coordinator_keys: vec!["g".into()],
        ..Default::default()
    });
    let mut beat = consumer_group_heartbeat::Request {
        group_id: "g".into(),
        member_id: "alice".into(),
        rebalance_timeout_ms: 60_000,
        subscribed_topic_regex: Some("t.*".into()),
        topic_partitions: Some(Vec::new()),
        ..Default::default()
    };
    for (role, is_member, expected) in [
        ("one", true, &[t1][..]),
        ("two", true, &[t1, t2]),
        ("one", false, &[t2]),
    ] {
        set_member(&mut admin, role, is_member);
        eventually("the member has the topics of its roles", || {
            let response = alice.call::<consumer_group_heartbeat::Api>(&beat);
            if response.error_code.is_retriable() {
                return false;
            }
            assert_eq!(response.error_code, ErrorCode::None);
            beat.member_epoch = response.member_epoch;
            if let Some(assignment) = response.assignment {
                beat.topic_partitions = Some(assignment.topic_partitions);
            }
            let owned = beat.topic_partitions.iter().flatten();
            let owned: BTreeSet<TopicId> = owned.map(|it| it.topic_id).collect();
            owned == expected.iter().copied().collect()
        });
    }
}

/// It accepts tokens over TLS, and the roles `ops` and `dev` may write the topic `t`.
fn broker_with_tokens(certificates: &Certificates) -> Broker {
    let broker = setup("none,token")
        .with_certificates(certificates)
        .with("listeners.native.tls", r#""optional""#)
        .start();
    let writing = |role| allow(role, Operation::Write, Resource::topic("t"));
    add_acls(&mut broker.connect(), &["ops", "dev"].map(writing));
    broker
}

async fn create_token(admin: &Admin, role: &str, seconds: u64) -> String {
    let new = NewToken {
        user: Some("robot".into()),
        roles: vec![role.into()],
        lifetime: Some(Duration::from_secs(seconds)),
    };
    let token = admin.create_token(&new).await.unwrap();
    assert!(!format!("{token:?}").contains(&token.secret));
    token.secret
}

/// Whether the client may write the topic `t` through this role. `false` if its connection fails.
async fn has_role(client: &Admin, role: &str) -> bool {
    let answer = client.explain_access(None, None, Operation::Write, Resource::topic("t"));
    (answer.await).is_ok_and(|it| it.role.as_deref() == Some(role))
}

/// It asks rarely, since the broker closes a connection whose roles change during a request.
async fn await_role(client: &Admin, role: &str) {
    let deadline = Instant::now() + WAIT_MAX;
    while !has_role(client, role).await {
        assert!(Instant::now() < deadline, "the client lacks {role}");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

#[tokio::test]
async fn a_client_reads_its_token_file_for_each_login() {
    let certificates = Certificates::new();
    let broker = broker_with_tokens(&certificates);
    let address = broker.address.to_string();
    let connect = |security| Client::connect_with(address.as_str(), security);
    let tls = || Security::default().with_tls(certificates.trusted());
    let admin = connect(tls()).await.unwrap().admin();

    let file = certificates.file("token");
    assert!(tls().with_token_file(&file).is_err(), "it is missing");
    let first = create_token(&admin, "ops", 3600).await;
    fs::write(&file, format!("{first}\n")).unwrap();
    let security = tls().with_token_file(&file).unwrap();
    // As while the file is being replaced.
    fs::write(&file, "").unwrap();
    let robot = connect(security).await.unwrap().admin();
    assert!(has_role(&robot, "ops").await);
    let in_plaintext = Security::default().with_credentials(Credentials::token(&first));
    let refused = connect(in_plaintext).await.unwrap_err().to_string();
    assert!(refused.contains("needs TLS"), "{refused}");

    admin.revoke_tokens().await.unwrap();
    let revoked = connect(tls().with_credentials(Credentials::token(&first)));
    let refused = revoked.await.unwrap_err();
    assert_eq!(refused.code(), Some(ErrorCode::SaslAuthenticationFailed));
    let refused = refused.to_string();
    assert!(
        refused.contains("token") && !refused.contains(&first),
        "{refused}"
    );
    fs::write(&file, create_token(&admin, "dev", 3600).await).unwrap();
    await_role(&robot, "dev").await;
}

#[tokio::test]
async fn a_client_renews_its_session_with_the_next_token_in_its_file() {
    let certificates = Certificates::new();
    let broker = broker_with_tokens(&certificates);
    let address = broker.address.to_string();
    let connect = |security| Client::connect_with(address.as_str(), security);
    let tls = || Security::default().with_tls(certificates.trusted());
    let (admin, mut wire) = (connect(tls()).await.unwrap().admin(), broker.connect());
    let mut connections = || {
        let all = wire.actors(Some("connection")).into_iter();
        BTreeSet::from_iter(all.map(|actor| actor.name))
    };
    let file = certificates.file("token");
    let next = create_token(&admin, "ops", 3600).await;

    // On a busy machine the short token may expire before its renewal. Then the client connects again.
    let deadline = Instant::now() + WAIT_MAX;
    loop {
        assert!(Instant::now() < deadline, "no session was renewed");
        fs::write(&file, create_token(&admin, "dev", 3).await).unwrap();
        let robot = match connect(tls().with_token_file(&file).unwrap()).await {
            Ok(client) if has_role(&client.admin(), "dev").await => client.admin(),
            _ => continue,
        };
        let before = connections();
        fs::write(&file, &next).unwrap();
        await_role(&robot, "ops").await;
        if connections().is_subset(&before) {
            break;
        }
    }
}
