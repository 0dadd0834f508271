//! The text of a stored schema in the format that a request asks for.

use std::borrow::Cow;
use std::sync::Arc;

use klamm_schema::Schema;

use crate::answer::Described;
use crate::parsed::Rules;
use crate::state::Version;
use crate::{names, ApiError, Registry, SchemaReference};

impl Registry {
    /// A version with its text in `format`. As in Confluent's registry, an unknown format is none.
    pub(super) fn describe<'a>(
        &self,
        subject: &'a str,
        version: &'a Version,
        format: &str,
    ) -> Result<Described<'a>, ApiError> {
        let mut described = Described::new(subject, version);
        if !matches!(format, "resolved" | "serialized") {
            return Ok(described);
        }
        let schema = self.parsed_version(subject, version)?;
        match (&*schema, format) {
            (Schema::Avro(schema), "resolved") => {
                described.text = Cow::Owned(schema.resolved_text());
            }
            (Schema::Protobuf(schema), "serialized") => {
                described.text = Cow::Owned(schema.serialized());
            }
            _ => {}
        }
        Ok(described)
    }

    /// The same, with contexts in front of its references' subjects if `reference_format` is `qualified`, and with the
    /// entities that have one of `find_tags`.
    pub(super) fn describe_in_detail<'a>(
        &self,
        subject: &'a str,
        version: &'a Version,
        format: &str,
        reference_format: &str,
        find_tags: &[String],
    ) -> Result<Described<'a>, ApiError> {
        let mut described = self.describe(subject, version, format)?;
        if reference_format == "qualified" {
            let qualify = |reference: &SchemaReference| SchemaReference {
                subject: names::relative_to(subject, &reference.subject),
                ..reference.clone()
            };
            described.references = described.references.iter().map(qualify).collect();
        }
        if !find_tags.is_empty() {
            described.tags = self.find_tags(subject, version, find_tags)?;
        }
        Ok(described)
    }

    /// A stored schema, parsed.
    pub(crate) fn parsed_version(
        &self,
        subject: &str,
        version: &Version,
    ) -> Result<Arc<Schema>, ApiError> {
        let content = &version.content;
        self.parsed.parse(
            &self.state,
            Rules::Stored,
            subject,
            &content.schema_type,
            &content.text,
            &content.references,
        )
    }
}
