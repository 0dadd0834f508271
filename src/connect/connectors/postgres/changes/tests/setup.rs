//! What `validate` reports, and how publications are set up.

use super::*;

async fn problems(task: &Task) -> String {
    let errors = PostgresSource::validate(&task.settings(), &task.sandbox).await;
    errors.iter().map(|it| format!("{it}\n")).collect()
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn validation_names_what_is_missing_and_changes_nothing() {
    let mut server = PostgreSql::start();
    server.sql(
        "CREATE USER reader PASSWORD 'secret'; CREATE TABLE items (id int PRIMARY KEY);
         CREATE TABLE log (line text);
         CREATE TABLE hidden (id int PRIMARY KEY); GRANT SELECT ON hidden TO reader;
         ALTER TABLE hidden ENABLE ROW LEVEL SECURITY",
    );
    let mut task = Task::new(&server, &[]);
    assert!(
        problems(&task)
            .await
            .starts_with("publication.autocreate.mode: publishing public.log would make")
    );
    task.assert_fails("publishing public.log would make").await;
    task.set("skipped.operations", "u,d");
    assert_eq!(problems(&task).await, "");
    assert_eq!(
        server
            .sql("SELECT FROM pg_replication_slots UNION ALL SELECT FROM pg_publication; SELECT 1"),
        "1"
    );

    task.set("database.user", "reader");
    let found = problems(&task).await;
    for expected in [
        "SELECT all rows of public.items, public.log, public.hidden",
        "WAL sender|walsender",
        "can't set up the publication",
    ] {
        assert!(expected.split('|').any(|it| found.contains(it)), "{found}");
    }
    task.set("database.password", "wrong");
    assert!(
        problems(&task)
            .await
            .starts_with("database.password: PostgreSQL: password authentication failed")
    );

    server.sql("ALTER SYSTEM SET wal_level = replica");
    server.restart();
    assert!(
        problems(&Task::new(&server, &[]))
            .await
            .contains("wal_level is replica")
    );

    for (key, value) in [
        ("slot.name", "Upper"),
        ("topic.prefix", "a b"),
        ("table.include.list", "("),
        ("skipped.operations", "x"),
        ("message.key.columns", "id"),
    ] {
        assert!(
            problems(&Task::new(&server, &[(key, value)]))
                .await
                .starts_with(key)
        );
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_filtered_publication_follows_the_config_with_few_rights() {
    let server = PostgreSql::start();
    server.sql(
        "CREATE USER owner REPLICATION PASSWORD 'secret';
         GRANT CREATE ON DATABASE postgres TO owner; GRANT CREATE ON SCHEMA public TO owner;
         CREATE SCHEMA closed; CREATE TABLE closed.log (line text); SET ROLE owner;
         CREATE TABLE a (id int PRIMARY KEY); CREATE TABLE b (id int PRIMARY KEY);
         INSERT INTO a VALUES (1)",
    );
    let keys = [
        ("database.user", "owner"),
        ("publication.name", "it's \"Odd\" \\, too"),
        ("publication.autocreate.mode", "filtered"),
        ("table.include.list", "public.A"),
        ("heartbeat.interval.ms", "600000"),
        (
            "heartbeat.action.query",
            "INSERT INTO a SELECT max(id) + 1 FROM a",
        ),
    ];
    let mut task = Task::new(&server, &keys);
    assert_eq!(problems(&task).await, "");
    task.read(3).await;
    assert_eq!(task.summary(), ["r 1", "c 2"]);
    assert_eq!(
        server.sql("SELECT tablename FROM pg_publication_tables"),
        "a"
    );

    task.set("table.include.list", "public.a, public.b");
    task.set("publication.autocreate.mode", "disabled");
    task.step().await;
    assert!(task.has_warned("doesn't have public.b"));
    task.set("publication.autocreate.mode", "filtered");
    task.step().await;
    assert!(task.has_warned("adding public.b"));
    assert_eq!(
        server.sql("SELECT tablename FROM pg_publication_tables ORDER BY 1"),
        "a\nb"
    );
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn validation_reports_a_server_that_hangs() {
    let server = PostgreSql::start();
    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let port = silent.local_addr().unwrap().port().to_string();
    let at_login = Task::new(&server, &[("database.port", &port)]);
    let at_query = Task::new(&server, &[]);
    let mut locker = connect(&server).await;
    locker
        .query("BEGIN; ALTER VIEW pg_replication_slots SET (security_barrier)")
        .await
        .unwrap();
    let both = async { tokio::join!(problems(&at_login), problems(&at_query)) };
    // The runtime's limit.
    let found = tokio::time::timeout(Duration::from_secs(20), both).await;
    for found in <[String; 2]>::from(found.unwrap()) {
        assert!(
            found.starts_with("database.hostname: the server hasn't answered"),
            "{found}"
        );
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn tables_that_share_a_topic_get_a_warning() {
    let server = PostgreSql::start();
    server.sql("CREATE TABLE 订单 (id int PRIMARY KEY)");
    let mut task = Task::new(&server, &[]);
    task.step().await;
    server.sql("INSERT INTO 订单 VALUES (1)");
    task.read(1).await;
    server.sql("CREATE TABLE 客户 (id int PRIMARY KEY); INSERT INTO 客户 VALUES (1)");
    let warning = "share the topic db.public.__";
    assert!(!task.has_warned(warning));
    task.read(2).await;
    assert!(task.has_warned(warning));
    assert!(!problems(&task).await.contains(warning));

    let once = ("snapshot.mode", "initial_only");
    let mut task = Task::new(&server, &[once]);
    task.read(2).await;
    assert!(task.has_warned(warning));
    let mut task = Task::new(
        &server,
        &[once, ("topic.naming.strategy", keys::UNICODE_TOPICS)],
    );
    task.read(2).await;
    assert_eq!(task.records[1].topic, "db.public._u5ba2_u6237");
    assert!(!task.has_warned("share"));
}
