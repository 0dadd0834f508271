//! [`Decoder`]: a request as a record.

use std::io::Read;

use bytes::Bytes;
use encoding_rs::{Encoding, UTF_8};
use flate2::bufread::{MultiGzDecoder, ZlibDecoder};
use http::header::{CONTENT_ENCODING, CONTENT_TYPE};
use http::request::Parts;
use http::{HeaderMap, HeaderName, StatusCode};
use klamm_connect::{ConfigError, Data, Header, Record, Schema, Settings, Text, Type};
use klamm_converters::read_json;

use super::{Refusal, header_name};

pub struct Decoder {
    topic: Text,
    format: Format,
    key: Option<KeySource>,
    /// The headers to copy, each with its name in the record, which is spelled as in the config.
    headers: Vec<(HeaderName, Text)>,
    body_bytes_max: usize,
    string: Schema,
}

enum Format {
    Json,
    Text,
    Bytes(Schema),
}

enum KeySource {
    Header(HeaderName),
    Parameter(String),
}

impl Decoder {
    pub fn new(
        settings: &Settings,
        secret_header: Option<&HeaderName>,
    ) -> Result<Decoder, ConfigError> {
        let stored_header = |key, name| match header_name(key, name)? {
            header if Some(&header) == secret_header => {
                Err(ConfigError::new(key, format!("{name} contains the secret")))
            }
            header => Ok(header),
        };
        let key = match (settings.get("key.header"), settings.get("key.parameter")) {
            (Some(_), Some(_)) => {
                return Err(ConfigError::new(
                    "key.parameter",
                    "set either this key or key.header",
                ));
            }
            (Some(name), None) => Some(KeySource::Header(stored_header("key.header", name)?)),
            (None, name) => name.map(|name| KeySource::Parameter(name.into())),
        };
        let headers = settings
            .list("record.headers")
            .map(|name| Ok((stored_header("record.headers", name)?, name.into())));
        Ok(Decoder {
            topic: settings.text("topic").into(),
            format: match settings.text("body.format") {
                "json" => Format::Json,
                "text" => Format::Text,
                _ => Format::Bytes(Schema::of(Type::Bytes)),
            },
            key,
            headers: headers.collect::<Result<_, _>>()?,
            body_bytes_max: settings.integer("max.body.bytes"),
            string: Schema::of(Type::String),
        })
    }

    /// Also returns the size of the decompressed body.
    pub fn record(&self, head: &Parts, body: Bytes) -> Result<(Record, usize), Refusal> {
        let body = decompress(&head.headers, body, self.body_bytes_max)?;
        let size = body.len();
        let value = match &self.format {
            Format::Bytes(schema) => Data::new(schema, body),
            Format::Text => Data::new(&self.string, text(&head.headers, body)?),
            Format::Json => match read_json(text(&head.headers, body)?.into_bytes()) {
                Ok(value) if value.is_null() => {
                    return Err(Refusal::invalid(
                        "the body is empty or null, which would be a tombstone",
                    ));
                }
                Ok(value) => Data::schemaless(value),
                Err(error) => {
                    return Err(Refusal::invalid(format_args!(
                        "the body isn't JSON: {error}"
                    )));
                }
            },
        };
        let mut record = Record::new(self.topic.clone(), value);
        if let Some(key) = self.key(head) {
            record.key = self.string(&key);
        }
        for (header, name) in &self.headers {
            let values = head.headers.get_all(header).iter();
            record.headers.extend(values.map(|value| Header {
                name: name.clone(),
                data: self.string(value.as_bytes()),
            }));
        }
        Ok((record, size))
    }

    fn key(&self, head: &Parts) -> Option<Vec<u8>> {
        match self.key.as_ref()? {
            KeySource::Header(name) => Some(head.headers.get(name)?.as_bytes().into()),
            KeySource::Parameter(name) => {
                let decode = |text: &str| {
                    percent_encoding::percent_decode_str(&text.replace('+', " "))
                        .collect::<Vec<u8>>()
                };
                let mut pairs = head
                    .uri
                    .query()?
                    .split('&')
                    .filter_map(|pair| pair.split_once('='));
                pairs
                    .find(|(other, _)| decode(other) == name.as_bytes())
                    .map(|(_, value)| decode(value))
            }
        }
    }

    /// UTF-8, or else Latin-1, which HTTP once prescribed.
    fn string(&self, bytes: &[u8]) -> Data {
        let text = str::from_utf8(bytes)
            .map_or_else(|_| encoding_rs::mem::decode_latin1(bytes), Into::into);
        Data::new(&self.string, &*text)
    }
}

fn decompress(headers: &HeaderMap, body: Bytes, bytes_max: usize) -> Result<Bytes, Refusal> {
    let lists = headers
        .get_all(CONTENT_ENCODING)
        .iter()
        .map(|it| String::from_utf8_lossy(it.as_bytes()).to_lowercase());
    let encoding = lists.collect::<Vec<_>>().join(", ");
    let (mut rest, mut plain, limit) = (&body[..], Vec::new(), bytes_max as u64 + 1);
    let read = match encoding.as_str() {
        "" | "identity" => return Ok(body),
        "gzip" | "x-gzip" => MultiGzDecoder::new(&mut rest)
            .take(limit)
            .read_to_end(&mut plain),
        "deflate" => ZlibDecoder::new(&mut rest)
            .take(limit)
            .read_to_end(&mut plain),
        _ => {
            return Err(unsupported(format_args!(
                "the Content-Encoding {encoding} isn't supported; use gzip or deflate"
            )));
        }
    };
    let cause = match read {
        Ok(size) if size > bytes_max => return Err(Refusal::too_large(bytes_max)),
        Ok(_) if rest.is_empty() => return Ok(plain.into()),
        Ok(_) => "more data follow its end".into(),
        Err(error) => error.to_string(),
    };
    Err(Refusal::invalid(format_args!(
        "the body isn't valid {encoding}: {cause}"
    )))
}

/// The charset is that of the byte order mark, that of `Content-Type`, or UTF-8.
fn text(headers: &HeaderMap, body: Bytes) -> Result<Text, Refusal> {
    let (encoding, body) = match Encoding::for_bom(&body) {
        Some((encoding, length)) => (encoding, body.slice(length..)),
        None => (charset(headers)?, body),
    };
    let text = match encoding == UTF_8 {
        true => Text::try_from(body).ok(),
        false => encoding
            .decode_without_bom_handling_and_without_replacement(&body)
            .map(|text| text.into_owned().into()),
    };
    text.ok_or_else(|| {
        Refusal::invalid(format_args!(
            "the body isn't valid {}; name its charset in Content-Type",
            encoding.name()
        ))
    })
}

fn charset(headers: &HeaderMap) -> Result<&'static Encoding, Refusal> {
    let content_type = headers
        .get(CONTENT_TYPE)
        .map(|it| String::from_utf8_lossy(it.as_bytes()))
        .unwrap_or_default();
    let mut parameters = content_type
        .split(';')
        .filter_map(|parameter| parameter.split_once('='));
    let Some((_, label)) = parameters.find(|(name, _)| name.trim().eq_ignore_ascii_case("charset"))
    else {
        return Ok(UTF_8);
    };
    let label = label.trim().trim_matches('"');
    Encoding::for_label_no_replacement(label.as_bytes())
        .ok_or_else(|| unsupported(format_args!("the charset {label} isn't supported")))
}

fn unsupported(cause: std::fmt::Arguments) -> Refusal {
    Refusal::new(StatusCode::UNSUPPORTED_MEDIA_TYPE, cause)
}
