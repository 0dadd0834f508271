//! Whether a schema gets along with the versions before it.

use klamm_schema::{Difference, Schema};
use serde::Serialize;

use super::draft::Draft;
use super::reserved;
use crate::content::Content;
use crate::state::Version;
use crate::{Answer, ApiError, Config, Registry, SchemaBody, VersionId};

/// A longer schema is cut in messages.
const QUOTED_BYTES_MAX: usize = 10 << 10;

/// More are only counted.
const DIFFERENCES_MAX: usize = 1000;

#[derive(Serialize)]
struct Verdict {
    is_compatible: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    messages: Option<Vec<String>>,
}

impl Registry {
    pub(super) fn test_compatibility(
        &self,
        subject: &str,
        version: Option<VersionId>,
        body: &SchemaBody,
        normalize: bool,
        verbose: bool,
    ) -> Result<Answer, ApiError> {
        let subject = self.actual(subject);
        let versions: Vec<&Version> = match version {
            None => self.state.undeleted(&subject).collect(),
            Some(VersionId::Latest) => self.state.latest(&subject).into_iter().collect(),
            Some(VersionId::Number(number)) => {
                let version = self
                    .state
                    .version(&subject, number)
                    .filter(|it| !it.deleted);
                vec![version.ok_or_else(|| ApiError::version_not_found(number))?]
            }
        };
        let config = self.config_in_scope(&subject);
        let normalize = normalize || config.normalize == Some(true);
        let messages = self
            .new_draft(&config, &subject, body, normalize)
            .and_then(|draft| self.conflicts(&subject, &config, &draft, &versions));
        let messages = match messages {
            Err(error) if verbose && error.code == 42201 => vec![error.message],
            messages => messages?,
        };
        Answer::json(&Verdict {
            is_compatible: messages.is_empty(),
            messages: verbose.then_some(messages),
        })
    }

    /// Why a schema can't follow some versions, which are in the order of their numbers. The newest version that it conflicts
    /// with is compared, and no other. Empty if it can.
    pub(super) fn conflicts(
        &self,
        subject: &str,
        config: &Config,
        draft: &Draft,
        versions: &[&Version],
    ) -> Result<Vec<String>, ApiError> {
        let level = config.compatibility_level.unwrap_or_default();
        let mut messages = Vec::new();
        if config.validate_fields == Some(true) {
            messages.extend(reserved::conflicts(draft, versions.last().copied()));
        }
        let group = |content: &Content| {
            let name = config.compatibility_group.as_ref()?;
            content.metadata.as_ref()?.properties.get(name).cloned()
        };
        let own_group = group(&draft.content);
        let compared = versions
            .iter()
            .rev()
            .filter(|version| group(&version.content) == own_group)
            .take(if level.is_transitive() { usize::MAX } else { 1 });
        if level.is_backward() || level.is_forward() {
            for version in compared {
                let conflicts = self.conflicts_with(subject, config, draft, version)?;
                if !conflicts.is_empty() {
                    messages.extend(conflicts);
                    break;
                }
            }
        }
        if !messages.is_empty() {
            let level = serde_json::to_value(level).unwrap_or_default();
            messages.push(format!(
                "{{validateFields: '{}', compatibility: '{}'}}",
                config.validate_fields == Some(true),
                level.as_str().unwrap_or_default(),
            ));
        }
        Ok(messages)
    }

    fn conflicts_with(
        &self,
        subject: &str,
        config: &Config,
        draft: &Draft,
        version: &Version,
    ) -> Result<Vec<String>, ApiError> {
        if draft.content.schema_type != version.content.schema_type {
            return Ok(vec![
                "Incompatible because of different schema type".to_owned(),
            ]);
        }
        let level = config.compatibility_level.unwrap_or_default();
        let earlier = self.parsed_version(subject, version).map_err(|error| {
            let message = format!(
                "Version {} can't be compared: {}",
                version.number, error.message
            );
            ApiError::invalid_schema(message)
        })?;
        let mut messages = Vec::new();
        let mut compare = |reader: &Schema, writer: &Schema| {
            let differences = reader.differences_from(writer);
            let shown = differences.iter().take(DIFFERENCES_MAX);
            messages.extend(shown.map(describe));
            if differences.len() > DIFFERENCES_MAX {
                messages.push(format!(
                    "{{moreDifferences: {}}}",
                    differences.len() - DIFFERENCES_MAX
                ));
            }
        };
        if level.is_forward() {
            compare(&earlier, &draft.schema);
        }
        if level.is_backward() {
            compare(&draft.schema, &earlier);
        }
        if !messages.is_empty() {
            messages.push(format!("{{oldSchemaVersion: {}}}", version.number));
            messages.push(quote(&version.content.text));
        }
        Ok(messages)
    }
}

fn describe(difference: &Difference) -> String {
    format!(
        "{{errorType:'{}', description:'{} (path '{}')'}}",
        difference.kind, difference.message, difference.path
    )
}

fn quote(text: &str) -> String {
    match (QUOTED_BYTES_MAX..text.len()).find(|end| text.is_char_boundary(*end)) {
        None => format!("{{oldSchema: '{text}'}}"),
        Some(end) => format!("{{oldSchema: <truncated> '{}...'}}", &text[..end]),
    }
}
