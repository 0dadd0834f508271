//! Keys and values of the records in `_schemas`, byte for byte as Confluent's registry writes them.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use serde::de::Visitor;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;
use thiserror::Error;

use crate::answer::is_empty;
use crate::content::{Content, type_name};
use crate::json::{null_as_default, to_bytes};
use crate::state::Version;
use crate::{ApiError, Config, Metadata, Mode, RuleSet, SchemaReference};

/// Fields that this version of Klamm doesn't know. They are written again with the others.
pub type Unknown = BTreeMap<String, Value>;

/// A record to append to `_schemas`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    /// JSON.
    pub key: Vec<u8>,
    /// JSON, or nothing if the record deletes.
    pub value: Option<Vec<u8>>,
}

/// More than a record has in a batch besides its key and value, together with the header of the batch.
const OVERHEAD: usize = 100;

impl Record {
    /// The most that it needs in a batch.
    pub(crate) fn bytes_max(&self) -> usize {
        self.key.len() + self.value.as_ref().map_or(0, Vec::len) + OVERHEAD
    }
}

/// Why a record of `_schemas` was skipped.
#[derive(Clone, Debug, Error, PartialEq, Eq)]
pub enum RecordError {
    /// It isn't what a registry writes.
    #[error("its {part} can't be read: {reason}")]
    Unreadable {
        /// `key` or `value`.
        part: &'static str,
        /// Of the JSON parser.
        reason: String,
    },
    /// Two schemas have the same id. The first one counts, as in Confluent's registry.
    #[error("version {version} of subject '{subject}' has the id {id} of another schema")]
    DuplicateId {
        /// The version that was skipped.
        subject: String,
        /// See `subject`.
        version: u32,
        /// See `subject`.
        id: u32,
    },
}

/// A record's key. The subject `""` stands for all subjects.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Key {
    Schema(Arc<str>, u32),
    Config(Arc<str>),
    Mode(Arc<str>),
    DeleteSubject(Arc<str>),
    ClearSubject(Arc<str>),
    Context(Arc<str>),
    /// Registries write one to learn the end of the topic.
    Noop,
    /// Of a kind that only newer registries have.
    Unknown,
}

/// The fields of all kinds of keys, in the order in which each kind has them.
#[derive(Serialize, Deserialize)]
struct KeyFields<'a> {
    keytype: Cow<'a, str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    tenant: Option<Cow<'a, str>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    context: Option<Cow<'a, str>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    subject: Option<Cow<'a, str>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    version: Option<u32>,
    #[serde(default)]
    magic: u32,
}

/// The only one that a registry outside of Confluent's cloud has.
const TENANT: &str = "default";

impl Key {
    pub fn read(bytes: &[u8]) -> Result<Key, RecordError> {
        let fields: KeyFields = read("key", bytes)?;
        let subject: Arc<str> = crate::names::normalize(&fields.subject.unwrap_or_default()).into();
        Ok(match &*fields.keytype {
            "SCHEMA" if fields.magic > 1 => {
                return Err(RecordError::Unreadable {
                    part: "key",
                    reason: format!("its magic byte is {}", fields.magic),
                });
            }
            "SCHEMA" => Key::Schema(subject, fields.version.unwrap_or_default()),
            "CONFIG" => Key::Config(subject),
            "MODE" => Key::Mode(subject),
            "DELETE_SUBJECT" => Key::DeleteSubject(subject),
            "CLEAR_SUBJECT" => Key::ClearSubject(subject),
            "CONTEXT" => Key::Context(fields.context.unwrap_or_default().into()),
            "NOOP" => Key::Noop,
            _ => Key::Unknown,
        })
    }

    pub fn bytes(&self) -> Result<Vec<u8>, ApiError> {
        let (keytype, name, version) = match self {
            Key::Schema(subject, version) => ("SCHEMA", &**subject, Some(*version)),
            Key::Config(subject) => ("CONFIG", &**subject, None),
            Key::Mode(subject) => ("MODE", &**subject, None),
            Key::DeleteSubject(subject) => ("DELETE_SUBJECT", &**subject, None),
            Key::ClearSubject(subject) => ("CLEAR_SUBJECT", &**subject, None),
            Key::Context(context) => ("CONTEXT", &**context, None),
            Key::Noop | Key::Unknown => ("NOOP", "", None),
        };
        let is_context = matches!(self, Key::Context(_));
        let name = Some(Cow::Borrowed(name)).filter(|name| !name.is_empty());
        to_bytes(&KeyFields {
            keytype: keytype.into(),
            tenant: is_context.then_some(TENANT.into()),
            context: name.clone().filter(|_| is_context),
            subject: name.filter(|_| !is_context),
            version,
            magic: u32::from(version.is_some()),
        })
    }

    pub fn with(&self, value: &impl Serialize) -> Result<Record, ApiError> {
        Ok(Record {
            key: self.bytes()?,
            value: Some(to_bytes(value)?),
        })
    }
}

/// Reads a key or a value.
pub(crate) fn read<'a, T: Deserialize<'a>>(
    part: &'static str,
    bytes: &'a [u8],
) -> Result<T, RecordError> {
    serde_json::from_slice(bytes).map_err(|error| RecordError::Unreadable {
        part,
        reason: error.to_string(),
    })
}

/// The value of a [`Key::Noop`], which only Klamm writes and reads.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct NoopValue {
    /// The highest id that was given in each context where its schema is deleted.
    pub max_ids: BTreeMap<Arc<str>, u32>,
}

/// The value of a [`Key::Schema`].
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct SchemaValue<'a> {
    #[serde(borrow, default)]
    subject: Cow<'a, str>,
    version: u32,
    id: u32,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    schema_type: Option<Cow<'a, str>>,
    #[serde(
        default,
        deserialize_with = "null_as_default",
        skip_serializing_if = "is_empty"
    )]
    references: Cow<'a, [SchemaReference]>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    metadata: Option<Cow<'a, Metadata>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    rule_set: Option<Cow<'a, RuleSet>>,
    schema: Text,
    #[serde(default)]
    deleted: bool,
    #[serde(flatten)]
    unknown: Cow<'a, Unknown>,
}

/// Is read without a copy in between, since texts are most of what a registry reads.
#[derive(Serialize)]
struct Text(Arc<str>);

impl<'de> Deserialize<'de> for Text {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Text, D::Error> {
        struct TextVisitor;

        impl Visitor<'_> for TextVisitor {
            type Value = Text;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a schema's text")
            }

            fn visit_str<E>(self, text: &str) -> Result<Text, E> {
                Ok(Text(text.into()))
            }
        }

        deserializer.deserialize_str(TextVisitor)
    }
}

impl<'a> SchemaValue<'a> {
    pub fn new(subject: &'a str, version: &'a Version) -> SchemaValue<'a> {
        let content = &version.content;
        SchemaValue {
            subject: subject.into(),
            version: version.number,
            id: version.id,
            schema_type: content.written_type().map(Cow::Borrowed),
            references: Cow::Borrowed(&content.references),
            metadata: content.metadata.as_deref().map(Cow::Borrowed),
            rule_set: content.rule_set.as_deref().map(Cow::Borrowed),
            schema: Text(content.text.clone()),
            deleted: version.deleted,
            unknown: match &version.unknown {
                Some(unknown) => Cow::Borrowed(unknown),
                None => Cow::Owned(Unknown::new()),
            },
        }
    }

    /// `number` is the key's.
    pub fn into_version(self, number: u32) -> Version {
        let mut unknown = self.unknown.into_owned();
        unknown.retain(|name, _| !matches!(name.as_str(), "offset" | "ts"));
        let content = Content::new(
            type_name(self.schema_type.as_deref()),
            self.schema.0,
            self.references.into_owned(),
            self.metadata.map(Cow::into_owned),
            self.rule_set.map(Cow::into_owned),
        );
        Version {
            number,
            id: self.id,
            deleted: self.deleted,
            content: Arc::new(content),
            unknown: (!unknown.is_empty()).then(|| Box::new(unknown)),
        }
    }
}

/// The values of all other keys, in the order in which each has its fields.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct SubjectValue<'a> {
    #[serde(skip_serializing_if = "Option::is_none")]
    tenant: Option<Cow<'a, str>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    context: Option<Cow<'a, str>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    subject: Option<Cow<'a, str>>,
    /// Of a [`Key::DeleteSubject`]: this version and all before it are deleted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub version: Option<u32>,
    /// Of a [`Key::Mode`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mode: Option<Mode>,
}

impl<'a> SubjectValue<'a> {
    pub fn of_context(context: &'a str) -> SubjectValue<'a> {
        SubjectValue {
            tenant: Some(TENANT.into()),
            context: Some(context.into()),
            ..SubjectValue::default()
        }
    }

    pub fn of_subject(subject: &'a str) -> SubjectValue<'a> {
        SubjectValue {
            subject: (!subject.is_empty()).then(|| subject.into()),
            ..SubjectValue::default()
        }
    }
}

/// The value of a [`Key::Config`].
#[derive(Serialize, Deserialize)]
pub(crate) struct ConfigValue<'a> {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    subject: Option<Cow<'a, str>>,
    #[serde(flatten)]
    pub config: Cow<'a, Config>,
}

impl<'a> ConfigValue<'a> {
    pub fn new(subject: &'a str, config: &'a Config) -> ConfigValue<'a> {
        ConfigValue {
            subject: (!subject.is_empty()).then(|| subject.into()),
            config: Cow::Borrowed(config),
        }
    }
}
