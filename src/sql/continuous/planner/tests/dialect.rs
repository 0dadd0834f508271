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
