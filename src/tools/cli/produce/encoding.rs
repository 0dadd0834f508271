//! Encodes keys and values with their schemas, or in their formats.

use std::path::Path;

use bytes::Bytes;
use klamm_inspect::records::Formats;
use klamm_serdes::{Encoder, RecordPart, Schema};

use super::Args;
use super::entry::{Content, Entry};
use crate::error::CliError;
use crate::schema::read_schema;

pub struct Encoding {
    /// From --key.
    default_key: Option<Content>,
    key: Option<Encoder>,
    value: Option<Encoder>,
    formats: Formats,
}

impl Encoding {
    /// Gets the schemas from the registry, if there are any.
    pub async fn of(args: &Args) -> Result<Encoding, CliError> {
        Ok(Encoding {
            default_key: args.key.clone().map(|key| Content::Text(key.into())),
            key: encoder(args, &args.key_schema, &args.key_subject, "key").await?,
            value: encoder(args, &args.value_schema, &args.value_subject, "value").await?,
            formats: Formats {
                key: args.key_format,
                value: args.value_format,
            },
        })
    }

    pub fn value_schema(&self) -> Option<&Schema> {
        self.value.as_ref().map(Encoder::schema)
    }

    /// The entry with the key and the value as they are written.
    pub fn apply(&self, mut entry: Entry) -> Result<Entry, String> {
        entry.key = entry.key.or_else(|| self.default_key.clone());
        let parts = [
            (RecordPart::Key, &self.key, &mut entry.key),
            (RecordPart::Value, &self.value, &mut entry.value),
        ];
        for (part, encoder, content) in parts {
            if let (Some(format), Some(Content::Text(text) | Content::Json(text))) =
                (self.formats.of(part), &*content)
            {
                let text =
                    str::from_utf8(text).map_err(|_| format!("the {part} isn't UTF-8 text"))?;
                let bytes = format
                    .encode(text)
                    .map_err(|it| format!("the {part} is an {it}"))?;
                *content = Some(Content::Encoded(bytes.into()));
            }
            let headers = entry.headers.iter();
            let headers = headers.map(|(name, value)| (name.as_bytes(), value.as_deref()));
            match (encoder, &*content) {
                (None, Some(Content::Decoded(_))) => {
                    return Err(format!(
                        "the {part} was decoded by its schema or format: encode it again with --{part}-schema latest, or export \
                         the topic with `klamm consume --raw` and no --{part}-format"
                    ));
                }
                (None, _) | (_, None) => {}
                // It has a schema already.
                (_, Some(Content::Encoded(bytes)))
                    if part.unframe(bytes, headers.clone()).is_some() => {}
                (Some(encoder), Some(json)) => {
                    let bytes = encode(encoder, json)
                        .map_err(|it| format!("the {part} can't be encoded: {it}"))?;
                    *content = Some(Content::Encoded(bytes));
                    // The id is in the prefix now. A header with the former one would take precedence.
                    entry
                        .headers
                        .retain(|(name, _)| *name != format!("__{part}_schema_id"));
                }
            }
        }
        Ok(entry)
    }
}

/// `schema` is `latest`, a version of the subject, or a file, whose schema is registered there first.
async fn encoder(
    args: &Args,
    schema: &Option<String>,
    subject: &Option<String>,
    part: &str,
) -> Result<Option<Encoder>, CliError> {
    let Some(schema) = schema else {
        return Ok(None);
    };
    let subject = (subject.clone()).unwrap_or_else(|| format!("{}-{part}", args.topic));
    let mut registry = args.registry.client(args.bootstrap.profile()?)?;
    let (version, form) = (schema.parse().ok(), args.avro_json.into());
    if version.is_some() || schema == "latest" {
        return Ok(Some(registry.encoder(&subject, version, form).await?));
    }
    let schema = read_schema(Path::new(schema))?;
    let id = registry.register(&subject, &schema).await?;
    Ok(Some(registry.encoder_by_id(&subject, id, form).await?))
}

fn encode(encoder: &Encoder, content: &Content) -> Result<Bytes, String> {
    let text = str::from_utf8(content.bytes()).map_err(|_| "it isn't UTF-8 text")?;
    let encoded = match content {
        Content::Text(_) | Content::Encoded(_) => encoder.encode_text(text),
        _ => encoder.encode(text),
    };
    encoded.map(Bytes::from).map_err(|error| error.to_string())
}
