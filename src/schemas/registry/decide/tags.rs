//! The tags in a schema's text. Changing them registers a new version.

use std::borrow::Cow;

use klamm_schema::SchemaTags;

use crate::parsed::Rules;
use crate::state::Version;
use crate::{ApiError, Decision, Registry, RuleSet, SchemaBody, SubjectVersion, TagChanges};

/// As a request's version: the next one, which its metadata will note.
const NEXT_NOTED: i32 = -1;

impl Registry {
    pub(super) fn change_tags(
        &self,
        which: &SubjectVersion,
        changes: &TagChanges,
    ) -> Result<Decision, ApiError> {
        let (subject, version) = self.find_version(which, false)?;
        // A change doesn't reach into other contexts, as a look-up does.
        if subject != self.actual(&which.subject) {
            return Err(ApiError::subject_not_found(&which.subject));
        }
        let content = &version.content;
        let metadata = changes.metadata.as_ref().or(content.metadata.as_deref());
        let mut copy = SchemaBody {
            schema: content.text.to_string(),
            schema_type: Some(content.schema_type.to_string()),
            references: content.references.to_vec(),
            metadata: Some(metadata.map(|it| it.without_version()).unwrap_or_default()),
            rule_set: self.changed_rules(&subject, changes)?,
            version: changes
                .new_version
                .filter(|number| *number > 0)
                .unwrap_or(NEXT_NOTED),
            ..SchemaBody::default()
        };
        let (add, remove) = (&changes.tags_to_add, &changes.tags_to_remove);
        copy.schema = self.text_with_tags(&subject, &copy, add, remove)?;
        self.register(&which.subject, &copy, false, false, "")
    }

    /// A schema to register, with the tags that its request asks for in its text.
    pub(super) fn with_requested_tags<'b>(
        &self,
        subject: &str,
        body: &'b SchemaBody,
    ) -> Result<Cow<'b, SchemaBody>, ApiError> {
        let (add, remove) = (&body.schema_tags_to_add, &body.schema_tags_to_remove);
        let has_changes = !add.is_empty() || !remove.is_empty();
        if !has_changes && !body.propagate_schema_tags {
            return Ok(Cow::Borrowed(body));
        }
        let subject = self.actual(subject);
        let mut body = self.completed_body(&subject, body);
        if has_changes {
            body.schema = self.text_with_tags(&subject, &body, add, remove)?;
            if body.version == 0 {
                body.version = NEXT_NOTED;
            }
        }
        if let (true, Some(latest)) = (body.propagate_schema_tags, self.state.latest(&subject)) {
            let tags = self.parsed_version(&subject, latest)?.tags();
            body.schema = self.text_with_tags(&subject, &body, &tags, &[])?;
        }
        Ok(Cow::Owned(body))
    }

    /// The entities that have one of the wanted tags, with all their tags.
    pub(super) fn find_tags(
        &self,
        subject: &str,
        version: &Version,
        wanted: &[String],
    ) -> Result<Vec<SchemaTags>, ApiError> {
        let mut found = self.parsed_version(subject, version)?.tags();
        found.retain(|it| wanted.iter().any(|tag| tag == "*" || it.tags.contains(tag)));
        Ok(found)
    }

    fn text_with_tags(
        &self,
        subject: &str,
        body: &SchemaBody,
        add: &[SchemaTags],
        remove: &[SchemaTags],
    ) -> Result<String, ApiError> {
        let schema = self.draft(Rules::Stored, subject, body, false)?.schema;
        let text = schema.text_with_tags(add, remove);
        text.map_err(|error| {
            ApiError::invalid_schema(format!("The tags can't be changed: {error}"))
        })
    }

    /// `None` keeps those of the latest version.
    fn changed_rules(
        &self,
        subject: &str,
        changes: &TagChanges,
    ) -> Result<Option<RuleSet>, ApiError> {
        if changes.rules_to_merge.is_none() && changes.rules_to_remove.is_none() {
            return Ok(changes.rule_set.clone());
        }
        if changes.rule_set.is_some() {
            let message =
                "A request can't have a ruleSet together with rulesToMerge or rulesToRemove";
            return Err(ApiError::new(42210, message));
        }
        let latest = self.state.latest(subject);
        let latest = latest.and_then(|latest| latest.content.rule_set.as_deref().cloned());
        let mut rules = RuleSet::merge(latest, changes.rules_to_merge.clone());
        if let (Some(rules), Some(names)) = (&mut rules, &changes.rules_to_remove) {
            rules.remove(names);
        }
        Ok(rules)
    }
}
