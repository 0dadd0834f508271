//! Keys and values that are refused, and some that once were.

use super::parse;

#[test]
fn an_unknown_key_is_refused_with_its_path_and_its_neighbours() {
    for (text, environment, expected) in [
        (
            "[log]\nflsh = \"os\"",
            None,
            "log.flsh doesn't exist; [log] has checkpoint_interval_ms",
        ),
        (
            "nodes = 1",
            None,
            "nodes doesn't exist; the config has actors",
        ),
        (
            "[listeners.natve]\nbind = \"x\"",
            None,
            "listeners.natve doesn't exist; [listeners] has http, kafka, native",
        ),
        (
            "",
            Some(("KLAMM__LOG__FLSH", "os")),
            "log.flsh doesn't exist",
        ),
        (
            "",
            Some(("KLAMM__LOG__FLUSH__NOW", "os")),
            "log.flush is a value, not a section",
        ),
        (
            "",
            Some(("KLAMM__LOG", "os")),
            "log is a section, not a value",
        ),
    ] {
        let environment: Vec<_> = environment.into_iter().collect();
        let error = parse(text, &environment).unwrap_err().to_string();
        assert!(error.contains(expected), "{text:?}: {error}");
    }
}

/// A config's text, the key that is refused, and part of the reason.
pub type Case = (&'static str, &'static str, &'static str);

/// Parses each text. The error must name the key and contain the reason.
pub fn assert_refused(cases: &[Case]) {
    for (text, key, reason) in cases {
        let error = parse(text, &[]).unwrap_err().to_string();
        assert!(
            error.contains(&format!("config key {key} ")),
            "{text:?}: {error}"
        );
        assert!(error.contains(reason), "{text:?}: {error}");
        assert!(!error.contains('\n'), "{error}");
    }
}

#[test]
fn invalid_values_of_the_node_and_its_actors_are_refused() {
    assert_refused(&[
        ("[node]\nid = -1", "node.id", "negative"),
        ("[node]\nid = 1.5", "node.id", "whole number"),
        ("[node]\nid = true", "node.id", "whole number"),
        ("[node]\nid = '1_000'", "node.id", "without underscores"),
        ("[log]\ndirect_io = false", "log.direct_io", "never"),
        ("[node]\nid = 3000000000", "node.id", "32 bit"),
        ("[node]\ndata_dir = \"\"", "node.data_dir", "empty"),
        ("[node]\nrack = 1", "node.rack", "string"),
        (
            "[actors]\npartition_mailbox_capacity = 16",
            "actors.partition_mailbox_capacity",
            "at least 256",
        ),
        (
            "[shutdown]\ndrain_timeout_ms = -1",
            "shutdown.drain_timeout_ms",
            "negative",
        ),
    ]);
}

const LISTENER_ADDRESSES: &[Case] = &[
    (
        "[listeners.native]\nbind = \"7070\"",
        "listeners.native.bind",
        "address",
    ),
    (
        "[listeners.native]\nbind = \"0.0.0.0:7070\"",
        "listeners.native.advertised",
        "0.0.0.0",
    ),
    (
        "[listeners.native]\nadvertised = \"host\"",
        "listeners.native.advertised",
        "host:port",
    ),
    (
        "[listeners.native]\nadvertised = \"a:0\"",
        "listeners.native.advertised",
        "65535",
    ),
    (
        "[listeners.native]\nadvertised = \"a b:1\"",
        "listeners.native.advertised",
        "host:port",
    ),
    (
        "[listeners.kafka]\nadvertised = \"0.0.0.0:9092\"",
        "listeners.kafka.advertised",
        "such as broker1.example.com:9092",
    ),
    (
        "[listeners.native]\nadvertised = \"[::]:7070\"",
        "listeners.native.advertised",
        "can't be [::]:7070",
    ),
];

const LISTENER_LIMITS_AND_REACHABILITY: &[Case] = &[
    (
        "[listeners.native]\nconnections_max = 0",
        "listeners.native.connections_max",
        "at least 1",
    ),
    (
        "[listeners.native]\nframe_bytes_max = 1000",
        "listeners.native.frame_bytes_max",
        "message_max_bytes",
    ),
    (
        "[listeners.native]\nin_flight_bytes_max = 1000",
        "listeners.native.in_flight_bytes_max",
        "message_max_bytes",
    ),
    (
        "[listeners.native]\nin_flight_bytes_max = 4294967296",
        "listeners.native.in_flight_bytes_max",
        "at most",
    ),
    (
        "[listeners]\nnative.enabled = false\nkafka.enabled = false",
        "listeners.native.enabled",
        "nobody could reach",
    ),
    (
        "[listeners.kafka]\nbind = \"[::]:9092\"",
        "listeners.kafka.advertised",
        "where clients reach",
    ),
    (
        "[listeners]\nqueued_max_request_bytes = 16777215",
        "listeners.queued_max_request_bytes",
        "in_flight_bytes_max (16777216)",
    ),
    (
        "[listeners]\nqueued_max_request_bytes = 2199023255552",
        "listeners.queued_max_request_bytes",
        "at most",
    ),
    (
        "[listeners.native]\nidle_timeout_ms = 0",
        "listeners.native.idle_timeout_ms",
        "at least 1",
    ),
];

const PEER_LISTENER: &[Case] = &[
    (
        "[listeners.peer]\nadvertised = \"nowhere\"\n[cluster]\nnodes = \"1@a:1\"\nsecret = \"0123456789abcdef0123456789abcdef\"",
        "listeners.peer.advertised",
        "host:port",
    ),
    (
        "[listeners.peer]\nframe_bytes_max = 1000\n[cluster]\nnodes = \"1@a:1\"\nsecret = \"0123456789abcdef0123456789abcdef\"",
        "listeners.peer.frame_bytes_max",
        "message_max_bytes",
    ),
    (
        "[listeners.peer]\nin_flight_bytes_max = 1000\n[cluster]\nnodes = \"1@a:1\"\nsecret = \"0123456789abcdef0123456789abcdef\"",
        "listeners.peer.in_flight_bytes_max",
        "message_max_bytes",
    ),
];

#[test]
fn invalid_values_of_listeners_are_refused() {
    assert_refused(LISTENER_ADDRESSES);
    assert_refused(LISTENER_LIMITS_AND_REACHABILITY);
    assert_refused(PEER_LISTENER);
}

#[test]
fn invalid_values_of_logs_and_topics_are_refused() {
    assert_refused(&[
        (
            "[log]\nflush = \"sometimes\"",
            "log.flush",
            "must be synced or os, but is \"sometimes\"",
        ),
        ("[log]\nsegment_bytes = 1", "log.segment_bytes", "at least"),
        (
            "[log]\nsegment_bytes = 2147483648",
            "log.segment_bytes",
            "at most",
        ),
        ("[log]\nretention_ms = 0", "log.retention_ms", "-1"),
        ("[log]\nretention_bytes = -2", "log.retention_bytes", "-1"),
        (
            "[log]\nmessage_max_bytes = 1",
            "log.message_max_bytes",
            "at least",
        ),
        (
            "[log]\nmessage_timestamp_type = \"createtime\"",
            "log.message_timestamp_type",
            "must be CreateTime or LogAppendTime, but is \"createtime\"",
        ),
        ("[log]\nsync_threads = 0", "log.sync_threads", "at least 1"),
        (
            "[log]\ncleaner_threads = 0",
            "log.cleaner_threads",
            "at least 1",
        ),
        (
            "[log]\ncleaner_dedupe_buffer_bytes = 1000",
            "log.cleaner_dedupe_buffer_bytes",
            "at least 1048576",
        ),
        (
            "[log]\ncleaner_backoff_ms = 0",
            "log.cleaner_backoff_ms",
            "at least 1",
        ),
        (
            "[topics]\nnum_partitions = 0",
            "topics.num_partitions",
            "at least 1",
        ),
        (
            "[topics]\nnum_partitions = 4001\npartitions_max = 4000",
            "topics.num_partitions",
            "partitions_max",
        ),
        (
            "[topics]\nauto_create_topics_enable = 1",
            "topics.auto_create_topics_enable",
            "true or false",
        ),
    ]);
}

#[test]
fn invalid_values_of_groups_are_refused() {
    assert_refused(&[
        (
            "[groups]\nconsumer_assignors = \"uniform,sticky\"",
            "groups.consumer_assignors",
            "must name uniform or range",
        ),
        (
            "[groups]\nconsumer_assignors = \"range, range\"",
            "groups.consumer_assignors",
            "twice",
        ),
        (
            "[groups]\nconsumer_session_timeout_ms = 1000",
            "groups.consumer_session_timeout_ms",
            "above groups.consumer_heartbeat_interval_ms",
        ),
        (
            "[groups]\nconsumer_migration_policy = \"sideways\"",
            "groups.consumer_migration_policy",
            "must be bidirectional or upgrade or downgrade or disabled, but is \"sideways\"",
        ),
    ]);
}

const METADATA_TIMEOUTS: &[Case] = &[
    (
        "[metadata]\nheartbeat_ms = 1",
        "metadata.heartbeat_ms",
        "at least",
    ),
    (
        "[metadata]\nelection_timeout_min_ms = 150",
        "metadata.election_timeout_min_ms",
        "heartbeat",
    ),
    (
        "[metadata]\nelection_timeout_max_ms = 300",
        "metadata.election_timeout_max_ms",
        "election_timeout_min_ms",
    ),
];

const NODES_AND_VOTERS: &[Case] = &[
    (
        "[cluster]\nnodes = \"1@127.0.0.1\"",
        "cluster.nodes",
        "isn't id@host:port",
    ),
    (
        "[cluster]\nnodes = [\"1@127.0.0.1:7171\"]",
        "cluster.nodes",
        "string",
    ),
    (
        "[cluster]\nnodes = \"-1@a:1\"",
        "cluster.nodes",
        "isn't id@host:port",
    ),
    (
        "[cluster]\nnodes = \"1@a:1,1@b:1\"",
        "cluster.nodes",
        "node 1 twice",
    ),
    (
        "[cluster]\nnodes = \"1@a:1,2@a:1\"",
        "cluster.nodes",
        "the address a:1",
    ),
    (
        "[cluster]\nnodes = \"2@a:1,3@a:2\"",
        "cluster.nodes",
        "this node, 1",
    ),
    (
        "[cluster]\nnodes = \"1@a:1,2@a:2\"\nvoters = \"1,2\"",
        "cluster.voters",
        "1, 3 or 5 of the 2 nodes",
    ),
    (
        "[cluster]\nnodes = \"1@a:1,2@a:2\"\nvoters = \"1,x\"",
        "cluster.voters",
        "isn't a valid node id",
    ),
    (
        "[cluster]\nnodes = \"1@a:1,2@a:2\"\nvoters = \"3\"",
        "cluster.voters",
        "node 3, which isn't in cluster.nodes",
    ),
    (
        "[cluster]\nnodes = \"1@a:1,2@a:2\"\nvoters = \"1,1,2\"",
        "cluster.voters",
        "node 1 twice",
    ),
    (
        "[cluster]\nvoters = \"1\"",
        "cluster.voters",
        "without cluster.nodes",
    ),
];

const CLUSTER_SECRETS: &[Case] = &[
    (
        "[cluster]\nnodes = \"1@a:1\"",
        "cluster.secret",
        "must be set with cluster.nodes",
    ),
    (
        "[cluster]\nnodes = \"1@a:1\"\nsecret = \"much too short\"",
        "cluster.secret",
        "32 to 4096 bytes, but has 14",
    ),
    (
        "[cluster]\nnodes = \"1@a:1\"\nsecret_file = \"x\"\nsecret = \"0123456789abcdef0123456789abcdef\"",
        "cluster.secret_file",
        "together with cluster.secret",
    ),
];

const BROKER_SESSIONS: &[Case] = &[
    (
        "[cluster]\nbroker_session_timeout_ms = 150",
        "cluster.broker_session_timeout_ms",
        "at least 2 times",
    ),
    (
        "[cluster]\nbroker_heartbeat_interval_ms = 1",
        "cluster.broker_heartbeat_interval_ms",
        "at least",
    ),
];

#[test]
fn invalid_values_of_the_cluster_and_its_metadata_are_refused() {
    assert_refused(METADATA_TIMEOUTS);
    assert_refused(NODES_AND_VOTERS);
    assert_refused(CLUSTER_SECRETS);
    assert_refused(BROKER_SESSIONS);
}

#[test]
fn limits_from_before_requests_grew_are_still_valid() {
    let text = "[listeners]\nqueued_max_request_bytes = 33554432\n[listeners.native]\n\
                in_flight_bytes_max = 16777216\ngreeting_timeout_ms = 10000\n[listeners.peer]\n\
                in_flight_bytes_max = 33554432";
    parse(
        text,
        &[("KLAMM__LISTENERS__KAFKA__GREETING_TIMEOUT_MS", "5000")],
    )
    .unwrap();
}
