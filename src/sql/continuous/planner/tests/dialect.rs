//! Examples of the dialect, once and continuously. `tests/sql/oracle` compares random ones with PostgreSQL.

use klamm_sql_language::{Dialect, Select};

use super::assert_fails;
use super::rig::Rig;

const ROWS: [&str; 2] = [
    r#"a {"n": 250, "x": 2.5, "s": null, "o": {"k": "v"}, "at": "2026-01-31T12:30:00.123456789Z"}"#,
    r#"b {"n": 1375, "x": 0.1, "s": "a", "o": {"k": "w"}, "at": "2026-01-31T12:45:00Z"}"#,
];

#[tokio::test]
async fn one_off_and_continuous_queries_have_the_same_rules() {
    let rig = Rig::of(&ROWS);
    for (expression, expected) in [
        ("max(2 * n ^ 2)", "3781250.0"),
        ("sum(n) / count(*)", "812.5"),
        ("sum(1) / 4", "0"),
        ("min(extract(minute FROM t.at) / 60)", "0.5"),
        ("sum(n / 1000.0) + 0.1", "1.725"),
        ("min(round(n / 100.0 * 1.19, 2))", "2.98"),
        ("max(x::int)", "2"),
        ("avg(n)::int", "813"),
        ("max(x::numeric(3, 1) / 3)::text", r#""0.8333333333333333""#),
        ("count(*) FILTER (WHERE (n, s) = (n, s))", "1"),
        (
            "count(*) FILTER (WHERE t.at BETWEEN '2026-01-31 12:00' AND '2026-01-31 12:40')",
            "1",
        ),
        (
            "max(t.at + n * interval '1 second')::text",
            r#""2026-01-31 13:07:55+00""#,
        ),
        ("max(CASE WHEN n < 1000 THEN '900' ELSE n END)", "1375"),
        (
            "count(*) FILTER (WHERE t.at - TIMESTAMPTZ '2026-01-31 12:00Z' > '40 minutes')",
            "1",
        ),
        (
            "max(coalesce(t.at::date, '2026-01-01') - '2026-01-01')",
            "30",
        ),
        (
            "count(right(nullif(s, s), n::int)::text[]) FILTER (WHERE s IS NULL)",
            "0",
        ),
        ("max(o ->> 'k')", r#""w""#),
        ("variance(mod(n, 2))", "0.5"),
        ("percentile_disc(0.5) WITHIN GROUP (ORDER BY n)", "250"),
        ("mode() WITHIN GROUP (ORDER BY s)", r#""a""#),
    ] {
        let (query, expected) = (
            format!("SELECT {expression} AS v FROM t"),
            [format!(r#"{{"v":{expected}}}"#)],
        );
        assert_eq!(rig.once(&query).await.expect(&query), expected, "{query}");
        let written = rig
            .continuously(&format!("CREATE TABLE out AS {query}"))
            .await;
        assert_eq!(written.expect(&query).rows, expected, "{query}");
    }
}

#[tokio::test]
async fn positions_and_literals_mean_what_they_do_in_postgresql() {
    let rig = Rig::of(&ROWS);
    for (query, expected) in [
        (
            "SELECT max(n) FROM (SELECT n FROM t UNION ALL SELECT '900') s",
            "1375",
        ),
        (
            "SELECT count(*) - count(n) FROM (SELECT n, count(*) FROM t GROUP BY ROLLUP (1)) s",
            "1",
        ),
        (
            "SELECT sum(n) FROM (SELECT DISTINCT ON (1) n > 0 AS k, n FROM t ORDER BY 1, n DESC) s",
            "1375",
        ),
        ("SELECT sum(g) FROM generate_series(1, 3) g", "6"),
        (
            "SELECT count(*) FROM t WHERE n * INTERVAL '1 day' < ALL (SELECT u.at - TIMESTAMPTZ '2025-01-31' FROM t u)",
            "1",
        ),
        (
            "SELECT count(*) FROM t WHERE n + 9007199254740992 IN (n + 9007199254740993, x)",
            "0",
        ),
        (
            "SELECT count(value) FROM generate_series(DATE '2026-01-01', DATE '2026-01-03', '1 day') g",
            "3",
        ),
    ] {
        let rows = rig.once(&format!("SELECT ({query}) AS v")).await;
        assert_eq!(
            rows.expect(query),
            [format!(r#"{{"v":{expected}}}"#)],
            "{query}"
        );
    }
    assert_eq!(rig.once("SELECT n, n::text FROM t").await.unwrap().len(), 2);
    assert_fails(
        rig.once("SELECT n FROM t WHERE t.at::date > 2026-02-01")
            .await,
        "in quotes",
    );
    assert_fails(
        rig.once("SELECT to_char(t.at - t.at, 'HH24:MI') FROM t")
            .await,
        "interval",
    );
    let any_row = "CREATE TABLE out AS SELECT DISTINCT ON (n > 0) n > 0 AS k FROM t";
    assert_eq!(
        rig.continuously(any_row).await.unwrap().rows,
        [r#"{"k":true}"#]
    );
}

/// The random comparison finds these only after thousands of steps.
#[tokio::test]
async fn rare_combinations_have_the_text_that_postgresql_gives() {
    let rig = Rig::of(&ROWS);
    for (expression, text) in [
        (
            "'2026-01-31 10:00' = ALL (ARRAY[NULL::timestamp, DATE '2026-01-31'])",
            "false",
        ),
        (
            "DATE '2026-01-31' = ANY (ARRAY['2026-01-31 10:00', TIMESTAMP '2026-01-01'])",
            "false",
        ),
        (
            "coalesce(NULL::date, '2026-01-31 10:00', TIMESTAMP '2026-01-01')::time",
            "10:00:00",
        ),
        (
            "DATE '2026-01-31' BETWEEN '2026-01-31 10:00' AND TIMESTAMP '2026-02-01'",
            "true",
        ),
        (
            "DATE '2026-01-30' + INTERVAL '1 day' = '2026-01-31 10:00'",
            "false",
        ),
        (
            "nullif(DATE '2026-01-31', TIMESTAMP '2026-01-01')",
            "2026-01-31",
        ),
        (
            "nullif(INTERVAL '24 hours', INTERVAL '1 day') IS NULL",
            "true",
        ),
        (
            "CASE INTERVAL '24 hours' WHEN INTERVAL '1 day' THEN 1 END",
            "1",
        ),
        ("make_date(-1, 2, 28) - make_date(1, 2, 28)", "-366"),
        ("make_time(1, 2, 3)", "01:02:03"),
        (r"length('\xc3a9'::bytea)", "2"),
        (r"'\x61'::bytea || 'b'", r"\x6162"),
        (r"'\x61'::bytea || 'b'::text", r"\x61b"),
        ("array_append(ARRAY['a'], '{b}')", r#"{a,"{b}"}"#),
        ("1.19 ^ 3", "1.685159"),
        ("9999999999.99 % 0.1", "0.09"),
        ("'-0'::jsonb", "0"),
        ("INTERVAL '1 day -02:30'", "1 day -02:30:00"),
        ("'36:00:05.25'::interval", "36:00:05.25"),
        ("(TIMESTAMP '2026-01-31' + '01:30')::time", "01:30:00"),
        (
            "9007199254740992 BETWEEN 9007199254740993 AND 1e16::float8",
            "false",
        ),
        ("'1:05.5'::interval", "00:01:05.5"),
        ("INTERVAL '90 minutes' = '01:30:00'", "true"),
    ] {
        let rows = rig.once(&format!("SELECT ({expression})::text AS v")).await;
        let expected = serde_json::json!({"v": text}).to_string();
        assert_eq!(rows.expect(expression), [expected], "{expression}");
    }
}

#[tokio::test]
async fn a_row_that_the_filter_drops_causes_no_error() {
    let query = "SELECT s, 1125 / (n - 250) AS v FROM t WHERE s = 'a'";
    let rows = Rig::of(&ROWS).once(query).await;
    assert_eq!(rows.unwrap(), [r#"{"s":"a","v":1}"#]);
}

#[tokio::test]
async fn a_condition_on_metadata_keeps_equal_rows_equal() {
    let rig = Rig::of(&[r#"a {"n": 1}"#; 3]);
    let all = "SELECT * FROM t WHERE _timestamp >= '1970-01-01'";
    for query in [
        all.replace('*', "DISTINCT *"),
        format!("SELECT * FROM ({}) s", all.replace('*', "DISTINCT *")),
        format!("{all} UNION {all}"),
        format!("{all} INTERSECT SELECT * FROM t WHERE _timestamp > '1970-01-01'"),
    ] {
        assert_eq!(
            rig.once(&query).await.expect(&query),
            [r#"{"n":1}"#],
            "{query}"
        );
    }
}

#[tokio::test]
async fn only_a_stored_result_needs_distinct_names() {
    let rig = Rig::of(&[r#"a {"n": 1}"#]);
    assert_eq!(
        rig.once("SELECT n, *, n FROM t ORDER BY n").await.unwrap()[0]
            .matches(":1")
            .count(),
        3
    );
    assert_fails(
        rig.continuously("CREATE STREAM out AS SELECT n, * FROM t")
            .await,
        "two columns n",
    );
}

#[tokio::test]
async fn a_query_of_an_earlier_release_keeps_its_rules() {
    let mut select =
        Select::parse("SELECT max(3 ^ 2) AS a, sum(n) / count(*) AS b FROM t").unwrap();
    select.dialect = Dialect::Second;
    assert_eq!(
        Rig::of(&ROWS).run(&select).await.unwrap(),
        [r#"{"a":1,"b":812}"#]
    );
}

#[tokio::test]
async fn what_worked_before_the_corrections_still_works() {
    let rig = Rig::of(&ROWS);
    let recursion = |first, next| {
        format!(
            "WITH RECURSIVE r AS (SELECT {first} UNION ALL SELECT {next}) SELECT max(k)::text AS v FROM r"
        )
    };
    let pairs = Vec::from_iter((0..1500).map(|n| format!("({n}, 'a')"))).join(", ");
    for (query, expected) in [
        (
            recursion(
                "DATE '2026-01-01' k",
                "k + INTERVAL '1 day' FROM r WHERE k < '2026-01-03'",
            ),
            r#""2026-01-03""#,
        ),
        (
            recursion("sum(n) / 2 AS k FROM t", "k + 1 FROM r WHERE k < 814"),
            r#""814.5""#,
        ),
        (
            recursion("1::numeric k", "(k * 1.5)::numeric FROM r WHERE k < 2"),
            r#""2.2500000000""#,
        ),
        (
            format!("SELECT count(*) AS v FROM t WHERE (n, s) IN ({pairs})"),
            "1",
        ),
        (
            format!("SELECT max(x{}) AS v FROM t", " + x".repeat(39)),
            "100.0",
        ),
        (
            "SELECT (sum(n * 1000) / count(*))::timestamp::time AS v FROM t".into(),
            r#""00:13:32.500""#,
        ),
        (
            "SELECT DATE '2026-01-01' + INTERVAL '1 month' - 1 AS v".into(),
            r#""2026-01-31""#,
        ),
        (
            "SELECT cardinality(generate_series(d, d + INTERVAL '1 day', INTERVAL '1 day')) AS v \
             FROM (SELECT DATE '2026-01-01' d) s"
                .into(),
            "2",
        ),
        (
            "SELECT v FROM (SELECT 18446744073709551615 v) s".into(),
            "18446744073709551615",
        ),
    ] {
        assert_eq!(
            rig.once(&query).await.expect(&query),
            [format!(r#"{{"v":{expected}}}"#)],
            "{query}"
        );
    }
    let by_alias = rig
        .once("SELECT u.*, -t.n AS n FROM t, (SELECT 1 one) u ORDER BY n LIMIT 1")
        .await;
    assert_eq!(by_alias.unwrap(), [r#"{"one":1,"n":-1375}"#]);
}

#[tokio::test]
async fn a_long_list_with_integers_and_a_double_is_compared_exactly() {
    let rig = Rig::of(&[r#"a {"n": 9007199254740993, "x": 0.5}"#]);
    let list = String::from_iter((1..=2000).map(|step| format!("n - {step}, ")));
    let query = format!("SELECT n IN ({list} x) AS v FROM t");
    assert_eq!(rig.once(&query).await.unwrap(), [r#"{"v":false}"#]);
}
