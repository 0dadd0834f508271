//! Decides the outcome of each request.

mod compatibility;
mod config;
mod contexts;
mod delete;
mod draft;
mod format;
mod ids;
mod look_up;
mod mode;
mod register;
mod reserved;
mod rights;
mod subjects;
mod tags;

#[cfg(test)]
mod tests;

use klamm_schema::SchemaType;
use serde_json::json;

use crate::{Answer, ApiError, Decision, Registry, Request};
use rights::View;

pub use rights::{Denial, Rights};

impl Registry {
    /// Says what to write and to answer. Nothing changes until the records are replayed.
    pub fn decide(&self, request: &Request) -> Result<Decision, ApiError> {
        self.decide_in(request, View::All)
    }

    /// The same for a request that [`Registry::authorize`] has allowed. The answer has only subjects that the caller may
    /// read.
    pub fn decide_for(&self, request: &Request, rights: &dyn Rights) -> Result<Decision, ApiError> {
        self.decide_in(request, View::ReadableWith(rights))
    }

    fn decide_in(&self, request: &Request, view: View<'_>) -> Result<Decision, ApiError> {
        use Request::*;
        match request {
            Register {
                subject,
                schema,
                normalize,
                force,
                format,
            } => {
                let schema = self.with_requested_tags(subject, schema)?;
                self.register(subject, &schema, *normalize, *force, format)
            }
            ChangeTags { version, changes } => self.change_tags(version, changes),
            DeleteSubject { subject, permanent } => self.delete_subject(subject, *permanent),
            DeleteVersion { version, permanent } => self.delete_version(version, *permanent),
            DeleteContext { context } => self.delete_context(context),
            SetConfig { subject, changes } => self.set_config(subject, changes),
            DeleteConfig { subject } => self.delete_config(subject),
            SetMode {
                subject,
                mode,
                force,
            } => self.set_mode(subject, mode.as_deref(), *force),
            DeleteMode { subject, recursive } => self.delete_mode(subject, *recursive),
            _ => self.read(request, view).map(Decision::from),
        }
    }

    /// Answers a request that changes nothing.
    fn read(&self, request: &Request, view: View<'_>) -> Result<Answer, ApiError> {
        use Request::*;
        match request {
            ListSubjects { filter, page } => self.list_subjects(filter, *page, view),
            ListVersions {
                subject,
                deleted,
                deleted_as_negative,
                page,
            } => self.list_versions(subject, *deleted, *deleted_as_negative, *page),
            LookUp {
                subject,
                schema,
                normalize,
                deleted,
                format,
            } => self.look_up(subject, schema, *normalize, *deleted, format),
            GetVersion {
                version,
                deleted,
                presentation,
            } => self.get_version(version, *deleted, presentation),
            ListReferrers {
                version,
                deleted,
                page,
            } => self.list_referrers(version, *deleted, *page, view),
            FindByMetadata {
                subject,
                properties,
                deleted,
                format,
            } => self.find_by_metadata(subject, properties, *deleted, format),
            TestCompatibility {
                subject,
                version,
                schema,
                normalize,
                verbose,
            } => self.test_compatibility(subject, *version, schema, *normalize, *verbose),
            _ => self.read_without_subject(request, view),
        }
    }

    /// Answers a request that changes nothing and isn't about the versions of one subject.
    fn read_without_subject(&self, request: &Request, view: View<'_>) -> Result<Answer, ApiError> {
        use Request::*;
        match request {
            GetById {
                id,
                presentation,
                with_id_max,
            } => self.get_by_id(id, presentation, *with_id_max, view),
            ListUses {
                id,
                with_versions,
                deleted,
                page,
            } => self.list_uses(id, *with_versions, *deleted, *page, view),
            GetByGuid { guid, format } => self.get_by_guid(guid, format, view),
            ListIds { guid } => self.list_ids(guid, view),
            ListSchemas {
                filter,
                latest_only,
                aliases,
                rule_type,
                page,
            } => self.list_schemas(filter, *latest_only, *aliases, rule_type, *page, view),
            ListContexts { prefix, page } => self.list_contexts(prefix, *page, view),
            GetConfig {
                subject,
                or_default,
            } => self.get_config(subject, *or_default),
            GetMode {
                subject,
                or_default,
            } => self.get_mode(subject, *or_default),
            ListTypes => Answer::json(&SchemaType::ALL.map(SchemaType::name)),
            GetClusterId => Answer::json(&json!({"scope": {"path": [], "clusters": {
                "kafka-cluster": self.settings.cluster_id,
                "schema-registry-cluster": "schema-registry",
            }}})),
            GetServerVersion => Answer::json(&json!({"version": self.settings.server_version})),
            // `Root`: all others have been decided.
            _ => Answer::json(&json!({})),
        }
    }
}
