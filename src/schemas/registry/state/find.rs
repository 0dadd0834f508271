//! Questions to the state.

use std::collections::BTreeMap;
use std::iter::once;
use std::ops::Bound;
use std::sync::Arc;

use super::{State, Version};
use crate::content::Guid;
use crate::names::{self, ANY_CONTEXT, DEFAULT_CONTEXT, GLOBAL};
use crate::records::{Key, NoopValue, Record};
use crate::{ApiError, Config, Mode, SchemaReference};
use klamm_model::Collect;

/// Where a version is, or would be.
pub(super) fn place(versions: &[Version], number: u32) -> Result<usize, usize> {
    versions.binary_search_by_key(&number, |version| version.number)
}

pub(super) fn version<'a>(
    subjects: &'a BTreeMap<Arc<str>, Vec<Version>>,
    subject: &str,
    number: u32,
) -> Option<&'a Version> {
    let versions = subjects.get(subject)?;
    versions.get(place(versions, number).ok()?)
}

impl State {
    /// In the order of their numbers, with the deleted ones.
    pub fn versions(&self, subject: &str) -> &[Version] {
        self.subjects.get(subject).map_or(&[], Vec::as_slice)
    }

    /// Also one that is deleted.
    pub fn version(&self, subject: &str, number: u32) -> Option<&Version> {
        version(&self.subjects, subject, number)
    }

    /// The version that a schema of `subject` refers to, and its subject.
    pub fn target(&self, subject: &str, reference: &SchemaReference) -> (String, Option<&Version>) {
        let target = names::relative_to(subject, &reference.subject);
        let version = match u32::try_from(reference.version) {
            Ok(number) => self.version(&target, number),
            Err(_) => self.latest(&target),
        };
        (target, version)
    }

    /// The versions that aren't deleted, in the order of their numbers.
    pub fn undeleted(&self, subject: &str) -> impl DoubleEndedIterator<Item = &Version> + use<'_> {
        self.versions(subject).iter().filter(|it| !it.deleted)
    }

    /// The highest version that isn't deleted.
    pub fn latest(&self, subject: &str) -> Option<&Version> {
        self.undeleted(subject).next_back()
    }

    /// Whether the subject has versions, with or without the deleted ones.
    pub fn has_subject(&self, subject: &str, deleted: bool) -> bool {
        self.versions(subject)
            .iter()
            .any(|version| deleted || !version.deleted)
    }

    /// The subject itself, or all subjects of a context, or, for `""` and the global context, all that there are.
    pub fn subjects_under<'a>(
        &'a self,
        name: &'a str,
    ) -> impl Iterator<Item = (&'a Arc<str>, &'a [Version])> {
        let start = if name == GLOBAL { "" } else { name };
        let is_context = start.is_empty() || names::split(start).1.is_empty();
        self.subjects_from(start)
            .take_while(move |(subject, _)| match is_context {
                true => subject.starts_with(start),
                false => ***subject == *start,
            })
    }

    /// Those that [`names::has_prefix`] accepts.
    pub fn subjects_with_prefix<'a>(
        &'a self,
        prefix: &'a str,
    ) -> impl Iterator<Item = (&'a Arc<str>, &'a [Version])> {
        let start = match prefix.starts_with(ANY_CONTEXT) {
            true => "",
            false => names::without_default_context(prefix),
        };
        self.subjects_from(start)
            .take_while(move |(subject, _)| subject.starts_with(start))
            .filter(move |(subject, _)| names::has_prefix(subject, prefix))
    }

    fn subjects_from(
        &self,
        start: &str,
    ) -> impl Iterator<Item = (&Arc<str>, &[Version])> + use<'_> {
        self.subjects
            .range::<str, _>((Bound::Included(start), Bound::Unbounded))
            .map(|(subject, versions)| (subject, versions.as_slice()))
    }

    /// The names of contexts that are known, the default one first.
    pub fn contexts(&self) -> impl Iterator<Item = &str> {
        let others = self
            .contexts
            .iter()
            .filter(|(_, context)| context.is_recorded || !context.is_empty());
        let others = others
            .map(|(name, _)| &**name)
            .filter(|name| *name != DEFAULT_CONTEXT);
        [DEFAULT_CONTEXT].into_iter().chain(others)
    }

    /// The subjects and versions that have an id, with the deleted ones.
    pub fn versions_with_id(
        &self,
        context: &str,
        id: u32,
    ) -> impl Iterator<Item = (&Arc<str>, u32)> + use<'_> {
        let context = self.contexts.get(context).into_iter();
        context.flat_map(move |context| context.versions(id))
    }

    /// The versions of one subject that have an id, with the deleted ones.
    pub fn versions_of_subject_with_id(
        &self,
        subject: &str,
        id: u32,
    ) -> impl Iterator<Item = &Version> + use<'_> {
        let context = self.contexts.get(names::context(subject));
        let found = context.zip(self.subjects.get_key_value(subject));
        found
            .into_iter()
            .flat_map(move |(context, (subject, versions))| {
                let numbers = context.versions_of(subject, id);
                numbers.filter_map(|number| versions.get(place(versions, number).ok()?))
            })
    }

    /// The ids of a content in a context, the lowest first.
    pub fn ids_with_guid(&self, context: &str, guid: Guid) -> impl Iterator<Item = u32> + use<'_> {
        let context = self.contexts.get(context).into_iter();
        context.flat_map(move |context| context.ids(guid))
    }

    /// The highest id that was ever given in a context, as far as records tell.
    pub fn id_max(&self, context: &str) -> u32 {
        self.contexts
            .get(context)
            .map_or(0, |context| context.id_max)
    }

    /// Whether the context needs a record before its first subject.
    pub fn lacks_context(&self, context: &str) -> bool {
        let is_recorded = self.contexts.get(context).is_some_and(|it| it.is_recorded);
        context != DEFAULT_CONTEXT && !is_recorded
    }

    /// The subjects and versions that refer to a version, with or without the deleted ones.
    pub fn referrers(
        &self,
        subject: &Arc<str>,
        number: u32,
        deleted: bool,
    ) -> impl Iterator<Item = (&Arc<str>, &Version)> + use<'_> {
        let first = (subject.clone(), number, Arc::from(""), 0);
        let target = subject.clone();
        self.links
            .range(first..)
            .take_while(move |(subject, version, _, _)| *subject == target && *version == number)
            .filter_map(|(_, _, subject, number)| Some((subject, self.version(subject, *number)?)))
            .filter(move |(_, version)| deleted || !version.deleted)
    }

    /// Whether a version has any [referrers](State::referrers).
    pub fn is_referenced(&self, subject: &Arc<str>, number: u32, deleted: bool) -> bool {
        self.referrers(subject, number, deleted).next().is_some()
    }

    /// The config set for exactly this subject or context.
    pub fn config(&self, name: &str) -> Option<&Config> {
        self.configs.get(name)
    }

    /// The names that stand for another subject, with that.
    pub fn aliases(&self) -> impl Iterator<Item = (&str, &str)> {
        let configs = self.configs.iter();
        configs.filter_map(|(name, config)| Some((&**name, config.alias.as_deref()?)))
    }

    /// The mode set for exactly this subject or context.
    pub fn mode(&self, name: &str) -> Option<Mode> {
        self.modes.get(name).copied()
    }

    /// Subjects of a context that have a mode of their own.
    pub fn subjects_with_mode<'a>(
        &'a self,
        context: &'a str,
    ) -> impl Iterator<Item = &'a Arc<str>> {
        self.modes.keys().filter(move |name| {
            let (other, subject) = names::split(name);
            other == context && !subject.is_empty()
        })
    }

    /// The records that delete a version for good. If it has the highest id, one of them keeps that from being given
    /// again after compaction.
    pub fn version_deletions(
        &self,
        subject: &Arc<str>,
        version: &Version,
    ) -> Result<Vec<Record>, ApiError> {
        let mut records = self.deletions(&Key::Schema(subject.clone(), version.number))?;
        if version.id == self.id_max(names::context(subject)) {
            let is_live = |(subject, number): (&Arc<str>, u32)| {
                self.version(subject, number)
                    .is_some_and(|version| !version.deleted)
            };
            let contexts = self.contexts.iter();
            let unused = contexts.filter(|(_, it)| !it.versions(it.id_max).any(is_live));
            let max_ids = unused.map(|(name, context)| (name.clone(), context.id_max));
            let max_ids = max_ids.collect_map();
            records.insert(0, Key::Noop.with(&NoopValue { max_ids })?);
        }
        Ok(records)
    }

    /// The records that delete a key for good, in all forms that it has in the topic.
    pub fn deletions(&self, key: &Key) -> Result<Vec<Record>, ApiError> {
        let others = self.other_forms.get(key).into_iter().flatten();
        let keys = once(key.bytes()?).chain(others.map(|form| form.to_vec()));
        Ok(keys.map(|key| Record { key, value: None }).collect())
    }
}
