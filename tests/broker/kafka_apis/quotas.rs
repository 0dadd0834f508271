//! AlterClientQuotas and DescribeClientQuotas, on brokers without security.
//!
//! An entity is written `user=a client-id`, where a type without a name is the default. Changes are written
//! `key=1 other`, where a key without a value is removed. A filter is written like an entity, with `user=*` for any.

use std::net::TcpStream;
use std::process::{Command, Stdio};

use klamm::model::{ErrorCode, QUOTA_NAME_BYTES_MAX};
use klamm::protocol::alter_client_quotas::{self as alter, EntityData, EntryData, OpData};
use klamm::protocol::describe_client_quotas::{
    self as describe, ComponentData, MATCH_DEFAULT, MATCH_EXACT, MATCH_SPECIFIED,
};
use klamm_harness::node::free_address;
use klamm_harness::process::Process;
use klamm_harness::wire::Wire;
use klamm_harness::{Cluster, ENCODINGS, NODES, Setup, eventually};

use super::ask;

const OK: ErrorCode = ErrorCode::None;
const INVALID: ErrorCode = ErrorCode::InvalidRequest;

fn pairs(text: &str) -> impl Iterator<Item = (String, Option<&str>)> {
    text.split_whitespace()
        .map(|word| match word.split_once('=') {
            Some((key, value)) => (key.into(), Some(value)),
            None => (word.into(), None),
        })
}

fn request(entries: &[(&str, &str)], validate_only: bool) -> alter::Request {
    let entry = |(entity, ops): &(&str, &str)| {
        let entity = pairs(entity).map(|(entity_type, name)| EntityData {
            entity_type,
            entity_name: name.map(Into::into),
        });
        let ops = pairs(ops).map(|(key, value)| OpData {
            key,
            value: value.map_or(f64::NAN, |value| value.parse().unwrap()),
            remove: value.is_none(),
        });
        EntryData {
            entity: entity.collect(),
            ops: ops.collect(),
        }
    };
    alter::Request {
        entries: entries.iter().map(entry).collect(),
        validate_only,
    }
}

fn alter(wire: &mut Wire, entries: &[(&str, &str)], validate_only: bool) -> Vec<ErrorCode> {
    let response = wire.call::<alter::Api>(&request(entries, validate_only));
    response.entries.iter().map(|it| it.error_code).collect()
}

fn filter(text: &str, strict: bool) -> describe::Request {
    let components = pairs(text).map(|(entity_type, name)| ComponentData {
        entity_type,
        match_type: match name {
            None => MATCH_DEFAULT,
            Some("*") => MATCH_SPECIFIED,
            Some(_) => MATCH_EXACT,
        },
        match_name: name.filter(|name| *name != "*").map(Into::into),
    });
    describe::Request {
        components: components.collect(),
        strict,
    }
}

/// Each entity with its quotas, all sorted.
fn listed(wire: &mut Wire, text: &str, strict: bool) -> Vec<(String, String)> {
    fn sorted<T: Ord>(items: impl Iterator<Item = T>) -> Vec<T> {
        let mut items = Vec::from_iter(items);
        items.sort();
        items
    }
    let response = wire.call::<describe::Api>(&filter(text, strict));
    assert_eq!(response.error_code, OK, "{text}");
    sorted(response.entries.unwrap().iter().map(|entry| {
        let parts = entry.entity.iter().map(|it| match &it.entity_name {
            Some(name) => format!("{}={name}", it.entity_type),
            None => it.entity_type.clone(),
        });
        let values = (entry.values.iter()).map(|it| format!("{}={}", it.key, it.value));
        (sorted(parts).join(" "), sorted(values).join(" "))
    }))
}

fn quotas_of(wire: &mut Wire, entity: &str) -> String {
    let found = listed(wire, entity, true).pop();
    found.map(|(_, quotas)| quotas).unwrap_or_default()
}

fn check_validation(wire: &mut Wire) {
    let cases = [
        ("user=v", "producer_byte_rate=1 request_percentage=0.5", OK),
        ("user client-id", "controller_mutation_rate=1e300", OK),
        ("user=v", "consumer_byte_rate=9223372036854775807", OK),
        ("user=v", "consumer_byte_rate=1000.0000001", OK),
        ("user=v", "", OK),
        ("user=v", "unknown connection_creation_rate", OK),
        ("user=v user=w", "producer_byte_rate=1", OK),
        ("ip=::1", "connection_creation_rate=2147483647", OK),
        ("user=v", "producer_byte_rate=0", INVALID),
        ("user=v", "request_percentage=-1", INVALID),
        ("user=v", "producer_byte_rate=1000.5", INVALID),
        ("user=v", "producer_byte_rate=1e19", INVALID),
        ("user=v", "producer_byte_rate=inf", INVALID),
        ("user=v", "unknown=1", INVALID),
        ("user=v", "producer_byte_rate=1 producer_byte_rate", INVALID),
        ("user=v", "connection_creation_rate=1", INVALID),
        ("ip", "producer_byte_rate=1", INVALID),
        ("ip", "connection_creation_rate=1.5", INVALID),
        ("ip", "connection_creation_rate=2147483648", INVALID),
        ("ip=::1 user=v", "connection_creation_rate=1", INVALID),
        ("ip=[no-address]", "connection_creation_rate=1", INVALID),
        ("user=", "producer_byte_rate", INVALID),
        ("topic=t", "producer_byte_rate", INVALID),
        ("", "producer_byte_rate", INVALID),
    ];
    let answered =
        cases.map(|(entity, ops, _)| (entity, ops, alter(wire, &[(entity, ops)], true)[0]));
    assert_eq!(answered, cases);
    let twice = [("user=v client-id=c", ""), ("client-id=c user=v", "")];
    assert_eq!(alter(wire, &twice, true), [INVALID]);
}

fn check_invalid_filters(wire: &mut Wire) {
    let user = |match_type, name: Option<&str>| describe::Request {
        components: vec![ComponentData {
            entity_type: "user".into(),
            match_type,
            match_name: name.map(Into::into),
        }],
        strict: false,
    };
    for (request, code) in [
        (user(MATCH_EXACT, None), INVALID),
        (user(MATCH_DEFAULT, Some("u")), INVALID),
        (user(MATCH_SPECIFIED, Some("u")), INVALID),
        (user(7, None), INVALID),
        (filter("=a", false), INVALID),
        (filter("user user=*", false), INVALID),
        (filter("ip user", false), INVALID),
        (filter("topic", false), ErrorCode::UnsupportedVersion),
    ] {
        let response = wire.call::<describe::Api>(&request);
        let answer = (response.error_code, response.entries);
        assert_eq!(answer, (code, None), "{request:?}");
    }
}

/// Sorted.
const QUOTAS: [(&str, &str); 8] = [
    ("client-id", "request_percentage=12.5"),
    ("client-id user=a", "consumer_byte_rate=1"),
    ("client-id=c", "controller_mutation_rate=0.001"),
    ("client-id=c user=a", "consumer_byte_rate=2"),
    ("ip", "connection_creation_rate=3"),
    ("ip=10.0.0.1", "connection_creation_rate=4"),
    ("user", "producer_byte_rate=9223372036854776000"),
    ("user=a", "consumer_byte_rate=5 producer_byte_rate=6"),
];

/// Starts and ends without quotas. Apache Kafka shows a change a moment after its answer.
fn check_filters(wire: &mut Wire) {
    let all = QUOTAS.map(|(entity, quotas)| (entity.to_owned(), quotas.to_owned()));
    assert_eq!(alter(wire, &QUOTAS, false), [OK; 8]);
    eventually("all are set", || listed(wire, "", false) == all);
    let cases: [(&str, &[usize], &[usize]); 10] = [
        // The filter, and the positions of what it selects without and with `strict`.
        ("", &[0, 1, 2, 3, 4, 5, 6, 7], &[]),
        ("user=a", &[1, 3, 7], &[7]),
        ("user", &[6], &[6]),
        ("user=*", &[1, 3, 6, 7], &[6, 7]),
        ("client-id", &[0, 1], &[0]),
        ("user=* client-id=c", &[3], &[3]),
        ("client-id=* user=*", &[1, 3], &[1, 3]),
        ("ip=*", &[4, 5], &[4, 5]),
        ("ip=10.0.0.1", &[5], &[5]),
        ("ip=[no-address]", &[], &[]),
    ];
    for (text, loosely, strictly) in cases {
        for (strict, positions) in [(false, loosely), (true, strictly)] {
            let expected = Vec::from_iter(positions.iter().map(|it| all[*it].clone()));
            assert_eq!(listed(wire, text, strict), expected, "{text} {strict}");
        }
    }
    let half_valid = "consumer_byte_rate=7 producer_byte_rate=-1";
    assert_eq!(alter(wire, &[("user=a", half_valid)], false), [INVALID]);
    assert_eq!(
        alter(wire, &[("user=a", "producer_byte_rate")], false),
        [OK]
    );
    eventually("one is left", || {
        quotas_of(wire, "user=a") == "consumer_byte_rate=5"
    });

    let keys = "producer_byte_rate consumer_byte_rate request_percentage controller_mutation_rate connection_creation_rate";
    let removals = QUOTAS.map(|(entity, _)| (entity, keys));
    assert_eq!(alter(wire, &removals, false), [OK; 8]);
    eventually("all are removed", || listed(wire, "", false).is_empty());
}

fn check_what_kafka_does(wire: &mut Wire) {
    check_validation(wire);
    check_invalid_filters(wire);
    check_filters(wire);
}

#[test]
fn quotas_are_validated_set_and_filtered_as_in_kafka_on_both_listeners() {
    let broker = Setup::new().start();
    for encoding in ENCODINGS {
        check_what_kafka_does(&mut broker.connect_as(encoding));
    }
    let mut wire = broker.connect_kafka();
    let request = request(&QUOTAS[..2], false);
    for version in 0..=1 {
        let results = ask::<alter::Api>(&mut wire, version, &request).entries;
        let entities = results.iter().map(|it| &it.entity);
        assert!(entities.eq(request.entries.iter().map(|it| &it.entity)));
        let entries = ask::<describe::Api>(&mut wire, version, &filter("client-id", true)).entries;
        assert_eq!(entries.unwrap()[0].values[0].value, 12.5);
    }
}

#[test]
#[ignore = "starts Apache Kafka, and needs Java"]
fn apache_kafka_passes_the_same_checks() {
    const START: &str = r#"set -e; . tests/kafka/apache.sh; bring_kafka; format_kafka "$1" 1 "1@$2" "$3" 1
        exec java -Xmx512M -cp "$kafka_lib/*" kafka.Kafka "$1/server.properties""#;
    let dir = tempfile::tempdir().unwrap();
    let [controller, address] = [(); 2].map(|()| free_address());
    let mut command = Command::new("bash");
    command.args(["-c", START, "kafka"]).arg(dir.path());
    command.args([&controller, &address]).stdout(Stdio::null());
    command.current_dir(env!("CARGO_MANIFEST_DIR"));
    let mut kafka = Process::start(command, true);
    eventually("Kafka listens", || {
        assert!(kafka.is_running(), "Kafka has ended");
        TcpStream::connect(&address).is_ok()
    });
    check_what_kafka_does(&mut Wire::kafka(address.parse().unwrap()).unwrap());
}

#[test]
fn unlike_in_kafka_values_are_thousandths_and_addresses_are_parsed() {
    let setup = Setup::new();
    let broker = setup.start();
    let wire = &mut broker.connect_kafka();
    let long = format!("user={}", "u".repeat(QUOTA_NAME_BYTES_MAX + 1));
    let refused = [
        ("user=a", "producer_byte_rate=NaN"),
        ("user=b", "request_percentage=NaN"),
        ("ip=localhost", "connection_creation_rate=1"),
        (&long, "producer_byte_rate=1"),
        ("user=twice", "producer_byte_rate=1"),
        ("user=twice", "producer_byte_rate=2"),
    ];
    assert_eq!(alter(wire, &refused, false), [INVALID; 5]);
    assert_eq!(listed(wire, "", false), []);

    let set = [
        (
            "user=a",
            "request_percentage=0.12345 producer_byte_rate=1e18",
        ),
        ("ip=2001:db8:0:0:0:0:0:1", "connection_creation_rate=1"),
    ];
    assert_eq!(alter(wire, &set, false), [OK; 2]);
    broker.kill();
    let broker = setup.start();
    let wire = &mut broker.connect();
    let rounded = "producer_byte_rate=9223372036854776000 request_percentage=0.123";
    assert_eq!(quotas_of(wire, "user=a"), rounded);
    assert_eq!(
        listed(wire, "ip=2001:DB8::0:1", true)[0].0,
        "ip=2001:db8::1"
    );
}

#[test]
fn each_node_has_the_quota_that_it_has_set_once_all_nodes_support_quotas() {
    let knows = |version| [("KLAMM_METADATA_VERSION_MAX", version)];
    let mut cluster = Cluster::start_with(NODES.len(), |_, _, address| address.into(), &knows("9"));
    let connect = |cluster: &mut Cluster, id| {
        Wire::connect(cluster.node(id).address.parse().unwrap()).unwrap()
    };
    let early = connect(&mut cluster, NODES[0]).call::<alter::Api>(&request(&QUOTAS[..1], false));
    assert_eq!(early.entries[0].error_code, ErrorCode::UnsupportedVersion);
    let message = early.entries[0].error_message.as_deref().unwrap();
    assert!(
        message.contains("broker 1 supports only versions up to 9"),
        "{message}"
    );

    for id in NODES {
        cluster.node(id).stop();
        cluster.node(id).configure(&knows("10"));
        cluster.restart(&[id]);
    }
    for id in NODES {
        let wire = &mut connect(&mut cluster, id);
        let (entity, quota) = (format!("ip=10.0.0.{id}"), "connection_creation_rate=1");
        eventually("the quota is set", || {
            alter(wire, &[(&entity, quota)], false) == [OK]
        });
        if quotas_of(wire, &entity) != quota {
            // A node waits only two seconds for its own change.
            cluster
                .node(id)
                .wait_for_log("this node didn't receive the change within");
            eventually("the quota arrives", || quotas_of(wire, &entity) == quota);
        }
    }
}
