//! The snapshot reads what the publication has, and a publication that would lose changes is refused.

use super::*;

const PARTITIONED: &str = "
    CREATE TABLE o (id int PRIMARY KEY) PARTITION BY RANGE (id);
    CREATE TABLE low PARTITION OF o FOR VALUES FROM (0) TO (10);
    CREATE TABLE high PARTITION OF o FOR VALUES FROM (10) TO (99) PARTITION BY RANGE (id);
    CREATE TABLE teens PARTITION OF high FOR VALUES FROM (10) TO (20);
    INSERT INTO o VALUES (1), (11)";

fn tables(task: &Task) -> Vec<&str> {
    let topics = task.records.iter().map(|it| &*it.topic);
    topics
        .map(|it| it.trim_start_matches("db.public."))
        .collect()
}

async fn assert_refused(task: &mut Task, cause: &str) {
    let errors = PostgresSource::validate(&task.settings(), &task.sandbox).await;
    assert!(
        errors.iter().any(|it| it.to_string().contains(cause)),
        "{errors:?}"
    );
    task.assert_fails(cause).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_partitioned_table_is_read_at_one_level() {
    let server = PostgreSql::start();
    server.sql(PARTITIONED);
    for (via_root, expected) in [("true", ["o"; 3]), ("false", ["low", "teens", "low"])] {
        let keys = [
            ("publish.via.partition.root", via_root),
            ("publication.name", via_root),
            ("slot.name", via_root),
        ];
        let mut once = Task::new(&server, &keys);
        once.set("snapshot.mode", "initial_only");
        once.step().await;
        assert_eq!(tables(&once), expected[..2]);

        let mut task = Task::new(&server, &keys);
        task.step().await;
        server.sql("INSERT INTO o VALUES (2); DELETE FROM o WHERE id = 2");
        task.read(3).await;
        assert_eq!(tables(&task)[..3], expected);
        assert_eq!(task.summary()[..3], ["r 1", "r 11", "c 2"]);
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn changes_under_a_name_that_isnt_captured_are_refused() {
    let server = PostgreSql::start();
    server.sql(PARTITIONED);
    let mut task = Task::new(&server, &[("table.include.list", "public.o")]);
    assert_refused(&mut task, "public.o as those of public.low, public.teens").await;
    // No publication has been left behind that would ignore the key.
    task.set("publish.via.partition.root", "true");
    task.step().await;
    assert_eq!(tables(&task), ["o", "o"]);
    task.set("table.include.list", "public.teens");
    assert_refused(&mut task, "public.teens as those of public.o").await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_publication_that_lacks_an_operation_is_refused() {
    let server = PostgreSql::start();
    server.sql("CREATE TABLE items (id int PRIMARY KEY); INSERT INTO items VALUES (1)");
    let mut task = Task::new(&server, &[("skipped.operations", "u,d")]);
    task.step().await;
    task.set("skipped.operations", "t");
    let remedy =
        r#"ALTER PUBLICATION "dbz_publication" SET (publish = 'insert,update,delete,truncate')"#;
    assert_refused(&mut task, remedy).await;
    server.sql(&format!("{remedy}; DELETE FROM items"));
    task.offsets[0].1.remove("publication");
    task.read(2).await;
    assert_eq!(task.summary(), ["r 1", "d 1"]);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_snapshot_has_only_the_published_rows_and_columns() {
    let server = PostgreSql::start();
    server.sql(
        "CREATE TABLE t (withheld text, id int PRIMARY KEY);
         INSERT INTO t SELECT 'x', unnest('{1,2,3,4,50}'::int[]);
         CREATE PUBLICATION dbz_publication FOR TABLE t (id) WHERE (id < 3 OR id < 10)",
    );
    let mut task = Task::new(&server, &[("max.batch.size", "2")]);
    while task.is_in_snapshot() {
        task.stop();
        task.read(task.records.len() + 1).await;
    }
    server.sql("INSERT INTO t VALUES ('x', 51), ('x', 5)");
    task.read(5).await;
    assert_eq!(task.summary(), ["r 1", "r 2", "r 3", "r 4", "c 5"]);
    let schema = &task.records[4].value.schema;
    assert!(task.records.iter().all(|it| it.value.schema == *schema));
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_publication_that_may_have_withheld_changes_is_fatal() {
    let server = PostgreSql::start();
    server.sql(
        "CREATE TABLE t (id int PRIMARY KEY); CREATE SCHEMA s;
         CREATE TABLE s.t (id int PRIMARY KEY);
         CREATE PUBLICATION p FOR TABLE t, TABLES IN SCHEMA s",
    );
    let mut task = Task::new(
        &server,
        &[
            ("publication.name", "p"),
            ("status.update.interval.ms", "5"),
        ],
    );
    let changes = [
        ("DROP TABLE t", "ADD TABLE t", "public.t"),
        ("DROP TABLES IN SCHEMA s", "ADD TABLES IN SCHEMA s", "s.t"),
        (
            "SET TABLE t WHERE (id < 0), TABLES IN SCHEMA s",
            "SET TABLE t, TABLES IN SCHEMA s",
            "public.t",
        ),
        (
            "SET (publish = 'truncate')",
            "SET (publish = 'insert,update,delete')",
            "has been altered",
        ),
    ];
    task.step().await;
    for (id, (change, undo, cause)) in changes.into_iter().enumerate() {
        server.sql(&format!("INSERT INTO t VALUES ({id})"));
        task.read(id + 1).await;
        server.sql(&format!(
            "BEGIN; ALTER PUBLICATION p {change}; ALTER PUBLICATION p {undo}; COMMIT"
        ));
        // The running task, and then its successor.
        task.assert_fails(cause).await;
        task.assert_fails(cause).await;
        task.offsets[0].1.remove("publication");
        task.step().await;
    }
    task.set("snapshot.mode", "when_needed");
    server.sql("ALTER PUBLICATION p SET TABLE t WHERE (id = 2)");
    task.read(5).await;
    assert_eq!(task.summary(), ["c 0", "c 1", "c 2", "c 3", "r 2"]);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_publication_may_gain_tables_and_lose_those_that_arent_read() {
    let server = PostgreSql::start();
    server.sql(
        "CREATE TABLE unread (id int PRIMARY KEY);
         CREATE TABLE dropped (LIKE unread INCLUDING ALL);
         CREATE PUBLICATION dbz_publication FOR TABLE unread, dropped",
    );
    let mut task = Task::new(&server, &[("table.exclude.list", "public.unread")]);
    task.step().await;
    server.sql(
        "CREATE TABLE added (id int PRIMARY KEY); DROP TABLE dropped;
         ALTER PUBLICATION dbz_publication SET TABLE added; INSERT INTO added VALUES (1)",
    );
    task.read(1).await;
    task.stop();
    server.sql("ALTER PUBLICATION dbz_publication DROP TABLE added");
    task.assert_fails("public.added").await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn when_needed_reads_the_slot_before_it_makes_up_for_the_publication() {
    let server = PostgreSql::start();
    server.sql("CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1), (2)");
    let keys = [("snapshot.mode", "when_needed"), ("max.batch.size", "1")];
    let mut task = Task::new(&server, &keys);
    task.read(2).await;
    task.stop();
    server.sql(
        "DELETE FROM t WHERE id = 1; CREATE USER dba SUPERUSER; \
         ALTER PUBLICATION dbz_publication OWNER TO dba",
    );
    task.read(3).await;
    assert_eq!(task.summary()[2], "d 1");
    // The snapshot is still due after an interruption.
    task.stop();
    task.read(5).await;
    task.stop();
    server.sql("INSERT INTO t VALUES (3)");
    task.read(6).await;
    assert_eq!(task.summary()[2..], ["d 1", "r 2", "c 3"]);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn connectors_dont_take_turns_at_filtering_one_publication() {
    let server = PostgreSql::start();
    server.sql(
        "CREATE TABLE a (id int PRIMARY KEY); CREATE TABLE b (id int PRIMARY KEY); INSERT INTO a \
         VALUES (1)",
    );
    let [mut first, mut second] = ["a", "b"].map(|name| {
        let keys = [
            ("publication.autocreate.mode", "filtered"),
            ("snapshot.mode", "when_needed"),
            ("table.include.list", &format!("public.{name}")),
            ("slot.name", name),
        ];
        Task::new(&server, &keys)
    });
    first.step().await;
    second.step().await;
    // The running task, and then its successor.
    first.assert_fails("its own publication.name").await;
    first.assert_fails("its own publication.name").await;
    assert_eq!(
        server.sql("SELECT tablename FROM pg_publication_tables"),
        "b"
    );
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_table_may_be_dropped_from_a_publication_that_has_its_schema() {
    let server = PostgreSql::start();
    server.sql(
        "CREATE TABLE t (id int PRIMARY KEY); CREATE PUBLICATION dbz_publication FOR TABLE t, \
         TABLES IN SCHEMA public",
    );
    let mut task = Task::new(&server, &[]);
    task.step().await;
    server.sql("ALTER PUBLICATION dbz_publication DROP TABLE t; INSERT INTO t VALUES (1)");
    task.read(1).await;
    assert_eq!(task.summary(), ["c 1"]);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_table_that_takes_a_published_name_is_fatal_unless_it_was_published() {
    let server = PostgreSql::start();
    server.sql(
        "CREATE TABLE t (id int PRIMARY KEY); CREATE TABLE ready (LIKE t INCLUDING ALL);
         CREATE SCHEMA s;
         CREATE PUBLICATION dbz_publication FOR TABLE t, ready, TABLES IN SCHEMA s",
    );
    let keys = [
        ("table.include.list", "public.t,s.t"),
        ("status.update.interval.ms", "5"),
    ];
    let mut task = Task::new(&server, &keys);
    task.step().await;
    server.sql("DROP TABLE t; ALTER TABLE ready RENAME TO t; INSERT INTO t VALUES (1)");
    task.read(1).await;
    for (swap, cause) in [
        (
            "CREATE TABLE n (LIKE t); ALTER TABLE t RENAME TO old; ALTER TABLE n RENAME TO t",
            "replaced public.t",
        ),
        (
            "ALTER SCHEMA s RENAME TO old; CREATE SCHEMA s; CREATE TABLE s.t (id int)",
            "replaced s.t",
        ),
    ] {
        server.sql(swap);
        // The running task, and then its successor.
        task.assert_fails(cause).await;
        task.assert_fails(cause).await;
        task.offsets[0].1.remove("publication");
        task.step().await;
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_filtered_publication_doesnt_hide_that_a_table_was_created_again() {
    let server = PostgreSql::start();
    server.sql("CREATE TABLE t (id int PRIMARY KEY); CREATE TABLE other (id int PRIMARY KEY)");
    let mut task = Task::new(&server, &[("publication.autocreate.mode", "filtered")]);
    task.step().await;
    // Two tasks store offsets while no table has the name.
    server.sql("DROP TABLE t");
    for id in 1..=2 {
        server.sql(&format!("INSERT INTO other VALUES ({id})"));
        task.read(id).await;
        task.stop();
    }
    server.sql("CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (3)");
    task.assert_fails("replaced public.t").await;
    task.set("snapshot.mode", "when_needed");
    task.read(5).await;
    server.sql("INSERT INTO t VALUES (4)");
    task.read(6).await;
    assert_eq!(task.summary()[2..], ["r 1", "r 2", "r 3", "c 4"]);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_running_task_warns_of_a_new_table_that_the_publication_lacks() {
    let server = PostgreSql::start();
    server.sql("CREATE TABLE t (id int PRIMARY KEY)");
    let keys = [
        ("publication.autocreate.mode", "filtered"),
        ("status.update.interval.ms", "5"),
    ];
    let mut task = Task::new(&server, &keys);
    task.step().await;
    let mut rows = 1..100;
    for table in ["first", "second"] {
        server.sql(&format!("CREATE TABLE {table} (id int PRIMARY KEY)"));
        while !task.has_warned(&format!("public.{table}")) {
            let row = rows.next().expect("the task warns");
            server.sql(&format!("INSERT INTO t VALUES ({row})"));
            task.read(row).await;
        }
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_names_of_all_dropped_tables_are_remembered() {
    let server = PostgreSql::start();
    let names = Vec::from_iter((1..=300).map(|number| format!("t{number}")));
    let tables = names.iter().map(|it| format!("CREATE TABLE {it} ();"));
    let (tables, names) = (String::from_iter(tables), names.join(", "));
    server.sql(&format!(
        "BEGIN; {tables} CREATE PUBLICATION dbz_publication FOR TABLE {names}; COMMIT"
    ));
    let mut task = Task::new(&server, &[("snapshot.mode", "no_data")]);
    task.step().await;
    task.stop();
    server.sql(&format!("DROP TABLE {names}"));
    task.step().await;
    task.stop();
    server.sql(&format!("BEGIN; {tables} COMMIT"));
    task.assert_fails("and 290 more").await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_publication_is_checked_once_for_each_change() {
    let server = PostgreSql::start();
    server.sql("CREATE TABLE lacking (); CREATE PUBLICATION dbz_publication");
    let mut task = Task::new(&server, &[("status.update.interval.ms", "5")]);
    task.step().await;
    for checks in 1..=2 {
        // Each tick ends by setting the gauges.
        task.reports.gauges.lock().unwrap().clear();
        while task.reports.gauges.lock().unwrap().is_empty() {
            server.sql("BEGIN; CREATE SCHEMA s; DROP SCHEMA s; COMMIT");
            task.step().await;
        }
        assert_eq!(task.reports.warnings.lock().unwrap().len(), checks);
        server.sql(&format!(
            "CREATE TABLE t{checks} (); ALTER PUBLICATION dbz_publication ADD TABLE t{checks}"
        ));
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn connectors_that_start_together_share_a_new_publication() {
    let server = PostgreSql::start();
    let options = Arc::new(Options::new(&Task::new(&server, &[]).settings()).unwrap());
    let open = || Server::connect(options.clone(), TaskContext::new("test", sandbox(&server)));
    let (mut first, mut second) = (open().await.unwrap(), open().await.unwrap());
    first.connection.query("BEGIN").await.unwrap();
    publication::set_up(&mut first).await.unwrap();
    let committing = async {
        let waiting = "SELECT FROM pg_locks WHERE NOT granted";
        while first.connection.query(waiting).await.unwrap().is_empty() {}
        first.connection.query("COMMIT").await.unwrap();
    };
    tokio::join!(publication::prepare(&mut second), committing)
        .0
        .unwrap();
}
