//! A schema of a request, made ready to be compared and stored.

use std::sync::Arc;

use klamm_schema::{Schema, SchemaError};

use crate::content::{Content, type_name};
use crate::parsed::{Rules, missing_reference};
use crate::{ApiError, Config, Registry, SchemaBody, SchemaReference};

pub(super) struct Draft {
    pub content: Content,
    pub schema: Arc<Schema>,
}

/// With the type, the metadata and the rules of the request.
fn content_of(body: &SchemaBody, text: Arc<str>, references: Vec<SchemaReference>) -> Content {
    let schema_type = type_name(body.schema_type.as_deref());
    let (metadata, rule_set) = (body.metadata.clone(), body.rule_set.clone());
    Content::new(schema_type, text, references, metadata, rule_set)
}

impl Registry {
    /// Parses a schema for `subject`. Its text becomes the one that the registry stores.
    pub(super) fn draft(
        &self,
        rules: Rules,
        subject: &str,
        body: &SchemaBody,
        normalize: bool,
    ) -> Result<Draft, ApiError> {
        if body.schema.trim().is_empty() {
            return Err(ApiError::invalid_schema("Empty schema"));
        }
        let mut references = self.numbered(subject, &body.references);
        let given: Arc<str> = body.schema.as_str().into();
        let schema = self.parsed.parse(
            &self.state,
            rules,
            subject,
            body.type_name(),
            &given,
            &references,
        )?;
        let text = if normalize {
            references.sort_by(|a, b| (&a.subject, a.version).cmp(&(&b.subject, b.version)));
            references.dedup();
            schema.normalized_text().into()
        } else if schema.text() == &*given {
            given
        } else {
            schema.text().into()
        };
        let content = content_of(body, text, references);
        Ok(Draft { content, schema })
    }

    /// The schema as it was sent, unparsed. Most clients send the very text that is stored.
    pub(super) fn as_sent(&self, subject: &str, body: &SchemaBody) -> Content {
        let references = self.numbered(subject, &body.references);
        content_of(body, body.schema.as_str().into(), references)
    }

    /// The same for a new schema, which may only refer to versions that aren't deleted. `config` is the subject's.
    pub(super) fn new_draft(
        &self,
        config: &Config,
        subject: &str,
        body: &SchemaBody,
        normalize: bool,
    ) -> Result<Draft, ApiError> {
        let rules = match config.validate_new_schemas {
            Some(false) => Rules::Stored,
            _ => Rules::New,
        };
        let draft = self.draft(rules, subject, body, normalize)?;
        if let (Some(true), Schema::Json(schema)) = (config.validate_fields, &*draft.schema) {
            let bad = |error: SchemaError| ApiError::invalid_schema(error.to_string());
            schema.check_names().map_err(bad)?;
        }
        for reference in &draft.content.references {
            let (_, version) = self.state.target(subject, reference);
            if version.is_none_or(|version| version.deleted) {
                return Err(ApiError::invalid_schema(missing_reference(reference)));
            }
        }
        Ok(draft)
    }

    /// With the latest version's number where a reference asks for the latest.
    fn numbered(&self, subject: &str, references: &[SchemaReference]) -> Vec<SchemaReference> {
        let mut references = references.to_vec();
        let latest = references
            .iter_mut()
            .filter(|reference| reference.version == -1);
        for reference in latest {
            let (_, latest) = self.state.target(subject, reference);
            let number = latest.and_then(|latest| i32::try_from(latest.number).ok());
            reference.version = number.unwrap_or(reference.version);
        }
        references
    }
}
