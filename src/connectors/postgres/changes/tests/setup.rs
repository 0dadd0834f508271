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
        "CREATE USER reader PASSWORD 'secret'; CREATE TABLE items (id int PRIMARY KEY); CREATE TABLE log (line text);
         CREATE TABLE hidden (id int PRIMARY KEY); GRANT SELECT ON hidden TO reader; ALTER TABLE hidden ENABLE ROW LEVEL SECURITY",
    );
    let mut task = Task::new(&server, &[]);
    assert!(problems(&task)
        .await
        .starts_with("publication.autocreate.mode: publishing public.log would make"));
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
    assert!(problems(&task)
        .await
        .starts_with("database.password: PostgreSQL: password authentication failed"));

    server.sql("ALTER SYSTEM SET wal_level = replica");
    server.restart();
    assert!(problems(&Task::new(&server, &[]))
        .await
        .contains("wal_level is replica"));

    for (key, value) in [
        ("slot.name", "Upper"),
        ("topic.prefix", "a b"),
        ("table.include.list", "("),
        ("skipped.operations", "x"),
        ("message.key.columns", "id"),
    ] {
        assert!(problems(&Task::new(&server, &[(key, value)]))
            .await
            .starts_with(key));
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_filtered_publication_follows_the_config_with_few_rights() {
    let server = PostgreSql::start();
    server.sql(
        "CREATE USER owner REPLICATION PASSWORD 'secret'; GRANT CREATE ON DATABASE postgres TO owner; GRANT CREATE ON SCHEMA public TO owner;
         CREATE SCHEMA closed; CREATE TABLE closed.log (line text); SET ROLE owner;
         CREATE TABLE a (id int PRIMARY KEY); CREATE TABLE b (id int PRIMARY KEY); INSERT INTO a VALUES (1)",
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
async fn tables_share_a_topic_only_if_the_config_says_so() {
    let server = PostgreSql::start();
    server.sql("CREATE TABLE 订单 (id int PRIMARY KEY)");
    let mut task = Task::new(&server, &[]);
    task.step().await;
    server.sql("INSERT INTO 订单 VALUES (1)");
    task.read(1).await;
    server.sql("CREATE TABLE 客户 (id int PRIMARY KEY); INSERT INTO 客户 VALUES (1)");
    let cause = "would share the topic db.public.__";
    task.assert_fails(cause).await;
    assert!(problems(&task).await.contains(cause));
    task.set("topic.naming.strategy", keys::UNICODE_TOPICS);
    task.read(2).await;
    assert_eq!(task.records[1].topic, "db.public._u5ba2_u6237");

    let mut task = Task::new(&server, &[("snapshot.mode", "initial_only")]);
    task.assert_fails(cause).await;
    task.set("klamm.topic.sharing", "true");
    task.read(2).await;
}

#[test]
fn former_keys_act_like_their_successors() {
    let options = |keys: &str| {
        let text = format!("database.hostname=localhost database.user=u database.dbname=d {keys}");
        Options::new(
            &SOURCE
                .plugin
                .settings(&crate::sink_fixtures::config(&text))
                .unwrap(),
        )
    };
    let old = options("database.server.name=old schema.whitelist=a table.blacklist=a.log column.blacklist=a.t.card \
         plugin.name=wal2json snapshot.mode=exported sanitize.field.names=true").unwrap();
    assert_eq!(old.topic("a", "t"), "old.a.t");
    let captured =
        [("a", "t"), ("a", "log"), ("b", "t")].map(|it| old.captures(it.0, it.1).unwrap());
    assert_eq!(captured, [true, false, false]);
    assert!(!old.columns.includes("a.t.card").unwrap());
    assert!(old.snapshot_mode == SnapshotMode::Initial);
    assert_eq!(old.field_names.of_field("a b"), "a_b");
    for (keys, wrong) in [
        ("", "topic.prefix"),
        (
            "topic.prefix=p table.whitelist=a table.include.list=b",
            "table.whitelist",
        ),
    ] {
        assert_eq!(options(keys).err().unwrap().key, wrong);
    }
}
