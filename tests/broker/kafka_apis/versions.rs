//! ApiVersions. `versions.txt` has Kafka's answer, and is written together with `like_kafka.txt`.

use klamm::model::ErrorCode;
use klamm::protocol::api_versions::{Api, Request};
use klamm_harness::Setup;
use klamm_harness::wire::{Wire, greeting};

use super::ask;

/// A line for each API and each feature.
pub fn advertised(wire: &mut Wire) -> String {
    let answer = wire.call::<Api>(&greeting());
    let apis = answer
        .api_keys
        .iter()
        .map(|it| format!("{}: {}-{}\n", it.api_key, it.min_version, it.max_version));
    let features = answer
        .finalized_features
        .iter()
        .filter(|it| !it.name.starts_with("klamm."));
    apis.chain(features.map(|it| format!("{}: {}\n", it.name, it.max_version_level)))
        .collect()
}

fn only_in<'a>(one: &'a str, other: &str) -> Vec<&'a str> {
    one.lines()
        .filter(|line| !line.starts_with('#') && !other.lines().any(|it| it == *line))
        .collect()
}

/// docs/reference/kafka.md gives the reasons for the differences.
#[test]
fn the_apis_and_features_are_those_of_apache_kafka() {
    let broker = Setup::new().start();
    let (klamm, kafka) = (
        advertised(&mut broker.connect_kafka()),
        include_str!("versions.txt"),
    );
    assert_eq!(
        only_in(kafka, &klamm),
        [
            "24: 0-5", "83: 0-0", "84: 0-0", "85: 0-1", "86: 0-0", "87: 0-1", "93: 0-0"
        ]
    );
    assert_eq!(
        only_in(&klamm, kafka),
        ["24: 0-3", "71: 0-0", "72: 0-0", "kraft.version: 1"]
    );
}

#[test]
fn a_client_that_has_reached_another_broker_than_it_meant_is_told_to_bootstrap() {
    let broker = Setup::new().start();
    let own = broker.connect().call::<Api>(&greeting()).cluster_id;
    for (cluster, node_id, expected) in [
        (None, -1, ErrorCode::None),
        (Some(&*own), 1, ErrorCode::None),
        (Some(&*own), 2, ErrorCode::RebootstrapRequired),
        (Some("other"), 1, ErrorCode::RebootstrapRequired),
        (None, 1, ErrorCode::InvalidRequest),
    ] {
        let request = Request {
            cluster_id: cluster.map(Into::into),
            node_id,
            ..greeting()
        };
        assert_eq!(
            ask::<Api>(&mut broker.connect_kafka(), 5, &request).error_code,
            expected,
            "{request:?}"
        );
    }
}
