//! Settings that are changed while the nodes run.

use std::fs;

use klamm::model::{BrokerId, ErrorCode};
use klamm::protocol::consumer_group_heartbeat;
use klamm_harness::batches::batch;
use klamm_harness::http::get;
use klamm_harness::raw_cluster::{RawCluster, Role};
use klamm_harness::requests::ACKS_ALL;
use klamm_harness::wire::Wire;
use klamm_harness::{Cluster, NODES, binary, eventually};

use crate::command_line::{fails, succeeds};

const ONE_COORDINATOR: (&str, &str) = ("KLAMM__GROUPS__OFFSETS_TOPIC_NUM_PARTITIONS", "1");

fn start(settings: &[(&str, &str)]) -> Cluster {
    Cluster::start_with(NODES.len(), |_, _, address| address.into(), settings).when_active()
}

/// The output of a command, with single spaces.
fn klamm(cluster: &Cluster, line: &str) -> String {
    let printed = succeeds(cluster, &Vec::from_iter(line.split(' ')));
    Vec::from_iter(printed.split_whitespace()).join(" ")
}

fn await_output(cluster: &Cluster, line: &str, expected: &str) {
    eventually(expected, || klamm(cluster, line).contains(expected));
}

fn produce(cluster: &Cluster, arguments: &str, lines: &str) {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, lines).unwrap();
    klamm(
        cluster,
        &format!("produce {arguments} {}", file.path().display()),
    );
}

fn connect(cluster: &mut Cluster, node: BrokerId) -> Wire {
    Wire::connect(cluster.node(node).address.parse().unwrap()).unwrap()
}

fn crash_all(cluster: &mut Cluster) {
    let ids = cluster.ids();
    ids.iter().for_each(|id| cluster.node(*id).kill());
    cluster.restart(&ids);
}

#[test]
fn a_default_retention_overrides_the_file_after_a_crash_and_reaches_sleeping_replicas() {
    let mut cluster = start(&[
        ("KLAMM__LOG__RETENTION_MS", "1"),
        ("KLAMM__LOG__RETENTION_CHECK_INTERVAL_MS", "10"),
        ("KLAMM__LOG__SLEEP_AFTER_MS", "200"),
    ]);
    klamm(&cluster, "config set log.retention.ms=30d");
    klamm(&cluster, "topic create inheriting");
    klamm(&cluster, "topic create own --config retention.ms=1d");
    produce(&cluster, "inheriting", "kept");
    produce(&cluster, "own", "kept");
    crash_all(&mut cluster);
    for node in NODES {
        connect(&mut cluster, node).await_sleeping("inheriting", 1);
    }
    assert_eq!(klamm(&cluster, "consume inheriting"), "kept");
    await_output(
        &cluster,
        "topic describe inheriting",
        "retention.ms 2592000000 cluster",
    );

    cluster
        .node(BrokerId(1))
        .wait_for_log("overrides the config's 1 ");
    let refused = fails(&cluster, &["config", "reset", "log.retention.ms"]);
    assert!(
        refused.contains("from 30 d 0 h to 1 ms may delete"),
        "{refused}"
    );
    klamm(&cluster, "config reset log.retention.ms --force");
    await_output(
        &cluster,
        "topic describe inheriting -o json",
        r#""start_offset": 1"#,
    );
    assert_eq!(klamm(&cluster, "consume own"), "kept");
}

#[test]
fn running_leaders_follow_new_defaults_and_internal_topics_keep_working() {
    let mut cluster = start(&[ONE_COORDINATOR]);
    klamm(&cluster, "topic create orders --replicas 1,2,3");
    let commit = "group reset billing --topic orders --execute --to";
    klamm(&cluster, &format!("{commit}-earliest"));
    produce(&cluster, "orders", "first");
    cluster.node(BrokerId(3)).stop();
    let mut leader = connect(&mut cluster, BrokerId(1));
    for (setting, expected) in [
        ("min.insync.replicas=3", ErrorCode::NotEnoughReplicas),
        ("min.insync.replicas=2", ErrorCode::None),
        ("message.max.bytes=10", ErrorCode::MessageTooLarge),
    ] {
        klamm(&cluster, &format!("config set {setting}"));
        eventually(setting, || {
            leader
                .produce("orders", 0, ACKS_ALL, batch(&["a"]))
                .error_code
                == expected
        });
    }
    klamm(&cluster, &format!("{commit}-latest"));
}

#[test]
fn a_compaction_waits_for_the_cleaners_limit_while_another_thread_is_added() {
    let mut cluster = Cluster::start_single(&[]);
    let limit = "log.cleaner.io.max.bytes.per.second";
    klamm(
        &cluster,
        &format!("config set {limit}=0.001 log.cleaner.backoff.ms=10ms log.cleaner.threads=3"),
    );
    klamm(
        &cluster,
        "config set --force log.cleanup.policy=compact log.roll.ms=1 log.cleaner.min.cleanable.ratio=0",
    );
    let threads = format!("/proc/{}/task", cluster.node(BrokerId(1)).id());
    eventually("a third thread runs", || {
        let mut names = fs::read_dir(&threads)
            .unwrap()
            .flatten()
            .flat_map(|it| fs::read(it.path().join("comm")));
        names.any(|name| name == b"cleaner-2\n")
    });
    klamm(&cluster, "topic create prices");
    for price in 1..=9 {
        produce(&cluster, "prices --key tea", &price.to_string());
    }
    assert_eq!(klamm(&cluster, "consume prices"), "1 2 3 4 5 6 7 8 9");
    // The compaction that waits doesn't hold up a stop.
    cluster.node(BrokerId(1)).stop();
    assert!(cluster.node(BrokerId(1)).has_stopped_cleanly());
    cluster.node(BrokerId(1)).restart();
    produce(&cluster, "prices --key tea", "10");
    klamm(
        &cluster,
        &format!("config reset {limit} log.cleaner.threads"),
    );
    eventually("it is compacted", || {
        klamm(&cluster, "consume prices") == "9 10"
    });
}

/// Joins a group, and returns the heartbeat interval. The member sends nothing else.
fn join(cluster: &Cluster, group: &str) -> i32 {
    let request = consumer_group_heartbeat::Request {
        group_id: group.into(),
        member_id: "silent".into(),
        rebalance_timeout_ms: 600_000,
        subscribed_topic_names: Some(vec!["orders".into()]),
        topic_partitions: Some(Vec::new()),
        ..Default::default()
    };
    let (raw, role) = (RawCluster::of(cluster), Role::GroupCoordinator(group));
    let joined = raw.call::<consumer_group_heartbeat::Api>(role, 1, &request, |it| it.error_code);
    assert_eq!(joined.error_code, ErrorCode::None);
    joined.heartbeat_interval_ms
}

#[test]
fn a_group_has_its_own_timeouts_also_with_a_new_coordinator() {
    let mut cluster = Cluster::start_single(&[
        ONE_COORDINATOR,
        ("KLAMM__GROUPS__MIN_SESSION_TIMEOUT_MS", "100"),
        ("KLAMM__GROUPS__CONSUMER_SESSION_TIMEOUT_MS", "1000000"),
    ]);
    let short =
        "config set consumer.session.timeout.ms=200ms consumer.heartbeat.interval.ms=50 --group";
    klamm(&cluster, &format!("{short} hasty"));
    let shown = klamm(&cluster, "config show --group hasty");
    assert!(
        shown.contains("consumer.session.timeout.ms 200 group"),
        "{shown}"
    );
    assert_eq!(
        ["patient", "restored", "hasty"].map(|it| join(&cluster, it)),
        [1000, 1000, 50]
    );
    await_output(&cluster, "group list", "hasty Empty");

    klamm(&cluster, &format!("{short} restored"));
    crash_all(&mut cluster);
    join(&cluster, "loaded");
    await_output(&cluster, "group list", "restored Empty");
    await_output(&cluster, "group list", "patient Stable");
}

#[test]
fn log_levels_change_on_one_broker_or_all_until_they_are_reset() {
    let mut cluster = start(&[]);
    klamm(&cluster, "config log-level klamm::api=Info --broker 2");
    cluster
        .node(BrokerId(2))
        .wait_for_log("changed the log levels");
    let levels = klamm(&cluster, "config log-level error");
    assert!(
        levels.contains("klamm_api ERROR 1,3 klamm_api INFO 2"),
        "{levels}"
    );
    assert!(
        !cluster
            .node(BrokerId(1))
            .log()
            .contains("changed the log levels")
    );
    let refused = fails(&cluster, &["config", "log-level", "sled=off", "loud"]);
    assert!(refused.contains("Valid log levels are"), "{refused}");
    assert_eq!(klamm(&cluster, "config log-level"), levels);
    assert!(klamm(&cluster, "config log-level --reset").contains("klamm_api WARN 1,2,3"));
}

#[test]
fn the_commands_show_where_brokers_differ_and_name_mistakes() {
    let cluster = start(&[]);
    klamm(&cluster, "config set log.segment.bytes=2MiB --broker 2");
    await_output(
        &cluster,
        "config show --changed",
        "log.segment.bytes 2097152 broker 2",
    );
    let printed = klamm(&cluster, "config set log.segment.bytes=4MiB");
    assert!(printed.contains("stays 2097152 on broker 2"), "{printed}");
    await_output(
        &cluster,
        "config show log.segment.bytes",
        "4194304 cluster 1,3",
    );
    for (command, argument, expected) in [
        ("set", "retention.ms=1d", "did you mean log.retention.ms?"),
        (
            "reset",
            "log.segmnet.bytes",
            "did you mean log.segment.bytes?",
        ),
        ("set", "log.direct_io=never", "a key of the config file"),
        ("set", "log.retention.ms=30", "add --force"),
        ("set", "log.retention.bytes=1GB", "add --force"),
        (
            "set",
            "log.retention.hours=1",
            "set log.retention.ms instead",
        ),
        ("set", "consumer.session.timeout.ms=1m", "add --group"),
        ("set", "num.partitions=3", "can't be changed at run time"),
    ] {
        let message = fails(&cluster, &["config", command, argument]);
        assert!(message.contains(expected), "{message}");
    }
}

/// Up to where the replica of orders-0 on each node is synced.
fn synced_offsets(wires: &mut [Wire]) -> Vec<i64> {
    let actors = wires.iter_mut().flat_map(|wire| wire.actors(None));
    let replicas = actors.filter(|it| it.name == "orders-0");
    let synced = |detail: &str| {
        let mut words = detail
            .split([' ', ',', '='])
            .skip_while(|it| *it != "synced");
        words.nth(1)?.parse().ok()
    };
    replicas.filter_map(|it| synced(&it.detail)).collect()
}

#[test]
fn flush_messages_and_flush_ms_sync_all_replicas_of_a_broker_that_leaves_it_to_the_os() {
    let mut cluster = start(&[
        ("KLAMM__LOG__FLUSH", "os"),
        ("KLAMM__LOG__CHECKPOINT_INTERVAL_MS", "3600000"),
        ("KLAMM__LOG__SLEEP_AFTER_MS", "3600000"),
        // So that no request sees a replica between its acknowledgement and the update of its gauges.
        ("KLAMM__ACTORS__ARBITERS", "1"),
    ]);
    klamm(
        &cluster,
        "topic create orders --replicas 1,2,3 --config flush.messages=3",
    );
    produce(&cluster, "orders", "first\n");
    let mut wires = NODES.map(|node| connect(&mut cluster, node));
    for end in 2..=31 {
        wires[0].append("orders", &["more"]);
        assert_eq!(synced_offsets(&mut wires), [end / 3 * 3; 3], "at {end}");
    }
    klamm(
        &cluster,
        "topic alter orders --default flush.messages --config flush.ms=50",
    );
    for end in 31..34 {
        eventually("all have synced", || synced_offsets(&mut wires) == [end; 3]);
        wires[0].append("orders", &["more"]);
    }
}

#[test]
fn a_grown_cluster_warns_of_single_replicas_until_topics_and_default_have_more() {
    let secret = (
        "KLAMM__CLUSTER__SECRET",
        "a secret that only tests use, no cluster",
    );
    let mut cluster = Cluster::start_single(&[secret]);
    klamm(&cluster, "topic create old --partitions 2");
    produce(&cluster, "old", "kept\n");
    fails(&cluster, &["topic", "replicate"]);
    cluster.join();
    cluster.join();
    let http = cluster.node(BrokerId(1)).http;
    let advice = |cluster: &Cluster| {
        let dir = tempfile::tempdir().unwrap();
        let mut join = binary::klamm();
        join.args([
            "cluster",
            "join",
            cluster.peer_address(BrokerId(1)),
            "--no-start",
        ]);
        let joined = join.envs([secret]).current_dir(&dir).output().unwrap();
        assert!(joined.status.success(), "{joined:?}");
        let texts = [
            String::from_utf8(joined.stderr).unwrap(),
            get(http, "/api/v1/cluster").1,
        ];
        ["klamm topic replicate", "default.replication.factor=3"]
            .map(|command| texts.iter().filter(|it| it.contains(command)).count())
    };
    assert_eq!(advice(&cluster), [2, 2]);
    await_output(&cluster, "topic replicate", "at least 3 replicas");
    assert_eq!(advice(&cluster), [0, 2]);
    fails(
        &cluster,
        &[
            "config",
            "set",
            "default.replication.factor=3",
            "--broker",
            "1",
        ],
    );
    klamm(&cluster, "config set default.replication.factor=3");
    klamm(&cluster, "topic create new");
    assert_eq!(advice(&cluster), [0, 0]);
    assert!(klamm(&cluster, "topic replicate -r 2").contains("no partition has to move"));
    let mut wire = connect(&mut cluster, BrokerId(1));
    for topic in ["old", "new"] {
        assert!(
            wire.topic(topic)
                .partitions
                .iter()
                .all(|it| it.replica_nodes.len() == 3)
        );
    }
}
