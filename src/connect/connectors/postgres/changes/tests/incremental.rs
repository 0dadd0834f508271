//! Signals and incremental snapshots.

use super::*;

const EXECUTE: &str = r#"INSERT INTO signals VALUES (DEFAULT, 'execute-snapshot', '{"data-collections": ["public.it.*"]}')"#;

/// A task that has skipped the rows 1 to 12.
async fn start(server: &PostgreSql) -> Task {
    server.sql(
        "CREATE TABLE signals (id serial PRIMARY KEY, type text, data text);
         CREATE TABLE items (id int PRIMARY KEY, n int, large text);
         ALTER TABLE items ALTER large SET STORAGE EXTERNAL;
         INSERT INTO items SELECT generate_series(1, 12), 0, repeat('x', 3000);
         ALTER SYSTEM SET wal_writer_delay = 1; SELECT pg_reload_conf()",
    );
    let keys = [
        ("snapshot.mode", "no_data"),
        ("table.exclude.list", "public.signals"),
        ("signal.data.collection", "public.signals"),
        ("incremental.snapshot.chunk.size", "4"),
        ("max.batch.size", "1"),
    ];
    let mut task = Task::new(server, &keys);
    task.step().await;
    task
}

/// The `id` and `n` of the rows that snapshots have written.
fn rows(task: &Task) -> Vec<[i64; 2]> {
    let reads = task.records.iter().filter(|it| operation(it) == Some("r"));
    let row = |record: &Record| {
        let [after, source] = ["after", "source"].map(|it| record.value.value.get(it).unwrap());
        assert_eq!(source.get("snapshot"), Some(&"incremental".into()));
        assert_eq!(after.get("large"), Some(&"x".repeat(3000).into()));
        ["id", "n"].map(|it| after.get(it).unwrap().as_i64().unwrap())
    };
    reads.map(row).collect()
}

async fn finish(task: &mut Task) {
    let began = std::time::Instant::now();
    while task.offsets[0].1.contains_key("snapshot_backlog") {
        assert!(began.elapsed() < WAIT_MAX, "the snapshot doesn't end");
        task.step().await;
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn each_row_is_written_once_as_it_is_at_its_place_among_the_changes() {
    let server = PostgreSql::start();
    let mut task = start(&server).await;
    // The filter holds up the first chunk, so that this transaction is committed between its reading and its watermark.
    let mut writer = connect(&server).await;
    writer.query("SELECT pg_advisory_lock(1)").await.unwrap();
    server.sql(
        r#"CREATE FUNCTION gate() RETURNS bool SET lock_timeout = 0 LANGUAGE sql
               AS 'SELECT pg_advisory_xact_lock(1); SELECT true';
           INSERT INTO signals VALUES (0, 'execute-snapshot', '{
               "data-collections": ["public.items"], "type": "INCREMENTAL",
               "additional-conditions": [
                   {"data-collection": "public.items", "filter": "gate() AND id < 8"}]}')"#,
    );
    let writing = async {
        let waiting = "SELECT FROM pg_locks WHERE NOT granted";
        while writer.query(waiting).await.unwrap().is_empty() {}
        let changes =
            "BEGIN; UPDATE items SET n = 1 WHERE id IN (1, 5); DELETE FROM items WHERE id = 2;
                       UPDATE items SET id = 99 WHERE id = 3; COMMIT; SELECT pg_advisory_unlock(1)";
        writer.query(changes).await.unwrap();
    };
    let reading = async {
        while rows(&task).is_empty() {
            task.step().await;
        }
    };
    tokio::join!(writing, reading);
    assert_eq!(rows(&task), [[1, 1], [4, 0]]);
    task.stop();
    finish(&mut task).await;
    assert_eq!(rows(&task)[2..], [[5, 1], [6, 0], [7, 0]]);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_chunk_waits_for_a_transaction_that_is_streamed_but_not_yet_visible() {
    let mut server = PostgreSql::start();
    server.sql(
        "ALTER SYSTEM SET synchronous_commit = local; ALTER SYSTEM SET synchronous_standby_names \
         = 'absent'",
    );
    server.restart();
    let (mut task, mut writer) = (start(&server).await, connect(&server).await);
    let writing = writer.query("SET synchronous_commit = on; UPDATE items SET n = 1 WHERE id = 1");
    let reading = async {
        task.read(1).await;
        server.sql(&format!("{EXECUTE}; DELETE FROM items WHERE id = 12"));
        task.read(4).await;
        server.sql(
            "SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE wait_event = 'SyncRep'",
        );
        finish(&mut task).await;
    };
    tokio::join!(writing, reading).0.unwrap();
    assert_eq!((rows(&task)[0], rows(&task).len()), ([1, 1], 11));
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn signals_pause_and_stop_snapshots_and_faulty_ones_are_warned_of() {
    let server = PostgreSql::start();
    let mut task = start(&server).await;
    let signal = |kind: &str, data: &str| {
        format!("INSERT INTO signals VALUES (DEFAULT, '{kind}-snapshot', '{data}')")
    };
    server.sql("CREATE TABLE keyless (id int)");
    for (data, warning) in [
        ("{", "EOF"),
        (r#"{"data-collections": ["items"]}"#, "matches no"),
        (
            r#"{"data-collections": ["public.keyless"]}"#,
            "needs a primary key",
        ),
        (
            r#"{"data-collections": ["public.items"], "additional-condition": "true); SELECT (1"}"#,
            "multiple commands",
        ),
    ] {
        server.sql(&signal("execute", data));
        task.read(task.records.len() + 1).await;
        finish(&mut task).await;
        assert!(task.has_warned(warning), "{warning}");
    }
    for (ending, count) in [("stop", 0), ("resume", 12)] {
        server.sql(&format!(
            "BEGIN; {EXECUTE}; {}; COMMIT",
            signal("pause", "")
        ));
        task.read(task.records.len() + 2).await;
        // A snapshot that isn't paused would write a chunk before the second of these.
        for _ in 0..2 {
            server.sql("UPDATE items SET n = n + 1 WHERE id = 1");
            task.read(task.records.len() + 1).await;
        }
        task.stop();
        server.sql(&signal(ending, ""));
        task.read(task.records.len() + 1).await;
        finish(&mut task).await;
        assert_eq!(rows(&task).len(), count);
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_snapshot_ends_at_the_key_that_was_the_last_when_it_began() {
    let server = PostgreSql::start();
    let mut task = start(&server).await;
    server.sql(EXECUTE);
    task.read(2).await;
    task.stop();
    server.sql("INSERT INTO items SELECT id + 12, n, large FROM items");
    finish(&mut task).await;
    assert_eq!(rows(&task).len(), 12);

    server.sql(
        r#"TRUNCATE items; ALTER TABLE items RENAME TO "i$d";
           INSERT INTO "i$d" VALUES (1, 0, repeat('x', 3000));
           INSERT INTO signals VALUES (0, 'execute-snapshot',
               '{"data-collections": ["\"public\".\"i$d\""], "additional-condition": ""}')"#,
    );
    task.read(task.records.len() + 2).await;
    finish(&mut task).await;
    assert_eq!(rows(&task).len(), 13);
    assert!(task.has_warned("public.items was truncated"));
}
