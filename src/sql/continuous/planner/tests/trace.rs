//! A reader's event time is traced through the query that writes its input.

use klamm_sql_language::{self as language, Sources, Statement};

use super::rig::{Input, Rig, record, schemas};
use crate::Plan;

const VALUE: &str = r#"{"id": 1, "n": 7200500, "m": 3000, "digits": "4000", "list": [1]}"#;

async fn plan(statement: &str) -> (Plan, Sources) {
    let input = |topic| Input {
        topic,
        key: "k".into(),
        value: Some(VALUE.into()),
        timestamp: 0,
    };
    let rig = Rig {
        inputs: ["t", "u", "result"].map(input).into(),
        records_per_commit: 1,
    };
    let [Statement::Create(create)] = &language::parse(statement).unwrap()[..] else {
        panic!("expected CREATE")
    };
    let sources = rig.sources(&create.select).await.unwrap();
    let plan = Plan::new(create.kind, &create.select, &sources, &create.options);
    (plan.await.unwrap(), sources)
}

/// For each clock behind the result's column `time`: its topic, its time for [`VALUE`], and its lag in seconds.
async fn traced(writer: &str) -> Option<Vec<(String, i64, u64)>> {
    let (reader, _) = plan(
        "CREATE STREAM out WITH (grace = '0s') AS SELECT count(*) AS c \
         FROM result AS result (time TIMESTAMP) GROUP BY tumble(time, '1 day')",
    )
    .await;
    let (writer, sources) = plan(&format!("CREATE STREAM result {writer}")).await;
    let (records, mut found) = (record("k", Some(VALUE.as_bytes()), 0), Vec::new());
    for clock in writer.trace(&reader.clocks[0], &sources)? {
        let scan = clock.scan().unwrap();
        let times = scan.times(records.iter().flatten(), 0, &schemas()).unwrap();
        found.push((clock.source.topic, times[0].0, clock.lag.as_secs()));
    }
    found.sort();
    found.dedup();
    Some(found)
}

#[tokio::test]
async fn a_time_is_traced_to_the_records_that_it_comes_from() {
    const N: i64 = 7_200_500;
    let cases: [(&str, &[_]); _] = [
        ("AS SELECT n AS time FROM t WHERE id = 2", &[("t", N, 0)]),
        (
            "AS SELECT n + 1 AS time FROM t UNION ALL SELECT m FROM u",
            &[("t", N + 1, 0), ("u", 3000, 0)],
        ),
        (
            "AS SELECT n AS time, unnest(list) AS item FROM t",
            &[("t", N, 0)],
        ),
        (
            "AS SELECT hop(n, '1 minute', '10s') AS time FROM t",
            &[("t", N, 60)],
        ),
        (
            "AS SELECT u.m AS time FROM t JOIN u ON t.id = u.id",
            &[("u", 3000, 0)],
        ),
        (
            "WITH (grace = '5s') AS SELECT tumble(n, '1 minute') AS time, count(*) AS c FROM t GROUP BY time",
            &[("t", N, 65)],
        ),
        (
            "WITH (grace = '5s') AS SELECT hop(n, '1 minute', '10s') AS time, count(*) AS c FROM t GROUP BY time",
            &[("t", N, 65)],
        ),
        (
            "WITH (grace = '5s') AS SELECT max(n) AS time FROM t GROUP BY session(n, '30s')",
            &[("t", N, 35)],
        ),
        (
            "WITH (grace = '5s') AS SELECT tumble(n, '1 minute') AS time FROM t \
             QUALIFY row_number() OVER (PARTITION BY id ORDER BY n::TIMESTAMP) = 1",
            &[("t", N, 5), ("t", N, 65)],
        ),
        (
            "WITH (grace = '5s') AS SELECT t.n AS time FROM t LEFT JOIN u \
             ON t.id = u.id AND u.m BETWEEN t.n AND t.n + 20000",
            &[("t", N, 25), ("u", 3000, 25)],
        ),
        ("AS SELECT digits AS time FROM t", &[("t", 4000, 0)]),
        (
            "WITH (grace = '5s') AS SELECT coalesce(t.n, u.m) AS time FROM t FULL JOIN u \
             ON t.id = u.id AND u.m BETWEEN t.n AND t.n + 20000",
            &[("t", N, 25), ("u", 3000, 25)],
        ),
        (
            "WITH (grace = '5s') AS SELECT tumble(n, '1 hour') AS time, count(*) AS c FROM t \
             GROUP BY tumble(n, '10s'), tumble(n, '1 hour')",
            &[("t", N, 15), ("t", N, 3615)],
        ),
    ];
    for (writer, expected) in cases {
        let expected = (expected.iter()).map(|(topic, time, lag)| (topic.to_string(), *time, *lag));
        assert_eq!(traced(writer).await, Some(expected.collect()), "{writer}");
    }
}

#[tokio::test]
async fn a_time_whose_progress_no_record_shows_is_not_traced() {
    for writer in [
        "AS SELECT greatest(t.n, u.n) AS time FROM t JOIN u ON t.id = u.id",
        "WITH (grace = '5s') AS SELECT max(m) AS time FROM t GROUP BY tumble(n, '1s')",
        "AS SELECT unnest(list) AS time FROM t",
        "AS SELECT n AS time FROM t UNION ALL SELECT 0 FROM u",
        "WITH (grace = '5s') AS SELECT sum(n)::BIGINT AS time FROM t GROUP BY tumble(n, '1s')",
    ] {
        assert_eq!(traced(writer).await, None, "{writer}");
    }
}
