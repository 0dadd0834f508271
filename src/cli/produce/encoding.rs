//! From a line to the key and the value of a record.

use bytes::Bytes;

use super::separator::KeySeparator;
use super::Args;
use crate::error::CliError;
use crate::schema::RecordWriter;

/// How the lines of an input become records.
pub struct Encoding {
    key_separator: Option<KeySeparator>,
    key: Option<RecordWriter>,
    value: Option<RecordWriter>,
}

impl Encoding {
    /// Gets the schemas from the registry, if there are any.
    pub fn of(args: &Args) -> Result<Encoding, CliError> {
        let registry = args.registry.client(args.bootstrap.profile()?);
        let writer = |schema: &Option<String>, subject: &Option<String>, part: &str| {
            let subject = subject
                .clone()
                .unwrap_or_else(|| format!("{}-{part}", args.topic));
            let schema = schema.as_ref();
            let writer = schema
                .map(|which| RecordWriter::new(&registry, &subject, which, args.avro_json.into()));
            writer.transpose()
        };
        Ok(Encoding {
            key_separator: args.key_separator.as_deref().map(KeySeparator::new),
            key: writer(&args.key_schema, &args.key_subject, "key")?,
            value: writer(&args.value_schema, &args.value_subject, "value")?,
        })
    }

    /// `None` for an empty line where JSON is expected.
    pub fn key_and_value(&self, line: Bytes) -> Result<Option<(Option<Bytes>, Bytes)>, String> {
        if self.value.is_some() && line.trim_ascii().is_empty() {
            return Ok(None);
        }
        let (key, value) = match &self.key_separator {
            Some(separator) => separator.split(line),
            None => (None, line),
        };
        let key = key.map(|key| encoded(&self.key, key)).transpose();
        let key = key.map_err(|error| format!("the key can't be encoded: {error}"))?;
        let value = encoded(&self.value, value);
        let value = value.map_err(|error| format!("the value can't be encoded: {error}"))?;
        Ok(Some((key, value)))
    }
}

fn encoded(writer: &Option<RecordWriter>, text: Bytes) -> Result<Bytes, String> {
    match writer {
        Some(writer) => writer.write(&text).map(Bytes::from),
        None => Ok(text),
    }
}
