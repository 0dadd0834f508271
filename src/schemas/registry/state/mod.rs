//! The state replayed from `_schemas`, with the indexes that decisions need.

mod context;
mod find;
mod replay;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::content::Content;
use crate::names;
use crate::records::{Key, RecordError, Unknown};
use crate::{Config, Mode, SchemaReference};

use context::Context;

pub(crate) use replay::Effect;
pub use replay::ParsedRecord;

/// A version of a subject's schema.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Version {
    pub number: u32,
    pub id: u32,
    /// Softly: it can still be found by its id.
    pub deleted: bool,
    pub content: Arc<Content>,
    pub unknown: Option<Box<Unknown>>,
}

/// A schema's reference to another: the other's subject and version, then its own.
type Link = (Arc<str>, u32, Arc<str>, u32);

/// Subjects have their context in front, and `""` has what holds for all of them.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct State {
    /// With their versions by number. None is without versions.
    subjects: BTreeMap<Arc<str>, Vec<Version>>,
    /// By names with a dot.
    contexts: BTreeMap<Arc<str>, Context>,
    links: BTreeSet<Link>,
    configs: BTreeMap<Arc<str>, Config>,
    modes: BTreeMap<Arc<str>, Mode>,
    /// Keys whose records aren't written as Klamm would: old registries had another `magic` and order. Compaction goes by
    /// bytes, so such a record outlives a deletion that has only Klamm's form of the key.
    other_forms: BTreeMap<Key, BTreeSet<Box<[u8]>>>,
}

impl State {
    /// Adds a version, or replaces the one of the same number.
    fn put(&mut self, subject: Arc<str>, mut version: Version) -> Result<Effect, RecordError> {
        let number = version.number;
        let (subject, place) = match self.subjects.get_key_value(&subject) {
            Some((known, versions)) => (known.clone(), find::place(versions, number)),
            None => (subject, Err(0)),
        };
        if let Some(current) = self.version_mut(&subject, number)
            && current.id == version.id
            && current.content == version.content
        {
            current.deleted = version.deleted;
            current.unknown = version.unknown;
            return Ok(Effect::Added);
        }
        self.share_content(&subject, &mut version)?;
        let (place, effect) = match place {
            Ok(place) => (place, self.remove(&subject, number)),
            Err(place) => (place, Effect::Added),
        };
        for reference in &version.content.references {
            self.links.insert(link(reference, &subject, number));
        }
        let context = self.contexts.entry(names::context(&subject).into());
        context.or_default().add(&subject, &version);
        let versions = self.subjects.entry(subject).or_default();
        versions.insert(place, version);
        Ok(effect)
    }

    /// Uses the content that the id has already. All versions with an id have the same text.
    fn share_content(&self, subject: &str, version: &mut Version) -> Result<(), RecordError> {
        let context = names::context(subject);
        let mut others = self
            .versions_with_id(context, version.id)
            .filter(|(other, number)| !(***other == *subject && *number == version.number));
        let other = others
            .next()
            .and_then(|(other, number)| self.version(other, number));
        let Some(other) = other else {
            return Ok(());
        };
        if other.content == version.content {
            version.content = other.content.clone();
            return Ok(());
        }
        if other.content.text != version.content.text {
            return Err(RecordError::DuplicateId {
                subject: subject.to_owned(),
                version: version.number,
                id: version.id,
            });
        }
        let text = other.content.text.clone();
        version.content = Arc::new(Content {
            text,
            ..Content::clone(&version.content)
        });
        Ok(())
    }

    /// Removes a version for good, if it is there.
    fn remove(&mut self, subject: &str, number: u32) -> Effect {
        let name: Arc<str> = subject.into();
        let Some(versions) = self.subjects.get_mut(subject) else {
            return Effect::Added;
        };
        let Ok(place) = find::place(versions, number) else {
            return Effect::Added;
        };
        let version = versions.remove(place);
        if versions.is_empty() {
            self.subjects.remove(subject);
        }
        for reference in &version.content.references {
            self.links.remove(&link(reference, &name, number));
        }
        let subjects = &self.subjects;
        if let Some(context) = self.contexts.get_mut(names::context(subject)) {
            context.remove(&name, &version, |subject, number| {
                find::version(subjects, subject, number)
            });
        }
        Effect::Removed
    }

    fn version_mut(&mut self, subject: &str, number: u32) -> Option<&mut Version> {
        let versions = self.subjects.get_mut(subject)?;
        let place = find::place(versions, number).ok()?;
        versions.get_mut(place)
    }
}

fn link(reference: &SchemaReference, subject: &Arc<str>, number: u32) -> Link {
    let target = names::relative_to(subject, &reference.subject);
    let target_version = u32::try_from(reference.version).unwrap_or_default();
    (target.into(), target_version, subject.clone(), number)
}
