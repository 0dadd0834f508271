//! Writes a record.

use std::collections::BTreeSet;
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::json;
use tokio::time::timeout;

use crate::call::{Call, Changed};
use crate::error::{ApiError, Result};
use klamm_client::{ProducerConfig, ProducerRecord};
use klamm_inspect::commands::Command;
use klamm_inspect::records::locate_keys;
use klamm_model::{Operation, Resource};
use klamm_record::Header;
use klamm_serdes::AvroJson;

/// Shorter than the listener's default timeout, so that the caller learns the cause.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(15);
const SEARCH_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(extend("required" = ["topic", "value"]))]
pub struct NewRecord {
    topic: String,
    /// By default it is chosen by the key, and a tombstone goes to each partition that has its key.
    partition: Option<i32>,
    key: Option<Bytes>,
    /// Null writes a tombstone.
    #[serde(deserialize_with = "Option::deserialize")]
    value: Option<Bytes>,
    #[serde(default)]
    headers: Vec<NewHeader>,
    /// The key is JSON, to be encoded with the latest schema of the subject `TOPIC-key`.
    #[serde(default)]
    key_schema: bool,
    /// Likewise for the value.
    #[serde(default)]
    value_schema: bool,
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct NewHeader {
    key: String,
    value: Option<Bytes>,
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(untagged)]
enum Bytes {
    Text(String),
    Binary { base64: String },
}

impl Bytes {
    fn bytes(&self) -> Result<Vec<u8>> {
        match self {
            Bytes::Text(text) => Ok(text.clone().into()),
            Bytes::Binary { base64 } => (BASE64_STANDARD.decode(base64))
                .map_err(|error| ApiError::invalid(format!("Invalid base64: {error}"))),
        }
    }
}

pub async fn produce(call: &Call, input: NewRecord) -> Result<Changed> {
    call.topic(&input.topic)?;
    let key = encoded(call, &input, "key", input.key.as_ref(), input.key_schema).await?;
    let value = encoded(
        call,
        &input,
        "value",
        input.value.as_ref(),
        input.value_schema,
    )
    .await?;
    let values = input
        .headers
        .iter()
        .map(|it| it.value.as_ref().map(Bytes::bytes).transpose());
    let values = values.collect::<Result<Vec<_>>>()?;
    let headers = input.headers.iter().zip(&values);
    let headers = Vec::from_iter(headers.map(|(it, value)| Header {
        key: &it.key,
        value: value.as_deref(),
    }));
    let record = ProducerRecord {
        partition: input.partition,
        key: key.as_deref(),
        value: value.as_deref(),
        headers: &headers,
        ..ProducerRecord::to(&input.topic)
    };
    let send = async {
        let producer = call.client.producer(ProducerConfig {
            delivery_timeout: DELIVERY_TIMEOUT,
            ..ProducerConfig::default()
        });
        let (mut partitions, mut notes) = (vec![record.partition], Vec::new());
        if let (Some(key), None, None) = (record.key, record.value, record.partition) {
            match partitions_with(call, &input.topic, key).await {
                Ok(found) if found.is_empty() => notes.push("No record has this key.".into()),
                Ok(found) => partitions = found.into_iter().map(Some).collect(),
                Err(reason) => notes.push(format!(
                    "The key may remain in another partition: {reason}."
                )),
            }
        }
        for partition in partitions {
            let delivery = producer
                .send(ProducerRecord {
                    partition,
                    ..record
                })
                .await?
                .await?;
            notes.push(format!(
                "Wrote offset {} of partition {}.",
                delivery.offset, delivery.partition
            ));
        }
        Ok(notes)
    };
    call.change(command(&input), send).await
}

async fn partitions_with(
    call: &Call,
    topic: &str,
    key: &[u8],
) -> std::result::Result<BTreeSet<i32>, String> {
    if !call.may(Operation::Read, Resource::topic(topic)) {
        return Err("finding it needs the right to read the topic".into());
    }
    let search = async {
        let _place = call.console.searches.acquire().await;
        locate_keys(&call.client, topic, &[key]).await
    };
    match timeout(SEARCH_TIMEOUT, search).await {
        Ok(found) => Ok(found.map_err(|it| it.to_string())?.remove(0)),
        Err(_) => Err("the search took too long, so use `klamm produce --tombstone`".into()),
    }
}

async fn encoded(
    call: &Call,
    input: &NewRecord,
    part: &str,
    bytes: Option<&Bytes>,
    has_schema: bool,
) -> Result<Option<Vec<u8>>> {
    let Some(Bytes::Text(text)) = bytes.filter(|_| has_schema) else {
        return bytes.map(Bytes::bytes).transpose();
    };
    let subject = format!("{}-{part}", input.topic);
    let encoder = call
        .registry()
        .encoder(&subject, None, AvroJson::Readable)
        .await?;
    let encoded = encoder.encode_text(text);
    encoded
        .map(Some)
        .map_err(|error| ApiError::invalid(format!("The {part} doesn't fit {subject}: {error}")))
}

/// A record that fits in a line of text is piped as that, and any other as a line of JSON.
fn command(input: &NewRecord) -> Command {
    let command = (Command::new("produce").operand(&input.topic))
        .options("--partition", input.partition)
        .options(
            "--key-schema",
            (input.key_schema && input.key.is_some()).then_some("latest"),
        )
        .options(
            "--value-schema",
            (input.value_schema && input.value.is_some()).then_some("latest"),
        );
    let line = |bytes: &Bytes| match bytes {
        Bytes::Text(text) if !text.contains(char::is_control) => Some(text.clone()),
        _ => None,
    };
    let header = |it: &NewHeader| {
        let is_plain = !it.key.is_empty()
            && !it.key.contains(['=', ':'])
            && !it.key.contains(char::is_control);
        Some(format!(
            "{}={}",
            it.key,
            line(it.value.as_ref().filter(|_| is_plain)?)?
        ))
    };
    let headers = input.headers.iter().map(header).collect::<Option<Vec<_>>>();
    match (
        input.key.as_ref().map(line),
        input.value.as_ref().and_then(line),
        headers,
    ) {
        (key @ (None | Some(Some(_))), Some(value), Some(headers)) => command
            .options("--key", key.flatten())
            .options("--header", headers)
            .input(value),
        (Some(Some(key)), _, Some(headers)) if input.value.is_none() => command
            .options("--tombstone", [key])
            .options("--header", headers),
        _ => {
            let record =
                json!({ "key": input.key, "value": input.value, "headers": input.headers });
            command
                .options("--input", ["json"])
                .input(record.to_string())
        }
    }
}
