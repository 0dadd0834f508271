//! The sinks that keep values apart. The file sink writes only Java's text of a whole record.

use std::collections::BTreeMap;

use klamm_harness::Connect;
use klamm_harness::node::free_address;
use klamm_harness::sql::retry;
use serde_json::{Value, json};

use super::{Found, ROW, Topic};
use crate::minio::Minio;
use crate::postgresql::PostgreSql;
use crate::server::Server;

/// Starts a sink for each converter, and waits until `read` finds two rows of each topic, which the field `topic` names.
fn through_sinks(
    server: &Server,
    topics: &[Topic],
    mut config: Value,
    read: impl Fn() -> Vec<Value>,
) -> Found {
    let (connect, mut names) = (Connect::of(&server.node), BTreeMap::<_, Vec<_>>::new());
    topics
        .iter()
        .for_each(|it| names.entry(it.converter).or_default().push(&*it.name));
    config["key.converter"] = json!("StringConverter");
    config["transforms"] = json!("origin");
    config["transforms.origin.type"] =
        json!("org.apache.kafka.connect.transforms.InsertField$Value");
    config["transforms.origin.topic.field"] = json!("topic");
    for (converter, names) in names {
        let mut config = config.clone();
        (config["topics"], config["value.converter"]) = (json!(names.join(",")), json!(converter));
        if converter != "JsonConverter" {
            config["value.converter.use.latest.version"] = json!("true");
        }
        connect.apply(
            &format!(
                "{}-{converter}",
                config["connector.class"].as_str().unwrap()
            ),
            &config,
        );
    }
    let rows = retry(|| {
        let status = connect
            .ok("GET", "/connectors?expand=status", &Value::Null)
            .to_string();
        assert!(!status.contains("FAILED"), "{status}");
        Some(read())
            .filter(|it| it.len() >= 2 * topics.len())
            .ok_or(status)
    });
    let of = |topic: &Topic| {
        rows.iter()
            .filter(|it| it["topic"] == topic.name)
            .cloned()
            .collect()
    };
    topics.iter().map(of).collect()
}

pub fn postgres(server: &Server, database: &PostgreSql, topics: &[Topic]) -> Found {
    database.sql("CREATE TABLE copies (LIKE t, topic text)");
    let config = json!({
        "connector.class": "JdbcSinkConnector", "table.name.format": "copies",
        "connection.url": format!("jdbc:postgresql://127.0.0.1:{}/postgres", database.port()),
        "connection.user": PostgreSql::USER, "connection.password": PostgreSql::PASSWORD,
    });
    through_sinks(server, topics, config, || {
        serde_json::from_str(&database.sql("SELECT coalesce(json_agg(copies), '[]') FROM copies"))
            .unwrap()
    })
}

pub fn parquet(server: &Server, topics: &[Topic]) -> Found {
    let store = Minio::start();
    let mut config = Value::from_iter(store.config());
    config["connector.class"] = json!("S3SinkConnector");
    config["format.class"] = json!("io.confluent.connect.s3.format.parquet.ParquetFormat");
    config["flush.size"] = json!("1");
    through_sinks(server, topics, config, || {
        let files = store.files("topics/").into_values();
        files
            .flat_map(|it| it["records"].as_array().unwrap().clone())
            .collect()
    })
}

/// It sends to the HTTP source. Decimals and times have the form that JsonConverter gives them.
pub fn http(server: &Server, topics: &[Topic]) -> Found {
    let address = free_address();
    server.create("requests", 1);
    let source = json!({
        "connector.class": "klamm.HttpSource", "topic": "requests", "listen": address,
        "value.converter": "JsonConverter", "value.converter.schemas.enable": "false",
    });
    Connect::of(&server.node).start("requests", &source);
    let config = json!({"connector.class": "HttpSinkConnector", "http.api.url": format!("http://{address}/")});
    let mut found = through_sinks(server, topics, config, || {
        server.klamm(&["consume", "requests"], "").objects()
    });
    let stored = json!({"price": ["+DE="], "due": [-1], "placed": [1_782_871_200_250_i64, 1_782_871_200_250_000_i64]});
    for row in found.iter_mut().flatten() {
        for (name, value) in ROW {
            if stored[name]
                .as_array()
                .is_some_and(|it| it.contains(&row[name]))
            {
                row[name] = value.into();
            }
        }
    }
    found
}
