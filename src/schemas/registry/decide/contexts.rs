//! Contexts: each has its own subjects and ids.

use super::View;
use crate::names::{self, DEFAULT_CONTEXT};
use crate::records::Key;
use crate::{Answer, ApiError, Decision, Page, Registry};

impl Registry {
    pub(super) fn list_contexts(
        &self,
        prefix: &str,
        page: Page,
        view: View<'_>,
    ) -> Result<Answer, ApiError> {
        let is_shown = |context: &&str| {
            let name = names::join(context, "");
            let mut subjects = self.state.subjects_under(&name);
            name.is_empty() || view.shows(&name) || subjects.any(|(it, _)| view.shows(it))
        };
        let contexts = self.state.contexts().filter(is_shown);
        Answer::json(&page.of(contexts.filter(|context| context.starts_with(prefix))))
    }

    pub(super) fn delete_context(&self, context: &str) -> Result<Decision, ApiError> {
        let name = names::join(context, "");
        if context == DEFAULT_CONTEXT || self.state.subjects_under(&name).next().is_some() {
            let message = format!("The specified context '{name}' is not empty.");
            return Err(ApiError::new(42211, message));
        }
        let records = self.state.deletions(&Key::Context(context.into()))?;
        let answer = Answer {
            status: 204,
            body: Vec::new(),
        };
        Ok(Decision::new(records, answer))
    }
}
