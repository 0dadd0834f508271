//! [`Validator`]: checks keys or values against a topic's rule for schemas.
//!
//! A schema counts while it is a version of the subject that isn't deleted, not even softly. Subjects are those of the
//! default context, or what they are an alias of.

use std::collections::BTreeSet;
use std::collections::btree_map::{BTreeMap, Entry};
use std::ops::Deref;
use std::sync::Arc;

use klamm_model::{SchemaRule, SchemaValidation, SubjectNameStrategy};
use klamm_schema::{Framed, RecordPart, Schema, SchemaError, SchemaIdentifier};
use thiserror::Error;

use crate::Registry;
use crate::content::Guid;
use crate::names::{self, DEFAULT_CONTEXT};
use crate::state::Version;

/// The largest JSON text that is validated. Parsed, it can take 30 times as much memory.
const JSON_BYTES_MAX: usize = 4 << 20;

/// Why a key or value is refused. The text continues "its key" or "its value".
#[derive(Clone, Debug, Error, PartialEq, Eq)]
pub enum Violation {
    /// It wasn't written by a serialiser that uses the registry.
    #[error("has no schema id")]
    NoId,
    /// No subject has the schema.
    #[error("has the schema {0}, which isn't registered")]
    UnknownSchema(SchemaIdentifier),
    /// This subject doesn't have the schema.
    #[error("has the schema {0}, which isn't registered under the subject {1}")]
    NotInSubject(SchemaIdentifier, String),
    /// The strategy needs a name, but the type has none.
    #[error("has the schema {0}, which has no record name to derive the subject from")]
    NoRecordName(SchemaIdentifier),
    /// Another registry has stored a schema that this one can't parse.
    #[error("has the schema {0}, which can't be parsed: {1}")]
    InvalidSchema(SchemaIdentifier, String),
    /// It is too large to be decoded.
    #[error("has {0} bytes of JSON, but at most {JSON_BYTES_MAX} can be validated")]
    TooLarge(usize),
    /// It isn't a value of its schema.
    #[error("doesn't match the schema {0}: {1}")]
    InvalidPayload(SchemaIdentifier, SchemaError),
}

impl Violation {
    /// Whether the registration of a schema could end it.
    pub fn is_unknown_schema(&self) -> bool {
        matches!(
            self,
            Violation::UnknownSchema(_) | Violation::NotInSubject(..)
        )
    }
}

/// Checks the keys or the values of one batch. It looks up each schema once.
pub struct Validator<'a, F> {
    /// Returns the registry for one look-up, so that no lock is held while records are decoded.
    registry: F,
    topic: &'a str,
    part: RecordPart,
    rule: SchemaRule,
    found: BTreeMap<SchemaIdentifier, Found>,
}

/// A schema that is registered.
struct Found {
    /// `None` if the rule doesn't need it. The error is kept too, since parsing is expensive.
    schema: Option<Result<Arc<Schema>, Violation>>,
    /// Record names whose subjects have the schema. A Protobuf schema can have several.
    record_names: BTreeSet<String>,
}

impl<'a, F, R> Validator<'a, F>
where
    F: Fn() -> R,
    R: Deref<Target = Registry>,
{
    /// For this part of a topic's records.
    pub fn new(registry: F, topic: &'a str, part: RecordPart, rule: SchemaRule) -> Self {
        Validator {
            registry,
            topic,
            part,
            rule,
            found: BTreeMap::new(),
        }
    }

    /// Checks the key or value of a record with these headers. Null passes, since it deletes a key of a compacted topic.
    #[inline]
    pub fn check<'r>(
        &mut self,
        bytes: Option<&'r [u8]>,
        headers: impl Iterator<Item = (&'r [u8], Option<&'r [u8]>)>,
    ) -> Result<(), Violation> {
        let Some(bytes) = bytes else {
            return Ok(());
        };
        let Some(framed) = self.part.unframe(bytes, headers) else {
            return Err(Violation::NoId);
        };
        if !self.rule.needs_schema() && self.found.contains_key(&framed.schema) {
            return Ok(());
        }
        self.check_framed(framed)
    }

    fn check_framed(&mut self, framed: Framed<'_>) -> Result<(), Violation> {
        let (id, topic) = (framed.schema, self.topic);
        let found = match self.found.entry(id) {
            Entry::Occupied(found) => found.into_mut(),
            Entry::Vacant(new) => {
                new.insert((self.registry)().find(id, topic, self.part, self.rule)?)
            }
        };
        let Some(schema) = &found.schema else {
            return Ok(());
        };
        let (schema, data) = (schema.as_ref().map_err(Clone::clone)?, framed.data());
        if self.rule.strategy != SubjectNameStrategy::TopicName {
            let name = (schema.record_name(&data)).ok_or(Violation::NoRecordName(id))?;
            if !found.record_names.contains(&*name) {
                let subject = match self.rule.strategy {
                    SubjectNameStrategy::TopicRecordName => format!("{topic}-{name}"),
                    _ => name.to_string(),
                };
                (self.registry)().find_in_subject(id, &subject)?;
                found.record_names.insert(name.into_owned());
            }
        }
        match self.rule.validation {
            SchemaValidation::Id => Ok(()),
            SchemaValidation::Payload
                if matches!(**schema, Schema::Json(_)) && data.len() > JSON_BYTES_MAX =>
            {
                Err(Violation::TooLarge(data.len()))
            }
            SchemaValidation::Payload => {
                (schema.validate(&data)).map_err(|error| Violation::InvalidPayload(id, error))
            }
        }
    }
}

impl Registry {
    fn find(
        &self,
        id: SchemaIdentifier,
        topic: &str,
        part: RecordPart,
        rule: SchemaRule,
    ) -> Result<Found, Violation> {
        let (subject, version) = match rule.strategy {
            SubjectNameStrategy::TopicName => {
                self.find_in_subject(id, &format!("{topic}-{part}"))?
            }
            // The subject depends on the schema.
            _ => self.find_anywhere(id).ok_or(Violation::UnknownSchema(id))?,
        };
        let parse = || {
            let schema = self.parsed_version(&subject, version);
            schema.map_err(|error| Violation::InvalidSchema(id, error.message))
        };
        Ok(Found {
            schema: rule.needs_schema().then(parse),
            record_names: BTreeSet::new(),
        })
    }

    /// Returns the version with its subject, which is another one if `subject` is an alias.
    fn find_in_subject(
        &self,
        id: SchemaIdentifier,
        subject: &str,
    ) -> Result<(String, &Version), Violation> {
        let subject = self.actual(subject);
        let version = self
            .ids(names::context(&subject), id)
            .flat_map(|id| self.state.versions_of_subject_with_id(&subject, id))
            .find(|version| !version.deleted);
        match version {
            Some(version) => Ok((subject, version)),
            None => Err(Violation::NotInSubject(id, subject)),
        }
    }

    fn find_anywhere(&self, id: SchemaIdentifier) -> Option<(String, &Version)> {
        let id = self.ids(DEFAULT_CONTEXT, id).next()?;
        let (subject, version) = self.any_use(DEFAULT_CONTEXT, id)?;
        Some((subject.to_string(), version))
    }

    /// A GUID can have several ids after an import.
    fn ids(&self, context: &str, id: SchemaIdentifier) -> impl Iterator<Item = u32> + use<> {
        let ids = match id {
            SchemaIdentifier::Id(id) => vec![id],
            SchemaIdentifier::Guid(guid) => {
                let ids = self.state.ids_with_guid(context, Guid(guid.into_bytes()));
                ids.collect()
            }
        };
        ids.into_iter()
    }
}
