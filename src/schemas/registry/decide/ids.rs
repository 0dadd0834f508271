//! Requests by id or GUID.

use std::sync::Arc;

use serde::Serialize;

use super::View;
use crate::content::Guid;
use crate::names::{self, DEFAULT_CONTEXT};
use crate::state::Version;
use crate::{Answer, ApiError, Page, Presentation, Registry, SchemaId};

#[derive(Serialize)]
struct Use<'a> {
    subject: &'a str,
    version: u32,
}

#[derive(Serialize)]
struct ContextId<'a> {
    context: &'a str,
    id: u32,
}

impl Registry {
    pub(super) fn get_by_id(
        &self,
        id: &SchemaId,
        presentation: &Presentation,
        with_id_max: bool,
        view: View<'_>,
    ) -> Result<Answer, ApiError> {
        let found = self.find_id(id, view);
        let (subject, version) = found.ok_or_else(|| ApiError::no_such_schema(id.id))?;
        if presentation.only_text {
            return Ok(self
                .describe(subject, version, &presentation.format)?
                .text_alone());
        }
        let id_max = with_id_max.then(|| self.state.id_max(names::context(subject)));
        let schema = self.describe_in_detail(subject, version, presentation)?;
        Answer::json(&schema.by_id(id.subject.is_some(), id_max))
    }

    pub(super) fn list_uses(
        &self,
        id: &SchemaId,
        with_versions: bool,
        deleted: bool,
        page: Page,
        view: View<'_>,
    ) -> Result<Answer, ApiError> {
        let (subject, _) = self
            .find_id(id, view)
            .ok_or_else(ApiError::schema_not_found)?;
        let uses = self.uses(names::context(subject), id.id);
        let uses = uses.filter(|(name, version)| (deleted || !version.deleted) && view.shows(name));
        if with_versions {
            let uses = uses.map(|(subject, version)| Use {
                subject,
                version: version.number,
            });
            return Answer::json(&page.of(uses));
        }
        let mut subjects: Vec<&str> = uses.map(|(subject, _)| &**subject).collect();
        subjects.dedup();
        Answer::json(&page.of(subjects))
    }

    pub(super) fn get_by_guid(
        &self,
        guid: &str,
        format: &str,
        view: View<'_>,
    ) -> Result<Answer, ApiError> {
        let (subject, version) = self
            .find_guid(guid, view)
            .ok_or_else(|| ApiError::no_such_schema(guid))?;
        Answer::json(&self.describe(subject, version, format)?.by_id(false, None))
    }

    pub(super) fn list_ids(&self, guid: &str, view: View<'_>) -> Result<Answer, ApiError> {
        let ids = self
            .ids_of(guid)
            .filter(|(context, id)| self.shown_use(context, *id, view).is_some())
            .map(|(context, id)| ContextId { context, id });
        Answer::json(&ids.collect::<Vec<_>>())
    }

    /// One id for each context.
    fn ids_of(&self, guid: &str) -> impl Iterator<Item = (&str, u32)> + use<'_> {
        let guid = Guid::parse(guid);
        self.state.contexts().filter_map(move |context| {
            let id = self.state.ids_with_guid(context, guid?).next()?;
            Some((context, id))
        })
    }

    pub(super) fn find_guid(&self, guid: &str, view: View<'_>) -> Option<(&Arc<str>, &Version)> {
        let mut ids = self.ids_of(guid);
        ids.find_map(|(context, id)| self.shown_use(context, id, view))
    }

    /// A version with an id, of a subject that the view shows.
    pub(super) fn find_id(
        &self,
        wanted: &SchemaId,
        view: View<'_>,
    ) -> Option<(&Arc<str>, &Version)> {
        let (subject, version) = self.find_id_in_all(wanted)?;
        match view.shows(subject) {
            true => Some((subject, version)),
            false => self.shown_use(names::context(subject), wanted.id, view),
        }
    }

    /// Without a subject, any version of the context will do, since all of them have the same schema.
    fn find_id_in_all(&self, wanted: &SchemaId) -> Option<(&Arc<str>, &Version)> {
        let subject = self.actual(wanted.subject.as_deref().unwrap_or_default());
        let (context, name) = names::split(&subject);
        if name.is_empty() {
            return self.any_use(context, wanted.id);
        }
        let in_subject = |subject: &str| {
            let uses = self.uses(names::context(subject), wanted.id);
            uses.filter(|(other, _)| ***other == *subject).last()
        };
        let found = in_subject(&subject);
        if found.is_some() || context != DEFAULT_CONTEXT {
            return found;
        }
        let mut others = self.state.contexts().skip(1);
        others
            .find_map(|context| in_subject(&names::join(context, name)))
            .or_else(|| self.any_use(context, wanted.id))
    }

    /// Rather one that isn't deleted.
    pub(crate) fn any_use(&self, context: &str, id: u32) -> Option<(&Arc<str>, &Version)> {
        self.shown_use(context, id, View::All)
    }

    fn shown_use(&self, context: &str, id: u32, view: View<'_>) -> Option<(&Arc<str>, &Version)> {
        let mut uses = self.uses(context, id).filter(|(name, _)| view.shows(name));
        let first = uses.next()?;
        if first.1.deleted {
            return uses.find(|(_, version)| !version.deleted).or(Some(first));
        }
        Some(first)
    }

    fn uses(
        &self,
        context: &str,
        id: u32,
    ) -> impl Iterator<Item = (&Arc<str>, &Version)> + use<'_> {
        let uses = self.state.versions_with_id(context, id);
        uses.filter_map(|(subject, number)| Some((subject, self.state.version(subject, number)?)))
    }
}
