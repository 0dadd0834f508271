//! The text of a stored schema in the format that a request asks for.

use std::sync::Arc;

use klamm_schema::Schema;

use crate::answer::Described;
use crate::parsed::Rules;
use crate::state::Version;
use crate::{ApiError, Presentation, Registry, SchemaReference, names};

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
        described.text = match (&*self.parsed_version(subject, version)?, format) {
            (Schema::Avro(schema), "resolved") => schema.resolved_text().into(),
            (Schema::Protobuf(schema), "serialized") => schema.serialized().into(),
            _ => described.text,
        };
        Ok(described)
    }

    /// The same, with its references and tags as the request wants them.
    pub(super) fn describe_in_detail<'a>(
        &self,
        subject: &'a str,
        version: &'a Version,
        presentation: &Presentation,
    ) -> Result<Described<'a>, ApiError> {
        let mut described = self.describe(subject, version, &presentation.format)?;
        if presentation.reference_format == "qualified" {
            let qualify = |reference: &SchemaReference| SchemaReference {
                subject: names::relative_to(subject, &reference.subject),
                ..reference.clone()
            };
            described.references = described.references.iter().map(qualify).collect();
        }
        if !presentation.find_tags.is_empty() {
            described.tags = self.find_tags(subject, version, &presentation.find_tags)?;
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
