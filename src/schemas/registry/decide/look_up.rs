//! Which version of a subject has a schema.

use klamm_schema::Schema;
use klamm_schema::avro::AvroSchema;

use super::draft::Draft;
use crate::content::Content;
use crate::parsed::Rules;
use crate::state::Version;
use crate::{Answer, ApiError, Metadata, Registry, RuleSet, SchemaBody, SchemaReference, names};

/// Which versions of a subject count.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Among {
    All,
    Undeleted,
    /// The highest that isn't deleted.
    Latest,
}

impl Registry {
    pub(super) fn look_up(
        &self,
        subject: &str,
        body: &SchemaBody,
        normalize: bool,
        deleted: bool,
        format: &str,
    ) -> Result<Answer, ApiError> {
        let actual = self.actual(subject);
        let normalize = normalize || self.config_in_scope(&actual).normalize == Some(true);
        let found = self.find_in_contexts(&actual, |name| {
            match self.find_schema(name, body, normalize, deleted) {
                // References of another context may be missing here.
                Err(_) if *name != *actual => Ok(None),
                found => found,
            }
        })?;
        match found {
            Some((name, version)) => Answer::json(&self.describe(&name, version, format)?.full()),
            None if self.state.has_subject(&actual, deleted) => Err(ApiError::schema_not_found()),
            None => Err(ApiError::subject_not_found(&actual)),
        }
    }

    /// The subject's version with this schema, or, if it has none, with what the latest version and the config would add.
    fn find_schema(
        &self,
        subject: &str,
        body: &SchemaBody,
        normalize: bool,
        deleted: bool,
    ) -> Result<Option<&Version>, ApiError> {
        if !self.state.has_subject(subject, deleted) {
            return Ok(None);
        }
        let among = match deleted {
            true => Among::All,
            false => Among::Undeleted,
        };
        if let Some(version) = self.find_text(subject, body, normalize, among)? {
            return Ok(Some(version));
        }
        let Some(latest) = self.state.latest(subject) else {
            return Ok(None);
        };
        let completed = self.completed(subject, body, Some(latest));
        if completed == *body {
            return Ok(None);
        }
        self.find_text(subject, &completed, normalize, among)
    }

    /// The subject's version with this schema. A text that is stored as it was sent isn't parsed.
    pub(super) fn find_text(
        &self,
        subject: &str,
        body: &SchemaBody,
        normalize: bool,
        among: Among,
    ) -> Result<Option<&Version>, ApiError> {
        if !normalize {
            let sent = self.as_sent(subject, body);
            if let Some(version) = self.find_content(subject, &sent, among) {
                return Ok(Some(version));
            }
        }
        let rules = match self.mode_in_scope(subject).takes_ids() {
            true => Rules::Imported,
            false => Rules::Stored,
        };
        let draft = self.draft(rules, subject, body, normalize)?;
        Ok(self.find_draft(subject, &draft, among))
    }

    /// The subject's version with this schema.
    pub(super) fn find_draft(
        &self,
        subject: &str,
        draft: &Draft,
        among: Among,
    ) -> Option<&Version> {
        self.find_content(subject, &draft.content, among)
            .or_else(|| self.find_equivalent(subject, draft, among))
    }

    /// The highest version that is the same Avro schema with another text.
    fn find_equivalent(&self, subject: &str, draft: &Draft, among: Among) -> Option<&Version> {
        let Schema::Avro(schema) = &*draft.schema else {
            return None;
        };
        let mut versions = self
            .newest_first(subject, among)
            .filter(|version| has_same_additions(&draft.content, version));
        versions
            .find(|version| self.is_equivalent(subject, schema, &draft.content.references, version))
    }

    /// The order of attributes doesn't count. Clients in Java send a schema with all definitions in it, even if it was
    /// registered with references.
    fn is_equivalent(
        &self,
        subject: &str,
        schema: &AvroSchema,
        references: &[SchemaReference],
        version: &Version,
    ) -> bool {
        let stored = &version.content;
        let is_resolved = references.is_empty() && !stored.references.is_empty();
        if !is_resolved
            && (*stored.references != *references || !can_be_reordered(&stored.text, schema.text()))
        {
            return false;
        }
        let parsed = self.parsed_version(subject, version);
        let Ok(Schema::Avro(parsed)) = parsed.as_deref() else {
            return false;
        };
        if !is_resolved {
            return parsed.normalized_text() == schema.normalized_text();
        }
        let resolved = parsed.resolved_text();
        can_be_reordered(&resolved, schema.text())
            && AvroSchema::parse_stored(&resolved, &[])
                .is_ok_and(|parsed| parsed.normalized_text() == schema.normalized_text())
    }

    /// The highest version that is equal, or else equal but for the version that its metadata notes.
    pub(super) fn find_content(
        &self,
        subject: &str,
        content: &Content,
        among: Among,
    ) -> Option<&Version> {
        let is_equal = |version: &&Version| {
            version.content.guid == content.guid && *version.content == *content
        };
        let is_similar = |version: &&Version| is_same_but_for_version(content, version);
        let equal = self.newest_first(subject, among).find(is_equal);
        equal.or_else(|| self.newest_first(subject, among).find(is_similar))
    }

    fn newest_first(
        &self,
        subject: &str,
        among: Among,
    ) -> impl Iterator<Item = &Version> + use<'_> {
        let versions = self.state.versions(subject).iter().rev();
        let count = match among {
            Among::Latest => 1,
            _ => usize::MAX,
        };
        versions
            .filter(move |version| among == Among::All || !version.deleted)
            .take(count)
    }

    /// The request with the metadata and rules that a new version gets: its own, or else those of the version before it,
    /// with what the subject's config adds.
    pub(super) fn completed(
        &self,
        subject: &str,
        body: &SchemaBody,
        previous: Option<&Version>,
    ) -> SchemaBody {
        let config = self.config_in_scope(subject);
        let previous = previous.map(|version| &version.content);
        let mut body = body.clone();
        let metadata = body
            .metadata
            .or_else(|| previous?.metadata.as_deref().cloned());
        let metadata = Metadata::merge(config.default_metadata, metadata);
        body.metadata = Metadata::merge(metadata, config.override_metadata);
        let rule_set = body
            .rule_set
            .or_else(|| previous?.rule_set.as_deref().cloned());
        let rule_set = RuleSet::merge(config.default_rule_set, rule_set);
        body.rule_set = RuleSet::merge(rule_set, config.override_rule_set);
        body
    }

    /// Looks in a subject, and if that names no context and has nothing, in the subjects of that name in all contexts.
    pub(super) fn find_in_contexts<T>(
        &self,
        subject: &str,
        find: impl Fn(&str) -> Result<Option<T>, ApiError>,
    ) -> Result<Option<(String, T)>, ApiError> {
        let others = self.state.contexts().skip(1);
        let others = others.filter(|_| names::context(subject) == names::DEFAULT_CONTEXT);
        let others = others.map(|context| names::join(context, subject));
        for name in [subject.to_owned()].into_iter().chain(others) {
            if let Some(found) = find(&name)? {
                return Ok(Some((name, found)));
            }
        }
        Ok(None)
    }
}

/// Whether two texts consist of the same bytes, most likely. It is much faster than parsing them.
fn can_be_reordered(one: &str, other: &str) -> bool {
    let sum = |text: &str| -> u64 { text.bytes().map(|byte| u64::from(byte).pow(4)).sum() };
    one.len() == other.len() && sum(one) == sum(other)
}

fn is_same_but_for_version(content: &Content, version: &Version) -> bool {
    let stored = &*version.content;
    content.schema_type == stored.schema_type
        && content.text == stored.text
        && content.references == stored.references
        && has_same_additions(content, version)
}

/// Whether metadata and rules are equal. The version that metadata note may be missing on one side.
fn has_same_additions(content: &Content, version: &Version) -> bool {
    let given = content.metadata.as_deref();
    let stored = version.content.metadata.as_deref();
    if content.rule_set != version.content.rule_set {
        return false;
    }
    match (
        given.and_then(Metadata::version),
        stored.and_then(Metadata::version),
    ) {
        (Some(number), None) if number != i64::from(version.number) => false,
        (None, Some(_)) | (Some(_), None) => {
            let without_version = |metadata: Option<&Metadata>| {
                metadata.map(Metadata::without_version).unwrap_or_default()
            };
            without_version(given) == without_version(stored)
        }
        _ => given == stored,
    }
}
