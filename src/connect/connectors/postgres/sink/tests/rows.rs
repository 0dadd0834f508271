//! Which statements records become, in which tables.

use super::*;

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn modes_and_keys() {
    let server = PostgreSql::start();
    let upsert = format!("{UPSERT} auto.create=true");
    let changes = [
        tombstone("a", 9),
        note("a", 1, "first"),
        note("a", 2, "gone"),
        note("a", 1, "second"),
        tombstone("a", 1),
        tombstone("a", 2),
        note("a", 1, "third"),
        note("a", 3, "old"),
    ];
    write(&server, &upsert, changes).await.assert_rejected(&[]);
    assert_eq!(rows(&server, "a"), "1|third 3|old");

    let changes = [
        note("a", 3, "newer"),
        note("a", 4, "none"),
        note("a", 3, "new"),
        tombstone("a", 1),
    ];
    let reports = write(
        &server,
        "insert.mode=update pk.mode=record_value pk.fields=id",
        changes,
    )
    .await;
    reports.assert_rejected(&[(3, "delete.enabled")]);
    assert_eq!(reports.warnings.lock().unwrap().len(), 1);
    assert_eq!(rows(&server, "a"), "1|third 3|new");

    let changes = [note("b", 7, "x"), to("b", 8, Data::schemaless(1))];
    let reports = write(
        &server,
        "pk.mode=kafka fields.whitelist=note auto.create=true",
        changes,
    )
    .await;
    reports.assert_rejected(&[(1, "no schema")]);
    assert_eq!(rows(&server, "b"), "t|0|0|x");

    let key = row([("k", text(), "a".into()), ("l", text(), "b".into())]);
    let line = || to("excluded", 0, Data::new(&text(), "line"));
    let changes = [line().with_key(key), line().with_key(Data::default())];
    let reports = write(&server, &format!("{upsert} pk.fields="), changes).await;
    reports.assert_rejected(&[(1, "no key")]);
    assert_eq!(
        server.sql("SELECT k, l, record_value FROM excluded"),
        "a|b|line"
    );
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn refused_rows_are_rejected_and_the_rest_is_written() {
    let server = PostgreSql::start();
    server.sql(
        "CREATE DOMAIN short AS varchar(3);
         CREATE TABLE a (id int PRIMARY KEY, note short UNIQUE);
         CREATE TABLE b (id int PRIMARY KEY, note int REFERENCES b DEFERRABLE INITIALLY DEFERRED);
         CREATE TABLE c (id int PRIMARY KEY CHECK (id % 97 <> 0 AND id NOT BETWEEN 100
             AND 199), note text)",
    );
    let notes = ["long", "a", "a", "n\0", "b", "last"].into_iter().zip(0..);
    let reports = write(&server, UPSERT, notes.map(|(text, id)| note("a", id, text))).await;
    reports.assert_rejected(&[
        (0, "too long"),
        (2, "duplicate key"),
        (3, "NUL"),
        (5, "too long"),
    ]);
    assert_eq!(rows(&server, "a"), "1|a 4|b");

    // A deferred constraint may be violated in between.
    let reports = write(
        &server,
        UPSERT,
        [note("b", 1, "2"), note("b", 9, "x"), note("b", 2, "1")],
    )
    .await;
    reports.assert_rejected(&[(1, "invalid input")]);
    let hiding = format!("{UPSERT} trim.sensitive.log=true");
    let reports = write(&server, &hiding, [note("b", 3, "7"), note("b", 4, "1")]).await;
    reports.assert_rejected(&[(0, "refuses the row (SQLSTATE 23503)")]);
    let reports = write(&server, UPSERT, [note("b", 5, "7"), note("b", 6, "x")]).await;
    reports.assert_rejected(&[(0, "foreign key"), (1, "invalid input")]);
    assert_eq!(rows(&server, "b"), "1|2 2|1 4|1");

    let is_bad = |id: &i64| id % 97 == 0 || (100..200).contains(id);
    let bad: Vec<_> = (0..5000)
        .filter(is_bad)
        .map(|id| (id, "check constraint"))
        .collect();
    write(&server, "", (0..5000).map(|id| note("c", id, "")))
        .await
        .assert_rejected(&bad);
    assert_eq!(
        server.sql("SELECT count(*) FROM c"),
        (5000 - bad.len()).to_string()
    );

    // No row is to blame for a table without the key.
    server.sql("CREATE TABLE d (id int, note text)");
    let (mut sink, _) = open(&server, UPSERT, Arc::<Reports>::default().context()).await;
    assert_eq!(
        sink.put(vec![note("d", 1, "")]).await.unwrap_err().kind(),
        ErrorKind::Fatal
    );
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn tables_are_created_extended_and_followed() {
    let server = PostgreSql::start();
    let level = Schema::of(Type::Int32).optional().with_default(5);
    let wider = |id, value: Option<i32>| to("a", id, row([("level", level.clone(), value.into())]));
    write(&server, UPSERT, [note("a", 1, "x")])
        .await
        .assert_rejected(&[(0, "auto.create")]);
    let reports = write(
        &server,
        &format!("{UPSERT} auto.create=true"),
        [note("a", 1, "x"), wider(2, None)],
    )
    .await;
    reports.assert_rejected(&[(1, "auto.evolve")]);
    let evolving = format!("{UPSERT} auto.evolve=true");
    write(&server, &evolving, [wider(2, None)])
        .await
        .assert_rejected(&[]);
    write(
        &server,
        &format!("{UPSERT} replace.null.with.default=true"),
        [wider(3, None)],
    )
    .await;
    assert_eq!(rows(&server, "a"), "1|x|5 2|| 3||5");

    let (mut sink, _) = open(&server, UPSERT, context()).await;
    sink.put(vec![wider(2, Some(6))]).await.unwrap();
    server.sql(
        "ALTER TABLE a ALTER level TYPE text, ALTER level SET NOT NULL, DROP note,
             ADD note text GENERATED ALWAYS AS (id + 10) STORED,
                 ALTER id ADD GENERATED ALWAYS AS IDENTITY",
    );
    sink.put(vec![wider(2, None), note("a", 4, "ignored")])
        .await
        .unwrap();
    assert_eq!(rows(&server, "a"), "1|5|11 2|5|12 3|5|13 4|5|14");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn names_and_values_stay_text() {
    let server = PostgreSql::start();
    server.sql("CREATE SCHEMA sales; CREATE TABLE sales.orders (id int, note text)");
    let (odd, longest) = (r#"a"; '\ $1 --"#, "ä".repeat(31) + "x");
    let too_long = format!("{longest}y");
    let field = |table: &str, name: &str| {
        to(
            table,
            0,
            row([(name, text().with_default(odd), odd.into())]),
        )
    };
    let records = [
        field(odd, odd),
        field(&longest, "a"),
        field("db.sales.orders", "a"),
        field(&too_long, "a"),
        field("a", &too_long),
        field("a", "nul\0"),
        field("a", "ctid"),
        field("pg_class", "relname"),
        field("klamm_connect_offsets", "topic"),
        note("sales.orders", 1, "x"),
    ];
    write(&server, "auto.create=true", records)
        .await
        .assert_rejected(&[
            (3, "63 bytes"),
            (4, "63 bytes"),
            (5, "NUL"),
            (6, "system column"),
            (7, "isn't a table for records"),
            (8, "isn't a table for records"),
            (9, "klamm.topic.names.schema"),
        ]);
    let quoted = format!("\"{}\"", odd.replace('"', "\"\""));
    server.sql(&format!("INSERT INTO {quoted} DEFAULT VALUES"));
    assert_eq!(
        server.sql(&format!("SELECT {quoted} FROM {quoted}")),
        format!("{odd}\n{odd}")
    );
    assert_eq!(rows(&server, &longest), odd);
    assert_eq!(rows(&server, "\"db.sales.orders\""), odd);

    write(
        &server,
        "klamm.topic.names.schema=true",
        [note("sales.orders", 1, "x")],
    )
    .await;
    let both = row([("NOTE", text(), "a".into()), ("note", text(), "b".into())]);
    let records = [field("ORDERS", "Note"), to("orders", 0, both)];
    let reports = write(
        &server,
        "table.name.format=Sales.${topic} quote.sql.identifiers=never",
        records,
    )
    .await;
    reports.assert_rejected(&[(1, "two fields")]);
    assert_eq!(rows(&server, "sales.orders"), format!("1|x |{odd}"));
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn small_records_dont_become_huge_batches() {
    let server = PostgreSql::start();
    server.sql("CREATE TABLE a (bits text)");
    let zeros = |id, length: &str| {
        let schema = Schema::of(Type::Bytes).with_name("io.debezium.data.Bits");
        let schema = schema.with_parameter("length", length);
        to(
            "a",
            id,
            row([("bits", schema, Value::Bytes(Default::default()))]),
        )
    };
    let records = (0..200).map(|id| zeros(id, if id == 0 { "1000000" } else { "65536" }));
    let reports = write(&server, "", records).await;
    assert_eq!(
        server.sql("SELECT count(*), count(DISTINCT xmin::text) FROM a"),
        "199|2"
    );
    reports.assert_rejected(&[(0, "leading zeros")]);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn an_identity_column_is_inserted_but_not_updated() {
    let server = PostgreSql::start();
    server.sql(
        "CREATE TABLE a (id int PRIMARY KEY, serial int GENERATED ALWAYS AS IDENTITY, note text)",
    );
    let record = |serial: i32, note: &str| {
        to(
            "a",
            1,
            row([
                ("serial", Schema::of(Type::Int32), serial.into()),
                ("note", text(), note.into()),
            ]),
        )
    };
    let records = [
        record(7, "a"),
        record(8, "b"),
        record(9, "__debezium_unavailable_value"),
    ];
    write(&server, UPSERT, records).await.assert_rejected(&[]);
    assert_eq!(rows(&server, "a"), "1|7|b");
    write(
        &server,
        &format!("{UPSERT} insert.mode=update"),
        [record(8, "c")],
    )
    .await
    .assert_rejected(&[]);
    assert_eq!(rows(&server, "a"), "1|7|c");
}
