//! Adds a version to a subject.

use std::sync::Arc;

use super::draft::Draft;
use super::look_up::Among;
use crate::answer::Described;
use crate::content::Content;
use crate::names;
use crate::parsed::Rules;
use crate::records::{Key, SchemaValue, SubjectValue};
use crate::state::Version;
use crate::{Answer, ApiError, Decision, Metadata, Record, Registry, SchemaBody};

impl Registry {
    pub(super) fn register(
        &self,
        subject: &str,
        body: &SchemaBody,
        normalize: bool,
        force: bool,
        format: &str,
    ) -> Result<Decision, ApiError> {
        body.rule_set
            .as_ref()
            .map_or(Ok(()), crate::RuleSet::check)?;
        let subject = self.actual(subject);
        if !names::is_subject(&subject) {
            return Err(ApiError::invalid_subject(&subject));
        }
        let config = self.config_in_scope(&subject);
        let normalize = normalize || config.normalize == Some(true);
        if !config.completes_schemas()
            && let Some(version) = self.find_registered(&subject, body, normalize)?
        {
            return self.registered(&subject, version, body, format, Vec::new());
        }
        self.check_registrable(&subject, body.given_id().is_some())?;
        let is_import = self.mode_in_scope(&subject).takes_ids();
        let draft = match is_import {
            true => self.draft(Rules::Imported, &subject, body, false)?,
            false => {
                let body = self.completed_body(&subject, body);
                self.new_draft(&config, &subject, &body, normalize)?
            }
        };
        if body.version == 0 {
            let found = self.find_draft(&subject, &draft, Among::Undeleted);
            if let Some(version) = found.filter(|version| has_id(version, body)) {
                return self.registered(&subject, version, body, format, Vec::new());
            }
        }
        if !is_import && !force {
            let versions = Vec::from_iter(self.state.undeleted(&subject));
            let conflicts = self.conflicts(&subject, &config, &draft, &versions)?;
            if !conflicts.is_empty() {
                return Err(ApiError::new(
                    409,
                    format!(
                        "Schema being registered is incompatible with an earlier schema for \
                         subject \"{subject}\", details: [{}]",
                        conflicts.join(", ")
                    ),
                ));
            }
        }
        let version = self.new_version(&subject, body, draft, is_import)?;
        let records = self.registration(&subject, &version)?;
        self.registered(&subject, &version, body, format, records)
    }

    /// The version that the client would get again, if the schema is there already.
    fn find_registered(
        &self,
        subject: &str,
        body: &SchemaBody,
        normalize: bool,
    ) -> Result<Option<&Version>, ApiError> {
        if body.schema.trim().is_empty() || !self.state.has_subject(subject, false) {
            return Ok(None);
        }
        let among = match body.version {
            ..0 => Among::Latest,
            _ => Among::Undeleted,
        };
        let found = self.find_text(subject, body, normalize, among)?;
        let Ok(number @ 1..) = u32::try_from(body.version) else {
            return Ok(found.filter(|version| has_id(version, body)));
        };
        Ok(self.state.version(subject, number).filter(|version| {
            let is_equal = found.is_some_and(|found| found.content == version.content);
            is_equal && !version.deleted && body.given_id() == Some(version.id)
        }))
    }

    /// A request for a new version may leave out what the latest one has.
    pub(super) fn completed_body(&self, subject: &str, body: &SchemaBody) -> SchemaBody {
        let latest = self.state.latest(subject);
        let mut body = self.completed(subject, body, latest);
        if let (true, Some(latest)) = (body.schema.trim().is_empty(), latest) {
            body.schema = latest.content.text.to_string();
            body.schema_type = Some(latest.content.schema_type.to_string());
            body.references = latest.content.references.to_vec();
        }
        body
    }

    /// Gives the schema its number and its id.
    fn new_version(
        &self,
        subject: &str,
        body: &SchemaBody,
        draft: Draft,
        is_import: bool,
    ) -> Result<Version, ApiError> {
        let latest = self.state.versions(subject).last();
        let next = after(latest.map_or(0, |version| version.number))?;
        let number = u32::try_from(body.version).unwrap_or_default();
        let number = if number == 0 { next } else { number };
        if number != next && !is_import {
            return Err(ApiError::invalid_schema(
                "Version is not one more than previous version",
            ));
        }
        let content = match is_import {
            true => draft.content,
            false => with_version_noted(draft.content, number, body.version != 0),
        };
        let context = names::context(subject);
        let id = match body.given_id() {
            Some(id) => {
                let holder = self.any_use(context, id);
                if holder.is_some_and(|(_, version)| *version.content != content) {
                    return Err(ApiError::not_permitted(format!(
                        "Overwrite new schema with id {id} in context {context} is not permitted."
                    )));
                }
                id
            }
            None => match self.id_of(context, &content) {
                Some(id) => id,
                None => after(self.state.id_max(context))?,
            },
        };
        Ok(Version {
            number,
            id,
            deleted: false,
            content: Arc::new(content),
            unknown: None,
        })
    }

    /// The id that a schema has under other subjects of the context.
    fn id_of(&self, context: &str, content: &Content) -> Option<u32> {
        let mut ids = self.state.ids_with_guid(context, content.guid);
        ids.find(|id| {
            let holder = self.any_use(context, *id);
            holder.is_some_and(|(_, version)| *version.content == *content)
        })
    }

    fn registration(&self, subject: &str, version: &Version) -> Result<Vec<Record>, ApiError> {
        let subject: Arc<str> = subject.into();
        let context = names::context(&subject);
        let mut records = Vec::new();
        if self.state.lacks_context(context) {
            let key = Key::Context(context.into());
            records.push(key.with(&SubjectValue::of_context(context))?);
        }
        // A deleted version with the same id is replaced, unless a reference needs its number.
        let replaced = self.state.versions(&subject).iter().filter(|other| {
            other.deleted
                && other.id == version.id
                && other.number < version.number
                && !self.state.is_referenced(&subject, other.number, true)
        });
        for other in replaced {
            let key = Key::Schema(subject.clone(), other.number);
            records.extend(self.state.deletions(&key)?);
        }
        let key = Key::Schema(subject.clone(), version.number);
        let record = key.with(&SchemaValue::new(&subject, version))?;
        let bytes = record.value.as_ref().map_or(0, Vec::len);
        if bytes > self.settings.record_bytes_max {
            let limit = self.settings.record_bytes_max;
            let message = format!(
                "Register operation failed because schema is too large: it needs {bytes} bytes, and the limit is {limit}"
            );
            return Err(ApiError::new(42209, message));
        }
        records.push(record);
        Ok(records)
    }

    fn registered(
        &self,
        subject: &str,
        version: &Version,
        body: &SchemaBody,
        format: &str,
        records: Vec<Record>,
    ) -> Result<Decision, ApiError> {
        let described: Described = self.describe(subject, version, format)?;
        let mut answer = described.registered();
        // The client in Python remembers the schema of the answer as if it had the form that was sent.
        if body.is_descriptor() && format != "serialized" {
            answer.schema = None;
        }
        Ok(Decision::new(records, Answer::json(&answer)?))
    }
}

/// Whether it is the version that the client means, if that gives an id.
fn has_id(version: &Version, body: &SchemaBody) -> bool {
    body.given_id().is_none_or(|id| id == version.id)
}

/// The next id or version. Clients read both as signed numbers of 32 bits.
fn after(highest: u32) -> Result<u32, ApiError> {
    if highest >= i32::MAX as u32 {
        let message = format!("No more ids or versions are available after {highest}");
        return Err(ApiError::store(message));
    }
    Ok(highest + 1)
}

/// Puts the new version's number into metadata that has one. With `always`, into any.
fn with_version_noted(content: Content, number: u32, always: bool) -> Content {
    let metadata = content.metadata.as_deref();
    if !always && !metadata.is_some_and(Metadata::has_version) {
        return content;
    }
    let mut metadata = metadata.cloned().unwrap_or_default();
    metadata.set_version(number);
    Content::new(
        content.schema_type,
        content.text,
        content.references.into(),
        Some(metadata),
        content.rule_set.map(|rule_set| *rule_set),
    )
}
