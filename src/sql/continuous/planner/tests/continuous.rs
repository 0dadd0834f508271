//! What random queries don't reach: refusals, failures, late records and extreme values.

use klamm_sql_language::{Kind, Select};

use super::assert_fails;
use super::rig::Rig;
use crate::Plan;

#[tokio::test]
async fn what_cannot_run_continuously_is_refused_with_the_reason() {
    let rig = Rig::of(&[r#"a {"n": 1}"#]);
    for (rest, reason) in [
        ("TABLE out AS SELECT n FROM t ORDER BY n", "ORDER BY"),
        ("TABLE out AS SELECT n FROM t LIMIT 1", "LIMIT"),
        (
            "TABLE out AS SELECT last_value(n) OVER () AS s FROM t",
            "OVER",
        ),
        (
            "TABLE out AS SELECT n * INTERVAL '1 month' AS d FROM t",
            "extract(epoch",
        ),
        (
            "TABLE out WITH (format = protobuf) AS SELECT max(_timestamp) - min(_timestamp) AS d FROM t",
            "needs Avro or JSON",
        ),
        (
            "TABLE out AS SELECT n FROM t WHERE _timestamp > now()",
            "now()",
        ),
        ("TABLE out AS SELECT random() AS r FROM t", "random()"),
        (
            "TABLE out AS SELECT approx_median(n) AS m FROM t",
            "not approx_median",
        ),
        ("TABLE out AS SELECT n FROM t GROUP BY ROLLUP (n)", "ROLLUP"),
        (
            "TABLE out AS SELECT n FROM t WHERE n = 1 OR n NOT IN (SELECT n FROM t)",
            "NOT EXISTS",
        ),
        (
            "TABLE out AS SELECT a.n FROM t a JOIN t b ON a.n < b.n",
            "equality",
        ),
        (
            "TABLE out AS SELECT last_value(n) AS n FROM t",
            "needs an order",
        ),
        (
            "TABLE out AS SELECT session(n, '1s') AS s FROM t",
            "GROUP BY",
        ),
        (
            "STREAM out AS SELECT lag(n) OVER (ORDER BY _timestamp) AS n FROM t",
            "grace",
        ),
        (
            "TABLE out AS SELECT a.n FROM t a JOIN t FOR SYSTEM_TIME AS OF a.n b ON a.n = b.n",
            "ASOF JOIN",
        ),
        ("TABLE out AS SELECT 1 AS one", "must read a topic"),
        ("TABLE out AS SELECT count(*) FROM t", "use AS"),
        ("TABLE out AS SELECT _offset FROM t", "another name"),
        (
            "TABLE out AS SELECT tumble(n, INTERVAL '1 month') AS m FROM t",
            "date_trunc",
        ),
        (
            "TABLE out WITH (grace = '1s') AS SELECT count(*) AS n FROM t",
            "a grace needs",
        ),
        ("STREAM out AS SELECT count(*) AS n FROM t", "CREATE TABLE"),
        ("STREAM out AS SELECT n FROM latest(t)", "latest value"),
        (
            "STREAM out AS SELECT a.n FROM t a LEFT JOIN t b USING (n)",
            "outer join",
        ),
    ] {
        assert_fails(rig.continuously(&format!("CREATE {rest}")).await, reason);
    }
}

#[tokio::test]
async fn a_row_that_fails_stops_the_query_or_becomes_a_dead_letter() {
    let rig = Rig::of(&[
        r#"a {"n": 2}"#,
        r#"a {"n": -2}"#,
        "a {",
        r#"a {"n": 0}"#,
        r#"a {"n": 1}"#,
    ]);
    let select = "SELECT 8 / sum(4 / n) AS n FROM t";
    assert_fails(
        rig.continuously(&format!("CREATE TABLE out AS {select}"))
            .await,
        "by zero",
    );
    let written = rig
        .continuously(&format!(
            "CREATE TABLE out WITH (dead_letters = 'dead') AS {select}"
        ))
        .await
        .unwrap();
    assert_eq!(written.rows, [r#"{"n":2.0}"#]);
    assert!(written.dead_letters[0].starts_with("can't compute the row []"));
    assert_eq!(written.dead_letters[1..], ["{", r#"{"n": 0}"#]);
}

#[tokio::test]
async fn late_records_are_counted_and_one_from_the_future_makes_none_late() {
    let lines = [1000, 1999, 4_000_000_000_000_i64, 2999, 1500, 3000, 1600]
        .map(|it| format!(r#"a {{"ms": {it}}}"#));
    let rig = Rig::of(&lines.each_ref().map(String::as_str));
    let written = rig.continuously(
        "CREATE STREAM out WITH (grace = '1s') AS SELECT count(*) AS n FROM t GROUP BY tumble(ms, \
         '1s')",
    );
    let written = written.await.unwrap();
    assert_eq!(written.rows, [r#"{"n":1}"#, r#"{"n":1}"#, r#"{"n":3}"#]);
    assert_eq!(written.late, 1);
}

#[tokio::test]
async fn a_join_counts_a_row_whose_partner_may_have_expired() {
    let rig = Rig::of(&[
        r#"a {"ms": 1000}"#,
        r#"b {"ms": 9000}"#,
        r#"a {"ms": 1500}"#,
    ]);
    let join = "SELECT r.ms FROM t l JOIN t r ON l._key = r._key AND r.ms BETWEEN l.ms + 1 AND l.ms + 1000";
    for (grace, expected) in [("1s", (0, 2)), ("8s", (1, 0))] {
        let written = rig
            .continuously(&format!(
                "CREATE STREAM out WITH (grace = '{grace}') AS {join}"
            ))
            .await
            .unwrap();
        assert_eq!((written.rows.len(), written.late), expected);
    }
}

#[tokio::test]
async fn a_removed_float_leaves_no_trace() {
    let rig = Rig::of(&[
        r#"a {"x": 0.1}"#,
        r#"b {"x": 1e308}"#,
        r#"c {"x": 1e308}"#,
        r#"d {"x": "NaN"}"#,
        r#"e {"x": 1e30}"#,
        "b",
        "c",
        "d",
        "e",
    ]);
    let written = rig.continuously(
        "CREATE TABLE out AS SELECT sum(x) AS s, max(x) AS m FROM latest(t) t (x DOUBLE)",
    );
    assert_eq!(written.await.unwrap().rows, [r#"{"s":0.1,"m":0.1}"#]);
}

#[tokio::test]
async fn all_types_reach_the_result() {
    let rig = Rig::of(&[
        r#"a {"o": {"l": [{"b": true}, null]}, "n": -129, "s": "9999-12-31T23:59:59.123456Z"}"#,
        r#"b {"n": 128}"#,
    ]);
    let select = "SELECT o, _headers AS h, map(['k'], [n]) AS m, CAST(n AS DECIMAL(9, 0)) AS d, CAST(n AS SMALLINT) AS i, NULL AS nothing, \
                  s::TIMESTAMP AS ts, s::TIMESTAMP::DATE AS day, s::TIMESTAMP::TIME AS time, _key::BYTEA AS raw, substr(_key, 1) AS part FROM t";
    let written = rig
        .continuously(&format!("CREATE STREAM out AS {select}"))
        .await
        .unwrap();
    assert_eq!(written.rows, rig.once(select).await.unwrap());
}

#[tokio::test]
async fn results_have_the_keys_of_the_manual() {
    let rig = Rig::of(&[r#"a {"n": 1, "s": "x"}"#]);
    for (rest, key) in [
        ("STREAM out AS SELECT n FROM t", "a"),
        ("STREAM out AS SELECT _key, * FROM t WHERE _offset < 9", "a"),
        ("TABLE out AS SELECT _key, * FROM latest(t)", r#"["a"]"#),
        (
            "TABLE out AS SELECT n FROM t QUALIFY row_number() OVER (PARTITION BY s ORDER BY n) <= 3",
            r#"["x",1]"#,
        ),
        (
            "TABLE out AS SELECT n FROM t QUALIFY row_number() OVER (PARTITION BY s ORDER BY n) = 1",
            r#"["x"]"#,
        ),
        ("TABLE out AS SELECT s FROM t ORDER BY n LIMIT 3", "[1]"),
        ("STREAM out AS SELECT n AS _key, s FROM t", "1"),
        (
            "TABLE out AS SELECT count(*) AS c FROM t GROUP BY s, n",
            r#"["x",1]"#,
        ),
    ] {
        assert_eq!(
            rig.continuously(&format!("CREATE {rest}"))
                .await
                .unwrap()
                .keys,
            [Some(key.into())]
        );
    }
}

#[tokio::test]
async fn a_late_row_still_meets_the_partners_that_are_left() {
    let rig = Rig::of(&[
        r#"a {"order": 1000}"#,
        r#"b {"order": 9000}"#,
        r#"a {"paid": 2000}"#,
    ]);
    let unpaid = "CREATE STREAM out WITH (grace = '1s') AS SELECT o._key AS id FROM (SELECT * FROM t WHERE paid IS NULL) o \
                  LEFT JOIN (SELECT * FROM t WHERE paid > 0) p ON o._key = p._key AND p.paid BETWEEN o.order AND o.order + 60000 \
                  WHERE p.paid IS NULL";
    let written = rig.continuously(unpaid).await.unwrap();
    assert_eq!(
        (written.rows, written.late),
        (vec![r#"{"id":"b"}"#.into()], 1)
    );
}

#[tokio::test]
async fn fields_that_the_sample_lacked_are_read_correctly_or_not_at_all() {
    let select = Select::parse("SELECT took, 1 / userid AS n FROM t AS t (userid BIGINT)").unwrap();
    let sources = Rig::of(&[r#"a {"took": null}"#])
        .sources(&select)
        .await
        .unwrap();
    let plan = Plan::new(Kind::Stream, &select, &sources, &Default::default())
        .await
        .unwrap();
    assert_fails(
        Rig::of(&[r#"a {"took": 9}"#]).drive(&plan, &sources, &Default::default()),
        "offset 0 of t-0: field took",
    );
    assert_fails(
        Rig::of(&[r#"a {"userId": 0}"#]).drive(&plan, &sources, &Default::default()),
        "by zero",
    );
}

#[tokio::test]
async fn an_aggregate_without_groups_has_a_row_before_its_first_input() {
    for (column, rows) in [("count(*)", &[r#"{"c":0}"#][..]), ("100 / count(*)", &[])] {
        let create = format!("CREATE TABLE out AS SELECT {column} AS c FROM t AS t (n BIGINT)");
        assert_eq!(Rig::of(&[]).continuously(&create).await.unwrap().rows, rows);
    }
}

#[tokio::test]
async fn a_table_publishes_no_balance_that_never_held() {
    let rig = Rig::of(&[
        r#"a {"payer": 1, "payee": 2, "n": 5}"#,
        r#"a {"payer": 2, "payee": 3, "n": 7}"#,
    ]);
    let rows = "SELECT n FROM t UNION ALL SELECT -n FROM t";
    let accounts = "SELECT coalesce(c.n, 0) - coalesce(d.n, 0) AS n FROM (SELECT payee, sum(n) AS n FROM t GROUP BY 1) c \
                    FULL JOIN (SELECT payer, sum(n) AS n FROM t GROUP BY 1) d ON payee = payer";
    for (consistent, balances) in [(false, rows), (true, accounts)] {
        let create = format!(
            "CREATE TABLE out WITH (consistent = {consistent}) AS SELECT coalesce(sum(n), 0) AS n FROM ({balances})"
        );
        let written = rig.continuously(&create).await.unwrap();
        assert_eq!(
            (written.keys.len(), &written.rows[0][..]),
            (1, r#"{"n":0}"#)
        );
    }
}

#[tokio::test]
async fn a_records_effects_on_a_hopping_window_appear_together() {
    let rig = Rig::of(&[r#"a {"sent": 11, "received": 16, "n": 5}"#]);
    let rows = "SELECT sent AS moment, n FROM t UNION ALL SELECT received, -n FROM t";
    let window = "hop(moment, '10 milliseconds', '5 milliseconds')";
    let create =
        format!("CREATE TABLE out AS SELECT {window} AS w, sum(n) AS n FROM ({rows}) GROUP BY w");
    let written = rig.continuously(&create).await.unwrap();
    // The middle window has both panes, and is still written once.
    assert_eq!((written.keys.len(), written.rows.len()), (3, 3));
}

#[tokio::test]
async fn names_that_avro_forbids_reach_the_next_query() {
    let rig = Rig::of(&[
        r#"a {"user-agent": 1, "user_agent": 2, "@t": {"größe": 3, "2nd": 4, "名前": 5, "住所": 6}}"#,
    ]);
    for select in [
        "SELECT * FROM t",
        "SELECT * FROM t UNION ALL SELECT * FROM t",
    ] {
        let written = rig
            .continuously(&format!("CREATE STREAM out AS {select}"))
            .await;
        assert_eq!(written.unwrap().rows, rig.once(select).await.unwrap());
    }
}

#[tokio::test]
async fn a_list_is_joined_with_its_row() {
    let rig = Rig::of(&[
        r#"a {"id": 1, "items": [{"sku": "x"}, {"sku": "y"}]}"#,
        r#"b {"id": 2, "items": []}"#,
        r#"c {"id": 3}"#,
    ]);
    for from in [
        "t CROSS JOIN UNNEST(items) AS item",
        "t o, UNNEST(o.items) AS u (item)",
    ] {
        let (select, rows) = (
            format!("SELECT id, item.sku AS sku FROM {from}"),
            [r#"{"id":1,"sku":"x"}"#, r#"{"id":1,"sku":"y"}"#],
        );
        assert_eq!(rig.once(&select).await.unwrap(), rows);
        let written = rig
            .continuously(&format!("CREATE STREAM out AS {select}"))
            .await;
        assert_eq!(written.unwrap().rows, rows);
    }
}

#[tokio::test]
async fn the_variance_of_large_and_close_values_is_exact() {
    let rig = Rig::of(&[
        r#"a {"x": 1e15}"#,
        r#"b {"x": 1000000000000002}"#,
        r#"c {"x": 1e100}"#,
        "c",
    ]);
    let written = rig.continuously("CREATE TABLE out AS SELECT var_pop(x) AS v FROM latest(t)");
    assert_eq!(written.await.unwrap().rows, [r#"{"v":1.0}"#]);
}

#[tokio::test]
async fn change_events_are_read_as_their_table() {
    let rig = Rig::of(&[
        r#"1 {"op": "r", "after": {"id": 1, "price": "1.50"}}"#,
        r#"2 {"op": "c", "after": {"id": 2, "price": "2.00"}}"#,
        r#"1 {"op": "u", "after": {"id": 1, "price": "1.75"}}"#,
        r#"2 {"op": "d", "before": {"id": 2}, "after": null}"#,
    ]);
    let (select, rows) = (
        "SELECT * FROM debezium(t) AS t (price DECIMAL(9, 2))",
        [r#"{"id":1,"price":1.75}"#],
    );
    assert_eq!(rig.once(select).await.unwrap(), rows);
    let written = rig
        .continuously(&format!("CREATE TABLE out AS {select}"))
        .await;
    assert_eq!(written.unwrap().rows, rows);
}

#[tokio::test]
async fn a_window_of_local_time_stays_open_while_its_hour_is_repeated() {
    let lines =
        ["00:10", "00:50", "01:10"].map(|it| format!(r#"a {{"at": "2020-10-25T{it}:00Z"}}"#));
    let rig = Rig::of(&lines.each_ref().map(String::as_str));
    let create = "CREATE STREAM out WITH (grace = '1s') AS SELECT count(*) AS n FROM t GROUP BY tumble(t.at AT TIME ZONE 'Europe/Berlin', '30 minutes')";
    assert_eq!(
        rig.continuously(create).await.unwrap().rows,
        [r#"{"n":1}"#, r#"{"n":2}"#]
    );
}

#[tokio::test]
async fn a_wildcard_does_not_drop_a_plain_value() {
    let rig = Rig::of(&["a some text"]);
    let written = rig.continuously("CREATE STREAM out AS SELECT * FROM t");
    assert_fails(written.await, "another name");
}

#[tokio::test]
async fn one_select_can_rank_the_groups_of_hopping_windows() {
    let rig = Rig::of(&[r#"a {"n": 11}"#, r#"b {"n": 16}"#, r#"b {"n": 17}"#]);
    let select = "SELECT hop(n, '10 milliseconds', '5 milliseconds') AS w, _key AS k, count(*) AS c FROM t GROUP BY w, k";
    let top = "QUALIFY row_number() OVER (PARTITION BY w ORDER BY c DESC) = 1";
    let expected = rig
        .once(&format!("SELECT w, k, c FROM ({select}) {top}"))
        .await
        .unwrap();
    assert_eq!(expected.len(), 3);
    assert_eq!(
        rig.once(&format!("{select} {top}")).await.unwrap(),
        expected
    );
    let written = rig
        .continuously(&format!("CREATE TABLE out AS {select} {top}"))
        .await;
    assert_eq!(written.unwrap().rows, expected);
}
