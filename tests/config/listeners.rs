//! Listeners with names of the user's choice, and host names in `bind`.

use klamm::config::{Protocol, TlsMode};

use super::invalid::assert_refused;
use super::parse;

#[test]
fn named_listeners_come_from_the_file_and_the_environment() {
    let text = "[listeners.tools]\nprotocol = 'native'\nbind = '127.0.0.1:7171'";
    let environment = [
        ("KLAMM__LISTENERS__TOOLS__CONNECTIONS_MAX", "5"),
        ("KLAMM__LISTENERS__OTHER_NET__PROTOCOL", "kafka"),
        ("KLAMM__LISTENERS__OTHER_NET__BIND", ":19092"),
        ("KLAMM__LISTENERS__OTHER_NET__ADVERTISED", "a.example:1"),
        ("KLAMM__LISTENERS__KAFKA__ENABLED", "false"),
    ];
    let config = parse(text, &environment).unwrap();
    let names = Vec::from_iter(config.listeners.for_clients().map(|(name, _)| name));
    assert_eq!(names, ["native", "other_net", "tools"]);
    let (tools, other) = (
        &config.listeners.named["tools"],
        &config.listeners.named["other_net"],
    );
    assert_eq!(
        (tools.protocol, tools.connections_max),
        (Protocol::Native, 5)
    );
    assert_eq!((other.protocol, other.tls), (Protocol::Kafka, TlsMode::Off));
    assert_eq!(other.bind.to_string(), "0.0.0.0:19092");
    let open = config.check_open_listeners().unwrap_err().to_string();
    assert!(
        open.contains("listeners.other_net.authentication"),
        "{open}"
    );
}

#[test]
fn a_host_name_is_bound_and_advertised() {
    let config = parse("listeners.kafka.bind = 'localhost:9092'", &[]).unwrap();
    let kafka = &config.listeners.kafka;
    assert_eq!(kafka.bind.address.to_string(), "127.0.0.1:9092");
    assert_eq!(
        kafka.advertised(kafka.bind.address),
        ("localhost".into(), 9092)
    );
    assert_eq!(config.check_open_listeners(), Ok(()));
}

#[test]
fn mistakes_in_listeners_are_refused() {
    assert_refused(&[
        ("listeners.a.bind = ':1'", "listeners.a", "needs protocol"),
        (
            "listeners.a.protocol = 'kafka'",
            "listeners.a.bind",
            "must be set",
        ),
        (
            "listeners.a = { protocol = 'SSL', bind = '[::1]:1' }",
            "listeners.a.protocol",
            "kafka or native",
        ),
        (
            "listeners.a = { protocol = 'kafka', bind = '[::1]:1', tsl = 1 }",
            "listeners.a.tsl",
            "doesn't exist",
        ),
        (
            "listeners.a = { protocol = 'kafka', bind = ':1' }",
            "listeners.a.advertised",
            "0.0.0.0:1",
        ),
        (
            "listeners.a = { protocol = 'kafka', bind = '[::1]:1', tls = 'required' }",
            "tls.certificate_file",
            "listeners.a.tls",
        ),
        (
            "listeners.a = { protocol = 'kafka', bind = ':9092' }",
            "listeners.a.bind",
            "listeners.kafka uses that port",
        ),
        (
            "listeners.OUT = { protocol = 'kafka', bind = '[::1]:1' }",
            "listeners.OUT",
            "lower-case",
        ),
        (
            "listeners.node = { protocol = 'kafka', bind = '[::1]:1' }",
            "listeners.node",
            "reserved",
        ),
        (
            "listeners.kafka.protocol = 'native'",
            "listeners.kafka.protocol",
            "another name",
        ),
        (
            "listeners.kafka.bind = 'PLAINTEXT://:9092'",
            "listeners.kafka.bind",
            "such as 0.0.0.0:9092",
        ),
        (
            "listeners.kafka.bind = '10.1:9092'",
            "listeners.kafka.bind",
            "an IP address or a host name",
        ),
    ]);
}
