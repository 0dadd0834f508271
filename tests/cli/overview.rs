//! The commands that tell how a cluster is doing: lists with sizes and lags, `top`, and the help around them.

use std::fs;
use std::io::{Read, Write};
use std::process::{Command, Stdio};

use klamm_harness::eventually;
use serde_json::json;

use super::{Broker, data_dir, on_terminal};

#[test]
fn topics_are_listed_with_their_sizes_and_lose_records_only_on_request() {
    let dir = data_dir();
    let broker = Broker::start(dir.path());
    broker.output_of("topic create orders -c retention.ms=7d -c segment.bytes=64MiB");
    assert_eq!(
        broker.output_of("topic create orders --if-not-exists"),
        "orders already exists\n"
    );
    let described = broker.output_of("topic describe orders");
    assert!(
        described.contains("604800000") && described.contains("67108864"),
        "{described}"
    );
    broker.produce("orders", b"a\nb\nc\n", &[]);
    let records = || broker.json(&["topic", "ls", "-o", "json"])[0]["records"].clone();
    assert!(broker.json(&["topic", "ls", "-o", "json"])[0]["size_bytes"].as_u64() > Some(60));

    assert!(
        broker
            .output_of("topic delete-records orders --before 2")
            .contains("--execute")
    );
    broker.output_of("topic delete-records orders --before 1h --execute");
    let beyond = [
        "topic",
        "delete-records",
        "orders",
        "--before=1700000000000",
        "--execute",
    ];
    assert!(
        broker
            .failure(&beyond)
            .contains("partition 0 ends at offset 3")
    );
    assert_eq!(records(), 3);
    broker.output_of("topic delete-records orders --before 2 --execute");
    assert_eq!(
        (records(), broker.output_of("consume orders")),
        (json!(1), "c\n".into())
    );

    for command in [
        "topic describe",
        "topic delete",
        "topic alter -p 2",
        "consume",
    ] {
        let message = broker.failure(&Vec::from_iter(command.split(' ').chain(["odrers"])));
        assert!(
            message.ends_with("did you mean orders?\n"),
            "{command}: {message}"
        );
    }
    assert_eq!(
        broker.output_of("topic rm other --if-exists"),
        "other doesn't exist\n"
    );
}

#[test]
fn groups_are_listed_with_their_lags_and_a_last_marker_is_none() {
    let dir = data_dir();
    let broker = Broker::start(dir.path());
    broker.output_of("topic create t");
    broker.produce("t", b"a\nb\n", &["--transaction"]);
    assert_eq!(broker.output_of("consume t"), "a\nb\n");
    broker.output_of("group reset behind -t t --to-offset 0 --execute");
    broker.output_of("group reset done -t t --to-offset 2 --execute");
    let groups = broker.json(&["group", "ls", "-o", "json"]);
    assert_eq!([&groups[0]["lag"], &groups[1]["lag"]], [3, 0]);
    assert!(
        broker
            .failure(&["group", "describe", "behnd"])
            .contains("did you mean behind?")
    );
}

#[test]
fn details_are_shown_on_a_terminal_and_reach_a_script_only_on_request() {
    let dir = data_dir();
    let broker = Broker::start(dir.path());
    broker.output_of("topic create t");
    broker.produce("t", b"a\nb\n", &[]);
    broker.output_of("group reset g -t t --to-earliest --execute");
    for (command, detail) in [
        ("topic list", "RECORDS"),
        ("group list", "LAG"),
        ("group describe g", "The group has no members"),
    ] {
        let outputs = [
            on_terminal(&broker, command),
            broker.output_of(&format!("{command} --details")),
            broker.output_of(command),
        ];
        let is_shown = outputs.each_ref().map(|it| it.contains(detail));
        assert_eq!(is_shown, [true, true, false], "{outputs:?}");
    }
}

#[test]
fn live_views_fit_the_terminal() {
    let dir = data_dir();
    let broker = Broker::start(dir.path());
    let topic = "long-".repeat(30);
    broker.output_of(&format!("topic create {topic} -p 40"));
    broker.output_of(&format!("group reset g -t {topic} --to-earliest --execute"));
    eventually("top shows the traffic", || {
        broker.produce(&topic, "line\n".repeat(100).as_bytes(), &[]);
        !broker
            .output_of("top --once")
            .starts_with("1 broker: 0 records/s")
    });
    for (command, headings) in [
        ("top", &["TOPIC", "GROUP", "ACTOR", "q quits"][..]),
        ("actors --watch", &["KIND", "more"]),
    ] {
        let mut screen = String::new();
        eventually("a whole screen is shown", || {
            let shown = on_terminal(&broker, &format!("{command} & sleep 2; kill $!"));
            screen = shown
                .split("\x1b[H\x1b[2J")
                .nth(1)
                .unwrap_or_default()
                .to_owned();
            headings.iter().all(|it| screen.contains(it))
        });
        assert!(
            screen.lines().count() < 20 && screen.lines().all(|it| it.chars().count() <= 70),
            "{screen}"
        );
    }
}

#[test]
fn q_ends_top_and_restores_the_terminal() {
    let dir = data_dir();
    let broker = Broker::start(dir.path());
    let script = r#"mode=$(stty -g) && "$KLAMM" top && [ "$(stty -g)" = "$mode" ]"#;
    let mut terminal = Command::new("script");
    terminal
        .args(["--quiet", "--return", "--command", script, "/dev/null"])
        .env("KLAMM", klamm_harness::binary::path())
        .env("KLAMM_BOOTSTRAP", &broker.address);
    let mut terminal = terminal
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    terminal
        .stdout
        .as_mut()
        .unwrap()
        .read_exact(&mut [0])
        .unwrap();
    terminal.stdin.as_mut().unwrap().write_all(b"xq").unwrap();
    eventually("top ends", || terminal.try_wait().unwrap().is_some());
    assert!(terminal.wait().unwrap().success());
}

#[test]
fn each_command_has_a_manual_page() {
    let dir = data_dir();
    let written = klamm_harness::binary::klamm()
        .arg("man")
        .arg(dir.path())
        .status();
    assert!(written.unwrap().success());
    let page = fs::read_to_string(dir.path().join("klamm-topic-create.1")).unwrap();
    assert!(page.contains(r"if\-not\-exists"), "{page}");
}
