//! What the source does about migrations, besides what `tests/connect/migrations` checks in whole pipelines.

use super::*;

const TABLE: &str =
    "CREATE TABLE t (id int PRIMARY KEY, note text); INSERT INTO t VALUES (1, 'a'), (2, 'b')";

/// `exact` is the value of `klamm.exact`, if the config has it.
async fn started(server: &PostgreSql, exact: Option<&str>) -> Task {
    server.sql(TABLE);
    let mut task = Task::new(
        server,
        &[
            ("status.update.interval.ms", "20"),
            ("table.include.list", "public.t.*"),
        ],
    );
    task.config.remove(keys::EXACT);
    task.config
        .extend(exact.map(|value| (keys::EXACT.into(), value.into())));
    task.read(2).await;
    task
}

impl Task {
    /// Runs until it has dealt with all that has happened to `t`.
    async fn settle(&mut self, server: &PostgreSql) {
        let end = super::super::incremental::watermark(&mut connect(server).await)
            .await
            .unwrap();
        let table = ("public".into(), "t".into());
        while !has_passed(&self.settings(), &self.offsets, &table, end.0).unwrap() {
            // Only a log that advances is worth a batch.
            server.sql("SELECT txid_current()");
            self.step().await;
        }
    }

    /// As if release 0.4.0 had written the offsets.
    fn forget_tables(&mut self) {
        self.offsets.truncate(1);
        self.stop();
    }

    fn forget_warnings(&mut self) {
        self.reports.warnings.lock().unwrap().clear();
        self.stop();
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn what_changes_no_row_copies_none() {
    let server = PostgreSql::start();
    let mut task = started(&server, None).await;
    server.sql("UPDATE t SET note = 'c' WHERE id = 1");
    task.settle(&server).await;
    server.sql(
        "VACUUM FULL t; ALTER TABLE t ALTER note TYPE varchar,
             ALTER note SET DEFAULT 'd', ALTER note SET NOT NULL;
         CREATE TABLE t2 (id int PRIMARY KEY); INSERT INTO t2 VALUES (7)",
    );
    task.settle(&server).await;
    assert_eq!(task.summary(), ["r 1", "r 2", "u 1", "c 7"]);

    server.sql("ALTER TABLE t ADD empty int");
    task.settle(&server).await;
    assert_eq!(task.summary()[4..], ["r 1"]);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn each_truncate_deletes_only_the_rows_since_the_last() {
    let server = PostgreSql::start();
    let mut task = started(&server, None).await;
    for id in [3, 4] {
        server.sql("TRUNCATE t");
        task.settle(&server).await;
        server.sql(&format!("INSERT INTO t VALUES ({id})"));
        task.settle(&server).await;
    }
    assert_eq!(task.summary()[2..], ["d 1", "d 2", "c 3", "d 3", "c 4"]);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn an_existing_connector_keeps_its_events_and_warns_until_it_is_exact() {
    let server = PostgreSql::start();
    let mut task = started(&server, Some("false")).await;
    task.config.remove(keys::EXACT);
    task.forget_tables();
    task.settle(&server).await;
    server.sql("ALTER TABLE t ADD created timestamptz DEFAULT now()");
    for _ in 0..2 {
        task.forget_warnings();
        server.sql("SELECT txid_current()");
        task.settle(&server).await;
        assert!(task.has_warned(
            "public.t may differ from it, because its column created was added with values"
        ));
    }
    assert_eq!(task.summary(), ["r 1", "r 2"]);
    assert!(task.records.iter().all(|record| record.headers.len() == 4));

    task.forget_warnings();
    task.set(keys::EXACT, "true");
    server.sql("SELECT txid_current()");
    task.settle(&server).await;
    assert_eq!(task.summary()[2..], ["r 1", "r 2"]);
    assert!(!task.has_warned("may differ"));
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_renamed_table_fails_the_task_until_it_is_back() {
    let server = PostgreSql::start();
    let mut task = started(&server, None).await;
    server.sql("ALTER TABLE t RENAME TO other; DELETE FROM other WHERE id = 1");
    task.assert_fails("public.t was renamed to public.other")
        .await;
    server.sql("ALTER TABLE other RENAME TO t");
    task.settle(&server).await;
    assert_eq!(task.summary()[2..], ["d 1", "r 2"]);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_sweep_fails_if_its_keys_were_lost() {
    let server = PostgreSql::start();
    let mut task = started(&server, None).await;
    task.reports.sets.lock().unwrap().clear();
    server.sql("TRUNCATE t");
    let error = loop {
        match task.poll().await {
            Ok(batch) => task.commit(batch),
            Err(error) => break error,
        }
        assert_eq!(task.records.len(), 2);
    };
    assert!(error.to_string().contains("has lost records"), "{error}");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn an_exact_source_fails_where_its_topic_would_differ() {
    let cases = [
        (
            "ALTER TABLE t ADD twice int GENERATED ALWAYS AS (2 * id) STORED",
            "the generated column public.t.twice",
        ),
        (
            "ALTER TABLE t ADD amount numeric(5, 2) DEFAULT 'NaN'",
            "can't hold one of its values",
        ),
        (
            "ALTER TABLE t DROP CONSTRAINT t_pkey; INSERT INTO t VALUES (1)",
            "it needs a primary key",
        ),
        (
            "ALTER TABLE t ADD list int[] DEFAULT '[0:1]={1,2}'",
            "t.list loses the bounds",
        ),
        ("ALTER TABLE t SET UNLOGGED", "public.t is unlogged"),
    ];
    for (migration, cause) in cases {
        let server = PostgreSql::start();
        let mut task = started(&server, Some("true")).await;
        server.sql(migration);
        task.assert_fails(cause).await;
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn what_happens_between_two_looks_is_copied() {
    const MOOD: &str = "CREATE TYPE mood AS ENUM ('sad')";
    let cases = [
        (
            "",
            "ALTER TABLE t ADD gone int; UPDATE t SET gone = 1 WHERE id = 1; ALTER TABLE t DROP gone",
        ),
        (
            &*format!("{MOOD}; ALTER TABLE t ADD mood mood"),
            "ALTER TYPE mood ADD VALUE 'new'; UPDATE t SET mood = 'new' WHERE id = 1; ALTER TYPE mood RENAME VALUE 'new' TO 'old'",
        ),
        (
            &format!(
                "{MOOD}; CREATE DOMAIN inside AS mood[]; CREATE DOMAIN outside AS inside; ALTER TABLE t ADD moods outside DEFAULT '{{sad}}'"
            ),
            "ALTER TYPE mood RENAME VALUE 'sad' TO 'blue'",
        ),
        (
            "CREATE TYPE place AS (x int); ALTER TABLE t ADD place place DEFAULT '(1)'",
            "ALTER TYPE place ADD ATTRIBUTE y int",
        ),
        (
            "CREATE SCHEMA other",
            "ALTER TABLE t SET SCHEMA other; ALTER TABLE other.t SET SCHEMA public",
        ),
    ];
    for (preparation, migration) in cases {
        let server = PostgreSql::start();
        let mut task = started(&server, Some("true")).await;
        task.set("include.unknown.datatypes", "true");
        server.sql(&format!("{preparation}; SELECT txid_current()"));
        task.settle(&server).await;
        task.records.clear();
        server.sql(migration);
        task.settle(&server).await;
        assert!(task.summary().contains(&"r 2".into()), "{migration}");
    }
}

/// An exact source of all tables, whose changes come under the names of partitioned tables.
async fn with_partitions(server: &PostgreSql) -> Task {
    server.sql(
        "CREATE TABLE t (id int PRIMARY KEY) PARTITION BY LIST (id);
         CREATE TABLE first PARTITION OF t FOR VALUES IN (1, 2); INSERT INTO t VALUES (1)",
    );
    let config = [
        ("status.update.interval.ms", "20"),
        ("publish.via.partition.root", "true"),
        (keys::EXACT, "true"),
    ];
    let mut task = Task::new(server, &config);
    task.read(1).await;
    task
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_partition_is_never_missed_as_a_table_of_its_own() {
    let server = PostgreSql::start();
    let mut task = with_partitions(&server).await;
    server.sql(
        "INSERT INTO t VALUES (2); CREATE TABLE second (id int PRIMARY KEY);
         INSERT INTO second VALUES (3)",
    );
    task.settle(&server).await;
    server.sql("ALTER TABLE t ATTACH PARTITION second FOR VALUES IN (3)");
    // An absence is reported at the third look.
    for _ in 0..4 {
        task.settle(&server).await;
    }
    assert_eq!(task.summary(), ["r 1", "c 2", "c 3", "r 3"]);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn changes_follow_the_renames_that_the_stream_does_not_announce() {
    let migrations = [
        "ALTER TABLE t RENAME TO away; DELETE FROM away; ALTER TABLE away RENAME TO t",
        "CREATE TABLE staging (LIKE t INCLUDING ALL) PARTITION BY LIST (id);
         CREATE TABLE rest PARTITION OF staging DEFAULT; INSERT INTO staging VALUES (1);
         DROP TABLE t; ALTER TABLE staging RENAME TO t",
        "CREATE SCHEMA green; CREATE TABLE green.t (id int PRIMARY KEY); INSERT INTO green.t VALUES (1);
         DROP SCHEMA public CASCADE; ALTER SCHEMA green RENAME TO public",
    ];
    for migration in migrations {
        let server = PostgreSql::start();
        let mut task = with_partitions(&server).await;
        task.set("table.include.list", "public.t");
        task.settle(&server).await;
        server.sql(migration);
        task.settle(&server).await;
        task.records.clear();
        server.sql("INSERT INTO t VALUES (2)");
        task.settle(&server).await;
        assert_eq!(task.summary(), ["c 2"], "{migration}");
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn an_unlogged_partition_fails_the_task_until_it_is_logged() {
    let server = PostgreSql::start();
    let mut task = with_partitions(&server).await;
    server.sql("ALTER TABLE first SET UNLOGGED; UPDATE t SET id = 2");
    task.assert_fails("run ALTER TABLE \"public\".\"first\" SET LOGGED")
        .await;
    server.sql("ALTER TABLE first SET LOGGED");
    task.settle(&server).await;
    assert_eq!(task.summary(), ["r 1", "d 1", "r 2"]);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn only_an_exact_source_keeps_zones_and_leading_zeros() {
    for exact in [Some("true"), None] {
        let server = PostgreSql::start();
        let mut task = started(&server, exact).await;
        server.sql("ALTER TABLE t ADD at timetz DEFAULT '12:00+02', ADD bits varbit DEFAULT '001'");
        task.settle(&server).await;
        let row = task
            .records
            .last()
            .unwrap()
            .value
            .value
            .get("after")
            .unwrap();
        let texts = ["at", "bits"].map(|field| row.get(field).unwrap().as_str());
        let warned = ["t.at loses the zones", "t.bits loses the leading zeros"]
            .map(|part| task.has_warned(part));
        match exact {
            Some(_) => assert_eq!(
                (texts, warned),
                ([Some("12:00:00+02:00"), Some("001")], [false; 2])
            ),
            None => assert_eq!((texts, warned), ([Some("10:00:00Z"), None], [true; 2])),
        }
    }
}
