//! Clients are the cluster's users.

use std::fs;

use klamm_harness::security::Certificates;
use klamm_harness::sql::{User, assert_mentions};

use super::Listener;
use crate::rights::{create_user, secured};

fn password_of(user: &User) -> String {
    let profile = fs::read_to_string(user.home.path().join("profile/profile.toml")).unwrap();
    profile
        .lines()
        .find_map(|it| it.strip_prefix("password = "))
        .unwrap()
        .replace('"', "")
}

#[test]
#[ignore = "needs psql, and `cargo build -p klamm-sql`"]
fn a_postgresql_client_has_its_own_rights_and_not_the_workers() {
    let certificates = Certificates::new();
    let server = secured(&certificates);
    let ana = create_user(
        &server,
        "ana --sql --consume salaries --produce pay --consume pay",
    );
    // He may describe the table, but not read it.
    let bob = create_user(&server, "bob --consume logs --produce pay");
    let [certificate, key] =
        ["node.crt", "node.key"].map(|it| certificates.file(it).display().to_string());
    let db = Listener::start(
        &ana,
        &["--postgres-cert", &certificate, "--postgres-key", &key],
    );
    let login = |name, user| {
        format!(
            "sslmode=verify-full sslrootcert={} user={name} password={}",
            certificates.ca_file().display(),
            password_of(user)
        )
    };

    db.psql_with(
        &login("ana", &ana),
        "CREATE TABLE pay AS SELECT sum(n) AS total FROM salaries",
    )
    .stdout();
    ana.await_rows("SELECT * FROM pay", &["9000"]);
    assert_eq!(
        db.psql_with(&login("ana", &ana), "SELECT * FROM pay")
            .stdout(),
        "9000\n"
    );

    let as_bob = |command| db.psql_with(&login("bob", &bob), command);
    assert_eq!(
        as_bob("SELECT sum(n), current_user FROM logs").stdout(),
        "3|bob\n"
    );
    assert_eq!(
        as_bob("SELECT table_name FROM information_schema.columns").stdout(),
        "logs\n"
    );
    for command in [
        "SELECT * FROM pay",
        "SELECT * FROM salaries",
        "DROP QUERY pay",
    ] {
        assert_mentions(&as_bob(command).stderr().to_lowercase(), &["authoriz"]);
    }
    assert_mentions(
        &db.psql_with(&login("ana", &bob), "SELECT 1").stderr(),
        &["FATAL", "password"],
    );
    assert_mentions(
        &db.psql_with("sslmode=disable", "SELECT 1").stderr(),
        &["requires TLS"],
    );
}
