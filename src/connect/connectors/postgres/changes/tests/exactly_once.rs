//! Interrupts snapshots and streams, and replays the records as a strict consumer would.

use klamm_connect::java;

use super::*;

const TABLES: &str = r#"
    CREATE SCHEMA elsewhere;
    CREATE EXTENSION citext SCHEMA elsewhere;
    CREATE TABLE numbers (id int PRIMARY KEY, n int);
    CREATE TABLE words (word text COLLATE "en-x-icu", id int, n int, PRIMARY KEY (word, id));
    CREATE TABLE folded (word elsewhere.citext PRIMARY KEY, id int, n int);
    CREATE TABLE indexed (id int NOT NULL UNIQUE, n int);
    CREATE TABLE keyless (id int, n int);
    CREATE TABLE last (id int PRIMARY KEY);
    ALTER TABLE indexed REPLICA IDENTITY USING INDEX indexed_id_key;
    ALTER TABLE keyless REPLICA IDENTITY FULL;
    CREATE FUNCTION word(id int) RETURNS text LANGUAGE sql AS $$ SELECT substr('aBcDéF''\ _', id % 10 + 1, 1) || id $$;
    INSERT INTO numbers SELECT id * 3, 0 FROM generate_series(0, 39) id;
    INSERT INTO words SELECT word(id), id, 0 FROM numbers;
    INSERT INTO folded SELECT word(id), id, 0 FROM numbers;
    INSERT INTO indexed SELECT id, 0 FROM numbers;
    INSERT INTO keyless SELECT id % 4, nullif(id % 2, 1) FROM numbers;
    SELECT setseed(0.5);"#;

/// Inserts, deletes and updates of values and of keys, all over each table.
const CHURN: &str = r"
    DO $$ DECLARE name text; old int; new int; BEGIN
        FOR round IN 1..6 LOOP
            FOREACH name IN ARRAY '{numbers,words,folded,indexed}'::text[] LOOP
                old := random() * 120; new := random() * 120;
                BEGIN
                    EXECUTE format('UPDATE %I SET n = n + 1 WHERE id %% 7 = $1 %% 7', name) USING old;
                    EXECUTE format('DELETE FROM %I WHERE id = $1 + 1', name) USING new;
                    IF name IN ('words', 'folded') THEN
                        EXECUTE format('UPDATE %I SET id = $2, word = word($2) WHERE id = $1', name) USING old, new;
                        EXECUTE format('INSERT INTO %I VALUES (word($1), $1, 0)', name) USING old;
                    ELSE
                        EXECUTE format('UPDATE %I SET id = $2 WHERE id = $1', name) USING old, new;
                        EXECUTE format('INSERT INTO %I VALUES ($1, 0)', name) USING old;
                    END IF;
                EXCEPTION WHEN unique_violation THEN
                END;
            END LOOP;
            UPDATE keyless SET id = new % 4 WHERE ctid = (SELECT ctid FROM keyless ORDER BY random() LIMIT 1);
            DELETE FROM keyless WHERE ctid = (SELECT ctid FROM keyless ORDER BY random() LIMIT 1);
            INSERT INTO keyless VALUES (old % 4, nullif(old % 2, 1));
        END LOOP;
    END $$";

/// The rows that a table's records leave, as `id|n`. Panics if one is doubled, or if a change lacks its row.
fn replay(records: &[Record], table: &str) -> Vec<String> {
    let text = |row: &Value| {
        let number = |name| {
            row.get(name)
                .and_then(Value::as_i64)
                .map(|it| it.to_string())
                .unwrap_or_default()
        };
        format!("{}|{}", number("id"), number("n"))
    };
    let mut rows: Vec<(String, String)> = Vec::new();
    for record in records
        .iter()
        .filter(|it| it.topic == format!("db.public.{table}"))
    {
        let (Some(operation), value) = (operation(record), &record.value.value) else {
            continue;
        };
        let has_key = !record.key.value.is_null();
        let identity = |side| {
            if has_key {
                java::to_text(&record.key.value)
            } else {
                text(value.get(side).unwrap())
            }
        };
        if operation == "t" {
            rows.clear();
        }
        if ["u", "d"].contains(&operation) {
            let found = rows.iter().position(|(it, _)| *it == identity("before"));
            rows.swap_remove(
                found.unwrap_or_else(|| panic!("{table} lacks {}", identity("before"))),
            );
        }
        if ["r", "c", "u"].contains(&operation) {
            assert!(
                !has_key || rows.iter().all(|(it, _)| *it != identity("after")),
                "{table} has {} twice",
                identity("after")
            );
            rows.push((identity("after"), text(value.get("after").unwrap())));
        }
    }
    let mut rows: Vec<_> = rows.into_iter().map(|(_, row)| row).collect();
    rows.sort();
    rows
}

async fn assert_topics_equal(server: &PostgreSql, task: &mut Task, tables: &[&str]) {
    server.sql("INSERT INTO last VALUES (1)");
    while task
        .records
        .last()
        .is_none_or(|it| it.topic != "db.public.last")
    {
        task.step().await;
    }
    for table in tables {
        let rows = server.sql(&format!(
            "SELECT id, n FROM {table} ORDER BY concat(id, '|', n) COLLATE \"C\""
        ));
        assert_eq!(
            replay(&task.records, table),
            rows.lines().collect::<Vec<_>>(),
            "{table}"
        );
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn topics_equal_their_tables_however_a_snapshot_is_interrupted() {
    let mut server = PostgreSql::start();
    server.write("pg_hba.conf", "host all all all trust");
    server.restart();
    let mut application = connect(&server).await;
    application.query(TABLES).await.unwrap();
    let mut task = Task::new(
        &server,
        &[("max.batch.size", "9"), ("status.update.interval.ms", "5")],
    );
    let (mut round, mut resumed_tables) = (0, std::collections::BTreeSet::new());
    while task.is_in_snapshot() {
        round += 1;
        // Every third task is interrupted while it catches up, and the others after a batch of the snapshot.
        loop {
            let batch = task.poll().await.unwrap();
            let read = batch
                .records
                .last()
                .filter(|it| operation(it) == Some("r"))
                .map(|it| it.topic.clone());
            let is_enough = read.is_some() || round % 3 == 0 && !batch.records.is_empty();
            resumed_tables.extend(read);
            task.commit(batch);
            if is_enough || !task.is_in_snapshot() {
                break;
            }
        }
        application.query(CHURN).await.unwrap();
        if round % 2 == 0 {
            drop(task.poll().await.unwrap());
        }
        if round % 8 == 0 {
            server.kill();
            server.restart();
            application = connect(&server).await;
            application
                .query(&format!("SELECT setseed(1.0 / {round})"))
                .await
                .unwrap();
        }
        task.stop();
    }
    assert_eq!(resumed_tables.len(), 5);
    assert_topics_equal(
        &server,
        &mut task,
        &["numbers", "words", "folded", "indexed", "keyless"],
    )
    .await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_huge_transaction_continues_in_the_middle_of_one_position() {
    let mut server = PostgreSql::start();
    server.sql("CREATE TABLE items (id int PRIMARY KEY)");
    let mut task = Task::new(
        &server,
        &[
            ("max.batch.size", "377"),
            ("status.update.interval.ms", "5"),
        ],
    );
    task.step().await;
    let rows: String = (0..5000).map(|id| format!("{id}\n")).collect();
    server.sql(&format!(
        "COPY items FROM STDIN;\n{rows}\\.\nINSERT INTO items VALUES (5000)"
    ));
    let mut restarts_within_a_position = 0;
    for round in 1.. {
        let before = task.records.len();
        task.read(before + 1).await;
        assert!(task.records.len() - before <= 377);
        if task.records.len() > 5000 {
            break;
        } else if round % 3 == 0 {
            restarts_within_a_position +=
                usize::from(task.offsets[0].1["lsn_events_processed"].as_u64() > Some(1));
            task.stop();
        } else if round == 4 {
            server.kill();
            let error = loop {
                match task.poll().await {
                    Ok(batch) if task.records.len() < 3000 => task.commit(batch),
                    Ok(_) => {}
                    Err(error) => break error,
                }
            };
            assert_eq!(error.kind(), ErrorKind::Retriable, "{error}");
            server.restart();
        }
    }
    assert!(restarts_within_a_position > 0);
    assert!(
        task.summary()
            .into_iter()
            .eq((0..=5000).map(|id| format!("c {id}")))
    );
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_snapshot_notices_tables_that_change_under_it() {
    let server = PostgreSql::start();
    let tables = ["first", "rewritten", "truncated", "narrowed"];
    for table in tables {
        server.sql(&format!(
            "CREATE TABLE {table} (id int PRIMARY KEY, n int, spare int); INSERT INTO {table} \
             SELECT generate_series(1, 9)"
        ));
    }
    server.sql("CREATE TABLE last (id int PRIMARY KEY)");
    let mut task = Task::new(
        &server,
        &[("max.batch.size", "3"), ("skipped.operations", "none")],
    );
    let changes = [
        "ALTER TABLE rewritten ALTER n TYPE bigint",
        "TRUNCATE truncated; INSERT INTO truncated VALUES (5)",
        "ALTER TABLE narrowed DROP spare",
    ];
    for change in changes {
        task.read(task.records.len() + 1).await;
        server.sql(change);
        let error = loop {
            match task.poll().await {
                Ok(batch) => task.commit(batch),
                Err(error) => break error,
            }
            assert!(task.is_in_snapshot(), "{change} wasn't noticed");
        };
        assert_eq!(error.kind(), ErrorKind::Retriable, "{error}");
    }
    task.stop();
    server.sql("TRUNCATE rewritten; INSERT INTO rewritten VALUES (1), (99)");
    assert_topics_equal(&server, &mut task, &tables).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_snapshot_whose_key_has_changed_refuses_to_continue() {
    let server = PostgreSql::start();
    server.sql(
        "CREATE TABLE items (id int PRIMARY KEY); INSERT INTO items SELECT generate_series(1, 20)",
    );
    let mut task = Task::new(&server, &[("max.batch.size", "3")]);
    task.step().await;
    task.stop();
    server.sql("ALTER TABLE items ALTER id TYPE text");
    task.assert_fails("its column id has changed").await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_snapshot_continues_only_if_its_rows_have_the_same_order() {
    let server = PostgreSql::start();
    server.sql(
        "CREATE TABLE items (id text PRIMARY KEY); INSERT INTO items SELECT generate_series(1, 99)",
    );
    for change in [
        r#"text COLLATE "en-x-icu""#,
        r#"text COLLATE "en-x-icu" USING reverse(id)"#,
    ] {
        let mut task = Task::new(
            &server,
            &[("max.batch.size", "3"), ("klamm.slot.take.over", "true")],
        );
        for harmless in [
            "VACUUM FULL items",
            "ALTER TABLE items ALTER id SET STATISTICS 5",
            "SELECT",
        ] {
            task.read(task.records.len() + 1).await;
            task.stop();
            server.sql(harmless);
        }
        server.sql(&format!("ALTER TABLE items ALTER id TYPE {change}"));
        task.assert_fails("its column id has changed").await;
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn messages_that_share_a_position_with_changes_are_written_once() {
    let server = PostgreSql::start();
    server.sql("CREATE TABLE items (id int PRIMARY KEY)");
    let mut task = Task::new(&server, &[("max.batch.size", "1")]);
    task.step().await;
    let emit = |prefix| format!("SELECT pg_logical_emit_message(true, '{prefix}', 'x')");
    let [a, b, c, d] = ["a", "b", "c", "d"].map(emit);
    server.sql(&format!(
        "{a};
         BEGIN; SAVEPOINT s; {b}; RELEASE s; INSERT INTO items VALUES (1); {c};
         INSERT INTO items VALUES (2); COMMIT;
         BEGIN; SAVEPOINT s; {d}; RELEASE s; COPY items FROM STDIN;\n3\n4\n\\.\nCOMMIT;
         INSERT INTO items VALUES (5)"
    ));
    while !task.summary().contains(&"c 5".into()) && task.records.len() < 9 {
        task.read(task.records.len() + 1).await;
        task.stop();
    }
    assert_eq!(task.summary(), ["c 1", "c 2", "c 3", "c 4", "c 5"]);
    let prefixes = task
        .records
        .iter()
        .filter_map(|it| it.key.value.get("prefix")?.as_str());
    assert_eq!(prefixes.collect::<String>(), "abcd");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_snapshot_without_a_log_continues_only_if_no_row_can_have_moved() {
    let server = PostgreSql::start();
    server.sql(
        "CREATE TABLE items (id int PRIMARY KEY) PARTITION BY RANGE (id);
         CREATE TABLE low PARTITION OF items FOR VALUES FROM (0) TO (50);
         CREATE TABLE high PARTITION OF items FOR VALUES FROM (50) TO (99);
         CREATE TABLE other (id int); INSERT INTO items SELECT generate_series(1, 20)",
    );
    let keys = [("snapshot.mode", "initial_only"), ("max.batch.size", "3")];
    for (old, new) in [(20, 0), (1, 30), (2, 60)] {
        let mut task = Task::new(&server, &keys);
        task.step().await;
        task.stop();
        server.sql("INSERT INTO other VALUES (1)");
        task.step().await;
        task.stop();
        server.sql(&format!("UPDATE items SET id = {new} WHERE id = {old}"));
        task.assert_fails("has been written to").await;
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_row_doesnt_enter_its_topic_without_its_large_values() {
    let server = PostgreSql::start();
    server.sql(
        "CREATE TABLE items (id int PRIMARY KEY, large text);
         ALTER TABLE items ALTER large SET STORAGE EXTERNAL;
         INSERT INTO items SELECT generate_series(1, 9), repeat('x', 9000)",
    );
    let mut task = Task::new(&server, &[("max.batch.size", "3")]);
    task.step().await;
    task.stop();
    server.sql("UPDATE items SET id = 0 WHERE id = 9");
    task.assert_fails("public.items.large").await;
    task.set("event.processing.failure.handling.mode", "warn");
    task.read(4).await;
    assert!(task.summary()[3] == "c 0" && task.has_warned("public.items.large"));
}
