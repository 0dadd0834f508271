//! Expressions with times give PostgreSQL's result, or an error. `tests/sql/postgres.rs` checks `time.txt` against a server.

use serde_json::Value;

use super::assert_fails;
use super::rig::Rig;

const ROW: &str = r#"k {"z":"2026-07-01T02:00:00.75Z","l":"2026-07-01 02:00:00.75","d":"2026-01-31","s":"2026-07-01T01:00:00+02:00"}"#;

/// Without what differs between the two notations of one value.
fn normalized(text: &str) -> String {
    let text = text
        .trim_end_matches("+00")
        .trim_end_matches('Z')
        .replace('T', " ");
    match text.contains('.') {
        true => text.trim_end_matches('0').trim_end_matches('.').into(),
        false => text.trim_end_matches(" 00:00:00").into(),
    }
}

fn only_cell(rows: Vec<String>) -> String {
    let row: Value = serde_json::from_str(&rows[0]).unwrap();
    normalized(row["x"].to_string().trim_matches('"'))
}

#[tokio::test]
async fn each_expression_gives_the_result_of_postgresql_or_an_error() {
    let (rig, mut differences) = (Rig::of(&[ROW]), Vec::new());
    for line in include_str!("time.txt")
        .lines()
        .filter(|it| !it.starts_with('#'))
    {
        let (expression, result) = line.split_once(" → ").unwrap();
        let expected = (!result.starts_with("refused")).then(|| normalized(result));
        let query = format!("SELECT {expression} AS x FROM t AS t (d DATE, s TEXT)");
        let continuous = rig
            .continuously(&format!("CREATE STREAM out AS {query}"))
            .await;
        for found in [rig.once(&query).await, continuous.map(|it| it.rows)] {
            let found = found.map(only_cell).map_err(|it| format!("{it:#}"));
            if found.as_ref().ok() != expected.as_ref() {
                differences.push(format!("{line}, but {found:?}"));
            }
        }
    }
    assert!(differences.is_empty(), "{}", differences.join("\n"));
}

#[tokio::test]
async fn a_time_keeps_its_kind_through_subqueries() {
    let rig = Rig::of(&[ROW]);
    let hour = |of| format!("SELECT extract(hour FROM {of} AT TIME ZONE 'Asia/Tokyo') AS x");
    let query = format!("{} FROM (SELECT max(z) AS last FROM t)", hour("last"));
    assert_eq!(only_cell(rig.once(&query).await.unwrap()), "11");
    let from_utc = format!("{} FROM t", hour("max(z) AT TIME ZONE 'UTC'"));
    assert_eq!(only_cell(rig.once(&from_utc).await.unwrap()), "11");
    let same_name =
        "SELECT extract(hour FROM z) AS x FROM (SELECT z AT TIME ZONE 'Asia/Tokyo' AS z FROM t)";
    assert_eq!(only_cell(rig.once(same_name).await.unwrap()), "11");
    let hidden = format!("WITH q AS (SELECT l AS z FROM t) {} FROM q", hour("z"));
    assert_fails(rig.once(&hidden).await, "cast z to TIMESTAMPTZ");
}

#[tokio::test]
async fn microseconds_are_not_taken_for_the_milliseconds_of_a_window() {
    let rig = Rig::of(&[r#"k {"n": 1782871200000000}"#]);
    assert_fails(
        rig.once("SELECT tumble(n, INTERVAL '1 day') FROM t").await,
        "to_timestamp_micros",
    );
}
