//! The slot is advanced when it may be, and never leaves a gap.

use super::*;

const SLOT: &str = "FROM pg_replication_slots WHERE slot_name = 'debezium'";

/// A task that has read its snapshot of one row.
async fn started(server: &PostgreSql, keys: &[(&str, &str)]) -> Task {
    server.sql("CREATE TABLE items (id int PRIMARY KEY); INSERT INTO items VALUES (1)");
    let mut task = Task::new(server, keys);
    task.step().await;
    task
}

/// Ends the task, and waits until the server has noticed.
async fn release_slot(server: &PostgreSql, task: &mut Task) {
    task.stop();
    let mut connection = connect(server).await;
    while !connection
        .query(&format!("SELECT {SLOT} AND active"))
        .await
        .unwrap()
        .is_empty()
    {}
}

fn invalidate_slot(server: &PostgreSql) {
    server.sql("ALTER SYSTEM SET max_slot_wal_keep_size = 0; SELECT pg_reload_conf()");
    while server.sql(&format!("SELECT wal_status {SLOT}")) != "lost" {
        server.sql("CREATE TABLE other (); DROP TABLE other; SELECT pg_switch_wal(); CHECKPOINT");
    }
    server.sql("ALTER SYSTEM RESET max_slot_wal_keep_size; SELECT pg_reload_conf()");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_slot_follows_commits_even_if_the_tables_are_quiet() {
    let server = PostgreSql::start();
    let keys = [
        ("status.update.interval.ms", "5"),
        ("publication.autocreate.mode", "filtered"),
    ];
    let mut task = started(&server, &keys).await;
    let mut connection = connect(&server).await;
    let end = server.sql("INSERT INTO items VALUES (2); SELECT pg_current_wal_lsn()");
    let confirms = |end: &str| format!("SELECT {SLOT} AND confirmed_flush_lsn >= '{end}'");

    // Each of these batches follows a status update.
    let mut uncommitted = Vec::new();
    while uncommitted.len() < 10 {
        connection
            .query("CREATE TABLE other (); DROP TABLE other")
            .await
            .unwrap();
        uncommitted.push(task.poll().await.unwrap());
    }
    assert!(connection.query(&confirms(&end)).await.unwrap().is_empty());
    uncommitted.into_iter().for_each(|batch| task.commit(batch));

    let end = server
        .sql("CREATE TABLE other AS SELECT generate_series(1, 10000); SELECT pg_current_wal_lsn()");
    let confirmed = async { while connection.query(&confirms(&end)).await.unwrap().is_empty() {} };
    let running = async {
        loop {
            task.step().await
        }
    };
    tokio::time::timeout(WAIT_MAX, async {
        tokio::select!(_ = confirmed => {}, _ = running => {})
    })
    .await
    .unwrap();
    assert_eq!(task.summary(), ["r 1", "c 2"]);
    let gauges = task.reports.gauges.lock().unwrap();
    assert!(
        gauges["lag_bytes"] < 100_000 && gauges["retained_wal_bytes"] > 0,
        "{gauges:?}"
    );
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_server_can_shut_down_while_it_streams() {
    let mut server = PostgreSql::start();
    let mut task = started(&server, &[("status.update.interval.ms", "600000")]).await;
    server.sql("INSERT INTO items VALUES (2)");
    task.read(2).await;
    let restart = std::thread::spawn(move || {
        server.restart();
        server
    });
    let error = loop {
        match task.poll().await {
            Ok(batch) => task.commit(batch),
            Err(error) => break error,
        }
    };
    assert_eq!(error.kind(), ErrorKind::Retriable, "{error}");
    let server = restart.join().unwrap();
    server.sql("INSERT INTO items VALUES (3)");
    task.read(3).await;
    assert_eq!(task.summary(), ["r 1", "c 2", "c 3"]);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_slot_that_would_leave_a_gap_is_fatal() {
    let server = PostgreSql::start();
    let mut task = started(&server, &[]).await;
    release_slot(&server, &mut task).await;

    let offsets = task.offsets.clone();
    task.offsets[0].1.insert("lsn".into(), (1u64 << 40).into());
    task.assert_fails("restored or replaced").await;
    task.offsets = offsets;

    server.sql(
        "INSERT INTO items VALUES (2); SELECT pg_replication_slot_advance('debezium', \
         pg_current_wal_lsn())",
    );
    task.assert_fails("has been advanced").await;

    invalidate_slot(&server);
    task.assert_fails("has been invalidated").await;

    task.set("snapshot.mode", "when_needed");
    task.read(3).await;
    assert!(task.has_warned("taking a new snapshot"));
    assert_eq!(task.summary(), ["r 1", "r 1", "r 2"]);

    task.set("snapshot.mode", "initial");
    release_slot(&server, &mut task).await;
    server.sql("SELECT pg_drop_replication_slot('debezium')");
    task.assert_fails("doesn't exist").await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn each_snapshot_mode_reads_what_it_promises() {
    let server = PostgreSql::start();
    let mut once = started(&server, &[("snapshot.mode", "initial_only")]).await;
    once.stop();
    assert!(
        tokio::time::timeout(Duration::from_millis(500), once.poll())
            .await
            .is_err()
    );
    assert_eq!(once.summary(), ["r 1"]);
    assert_eq!(
        server
            .sql("SELECT FROM pg_replication_slots UNION ALL SELECT FROM pg_publication; SELECT 1"),
        "1"
    );

    let mut never = Task::new(
        &server,
        &[
            ("snapshot.mode", "no_data"),
            ("slot.name", "never"),
            ("slot.failover", "true"),
        ],
    );
    let mut always = Task::new(
        &server,
        &[("snapshot.mode", "always"), ("slot.failover", "true")],
    );
    never.step().await;
    always.step().await;
    always.stop();
    server.sql("INSERT INTO items VALUES (2); DELETE FROM items WHERE id = 1");
    never.read(3).await;
    always.read(5).await;
    assert_eq!(never.summary(), ["c 2", "d 1"]);
    assert_eq!(always.summary(), ["r 1", "c 2", "d 1", "r 2"]);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_repeated_snapshot_that_is_interrupted_misses_no_delete() {
    let server = PostgreSql::start();
    server.sql("CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1), (2), (3)");
    let keys = [("snapshot.mode", "always"), ("max.batch.size", "1")];
    let mut task = Task::new(&server, &keys);
    task.read(3).await;
    task.stop();
    task.read(4).await;
    task.stop();
    server.sql("DELETE FROM t WHERE id = 3");
    task.read(5).await;
    assert_eq!(task.summary()[3..], ["r 1", "d 3"]);
    task.read(8).await;
    assert_eq!(task.summary()[5..], ["r 1", "r 2"]);
}

/// Interrupts a second snapshot of the rows 1 to 3 after its first row, and continues with `initial`.
async fn assert_repeat_misses_no_delete(server: &PostgreSql, task: &mut Task) {
    task.read(4).await;
    task.set("snapshot.mode", "initial");
    server.sql("DELETE FROM items WHERE id = 3");
    while task.is_in_snapshot() {
        task.step().await;
    }
    assert_eq!(task.summary()[3..], ["r 1", "d 3", "r 1", "r 2"]);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_snapshot_remains_a_repeat_in_another_mode() {
    let server = PostgreSql::start();
    let mut task = started(&server, &[("max.batch.size", "1")]).await;
    server.sql("INSERT INTO items VALUES (2), (3)");
    task.set("snapshot.mode", "always");
    assert_repeat_misses_no_delete(&server, &mut task).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_snapshot_after_the_loss_of_the_slot_is_a_repeat() {
    let server = PostgreSql::start();
    let mut task = started(&server, &[("max.batch.size", "1")]).await;
    server.sql("INSERT INTO items VALUES (2), (3)");
    task.read(3).await;
    release_slot(&server, &mut task).await;
    server.sql("SELECT pg_drop_replication_slot('debezium')");
    task.set("snapshot.mode", "when_needed");
    // This task commits only its claim.
    drop(task.poll().await.unwrap());
    task.stop();
    assert_repeat_misses_no_delete(&server, &mut task).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_server_with_another_history_is_fatal() {
    let mut server = PostgreSql::start();
    let mut task = started(&server, &[]).await;
    release_slot(&server, &mut task).await;
    // A recovery begins a new timeline, here after the offset.
    server.sql("ALTER SYSTEM SET restore_command = 'false'");
    server.write("recovery.signal", "");
    server.restart();
    server.sql("INSERT INTO items VALUES (2)");
    task.read(2).await;
    task.stop();
    server.sql("INSERT INTO items VALUES (3)");

    // As if the task had read as far on the old timeline, on a sibling, or on another server.
    let offsets = task.offsets.clone();
    for (key, value, cause) in [
        ("timeline", serde_json::json!(1), "left timeline 1"),
        ("timeline", 3.into(), "doesn't descend from"),
        ("system_id", "1".into(), "system identifier"),
    ] {
        task.offsets[0].1.insert(key.into(), value);
        task.assert_fails(cause).await;
        task.offsets = offsets.clone();
    }
    task.read(3).await;
    assert_eq!(task.summary(), ["r 1", "c 2", "c 3"]);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_server_that_starts_from_a_copy_of_its_files_is_fatal() {
    const PASS_THE_OFFSET: &str = "CREATE TABLE filler AS SELECT generate_series(1, 50000)";
    let mut server = PostgreSql::start();
    let keys = [
        ("publication.autocreate.mode", "filtered"),
        ("table.include.list", "public.items"),
        ("status.update.interval.ms", "5"),
        ("max.batch.size", "1"),
    ];
    let mut task = started(&server, &keys).await;
    task.stop();
    let (backup, offsets) = (server.back_up(), task.offsets.clone());

    // The topic has a transaction, or a part of one, that the server no longer has.
    for rows in ["(2)", "(2), (3)"] {
        server.sql(&format!("INSERT INTO items VALUES {rows}"));
        task.read(task.records.len() + 1).await;
        if rows == "(2)" {
            task.step().await;
        }
        task.stop();
        server.restore(&backup);
        server.sql(PASS_THE_OFFSET);
        task.assert_fails("restored").await;
        server.restore(&backup);
        task.offsets = offsets.clone();
    }

    // The server has a transaction where the task has seen none.
    let end = server.sql(
        "CREATE TABLE other AS SELECT generate_series(1, 5000); SELECT pg_current_wal_lsn() - \
         '0/0'",
    );
    while task.offsets[0].1["lsn"].as_u64() < end.parse().ok() {
        task.step().await;
    }
    task.stop();
    server.restore(&backup);
    server.sql(&format!("INSERT INTO items VALUES (4); {PASS_THE_OFFSET}"));
    task.assert_fails("restored").await;

    // The topic has a snapshot that is newer than the copy.
    task.set("snapshot.mode", "when_needed");
    task.read(5).await;
    assert_eq!(task.summary()[3..], ["r 1", "r 4"]);
    task.set("snapshot.mode", "initial");
    server.restore(&backup);
    server.sql(&format!(
        "{PASS_THE_OFFSET}; INSERT INTO filler TABLE filler"
    ));
    task.assert_fails("restored").await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_connector_leaves_the_slot_of_another_alone() {
    let server = PostgreSql::start();
    let mut owner = started(&server, &[]).await;
    server.sql("DELETE FROM items");
    for mode in ["initial", "when_needed", "no_data"] {
        let mut other = Task::new(&server, &[("snapshot.mode", mode)]);
        other.assert_fails("may belong to another connector").await;
    }
    owner.read(2).await;
    assert_eq!(owner.summary(), ["r 1", "d 1"]);

    // Its slot is dropped, and another connector takes the name.
    release_slot(&server, &mut owner).await;
    server.sql("SELECT pg_drop_replication_slot('debezium'); INSERT INTO items VALUES (2)");
    Task::new(&server, &[]).step().await;
    owner.set("snapshot.mode", "when_needed");
    owner.assert_fails("may belong to another connector").await;
    owner.set("klamm.slot.take.over", "true");
    owner.read(owner.records.len() + 1).await;
    assert_eq!(owner.summary()[2], "r 2");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_first_snapshot_starts_again_if_none_of_it_was_committed() {
    let server = PostgreSql::start();
    server.sql("CREATE TABLE items (id int PRIMARY KEY); INSERT INTO items VALUES (1)");
    let mut task = Task::new(&server, &[]);
    drop(task.poll().await.unwrap());
    task.stop();
    server.sql("INSERT INTO items VALUES (2)");
    task.read(2).await;
    assert_eq!(task.summary(), ["r 1", "r 2"]);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_claim_is_withdrawn_if_another_connector_is_quicker() {
    let server = PostgreSql::start();
    let mut slower = Task::new(&server, &[]);
    let context = TaskContext::new("slower", slower.sandbox.clone());
    let source = PostgresSource::start(&slower.settings(), Vec::new(), context).await;
    slower.source = Some(source.unwrap());
    started(&server, &[]).await;
    slower.assert_fails("already exists").await;
    slower.assert_fails("may belong to another connector").await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_claim_doesnt_cover_a_slot_that_another_connector_creates_later() {
    let server = PostgreSql::start();
    // It is stopped before it has its snapshot, or before it has copied the snapshot's slot.
    for (slot, commits) in [("early", 1), ("late", 2)] {
        let keys = [("slot.name", slot)];
        let mut stopped = Task::new(&server, &keys);
        let context = TaskContext::new("stopped", stopped.sandbox.clone());
        let source = PostgresSource::start(&stopped.settings(), Vec::new(), context).await;
        let mut source = source.unwrap();
        for _ in 0..commits {
            stopped.commit(source.poll().await.unwrap());
        }
        drop(source);
        Task::new(&server, &keys).step().await;
        let error = stopped.poll().await.err().expect("it has taken the slot");
        assert!(
            error.to_string().contains("may belong to another"),
            "{error}"
        );
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_first_snapshot_keeps_one_slot_which_fails_over() {
    let server = PostgreSql::start();
    server.sql("CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1), (2)");
    let mut task = Task::new(
        &server,
        &[("max.batch.size", "1"), ("slot.failover", "true")],
    );
    task.step().await;
    // Only PostgreSQL 17 and later have the column.
    let slots = "SELECT slot_name, temporary, coalesce(to_jsonb(s)->>'failover', 'true') FROM pg_replication_slots s";
    assert_eq!(server.sql(slots), "debezium|f|true");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_connector_fails_if_another_with_an_equal_claim_replaces_its_slot() {
    let server = PostgreSql::start();
    let mut owner = started(&server, &[]).await;
    // Slots that wait for the same transaction begin at the same position.
    let (partition, offset) = owner.offsets[0].clone();
    let claim = Properties::from([
        (offset::CLAIMED_SLOT.into(), "debezium".into()),
        (offset::CLAIMED_LSN.into(), offset["lsn"].clone()),
    ]);
    let mut other = Task::new(&server, &[]);
    other.offsets = vec![(partition, claim)];
    server.sql("INSERT INTO items VALUES (2)");
    other.read(2).await;
    owner.assert_fails("has been advanced").await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn no_data_doesnt_skip_the_changes_of_a_slot_without_an_offset() {
    let server = PostgreSql::start();
    server.sql("CREATE TABLE items (id int PRIMARY KEY)");
    let mut task = Task::new(&server, &[("snapshot.mode", "no_data")]);
    drop(task.poll().await.unwrap());
    release_slot(&server, &mut task).await;
    server.sql("INSERT INTO items VALUES (1)");
    task.assert_fails("may belong to another connector").await;

    task.set("klamm.slot.take.over", "true");
    invalidate_slot(&server);
    let error = task.poll().await.err().expect("it has replaced the slot");
    assert!(error.to_string().contains("invalidated"), "{error}");
}
