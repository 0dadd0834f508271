//! `--input json`: lines as `klamm consume --output json` prints them, or as people write them by hand.

use std::collections::BTreeMap;

use base64::prelude::{BASE64_STANDARD, Engine};
use bytes::Bytes;
use serde::Deserialize;
use serde_json::value::RawValue;

use klamm_model::Timestamp;

use super::entry::{Content, Entry};
use super::input::{BYTE_ORDER_MARK, Outbox, Parser};

const NOT_HEADERS: &str =
    r#"the headers must be a list such as [{"key": "a", "value": "1"}], with keys that are text"#;

pub struct JsonLines;

/// Other fields are refused: such a line is probably a value itself, and would become an empty record.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Line<'a> {
    #[serde(borrow)]
    key: Option<&'a RawValue>,
    /// Required, so that no key is deleted by mistake.
    #[serde(borrow)]
    value: &'a RawValue,
    #[serde(borrow)]
    headers: Option<&'a RawValue>,
    partition: Option<i32>,
    timestamp: Option<i64>,
    #[serde(default)]
    decoded: Vec<String>,
    /// It only tells that the line is from an export.
    offset: Option<i64>,
    #[serde(rename = "topic")]
    _topic: Option<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Header<'a> {
    key: String,
    #[serde(borrow)]
    value: Option<&'a RawValue>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Binary {
    base64: String,
}

impl Parser for JsonLines {
    fn line(&mut self, number: u64, line: Bytes, entries: &mut Outbox) -> Result<(), String> {
        let text = line
            .strip_prefix(BYTE_ORDER_MARK)
            .unwrap_or(&line)
            .trim_ascii();
        if text.is_empty() {
            return Ok(());
        }
        let entry = parse(text).map_err(|reason| format!("line {number}: {reason}"))?;
        entries.push(Entry {
            line: number,
            input_bytes: line.len(),
            ..entry
        });
        Ok(())
    }
}

fn parse(text: &[u8]) -> Result<Entry, String> {
    let expected = r#"each line must be an object such as {"key": "a", "value": {"n": 1}}"#;
    if !text.starts_with(b"{") {
        return Err(expected.into());
    }
    let line: Line<'_> = serde_json::from_slice(text).map_err(|error| {
        let error = error
            .to_string()
            .replace(" at line 1 column ", " at column ");
        format!("{error}; {expected}. Without --input json, the whole line is the value")
    })?;
    if line.partition.is_some_and(|it| it < 0) {
        return Err("a partition can't be negative".into());
    }
    Ok(Entry {
        key: line.content("key", line.key)?,
        value: line.content("value", Some(line.value))?,
        headers: line.headers.map_or(Ok(Vec::new()), headers)?,
        partition: line.partition,
        timestamp: line.timestamp.map(Timestamp),
        ..Entry::default()
    })
}

impl Line<'_> {
    fn content(&self, part: &str, json: Option<&RawValue>) -> Result<Option<Content>, String> {
        let as_written = |json: &str| Bytes::copy_from_slice(json.as_bytes());
        let json = json.map_or("null", RawValue::get);
        if self.decoded.iter().any(|it| it == part) {
            return Ok(Some(Content::Decoded(as_written(json))));
        }
        Ok(match bytes(json)? {
            _ if json == "null" => None,
            Some(bytes) if self.offset.is_some() || !json.starts_with('"') => {
                Some(Content::Encoded(bytes))
            }
            Some(text) => Some(Content::Text(text)),
            None => Some(Content::Json(as_written(json))),
        })
    }
}

/// The bytes that a string or `{"base64": …}` stands for. `None` for other JSON.
fn bytes(json: &str) -> Result<Option<Bytes>, String> {
    if json.starts_with('"') {
        let text = serde_json::from_str::<String>(json)
            .map_err(|error| format!("invalid string: {error}"))?;
        return Ok(Some(text.into()));
    }
    let binary = json
        .starts_with('{')
        .then(|| serde_json::from_str::<Binary>(json).ok());
    let decoded = binary.flatten().map(|it| BASE64_STANDARD.decode(it.base64));
    let decoded = decoded
        .transpose()
        .map_err(|error| format!("invalid base64: {error}"))?;
    Ok(decoded.map(Bytes::from))
}

/// A list of `{"key": …, "value": …}`, or an object.
fn headers(json: &RawValue) -> Result<Vec<(String, Option<Bytes>)>, String> {
    let as_list = serde_json::from_str::<Vec<Header<'_>>>(json.get());
    let pairs = match as_list {
        Ok(headers) => Vec::from_iter(headers.into_iter().map(|it| (it.key, it.value))),
        Err(_) => serde_json::from_str::<BTreeMap<String, Option<&RawValue>>>(json.get())
            .map(Vec::from_iter)
            .map_err(|_| NOT_HEADERS)?,
    };
    let value = |json: &RawValue| {
        let bytes = bytes(json.get())?;
        Ok::<_, String>(bytes.unwrap_or_else(|| json.get().to_owned().into()))
    };
    (pairs
        .into_iter()
        .map(|(key, json)| Ok((key, json.map(value).transpose()?))))
    .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn value(line: &str) -> Option<Content> {
        parse(line.as_bytes()).unwrap().value
    }

    #[test]
    fn a_value_is_text_bytes_json_or_a_tombstone() {
        assert_eq!(
            value(r#"{"value": "a\n"}"#),
            Some(Content::Text("a\n".into()))
        );
        assert_eq!(
            value(r#"{"offset": 1, "value": "a"}"#),
            Some(Content::Encoded("a".into()))
        );
        assert_eq!(
            value(r#"{"value": {"base64": "/wA="}}"#),
            Some(Content::Encoded(Bytes::from_static(b"\xff\0")))
        );
        let large = r#"{"n": 9223372036854775807.50}"#;
        assert_eq!(
            value(&format!(r#"{{"value": {large}}}"#)),
            Some(Content::Json(large.into()))
        );
        assert_eq!(
            value(r#"{"value": "a", "decoded": ["value"]}"#),
            Some(Content::Decoded(r#""a""#.into()))
        );
        assert_eq!(
            value(r#"{"value": null, "decoded": ["value"]}"#),
            Some(Content::Decoded("null".into()))
        );
        assert_eq!(value(r#"{"key": "a", "value": null}"#), None);
    }

    #[test]
    fn a_line_that_describes_no_record_is_refused() {
        for (line, reason) in [
            (r#"{"id": 7}"#, "unknown field `id`"),
            (r#"{"key": "a"}"#, "missing field `value`"),
            (r#"["a", "b"]"#, "must be an object"),
            (r#"{"value": {"base64": "!"}}"#, "invalid base64"),
            (r#"{"value": "", "headers": 1}"#, "the headers must be"),
        ] {
            let error = parse(line.as_bytes()).unwrap_err();
            assert!(error.contains(reason), "{line}: {error}");
        }
    }
}
