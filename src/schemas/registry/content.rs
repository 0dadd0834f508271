//! The content behind a schema id: a schema's text with its references, metadata and rules.

use std::borrow::Cow;
use std::fmt;
use std::sync::Arc;

use klamm_schema::SchemaType;
use md5::{Digest, Md5};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::json::null_as_default;
use crate::{Metadata, RuleSet};

/// Another schema that one refers to.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default)]
pub struct SchemaReference {
    /// As the schema's text has it.
    #[serde(deserialize_with = "null_as_default")]
    pub name: String,
    /// In the same context unless it names one.
    #[serde(deserialize_with = "null_as_default")]
    pub subject: String,
    /// In requests, -1 is the latest.
    #[serde(deserialize_with = "null_as_default")]
    pub version: i32,
}

/// Held once for each id. Two contents are equal if all of their parts are.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Content {
    pub guid: Guid,
    /// `AVRO`, `JSON`, `PROTOBUF`, or the name of a format that only another registry knows.
    pub schema_type: Cow<'static, str>,
    pub text: Arc<str>,
    pub references: Box<[SchemaReference]>,
    pub metadata: Option<Box<Metadata>>,
    pub rule_set: Option<Box<RuleSet>>,
}

impl Content {
    pub fn new(
        schema_type: Cow<'static, str>,
        text: impl Into<Arc<str>>,
        references: Vec<SchemaReference>,
        metadata: Option<Metadata>,
        rule_set: Option<RuleSet>,
    ) -> Content {
        let text = text.into();
        let guid = Guid::of(&text, &references, metadata.as_ref(), rule_set.as_ref());
        Content {
            guid,
            schema_type,
            text,
            references: references.into(),
            metadata: metadata.map(Box::new),
            rule_set: rule_set.map(Box::new),
        }
    }

    /// As records and answers have it: not at all for Avro.
    pub fn written_type(&self) -> Option<&str> {
        Some(&*self.schema_type).filter(|name| *name != SchemaType::Avro.name())
    }
}

/// A type's name as records and requests give it, without a copy of the known ones.
pub(crate) fn type_name(name: Option<&str>) -> Cow<'static, str> {
    let Some(name) = name else {
        return Cow::Borrowed(SchemaType::Avro.name());
    };
    match SchemaType::from_name(name) {
        Some(known) => Cow::Borrowed(known.name()),
        None => Cow::Owned(name.to_owned()),
    }
}

/// Names a content in every registry: the MD5 of its parts, written as a UUID.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Guid(pub [u8; 16]);

impl Guid {
    fn of(
        text: &str,
        references: &[SchemaReference],
        metadata: Option<&Metadata>,
        rule_set: Option<&RuleSet>,
    ) -> Guid {
        let mut hasher = Hasher(Md5::new());
        hasher.text(text);
        for reference in references {
            hasher.text(&reference.name);
            hasher.text(&reference.subject);
            hasher.0.update(reference.version.to_be_bytes());
        }
        if let Some(metadata) = metadata {
            hasher.mark();
            metadata.hash(&mut hasher);
        }
        if let Some(rule_set) = rule_set {
            hasher.mark();
            rule_set.hash(&mut hasher);
        }
        Guid(hasher.0.finalize().into())
    }

    /// Accepts 32 digits with or without hyphens.
    pub fn parse(text: &str) -> Option<Guid> {
        let uuid = Uuid::try_parse(&text.replace('-', "")).ok()?;
        Some(Guid(uuid.into_bytes()))
    }
}

impl fmt::Display for Guid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Uuid::from_bytes(self.0).fmt(f)
    }
}

/// Takes the parts in Confluent's order.
pub(crate) struct Hasher(Md5);

impl Hasher {
    pub fn text(&mut self, text: &str) {
        self.0.update(text);
    }

    pub fn optional(&mut self, text: &Option<String>) {
        if let Some(text) = text {
            self.text(text);
        }
    }

    /// Tells a part that is there and empty from one that isn't.
    pub fn mark(&mut self) {
        self.0.update([1]);
    }
}
