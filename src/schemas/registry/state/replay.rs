//! One record after the other changes the state.

use std::sync::Arc;

use super::{State, Version};
use crate::records::{ConfigValue, Key, NoopValue, RecordError, SchemaValue, SubjectValue, read};

/// Whether schemas can mean something else after a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Effect {
    /// No.
    Added,
    /// Yes: one that others refer to can be gone, or be another one.
    Removed,
}

/// A record of `_schemas` whose key and schema are read. That is most of the work of a replay, and needs no state.
#[derive(Debug)]
pub struct ParsedRecord<'a> {
    key_bytes: &'a [u8],
    value: Option<&'a [u8]>,
    key: Result<Key, RecordError>,
    version: Option<Result<Version, RecordError>>,
}

impl<'a> ParsedRecord<'a> {
    /// Errors are reported when the record is replayed.
    pub fn new(key_bytes: &'a [u8], value: Option<&'a [u8]>) -> ParsedRecord<'a> {
        let key = Key::read(key_bytes);
        let version = match (&key, value) {
            (Ok(Key::Schema(_, number)), Some(value)) => {
                Some(read("value", value).map(|value: SchemaValue| value.into_version(*number)))
            }
            _ => None,
        };
        ParsedRecord {
            key_bytes,
            value,
            key,
            version,
        }
    }
}

impl State {
    pub fn apply(&mut self, record: ParsedRecord<'_>) -> Result<Effect, RecordError> {
        let (key, value) = (record.key?, record.value);
        self.note_form(&key, record.key_bytes, value.is_some());
        let Some(value) = value else {
            return Ok(self.delete(&key));
        };
        match key {
            Key::Schema(subject, _) => {
                if let Some(version) = record.version {
                    return self.put(subject, version?);
                }
            }
            Key::Config(subject) => {
                let value: ConfigValue = read("value", value)?;
                self.configs.insert(subject, value.config.into_owned());
            }
            Key::Mode(subject) => {
                let value: SubjectValue = read("value", value)?;
                match value.mode {
                    Some(mode) => self.modes.insert(subject, mode),
                    None => self.modes.remove(&subject),
                };
            }
            Key::Context(context) => {
                self.contexts.entry(context).or_default().is_recorded = true;
            }
            Key::DeleteSubject(subject) => {
                let value: SubjectValue = read("value", value)?;
                let last = value.version.unwrap_or_default();
                let versions = self.subjects.get_mut(&subject).into_iter().flatten();
                versions
                    .take_while(|version| version.number <= last)
                    .for_each(|version| version.deleted = true);
            }
            Key::ClearSubject(subject) => {
                self.clear(&subject);
                return Ok(Effect::Removed);
            }
            Key::Noop => {
                let value = read::<NoopValue>("value", value);
                for (context, id) in value.into_iter().flat_map(|value| value.max_ids) {
                    let context = self.contexts.entry(context).or_default();
                    context.id_max = context.id_max.max(id);
                }
            }
            Key::Unknown => {}
        }
        Ok(Effect::Added)
    }

    fn delete(&mut self, key: &Key) -> Effect {
        match key {
            Key::Schema(subject, number) => return self.remove(subject, *number),
            Key::Config(subject) => drop(self.configs.remove(subject)),
            Key::Mode(subject) => drop(self.modes.remove(subject)),
            Key::Context(context) => {
                if let Some(context) = self.contexts.get_mut(context) {
                    context.is_recorded = false;
                }
            }
            Key::DeleteSubject(_) | Key::ClearSubject(_) | Key::Noop | Key::Unknown => {}
        }
        Effect::Added
    }

    /// Removes the deleted versions of a subject or of all in a context for good.
    fn clear(&mut self, name: &str) {
        let deleted: Vec<(Arc<str>, u32)> = self
            .subjects_under(name)
            .flat_map(|(subject, versions)| versions.iter().map(move |version| (subject, version)))
            .filter(|(_, version)| version.deleted)
            .map(|(subject, version)| (subject.clone(), version.number))
            .collect();
        for (subject, number) in deleted {
            self.remove(&subject, number);
        }
    }

    fn note_form(&mut self, key: &Key, bytes: &[u8], is_there: bool) {
        let is_kept = matches!(
            key,
            Key::Schema(..) | Key::Config(_) | Key::Mode(_) | Key::Context(_)
        );
        if !is_kept || key.bytes().is_ok_and(|usual| usual == bytes) {
            return;
        }
        if is_there {
            self.other_forms
                .entry(key.clone())
                .or_default()
                .insert(bytes.into());
        } else if let Some(forms) = self.other_forms.get_mut(key) {
            forms.remove(bytes);
            if forms.is_empty() {
                self.other_forms.remove(key);
            }
        }
    }
}
