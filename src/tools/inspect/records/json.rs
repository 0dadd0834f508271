//! The JSON form of a record, in which it is printed and exported. `klamm produce --input json` reads it.

use std::fmt;

use base64::prelude::{BASE64_STANDARD, Engine};
use serde::Serialize;
use serde_json::value::RawValue;

use super::Record;

#[derive(Serialize)]
pub struct JsonRecord<'a> {
    /// Only in output that mixes several topics.
    #[serde(skip_serializing_if = "Option::is_none")]
    topic: Option<&'a str>,
    partition: i32,
    offset: i64,
    /// In milliseconds since 1970.
    timestamp: i64,
    key: Option<JsonBytes<'a>>,
    value: Option<JsonBytes<'a>>,
    headers: Vec<JsonHeader<'a>>,
    /// Which of `key` and `value` are shown by their schemas, and so aren't the record's bytes.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    decoded: Vec<&'static str>,
}

#[derive(Serialize)]
struct JsonHeader<'a> {
    key: JsonBytes<'a>,
    value: Option<JsonBytes<'a>>,
}

/// A string if the bytes are UTF-8, else an object with their base64. If there is a schema, what the bytes mean by it.
#[derive(Serialize)]
#[serde(untagged)]
enum JsonBytes<'a> {
    Decoded(&'a RawValue),
    Text(&'a str),
    Binary { base64: String },
}

impl<'a> JsonRecord<'a> {
    pub fn new(record: &'a Record<'_>) -> JsonRecord<'a> {
        let view = &record.view;
        let (key, value) = (
            record.decoded_key.as_deref(),
            record.decoded_value.as_deref(),
        );
        let decoded = [key.map(|_| "key"), value.map(|_| "value")];
        JsonRecord {
            topic: None,
            partition: record.partition,
            offset: view.offset.0,
            timestamp: view.timestamp.0,
            key: (key.map(JsonBytes::Decoded)).or_else(|| view.key.map(JsonBytes::from)),
            value: (value.map(JsonBytes::Decoded)).or_else(|| view.value.map(JsonBytes::from)),
            headers: view.headers.raw().map(JsonHeader::from).collect(),
            decoded: decoded.into_iter().flatten().collect(),
        }
    }

    pub fn with_topic(record: &'a Record<'_>) -> JsonRecord<'a> {
        JsonRecord {
            topic: Some(record.topic),
            ..JsonRecord::new(record)
        }
    }
}

/// One line.
impl fmt::Display for JsonRecord<'_> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&serde_json::to_string(self).map_err(|_| fmt::Error)?)
    }
}

impl<'a> From<(&'a [u8], Option<&'a [u8]>)> for JsonHeader<'a> {
    fn from((key, value): (&'a [u8], Option<&'a [u8]>)) -> JsonHeader<'a> {
        JsonHeader {
            key: JsonBytes::from(key),
            value: value.map(JsonBytes::from),
        }
    }
}

impl<'a> From<&'a [u8]> for JsonBytes<'a> {
    fn from(bytes: &'a [u8]) -> Self {
        match std::str::from_utf8(bytes) {
            Ok(text) => JsonBytes::Text(text),
            Err(_) => JsonBytes::Binary {
                base64: BASE64_STANDARD.encode(bytes),
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_that_are_not_utf_8_become_base64() {
        let line = serde_json::to_string(&JsonHeader {
            key: JsonBytes::from(&b"k"[..]),
            value: Some(JsonBytes::from(&b"\xff\x00"[..])),
        });
        assert_eq!(line.unwrap(), r#"{"key":"k","value":{"base64":"/wA="}}"#);
        let text = serde_json::to_string(&JsonBytes::from("grün".as_bytes()));
        assert_eq!(text.unwrap(), "\"grün\"");
    }
}
