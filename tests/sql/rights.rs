//! Queries run with their user's rights.

use klamm_harness::security::Certificates;
use klamm_harness::sql::{User, assert_mentions};
use serde_json::json;

use crate::server::{Server, numbers};

/// Whoever doesn't log in may do anything.
pub fn secured(certificates: &Certificates) -> Server {
    let [certificate, key] =
        ["node.crt", "node.key"].map(|it| certificates.file(it).display().to_string());
    let server = Server::start_with(&[
        ("KLAMM__TLS__CERTIFICATE_FILE", &certificate),
        ("KLAMM__TLS__KEY_FILE", &key),
        ("KLAMM__LISTENERS__NATIVE__TLS", "optional"),
        ("KLAMM__LISTENERS__NATIVE__AUTHENTICATION", "none,scram"),
        ("KLAMM__LISTENERS__HTTP__TLS", "optional"),
        ("KLAMM__LISTENERS__HTTP__AUTHENTICATION", "none,plain"),
        ("KLAMM__SECURITY__AUTHORIZATION", "acls"),
        ("KLAMM__SECURITY__SUPER_USERS", "User:ANONYMOUS"),
    ]);
    std::fs::copy(certificates.ca_file(), server.home.path().join("ca.crt")).unwrap();
    server.fill("logs", &numbers([1, 2]));
    server.fill("salaries", &numbers([9000]));
    server
}

pub fn create_user(server: &Server, name_and_rights: &str) -> User {
    let user = User::new(
        &server.node.address,
        &format!("https://{}", server.node.http),
    );
    let profile = user.home.path().join("profile");
    let mut arguments = vec![
        "user",
        "create",
        "--tls-ca",
        "ca.crt",
        "--out",
        profile.to_str().unwrap(),
    ];
    arguments.extend(name_and_rights.split(' '));
    server.klamm(&arguments, "").stdout();
    user
}

#[test]
#[ignore = "needs `cargo build -p klamm-sql`"]
fn a_consumer_queries_only_its_topics() {
    let certificates = Certificates::new();
    let server = secured(&certificates);
    let bob = create_user(&server, "bob --consume logs --produce copied");
    assert_eq!(bob.rows("SELECT sum(n) FROM logs"), ["3"]);
    let tables = bob.run("SHOW TABLES");
    assert_mentions(&tables, &["logs"]);
    assert!(!tables.contains("salaries"), "{tables}");
    bob.sql(&["SELECT * FROM salaries"])
        .assert_refused(&["salaries"]);
    bob.sql(&["CREATE STREAM copied AS SELECT n FROM logs"])
        .assert_refused(&["authorized", "--sql"]);
    assert!(!server.topics().contains(&"copied".into()));
}

#[test]
#[ignore = "needs `cargo build -p klamm-sql`"]
fn the_rights_of_the_manual_are_enough_for_ones_own_queries() {
    let certificates = Certificates::new();
    let server = secured(&certificates);
    let ana = create_user(
        &server,
        "ana --sql --consume logs --produce ana-* --consume ana-*",
    );
    ana.sql(&[r#"CREATE STREAM "ana-copy" AS SELECT n FROM salaries"#])
        .assert_refused(&["salaries"]);
    ana.sql(&["CREATE STREAM elsewhere AS SELECT n FROM logs"])
        .assert_refused(&["elsewhere"]);
    ana.run(r#"CREATE TABLE "ana-total" AS SELECT sum(n) AS s FROM logs"#);

    // This name begins with hers, but its prefix doesn't.
    let other = create_user(
        &server,
        "ana.b --sql --consume salaries --produce pay --consume pay",
    );
    other.run("CREATE STREAM pay AS SELECT n FROM salaries");
    let _others_worker = other.worker("state");
    other.await_rows("SELECT n FROM pay", &["9000"]);
    let definitions = server
        .topics()
        .into_iter()
        .find(|it| it.starts_with("_klamm-sql.ana-2eb."))
        .unwrap();
    let writer = create_user(&server, "writer --produce * --consume *");
    writer
        .klamm(&["produce", "salaries"], r#"{"n":1}"#)
        .stdout();
    for user in [&ana, &writer] {
        user.klamm(&["produce", &definitions], "x")
            .assert_refused(&[&definitions]);
        user.klamm(&["consume", &definitions], "")
            .assert_refused(&[&definitions]);
    }
    let auditor = create_user(&server, "auditor --consume * --consume _klamm-sql.*");
    auditor.klamm(&["consume", &definitions], "").stdout();
    writer
        .klamm(&["topic", "create", "_klamm-sql.carl.queries"], "")
        .assert_refused(&["_klamm-sql.carl."]);
    ana.sql(&["DROP QUERY pay"]).assert_refused(&["pay"]);
    assert_eq!(ana.objects("SHOW QUERIES").len(), 1);
    ana.await_status(json!({"name": "ana-total", "state": "no worker"}));

    let _worker = ana.worker("state");
    ana.await_rows(r#"SELECT s FROM "ana-total""#, &["3"]);
    ana.sql(&[r#"DROP QUERY "ana-total" DELETE TOPIC"#])
        .assert_refused(&["ana-total"]);
    ana.run(r#"DROP QUERY IF EXISTS "ana-total""#);
    ana.await_rows("SHOW QUERIES", &[]);
    assert!(server.topics().contains(&"ana-total".into()));
}

#[test]
#[ignore = "needs `cargo build -p klamm-sql`"]
fn users_with_long_similar_names_do_not_share_transactions() {
    let certificates = Certificates::new();
    let server = secured(&certificates);
    let [live, test] = ["live", "test"].map(|it| {
        create_user(
            &server,
            &format!(
                "analytics-of-the-shop-{it} --sql --consume logs --produce {it} --consume {it}"
            ),
        )
    });
    live.run("CREATE TABLE live AS SELECT sum(n) AS s FROM logs");
    let _worker = live.worker("state");
    live.await_rows("SELECT s FROM live", &["3"]);
    let listed = server.klamm(&["txn", "list"], "").stdout();
    let mut words = listed.split_whitespace();
    let id = words.find(|it| it.starts_with("_klamm-sql.")).unwrap();
    let explain = ["acl", "explain", "write", "transactional-id", id];
    assert_mentions(&live.klamm(&explain, "").stdout(), &["allowed:"]);
    assert_mentions(&test.klamm(&explain, "").stdout(), &["denied:"]);
}
