//! The checks that handlers make.

use klamm_engine::group::Viewer;
use klamm_model::{Operation, Refusal, Resource, ResourceType, TopicId, TopicName};

use super::message;
use crate::{ApiContext, Session};

impl ApiContext {
    /// Fails if the session's caller may not do this. A denial is counted and logged.
    #[inline]
    pub fn require(
        &self,
        session: &Session,
        operation: Operation,
        resource: Resource<'_>,
    ) -> Result<(), Refusal> {
        if !self.authorizer.is_on() || self.is_granted(session, operation, resource) {
            return Ok(());
        }
        (self.authorizer).deny(session.caller(), session.api.name(), operation, resource)
    }

    /// Whether [`ApiContext::require`] would succeed. Nothing is counted, logged or remembered.
    #[inline]
    pub fn allows(&self, session: &Session, operation: Operation, resource: Resource<'_>) -> bool {
        let authorizer = &self.authorizer;
        !authorizer.enforces()
            || authorizer.grants(self.image().access(), session.caller(), operation, resource)
    }

    /// Like [`ApiContext::require`], but the operation `on_cluster` is enough too.
    pub(crate) fn require_unless(
        &self,
        session: &Session,
        on_cluster: Operation,
        operation: Operation,
        resource: Resource<'_>,
    ) -> Result<(), Refusal> {
        match !self.authorizer.is_on() || self.is_granted(session, on_cluster, Resource::CLUSTER) {
            true => Ok(()),
            false => self.require(session, operation, resource),
        }
    }

    /// [`ApiContext::topic_of_id`] for a caller that may do this to the topic. The error doesn't tell whether a name
    /// exists, or which name an id has.
    pub(crate) fn require_topic(
        &self,
        session: &Session,
        operation: Operation,
        name: &str,
        id: TopicId,
    ) -> Result<Option<TopicName>, Refusal> {
        if id == TopicId::NONE || !name.is_empty() {
            self.require(session, operation, Resource::topic(name))?;
            return self.topic_of_id(name, id);
        }
        let known = self.topic_of_id(name, id)?;
        if let Some(known) = &known {
            self.require_unnamed(session, operation, known.as_str())?;
        }
        Ok(known)
    }

    /// [`ApiContext::require`] for a topic whose name isn't in the request. Only the log has the name.
    pub(crate) fn require_unnamed(
        &self,
        session: &Session,
        operation: Operation,
        topic: &str,
    ) -> Result<(), Refusal> {
        let principal = &session.caller().principal;
        self.require(session, operation, Resource::topic(topic))
            .map_err(|refusal| Refusal::new(refusal.code, message::unnamed(principal, operation)))
    }

    /// For a producer without transactions, which gets an id if it may write any topic (KIP-679).
    pub(crate) fn require_idempotence(&self, session: &Session) -> Result<(), Refusal> {
        let may_write = || {
            let (policy, caller) = (self.authorizer.policy(), session.caller());
            let image = self.image();
            (image.access()).may_any(policy, caller, Operation::Write, ResourceType::Topic)
        };
        match !self.authorizer.is_on() || may_write() {
            true => Ok(()),
            false => self.require(session, Operation::IdempotentWrite, Resource::CLUSTER),
        }
    }

    /// The caller for a group's coordinator. `None` if it may see all topics, since ACLs aren't enforced.
    pub(crate) fn viewer(&self, session: &Session) -> Option<Viewer> {
        let viewer = || Viewer::new(self.authorizer.policy.clone(), session.caller().clone());
        self.authorizer.enforces().then(viewer)
    }

    /// What the ACLs say, from the connection's memory if possible.
    fn is_granted(&self, session: &Session, operation: Operation, resource: Resource<'_>) -> bool {
        let image = self.images.borrow();
        let access = image.access();
        let decide = || (self.authorizer).grants(access, session.caller(), operation, resource);
        match resource.kind {
            ResourceType::Topic => {
                (session.decisions).get(access, operation, resource.name, decide)
            }
            _ => decide(),
        }
    }
}
