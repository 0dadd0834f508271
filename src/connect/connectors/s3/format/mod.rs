//! The formats of files, and [`Draft`]: a file that is being written in memory.

mod avro;
mod parquet;

use std::borrow::Cow;
use std::io::Write;

use ::parquet::basic::Compression;
use flate2::write::GzEncoder;
use klamm_connect::{
    ConfigError, Data, Error, Field, Record, Result, Schema, Settings, Struct, Type, Value, java,
};
use klamm_converters::{AvroOptions, write_json, write_json_base64};

use self::avro::{AvroFile, Codec};
use self::parquet::ParquetFile;
use super::keys::{AVRO, JSON, PARQUET};
use super::layout;

/// Which parts of records are stored, and how.
pub struct Formats {
    values: Part,
    keys: Option<Part>,
    headers: Option<(Part, HeaderSchemas)>,
    writes_tombstones: bool,
}

/// The values, the keys or the headers.
pub struct Part {
    name: &'static str,
    pub extension: String,
    format: Format,
}

enum Format {
    Lines(Lines),
    Avro(AvroOptions, Codec),
    Parquet(Compression),
}

/// Records one after another, each followed by a separator.
#[derive(Clone)]
struct Lines {
    write: fn(&Data, &mut Vec<u8>) -> Result<()>,
    separator: String,
    gzip: Option<flate2::Compression>,
}

/// The parts of one record that are stored, the value first.
pub struct Contents<'a>([Option<(&'a Part, Cow<'a, Data>)>; 3]);

impl Contents<'_> {
    pub fn iter(&self) -> impl Iterator<Item = (&Part, &Data)> {
        self.0.iter().flatten().map(|(part, data)| (*part, &**data))
    }

    pub fn is_tombstone(&self) -> bool {
        self.0[0].is_none()
    }
}

impl Formats {
    pub fn new(settings: &Settings) -> Result<Formats, ConfigError> {
        let companion = |switch, name, class, suffix| {
            let part = || Part::new(settings, name, class, suffix);
            settings.boolean(switch).then(part).transpose()
        };
        let keys = companion("store.kafka.keys", "key", "keys.format.class", ".keys")?;
        let headers = companion(
            "store.kafka.headers",
            "headers",
            "headers.format.class",
            ".headers",
        )?;
        let writes_tombstones = settings.text("behavior.on.null.values") == "write";
        if writes_tombstones && keys.is_none() {
            let message = "must be true if behavior.on.null.values is write";
            return Err(ConfigError::new("store.kafka.keys", message));
        }
        Ok(Formats {
            values: Part::new(settings, "value", "format.class", "")?,
            keys,
            headers: headers.map(|part| (part, HeaderSchemas::new())),
            writes_tombstones,
        })
    }

    pub fn contents<'a>(&'a self, record: &'a Record) -> Result<Contents<'a>> {
        let is_tombstone = record.value.value.is_null();
        if is_tombstone && !self.writes_tombstones {
            return Err(Error::data(
                "the record is a tombstone; see behavior.on.null.values",
            ));
        }
        Ok(Contents([
            (!is_tombstone).then_some((&self.values, Cow::Borrowed(&record.value))),
            (self.keys.as_ref()).map(|part| (part, Cow::Borrowed(&record.key))),
            (self.headers.as_ref()).map(|(part, it)| (part, Cow::Owned(it.headers(record)))),
        ]))
    }
}

impl Part {
    fn new(
        settings: &Settings,
        name: &'static str,
        class_key: &str,
        suffix: &str,
    ) -> Result<Part, ConfigError> {
        let gzip = (settings.text("s3.compression.type") == "gzip").then(|| {
            let level = u32::try_from(settings.integer::<i32>("s3.compression.level"));
            level.map(flate2::Compression::new).unwrap_or_default()
        });
        let lines = |write, separator, extension: &str| {
            let extension = format!("{extension}{}", gzip.map_or("", |_| ".gz"));
            (
                Format::Lines(Lines {
                    write,
                    separator,
                    gzip,
                }),
                extension,
            )
        };
        let (format, extension) = match settings.text(class_key) {
            AVRO | PARQUET if gzip.is_some() && suffix.is_empty() => {
                let message = "applies only to JSON and bytes; see avro.codec and parquet.codec";
                return Err(ConfigError::new("s3.compression.type", message));
            }
            AVRO => (
                Format::Avro(avro::options(settings), Codec::new(settings)),
                ".avro".into(),
            ),
            PARQUET => match settings.text("parquet.codec") {
                "gzip" => (
                    Format::Parquet(Compression::GZIP(Default::default())),
                    ".gz.parquet".into(),
                ),
                "snappy" => (
                    Format::Parquet(Compression::SNAPPY),
                    ".snappy.parquet".into(),
                ),
                _ => (
                    Format::Parquet(Compression::UNCOMPRESSED),
                    ".parquet".into(),
                ),
            },
            JSON => match settings.text("json.decimal.format") {
                "NUMERIC" => lines(write_json as _, "\n".into(), ".json"),
                _ => lines(write_json_base64 as _, "\n".into(), ".json"),
            },
            _ => {
                let extension = layout::plain_text(settings, "format.bytearray.extension", "")?;
                lines(write_bytes as _, separator(settings)?, &extension)
            }
        };
        Ok(Part {
            name,
            extension: format!("{suffix}{extension}"),
            format,
        })
    }
}

fn separator(settings: &Settings) -> Result<String, ConfigError> {
    let key = "format.bytearray.separator";
    serde_json::from_str(&format!("\"{}\"", settings.text(key))).map_err(|_| {
        ConfigError::new(
            key,
            r#"must be text with escapes such as \n, \" and \u001e"#,
        )
    })
}

fn write_bytes(data: &Data, out: &mut Vec<u8>) -> Result<()> {
    match &data.value {
        Value::Bytes(bytes) => out.extend_from_slice(bytes),
        Value::String(text) => out.extend_from_slice(text.as_bytes()),
        other => {
            let found = other.description();
            return Err(Error::data(format!(
                "ByteArrayFormat needs bytes or a string, not {found}"
            )));
        }
    }
    Ok(())
}

/// A record's headers are stored as an array of their names and texts.
struct HeaderSchemas {
    header: Schema,
    array: Schema,
}

impl HeaderSchemas {
    fn new() -> HeaderSchemas {
        let header = Schema::of_struct([
            Field::new("key", Schema::of(Type::String)),
            Field::new("value", Schema::of(Type::String).optional()),
        ]);
        let array = Schema::of(Type::Array(header.clone()));
        HeaderSchemas { header, array }
    }

    fn headers(&self, record: &Record) -> Data {
        let headers = record.headers.iter().map(|header| {
            let value = Some(&header.data.value).filter(|it| !it.is_null());
            let values = vec![header.name.clone().into(), value.map(java::to_text).into()];
            Value::from(Struct::new(&self.header, values))
        });
        Data::new(&self.array, headers.collect::<Vec<_>>())
    }
}

/// Each [`Draft::push`] is followed by [`Draft::keep`] or [`Draft::discard`], so a record that fails halfway, or in a
/// companion, leaves no trace.
pub struct Draft {
    part: &'static str,
    /// The schema that all its records share, unless they are lines.
    schema: Option<Schema>,
    body: Body,
}

enum Body {
    /// With the length of the complete records.
    Lines(Lines, Vec<u8>, usize),
    Avro(Box<AvroFile>),
    Parquet(ParquetFile),
}

impl Draft {
    /// An empty file for data like this.
    pub fn new(part: &Part, first: &Data) -> Result<Draft> {
        let (name, schema) = (part.name, first.schema.as_ref());
        let body = match (&part.format, schema) {
            (Format::Lines(lines), _) => Ok(Body::Lines(lines.clone(), Vec::new(), 0)),
            (Format::Avro(options, codec), _) => {
                AvroFile::new(schema, *options, *codec).map(|file| Body::Avro(file.into()))
            }
            (Format::Parquet(compression), Some(schema)) => {
                ParquetFile::new(schema, name, name == "value", *compression).map(Body::Parquet)
            }
            (Format::Parquet(_), None) => Err(Error::data(
                "Parquet needs a schema; use a converter that provides one, such as JsonConverter with schemas.enable=true and schema.content",
            )),
        };
        Ok(Draft {
            part: name,
            schema: first.schema.clone(),
            body: body.map_err(|error| error.context(format_args!("the record's {name}")))?,
        })
    }

    /// Whether the data has the file's schema, if the file has one.
    pub fn accepts(&self, data: &Data) -> bool {
        matches!(self.body, Body::Lines(..)) || self.schema == data.schema
    }

    pub fn push(&mut self, data: &Data) -> Result<()> {
        let pushed = match &mut self.body {
            Body::Lines(lines, bytes, _) => (lines.write)(data, bytes)
                .map(|()| bytes.extend_from_slice(lines.separator.as_bytes())),
            Body::Avro(file) => file.push(&data.value),
            Body::Parquet(file) => file.push(&data.value),
        };
        pushed.map_err(|error| error.context(format_args!("the record's {}", self.part)))
    }

    pub fn keep(&mut self) {
        match &mut self.body {
            Body::Lines(_, bytes, kept) => *kept = bytes.len(),
            Body::Avro(file) => file.keep(),
            Body::Parquet(file) => file.keep(),
        }
    }

    pub fn discard(&mut self) {
        match &mut self.body {
            Body::Lines(_, bytes, kept) => cut(bytes, *kept),
            Body::Avro(file) => file.discard(),
            Body::Parquet(file) => file.discard(),
        }
    }

    /// About how much memory it takes. It never shrinks.
    pub fn bytes(&self) -> usize {
        match &self.body {
            Body::Lines(_, bytes, _) => bytes.len(),
            Body::Avro(file) => file.bytes(),
            Body::Parquet(file) => file.bytes(),
        }
    }

    /// The file's contents. The digest is a source of bytes that differ between files.
    pub fn finish(self, digest: &[u8; 32]) -> Result<Vec<u8>> {
        match self.body {
            Body::Lines(Lines { gzip: None, .. }, bytes, _) => Ok(bytes),
            Body::Lines(
                Lines {
                    gzip: Some(level), ..
                },
                bytes,
                _,
            ) => {
                let mut encoder = GzEncoder::new(Vec::new(), level);
                let written = encoder.write_all(&bytes);
                written
                    .and_then(|()| encoder.finish())
                    .map_err(Error::fatal)
            }
            Body::Avro(file) => file.finish(digest).map_err(Error::fatal),
            Body::Parquet(file) => file.finish(),
        }
    }
}

/// Also returns the memory of a large record that is discarded, since nothing counts it.
fn cut<T>(buffer: &mut Vec<T>, length: usize) {
    buffer.truncate(length);
    buffer.shrink_to(2 * length);
}
