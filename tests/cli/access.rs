//! `klamm user`, `klamm role` and `klamm acl`.

use std::fs;
use std::path::Path;

use klamm::protocol::create_topics;
use klamm_harness::wire::Wire;
use serde_json::json;

use super::{Broker, data_dir, failure, setup, stderr};

fn secured(data: &Path, authorization: &str) -> Broker {
    let process = setup(data, "127.0.0.1:0")
        .with("listeners.native.authentication", r#""none,scram""#)
        .with("security.authorization", format!("{authorization:?}"))
        .with("security.super_users", r#""User:ANONYMOUS""#)
        .start();
    let address = process.address.to_string();
    Broker { process, address }
}

fn words(line: &str) -> Vec<&str> {
    line.split(' ').collect()
}

/// The stdout of a command that succeeds.
fn text(broker: &Broker, line: &str) -> String {
    String::from_utf8(broker.stdout(&words(line))).unwrap()
}

#[test]
fn a_user_is_created_with_its_rights_and_files_and_deleted_with_its_acls() {
    let (data, work) = (data_dir(), data_dir());
    let broker = secured(data.path(), "acls");
    let run = |line: &str| {
        broker
            .klamm(&words(line))
            .current_dir(work.path())
            .output()
            .unwrap()
    };
    let created =
        run("user create shop --produce orders --consume pay-* --group shop --transactional-id *");
    assert!(created.status.success(), "{}", stderr(&created));
    let expected = "\
PRINCIPAL  PERMISSION  OPERATION  TYPE              PATTERN   NAME    HOST
User:shop  allow       write      topic             literal   orders  *
User:shop  allow       create     topic             literal   orders  *
User:shop  allow       read       topic             prefixed  pay-    *
User:shop  allow       read       group             literal   shop    *
User:shop  allow       write      transactional-id  literal   *       *
";
    assert_eq!(text(&broker, "acl list --user shop"), expected);
    assert_eq!(text(&broker, "acl list topic pay-day").lines().count(), 2);
    let users = json!([{"name": "shop", "mechanisms": ["SCRAM-SHA-256", "SCRAM-SHA-512"]}]);
    assert_eq!(broker.json(&words("user list --output json")), users);
    assert!(failure(&run("user create shop --out other")).contains("already exists"));
    assert!(failure(&run("user password nobody")).contains("doesn't exist"));
    for refused in [
        "user create ANONYMOUS",
        "user create *",
        "user create ../up",
        "user create CN=admin",
        "user create a:b",
        "acl add --user User:shop read topic t",
    ] {
        assert_eq!(run(refused).status.code(), Some(2), "{refused}");
    }

    let own = run("acl explain --profile shop read topic pay-day");
    let verdict = "allowed: User:shop may read topic pay-day from 127.0.0.1";
    assert!(own.stdout.starts_with(verdict.as_bytes()), "{own:?}");

    fs::write(work.path().join("password"), "a new password\n").unwrap();
    failure(&run("user password shop --new-password-file password"));
    let changed = run("user password shop --new-password-file password --out new");
    assert!(changed.status.success(), "{}", stderr(&changed));
    assert!(!format!("{changed:?}").contains("a new password"));
    broker.process.connect().log_in("shop", "a new password");
    failure(&run("acl explain --profile shop read topic pay-day"));

    text(&broker, "acl add --user * read topic news");
    assert_eq!(
        text(&broker, "user delete shop")
            .matches("removed: allow User:shop")
            .count(),
        5
    );
    assert_eq!(broker.json(&words("user list --output json")), json!([]));
    assert_eq!(text(&broker, "acl list").lines().count(), 2);
}

#[test]
fn denials_are_explained_and_become_acls() {
    let data = data_dir();
    let broker = secured(data.path(), "report");
    text(&broker, "acl add --user alice --deny create topic secret-*");
    text(
        &broker,
        "acl add --user alice --host 10.0.0.1 create topic local",
    );
    let explain = |topic| {
        text(
            &broker,
            &format!("acl explain --user alice create topic {topic}"),
        )
    };
    let expected = "\
denied: User:alice may not create topic secret-1 from 127.0.0.1
reason: the ACL \"deny User:alice create topic secret-*\"
to remove that ACL: klamm acl remove --user alice --deny create topic 'secret-*'
not enforced: security.authorization is \"report\"
";
    assert_eq!(explain("secret-1"), expected);
    let expected = "
nearest ACL, for another host: allow User:alice create topic local from 10.0.0.1
to allow it: klamm acl add --user alice create topic local
";
    assert!(explain("local").contains(expected), "{}", explain("local"));

    klamm_harness::security::create_user(&mut broker.process.connect(), "alice", "a password");
    let mut alice = broker.process.connect();
    alice.log_in("alice", "a password");
    try_to_create(&mut alice, &["orders", "secret-1", "local", "*", "o*"]);
    let suggested = text(&broker, "acl suggest");
    let creations = suggested.lines().filter(|line| line.contains(" create "));
    let expected = [
        "klamm acl add --user alice --literal create topic 'o*'",
        "klamm acl add --user alice create topic orders",
    ];
    assert_eq!(Vec::from_iter(creations), expected);
    assert_eq!(text(&broker, "acl suggest --user bob"), "");
    assert_eq!(
        text(&broker, "acl suggest --apply").lines().count(),
        suggested.lines().count()
    );
    assert_eq!(text(&broker, "acl suggest"), "");
    assert!(explain("orders").starts_with("allowed"));
    assert!(explain("other").starts_with("denied"));

    let remove = "acl remove --user alice create topic orders";
    assert_eq!(
        text(&broker, remove),
        "removed: allow User:alice create topic orders\n"
    );
    assert!(broker.failure(&words(remove)).contains("no such ACL"));
    for wrong in [
        "acl add read topic t",
        "acl add --user a read topic",
        "acl add --user a reed topic t",
        "acl add --user a --host 10.0.0.0/8 read topic t",
    ] {
        assert_eq!(broker.run(&words(wrong)).status.code(), Some(2), "{wrong}");
    }
}

#[test]
fn roles_get_acls_and_members_and_lose_a_deleted_user() {
    let (data, work) = (data_dir(), data_dir());
    let broker = secured(data.path(), "acls");
    let text = |line: &str| text(&broker, line);
    let added = text("acl add --role ops read topic orders");
    assert_eq!(added, "added: allow Role:ops read topic orders\n");
    assert_eq!(text("acl list --role ops").lines().count(), 2);
    text("role add dev alice");
    let out = work.path().display();
    let created = text(&format!(
        "user create alice --role ops --role dev --out {out}"
    ));
    let expected = "added: User:alice in Role:ops\nalready existed: User:alice in Role:dev\n";
    assert!(created.ends_with(expected), "{created}");
    let expected = "already existed: User:alice in Role:ops\nadded: User:bob in Role:ops\n";
    assert_eq!(text("role add ops bob alice bob"), expected);
    let expected = "ROLE  MEMBER\ndev   User:alice\nops   User:alice\nops   User:bob\n";
    assert_eq!(text("role list"), expected);

    let expected = "\
allowed: User:alice may read topic orders from 127.0.0.1
reason: the ACL \"allow Role:ops read topic orders\"
through the role: ops
";
    assert_eq!(text("acl explain --user alice read topic orders"), expected);
    assert!(text("acl explain --user eve read topic orders").starts_with("denied"));
    let with_token = "acl explain --user eve --role ops read topic orders --output json";
    assert_eq!(broker.json(&words(with_token))["role"], "ops");
    let of_role = text("acl explain --role ops write topic orders");
    let remedy = "to allow it: klamm acl add --role ops write topic orders\n";
    assert!(of_role.ends_with(remedy), "{of_role}");

    // No directory can be made in a file.
    let failing = format!("user create eve --role ops --out {out}/profile.toml/eve");
    assert!(stderr(&broker.run(&words(&failing))).contains("deleted the incomplete user"));
    text("acl add --user alice --deny all topic *");
    let deleted = text("user delete alice");
    assert!(deleted.ends_with("kept: deny User:alice all topic *\n"));
    assert_eq!(deleted.matches("removed: User:alice in Role:").count(), 2);
    let left = json!([{"name": "ops", "members": ["User:bob"]}]);
    assert_eq!(broker.json(&words("role list --output json")), left);
    let missing = broker.failure(&words("role remove ops alice bob"));
    assert!(missing.contains("no such member: User:alice"), "{missing}");
    assert_eq!(broker.json(&words("role list --output json")), json!([]));
    for wrong in [
        "role add ops",
        "role add ops *",
        "role add ops Role:dev",
        "role add Role:ops bob",
        "acl add --role * read topic t",
        "acl add --role ops --user bob read topic t",
    ] {
        assert_eq!(broker.run(&words(wrong)).status.code(), Some(2), "{wrong}");
    }
}

fn try_to_create(wire: &mut Wire, names: &[&str]) {
    let topics = names.iter().map(|name| create_topics::CreatableTopic {
        name: (*name).into(),
        num_partitions: 1,
        replication_factor: 1,
        ..Default::default()
    });
    wire.call::<create_topics::Api>(&create_topics::Request {
        topics: topics.collect(),
        validate_only: true,
        ..Default::default()
    });
}

#[test]
fn without_authorization_no_user_is_created_with_rights() {
    let (data, work) = (data_dir(), data_dir());
    let broker = Broker::start(data.path());
    let out = work.path().to_str().unwrap();
    for command in [
        &["user", "create", "a", "--produce", "t", "--out", out][..],
        &["acl", "list"],
        &["acl", "suggest"],
    ] {
        assert!(
            broker
                .failure(command)
                .contains("security.authorization is \"off\"")
        );
    }
    assert_eq!(broker.json(&words("user list --output json")), json!([]));
    assert!(text(&broker, "acl explain --user a alter cluster").starts_with("allowed"));
}

#[test]
fn a_producer_without_acks_fails_if_it_is_denied() {
    let (data, work) = (data_dir(), data_dir());
    let broker = secured(data.path(), "acls");
    text(&broker, "topic create orders");
    let profile = work.path().join("reader");
    let profile = profile.to_str().unwrap();
    text(
        &broker,
        &format!("user create reader --consume orders --out {profile}"),
    );
    let output = broker.produce("orders", b"x\n", &["--acks", "0", "--profile", profile]);
    assert!(failure(&output).contains("may not write to topic orders"));
}
