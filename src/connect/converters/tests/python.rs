//! Confluent's client for Python reads what the converters write, and they read what it writes.

use serde_json::json;

use super::protobuf::has_exact_form;
use super::random::Random;
use super::server::Server;
use super::*;

#[tokio::test]
#[ignore = "needs confluent-kafka for Python"]
async fn confluents_client_reads_and_writes_the_same_records() {
    let server = Server::new();
    let url = format!("http://{}", server.listen().await);
    let formats = ["Avro", "JsonSchema", "Protobuf;optional.for.nullables=true"];
    let mut converters = formats
        .map(|format| server.converter(&format!("{format};ignore.default.for.nullables=true")));
    // Python's library refuses decimals with a negative scale.
    let is_usable = |schema: &Schema| {
        has_exact_form(schema, false) && !format!("{schema:?}").contains("\"-2\"")
    };
    let random = (0..)
        .map(|seed| Random::new(seed).record())
        .filter(|data| is_usable(data.schema.as_ref().unwrap()));
    let records = Vec::from_iter([order()].into_iter().chain(random.take(15)));
    let mut lines = Vec::new();
    for data in &records {
        for converter in &mut converters {
            lines.push(hex::encode(encode(converter, data).await.unwrap().unwrap()));
        }
    }
    let answers = tokio::task::spawn_blocking(move || ask("converters/peer.sh", &url, lines))
        .await
        .unwrap();
    for (data, answers) in records.iter().zip(answers.chunks(formats.len())) {
        for (converter, answer) in converters.iter_mut().zip(answers) {
            let written = hex::decode(answer.split_once('\t').unwrap().1).unwrap();
            assert_eq!(
                plain_json(&decode(converter, written).await.unwrap()),
                plain_json(data),
                "{}",
                converter.class()
            );
        }
    }
    let expected = [
        json!([-3, "12.50", "2024-10-04", "2023-11-14 22:13:20.123000+00:00", { "city": "Zürich" }]),
        json!([-3, "BOI=", 20_000, 1_700_000_000_123_i64, { "city": "Zürich" }]),
        json!([
            -3, { "value": "BOI=", "precision": 4, "scale": 2 }, { "year": 2024, "month": 10, "day": 4 },
            "2023-11-14T22:13:20.123Z", { "city": "Zürich" },
        ]),
    ];
    for (answer, expected) in answers.iter().zip(expected) {
        let seen: serde_json::Value =
            serde_json::from_str(answer.split_once('\t').unwrap().0).unwrap();
        assert_eq!(
            json!(["count", "price", "day", "at", "billing"].map(|name| &seen[name])),
            expected
        );
    }
}
