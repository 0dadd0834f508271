//! [`LatestVersions`]: reads old and new records of a subject alike.

use std::collections::HashMap;

use klamm_schema::Schema;

use crate::{RegistryClient, SerdesError};

/// Resolves schemas against the version that was their subject's latest when it was first needed. So a rename doesn't affect
/// a reader that is running.
#[derive(Debug, Default)]
pub struct LatestVersions(HashMap<String, Subject>);

#[derive(Debug, Default)]
struct Subject {
    versions: Vec<(u32, Schema)>,
    reader: Option<Schema>,
}

impl LatestVersions {
    /// See [`Schema::read_as`]. `None` if the writer is that version, isn't one of the subject, or is a JSON Schema.
    pub async fn resolve(
        &mut self,
        registry: &mut RegistryClient,
        subject: &str,
        writer: &Schema,
    ) -> Result<Option<Schema>, SerdesError> {
        let known = self.0.entry(subject.to_owned()).or_default();
        if !known.has(writer) && !matches!(writer, Schema::Json(_)) {
            known.versions = registry.history(subject).await?;
        }
        if !known.has(writer) {
            return Ok(None);
        }
        if known.reader.is_none() {
            // The history has deleted versions too.
            let latest = registry.latest_id(subject).await?;
            let latest = known.versions.iter().find(|(id, _)| Some(*id) == latest);
            known.reader = latest.or(known.versions.last()).map(|it| it.1.clone());
        }
        let history = Vec::from_iter(known.versions.iter().map(|it| &it.1));
        let reader = known
            .reader
            .as_ref()
            .filter(|it| it.text() != writer.text());
        let resolved = reader.map(|it| writer.read_as(it, &history)).transpose();
        resolved.map_err(|it| SerdesError::InvalidSchema(it.to_string()))
    }
}

impl Subject {
    fn has(&self, schema: &Schema) -> bool {
        self.versions.iter().any(|it| it.1.text() == schema.text())
    }
}
