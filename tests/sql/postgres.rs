//! Values mean the same in PostgreSQL, in each converter's records, in queries, and in a sink's table.

use klamm_harness::sql::{assert_mentions, retry};
use serde_json::{Value, json};

use crate::postgresql::PostgreSql;
use crate::server::Server;

const TABLE: &str = r"
    CREATE TABLE t (id int PRIMARY KEY, price numeric(10, 2), exact numeric, fee money, day date, clock time,
        local timestamp, instant timestamptz, ratio float8, paid boolean, name text, data bytea, prices numeric(4, 1)[]);
    INSERT INTO t VALUES (1, -19.99, 12345678901234567890.125, 0.50, '1969-12-31', '23:59:59.5',
        '2026-07-01 02:00:00.25', '2026-07-01 02:00:00.000001+02', 0.1, true, 'Zoë', '\x00ff', '{0.5,500}')";
const COLUMNS: &str = "price, exact, fee, day, clock, local, instant, ratio, paid, name, data";
const ROW: &str = r"-19.99,12345678901234567890.125000000,0.50,1969-12-31,23:59:59.500,2026-07-01T02:00:00.250Z,2026-07-01T00:00:00.000001Z,0.1,true,Zoë,\x00ff,500.0";

fn writers() -> [(&'static str, Value); 5] {
    [
        ("defaults", json!({})),
        (
            "texts",
            json!({"value.converter": "JsonConverter", "value.converter.decimal.format": "NUMERIC", "time.precision.mode": "isostring"}),
        ),
        ("avro", json!({"value.converter": "AvroConverter"})),
        (
            "json_schema",
            json!({"value.converter": "JsonSchemaConverter", "value.converter.object.additional.properties": "false", "time.precision.mode": "nanoseconds"}),
        ),
        // Its schemas have no place for the names of Debezium's own types.
        (
            "protobuf",
            json!({"value.converter": "ProtobufConverter", "time.precision.mode": "connect"}),
        ),
    ]
}

fn apply(server: &Server, config: &Value) {
    server.write_file("connector.json", &config.to_string());
    let url = format!("http://{}", server.node.http);
    server
        .klamm(&["connect", "apply", "connector.json", "--url", &url], "")
        .stdout();
}

pub fn start_source(server: &Server, database: &PostgreSql, name: &str, settings: Value) {
    let mut config = json!({
        "name": name, "topic.prefix": name, "slot.name": name, "publication.name": name, "table.include.list": "public.t",
        "connector.class": "io.debezium.connector.postgresql.PostgresConnector",
        "database.hostname": "127.0.0.1", "database.port": database.port().to_string(), "database.dbname": "postgres",
        "database.user": PostgreSql::USER, "database.password": PostgreSql::PASSWORD,
    });
    config
        .as_object_mut()
        .unwrap()
        .extend(settings.as_object().unwrap().clone());
    server.create(&format!("{name}.public.t"), 1);
    apply(server, &config);
}

#[test]
#[ignore = "needs PostgreSQL, and `cargo build -p klamm-sql`"]
fn each_type_passes_each_converter_a_query_and_the_sink() {
    let (server, database) = (Server::start(), PostgreSql::start());
    database.sql(TABLE);
    let fields = COLUMNS.split(", ").map(|it| format!("after.{it} AS {it}"));
    let fields = Vec::from_iter(fields)
        .join(", ")
        .replace("after.instant", "after.instant::timestamptz");
    let selects = writers().map(|(name, mut settings)| {
        // The migration below would otherwise have the table copied again.
        settings["klamm.exact"] = "false".into();
        start_source(&server, &database, name, settings);
        server.await_rows(&format!("SELECT count(*) FROM {name}.public.t"), &["1"]);
        let filter = "--filter=value.after.price<-19.9 and \
                      value.after.exact=12345678901234567890.125 and value.after.day=1969-12-31 \
                      and value.after.clock=23:59:59.5 and value.after.local=2026-07-01 \
                      02:00:00.25 and value.after.prices>499";
        let found = server.klamm(
            &[
                "consume",
                &format!("{name}.public.t"),
                "--interpret",
                filter,
            ],
            "",
        );
        assert_eq!(found.objects().len(), 1, "{name}: {}", found.stderr());
        format!("SELECT {fields}, array_max(after.prices) AS highest FROM {name}.public.t")
    });
    for select in &selects {
        assert_eq!(server.rows(select), [ROW], "{select}");
    }
    let in_envelope =
        "SELECT payload.after.price * 2, payload.after.exact.scale FROM defaults.public.t";
    assert_eq!(server.rows(in_envelope), ["-39.98,3"]);

    server.run(&format!(
        "CREATE STREAM copies AS {}",
        selects.join(" UNION ALL ")
    ));
    server.run("CREATE STREAM local_times AS SELECT after.local AS local FROM defaults.public.t");
    let _worker = server.worker("state");
    database.sql("ALTER TABLE t ADD note text, ALTER id TYPE bigint; UPDATE t SET note = 'new'");
    server.await_rows("SELECT * FROM copies", &[ROW; 10]);
    assert_eq!(server.consume("copies")[0]["value"]["price"], "-19.99");
    let in_tokyo =
        "SELECT DISTINCT extract(hour FROM local AT TIME ZONE 'Asia/Tokyo') FROM local_times";
    server.await_rows(in_tokyo, &["17"]);

    database.sql("CREATE TABLE copies AS SELECT *, 0.0 AS highest FROM t LIMIT 0");
    database.sql("CREATE TABLE decimals (exact numeric)");
    server.run("CREATE STREAM decimals WITH (format = json) AS SELECT exact FROM copies");
    for (topic, converter) in [
        ("copies", "AvroConverter"),
        ("decimals", "JsonSchemaConverter"),
    ] {
        apply(
            &server,
            &json!({
                "name": topic, "connector.class": "io.confluent.connect.jdbc.JdbcSinkConnector", "topics": topic,
                "connection.url": format!("jdbc:postgresql://127.0.0.1:{}/postgres", database.port()),
                "connection.user": PostgreSql::USER, "connection.password": PostgreSql::PASSWORD, "value.converter": converter,
            }),
        );
    }
    retry(|| {
        match &*database.sql(&format!(
            "SELECT count(*) FROM copies JOIN t USING ({COLUMNS}) WHERE exact IN (TABLE decimals)"
        )) {
            "10" => Ok(()),
            _ => Err(database.sql("TABLE copies; TABLE decimals")),
        }
    });
}

#[test]
#[ignore = "needs PostgreSQL, and `cargo build -p klamm-sql`"]
fn a_query_of_change_events_never_misreads_a_column_that_gets_another_type_or_name() {
    let (server, database) = (Server::start(), PostgreSql::start());
    database.sql(
        "CREATE TABLE t (id int PRIMARY KEY, at text, ratio float8, note text);
         INSERT INTO t VALUES (1, 'soon', 0.5)",
    );
    let writers = Vec::from_iter(writers().into_iter().filter(|(name, _)| *name != "texts"));
    let create = |query: &str, columns: &str, writer: &str| {
        server.run(&format!(
            "CREATE TABLE {query}_{writer} AS SELECT {columns} FROM debezium({writer}.public.t)"
        ))
    };
    for (name, settings) in &writers {
        let mut settings = settings.clone();
        settings["klamm.exact"] = "true".into();
        start_source(&server, &database, name, settings);
        server.await_rows(&format!("SELECT count(*) FROM {name}.public.t"), &["1"]);
        let subject = format!("{name}.public.t-value");
        let arguments = ["schema", "compatibility", &subject, "none"];
        server.klamm(&arguments, "").stdout();
        create("ids", "id", name);
        create("earlier", "id, at", name);
        create("notes", "id, note", name);
    }
    let _worker = server.worker("state");
    database.sql(
        "ALTER TABLE t ALTER at TYPE date USING '2026-07-01',
             ALTER ratio TYPE bigint USING 9007199254740993;
         ALTER TABLE t RENAME note TO remark;
         INSERT INTO t VALUES (2)",
    );

    let rows = ["1,2026-07-01,9007199254740993", "2,,"];
    for (name, _) in writers {
        for (query, cause) in [
            ("earlier", "at has changed from TEXT to DATE"),
            ("notes", "note has been renamed or dropped"),
        ] {
            let failed = json!({"name": format!("{query}_{name}"), "state": "failed"});
            assert_mentions(&server.await_status(failed)["error"].to_string(), &[cause]);
        }
        server.await_rows(
            &format!("SELECT id FROM ids_{name} ORDER BY id"),
            &["1", "2"],
        );

        create("later", "*", name);
        for table in [
            format!("later_{name}"),
            format!("debezium({name}.public.t)"),
        ] {
            server.await_rows(
                &format!("SELECT id, at, ratio FROM {table} ORDER BY id"),
                &rows,
            );
        }
    }
}

#[test]
#[ignore = "needs PostgreSQL"]
fn the_expected_times_are_those_of_postgresql() {
    let row = "SELECT timestamptz '2026-07-01T02:00:00.75Z' z, timestamp '2026-07-01 02:00:00.75' \
               l, date '2026-01-31' d, text '2026-07-01T01:00:00+02:00' s";
    let cases = include_str!("../../src/sql/continuous/planner/tests/time.txt")
        .lines()
        .filter_map(|it| it.split_once(" → "));
    let (queries, expected): (String, Vec<_>) = cases
        .filter(|(_, result)| *result != "refused")
        .map(|(expression, result)| {
            (
                format!("SELECT ({expression})::text FROM ({row}) t;"),
                result,
            )
        })
        .unzip();
    let found = PostgreSql::start().sql(&format!("SET timezone = UTC; {queries}"));
    assert_eq!(Vec::from_iter(found.lines()), expected);
}
