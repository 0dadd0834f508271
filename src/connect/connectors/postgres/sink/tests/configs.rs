//! JDBC URLs, and the configs that are refused.

use super::*;
use crate::postgres::connection::SslMode;

#[test]
fn reads_a_jdbc_url() {
    let url = "jdbc:postgresql://[::1]/my%20db?user=a%26b&password=c%40d&useSSL=false&ssl=true&currentSchema=Sales&stringtype=unspecified";
    let changes =
        format!("connection.url={url} connection.sslrootcert=ca.pem connection.attempts=3");
    let options = Options::new(&settings(1, &changes)).unwrap();
    let endpoint = &options.endpoint;
    assert_eq!((&*endpoint.host, endpoint.port), ("[::1]", 5432));
    assert_eq!((&*endpoint.database, &*endpoint.user), ("my db", "a&b"));
    assert_eq!(endpoint.password.as_deref(), Some("c@d"));
    assert_eq!(endpoint.tls.mode, SslMode::VerifyFull);
    assert_eq!(endpoint.tls.root_certificate.as_deref(), Some("ca.pem"));
    assert_eq!(
        options.naming.table("a.b").unwrap().to_string(),
        r#""sales"."a.b""#
    );
}

#[test]
fn a_wrong_config_names_its_key_and_no_password() {
    let url = "connection.url=jdbc:postgresql://127.0.0.1";
    let cases = [
        (
            "connection.url=jdbc:mysql://127.0.0.1/shop?password=hunter2",
            "connection.url: must begin with",
        ),
        (
            &format!("{url}/shop?password=hunter2&useSSL=true"),
            "useSSL isn't one of",
        ),
        (
            "connection.url=jdbc:postgresql://me:hunter2@127.0.0.1/shop",
            "one host",
        ),
        (&format!("{url},127.0.0.2/shop"), "one host"),
        (&format!("{url}:port/shop"), "one host"),
        (&format!("{url}/shop?sslmode=strong"), "verify-full"),
        (
            &format!("{url}/shop?socketFactory=hunter2"),
            "socketFactory isn't one of",
        ),
        ("connection.user=", "connection.user: this key is required"),
        ("insert.mode=upsert", "pk.mode: must be"),
        (
            "delete.enabled=true pk.mode=record_value",
            "pk.mode: must be record_key",
        ),
        ("pk.mode=kafka pk.fields=a,b", "pk.fields"),
        ("table.name.format=a..b", "table.name.format"),
        ("db.timezone=Mars/Olympus", "db.timezone"),
    ];
    for (changes, expected) in cases {
        let error = Options::new(&settings(1, changes))
            .err()
            .expect(changes)
            .to_string();
        assert!(
            error.contains(expected) && !error.contains("hunter2"),
            "{error}"
        );
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_wrong_password_is_refused_but_not_a_server_that_is_down() {
    let mut server = PostgreSql::start();
    let sandbox = Arc::<Reports>::default().context().sandbox;
    let wrong = settings(server.port(), "connection.password=wrong");
    let errors = PostgresSink::validate(&wrong, &sandbox).await;
    assert!(
        errors
            .iter()
            .any(|it| it.to_string().starts_with("connection.password: "))
    );
    server.kill();
    assert!(PostgresSink::validate(&wrong, &sandbox).await.is_empty());
}

#[tokio::test]
async fn validation_doesnt_wait_for_a_server_that_hangs() {
    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let sandbox = Arc::<Reports>::default().context().sandbox;
    let settings = settings(silent.local_addr().unwrap().port(), "");
    let validation = PostgresSink::validate(&settings, &sandbox);
    let errors = tokio::time::timeout(std::time::Duration::from_secs(15), validation).await;
    assert!(errors.unwrap().is_empty());
}
