//! Modes, and what they forbid.

use serde::Serialize;

use crate::names::{self, GLOBAL};
use crate::records::{Key, SubjectValue};
use crate::{Answer, ApiError, Decision, Mode, Record, Registry};

#[derive(Serialize)]
struct ModeAnswer<M> {
    #[serde(skip_serializing_if = "Option::is_none")]
    mode: Option<M>,
}

impl Registry {
    pub(super) fn get_mode(&self, subject: &str, or_default: bool) -> Result<Answer, ApiError> {
        let mode = match or_default {
            true => Some(self.mode_in_scope(subject)),
            false => self.own_mode(subject),
        };
        let mode = mode.ok_or_else(|| {
            let message =
                format!("Subject '{subject}' does not have subject-level mode configured");
            ApiError::new(40409, message)
        })?;
        Answer::json(&ModeAnswer { mode: Some(mode) })
    }

    pub(super) fn set_mode(
        &self,
        subject: &str,
        name: Option<&str>,
        force: bool,
    ) -> Result<Decision, ApiError> {
        self.check_settable(subject)?;
        let mode = name.map(parse_mode).transpose()?;
        if mode == Some(Mode::Forward) && subject != GLOBAL {
            let message = "Forward mode only supported on global level";
            return Err(ApiError::new(42204, message));
        }
        let is_import = mode == Some(Mode::Import) && self.mode_in_scope(subject) != Mode::Import;
        let mut parts = Vec::new();
        let mut records = Vec::new();
        if is_import && !force {
            parts = self.emptied(subject)?;
            let value = SubjectValue::of_subject(subject);
            records.push(Key::ClearSubject(subject.into()).with(&value)?);
        }
        let key = Key::Mode(subject.into());
        if mode.is_some() {
            let mut value = SubjectValue::of_subject(subject);
            value.mode = mode;
            records.push(key.with(&value)?);
        } else {
            records.extend(self.state.deletions(&key)?);
        }
        parts.push(records);
        let answer = Answer::json(&ModeAnswer { mode: name })?;
        let bytes_max = self.settings.record_bytes_max;
        Ok(Decision::in_batches(parts, bytes_max, answer))
    }

    /// Before an import, what was deleted softly goes for good, so that its ids are free. Returns a part for each version.
    fn emptied(&self, subject: &str) -> Result<Vec<Vec<Record>>, ApiError> {
        let mut parts = Vec::new();
        for (name, versions) in self.state.subjects_under(subject) {
            if versions.iter().any(|version| !version.deleted) {
                return Err(ApiError::not_permitted(
                    "Cannot import since found existing subjects",
                ));
            }
            for version in versions.iter().rev() {
                if self.state.is_referenced(name, version.number, true) {
                    return Err(ApiError::referenced(name, version.number));
                }
                parts.push(self.state.version_deletions(name, version)?);
            }
        }
        Ok(parts)
    }

    pub(super) fn delete_mode(&self, subject: &str, recursive: bool) -> Result<Decision, ApiError> {
        let mode = self.own_mode(subject);
        if mode.is_none() && !recursive {
            return Err(ApiError::subject_not_found(subject));
        }
        let mut records = self.state.deletions(&Key::Mode(subject.into()))?;
        if let (true, (context, "")) = (recursive, names::split(subject)) {
            for name in self.state.subjects_with_mode(context) {
                records.extend(self.state.deletions(&Key::Mode(name.clone()))?);
            }
        }
        Ok(Decision::new(records, Answer::json(&ModeAnswer { mode })?))
    }

    /// A subject's effective mode: its own, or else that of its context.
    pub(super) fn mode_in_scope(&self, subject: &str) -> Mode {
        if let Some(mode @ Mode::ReadOnlyOverride) = self.state.mode("") {
            return mode;
        }
        let context = names::join(names::context(subject), "");
        let mut scopes = [subject, &context, GLOBAL].into_iter();
        let mode = scopes.find_map(|name| self.state.mode(name));
        mode.unwrap_or_default()
    }

    /// The mode set for exactly this name. The global mode always exists.
    fn own_mode(&self, subject: &str) -> Option<Mode> {
        let is_global = subject.is_empty() || subject == GLOBAL;
        self.state
            .mode(subject)
            .or_else(|| is_global.then(Mode::default))
    }

    pub(super) fn check_writable(&self, subject: &str) -> Result<(), ApiError> {
        if self.mode_in_scope(subject).is_read_only() {
            return Err(ApiError::not_permitted(format!(
                "Subject {subject} is in read-only mode"
            )));
        }
        Ok(())
    }

    /// Whether a schema may come with an id, or without one.
    pub(super) fn check_registrable(&self, subject: &str, has_id: bool) -> Result<(), ApiError> {
        self.check_writable(subject)?;
        let needed = match (self.mode_in_scope(subject).takes_ids(), has_id) {
            (true, true) | (false, false) => return Ok(()),
            (false, true) => "import",
            (true, false) => "read-write",
        };
        let message = format!("Subject {subject} is not in {needed} mode");
        Err(ApiError::not_permitted(message))
    }
}

fn parse_mode(name: &str) -> Result<Mode, ApiError> {
    Mode::from_name(name).ok_or_else(|| {
        ApiError::new(
            42204,
            "Invalid mode. Valid values are READWRITE, READONLY, READONLY_OVERRIDE, IMPORT and \
             FORWARD.",
        )
    })
}
