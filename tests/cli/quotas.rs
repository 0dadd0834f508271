//! `klamm quota`.

use serde_json::json;

use super::{Broker, data_dir, stderr};

fn words(line: &str) -> Vec<&str> {
    line.split(' ').collect()
}

#[test]
fn quotas_are_set_listed_and_removed() {
    let data = data_dir();
    let broker = Broker::start(data.path());
    let text = |line| String::from_utf8(broker.stdout(&words(line))).unwrap();
    assert_eq!(broker.json(&words("quota list --output json")), json!([]));
    assert_eq!(
        text("quota set --user alice --produce 10MiB --consume 10MB"),
        "set: produce 10MiB/s for user alice\nset: consume 10MB/s for user alice\n"
    );
    text("quota set --user alice --default-client-id --request-time 12.5%");
    text("quota set --default-user --produce 1.5KiB");
    text("quota set --client-id batch --produce unlimited --partition-changes 0.5");
    text("quota set --ip 2001:db8:0:0:0:0:0:1 --connections unlimited");
    text("quota set --default-ip --connections 100");
    let expected = "\
USER       CLIENT-ID  IP           QUOTA              LIMIT
(default)  -          -            produce            1536B/s
alice      -          -            produce            10MiB/s
alice      -          -            consume            10MB/s
alice      (default)  -            request-time       12.5%
-          batch      -            produce            unlimited
-          batch      -            partition-changes  0.5/s
-          -          (default)    connections        100/s
-          -          2001:db8::1  connections        unlimited
";
    assert_eq!(text("quota list"), expected);
    let of_alice = json!([
        {"entity": {"user": "alice"}, "quotas": {"producer_byte_rate": 10_485_760, "consumer_byte_rate": 10_000_000}},
        {"entity": {"user": "alice", "client-id": null}, "quotas": {"request_percentage": 12.5}},
    ]);
    let listed = broker.json(&words("quota list --user alice --output json"));
    assert_eq!(listed, of_alice);

    assert_eq!(
        text("quota remove --user alice --consume"),
        "removed: consume 10MB/s for user alice\n"
    );
    let again = broker.failure(&words("quota remove --user alice --consume"));
    assert!(again.contains("no such quota is set for user alice"));
    assert_eq!(text("quota remove --client-id batch").lines().count(), 2);
    text("quota remove --user alice");
    text("quota remove --ip 2001:db8::1");
    let left = json!([
        {"entity": {"user": null}, "quotas": {"producer_byte_rate": 1536}},
        of_alice[1],
        {"entity": {"ip": null}, "quotas": {"connection_creation_rate": 100}},
    ]);
    assert_eq!(broker.json(&words("quota list --output json")), left);

    for (line, reason) in [
        ("set --produce 1MB", "specify who"),
        ("remove", "specify who"),
        ("set --user a", "specify what"),
        ("set --user a --default-user --produce 1", "cannot be used"),
        ("set --user a --default-ip --connections 1", "can't include"),
        ("set --user a --connections 1", "only an address"),
        ("set --default-ip --produce 1MB", "only users"),
        ("set --default-ip --connections 1.5", "whole number"),
        ("set --ip localhost --connections 1", "not an IP address"),
        ("set --user a --produce 10M", "the unit must be"),
        ("set --user a --produce 0", "above 0"),
        ("set --user * --produce 1", "--default-user"),
        ("set --user User:a --produce 1", "leave out"),
        ("set --client-id= --produce 1", "Empty client-id"),
    ] {
        let output = broker.run(&words(&format!("quota {line}")));
        assert_eq!(output.status.code(), Some(2), "{line}");
        assert!(stderr(&output).contains(reason), "{line}: {output:?}");
    }
}
