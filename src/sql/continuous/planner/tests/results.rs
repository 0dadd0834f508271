//! The formats and keys of results.

use super::assert_fails;
use super::rig::Rig;

#[tokio::test]
async fn each_format_gives_back_what_was_selected() {
    let rig = Rig::of(&[
        r#"a {"n": -1, "x": 0.1, "s": "\"ü\n", "at": "1969-12-31T23:59:59.999999Z", "list": [{"b": true}]}"#,
        r#"b {"n": 0, "x": 0.0, "s": "", "at": "9999-12-31T00:00:00Z", "list": [{"b": false}, {}]}"#,
        r#"c {"list": []}"#,
    ]);
    let select = "SELECT *, x * 'Infinity'::DOUBLE AS odd, (n * 1.25)::DECIMAL(30, 2) AS money, t.at::DATE AS day, t.at::TIME AS clock,
                  [1.5::DECIMAL(3, 1)] AS prices, MAP {'k': 1} AS pairs FROM t";
    let expected = rig.once(select).await.unwrap();
    for format in ["avro", "JSON", "protobuf"] {
        let written = rig
            .continuously(&format!(
                "CREATE STREAM out WITH (format = '{format}') AS {select}"
            ))
            .await;
        assert_eq!(written.unwrap().rows, expected, "{format}");
    }
}

#[tokio::test]
async fn what_a_result_cannot_hold_is_refused() {
    let rig = Rig::of(&[r#"a {"n": 1}"#]);
    for (options, select, reason) in [
        ("format = protobuf", "[n, NULL] AS l FROM t", "l has a null"),
        (
            "format = protobuf",
            "[[n]] AS l FROM t",
            "directly in another",
        ),
        (
            "format = json",
            "to_timestamp_seconds(n * 300000000000) AS t FROM t",
            "after 9999",
        ),
        (
            "format = protobuf, key = t",
            "to_timestamp_micros(n) AS t FROM t",
            "microseconds",
        ),
        ("key = 'id'", "n FROM t", "no column id"),
        ("", "* FROM (SELECT n, _offset FROM t)", "another name"),
    ] {
        assert_fails(
            rig.continuously(&format!(
                "CREATE TABLE out WITH ({options}) AS SELECT {select}"
            ))
            .await,
            reason,
        );
    }
}

#[tokio::test]
async fn a_chosen_key_can_pass_from_one_row_to_another() {
    let select = "SELECT _key AS name, seat FROM latest(t)";
    for seed in 0..10 {
        let mut rng = fastrand::Rng::with_seed(seed);
        let mut lines = Vec::from_iter(
            (0..20).map(|_| format!(r#"{} {{"seat": {}}}"#, rng.u8(..3), rng.u8(..4))),
        );
        lines.extend(
            [
                r#"0 {"seat": 1}"#,
                r#"1 {"seat": 0}"#,
                r#"2 {"seat": 0}"#,
                "2",
            ]
            .map(String::from),
        );
        let mut rig = Rig::of(&Vec::from_iter(lines.iter().map(String::as_str)));
        rig.records_per_commit = rng.usize(1..4);
        let written = rig
            .continuously(&format!(
                "CREATE TABLE out WITH (key = seat, format = json) AS {select}"
            ))
            .await
            .unwrap();
        assert_eq!(written.rows, rig.once(select).await.unwrap(), "seed {seed}");
        assert!(written.keys.contains(&Some(r#"{"seat":0}"#.into())));
    }
}

#[tokio::test]
async fn a_streams_key_keeps_local_times_and_refuses_tombstones() {
    let rig = Rig::of(&[r#"a {"t": "2026-01-31T12:00:00Z"}"#, "a"]);
    let create = "CREATE STREAM out WITH (format = json, key = local) AS SELECT t AT TIME ZONE 'Europe/Oslo' AS local FROM t";
    assert_fails(rig.continuously(create).await, "tombstone");
    let written = rig
        .continuously(&format!("{create} WHERE t IS NOT NULL"))
        .await
        .unwrap();
    assert_eq!(
        written.keys,
        [Some(r#"{"local":"2026-01-31T13:00:00"}"#.into())]
    );
}

#[tokio::test]
async fn the_difference_of_two_times_stays_an_interval() {
    let rig = Rig::of(&[
        r#"a {"k": 1, "t": "2026-01-31T12:00:00Z"}"#,
        r#"a {"k": 1, "t": "2026-03-02T12:01:30.25Z"}"#,
        r#"a {"k": 2, "t": "2026-01-31T12:00:00Z"}"#,
        r#"a {"k": 3, "t": null}"#,
    ]);
    let select = "SELECT k, max(t) - min(t) AS took, min(t) - max(t) AS back FROM t GROUP BY k";
    for format in ["avro", "json"] {
        let create = format!("CREATE TABLE out WITH (format = {format}) AS {select}");
        let written = rig.continuously(&create).await.unwrap();
        assert_eq!(written.rows, rig.once(select).await.unwrap(), "{format}");
    }
}
