//! The client against a real server.

use std::sync::Arc;
use std::time::Duration;

use klamm_connect::{Directories, ErrorKind, Sandbox};
use klamm_transport::Authority;

use super::*;
use crate::postgres::server::PostgreSql;
use crate::sink_fixtures::Reports;

/// The superuser's login to the database `postgres`.
pub fn endpoint(server: &PostgreSql) -> Endpoint {
    Endpoint {
        host: "127.0.0.1".into(),
        port: server.port(),
        database: "postgres".into(),
        user: PostgreSql::USER.into(),
        password: Some(PostgreSql::PASSWORD.into()),
        tls: Tls::default(),
        timeout: Duration::from_secs(60),
    }
}

/// Allows the server's directory.
pub fn sandbox(server: &PostgreSql) -> Sandbox {
    Sandbox::new(Directories::new(server.directory()))
}

async fn connect(server: &PostgreSql, change: impl FnOnce(&mut Endpoint)) -> Result<Connection> {
    let mut endpoint = endpoint(server);
    change(&mut endpoint);
    Connection::open(&endpoint, &sandbox(server)).await
}

fn assert_fatal(outcome: Result<Connection>, cause: &str) {
    let error = outcome.err().expect("it fails");
    assert!(
        error.kind() == ErrorKind::Fatal && error.to_string().contains(cause),
        "{error:?}"
    );
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn logs_in_by_each_method() {
    let mut server = PostgreSql::start();
    server.sql(
        "CREATE USER scram PASSWORD 'pä ss'; CREATE USER clear PASSWORD 'pä ss';
         SET password_encryption = md5; CREATE USER md5 PASSWORD 'pä ss'",
    );
    let rules =
        "host all clear all password\nhost all md5 all md5\nhost all all all scram-sha-256\n";
    server.write("pg_hba.conf", rules);
    server.restart();
    for user in ["scram", "md5", "clear"] {
        let with = |password: Option<&'static str>| {
            connect(&server, move |it| {
                (it.user, it.password) = (user.into(), password.map(Into::into))
            })
        };
        let mut connection = with(Some("pä ss")).await.unwrap();
        assert_eq!(
            connection.query("SELECT user").await.unwrap()[0].text(0),
            user
        );
        assert!(connection.version() >= 12);
        assert_fatal(with(Some("wrong")).await, "password authentication failed");
        assert_fatal(with(None).await, "asks for a password");
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn each_sslmode_checks_what_it_promises() {
    let mut server = PostgreSql::start();
    assert_fatal(
        connect(&server, |it| it.tls.mode = SslMode::Require).await,
        "doesn't offer TLS",
    );

    let day = Duration::from_secs(86_400);
    let (authority, root) = Authority::create(day).unwrap();
    let own = authority.server(&["localhost".into()], day).unwrap();
    let client = authority.client("holder", day).unwrap();
    server.write("root.crt", &root.certificate);
    server.write("other.crt", &Authority::create(day).unwrap().1.certificate);
    server.write("server.crt", &own.certificate);
    server.write("server.key", &own.key);
    server.write("client.crt", &client.certificate);
    server.write("client.key", &client.key);
    server.sql(
        "CREATE USER holder; CREATE USER plain; ALTER SYSTEM SET ssl = on;
         ALTER SYSTEM SET ssl_ca_file = 'root.crt';
         ALTER SYSTEM SET ssl_max_protocol_version = 'TLSv1.2'",
    );
    server.write(
        "pg_hba.conf",
        "hostssl all holder all cert\nhostnossl all plain all trust\nhostssl all \
         postgres all trust\n",
    );
    server.restart();

    let cases = [
        ("disable", "127.0.0.1", None, Some("no encryption")),
        ("allow", "127.0.0.1", None, None),
        ("prefer", "127.0.0.1", None, None),
        ("require", "127.0.0.1", None, None),
        (
            "require",
            "127.0.0.1",
            Some("other.crt"),
            Some("trusted CA"),
        ),
        ("verify-ca", "127.0.0.1", Some("root.crt"), None),
        (
            "verify-ca",
            "127.0.0.1",
            Some("other.crt"),
            Some("trusted CA"),
        ),
        ("verify-ca", "127.0.0.1", None, Some("needs sslrootcert")),
        ("verify-full", "localhost", Some("root.crt"), None),
        (
            "verify-full",
            "127.0.0.1",
            Some("root.crt"),
            Some("not valid for name"),
        ),
    ];
    for (mode, host, root, refusal) in cases {
        let outcome = connect(&server, |it| {
            it.host = host.into();
            it.tls.mode = mode.parse().unwrap();
            it.tls.root_certificate = root.map(Into::into);
        });
        match refusal {
            Some(cause) => assert_fatal(outcome.await, cause),
            None => drop(outcome.await.unwrap()),
        }
    }
    for (user, warnings) in [(PostgreSql::USER, 0), ("plain", 1)] {
        let (mut endpoint, reports) = (endpoint(&server), Arc::<Reports>::default());
        endpoint.user = user.into();
        Connection::open_for_task(&endpoint, &reports.context())
            .await
            .unwrap();
        assert_eq!(reports.warnings.lock().unwrap().len(), warnings);
    }
    assert_fatal(
        connect(&server, |it| it.user = "holder".into()).await,
        "client certificate",
    );
    let with_certificate = connect(&server, |it| {
        it.user = "holder".into();
        (it.tls.certificate, it.tls.key) = (Some("client.crt".into()), Some("client.key".into()));
    });
    with_certificate.await.unwrap();
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_pipeline_larger_than_the_socket_buffers_names_the_statement_that_failed() {
    let server = PostgreSql::start();
    let mut connection = connect(&server, |_| {}).await.unwrap();
    let table = identifier("a \"table\"; --");
    connection
        .query(&format!(
            "CREATE TABLE {table} (id int PRIMARY KEY, note text)"
        ))
        .await
        .unwrap();
    let note = "'\\".repeat(50_000);
    let inserts = |ids: std::ops::Range<i32>| {
        let mut pipeline = Pipeline::default();
        pipeline
            .prepare(
                "insert",
                &format!("INSERT INTO {table} VALUES ($1, $2) RETURNING note"),
            )
            .unwrap();
        assert!(pipeline.prepare("other", "SELECT '\0'").is_err());
        for id in ids {
            pipeline
                .execute("insert", [Some(&id.to_string()), Some(&note)])
                .unwrap();
        }
        pipeline
    };
    let answer = connection.run(inserts(0..200)).await.unwrap();
    assert_eq!(
        (answer.counts, answer.rows[199].text(0)),
        (vec![1; 200], &*note)
    );

    let error = connection.run(inserts(-3..5)).await.unwrap_err();
    assert_eq!(
        (error.completed, error.is_data(), error.is_retriable()),
        (3, true, false)
    );
    let count = format!(
        "SELECT count(*), $1::int FROM {table} WHERE note = {}",
        literal(&note)
    );
    assert_eq!(
        connection.query_with(&count, &[None]).await.unwrap(),
        [Row(vec![Some("200".into()), None])]
    );
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_silent_or_dead_server_is_a_retriable_error() {
    let mut server = PostgreSql::start();
    let mut impatient = connect(&server, |it| it.timeout = Duration::from_secs(3))
        .await
        .unwrap();
    let error = impatient.query("SELECT pg_sleep(600)").await.unwrap_err();
    assert!(
        error.is_retriable() && error.message.contains("hasn't answered"),
        "{error}"
    );

    let mut connection = connect(&server, |_| {}).await.unwrap();
    server.kill();
    assert!(
        connection
            .query("SELECT 1")
            .await
            .unwrap_err()
            .is_retriable()
    );
}

#[test]
fn an_outage_behind_a_pooler_is_retriable_but_a_wrong_login_is_not() {
    for (severity, state, message, is_retriable) in [
        ("FATAL", "08P01", "server conn crashed?", true),
        ("ERROR", "08P01", "query_wait_timeout", true),
        ("FATAL", "XX000", "no backend is up", true),
        ("FATAL", "55000", "not accepting connections", true),
        ("FATAL", "08P01", "SASL authentication failed", false),
        ("FATAL", "08P01", "no such database: shop", false),
        ("ERROR", "XX000", "cache lookup failed", false),
        ("ERROR", "55000", "no replica identity", false),
    ] {
        let error = SqlError::parse(format!("S{severity}\0C{state}\0M{message}\0\0").into());
        assert_eq!(error.is_retriable(), is_retriable, "{error}");
    }
    assert!(!SqlError::malformed("nonsense").is_retriable());
}
