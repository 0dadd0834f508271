//! Deletion in two steps: a soft one, after which ids still work, and one for good.

use std::sync::Arc;

use crate::records::{Key, SchemaValue, SubjectValue};
use crate::state::Version;
use crate::{Answer, ApiError, Decision, Record, Registry, SubjectVersion, VersionId};

impl Registry {
    pub(super) fn delete_subject(
        &self,
        subject: &str,
        permanent: bool,
    ) -> Result<Decision, ApiError> {
        let subject: Arc<str> = self.actual(subject).into();
        if !self.state.has_subject(&subject, true) {
            return Err(ApiError::subject_not_found(&subject));
        }
        if !permanent && !self.state.has_subject(&subject, false) {
            let message = format!(
                "Subject '{subject}' was soft deleted.Set permanent=true to delete permanently"
            );
            return Err(ApiError::new(40404, message));
        }
        self.check_writable(&subject)?;
        let versions = self.state.versions(&subject).iter();
        let versions: Vec<&Version> = versions
            .filter(|version| permanent || !version.deleted)
            .collect();
        for version in &versions {
            let mut referrers = self.state.referrers(&subject, version.number, permanent);
            if referrers.any(|(other, _)| *other != subject) {
                return Err(ApiError::referenced(&subject, version.number));
            }
        }
        let numbers: Vec<u32> = versions.iter().map(|version| version.number).collect();
        let answer = Answer::json(&numbers)?;
        if permanent {
            let parts = self.removal(&subject, &versions)?;
            let bytes_max = self.settings.record_bytes_max;
            return Ok(Decision::in_batches(parts, bytes_max, answer));
        }
        let mut value = SubjectValue::of_subject(&subject);
        value.version = numbers.last().copied();
        let record = Key::DeleteSubject(subject.clone()).with(&value)?;
        Ok(Decision::new(vec![record], answer))
    }

    /// The records that delete all versions for good, in a part for each. The latest is first because it may refer to earlier
    /// ones. The settings go with the last, since a subject without versions can't be deleted.
    fn removal(
        &self,
        subject: &Arc<str>,
        versions: &[&Version],
    ) -> Result<Vec<Vec<Record>>, ApiError> {
        if versions.iter().any(|version| !version.deleted) {
            let message = format!(
                "Subject '{subject}' was not deleted first before being permanently deleted"
            );
            return Err(ApiError::new(40405, message));
        }
        let versions = versions.iter().rev();
        let deletions = versions.map(|version| self.state.version_deletions(subject, version));
        let mut parts = deletions.collect::<Result<Vec<_>, _>>()?;
        if let Some(last) = parts.last_mut() {
            last.extend(self.settings_removal(subject)?);
        }
        Ok(parts)
    }

    /// The records that delete the mode and config of a subject without versions.
    fn settings_removal(&self, subject: &Arc<str>) -> Result<Vec<Record>, ApiError> {
        let mut records = Vec::new();
        if self.state.mode(subject).is_some() {
            records.extend(self.state.deletions(&Key::Mode(subject.clone()))?);
        }
        if self.state.config(subject).is_some() {
            records.extend(self.state.deletions(&Key::Config(subject.clone()))?);
        }
        Ok(records)
    }

    pub(super) fn delete_version(
        &self,
        which: &SubjectVersion,
        permanent: bool,
    ) -> Result<Decision, ApiError> {
        let subject: Arc<str> = self.actual(&which.subject).into();
        let version = self.version_to_delete(&subject, which.version)?;
        let number = version.number;
        if version.deleted && !permanent {
            let message = format!(
                "Subject '{subject}' Version {number} was soft deleted.\
                 Set permanent=true to delete permanently"
            );
            return Err(ApiError::new(40406, message));
        }
        self.check_writable(&subject)?;
        if self.state.is_referenced(&subject, number, permanent) {
            return Err(ApiError::referenced(&subject, number));
        }
        if !version.deleted && permanent {
            let message = format!(
                "Subject '{subject}' Version {number} was not deleted first before being \
                 permanently deleted"
            );
            return Err(ApiError::new(40407, message));
        }
        let key = Key::Schema(subject.clone(), number);
        let mut records = Vec::new();
        if permanent {
            records = self.state.version_deletions(&subject, version)?;
            if self.state.versions(&subject).len() == 1 {
                records.extend(self.settings_removal(&subject)?);
            }
        } else {
            let deleted = Version {
                deleted: true,
                ..version.clone()
            };
            records.push(key.with(&SchemaValue::new(&subject, &deleted))?);
        }
        Ok(Decision::new(records, Answer::json(&number)?))
    }

    fn version_to_delete(&self, subject: &str, version: VersionId) -> Result<&Version, ApiError> {
        let (found, number) = match version {
            VersionId::Latest => (self.state.latest(subject), -1),
            VersionId::Number(number) => (self.state.version(subject, number), i64::from(number)),
        };
        found.ok_or_else(|| match self.state.has_subject(subject, true) {
            true => ApiError::version_not_found(number),
            false => ApiError::subject_not_found(subject),
        })
    }
}
