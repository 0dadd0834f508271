//! Confluent's transforms. Their source isn't public, so they follow its manual.

use std::io::Read;

use flate2::read::MultiGzDecoder;
use klamm_connect::{
    ConfigError, Data, Error, Key, Record, Result, Settings, Text, Value, Warnings,
};

use crate::date_format::DateFormat;
use crate::fields::{self, PartTransform};
use crate::routers::TimestampRouter;
use crate::transform::{Transform, Verdict};

/// A small record can decompress to a thousand times its size.
const DECOMPRESSED_BYTES_MAX: u64 = 64 << 20;

pub struct TombstoneHandler {
    behavior: String,
    warnings: Warnings,
}

impl TombstoneHandler {
    pub const KEYS: &[Key] = &[Key::choice(
        "behavior",
        &["ignore", "warn", "fail"],
        "Whether a tombstone is dropped, dropped with a warning, or an error.",
    )
    .default("warn")];

    pub fn create(settings: &Settings) -> Result<Box<dyn Transform>, ConfigError> {
        Ok(Box::new(TombstoneHandler {
            behavior: settings.text("behavior").into(),
            warnings: Warnings::default(),
        }))
    }
}

impl Transform for TombstoneHandler {
    fn apply(&mut self, record: &mut Record) -> Result<Verdict> {
        match &*self.behavior {
            _ if !record.value.value.is_null() => return Ok(Verdict::Keep),
            "fail" => return Err(Error::data("the record is a tombstone")),
            "warn" => self
                .warnings
                .about(&record.topic)
                .report("TombstoneHandler drops tombstones"),
            _ => {}
        }
        Ok(Verdict::Drop)
    }

    fn set_warnings(&mut self, warnings: Warnings) {
        self.warnings = warnings;
    }
}

pub struct GzipDecompress;

impl GzipDecompress {
    pub const KEYS: &[Key] = &[];

    pub fn create(_: &Settings) -> Result<Box<dyn PartTransform>, ConfigError> {
        Ok(Box::new(GzipDecompress))
    }
}

impl PartTransform for GzipDecompress {
    fn apply(&mut self, mut data: Data, _: &mut Record) -> Result<Data> {
        let bytes = match &mut data.value {
            Value::Null => return Ok(data),
            Value::Bytes(bytes) => bytes,
            other => {
                return Err(Error::data(format!(
                    "expected bytes, but found {}",
                    other.description()
                )));
            }
        };
        let mut plain = Vec::new();
        let read = MultiGzDecoder::new(&bytes[..])
            .take(DECOMPRESSED_BYTES_MAX + 1)
            .read_to_end(&mut plain);
        let len =
            read.map_err(|error| Error::data(error).context("the bytes aren't valid gzip"))?;
        if len as u64 > DECOMPRESSED_BYTES_MAX {
            return Err(Error::data(format!(
                "the bytes decompress to more than {} MiB",
                DECOMPRESSED_BYTES_MAX >> 20
            )));
        }
        *bytes = plain.into();
        Ok(data)
    }
}

pub struct MessageTimestampRouter {
    router: TimestampRouter,
    fields: Vec<Text>,
    format: Option<DateFormat>,
}

impl MessageTimestampRouter {
    const FORMAT: &str = "message.timestamp.format";
    pub const KEYS: &[Key] = &[
        TimestampRouter::KEYS[0],
        Key::string(
            "topic.timestamp.format",
            "A SimpleDateFormat pattern for the time in the topic, in UTC.",
        )
        .default("yyyy.MM.dd"),
        Key::list(
            "message.timestamp.keys",
            "The fields that may have the time. The first that isn't null counts.",
        )
        .required(),
        Key::string(
            Self::FORMAT,
            "A SimpleDateFormat pattern for that field. Without one it has milliseconds.",
        ),
    ];

    pub fn create(settings: &Settings) -> Result<Box<dyn Transform>, ConfigError> {
        let format = settings.get(Self::FORMAT).map(|pattern| {
            let format = DateFormat::new(pattern)?;
            format.check_readable().map(|()| format)
        });
        Ok(Box::new(MessageTimestampRouter {
            router: TimestampRouter::new(settings, "topic.timestamp.format")?,
            fields: fields::names(settings, "message.timestamp.keys"),
            format: format
                .transpose()
                .map_err(|cause| ConfigError::new(Self::FORMAT, cause))?,
        }))
    }
}

impl Transform for MessageTimestampRouter {
    fn apply(&mut self, record: &mut Record) -> Result<Verdict> {
        // A struct's integers may have another unit.
        let map @ Value::Map(_) = &record.value.value else {
            return Err(Error::data(format!(
                "expected a map without a schema, but found {}",
                record.value.value.description()
            )));
        };
        let value = self
            .fields
            .iter()
            .filter_map(|name| map.get(name))
            .find(|it| !it.is_null());
        let value =
            value.ok_or_else(|| Error::data("the value has none of message.timestamp.keys"))?;
        let text = klamm_connect::java::to_text(value);
        let time = match &self.format {
            Some(format) => format.read(&text),
            None => text.parse().map_err(|_| {
                format!(
                    "the time isn't a number of milliseconds; set {}",
                    Self::FORMAT
                )
            }),
        };
        self.router.route(record, time.map_err(Error::data)?);
        Ok(Verdict::Keep)
    }
}

pub use fields::Flatten;

/// Kafka's transform, except that a dot would lead into a nested field.
pub struct ReplaceField;

impl ReplaceField {
    pub const KEYS: &[Key] = fields::ReplaceField::KEYS;

    pub fn create(settings: &Settings) -> Result<Box<dyn PartTransform>, ConfigError> {
        match Self::KEYS
            .iter()
            .find(|key| settings.text(key.name).contains('.'))
        {
            Some(key) => Err(ConfigError::new(key.name, "nested fields aren't supported")),
            None => fields::ReplaceField::create(settings),
        }
    }
}
