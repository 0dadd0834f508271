//! Everyday migrations, each with the shortest statements that show it.

use std::process::Command;

use klamm_harness::sql::{Ended, assert_mentions};
use klamm_harness::{binary, eventually};
use serde_json::{Value, json};

use super::pipeline::{Converter, Pipeline, Servers, Setup};
use crate::postgresql_server::{PostgreSql, repository_file};

const TABLE: &str = "
    CREATE TABLE orders (k1 integer PRIMARY KEY, customer text NOT NULL, day date, amount integer NOT NULL);
    INSERT INTO orders VALUES (1, 'Ada', '2024-05-06', 10), (2, 'Grace', NULL, 20), (3, 'Edsger', '2024-07-08', 30)";

/// The source's config has nothing but what Debezium needs.
fn start<'a>(servers: &'a mut Servers, converter: Converter, preparation: &str) -> Pipeline<'a> {
    servers.database.sql(&format!("{TABLE}; {preparation}"));
    let setup = Setup {
        converter,
        is_exact: false,
        partitions: 1,
        publishes_all_tables: true,
    };
    let mut pipeline = Pipeline::start(servers, setup, &["orders"]);
    pipeline.await_equal_copies();
    pipeline
}

fn check(converter: Converter, preparation: &str, migrations: &[&str]) {
    let mut servers = Servers::start();
    let mut pipeline = start(&mut servers, converter, preparation);
    for migration in migrations {
        println!("  {migration}");
        pipeline
            .servers
            .database
            .sql(&format!("BEGIN; {migration}; COMMIT"));
        pipeline.await_equal_copies();
    }
}

#[test]
#[ignore = "needs PostgreSQL, MinIO and klamm-sql"]
fn old_rows_get_the_values_of_a_filled_column() {
    check(
        Converter::Default,
        "",
        &[
            "ALTER TABLE orders ADD created timestamptz DEFAULT now(),
             ADD token uuid DEFAULT gen_random_uuid(), ADD number serial;
         UPDATE orders SET amount = 11 WHERE k1 = 1",
            "ALTER TABLE orders ADD verified boolean DEFAULT true;
         ALTER TABLE orders ALTER verified SET DEFAULT false",
        ],
    );
}

#[test]
#[ignore = "needs PostgreSQL, MinIO and klamm-sql"]
fn columns_follow_their_types_names_and_constraints() {
    check(
        Converter::Default,
        "",
        &[
            "ALTER TABLE orders ALTER day TYPE timestamp;
         UPDATE orders SET day = '2024-05-06 07:08:09' WHERE k1 = 1",
            "ALTER TABLE orders ALTER amount DROP NOT NULL; UPDATE orders SET amount = NULL WHERE k1 = 2",
            "ALTER TABLE orders ALTER k1 TYPE bigint, ALTER amount TYPE numeric;
         INSERT INTO orders VALUES (5000000000, 'Alan', NULL, 0.5)",
            "ALTER TABLE orders RENAME customer TO buyer",
            "ALTER TABLE orders DROP buyer; INSERT INTO orders VALUES (4)",
        ],
    );
}

#[test]
#[ignore = "needs PostgreSQL, MinIO and klamm-sql"]
fn a_column_may_get_a_type_that_has_nothing_in_common_with_the_former() {
    check(
        Converter::Default,
        "ALTER TABLE orders ADD weight double precision",
        &[
            "ALTER TABLE orders ALTER customer TYPE timestamp USING '2024-05-06 07:08:09',
           ALTER weight TYPE bigint USING 9007199254740993, ALTER k1 TYPE text",
        ],
    );
}

#[test]
#[ignore = "needs PostgreSQL, MinIO and klamm-sql"]
fn a_key_that_is_spelled_differently_in_its_new_type_leaves_no_row_behind() {
    check(
        Converter::Protobuf,
        "ALTER TABLE orders ALTER k1 TYPE date USING date '2024-05-06' + k1; DELETE FROM orders WHERE day IS NULL",
        &["ALTER TABLE orders ALTER k1 TYPE text"],
    );
}

#[test]
#[ignore = "needs PostgreSQL, MinIO and klamm-sql"]
fn a_column_may_get_a_new_name_and_a_new_type_at_once() {
    check(
        Converter::Default,
        "ALTER TABLE orders ADD weight numeric DEFAULT 1.5",
        &["ALTER TABLE orders RENAME weight TO size;
           ALTER TABLE orders ALTER size TYPE text USING 'large'"],
    );
}

/// The source can't tell whether the deletes came before or after the key's new index, so it fails with a remedy.
#[test]
#[ignore = "needs PostgreSQL, MinIO and klamm-sql"]
fn a_key_that_is_in_doubt_has_a_remedy_that_keeps_the_copies_equal() {
    check(
        Converter::Default,
        "ALTER TABLE orders DROP CONSTRAINT orders_pkey, ADD PRIMARY KEY (k1) DEFERRABLE, REPLICA IDENTITY FULL",
        &["UPDATE orders SET k1 = k1 + 1; ALTER TABLE orders ALTER k1 TYPE integer USING k1 + 3"],
    );
}

#[test]
#[ignore = "needs PostgreSQL, MinIO and klamm-sql"]
fn rows_that_vanish_without_a_delete_are_deleted() {
    check(
        Converter::Default,
        "",
        &[
            "CREATE TABLE staging (LIKE orders INCLUDING ALL);
         INSERT INTO staging VALUES (3, 'Barbara', NULL, 1), (4, 'Alan', NULL, 2);
         DROP TABLE orders; ALTER TABLE staging RENAME TO orders",
            "TRUNCATE orders; INSERT INTO orders VALUES (4, 'Donald', NULL, 3)",
        ],
    );
}

#[test]
#[ignore = "needs PostgreSQL, MinIO and klamm-sql"]
fn rows_may_take_each_others_keys() {
    let deferrable = "ALTER TABLE orders DROP CONSTRAINT orders_pkey, ADD PRIMARY KEY (k1) DEFERRABLE, REPLICA IDENTITY FULL";
    check(
        Converter::Default,
        deferrable,
        &["UPDATE orders SET k1 = k1 + 1"],
    );
}

#[test]
#[ignore = "needs PostgreSQL, MinIO and klamm-sql"]
fn avro_takes_a_new_required_column() {
    check(
        Converter::Avro,
        "",
        &[
            "ALTER TABLE orders ADD state text; UPDATE orders SET state = 'new';
         ALTER TABLE orders ALTER state SET NOT NULL",
        ],
    );
}

#[test]
#[ignore = "needs PostgreSQL, MinIO and klamm-sql"]
fn verify_finds_and_repairs_what_was_changed_by_hand() {
    let mut servers = Servers::start();
    let mut pipeline = start(&mut servers, Converter::Default, "");
    assert_mentions(
        &pipeline.verify(&[]).stdout(),
        &["public.orders equals", "3 rows"],
    );

    pipeline.servers.database.sql(
        "\\connect reports
         UPDATE shop1_public_orders SET customer = 'Eve' WHERE k1 = 1;
         UPDATE shop1_public_orders SET k1 = 4 WHERE k1 = 2",
    );
    let ended = pipeline.verify(&[]);
    ended.assert_refused(&["--repair"]);
    let shown = String::from_utf8_lossy(&ended.0.stdout);
    let words = Vec::from_iter(shown.split_whitespace()).join(" ");
    let rows = [
        "k1=1 customer Ada Eve",
        "k1=2 - (a row) (no row)",
        "k1=4 - (no row) (a row)",
    ];
    assert_mentions(&words, &rows);

    assert_mentions(&pipeline.verify(&["--repair"]).stdout(), &["3 repaired"]);
    pipeline.await_equal_copies();
}

#[test]
#[ignore = "needs PostgreSQL, MinIO and klamm-sql"]
fn verify_takes_no_change_on_its_way_for_a_difference() {
    let mut servers = Servers::start();
    let pipeline = start(&mut servers, Converter::Default, "");
    let sink = pipeline.name("postgres");
    pipeline.connect.act(&sink, "pause");
    pipeline.connect.await_tasks(&sink, "PAUSED");
    pipeline
        .servers
        .database
        .sql("UPDATE orders SET amount = 0");
    let ended = pipeline.verify(&["--repair"]);
    ended.assert_refused(&["not all copies could be compared"]);
    assert_mentions(&String::from_utf8_lossy(&ended.0.stdout), &["is paused"]);

    pipeline.connect.act(&sink, "resume");
    pipeline.connect.await_tasks(&sink, "RUNNING");
    pipeline
        .servers
        .database
        .sql("ALTER TABLE orders ADD token uuid DEFAULT gen_random_uuid()");
    assert_mentions(&pipeline.verify(&[]).stdout(), &["public.orders equals"]);
}

#[test]
#[ignore = "needs PostgreSQL"]
fn the_example_survives_ten_migrations_and_a_kill() {
    let mut example = Command::new(repository_file("examples/migrations/run"));
    let said = Ended(example.env("KLAMM", binary::path()).output().unwrap()).stdout();
    assert_eq!(said.matches("ok: ").count(), 2, "{said}");
}

#[test]
#[ignore = "needs PostgreSQL, MinIO and klamm-sql"]
fn a_wider_key_keeps_the_values_of_the_users_own_columns() {
    let mut servers = Servers::start();
    let pipeline = start(&mut servers, Converter::Default, "");
    let database = &pipeline.servers.database;
    let in_copy = |sql: &str| database.sql(&format!("\\connect reports\n{sql}"));
    in_copy(
        "ALTER TABLE shop1_public_orders ADD note text;
         UPDATE shop1_public_orders SET note = 'own'",
    );
    database.sql("ALTER TABLE orders ALTER k1 TYPE bigint USING k1, ALTER amount TYPE int USING 0");
    assert_mentions(&pipeline.verify(&[]).stdout(), &["public.orders equals"]);
    assert_eq!(in_copy("SELECT count(note) FROM shop1_public_orders"), "3");
}

#[test]
#[ignore = "needs PostgreSQL, MinIO and klamm-sql"]
fn two_sources_share_a_copy_which_no_repair_empties() {
    let mut servers = Servers::start();
    let pipeline = start(&mut servers, Converter::Default, "");
    let (connect, database) = (&pipeline.connect, &pipeline.servers.database);
    let config_of = |role| {
        connect.ok(
            "GET",
            &format!("/connectors/shop1-{role}/config"),
            &Value::Null,
        )
    };
    database.sql(
        "CREATE DATABASE branch;
         \\connect branch
         CREATE TABLE orders (k1 int PRIMARY KEY, customer text, day date, amount int);
         INSERT INTO orders VALUES (9, 'Alan', NULL, 1)",
    );
    let (mut source, mut sink) = (config_of("source"), config_of("postgres"));
    for key in ["database.dbname", "topic.prefix", "slot.name"] {
        source[key] = "branch".into();
    }
    (source["name"], sink["name"]) = ("branch-source".into(), "branch-sink".into());
    source["database.password"] = PostgreSql::PASSWORD.into();
    sink["connection.password"] = PostgreSql::PASSWORD.into();
    sink["topics"] = "branch.public.orders".into();
    sink["collection.name.format"] = "shop1_public_orders".into();
    connect.start("branch-source", &source);
    connect.start("branch-sink", &sink);
    let count = || database.sql("\\connect reports\nSELECT count(*) FROM shop1_public_orders");
    eventually("the copy has the branch's row", || count() == "4");
    database.sql("INSERT INTO orders VALUES (4, 'Barbara', NULL, 1)");
    eventually("the copy has the first source's row", || count() == "5");

    pipeline.verify(&["--repair"]).assert_refused(&["differs"]);
    assert_eq!(count(), "5");
}

#[test]
#[ignore = "needs PostgreSQL, MinIO and klamm-sql"]
fn verify_passes_an_emptied_table_but_no_renamed_table() {
    let mut servers = Servers::start();
    let pipeline = start(&mut servers, Converter::Default, "");
    let database = &pipeline.servers.database;
    database.sql("TRUNCATE orders; ALTER TABLE orders ALTER day TYPE int USING 0");
    let count = || database.sql("\\connect reports\nSELECT count(*) FROM shop1_public_orders");
    eventually("the copy is empty", || count() == "0");
    assert_mentions(&pipeline.verify(&[]).stdout(), &["public.orders equals"]);

    database.sql("ALTER TABLE orders RENAME TO purchases");
    pipeline
        .verify(&[])
        .assert_refused(&["shop1.public.orders isn't compared"]);
}

#[test]
#[ignore = "needs PostgreSQL, MinIO and klamm-sql"]
fn a_dropped_copy_fails_its_sink_until_the_offsets_are_reset() {
    let mut servers = Servers::start();
    let mut pipeline = start(&mut servers, Converter::Default, "");
    let (connect, sink) = (&pipeline.connect, pipeline.name("postgres"));
    pipeline.servers.database.sql(
        "\\connect reports
         DROP TABLE shop1_public_orders;
         \\connect postgres
         UPDATE orders SET amount = 0 WHERE k1 = 1",
    );
    pipeline.await_complaint("has been dropped");
    pipeline.verify(&["--repair"]).assert_refused(&[]);

    connect.act(&sink, "stop");
    eventually("the offsets are reset", || {
        let output = connect
            .klamm(&["connect", "offsets", &sink, "--reset"])
            .output();
        output.unwrap().status.success()
    });
    connect.act(&sink, "resume");
    pipeline.await_equal_copies();
}

#[test]
#[ignore = "needs PostgreSQL, MinIO and klamm-sql"]
fn tables_whose_names_differ_only_in_case_share_no_copy() {
    let mut servers = Servers::start();
    let twin = r#"CREATE TABLE "Orders" (LIKE orders INCLUDING ALL);
        INSERT INTO "Orders" VALUES (1, 'Eve', NULL, 0)"#;
    let pipeline = start(&mut servers, Converter::Default, twin);
    pipeline.set("postgres", "topics", "shop1.public.Orders");
    pipeline.await_complaint("would overwrite each other's rows");
    let first = "\\connect reports\nSELECT customer FROM shop1_public_orders WHERE k1 = 1";
    assert_eq!(pipeline.servers.database.sql(first), "Ada");
}

#[test]
#[ignore = "needs PostgreSQL, MinIO and klamm-sql"]
fn a_repair_restores_a_column_that_was_dropped_in_the_copy() {
    let mut servers = Servers::start();
    let mut pipeline = start(&mut servers, Converter::Default, "");
    pipeline.servers.database.sql(
        "\\connect reports
         ALTER TABLE shop1_public_orders DROP day;
         \\connect postgres
         UPDATE orders SET amount = 0 WHERE k1 = 1",
    );
    pipeline.await_complaint("has lost its column day");
    assert_mentions(&pipeline.verify(&["--repair"]).stdout(), &["1 repaired"]);
    pipeline.await_equal_copies();
}

#[test]
#[ignore = "needs PostgreSQL, MinIO and klamm-sql"]
fn a_sink_that_may_not_delete_warns_of_a_renamed_column() {
    let mut servers = Servers::start();
    let pipeline = start(&mut servers, Converter::Default, "");
    let (connect, sink) = (&pipeline.connect, pipeline.name("postgres"));
    connect.act(&sink, "stop");
    eventually("the sink has no tasks", || {
        connect.status(&sink)["tasks"] == json!([])
    });
    pipeline.set("postgres", "delete.enabled", "false");
    connect.act(&sink, "resume");
    let database = &pipeline.servers.database;
    database.sql("ALTER TABLE orders RENAME day TO date");
    pipeline.await_complaint("day is now called date");
}
