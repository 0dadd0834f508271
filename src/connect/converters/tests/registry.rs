//! Subjects, caches, logins, and what the registry's failures mean.

use serde_json::json;
use tokio::net::TcpSocket;

use super::server::Server;
use super::*;
use crate::registry::STRATEGIES;
use klamm_transport::{Authority, ServerTls};

const FORMATS: [&str; 3] = ["Avro", "JsonSchema", "Protobuf"];

#[tokio::test]
async fn the_registry_is_asked_once_for_each_topic_and_schema() {
    for format in FORMATS {
        let server = Server::new();
        let mut converter = server.converter(format);
        round_trip(&mut converter, &order()).await;
        let requests = server.requests();
        round_trip(&mut converter, &order()).await;
        assert_eq!(server.requests(), requests);
        converter
            .encode("a/b c", &order(), &mut Vec::new())
            .await
            .unwrap();
        assert_eq!(
            server.ok("GET", "/subjects", json!({})),
            json!(["a/b c-value", "orders-value"])
        );
    }
}

#[tokio::test]
async fn subjects_are_named_by_the_strategy_of_their_part() {
    for format in FORMATS {
        let server = Server::new();
        for strategy in STRATEGIES {
            let description = format!("{format};key.subject.name.strategy={strategy}");
            for part in [Part::Key, Part::Value] {
                let read = round_trip(&mut server.converter_of(part, &description), &order()).await;
                assert_eq!(read.schema.unwrap().version(), Some(1));
            }
        }
        let subjects = [
            "orders-key",
            "orders-shop.Order",
            "orders-value",
            "shop.Order",
        ];
        assert_eq!(server.ok("GET", "/subjects", json!({})), json!(subjects));
        let mut by_record = server.converter(&format!(
            "{format};value.subject.name.strategy={}",
            STRATEGIES[1]
        ));
        let error = data_error(encode(&mut by_record, &Data::new(&of(Type::Int32), 1)).await);
        assert!(error.contains("a struct with a name"), "{error}");
    }
}

#[tokio::test]
async fn without_registering_a_schema_is_looked_up_or_chosen() {
    let server = Server::new();
    let number = Data::new(&of(Type::Int32), 1);
    let written = async |settings: &str| {
        let description = format!("Avro;auto.register.schemas=false{settings}");
        encode(&mut server.converter(&description), &number)
            .await
            .map(Option::unwrap)
    };
    assert!(data_error(written("").await).starts_with("subject orders-value: "));
    for schema in [r#""long""#, r#""int""#, r#"["null","int"]"#] {
        server.register("Avro", schema);
    }
    assert_eq!(written("").await.unwrap()[..], [0, 0, 0, 0, 2, 2]);
    assert_eq!(
        written(";use.schema.id=1").await.unwrap()[..],
        [0, 0, 0, 0, 1, 2]
    );
    assert_eq!(
        written(";use.latest.version=true").await.unwrap()[..],
        [0, 0, 0, 0, 3, 2, 2]
    );
}

#[tokio::test]
async fn tombstones_need_no_registry() {
    let server = Server::new();
    server.fail_with(Some((500, "")));
    for format in FORMATS {
        assert_eq!(
            round_trip(&mut server.converter(format), &Data::default()).await,
            Data::default()
        );
    }
}

#[tokio::test]
async fn only_a_problem_with_the_record_is_a_data_error() {
    let server = Server::new();
    let record = encode(&mut server.converter("Avro"), &order())
        .await
        .unwrap()
        .unwrap();
    let url = format!("Avro;schema.registry.url=http://{}", server.listen().await);
    for mut avro in [server.converter("Avro"), converter(&url)] {
        for (status, body, kind) in [
            (
                500,
                r#"{"error_code":50003,"message":"no leader"}"#,
                ErrorKind::Retriable,
            ),
            (502, "<html>", ErrorKind::Retriable),
            (429, "", ErrorKind::Retriable),
            (200, "<html>", ErrorKind::Retriable),
            (
                401,
                r#"{"error_code":401,"message":"who?"}"#,
                ErrorKind::Fatal,
            ),
            (
                403,
                r#"{"error_code":40301,"message":"denied"}"#,
                ErrorKind::Fatal,
            ),
            (
                404,
                r#"{"error_code":404,"message":"no such path"}"#,
                ErrorKind::Fatal,
            ),
            (404, "<html>", ErrorKind::Fatal),
            (
                404,
                r#"{"error_code":40403,"message":"no such schema"}"#,
                ErrorKind::Data,
            ),
            (
                409,
                r#"{"error_code":409,"message":"incompatible"}"#,
                ErrorKind::Data,
            ),
        ] {
            server.fail_with(Some((status, body)));
            assert_eq!(
                encode(&mut avro, &order()).await.unwrap_err().kind(),
                kind,
                "{status} {body}"
            );
            assert_eq!(
                decode(&mut avro, &record).await.unwrap_err().kind(),
                kind,
                "{status} {body}"
            );
        }
        server.fail_with(None);
        assert_eq!(
            plain_json(&round_trip(&mut avro, &order()).await),
            plain_json(&order())
        );
        assert_eq!(
            data_error(decode(&mut avro, [0, 0, 0, 0, 9]).await),
            "schema 9: the registry doesn't have it"
        );
        assert!(data_error(decode(&mut avro, "{}").await).starts_with("unknown magic byte"));
    }
    let error = data_error(decode(&mut server.converter("Protobuf"), &record).await);
    assert_eq!(
        error,
        "schema 1: the schema's type is AVRO, but the converter is for PROTOBUF"
    );
}

#[tokio::test]
async fn a_registry_that_is_down_is_retriable_and_the_next_url_is_tried() {
    // Bound, so that nobody else gets the port, but not listening.
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let down = format!(
        "Avro;schema.registry.url=http://{}",
        socket.local_addr().unwrap()
    );
    assert_eq!(
        encode(&mut converter(&down), &order())
            .await
            .unwrap_err()
            .kind(),
        ErrorKind::Retriable
    );
    let both = format!("{down}, http://{}/", Server::new().listen().await);
    assert!(encode(&mut converter(&both), &order()).await.is_ok());
}

#[tokio::test]
async fn a_registry_is_reached_only_through_the_sandbox() {
    let server = Server::new();
    let config = Config::from([(
        "schema.registry.url".into(),
        format!("http://{}", server.listen().await),
    )]);
    let sandbox = Sandbox::new(Directories::new("files")).dialing(std::iter::empty().collect());
    let environment = Environment {
        sandbox,
        registry: None,
    };
    let mut avro = Converter::new("Avro", &config, Part::Value, &environment).unwrap();
    let (requests, error) = (
        server.requests(),
        encode(&mut avro, &order()).await.unwrap_err(),
    );
    assert_eq!(
        (error.kind(), server.requests()),
        (ErrorKind::Fatal, requests)
    );
}

#[tokio::test]
async fn the_login_is_sent() {
    let server = Server::new();
    let url = format!("Avro;schema.registry.url=http://{}", server.listen().await);
    for (login, header) in [
        (
            "basic.auth.credentials.source=USER_INFO;basic.auth.user.info=ann:a:b",
            "Basic YW5uOmE6Yg==",
        ),
        ("bearer.auth.token=abc", "Bearer abc"),
    ] {
        encode(&mut converter(&format!("{url};{login}")), &order())
            .await
            .unwrap();
        assert_eq!(server.authorization().as_deref(), Some(header));
    }
}

#[tokio::test]
async fn https_uses_the_trust_store_and_the_key_store() {
    let (home, day) = (
        tempfile::tempdir().unwrap(),
        std::time::Duration::from_secs(86_400),
    );
    let (authority, own) = Authority::create(day).unwrap();
    let server = authority.server(&["127.0.0.1".into()], day).unwrap();
    let client = authority.client("ann", day).unwrap();
    for (name, contents) in [
        ("ca.pem", own.certificate),
        ("other.pem", Authority::create(day).unwrap().1.certificate),
        ("server.pem", server.certificate + &server.key),
        ("client.pem", client.certificate + &client.key),
    ] {
        std::fs::write(home.path().join(name), contents).unwrap();
    }
    let sandbox = Sandbox::new(Directories::new(home.path()));
    let file = |name| sandbox.tls_file(name).unwrap();
    let tls = ServerTls::from_files(file("server.pem"), file("server.pem"), Some(file("ca.pem")));
    let url = format!(
        "https://{}",
        Server::new().listen_with(Some(tls.unwrap())).await
    );
    let environment = Environment {
        sandbox,
        registry: None,
    };
    for (trusted, identity, works) in [
        ("ca.pem", "client.pem", true),
        ("other.pem", "client.pem", false),
        ("ca.pem", "", false),
    ] {
        let config = Config::from([
            ("schema.registry.url".into(), url.clone()),
            (
                "schema.registry.ssl.truststore.location".into(),
                trusted.into(),
            ),
            (
                "schema.registry.ssl.keystore.location".into(),
                identity.into(),
            ),
        ]);
        let mut avro = Converter::new("Avro", &config, Part::Value, &environment).unwrap();
        assert_eq!(
            encode(&mut avro, &order()).await.is_ok(),
            works,
            "{trusted}, {identity}"
        );
    }
}

#[test]
fn a_wrong_address_or_login_is_a_config_error_without_the_password() {
    let url = "Avro;schema.registry.url=http://127.0.0.1:8081";
    for (description, key) in [
        ("Avro".to_owned(), "schema.registry.url"),
        (
            "Avro;schema.registry.url=127.0.0.1:8081".into(),
            "schema.registry.url",
        ),
        (
            "Avro;schema.registry.url=http://ann:secret@127.0.0.1".into(),
            "schema.registry.url",
        ),
        (
            "Json;schema.registry.url=http://ann:secret@127.0.0.1".into(),
            "schema.registry.url",
        ),
        (
            format!("{url};basic.auth.user.info=secret"),
            "basic.auth.user.info",
        ),
        (
            format!("{url};schema.registry.ssl.truststore.location=../ca.pem"),
            "schema.registry.ssl.truststore.location",
        ),
    ] {
        let errors = try_converter(&description, Part::Value, None)
            .err()
            .unwrap();
        assert_eq!(errors[0].key, key);
        assert!(!errors[0].message.contains("secret"));
    }
}

#[tokio::test]
async fn a_header_may_name_the_schema() {
    let server = Server::new();
    for (format, prefix) in [("Avro", 5), ("JsonSchema", 5), ("Protobuf", 6)] {
        let mut converter = server.converter(format);
        let record = encode(&mut converter, &order()).await.unwrap().unwrap();
        let headers = [(&b"__value_schema_id"[..], Some(&record[..prefix]))];
        let read = converter
            .decode_with_headers(TOPIC, Some(record.slice(prefix..)), headers.into_iter())
            .await;
        assert_eq!(
            read.unwrap(),
            decode(&mut converter, &record).await.unwrap()
        );
    }
}

#[tokio::test]
async fn a_damaged_record_is_read_or_is_a_data_error() {
    let server = Server::new();
    for format in FORMATS {
        let (mut converter, mut random) = (server.converter(format), random::Random::new(1));
        let record = encode(&mut converter, &order()).await.unwrap().unwrap();
        let mut refused = 0;
        for _ in 0..2000 {
            let mut damaged = record.to_vec();
            damaged[5 + random.below(record.len() - 5)] = random.bits() as u8;
            match decode(&mut converter, damaged).await {
                Ok(data) => drop(plain_json(&data)),
                error => refused += usize::from(!data_error(error).is_empty()),
            }
        }
        assert!(refused > 500, "{format}: {refused}");
    }
}
