//! Listeners with names of the user's choice.

use klamm::protocol::{describe_configs, metadata};
use klamm_harness::Setup;
use klamm_harness::node::free_address;
use klamm_harness::wire::Wire;

#[test]
fn each_listener_has_its_own_address_and_security() {
    let (outside, locked) = (free_address(), free_address());
    let listener = |bind, more| format!("{{ protocol = 'kafka', bind = '{bind}', {more} }}");
    let broker = Setup::new()
        .with(
            "listeners.outside",
            listener(&outside, "advertised = 'kafka.example:443'"),
        )
        .with(
            "listeners.locked",
            listener(&locked, "authentication = 'scram'"),
        )
        .start();
    let wire = |address: &str| Wire::kafka(address.parse().unwrap()).unwrap();
    let advertised = |mut wire: Wire| {
        let broker = wire
            .ask::<metadata::Api>(&Default::default())?
            .brokers
            .remove(0);
        std::io::Result::Ok(format!("{}:{}", broker.host, broker.port))
    };
    assert_eq!(
        advertised(broker.connect_kafka()).unwrap(),
        broker.kafka.to_string()
    );
    assert_eq!(advertised(wire(&outside)).unwrap(), "kafka.example:443");
    assert!(advertised(wire(&locked)).is_err(), "it needs a login");

    let request = describe_configs::Request {
        resources: vec![describe_configs::DescribeConfigsResource {
            resource_type: describe_configs::RESOURCE_BROKER,
            resource_name: "1".into(),
            configuration_keys: None,
        }],
        ..Default::default()
    };
    let configs = wire(&outside)
        .call::<describe_configs::Api>(&request)
        .results
        .remove(0)
        .configs;
    let value = |name| configs.iter().find(|it| it.name == name)?.value.clone();
    assert_eq!(
        value("advertised.listeners").unwrap(),
        format!(
            "PLAINTEXT://{},LOCKED://{locked},OUTSIDE://kafka.example:443",
            broker.kafka
        )
    );
    assert_eq!(
        value("listener.security.protocol.map").unwrap(),
        "PLAINTEXT:PLAINTEXT,LOCKED:SASL_PLAINTEXT,OUTSIDE:PLAINTEXT"
    );
}
