//! Client metrics (KIP-714) by single requests. `tests/kafka/tools-client-metrics.sh` has real clients.

use klamm::model::ErrorCode;
use klamm::protocol::list_config_resources::RESOURCE_CLIENT_METRICS;
use klamm::protocol::{Opaque, get_telemetry_subscriptions, push_telemetry};
use klamm_harness::Setup;
use klamm_harness::http::{get, http_address};
use klamm_harness::wire::Wire;

use crate::configs::alter;

fn set(wire: &mut Wire, subscription: &str, name: &str, value: &str) -> ErrorCode {
    alter(
        wire,
        (RESOURCE_CLIENT_METRICS, subscription),
        name,
        Some(value),
    )
    .0
}

fn subscription(wire: &mut Wire) -> get_telemetry_subscriptions::Response {
    wire.call::<get_telemetry_subscriptions::Api>(&Default::default())
}

fn push(
    wire: &mut Wire,
    to: &get_telemetry_subscriptions::Response,
    metrics: Vec<u8>,
) -> ErrorCode {
    let request = push_telemetry::Request {
        client_instance_id: to.client_instance_id,
        subscription_id: to.subscription_id,
        metrics: Opaque(metrics.into()),
        ..Default::default()
    };
    wire.call::<push_telemetry::Api>(&request).error_code
}

/// A field of Protobuf with fewer than 128 bytes.
fn field(tag: u8, content: impl AsRef<[u8]>) -> Vec<u8> {
    [
        &[tag << 3 | 2, content.as_ref().len() as u8],
        content.as_ref(),
    ]
    .concat()
}

fn gauge(name: &str, (label, text): (&str, &str), value: f64) -> Vec<u8> {
    let attribute = [field(1, label), field(2, field(1, text))].concat();
    let point = [
        &[4 << 3 | 1][..],
        &value.to_le_bytes(),
        &field(7, attribute),
    ]
    .concat();
    field(
        1,
        field(
            2,
            field(2, [field(1, name), field(5, field(1, point))].concat()),
        ),
    )
}

#[test]
fn a_client_gets_the_subscriptions_that_match_it_also_after_a_restart() {
    let setup = Setup::new();
    let broker = setup.start();
    let mut wire = broker.connect_kafka();
    let before = subscription(&mut wire);
    for (subscription, name, value) in [
        ("all", "metrics", "a., b."),
        ("own", "metrics", "c."),
        ("own", "match", "client_source_address=127.*"),
        ("own", "interval.ms", "500"),
        ("other", "metrics", "*"),
        ("other", "match", "client_id=other"),
    ] {
        assert_eq!(set(&mut wire, subscription, name, value), ErrorCode::None);
    }
    assert_eq!(
        set(&mut wire, "all", "metrics", "a.*"),
        ErrorCode::InvalidConfig
    );
    for pattern in [
        "client_id=(",
        "colour=red",
        "client_id",
        "client_id=a,client_id=b",
    ] {
        assert_eq!(
            set(&mut wire, "all", "match", pattern),
            ErrorCode::InvalidConfig
        );
    }
    assert_eq!(
        push(&mut wire, &before, Vec::new()),
        ErrorCode::UnknownSubscriptionId
    );

    drop(broker);
    let broker = setup.start();
    let after = subscription(&mut broker.connect_kafka());
    assert_eq!(after.requested_metrics, ["a.", "b.", "c."]);
    assert_eq!(after.push_interval_ms, 500);
}

#[test]
fn only_valid_and_requested_values_are_exported_and_only_so_many() {
    let broker = Setup::new().start();
    let mut wire = broker.connect_kafka();
    set(&mut wire, "all", "metrics", "a");
    let to = subscription(&mut wire);
    let exported = |prefix| {
        Vec::from_iter(
            get(http_address(&broker), "/metrics")
                .1
                .lines()
                .filter(|it| it.starts_with(prefix))
                .map(str::to_owned),
        )
    };

    let metrics = [
        gauge("a.x\n", ("t-1", "\"\n"), 1.5),
        gauge("a.y", ("principal", "User:admin"), 1.0),
        gauge("a-y", ("", ""), 2.0),
        gauge("a.z", ("", ""), f64::NAN),
        gauge("b", ("", ""), 1.0),
    ];
    assert_eq!(push(&mut wire, &to, metrics.concat()), ErrorCode::None);
    assert_eq!(
        push(&mut broker.connect_kafka(), &to, vec![0xff]),
        ErrorCode::InvalidRecord
    );
    assert_eq!(
        push(&mut wire, &to, vec![0; (1 << 20) + 1]),
        ErrorCode::TelemetryTooLarge
    );
    assert_eq!(
        push(&mut wire, &to, Vec::new()),
        ErrorCode::ThrottlingQuotaExceeded
    );
    let [x, y]: [String; 2] = exported("kafka_client_").try_into().unwrap();
    assert!(
        x.starts_with("kafka_client_a_x_{") && x.ends_with(r#",t_1="\"\n"} 1.5"#),
        "{x}"
    );
    assert!(y.ends_with(r#",principal="User:ANONYMOUS"} 2"#), "{y}");

    let many = (0..20_000).flat_map(|number| gauge("a", ("n", &number.to_string()), 1.0));
    assert_eq!(
        push(&mut broker.connect_kafka(), &to, many.collect()),
        ErrorCode::None
    );
    assert_eq!(exported("kafka_client_").len(), 2_000);
    assert_eq!(
        exported("klamm_client_metrics"),
        ["klamm_client_metrics_dropped_total 18000"]
    );
}
