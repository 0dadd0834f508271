//! [`Converter`]: the list of converters, and the choice among them.

use bytes::Bytes;

use crate::binary::BinaryConverter;
use crate::json::{self, JsonConverter};
use crate::registry::{self, Mapping, RegistryConverter};
use crate::string::{self, StringConverter};
use crate::{Environment, avro, json_schema, protobuf};
use klamm_connect::{Config, ConfigError, Data, Key, Plugin, Result, Settings, Type, Warnings};

/// A converter's own keys, followed by those that configs often keep from another converter.
macro_rules! keys {
    ($($key:expr),* $(,)?) => {
        &[
            $($key,)*
            Key::ignored("schemas.enable"),
            Key::ignored("schema.registry.url"),
            Key::ignored("converter.type"),
        ]
    };
}
pub(crate) use keys;

/// Declares each class once, for both the public list and the choice.
macro_rules! classes {
    ($($class:literal, $keys:expr, $kind:expr;)*) => {
        /// All converters, by the names of Java's classes.
        pub const CONVERTERS: &[Plugin] = &[$(Plugin::new($class, $keys)),*];
        const KINDS: &[Kind] = &[$($kind),*];
    };
}

classes! {
    "org.apache.kafka.connect.json.JsonConverter", json::KEYS, Kind::Json;
    "org.apache.kafka.connect.storage.StringConverter", string::KEYS, Kind::String;
    "org.apache.kafka.connect.storage.SimpleHeaderConverter", keys![], Kind::SimpleHeader;
    "org.apache.kafka.connect.converters.ByteArrayConverter", keys![], Kind::Binary(Type::Bytes);
    "org.apache.kafka.connect.converters.BooleanConverter", keys![], Kind::Binary(Type::Boolean);
    "org.apache.kafka.connect.converters.ShortConverter", keys![], Kind::Binary(Type::Int16);
    "org.apache.kafka.connect.converters.IntegerConverter", keys![], Kind::Binary(Type::Int32);
    "org.apache.kafka.connect.converters.LongConverter", keys![], Kind::Binary(Type::Int64);
    "org.apache.kafka.connect.converters.FloatConverter", keys![], Kind::Binary(Type::Float32);
    "org.apache.kafka.connect.converters.DoubleConverter", keys![], Kind::Binary(Type::Float64);
    "io.confluent.connect.avro.AvroConverter", avro::KEYS, Kind::Registry(avro::mapping);
    "io.confluent.connect.json.JsonSchemaConverter", json_schema::KEYS, Kind::Registry(json_schema::mapping);
    "io.confluent.connect.protobuf.ProtobufConverter", protobuf::KEYS, Kind::Registry(protobuf::mapping);
}

enum Kind {
    Json,
    String,
    SimpleHeader,
    Binary(Type),
    Registry(fn(&Settings) -> Box<dyn Mapping>),
}

/// The part of a record that a converter is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    /// `key.converter`
    Key,
    /// `value.converter`
    Value,
    /// `header.converter`
    Header,
}

/// Converts one part of a task's records. It waits only for a schema registry, and only for a new schema.
pub struct Converter {
    class: &'static str,
    format: Format,
    warnings: Warnings,
}

enum Format {
    Json(JsonConverter),
    String(StringConverter),
    SimpleHeader,
    Binary(BinaryConverter),
    Registry(Box<RegistryConverter>),
}

impl Converter {
    /// `config` has the converter's keys without their prefix, and so have the errors. An error about the class has an
    /// empty key. Nothing is contacted yet.
    pub fn new(
        class: &str,
        config: &Config,
        part: Part,
        environment: &Environment,
    ) -> Result<Converter, Vec<ConfigError>> {
        let usable = || (CONVERTERS.iter().zip(KINDS)).filter(|(_, kind)| kind.converts(part));
        let Some((plugin, kind)) = usable().find(|(plugin, _)| plugin.is_named(class)) else {
            let classes = Vec::from_iter(usable().map(|(plugin, _)| plugin.class)).join(", ");
            return Err(vec![ConfigError::new(
                "",
                format!("must be one of: {classes}"),
            )]);
        };
        let format = kind.build(&plugin.settings(config)?, part, environment);
        Ok(Converter {
            class: plugin.class,
            format: format.map_err(|error| vec![error])?,
            warnings: Warnings::default(),
        })
    }

    /// Sets where it reports what it loses, as Java does, without failing.
    pub fn set_warnings(&mut self, warnings: Warnings) {
        self.warnings = warnings;
    }

    /// The full name of its class.
    pub fn class(&self) -> &'static str {
        self.class
    }

    /// Appends the bytes of `data`. Returns `false` if they are null. After that or an error, `out` is unchanged.
    pub async fn encode(&mut self, topic: &str, data: &Data, out: &mut Vec<u8>) -> Result<bool> {
        let start = out.len();
        let written = match &mut self.format {
            Format::Json(json) => json.encode(data, out),
            Format::String(string) => string.encode(&data.value, out),
            Format::SimpleHeader => Ok(string::encode_header(&data.value, out)),
            Format::Binary(binary) => binary.encode(&data.value, out),
            Format::Registry(registry) => registry.encode(topic, data, out, &self.warnings).await,
        };
        written.inspect_err(|_| out.truncate(start))
    }

    /// The data that the bytes hold. Its strings and bytes may share their buffer.
    pub async fn decode(&mut self, topic: &str, bytes: Option<Bytes>) -> Result<Data> {
        self.decode_with_headers(topic, bytes, std::iter::empty())
            .await
    }

    /// Like [`Converter::decode`], for a record whose headers may hold the id of its schema.
    pub async fn decode_with_headers<'a>(
        &mut self,
        topic: &str,
        bytes: Option<Bytes>,
        headers: impl Iterator<Item = (&'a [u8], Option<&'a [u8]>)>,
    ) -> Result<Data> {
        match &mut self.format {
            Format::Json(json) => json.decode(bytes, self.warnings.about(topic)),
            Format::String(string) => string.decode(bytes),
            Format::SimpleHeader => Ok(string::decode_header(bytes)),
            Format::Binary(binary) => binary.decode(bytes),
            Format::Registry(registry) => match bytes {
                Some(bytes) => {
                    let (id, data) = registry.unframe(bytes, headers)?;
                    registry.decode(topic, id, data, &self.warnings).await
                }
                None => Ok(Data::default()),
            },
        }
    }
}

impl Kind {
    fn converts(&self, part: Part) -> bool {
        match self {
            Kind::SimpleHeader => part == Part::Header,
            Kind::Registry(_) => part != Part::Header,
            _ => true,
        }
    }

    fn build(
        &self,
        settings: &Settings,
        part: Part,
        environment: &Environment,
    ) -> Result<Format, ConfigError> {
        registry::refuse_password_in_url(settings)?;
        Ok(match self {
            Kind::Json => Format::Json(JsonConverter::new(settings)?),
            Kind::String => Format::String(StringConverter::new(settings)?),
            Kind::SimpleHeader => Format::SimpleHeader,
            Kind::Binary(kind) => Format::Binary(BinaryConverter::new(kind.clone())),
            Kind::Registry(mapping) => {
                let converter =
                    RegistryConverter::new(mapping(settings), settings, part, environment);
                Format::Registry(Box::new(converter?))
            }
        })
    }
}
