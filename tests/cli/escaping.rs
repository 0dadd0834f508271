//! Users' text can't steer the terminal, add lines or reorder them.

use klamm_harness::process::Process;
use serde_json::Value;

use super::{Broker, data_dir, on_terminal, setup, stderr};

const NAME: &str = "a\x1b[31m\nb\u{202e}c\u{9b}d";
const ESCAPED: &str = r"a\u{1b}[31m\nb\u{202e}c\u{9b}d";

fn is_printable(text: &str) -> bool {
    !text.contains(['\x1b', '\u{202e}', '\u{9b}']) && !text.contains("\nb")
}

#[test]
fn names_are_escaped_in_headings_tables_errors_and_json() {
    let dir = data_dir();
    let broker = Broker::start(dir.path());
    broker.stdout(&["topic", "create", "t"]);
    let reset = ["--topic", "t", "--to-earliest", "--execute"];
    broker.stdout(&[&["group", "reset", NAME], &reset[..]].concat());

    let json = broker.stdout(&["group", "list", "--output", "json"]);
    let json = String::from_utf8(json).unwrap();
    assert!(is_printable(&json), "{json:?}");
    assert_eq!(
        serde_json::from_str::<Value>(&json).unwrap()[0]["group"],
        NAME
    );
    for args in [
        &["group", "describe", NAME][..],
        &["group", "list"],
        &["group", "delete", NAME],
        &["group", "describe", NAME],
        &["topic", "create", NAME],
        &["txn", "describe", NAME],
        &["produce", "t", NAME],
        &["schema", "register", "s", NAME],
        &["consume", "t", "--from", NAME],
    ] {
        let output = broker.run(args);
        let printed = stderr(&output) + &String::from_utf8_lossy(&output.stdout);
        assert!(printed.contains(ESCAPED), "{args:?}: {printed:?}");
        assert!(is_printable(&printed), "{args:?}: {printed:?}");
    }
}

#[test]
fn records_are_escaped_on_a_terminal_and_unchanged_in_a_pipe() {
    let dir = data_dir();
    let broker = Broker::start(dir.path());
    broker.stdout(&["topic", "create", "t"]);
    let lines = ["\x1b[2Jü\t\u{202e}\n".as_bytes(), b"\xff\x07\n"].concat();
    assert!(broker.produce("t", &lines, &[]).status.success());
    assert_eq!(broker.stdout(&["consume", "t"]), lines);
    let shown = on_terminal(&broker, "consume t");
    assert_eq!(shown, "\\u{1b}[2Jü\t\\u{202e}\n\\xff\\u{7}\n");
    let json = on_terminal(&broker, "consume t --max 1 --output json");
    assert!(json.contains(r#""value":"\u001b[2Jü\t\u202e""#), "{json:?}");
}

#[test]
fn the_brokers_log_is_escaped() {
    let dir = data_dir();
    // The log names the data directory, for which the environment needs no quoting.
    let setup = setup(dir.path(), "127.0.0.1:0");
    let mut command = setup.command();
    command.env("KLAMM__NODE__DATA_DIR", dir.path().join(NAME));
    let line = Process::start(command, false).wait_for_log(" listens on ");
    assert!(line.contains(ESCAPED), "{line:?}");
}
