//! Names, numbers and arguments.

use klamm_sql_data::Value;
use klamm_sql_language::{Select, Statement, is_complete, parse};

use super::assert_fails;
use super::rig::Rig;

#[tokio::test]
async fn names_ignore_case_unless_that_is_ambiguous() {
    let rig = Rig::of(&[r#"k {"userId": 1, "Home": {"City": "Ulm"}, "a": 2, "A": 3, "_key": 4}"#]);
    let query = r#"WITH Q AS (SELECT USERID, home.city AS Town, a, A, _KEY, "value._key" FROM T) SELECT * FROM q WHERE town <> ''"#;
    assert_eq!(
        rig.once(query).await.unwrap(),
        [r#"{"userId":1,"Town":"Ulm","a":2,"A":3,"_key":"k","value._key":4}"#]
    );
}

#[tokio::test]
async fn integers_never_wrap_around() {
    let rig = Rig::of(&[
        r#"a {"n": 9223372036854775807}"#,
        r#"a {"n": 1}"#,
        r#"a {"n": -5}"#,
    ]);
    for select in [
        "SELECT n + 1 AS m FROM t",
        "SELECT n * n AS m FROM t",
        "SELECT -9 - n AS m FROM t",
        "SELECT sum(n) AS m FROM t WHERE n > 0",
    ] {
        assert_fails(rig.once(select).await, "922337203685477580");
        assert_fails(
            rig.continuously(&format!("CREATE TABLE out AS {select}"))
                .await,
            "922337203685477580",
        );
    }
    assert_fails(
        rig.once("SELECT sum(n) OVER (ORDER BY n DESC) FROM t")
            .await,
        "922337203685477580",
    );
    assert_eq!(
        rig.once("SELECT sum(n) AS m FROM t").await.unwrap(),
        [r#"{"m":9223372036854775803}"#]
    );
}

#[tokio::test]
async fn a_sample_chooses_types_that_lose_nothing() {
    let rig = Rig::of(&[
        r#"a {"a": 1, "b": 9007199254740993, "c": 18446744073709551615, "d": [1]}"#,
        r#"a {"a": 0.5, "b": 0.5, "d": 7}"#,
    ]);
    assert_eq!(
        rig.once("SELECT * FROM t").await.unwrap(),
        [
            r#"{"a":0.5,"b":"0.5","c":null,"d":"7"}"#,
            r#"{"a":1.0,"b":"9007199254740993","c":18446744073709551615,"d":"[1]"}"#
        ]
    );
}

#[test]
fn a_script_is_split_at_semicolons_outside_of_text() {
    assert_eq!(
        parse("show tables;;\r\nSELECT ';' -- ;\n; drop query if exists a-b.c delete topic")
            .unwrap()
            .len(),
        3
    );
    assert!(is_complete("SELECT 1; -- done") && !is_complete("SELECT ';"));
    assert_fails(parse("SELECT * FROM page-views"), "double quotes");
    assert_fails(parse("DELETE FROM t"), "the statements are");
}

#[tokio::test]
async fn what_datafusion_gets_wrong_is_refused() {
    let rig = Rig::of(
        &[r#"a {"n": -9223372036854775808, "d": 99999999999999999999999999999999999990}"#; 4],
    );
    for (select, reason) in [
        ("SELECT n FROM t a FULL JOIN t b USING (n)", "needs ON"),
        ("SELECT * FROM t b LEFT JOIN t a USING (n)", "needs ON"),
        ("SELECT n FROM t EXCEPT ALL SELECT n FROM t", "EXCEPT ALL"),
        ("SELECT n FROM t PREWHERE n > 1", "PREWHERE"),
        ("SELECT -n FROM t", "verflow"),
        ("SELECT sum(d) FROM t", "DECIMAL(38, 0)"),
    ] {
        assert_fails(rig.once(select).await, reason);
    }
}

#[tokio::test]
async fn a_name_after_with_hides_a_topic_only_after_its_definition() {
    let rig = Rig::of(&[r#"a {"n": 1}"#, r#"a {"n": 2}"#]);
    assert_eq!(
        rig.once("WITH t AS (SELECT n FROM t WHERE n > 1) SELECT n FROM T")
            .await
            .unwrap(),
        [r#"{"n":2}"#]
    );
}

#[test]
fn a_query_is_stored_as_it_was_written() {
    let select = "SELECT 'ä''''b' -- note\r\nFROM t WHERE 1 - - -n > 0";
    let statements = parse(&format!(
        "SELECT 'ü';\n/* ö */ CREATE STREAM s AS {select} ;"
    ))
    .unwrap();
    assert!(matches!(&statements[1], Statement::Create(it) if it.select.text == select));
}

#[tokio::test]
async fn times_in_json_are_compared_as_times() {
    let rig = Rig::of(&[
        r#"a {"iso": "2026-12-01T00:00:05Z", "ms": 1796083205000}"#,
        r#"a {"iso": "2026-12-01 01:00:00,500", "ms": 1796086800500}"#,
    ]);
    let rows = rig.once(
        "SELECT tumble(iso, INTERVAL '1 hour') FROM t WHERE iso > '2026-12-01 00:30:00' AND iso = \
         ms::TIMESTAMP",
    );
    assert_eq!(
        rows.await.unwrap(),
        [r#"{"tumble(t.iso,3600s)":"2026-12-01T01:00:00Z"}"#]
    );
}

#[test]
fn text_in_another_encoding_can_still_be_searched() {
    assert_eq!(
        Value::readable(b"ERROR M\xfcller"),
        Value::text(r"ERROR M\xfcller")
    );
    assert_eq!(Value::readable(b"\0A\xfc"), Value::text(r"\x0041fc"));
}

#[tokio::test]
async fn declared_columns_ignore_case_unless_they_are_quoted() {
    let rig = Rig::of(&[r#"k {"ab": 1, "AB": 2, "home": {"zipCode": 3, "x": 4, "X": 5}}"#]);
    let nested = "SELECT home.zipcode AS z FROM t AS t (home STRUCT<zipcode BIGINT>)";
    assert_eq!(rig.once(nested).await.unwrap(), [r#"{"z":3}"#]);
    let quoted = r#"SELECT ab, home.x AS x FROM t AS t ("ab" BIGINT, "home" STRUCT<x BIGINT>)"#;
    assert_eq!(rig.once(quoted).await.unwrap(), [r#"{"ab":1,"x":4}"#]);
    for column in ["ab BIGINT", "home STRUCT<x BIGINT>"] {
        let query = format!("SELECT * FROM t AS t ({column})");
        assert_fails(rig.once(&query).await, "is ambiguous");
    }

    let rig = Rig::of(&[r#"k {"home": {"Änderung": 3}}"#]);
    let beyond_ascii = "SELECT home.änderung AS z FROM t AS t (home STRUCT<änderung BIGINT>)";
    assert_eq!(rig.once(beyond_ascii).await.unwrap(), [r#"{"z":3}"#]);

    let rig = Rig::of(&[r#"k {"ΟΔΟΣ": 3}"#]);
    let final_sigma = "SELECT οδος AS z FROM t AS t (οδος BIGINT)";
    assert_eq!(rig.once(final_sigma).await.unwrap(), [r#"{"z":3}"#]);

    let twice =
        r#"SELECT 1 FROM t AS a (userid BIGINT, "e" TEXT, "E" BIGINT), t AS b (userid BIGINT)"#;
    let sources = Rig::of(&[r#"k {"USERID": 1}"#])
        .sources(&Select::parse(twice).unwrap())
        .await
        .unwrap();
    let found = ["userId", "e", "E"].map(|name| sources["t"].value.find(name, 0));
    assert_eq!(found, [0, 1, 2].map(Some));
}

#[tokio::test]
async fn a_literal_next_to_a_decimal_is_exact() {
    let rig = Rig::of(&[r#"k {"price": 2.50}"#]);
    let quotient = rig.once("SELECT 1 / sum(price * 1.2) AS q FROM t AS t (price DECIMAL(10, 2))");
    assert_eq!(quotient.await.unwrap(), [r#"{"q":0.3333333333333333}"#]);
    for factor in [
        "1.19",
        "(1 + 0.19)",
        "CASE WHEN price > 0.5 THEN 1.19 ELSE 1.0 END",
    ] {
        let select = format!(
            "SELECT round(price * {factor}, 2)::double AS gross FROM t AS t (price DECIMAL(10, 2))"
        );
        assert_eq!(rig.once(&select).await.unwrap(), [r#"{"gross":2.98}"#]);
        let stream = rig
            .continuously(&format!("CREATE STREAM out AS {select}"))
            .await;
        assert_eq!(stream.unwrap().rows, [r#"{"gross":2.98}"#]);
    }
}

#[tokio::test]
async fn a_large_float_leaves_no_trace_in_a_moving_frame() {
    let rig = Rig::of(&[r#"a {"x": 1e17}"#, r#"a {"x": 0.5}"#, r#"b {"x": 1.5}"#]);
    let select = "SELECT sum(x) OVER w AS s, stddev_pop(x) OVER w AS d FROM t WINDOW w AS (ORDER BY _timestamp ROWS 1 PRECEDING)";
    assert_eq!(rig.once(select).await.unwrap()[2], r#"{"s":2.0,"d":0.5}"#);
}

#[tokio::test]
async fn text_is_hashed_and_read_as_json() {
    let rig =
        Rig::of(&[r#"abc {"l": [{"s": "\u00e4"}, 12345678901234567890.10], "o": {"n": null}}"#]);
    for (expr, expected) in [
        ("md5(_key)", r#""900150983cd24fb0d6963f7d28e17f72""#),
        ("left(encode(sha256(_key), 'hex'), 8)", r#""ba7816bf""#),
        ("json_value(_value, '$.l[0].s')", r#""ä""#),
        ("_value -> 'l' ->> -1", r#""12345678901234567890.10""#),
        ("_value -> 'l' -> 0 ->> 's' = 'ä'", "true"),
        ("coalesce(_value -> 'o' ->> 'n', _key ->> 'n')", "null"),
    ] {
        let rows = rig
            .once(&format!("SELECT {expr} AS x FROM t"))
            .await
            .expect(expr);
        assert_eq!(rows, [format!(r#"{{"x":{expected}}}"#)], "{expr}");
    }
    assert_fails(
        rig.once("SELECT json_value(_value, '$.l[*]') FROM t").await,
        "takes a path",
    );
}

#[tokio::test]
async fn percentiles_are_interpolated_exactly() {
    let rig = Rig::of(&[r#"a {"n": 0}"#, r#"a {"n": 1024000000}"#]);
    let select = "SELECT percentile_cont(0.0009765625) WITHIN GROUP (ORDER BY n) AS low,
                  percentile_cont(0.9) WITHIN GROUP (ORDER BY n::DECIMAL(20, 2) DESC) AS high FROM t";
    let expected = [r#"{"low":1000000.0,"high":102400000.00}"#];
    assert_eq!(rig.once(select).await.unwrap(), expected);
    let table = rig
        .continuously(&format!("CREATE TABLE out AS {select}"))
        .await;
    assert_eq!(table.unwrap().rows, expected);
    let moving = "SELECT quantile_cont(n, 0.25) OVER (ORDER BY n ROWS 1 PRECEDING) AS p FROM t";
    assert_eq!(
        rig.once(moving).await.unwrap(),
        [r#"{"p":0.0}"#, r#"{"p":256000000.0}"#]
    );
    let distinct = "SELECT quantile_cont(DISTINCT n, 0.25) AS p, quantile_cont(n, 0.25) FILTER (WHERE n < 0) AS none FROM t";
    assert_eq!(
        rig.once(distinct).await.unwrap(),
        [r#"{"p":256000000.0,"none":null}"#]
    );
}
