//! Requests for subjects and their versions that change nothing.

use std::collections::BTreeMap;

use super::View;
use crate::answer::Described;
use crate::state::Version;
use crate::{
    Answer, ApiError, Deleted, Filter, Page, Presentation, Registry, SubjectVersion, VersionId,
    names,
};
use klamm_model::Collect;

impl Registry {
    pub(super) fn list_subjects(
        &self,
        filter: &Filter,
        page: Page,
        view: View<'_>,
    ) -> Result<Answer, ApiError> {
        let subjects = self.state.subjects_with_prefix(&filter.prefix);
        let subjects = subjects.filter(|(subject, versions)| {
            let is_deleted = versions.iter().all(|version| version.deleted);
            filter.deleted.includes(is_deleted) && view.shows(subject)
        });
        Answer::json(&page.of(subjects.map(|(subject, _)| &**subject)))
    }

    pub(super) fn list_versions(
        &self,
        subject: &str,
        deleted: Deleted,
        deleted_as_negative: bool,
        page: Page,
    ) -> Result<Answer, ApiError> {
        let subject = self.actual(subject);
        let with_deleted = deleted != Deleted::Without;
        if !self.state.has_subject(&subject, with_deleted) {
            return Err(ApiError::subject_not_found(&subject));
        }
        let versions = self.state.versions(&subject).iter();
        let versions = versions
            .filter(|version| deleted_as_negative || deleted.includes(version.deleted))
            .map(|version| match i64::from(version.number) {
                number if deleted_as_negative && version.deleted => -number,
                number => number,
            });
        Answer::json(&page.of(versions))
    }

    pub(super) fn get_version(
        &self,
        which: &SubjectVersion,
        deleted: bool,
        presentation: &Presentation,
    ) -> Result<Answer, ApiError> {
        let (subject, version) = self.find_version(which, deleted)?;
        let schema = self.describe_in_detail(&subject, version, presentation)?;
        match presentation.only_text {
            true => Ok(schema.text_alone()),
            false => Answer::json(&schema.full()),
        }
    }

    pub(super) fn list_referrers(
        &self,
        which: &SubjectVersion,
        deleted: bool,
        page: Page,
        view: View<'_>,
    ) -> Result<Answer, ApiError> {
        let (subject, version) = self.find_version(which, true)?;
        let referrers = self
            .state
            .referrers(&subject.into(), version.number, deleted);
        let ids = referrers
            .filter(|(subject, _)| view.shows(subject))
            .map(|(subject, version)| (names::context(subject), version.id))
            .collect_set();
        Answer::json(&page.of(ids.into_iter().map(|(_, id)| id)))
    }

    pub(super) fn find_by_metadata(
        &self,
        subject: &str,
        properties: &[(String, String)],
        deleted: bool,
        format: &str,
    ) -> Result<Answer, ApiError> {
        let subject = self.actual(subject);
        let has_all = |version: &&Version| {
            let metadata = version.content.metadata.as_ref();
            metadata.is_some_and(|metadata| {
                let mut wanted = properties.iter();
                wanted.all(|(name, value)| metadata.properties.get(name) == Some(value))
            })
        };
        let mut versions = self.state.versions(&subject).iter().rev();
        let found = versions.find(|version| (deleted || !version.deleted) && has_all(version));
        match found {
            Some(version) => Answer::json(&self.describe(&subject, version, format)?.full()),
            None if self.state.has_subject(&subject, deleted) => Err(ApiError::schema_not_found()),
            None => Err(ApiError::subject_not_found(&subject)),
        }
    }

    pub(super) fn list_schemas(
        &self,
        filter: &Filter,
        latest_only: bool,
        with_aliases: bool,
        rule_type: &str,
        page: Page,
        view: View<'_>,
    ) -> Result<Answer, ApiError> {
        let aliases = match with_aliases {
            true => self.aliases(&filter.prefix, view),
            false => BTreeMap::new(),
        };
        let matching = self.state.subjects_with_prefix(&filter.prefix);
        let mut subjects: Vec<&str> = matching.map(|(subject, _)| &**subject).collect();
        if with_aliases {
            subjects.extend(aliases.keys().map(String::as_str));
            subjects.sort_unstable();
            subjects.dedup();
        }
        subjects.retain(|subject| view.shows(subject));
        let has_rule = |version: &&Version| {
            let rules = version.content.rule_set.as_ref();
            rule_type.is_empty() || rules.is_some_and(|rules| rules.has_type(rule_type))
        };
        let schemas = subjects.into_iter().flat_map(|subject| {
            let versions = self.state.versions(subject).iter().rev();
            let versions = versions.filter(|version| filter.deleted.includes(version.deleted));
            let count = if latest_only { 1 } else { usize::MAX };
            let versions: Vec<&Version> = versions.take(count).filter(has_rule).collect();
            versions
                .into_iter()
                .rev()
                .map(move |version| Described::new(subject, version))
        });
        let schemas = page.of(schemas);
        let described = schemas.iter().map(|schema| {
            let mut schema = schema.full();
            schema.aliases = aliases.get(schema.subject()).cloned().unwrap_or_default();
            schema
        });
        Answer::json(&described.collect::<Vec<_>>())
    }

    /// The names that begin with a prefix and stand for another subject, by that subject.
    fn aliases(&self, prefix: &str, view: View<'_>) -> BTreeMap<String, Vec<&str>> {
        let mut aliases = BTreeMap::<String, Vec<&str>>::new();
        for (name, alias) in self.state.aliases() {
            if names::has_prefix(name, prefix) && view.shows(name) {
                aliases
                    .entry(names::relative_to(name, alias))
                    .or_default()
                    .push(name);
            }
        }
        aliases
    }

    /// Looks in all contexts if the subject names none.
    pub(super) fn find_version(
        &self,
        which: &SubjectVersion,
        deleted: bool,
    ) -> Result<(String, &Version), ApiError> {
        let subject = self.actual(&which.subject);
        let found = self.find_in_contexts(&subject, |subject| {
            let version = match which.version {
                VersionId::Latest => self.state.latest(subject),
                VersionId::Number(number) => self.state.version(subject, number),
            };
            Ok(version.filter(|version| deleted || !version.deleted))
        })?;
        found.ok_or_else(
            || match (self.state.has_subject(&subject, deleted), which.version) {
                (false, _) => ApiError::subject_not_found(&subject),
                (true, VersionId::Latest) => ApiError::version_not_found(-1),
                (true, VersionId::Number(number)) => ApiError::version_not_found(number),
            },
        )
    }
}
