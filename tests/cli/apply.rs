//! `klamm apply` and `klamm export`.

mod random;

use std::fs;

use klamm_harness::http::{get, http_address, request};
use klamm_harness::security::create_user;
use tempfile::TempDir;

use super::{Broker, data_dir, setup, stderr};

const SHOP: &str = r#"
topics:
  - name: orders
    partitions: 3
    config:
      retention.ms: 30d
      cleanup.policy: [compact, delete]
      min.cleanable.dirty.ratio: 0.50
  - name: "007"
groups:
  - name: "billing: \"EU\" 城"
    config: {share.auto.offset.reset: earliest}
acls:
  - {principal: "User:shop", allow: [read, write], resource: topic, name: orders}
  - {principal: "User:shop", allow: read, resource: group, name: shop-*, host: "0:0:0:0:0:0:0:1"}
  - {principal: "User:shop", allow: read, resource: group, name: star*, literal: true}
  - {principal: "User:CN=no", allow: describe, resource: cluster}
quotas:
  - {user: shop, default-client-id: true, produce: 10MiB, request-time: 12.5}
  - {ip: "::1", connections: 5}
schemas:
  - subject: orders-value
    compatibility: full
    file: order.proto
    references: [{name: money.proto, subject: shared-money}]
  - {subject: ":.dev:cents", schema: '{"type": "fixed", "name": "Cents", "size": 8}'}
  - {subject: ":.dev:all", schema: '["null", "Cents"]', references: [{name: Cents, subject: cents}]}
  - subject: shared-money
    type: protobuf
    schema: 'syntax = "proto3"; message Money { int64 cents = 1; }'
"#;
const ORDER: &str =
    "syntax = \"proto3\";\nimport \"money.proto\";\nmessage Order { Money total = 1; }\n";

/// A broker with ACLs, and a directory for files.
struct Site {
    broker: Broker,
    files: TempDir,
    _data: TempDir,
}

/// The exit code of a command, and all that it has printed.
type Outcome = (i32, String);

impl Site {
    fn start() -> Site {
        Site::start_with("security.super_users", r#""User:ANONYMOUS""#)
    }

    fn start_with(key: &str, value: &str) -> Site {
        let data = data_dir();
        let process = setup(data.path(), "127.0.0.1:0")
            .with("listeners.native.authentication", r#""none,scram""#)
            .with("security.authorization", r#""acls""#)
            .with(key, value)
            .start();
        let address = process.address.to_string();
        let site = Site {
            broker: Broker { process, address },
            files: data_dir(),
            _data: data,
        };
        site.write("order.proto", ORDER);
        site
    }

    fn write(&self, name: &str, text: &str) {
        fs::write(self.files.path().join(name), text).unwrap();
    }

    fn run(&self, line: &str) -> Outcome {
        let mut command = self.broker.klamm(&Vec::from_iter(line.split_whitespace()));
        command.env(
            "KLAMM_REGISTRY",
            http_address(&self.broker.process).to_string(),
        );
        let output = command.current_dir(&self.files).output().unwrap();
        let printed = String::from_utf8_lossy(&output.stdout).into_owned() + &stderr(&output);
        (output.status.code().unwrap(), printed)
    }

    #[track_caller]
    fn succeed(&self, line: &str) -> String {
        let (code, printed) = self.run(line);
        assert_eq!(code, 0, "{printed}");
        printed
    }

    fn apply(&self, text: &str, options: &str) -> Outcome {
        self.write("shop.yaml", text);
        self.run(&format!("apply shop.yaml {options}"))
    }

    #[track_caller]
    fn expect(&self, text: &str, options: &str, code: i32, part: &str) {
        let (found, printed) = self.apply(text, options);
        assert!(
            found == code && printed.contains(part),
            "{text}\nexited with {found}: {printed}"
        );
    }
}

#[test]
fn a_file_is_applied_once_and_its_export_makes_a_second_cluster_equal() {
    let (site, second) = (Site::start(), Site::start());
    site.expect(
        SHOP,
        "--check",
        3,
        "+ topic orders: 3 partitions, cleanup.policy=compact,delete",
    );
    site.expect(SHOP, "--dry-run", 0, "would make 15 changes");
    site.expect(SHOP, "", 0, "made 15 changes");
    assert_eq!(
        site.apply(SHOP, "--prune"),
        (0, "nothing to change\n".into())
    );
    assert!(site.succeed("topic describe orders").contains("2592000000"));
    assert!(site.succeed("acl list group shop-1").contains("prefixed"));
    assert!(site.succeed("quota list").contains("10MiB/s"));
    assert_eq!(site.succeed("schema compatibility orders-value"), "FULL\n");

    site.succeed("user create app --produce orders");
    let exported = site.succeed("export");
    site.expect(&exported, "--check --prune", 0, "nothing to change");
    assert!(exported.contains(":.dev:all"), "{exported}");
    second.expect(&exported, "", 0, "made ");
    assert_eq!(second.succeed("export"), exported);
    assert!(!exported.to_lowercase().contains("scram"), "{exported}");

    let contract = r#"{"schema": "\"int\"", "metadata": {"properties": {"owner": "shop"}}}"#;
    let registered = request(
        http_address(&site.broker.process),
        "POST",
        "/subjects/contract/versions",
        contract,
    );
    assert_eq!(registered.unwrap().0, 200);
    assert!(matches!(site.run("export"), (1, printed) if printed.contains("subject contract")));
}

#[test]
fn an_invalid_file_changes_nothing_and_the_error_names_its_line() {
    let site = Site::start();
    site.expect(SHOP, "", 0, "made");
    let before = site.succeed("export");
    let money = r#"{subject: shared-money, type: protobuf, schema: 'syntax = "proto3"; message Money { string cents = 1; }'}"#;
    for (lines, line, cause) in [
        ("  - name: b\n    partition: 3", 4, "partition"),
        (
            "  - name: b\n    config:\n      segment.ms: 1d\n      retention.mss: 1",
            6,
            "retention.mss",
        ),
        (
            "  - name: orders\n    config:\n      retention.ms: 1 fortnight",
            5,
            "retention.ms",
        ),
        (
            "  - name: '007'\n    config:\n      compression.type: zip",
            5,
            "compression.type",
        ),
        (
            "  - name: b\n    config:\n      retention.ms:",
            5,
            "missing",
        ),
        (
            "  - name: b\n    config: {retention.ms: 1, retention.ms: 2}",
            4,
            "retention.ms",
        ),
        ("  - name: valid", 3, "already declared at shop.yaml:2"),
        ("  - name: a b", 3, "' '"),
        ("  - {name: b, replicas: 2}", 3, "broker"),
        ("  - {name: '007', replicas: 2}", 3, "1 active broker"),
        ("  - {name: orders, partitions: 2}", 3, "can't shrink"),
        ("  - {name: b, partitions: 0}", 3, "at least 1"),
        ("  - name: __transaction_state", 3, "internal"),
        ("acls:", 3, "write []"),
        ("---\nmetadata: {name: b}", 4, "kind: KafkaTopic is missing"),
        ("  - name: b\n\tpartitions: 1", 3, "tab"),
        (
            "groups:\n  - {name: g, config: {share.auto.offset.reset: first}}",
            4,
            "share.auto.offset.reset",
        ),
        (
            "acls:\n  - {principal: shop, allow: read, resource: cluster}",
            4,
            "User:alice",
        ),
        (
            "acls:\n  - {principal: 'User:a', allow: raed, resource: cluster}",
            4,
            "raed",
        ),
        (
            "acls:\n  - {principal: 'User:a', allow: all, resource: cluster, host: web}",
            4,
            "nobody",
        ),
        ("quotas:\n  - {user: '*', produce: 1MB}", 4, "default-user"),
        ("quotas:\n  - {user: a, connections: 1}", 4, "connections"),
        ("schemas:\n  - {subject: s, schema: '{'}", 4, "invalid"),
        (
            "schemas:\n  - {subject: s, file: none.avsc}",
            4,
            "none.avsc",
        ),
        (
            &format!("schemas:\n  - {money}"),
            4,
            "BACKWARD compatible with version 1",
        ),
        (
            "---\nkind: KafkaUser\nspec: {authentication: {}}",
            4,
            "KafkaUser isn't supported",
        ),
    ] {
        let text = format!("topics:\n  - name: valid\n{lines}\n");
        let (code, printed) = site.apply(&text, "--delete-records");
        let names_it = |message: &str| {
            message.starts_with(&format!("klamm: shop.yaml:{line}: ")) && message.contains(cause)
        };
        assert!(
            code == 1 && printed.lines().any(names_it),
            "{text}\n{printed}"
        );
    }
    let many = String::from_iter((0..300).map(|number| format!("{{name: a.m{number}}},")));
    site.expect(
        &format!("topics: [{{name: a.b}}, {many} {{name: a_b}}]"),
        "",
        1,
        "nothing was changed",
    );
    site.expect("# Nothing yet\n", "--prune", 1, "declares nothing");
    assert_eq!(site.succeed("export"), before);
}

#[test]
fn strimzis_topics_are_read_as_its_operator_reads_them() {
    let site = Site::start();
    site.succeed("topic create legacy --config retention.ms=forever");
    let resources = r#"
apiVersion: kafka.strimzi.io/v1
kind: KafkaTopic
metadata: {name: orders-eu, labels: {strimzi.io/cluster: shop}}
spec:
  topicName: Orders_EU
  partitions: 2
  replicas: 1
  config: {retention.ms: 6.048e+08, segment.bytes: "1073741824"}
status: {observedGeneration: 1}
---
---
kind: List
metadata: {resourceVersion: ""}
items:
  - kind: KafkaTopic
    metadata: {name: legacy, annotations: {strimzi.io/managed: "false"}}
  - kind: KafkaTopic
    metadata: {name: bare}
"#;
    let plan = "+ topic Orders_EU: 2 partitions, 1 replica, retention.ms=604800000, segment.bytes=1073741824\n+ topic bare\nmade 2 changes\n";
    assert_eq!(
        site.apply(&resources.replace('\n', "\r\n"), "--prune"),
        (0, plan.into())
    );
    let foreign = format!(
        "{resources}---\nkind: KafkaTopic\nmetadata: {{name: x, labels: {{strimzi.io/cluster: bank}}}}\n"
    );
    site.expect(&foreign, "", 1, "for the cluster bank");
}

#[test]
fn a_new_version_of_a_schema_reaches_the_schemas_that_use_it_and_an_old_file_is_drift() {
    let site = Site::start();
    site.expect(SHOP, "", 0, "made");
    let evolved = SHOP.replace("int64 cents = 1;", "int64 cents = 1; string currency = 2;");
    site.expect(
        &evolved,
        "",
        0,
        "+ schema for subject shared-money\n+ schema for subject orders-value\nmade 2",
    );
    site.expect(&evolved, "--check", 0, "nothing to change");
    let (_, latest) = get(
        http_address(&site.broker.process),
        "/subjects/orders-value/versions/2",
    );
    assert!(
        latest.contains(r#""subject":"shared-money","version":2"#),
        "{latest}"
    );
    site.expect(
        SHOP,
        "--check",
        3,
        "version 1 of shared-money, but the latest is version 2",
    );
    site.expect(SHOP, "", 1, "nothing was changed");

    let foreign = Site::start();
    let option = format!("--registry {}", http_address(&foreign.broker.process));
    site.expect(&evolved, &option, 1, "belongs to another cluster");
}

#[test]
fn a_team_applies_its_own_topics_and_a_missing_right_stops_the_plan_before_it_begins() {
    let site = Site::start();
    create_user(&mut site.broker.process.connect(), "team", "secret");
    site.write("password", "secret");
    site.succeed("acl add --user team all topic team.*");
    let as_team = "--username team --password-file password";
    site.expect("topics: [{name: team.a}]", as_team, 0, "made 1 change");
    site.expect(
        "topics: [{name: team.a, partitions: 2, replicas: 1}]",
        as_team,
        0,
        "made 1 change",
    );
    site.expect(
        "topics: [{name: team.b}, {name: zoo}]",
        as_team,
        1,
        "nothing was changed",
    );
    assert_eq!(site.succeed("topic list").matches("team.").count(), 1);
}

#[test]
fn the_settings_of_a_running_move_or_mirror_and_internal_topics_survive_pruning() {
    let site = Site::start();
    site.succeed("topic create moving --config leader.replication.throttled.replicas=0:1");
    site.succeed("topic create _klamm-sql.state");
    site.expect(
        "schemas: [{subject: s, schema: '\"int\"'}]",
        "",
        0,
        "made 1 change",
    );
    site.expect(
        "topics: [{name: moving}]",
        "--prune",
        0,
        "nothing to change",
    );
}

#[test]
fn the_first_acls_of_an_open_resource_need_the_option_and_arrive_together() {
    let site = Site::start_with("security.allow_everyone_if_no_acl_found", "true");
    let owners = "acls:\n- {principal: 'User:A', allow: all, resource: cluster}\n- {principal: 'User:ANONYMOUS', allow: all, resource: cluster}\n";
    site.expect(owners, "", 1, "this plan needs --revoke");
    site.expect(owners, "--revoke", 0, "made 2 changes");
    let with = |entry| {
        format!("{owners}- {{principal: 'User:bob', {entry}, resource: topic, name: secret*}}")
    };
    site.expect(&with("allow: write"), "", 1, "this plan needs --revoke");
    site.expect(&with("deny: read"), "--revoke", 0, "made 1 change");
    site.expect(&with("allow: write"), "", 0, "made 1 change");
    let order = "+ deny User:bob all topic secret*  (takes a right away)\n\
                 - allow User:bob write topic secret*  (takes a right away)\n- deny User:bob read topic secret*\n";
    site.expect(&with("deny: all"), "--prune --revoke", 0, order);
}
