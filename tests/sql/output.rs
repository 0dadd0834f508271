//! Where statements come from, and how results are written. DuckDB reads the Parquet in `duckdb/compare.py`.

use klamm_harness::sql::assert_mentions;
use serde_json::json;

use crate::server::{Server, numbers};

#[test]
#[ignore = "needs `cargo build -p klamm-sql`"]
fn statements_come_from_a_file_or_stdin_and_end_at_the_first_error() {
    let server = Server::start();
    let script = "-- a comment; with a semicolon\nSELECT 'a;b' AS x;\nSELECT\n2 AS y";
    let expected = [json!({"x": "a;b"}), json!({"y": 2})];
    server.write_file("report.sql", script);
    assert_eq!(
        server
            .sql(&["--file", "report.sql", "--output", "json"])
            .objects(),
        expected
    );
    let arguments = [&["sql", "--output", "json"][..], &server.addresses()].concat();
    assert_eq!(server.klamm(&arguments, script).objects(), expected);

    let failed = server.sql(&["SELECT absent; SELECT 1"]);
    failed.assert_refused(&["absent"]);
    assert_eq!(failed.0.stdout, b"");
}

#[test]
#[ignore = "needs `cargo build -p klamm-sql`"]
fn control_characters_are_escaped_in_values_names_and_errors() {
    let server = Server::start();
    let text = "a\x1b[31mb\u{202e}c\u{9b}d";
    let row = json!({text: text, "nested": [text], "plain": text});
    server.fill("t", &[row.to_string()]);
    let json = server.sql(&["SELECT * FROM t", "--output", "json"]);
    assert_eq!(json.objects(), [row]);
    for shown in [
        json.stdout(),
        server.run("SELECT * FROM t"),
        server.run("DESCRIBE t"),
        server.sql(&["SELECT plain::int FROM t"]).stderr(),
    ] {
        assert_mentions(&shown, &["[31mb"]);
        assert!(!shown.contains(['\x1b', '\u{202e}', '\u{9b}']), "{shown:?}");
    }
}

#[test]
#[ignore = "needs `cargo build -p klamm-sql`"]
fn csv_has_no_formulas() {
    let server = Server::start();
    let texts = ["=1+1", "+A1", "-A1", "-", "@SUM(A1)", "a,\"b\"\nc"];
    server.fill(
        "t",
        &texts.map(|it| json!({"=name": it, "n": -1}).to_string()),
    );
    assert_eq!(
        server
            .csv(&[r#"SELECT "=name", n FROM t ORDER BY _offset"#])
            .stdout(),
        "'=name,n\n'=1+1,-1\n'+A1,-1\n'-A1,-1\n'-,-1\n'@SUM(A1),-1\n\"a,\"\"b\"\"\nc\",-1\n"
    );
}

#[test]
#[ignore = "needs `cargo build -p klamm-sql`"]
fn a_closed_pipe_is_no_error_but_a_full_disk_is() {
    let server = Server::start();
    server.fill("t", &numbers(0..100));
    let redirected = |target| {
        let line =
            format!(r#""$KLAMM" sql "SELECT repeat('x', 9000) FROM t" --output csv "$@" {target}"#);
        server
            .command("sh")
            .args(["-c", &line, "sh"])
            .args(server.addresses())
            .output()
            .unwrap()
    };
    assert_eq!(
        String::from_utf8_lossy(&redirected("| head -n 1").stderr),
        ""
    );
    assert_eq!(redirected(">/dev/full").status.code(), Some(1));
}
