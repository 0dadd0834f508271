//! Records as the page shows them. Their contents are text or base64, and never parsed as JSON on the way.

use base64::prelude::{BASE64_STANDARD, Engine};
use schemars::JsonSchema;
use serde::Serialize;
use serde_json::value::RawValue;

use crate::api::values::Int64;
use klamm_inspect::records::Record;
use klamm_model::truncated;

/// How much of a record is shown.
pub struct Limits {
    key_bytes: usize,
    value_bytes: usize,
    headers: usize,
    header_bytes: usize,
}

pub const IN_LIST: Limits = Limits {
    key_bytes: 1024,
    value_bytes: 4096,
    headers: 16,
    header_bytes: 128,
};

pub const ALONE: Limits = Limits {
    key_bytes: 1 << 20,
    value_bytes: 8 << 20,
    headers: 1000,
    header_bytes: 16 << 10,
};

#[derive(Serialize, JsonSchema)]
#[schemars(rename = "Record")]
pub struct Shown {
    partition: i32,
    offset: Int64,
    /// In milliseconds since 1970; -1 if it has none.
    timestamp: Int64,
    key: Option<Content>,
    value: Option<Content>,
    /// What the key means, as with `klamm consume --interpret`. Null if that is the same.
    interpreted_key: Option<Content>,
    /// The same for the value.
    interpreted_value: Option<Content>,
    /// The first 16 in a list.
    headers: Vec<Header>,
    header_count: usize,
}

#[derive(Serialize, JsonSchema)]
struct Header {
    name: Content,
    value: Option<Content>,
}

/// A key, a value or a part of a header.
#[derive(Serialize, JsonSchema)]
struct Content {
    form: Form,
    text: String,
    /// Of the stored bytes.
    size: usize,
    /// Whether the text is only the beginning. A list has 4 KiB of each value.
    is_cut: bool,
}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
enum Form {
    /// The bytes are UTF-8.
    Text,
    /// The text is the JSON that a schema or a format has made of them.
    Decoded,
    Base64,
}

impl Shown {
    pub fn new(record: &Record<'_>, limits: &Limits) -> Shown {
        let view = &record.view;
        let (key, interpreted_key) = Content::both(
            view.key,
            [&record.decoded_key, &record.interpreted_key],
            limits.key_bytes,
        );
        let (value, interpreted_value) = Content::both(
            view.value,
            [&record.decoded_value, &record.interpreted_value],
            limits.value_bytes,
        );
        let headers = view
            .headers
            .raw()
            .take(limits.headers)
            .map(|(name, value)| Header {
                name: Content::new(name, None, limits.header_bytes),
                value: value.map(|it| Content::new(it, None, limits.header_bytes)),
            });
        Shown {
            partition: record.partition,
            offset: view.offset.into(),
            timestamp: Int64(view.timestamp.0),
            key,
            value,
            interpreted_key,
            interpreted_value,
            headers: headers.collect(),
            header_count: view.headers.len(),
        }
    }
}

impl Content {
    /// A key or a value as it was written, and what it means if that differs.
    fn both(
        bytes: Option<&[u8]>,
        forms: [&Option<Box<RawValue>>; 2],
        bytes_max: usize,
    ) -> (Option<Content>, Option<Content>) {
        let [decoded, interpreted] = forms.map(|it| it.as_deref().map(RawValue::get));
        let content = |json| Some(Content::new(bytes?, json, bytes_max));
        let differs = interpreted.is_some() && interpreted != decoded;
        (
            content(decoded),
            differs.then(|| content(interpreted)).flatten(),
        )
    }

    fn new(bytes: &[u8], decoded: Option<&str>, bytes_max: usize) -> Content {
        let beginning = |text: &str| {
            (
                truncated(text, bytes_max).to_owned(),
                text.len() > bytes_max,
            )
        };
        let (form, (text, is_cut)) = match (decoded, str::from_utf8(bytes)) {
            (Some(json), _) => (Form::Decoded, beginning(json)),
            (None, Ok(text)) => (Form::Text, beginning(text)),
            (None, Err(_)) => {
                let base64 = BASE64_STANDARD.encode(&bytes[..bytes_max.min(bytes.len())]);
                (Form::Base64, (base64, bytes.len() > bytes_max))
            }
        };
        Content {
            form,
            text,
            size: bytes.len(),
            is_cut,
        }
    }
}
